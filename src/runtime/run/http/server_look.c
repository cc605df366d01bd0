#include "run/http/server_look.h"

#include <time.h>

#include "cluster/status/cluster_isolated.h"
#include "net/os.h"
#include "run/server_private.h"

/* Takes a reference to the view, which the caller must release. */
static void look_begin(struct server *server, struct server_look *ret_look)
{
    ret_look->view = server_cluster_view(server);
    ret_look->facts = (struct cluster_facts){
        .view = ret_look->view,
        .node = server->shared.node,
        .now_us = os_mono_us(),
        .wall_ms = (uint64_t)time(NULL) * 1000,
    };
    ret_look->known = cluster_view_clustered(ret_look->view) && ret_look->view->state != NULL &&
                      cluster_state_map(ret_look->view->state) != NULL;
}

bool server_look_isolated(struct server *server, char ret_why[CLUSTER_REASON_BYTES])
{
    struct server_look look;
    struct env *links = &server->shared.threads[0]->env;
    look_begin(server, &look);
    bool isolated = look.known && cluster_isolated(&look.facts, links);
    if (isolated)
        cluster_isolated_why(&look.facts, links, ret_why);
    cluster_view_unref(look.view);
    return isolated;
}

void server_look_begin(struct server *server, struct server_look *ret_look)
{
    struct env *links = &server->shared.threads[0]->env; /* link() is thread-safe */
    look_begin(server, ret_look);
    for (unsigned i = 0; i < server->shared.count; i++) {
        int error = atomic_load(&server->shared.threads[i]->flush_error);
        ret_look->facts.flush_error = error < 0 ? error : ret_look->facts.flush_error;
    }
    ret_look->risky = ret_look->facts;
    ret_look->risky.links = links;
    cluster_health(&ret_look->facts, links, &ret_look->health);
}

void server_look_end(struct server_look *look)
{
    cluster_health_done(&look->health);
    cluster_view_unref(look->view);
}
