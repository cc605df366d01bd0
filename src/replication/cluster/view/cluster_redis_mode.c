#include "cluster/view/cluster_redis_mode.h"

#include <stdio.h>

#include "node/config.h"
#include "node/node.h"
#include "ring/slot.h"

const struct cluster_member *cluster_redis_mode_member(const struct cluster_state *s,
                                                       bool one_redis)
{
    unsigned count;
    const struct cluster_member *members = cluster_state_members(s, &count);
    for (unsigned i = 0; i < count; i++)
        if (cluster_one_redis(members[i].features) == one_redis)
            return &members[i];
    return NULL;
}

bool cluster_redis_mode_step(const struct cluster_state *s, char text[CLUSTER_REASON_BYTES])
{
    const struct cluster_member *with = cluster_redis_mode_member(s, true);
    const struct cluster_member *without = cluster_redis_mode_member(s, false);
    if (with == NULL || without == NULL)
        return false;
    snprintf(text, CLUSTER_REASON_BYTES,
             "give all nodes the same redis-mode, and restart them one at a time: node %s has "
             "standalone, node %s has cluster",
             with->name, without->name);
    return true;
}

void cluster_redis_mode_say(const struct node *node, struct buffer *out)
{
    if (!settings_one_redis(__atomic_load_n(&node->settings, __ATOMIC_ACQUIRE)))
        return;
    BUFFER_AUTO struct buffer list = {0};
    unsigned spread = 0;
    for (unsigned db = 0; db < NODE_DBS; db++)
        if (node_home(node, db) == SLOT_NO_HOME)
            buffer_printf(&list, "%s%u", spread++ > 0 ? ", " : "", db);
    buffer_append_str(out, "standalone");
    if (spread == 0)
        return;
    buffer_printf(out, "; keys stay spread over all partitions in database%s ",
                  spread > 1 ? "s" : "");
    buffer_append_slice(out, spread == NODE_DBS ? slice_str("0 to 15") : buffer_slice(&list));
}
