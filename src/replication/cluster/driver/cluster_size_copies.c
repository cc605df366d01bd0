#include "cluster/driver/cluster_size_copies.h"

#include "base/planted.h"
#include "cluster/view/cluster_view.h"
#include "group/groups.h"
#include "node/sizes.h"
#include "wire/message.h"

void cluster_size_copies_send(const struct shard *s, uint64_t from, struct slice body)
{
    const struct cluster_view *view = s->view;
    BUFFER_AUTO struct buffer copy = {0};
    if (!cluster_view_clustered(view) || !sizes_report_copy(&copy, body) ||
        PLANTED(sizes_take_one_path))
        return;
    const struct cluster_peer *self = cluster_view_peer(view, view->self);
    const struct cluster_peer *leader = cluster_view_peer(view, from);
    struct raft_message m = {.code = MESSAGE_CLUSTER_SIZES, .group = s->node->partitions};
    m.cluster_sizes.body = buffer_slice(&copy);
    bool is_next = true;
    for (unsigned n = 1; self != NULL && n < view->peer_count; n++) {
        const struct cluster_peer *to = &view->peers[(self - view->peers + n) % view->peer_count];
        if (to == leader || to->reach >= CLUSTER_DEAD ||
            cluster_state_member(view->state, to->node) == NULL)
            continue;
        if (is_next || (leader != NULL && leader->cut && to->cut))
            groups_tell(s->node->groups[s->id], to->node, &m);
        is_next = false;
    }
}
