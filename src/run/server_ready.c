#include "run/server_ready.h"

#include <inttypes.h>
#include <stdio.h>

#include "cluster/cluster_look.h"
#include "run/server_private.h"

/* Replicas here that have yet to reach what was committed when they found their leaders. */
static unsigned behind(const struct server *server, const struct cluster_view *view)
{
    unsigned count = 0;
    for (unsigned p = 0; p < cluster_view_places(view); p++) {
        const struct ring_row *row = cluster_view_row(view, p);
        count += row != NULL && ring_set_has_node(&row->owners, view->self) &&
                 __atomic_load_n(&server->shared.node->parts[p].level, __ATOMIC_RELAXED) == 0;
    }
    return count;
}

static bool look_at_cluster(const struct server *server, const struct cluster_view *view, char *why,
                            size_t why_bytes)
{
    if (view == NULL && !server_begins_alone(server)) {
        snprintf(why, why_bytes, "this node has yet to see whether it is of a cluster");
        return false;
    }
    if (!cluster_view_clustered(view))
        return true;
    bool known = view->state != NULL && cluster_state_map(view->state) != NULL;
    if (view->removed || !known || cluster_look_self(view) == NULL) {
        const char *awaited = view->removed ? NULL : cluster_look_awaited(view);
        snprintf(why, why_bytes, "this node is no member of its cluster%s%s",
                 awaited != NULL ? " yet: "
                 : view->removed ? " any more"
                                 : " yet",
                 awaited != NULL ? awaited : "");
        return false;
    }
    unsigned late = behind(server, view);
    snprintf(why, why_bytes, "%u replicas here have yet to catch up", late);
    return late == 0;
}

static bool look(struct server *server, char *why, size_t why_bytes)
{
    const struct node *node = server->shared.node;
    const char *awaited = __atomic_load_n(&node->awaited_name, __ATOMIC_RELAXED);
    if (awaited != NULL) {
        snprintf(why, why_bytes, "this node waits for an address of advertise-host %s", awaited);
        return false;
    }
    if (node_loading(node)) {
        snprintf(why, why_bytes, "loading: %" PRIu64 " records replayed so far",
                 __atomic_load_n(&node->replayed, __ATOMIC_RELAXED));
        return false;
    }
    struct cluster_view *view = server_cluster_view(server);
    bool ready = look_at_cluster(server, view, why, why_bytes);
    cluster_view_unref(view);
    return ready;
}

void server_ready_look(struct server *server)
{
    char why[CLUSTER_WAITS_BYTES + 100];
    if (!atomic_load(&server->ready) && look(server, why, sizeof(why)))
        atomic_store(&server->ready, true);
}

bool server_is_ready(struct server *server, char *why, size_t why_bytes)
{
    if (atomic_load(&server->stop)) {
        snprintf(why, why_bytes, "this node is about to stop");
        return false;
    }
    return atomic_load(&server->ready) || look(server, why, why_bytes);
}
