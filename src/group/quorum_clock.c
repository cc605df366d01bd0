/* The stamps of quorum keyspaces: where they go on after a start, and whether one can be given now.
 *
 * A node that lost power may have forgotten its last stamps. What it had reserved is above all of
 * them, but up to 20 s ahead of the time, and by hours where its clock was once wrong. A write that
 * was stamped above that would win over later ones of other nodes. So the clock goes on from what
 * is left in the log, and by the time.
 *
 * Of two writes that several replicas have acknowledged the later one is to win all the same. Until
 * this node has caught up it may have forgotten the earlier one: so it stamps such a write above
 * all that it can have forgotten (replica/replica_doubt.c). That is not later than the start, but
 * for what right clocks differ. The time of the start is known as soon as other nodes have been
 * heard, and before that this node makes no such writes. */
#include "base/hlc.h"
#include "base/planted.h"
#include "base/status.h"
#include "group/quorum_private.h"
#include "log/identity.h"
#include "node/config.h"

#define STAMPS_MIN      4096                /* a turn may take so many */
#define STAMPS_LOST_MAX (UINT64_C(1) << 20) /* that a shard gives between two syncs of the log */

/* The time as far as this node can tell alone: not above its wall clock, which may be hours ahead,
 * nor above what it had reserved when it lost power, less what is always left of that. */
static uint64_t alone(const struct shard *s)
{
    uint64_t now = hlc_stamp(s->env->ops->now_wall_ms(s->env), 0);
    uint64_t left = hlc_stamp(IDENTITY_CLOCK_AHEAD_MS / 2, 0), floor = s->node->hlc_floor;
    uint64_t used = floor > left ? floor - left : 0;
    return PLANTED(quorum_stamps_reserved) ? floor : used < now ? used : now;
}

void quorum_clock_begin(struct quorums *qs)
{
    const struct shard *s = qs->of->shard;
    struct hlc *clock = &qs->of->shard->quorum_clock;
    qs->replayed = clock->last;
    if (s->node->log_past != IDENTITY_LOG_WHOLE && clock->last < alone(s))
        clock->last = alone(s);
    /* Tables were frozen during the replay, too, and the log may have lost states by that. */
    qs->frozen = clock->last > s->node->hlc_floor ? clock->last : s->node->hlc_floor;
}

uint64_t quorum_before(void *ctx, uint64_t then_us)
{
    const struct quorum *q = ctx;
    const struct node *node = quorum_shard(q)->node;
    const struct settings *settings = __atomic_load_n(&node->settings, __ATOMIC_ACQUIRE);
    uint64_t then_ms, replayed = q->of->quorums->replayed;
    if (!groups_clock_then(q->of, then_us, &then_ms))
        return 0;
    /* It has merged stamps of nodes whose clocks were ahead, and its own may be behind. */
    uint64_t margin = hlc_stamp(2 * (uint64_t)settings->max_clock_skew, 0);
    uint64_t bound = hlc_stamp(then_ms, 0) + margin;
    if (replayed > bound + margin)
        return replayed + margin; /* right clocks give no such stamp, so all were set back */
    /* A replayed stamp may include the margin of an earlier start, and margins must not add up.
     * While it was ahead of the clocks, later stamps only counted on from it. */
    return replayed + STAMPS_LOST_MAX > bound ? replayed + STAMPS_LOST_MAX : bound;
}

uint64_t quorum_stamp_ahead_ms(struct quorum *q, uint64_t stamp)
{
    struct shard *s = quorum_shard(q);
    uint64_t now_ms = groups_stamp_ms(q->of), above_ms = hlc_wall_ms(stamp) + 1;
    if (PLANTED(shown_stamp_merged))
        hlc_merge(&s->quorum_clock, stamp, s->wall_ms, quorum_skew_ms(s->node));
    return s->quorum_clock.last >= stamp || now_ms >= above_ms ? 0 : above_ms - now_ms;
}

uint64_t quorums_flush_stamp(struct groups *gs)
{
    struct shard *s = gs->shard;
    const struct settings *settings = __atomic_load_n(&s->node->settings, __ATOMIC_ACQUIRE);
    uint64_t now_ms = groups_stamp_ms(gs);
    if (now_ms == 0 || gs->clock.doubt || gs->clock.awaits)
        return 0;
    uint64_t stamp =
        hlc_stamp(now_ms + quorum_skew_ms(s->node) + (uint64_t)settings->max_clock_skew, 0);
    return stamp > s->quorum_clock.last ? stamp : s->quorum_clock.last;
}

int quorum_may_write(struct quorum *q, uint64_t bytes)
{
    struct shard *s = quorum_shard(q);
    if (q->of->clock.bad)
        return ST_CLOSED; /* what it stamps would win over later writes, or be refused */
    uint64_t next = hlc_stamp(groups_stamp_ms(q->of), 0), last = s->quorum_clock.last;
    if (next < last || next > s->quorum_clock.reserved)
        next = last;
    if (s->quorum_clock.reserved - next < STAMPS_MIN)
        return shard_stamps_lack(s);
    return shard_may_write(s, bytes);
}
