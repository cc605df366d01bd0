#include "admin/cluster_client.h"

#include <stdlib.h>

#include "base/hash.h"
#include "call/handlers.h"
#include "command/session_state.h"

#define NODE_REDIS_ADDS_UP 6 /* the first version of node-redis that sums over masters */

static bool begins(const char *text, const char *with)
{
    return text != NULL && strncmp(text, with, strlen(with)) == 0;
}

/* node-redis is given another node as its master. It allows a node only one role, and a client with
 * a single address could not refresh the slot map if that node died. */
static bool is_node_redis(const struct session *s)
{
    return begins(s->lib_name, "node-redis") && s->lib_version != NULL &&
           atoi(s->lib_version) >= NODE_REDIS_ADDS_UP;
}

/* Before version 5 redis-py does not send its name, but it sends INFO right before asking for
 * slots. */
static bool is_redis_py(const struct session *s)
{
    return begins(s->lib_name, "redis-py") ||
           (s->lib_name == NULL && s->last_command != NULL && s->last_command->does == DO_info);
}

static bool is_ioredis(const struct session *s)
{
    return begins(s->name, "ioredis-cluster(refresher)");
}

bool cluster_client_adds_up(const struct session *s)
{
    return is_node_redis(s) || is_redis_py(s) || is_ioredis(s);
}

/* Clients of different hosts are spread over the nodes. */
static uint64_t weight_of(const struct session *s, uint64_t node, bool last)
{
    const char *port = strrchr(s->peer, ':');
    size_t len = port == NULL ? strlen(s->peer) : (size_t)(port - s->peer);
    return hash_bytes(node, s->peer, len) >> 1 | (uint64_t)!last << 63;
}

uint64_t cluster_client_master(const struct call *c, const struct cluster_view *view,
                               const uint64_t *candidates, unsigned count)
{
    const struct session *s = c->session;
    bool elsewhere = is_node_redis(s);
    struct cluster_facts facts = cluster_look_facts(c);
    uint64_t best = 0, best_weight = 0;
    if (!cluster_client_adds_up(s))
        return 0;
    for (unsigned i = 0; i < count; i++) {
        const struct cluster_peer *peer = cluster_view_peer(view, candidates[i]);
        uint64_t weight = weight_of(s, candidates[i], elsewhere && candidates[i] == view->self);
        if (cluster_look_how(view, candidates[i]) == CLUSTER_ALIVE &&
            !cluster_disk_failed(&facts, candidates[i]) && (peer == NULL || !peer->draining) &&
            weight > best_weight) {
            best = candidates[i];
            best_weight = weight;
        }
    }
    return best;
}

void cluster_client_asked_nodes(struct session *s)
{
    const struct command *before = s->last_command;
    s->counts_own |= before == NULL || before->does == DO_info || before->does == DO_auth;
}
