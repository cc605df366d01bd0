#include "run/http/server_ready.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/plural.h"
#include "cluster/status/cluster_serving.h"
#include "cluster/view/cluster_look.h"
#include "net/os.h"
#include "run/server_private.h"

/* A shard without a turn for this long is hung, unless it runs a script. No other command, flush or
 * sync takes that long. */
#define ALIVE_US 30000000

bool server_is_alive(struct server *server, char why[SERVER_WHY_BYTES])
{
    uint64_t now_us = os_mono_us();
    const struct settings *settings =
        __atomic_load_n(&server->shared.node->settings, __ATOMIC_ACQUIRE);
    uint64_t alive_us = ALIVE_US + (uint64_t)settings->script_time_max * 1000;
    for (unsigned i = 0; i < server->shared.count; i++) {
        uint64_t ticked_us =
            atomic_load_explicit(&server->shared.threads[i]->ticked_us, memory_order_relaxed);
        if (ticked_us == 0 || now_us < ticked_us + alive_us)
            continue;
        snprintf(why, SERVER_WHY_BYTES, "shard %u has been stalled for %" PRIu64 " s", i,
                 (now_us - ticked_us) / 1000000);
        return false;
    }
    return true;
}

/* Whether startup has finished and shutdown has not begun. */
static bool is_running(struct server *server, char why[SERVER_WHY_BYTES])
{
    const struct node *node = server->shared.node;
    const char *awaited = __atomic_load_n(&node->awaited_name, __ATOMIC_ACQUIRE);
    uint64_t replayed = __atomic_load_n(&node->replayed, __ATOMIC_RELAXED);
    if (atomic_load(&server->stop))
        snprintf(why, SERVER_WHY_BYTES, "this node is about to stop");
    else if (awaited != NULL)
        snprintf(why, SERVER_WHY_BYTES, "this node waits for an address of advertise-host %s",
                 awaited);
    else if (node_loading(node))
        snprintf(why, SERVER_WHY_BYTES, "loading: %" PRIu64 " %s replayed so far",
                 COUNTED(replayed, "record", "records"));
    else
        return true;
    return false;
}

static bool is_standalone_or_member(const struct server *server, const struct cluster_view *view,
                                    char why[SERVER_WHY_BYTES])
{
    if (view == NULL && !server_begins_alone(server)) {
        snprintf(why, SERVER_WHY_BYTES, "this node does not know yet whether it is in a cluster");
        return false;
    }
    if (!cluster_view_clustered(view))
        return true;
    bool known = view->state != NULL && cluster_state_map(view->state) != NULL;
    if (view->removed || !known || cluster_look_self(view) == NULL) {
        const char *awaited = view->removed ? NULL : cluster_look_awaited(view);
        snprintf(why, SERVER_WHY_BYTES, "this node is not a member of its cluster%s%s",
                 awaited != NULL ? " yet: "
                 : view->removed ? " any more"
                                 : " yet",
                 awaited != NULL ? awaited : "");
        return false;
    }
    return true;
}

/* All replicas here have reached what was committed when they found their leaders. */
static bool has_caught_up(const struct server *server, const struct cluster_view *view,
                          char why[SERVER_WHY_BYTES])
{
    unsigned late = 0;
    for (unsigned p = 0; cluster_view_clustered(view) && p < cluster_view_places(view); p++) {
        const struct ring_row *row = cluster_view_row(view, p);
        late += row != NULL && ring_set_has_node(&row->owners, view->self) &&
                __atomic_load_n(&server->shared.node->parts[p].level, __ATOMIC_RELAXED) == 0;
    }
    snprintf(why, SERVER_WHY_BYTES, "%u %s yet to catch up",
             COUNTED(late, "replica here has", "replicas here have"));
    return late == 0;
}

/* If a node is lost before the others know its hostname, cluster_displaces() misses its successor.
 */
static bool has_told_name(const struct cluster_view *view, char why[SERVER_WHY_BYTES])
{
    snprintf(why, SERVER_WHY_BYTES, "this node has yet to tell the other members its host name");
    return !cluster_view_clustered(view) || view->hostnames.told ||
           cluster_hostname(&view->hostnames, view->self)[0] == '\0';
}

/* The node is standalone or a member. */
static bool holds_its_place(struct server *server, const struct cluster_view *view,
                            char why[SERVER_WHY_BYTES])
{
    struct cluster_facts facts = {.view = view, .node = server->shared.node};
    if (!cluster_view_clustered(view))
        return true;
    if (cluster_look_self(view)->state != RING_REMOVING)
        return !cluster_displaces(&facts, &server->shared.threads[0]->env, why, SERVER_WHY_BYTES);
    snprintf(why, SERVER_WHY_BYTES, "this node is being removed from its cluster");
    return false;
}

bool server_is_ready(struct server *server, char why[SERVER_WHY_BYTES])
{
    if (!is_running(server, why))
        return false;
    struct cluster_view *view = server_cluster_view(server);
    bool was = atomic_load(&server->ready), ready;
    if (is_standalone_or_member(server, view, why))
        ready = holds_its_place(server, view, why) &&
                (was || (has_caught_up(server, view, why) && has_told_name(view, why)));
    else /* a standalone node stays ready while it enters a cluster */
        ready = was && view != NULL && !view->removed;
    cluster_view_unref(view);
    return ready;
}

void server_ready_look(struct server *server)
{
    char why[SERVER_WHY_BYTES];
    if (!atomic_load(&server->ready) && server_is_ready(server, why))
        atomic_store(&server->ready, true);
}

bool server_is_serving(struct server *server, char why[SERVER_WHY_BYTES])
{
    if (!is_running(server, why) || !server_is_alive(server, why))
        return false;
    struct cluster_view *view = server_cluster_view(server);
    struct cluster_facts facts = {
        .view = view, .node = server->shared.node, .now_us = os_mono_us()};
    struct env *links = &server->shared.threads[0]->env; /* link() is thread-safe */
    bool serving = is_standalone_or_member(server, view, why) &&
                   cluster_serving(&facts, links, why, SERVER_WHY_BYTES);
    cluster_view_unref(view);
    return serving;
}
