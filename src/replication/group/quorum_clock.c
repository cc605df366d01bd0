/* The clock of quorum keyspaces: where it resumes after a start, and whether it can issue a stamp
 * now.
 *
 * A node that lost power may have forgotten its last stamps. Its clock reservation is above all of
 * them. But the reservation is up to 20 s in the future, or hours if the clock was once wrong. A
 * write stamped above it would win over later writes of other nodes. So the clock resumes from the
 * stamps in the log and from the wall time.
 *
 * Of two writes that several replicas acknowledged, the later one must still win. Until this node
 * has caught up, it may have lost the earlier one. So it stamps such a write above all stamps that
 * it can have lost (replica/replica_doubt.c). Their bound is the time of the start, plus the skew
 * of correct clocks. That time is known once messages from other nodes arrive, and until then this
 * node makes no such writes. */
#include "base/hlc.h"
#include "base/planted.h"
#include "base/status.h"
#include "group/quorum_private.h"
#include "log/identity.h"
#include "node/config.h"

#define STAMPS_MIN      4096                /* the stamps that one turn may use */
#define STAMPS_LOST_MAX (UINT64_C(1) << 20) /* bound on a shard's stamps between two log syncs */

/* Estimates the time without other nodes. The wall clock may be hours ahead, so it is capped at the
 * last reservation, minus the half of it that is always unused. */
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
    /* The replay froze tables too, so the log may have lost saved states. */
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
    /* Twice the skew: the node may have merged stamps of fast clocks, and its own may be slow. */
    uint64_t margin = hlc_stamp(2 * (uint64_t)settings->max_clock_skew, 0);
    uint64_t bound = hlc_stamp(then_ms, 0) + margin;
    if (replayed > bound + margin)
        return replayed + margin; /* too high for correct clocks, so all clocks were set back */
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
        return ST_CLOSED; /* its stamps would win over later writes, or be refused */
    if (unlikely(node_deleted(s->node)))
        return ST_CLOSED;
    uint64_t next = hlc_stamp(groups_stamp_ms(q->of), 0), last = s->quorum_clock.last;
    if (next < last || next > s->quorum_clock.reserved)
        next = last;
    if (s->quorum_clock.reserved - next < STAMPS_MIN)
        return shard_stamps_lack(s);
    return shard_may_write(s, bytes);
}
