#include "route/reach_confirm.h"

#include "base/planted.h"
#include "group/groups.h"
#include "node/timing.h"
#include "route/reach.h"
#include "route/rpc.h"

#define PING_US 20000 /* retry interval: pings are lost until the links are up again */

uint64_t reach_confirm_wait_us_max(const struct reach *r)
{
    return timing_command_us(r->front->node) / 2;
}

void reach_confirm_tick(struct reach *r, uint64_t now_us)
{
    struct reach_confirm *c = &r->confirm;
    if (unlikely(c->ran_us == 0 || now_us > c->ran_us + REACH_CONFIRM_PAUSE_US))
        *c = (struct reach_confirm){.until_us = now_us + reach_confirm_wait_us_max(r),
                                    .after_id = r->rpc_last};
    if (now_us > c->ran_us)
        c->ran_us = now_us;
}

static bool has_answered(struct reach *r, uint64_t node)
{
    return node == r->self || reach_peer(r, node)->confirmed_id > r->confirm.after_id;
}

void reach_confirm_answered(struct reach *r, uint64_t node, uint64_t id)
{
    struct reach_confirm *c = &r->confirm;
    if (likely(c->until_us == 0) || id <= c->after_id || id > r->rpc_last || has_answered(r, node))
        return;
    reach_peer(r, node)->confirmed_id = id;
    c->epoch = groups_epoch_heard(r->front->node->groups[r->front->shard->id]);
}

static bool is_confirmed(struct reach *r, const struct ring_set *voters)
{
    unsigned answers = 0;
    for (unsigned i = 0; i < voters->count; i++)
        answers += has_answered(r, voters->list[i].node);
    return 2 * answers > voters->count && cluster_state_epoch(r->view->state) >= r->confirm.epoch;
}

static void ping(struct reach *r, const struct ring_set *voters, uint64_t now_us)
{
    if (r->confirm.pinged_us != 0 && now_us < r->confirm.pinged_us + PING_US)
        return;
    r->confirm.pinged_us = now_us;
    for (unsigned i = 0; i < voters->count; i++)
        if (!has_answered(r, voters->list[i].node))
            rpc_ping(r->front, voters->list[i].node);
}

bool reach_confirm_waits(struct reach *r, uint64_t now_us)
{
    uint64_t epoch;
    reach_confirm_tick(r, now_us);
    if (likely(r->confirm.until_us == 0) || PLANTED(quorum_view_unconfirmed))
        return false;
    const struct ring_set *voters = cluster_state_voters(r->view->state, &epoch);
    if (voters->count == 0)
        return false; /* no cluster state yet, so no voters to ask */
    if (now_us >= r->confirm.until_us || r->view->removed || is_confirmed(r, voters)) {
        r->confirm.until_us = 0;
        return false;
    }
    ping(r, voters, now_us);
    return true;
}
