#include "run/shard/shard_groups.h"

#include "base/hlc.h"
#include "base/status.h"
#include "group/quorums.h"
#include "host/committer.h"
#include "run/shard/shard_thread.h"

#define CUT_US  500000  /* what the log is kept for is asked so often */
#define LOOK_US 1000000 /* leaders and the groups' time likewise */
/* A command that is not flushed keeps expired rows on disk: it is flushed at this age. */
#define UNFLUSHED_MS   3600000
#define FLUSH_AGAIN_US 60000000 /* a replica that catches up applies old commands all the time */
#define RELEASE_PART   8 /* of a segment: the log that is kept for followers on a full disk */

/* When it has grown long: what is flushed soon is flushed, what stays is written anew. */
static void rewrite(struct shard_thread *t, uint64_t end_lsn, uint64_t cut_lsn)
{
    struct shard_groups *g = &t->groups;
    uint64_t room_bytes = atomic_load_explicit(&t->shared->log_room_bytes, memory_order_relaxed);
    uint64_t bytes_max =
        room_bytes != 0 && room_bytes < g->log_bytes_max ? room_bytes : g->log_bytes_max;
    if (end_lsn - cut_lsn < bytes_max || end_lsn < g->rewrite_next_lsn)
        return;
    /* The copies of what followers hold must not be the reason for the next rewrite. */
    g->rewrite_next_lsn = end_lsn + g->log_segment_bytes +
                          __atomic_load_n(&t->shard->node->log_kept, __ATOMIC_RELAXED);
    shard_flush(t->shard);
    groups_rewrite(g->groups, end_lsn - bytes_max / 2);
}

/* A log that has lent its spare needs its old segments back, long before log_bytes_max. Only what
 * is flushed is released: to write the rest anew would use up the log. */
static void release_log(struct shard_thread *t)
{
    struct shard_groups *g = &t->groups;
    uint64_t flushed_lsn = engine_flushed_lsn(t->shard->engine);
    uint64_t kept_bytes = g->log_segment_bytes / RELEASE_PART;
    if (!atomic_load(&t->shared->segment_lent) || flushed_lsn < g->released_lsn + 2 * kept_bytes)
        return;
    g->released_lsn = flushed_lsn - kept_bytes;
    groups_rewrite(g->groups, g->released_lsn);
}

/* In a turn of its own, not long before its end: both positions are of one moment, and what comes
 * to the log later stands above them. */
static void cut(struct shard_thread *t)
{
    struct shard_groups *g = &t->groups;
    uint64_t flushed = engine_flushed_lsn(t->shard->engine), lsn = flushed;
    if (g->any) {
        if (t->shard->now_us < g->cut_us)
            return;
        g->cut_us = t->shard->now_us + CUT_US;
        uint64_t retain = groups_retain_lsn(g->groups);
        lsn = retain < flushed ? retain : flushed;
    }
    atomic_store_explicit(&g->cut_lsn, lsn, memory_order_release);
}

/* The time that nothing applied here later comes before. A replica that has applied all that it
 * knows of, and leads or hears its leader (for an election's time-out at most), is of the present:
 * what comes is stamped later than that, but for the skew of clocks and what is under way. Else it
 * is of the time of what it applied last. now_ms 0: no other clock has confirmed this one. */
static uint64_t time_ms(const struct group_status *status, uint64_t now_ms)
{
    const struct raft_status *raft = &status->raft;
    bool level = status->state == GROUP_RUNNING && raft->applied == raft->last_index &&
                 (raft->role == RAFT_LEADER ? raft->leased : raft->leader != 0);
    return level && now_ms != 0 ? now_ms : hlc_wall_ms(status->applied_stamp);
}

/* The time of the first command that a start would apply again, or a replica that gets a snapshot
 * from here; UINT64_MAX: there is none. It has to find the rows that were live then: a PERSIST of a
 * row that the cold tier has forgotten would lose the key. */
static uint64_t unflushed_ms(struct shard_thread *t, const struct group *group)
{
    const struct engine_partition *p =
        engine_partition(t->shard->engine, (uint16_t)group_id(group));
    bool any = p->index > p->flushed_index && p->unflushed_stamp != 0;
    return any ? hlc_wall_ms(p->unflushed_stamp) : UINT64_MAX;
}

static void flush_old(struct shard_thread *t, uint64_t oldest_ms, uint64_t now_ms)
{
    if (oldest_ms > now_ms || now_ms - oldest_ms < UNFLUSHED_MS ||
        t->shard->now_us < t->groups.flush_us)
        return;
    t->groups.flush_us = t->shard->now_us + FLUSH_AGAIN_US;
    shard_flush(t->shard);
}

static void look(struct shard_thread *t)
{
    struct shard_groups *g = &t->groups;
    struct node *node = t->shard->node;
    if (t->shard->now_us < g->look_us)
        return;
    g->look_us = t->shard->now_us + LOOK_US;
    uint64_t now_ms = groups_now_ms(g->groups), earliest_ms = now_ms, changes = 0;
    uint64_t oldest_ms = UINT64_MAX;
    bool known = groups_clock_known(g->groups);
    unsigned unfit = 0;
    struct group *group;
    for (uint32_t at = 0; (group = groups_next(g->groups, &at)) != NULL;) {
        struct group_status status;
        group_status(group, &status);
        uint64_t ms = time_ms(&status, known ? now_ms : 0), leader = group_leader_node(group);
        uint64_t *last = &g->leaders[group_id(group)];
        if (group_id(group) != node->partitions) {
            uint64_t again_ms = unflushed_ms(t, group);
            earliest_ms = ms < earliest_ms ? ms : earliest_ms;
            oldest_ms = again_ms < oldest_ms ? again_ms : oldest_ms;
        }
        changes += leader != 0 && *last != 0 && leader != *last;
        *last = leader != 0 ? leader : *last;
        unfit += status.state != GROUP_RUNNING;
    }
    flush_old(t, oldest_ms, now_ms);
    release_log(t);
    if (shard_pressure_status(t->shard) == ST_NOSPACE) /* no delete can be applied before a flush */
        node_ask_reserve(node);
    earliest_ms = oldest_ms < earliest_ms ? oldest_ms : earliest_ms;
    atomic_store_explicit(&g->purge_ms, earliest_ms, memory_order_relaxed);
    atomic_store_explicit(&g->unfit, unfit, memory_order_relaxed);
    atomic_fetch_add_explicit(&g->leader_changes, changes, memory_order_relaxed);
}

void shard_groups_turn(struct shard_thread *t)
{
    struct shard_groups *g = &t->groups;
    if (g->groups == NULL)
        return;
    if (g->cluster != NULL)
        cluster_turn(g->cluster);
    cluster_shard_turn(g->cluster_shard);
    g->any = groups_any(g->groups);
    if (g->any) {
        uint64_t end_lsn = committer_end_lsn(t->shared->committer);
        uint64_t cut_lsn = atomic_load_explicit(&g->cut_lsn, memory_order_relaxed);
        if (end_lsn > cut_lsn)
            rewrite(t, end_lsn, cut_lsn);
        look(t);
    } else {
        atomic_store_explicit(&g->purge_ms, t->shard->now_ms, memory_order_relaxed);
    }
    g->synced_lsn = committer_synced_lsn(t->shared->committer);
    groups_turn(g->groups);
}

void shard_groups_ended(struct shard_thread *t)
{
    cut(t);
}

bool shard_groups_waiting(const struct shard_thread *t)
{
    const struct shard_groups *g = &t->groups;
    return g->any && committer_synced_lsn(t->shared->committer) != g->synced_lsn;
}

bool shard_groups_await_sync(const struct shard_thread *t)
{
    const struct shard_groups *g = &t->groups;
    return g->groups != NULL && (g->synced_lsn < g->asked_lsn || quorums_await_sync(g->groups));
}
