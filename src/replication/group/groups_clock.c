/* The time by which the rows of groups live, and whether this node's clock tells it.
 *
 * A frame says what its sender's wall clock was when it left. Less the receiver's monotonic clock
 * at its arrival, that is a lower bound of the sender's clock (base/wall_judge.h), off by what the
 * frame took on its way; the highest of the last seconds is taken. A frame also says whether its
 * sender knows that its clock is off. When that changes the clock was set, and earlier frames no
 * longer count.
 *
 * A node whose clock is off by more than max-clock-skew hands its leaderships to nodes whose clocks
 * are right. Where nobody can take one over it goes on leading, and the time of its entries is that
 * of the majority's clocks, as it was last measured.
 *
 * Frames that queue on a saturated link make the receiver's clock seem ahead, too. Under writes a
 * transfer then times out, because it waits for the heir's latest answer. Such a leader resigns,
 * whatever the clocks of the other voters are. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/hlc.h"
#include "base/logger.h"
#include "base/mem.h"
#include "base/planted.h"
#include "group/group_private.h"
#include "node/config.h"
#include "node/timing.h"

#define WINDOW_US    2000000
#define CLOCK_OFF    1 /* logical part of a frame's stamp: its sender knows that its clock is off */
#define LOOK_US      200000
#define SILENCE_US   10000000 /* a saturated link may deliver nothing of one voter for so long */
#define SLEW_PERCENT 95       /* a log's time goes on so fast while it is ahead of the clocks */

static int64_t skew_ms(const struct groups *gs)
{
    const struct settings *s = __atomic_load_n(&gs->shard->node->settings, __ATOMIC_ACQUIRE);
    return s->max_clock_skew;
}

static int64_t mono_ms(const struct groups *gs)
{
    return (int64_t)(gs->shard->now_us / 1000);
}

static int64_t own_ms(const struct groups *gs)
{
    return gs->shard->wall_ahead_ms;
}

unsigned groups_drift_percent(const struct groups *gs)
{
    return gs->options.limits.clock_drift_percent;
}

uint64_t groups_clock_stamp(struct groups *gs)
{
    return hlc_stamp((uint64_t)(own_ms(gs) + mono_ms(gs)), groups_clock_bad(gs) ? CLOCK_OFF : 0);
}

void groups_clock_heard(struct groups *gs, uint64_t node, uint64_t stamp, uint64_t arrived_us)
{
    struct groups_peer *peer = map64_get(gs->peers, node);
    int64_t ahead_ms = (int64_t)hlc_wall_ms(stamp) - (int64_t)(arrived_us / 1000);
    uint64_t now_us = gs->shard->now_us;
    if (peer == NULL)
        return; /* nothing of ours went there: no leader asks for its clock */
    struct groups_peer_clock *c = &peer->clock;
    bool off = stamp == hlc_stamp(hlc_wall_ms(stamp), CLOCK_OFF);
    if (off != c->off && !PLANTED(clock_set_right_unnoticed))
        c->end_us = 0;
    c->off = off;
    if (now_us >= c->end_us) {
        /* A node that stood still finds old frames first: what it knew before is better. */
        c->before_ms = c->end_us != 0 ? c->best_ms : INT64_MIN;
        c->best_ms = ahead_ms;
        c->end_us = now_us + WINDOW_US;
    }
    if (ahead_ms > c->best_ms)
        c->best_ms = ahead_ms;
}

static bool clock_of_peer(const struct groups *gs, const struct groups_peer *peer, int64_t *ret_ms)
{
    const struct groups_peer_clock *c = &peer->clock;
    if (c->end_us == 0 || gs->shard->now_us >= c->end_us + WINDOW_US)
        return false;
    *ret_ms = c->best_ms > c->before_ms ? c->best_ms : c->before_ms;
    return true;
}

/* False: not known, or not any more. */
static bool clock_of(const struct groups *gs, uint64_t node, int64_t *ret_ms)
{
    const struct groups_peer *peer = map64_get(gs->peers, node);
    return peer != NULL && clock_of_peer(gs, peer, ret_ms);
}

/* --- judging --- */

/* How many nodes there are: those who are away count too. Until the map is known there may be
 * others that were not heard yet. */
static size_t members(const struct groups *gs)
{
    const struct groups_cluster *of = gs->options.of;
    unsigned count = of != NULL ? of->members(gs->shard) : 0;
    if (count > 0)
        return count;
    return map64_count(gs->peers) > 0 ? 1 + map64_count(gs->peers) : 2;
}

static void tell(const struct groups *gs)
{
    const struct wall_judge *j = &gs->clock;
    if (j->bad)
        log_event(LOG_WARNING, "group_clock_off",
                  "ahead_ms=%" PRId64 " limit_ms=%" PRId64 " text=%s", own_ms(gs) - j->truth_ms,
                  skew_ms(gs), "leaderships are handed to nodes whose clocks are right");
    else
        log_event(LOG_NOTICE, "group_clock_right", "limit_ms=%" PRId64, skew_ms(gs));
}

static void judged(struct groups *gs)
{
    struct shard *s = gs->shard;
    if (gs->clock.bad != gs->clock_told)
        tell(gs);
    gs->clock_told = gs->clock.bad;
    if (s->id != 0)
        return;
    int64_t first_ms = wall_judge_unheard(&gs->clock) ? 0 : wall_judge_time(&gs->clock, own_ms(gs));
    __atomic_store_n(&s->node->clock_kept, wall_judge_keep(&gs->clock), __ATOMIC_RELAXED);
    __atomic_store_n(&s->node->clock_first_ms, first_ms, __ATOMIC_RELAXED);
}

/* Compares this node's clock with the truth: it may have been stepped. */
static void look(struct groups *gs)
{
    if (likely(!wall_judge_stepped(&gs->clock, gs->shard->now_us, own_ms(gs), skew_ms(gs))))
        return;
    size_t at = 0;
    int64_t clock_ms;
    uint64_t node;
    void *peer;
    while (map64_next(gs->peers, &at, &node, &peer))
        if (clock_of_peer(gs, peer, &clock_ms) && llabs(clock_ms - own_ms(gs)) <= skew_ms(gs))
            ((struct groups_peer *)peer)->clock.end_us = 0;
}

void groups_wall_judge(struct groups *gs)
{
    size_t at = 0, count = 0, agree = 0;
    int64_t clock_ms;
    uint64_t node;
    void *peer;
    gs->clock_us = gs->shard->now_us;
    look(gs);
    MEM_AUTO int64_t *others = mem_alloc((map64_count(gs->peers) + 1) * sizeof(*others));
    while (map64_next(gs->peers, &at, &node, &peer)) {
        if (!clock_of_peer(gs, peer, &clock_ms))
            continue;
        if (!((struct groups_peer *)peer)->clock.off)
            others[count++] = clock_ms;
        else
            agree += llabs(clock_ms - own_ms(gs)) <= skew_ms(gs);
    }
    wall_judge_hear(&gs->clock, gs->shard->now_us, own_ms(gs), others, count, agree, members(gs),
                    skew_ms(gs));
    judged(gs);
}

void groups_clock_turn(struct groups *gs)
{
    if (gs->shard->now_us >= gs->clock_us + LOOK_US)
        groups_wall_judge(gs);
}

bool groups_clock_bad(struct groups *gs)
{
    look(gs);
    if (gs->clock.bad && !gs->clock_told)
        groups_wall_judge(gs); /* it was stepped: what do those say who are there? */
    else if (gs->clock.bad != gs->clock_told)
        judged(gs);
    return gs->clock.bad;
}

uint64_t groups_now_ms(struct groups *gs)
{
    groups_clock_bad(gs);
    int64_t now_ms = wall_judge_time(&gs->clock, own_ms(gs)) + mono_ms(gs);
    return now_ms > 0 ? (uint64_t)now_ms : 1;
}

uint64_t groups_heard_ms(struct groups *gs)
{
    if (!wall_judge_unheard(&gs->clock))
        return groups_now_ms(gs);
    int64_t first_ms = __atomic_load_n(&gs->shard->node->clock_first_ms, __ATOMIC_RELAXED);
    int64_t now_ms = first_ms + mono_ms(gs);
    return first_ms != 0 && now_ms > 0 ? (uint64_t)now_ms : 0;
}

uint64_t groups_stamp_ms(struct groups *gs)
{
    if (likely(!wall_judge_unheard(&gs->clock)))
        return groups_now_ms(gs);
    /* The first shard hears others first. */
    uint64_t kept = __atomic_load_n(&gs->shard->node->clock_kept, __ATOMIC_RELAXED);
    if (kept != CLOCK_KEPT_NONE)
        gs->clock = wall_judge_resume(kept, gs->shard->now_us);
    else
        groups_wall_judge(gs);
    return wall_judge_unheard(&gs->clock) ? 0 : groups_now_ms(gs);
}

bool groups_clock_then(struct groups *gs, uint64_t then_us, uint64_t *ret_ms)
{
    size_t at = 0;
    int64_t clock_ms, latest_ms;
    uint64_t node;
    void *peer;
    if (groups_stamp_ms(gs) == 0 || gs->clock.awaits)
        return false;
    latest_ms = wall_judge_time(&gs->clock, own_ms(gs));
    if (gs->clock.doubt && own_ms(gs) > latest_ms)
        latest_ms = own_ms(gs);
    while (gs->clock.doubt && map64_next(gs->peers, &at, &node, &peer))
        if (clock_of_peer(gs, peer, &clock_ms) && clock_ms > latest_ms)
            latest_ms = clock_ms;
    int64_t then_ms = latest_ms + (int64_t)(then_us / 1000);
    *ret_ms = then_ms > 0 ? (uint64_t)then_ms : 1;
    return true;
}

bool groups_clock_any(const struct groups *gs)
{
    size_t at = 0;
    int64_t clock_ms;
    uint64_t node;
    void *peer;
    while (map64_next(gs->peers, &at, &node, &peer))
        if (clock_of_peer(gs, peer, &clock_ms))
            return true;
    return false;
}

bool groups_clock_known(const struct groups *gs)
{
    return gs->clock.alone || (gs->clock.known && !gs->clock.awaits);
}

/* --- the time of a group --- */

uint64_t group_now_ms(const struct group *g)
{
    uint64_t now_ms = groups_now_ms(g->of), log_ms = hlc_wall_ms(g->log_stamp);
    if (now_ms >= log_ms || g->shard->now_us < g->log_us)
        return now_ms > log_ms ? now_ms : log_ms;
    return log_ms + (g->shard->now_us - g->log_us) * SLEW_PERCENT / 100 / 1000;
}

uint64_t groups_logs_now_ms(struct groups *gs)
{
    uint64_t latest_ms = gs->count == 0 ? gs->shard->now_ms : 0;
    for (unsigned i = 0; i < gs->count; i++) {
        uint64_t now_ms = group_now_ms(gs->sorted[i]);
        latest_ms = now_ms > latest_ms ? now_ms : latest_ms;
    }
    return latest_ms;
}

void group_time_moved(struct group *g, uint64_t stamp)
{
    uint64_t log_ms = hlc_wall_ms(g->log_stamp), ms = hlc_wall_ms(stamp);
    if (stamp <= g->log_stamp)
        return;
    g->log_stamp = stamp;
    if (!g->leads || groups_now_ms(g->of) >= ms)
        g->log_us = g->shard->now_us;
    else /* no more than was used of it, or the time would stand still while entries are many */
        g->log_us += (ms - log_ms) * 1000 * 100 / SLEW_PERCENT;
}

/* --- who leads --- */

/* It answers in this group: a node may be well and its replica lost, and a transfer to that one
 * would be tried for ever, with no change of members meanwhile. heard_us alone does not show
 * that, as it starts as the time of the election. */
static bool answers(const struct group *g, uint64_t replica)
{
    uint64_t match, heard_us, now_us = g->shard->now_us;
    uint64_t most_us = g->of->options.limits.election_ms * UINT64_C(1000);
    return raft_progress(g->raft, replica, &match, &heard_us) == 0 && match > 0 &&
           now_us < heard_us + most_us;
}

/* It gives its leaderships away, and would give this one back: the last choice. */
static bool is_draining(const struct group *g, uint64_t node)
{
    const struct groups_cluster *of = g->of->options.of;
    return of != NULL && of->draining(g->shard, node);
}

/* It acknowledges nothing. */
static bool is_hung(const struct group *g, uint64_t node)
{
    const struct groups_cluster *of = g->of->options.of;
    return of != NULL && of->hung(g->shard, node);
}

/* How far the node's clock is from the time that this one goes by. */
static bool node_off_ms(const struct groups *gs, uint64_t node, int64_t *ret_off_ms)
{
    int64_t clock_ms;
    if (!clock_of(gs, node, &clock_ms))
        return false;
    *ret_off_ms = llabs(clock_ms - wall_judge_time(&gs->clock, own_ms(gs)));
    return true;
}

bool groups_clock_behind(struct groups *gs, uint64_t node, uint64_t ms)
{
    int64_t clock_ms;
    return clock_of(gs, node, &clock_ms) &&
           clock_ms + (int64_t)ms < wall_judge_time(&gs->clock, own_ms(gs));
}

bool group_clock_fits(const struct group *g, uint64_t node)
{
    int64_t off_ms;
    const struct groups_peer *peer = map64_get(g->of->peers, node);
    if (peer != NULL && peer->clock.off)
        return false;
    return !g->of->clock.known || !node_off_ms(g->of, node, &off_ms) || off_ms <= skew_ms(g->of);
}

/* The voter whose clock is next to the right time, and right; 0: none. */
static uint64_t heir_of(const struct group *g)
{
    const struct raft_config *config = raft_config(g->raft);
    int64_t best_ms = INT64_MAX, off_ms;
    bool best_drains = true;
    uint64_t heir = 0;
    for (unsigned i = 0; i < config->count; i++) {
        const struct raft_member *m = &config->members[i];
        if (!(m->role & RAFT_VOTER) || m->id == g->log.state.replica ||
            !group_clock_fits(g, m->node) || !node_off_ms(g->of, m->node, &off_ms) ||
            off_ms > skew_ms(g->of) || !answers(g, m->id) || is_hung(g, m->node))
            continue;
        bool drains = is_draining(g, m->node);
        if (drains != best_drains ? drains : off_ms >= best_ms)
            continue;
        best_ms = off_ms;
        best_drains = drains;
        heir = m->id;
    }
    return heir;
}

void group_clock_hand_on(struct group *g)
{
    if (!g->leads || !groups_clock_bad(g->of) || g->shard->now_us < g->work->hand_us)
        return;
    uint64_t heir = heir_of(g);
    group_awake(g)->hand_us = g->shard->now_us + (heir != 0 ? GROUP_HAND_ON_US : LOOK_US);
    if (heir != 0 && !group_transfer_to_fit(g))
        group_transfer(g, heir);
}

void group_clock_resign(struct group *g)
{
    uint64_t now_us = g->shard->now_us;
    if (!g->leads || !groups_clock_bad(g->of) || !raft_answers_overdue(g->raft, now_us))
        return;
    /* This node's vote would be late as well, so the others must not need it. */
    uint64_t silence_us = timing_wait_us(g->shard->node, SILENCE_US);
    if (raft_others_suffice(g->raft, now_us > silence_us ? now_us - silence_us : 0))
        group_step(g, &(struct raft_event){.type = RAFT_RESIGN});
}
