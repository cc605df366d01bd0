#include "route/rpc_deadline.h"

#include "base/planted.h"
#include "command/front_state.h"
#include "group/groups.h"
#include "node/timing.h"
#include "route/reach.h"
#include "route/route.h"
#include "route/rpc.h"
#include "route/rpc_format.h"

#define PASSED       1                    /* a deadline below every clock reading */
#define AHEAD_US_MAX UINT64_C(3600000000) /* the farthest deadline: above any cluster-timeout */
#define REFRESH_PART 4                    /* refreshes of a reading per cluster-timeout */
#define AGE_TIMEOUTS 2                    /* a reading expires after this many timeouts */
#define QUEUE_US     (ROUTE_QUEUE_US - ASK_WORD_US) /* extra time for a queued script */

static uint64_t queue_us(const struct raft_message *ask)
{
    return (ask->ask.until & ASK_UNTIL_QUEUES) != 0 ? QUEUE_US : 0;
}

/* The first shard to get here picks the random offset for all shards. */
void rpc_deadline_init(struct reach *r)
{
    struct env *env = r->front->shard->env;
    uint64_t *shared = &r->front->group->deadline_offset_us, none = 0;
    uint64_t drawn = PLANTED(route_deadline_of_last_boot) ? 0 : env->ops->random(env) >> 2;
    __atomic_compare_exchange_n(shared, &none, PASSED + drawn, false, __ATOMIC_RELAXED,
                                __ATOMIC_RELAXED);
}

uint64_t rpc_deadline_clock(const struct reach *r)
{
    return front_now_us(r->front) +
           __atomic_load_n(&r->front->group->deadline_offset_us, __ATOMIC_RELAXED);
}

/* The least time that passes on any node's monotonic clock while `us` pass on another node's. */
static uint64_t at_least_us(const struct reach *r, uint64_t us)
{
    const struct shard *s = r->front->shard;
    return us / 100 * (100 - groups_drift_percent(s->node->groups[s->id]));
}

void rpc_deadline_put(struct reach *r, uint64_t node, uint64_t due_us, struct raft_message *ask)
{
    const struct reach_peer *p = reach_peer(r, node);
    uint64_t age_us = front_now_us(r->front) - p->clock_heard_us;
    bool known = p->clock != 0 && due_us > p->clock_heard_us &&
                 age_us < AGE_TIMEOUTS * timing_command_us(r->front->node);
    if (PLANTED(route_deadline_unsent))
        return;
    ask->term = known ? p->clock + at_least_us(r, due_us - p->clock_heard_us) : PASSED;
}

void rpc_deadline_heard(struct reach *r, uint64_t node, uint64_t clock)
{
    struct reach_peer *p = reach_peer(r, node);
    p->clock = clock;
    p->clock_heard_us = front_now_us(r->front);
}

void rpc_deadline_refresh(struct reach *r)
{
    uint64_t now_us = front_now_us(r->front);
    uint64_t old_us = timing_command_us(r->front->node) / REFRESH_PART;
    for (unsigned i = 0; i < r->view->peer_count; i++) {
        const struct cluster_peer *peer = &r->view->peers[r->refresh_next++ % r->view->peer_count];
        if (peer->node == r->self || peer->reach != CLUSTER_ALIVE ||
            cluster_state_member(r->view->state, peer->node) == NULL ||
            reach_link(r, peer->node) == 0)
            continue;
        const struct reach_peer *p = reach_peer(r, peer->node);
        if (p->clock_heard_us == 0 || now_us - p->clock_heard_us >= old_us) {
            rpc_ping(r->front, peer->node);
            return;
        }
    }
}

struct rpc_deadline rpc_deadline_take(struct reach *r, const struct raft_message *ask)
{
    uint64_t now_us = front_now_us(r->front), own_us = timing_command_us(r->front->node);
    uint64_t left_us, last_us;
    if (ask->term == 0) {
        last_us = left_us = own_us + queue_us(ask);
    } else {
        left_us = ask->term - rpc_deadline_clock(r); /* wraps when the deadline has passed */
        left_us = left_us <= AHEAD_US_MAX ? left_us : 0;
        last_us = left_us + at_least_us(r, queue_us(ask));
    }
    return (struct rpc_deadline){.due_us = now_us + (left_us < own_us ? left_us : own_us),
                                 .last_us = now_us + last_us};
}
