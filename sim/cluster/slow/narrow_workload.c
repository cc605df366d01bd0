#include "sim/cluster/slow/narrow_workload.h"

#include <stdlib.h>

#include "base/mem.h"
#include "cluster/driver/cluster_inner.h"
#include "group/group_copy.h"
#include "group/group_private.h"
#include "node/recovery_notes.h"
#include "sim/cluster/slow/twins.h"

#define KEYS          128
#define VALUE_BYTES   1000
#define THINK_MS      50
#define ROWS_BYTES    ((uint64_t)TWINS_CLIENTS * KEYS * VALUE_BYTES)
#define WRITTEN_PER_S (UINT64_C(1000) * TWINS_CLIENTS * VALUE_BYTES / 2 / THINK_MS) /* at most */
#define NARROW_PER_S  (WRITTEN_PER_S * 2 / 5)
#define WIDER_PER_S   (WRITTEN_PER_S * 8 / 5)
#define DISK_BYTES    (UINT64_C(1) << 20) /* left before -DISKFULL */
#define MEMORY_BYTES  (UINT64_C(16) << 10)
#define BURST_TICKS   8
#define EXCESS_TICKS  15 /* a leader checks its limits twice a second */
#define COPIES_MAX    2
#define SIZES         1024 /* more entries than a follower with bursts lacks */

/* As docs/reference/failures.md states them. */
#define ENTRIES_MAX        (UINT64_C(1) << 23)
#define ENTRIES_MEMORY     (UINT64_C(1536) << 20) /* less memory allows fewer entries */
#define ENTRY_HEADER_BYTES 32
#define ABSENT_US          1000000 /* without an answer */

/* Two replicas commit at the pace of the link: values fill half of it; each SET has a GET. */
#define FLOOR_PER_S (NARROW_PER_S / VALUE_BYTES)

enum limit { LIMIT_ALLOWANCE, LIMIT_DISK, LIMIT_MEMORY, LIMITS };

struct narrow {
    enum limit limit;
    unsigned leader, bursty; /* nodes; bursty 0: none */
    unsigned ticks, excess_ticks;
    uint32_t attempts_max; /* 0: any number */
    /* As of the last tick: */
    uint64_t bursty_match; /* 0: the leader's log does not reach back to it */
    uint64_t bursty_heard_us, base;
    uint32_t sizes[SIZES]; /* of the leader's latest entries, by index modulo SIZES */
};

static struct group *replica_at(struct twin *t, unsigned node)
{
    return groups_find(cluster_host_groups(cluster_sim_life(&t->sim, node), t->place), t->place);
}

/* Returns zeros if that node's replica is level. */
static struct group_copy copy_to(struct twin *t, unsigned node)
{
    const struct narrow *n = t->ctx;
    struct group_copy copy = {0};
    group_copy(replica_at(t, n->leader), replica_at(t, node)->log.state.replica, &copy);
    return copy;
}

static void set_link(struct twin *t, uint64_t bytes_per_s)
{
    for (unsigned node = 1; node <= t->nodes; node++)
        net_narrow(t->sim.net, node, t->avoided, bytes_per_s);
}

static void begin(struct twin *t)
{
    struct narrow *n = t->ctx = mem_zalloc(sizeof(*n));
    if (!twin_wait_ms(t, 5000)) /* for leader balancing */
        return;
    struct cluster_host *leader = cluster_sim_leader(&t->sim, t->place);
    n->limit = world_seed(t->sim.world) / 4 % LIMITS;
    n->leader = process_id(leader->p);
    for (unsigned node = 1; node <= t->nodes; node++) {
        if (node == n->leader || replica_at(t, node) == NULL)
            continue;
        n->bursty = t->replicas > 3 ? t->avoided : 0;
        t->avoided = node;
    }
    leader->cluster->options.sizes_us = 60000000; /* so that it reports copies */
    if (n->limit == LIMIT_DISK)
        leader->node->grow_bytes = DISK_BYTES / NODE_GROW_PART;
    if (n->limit == LIMIT_MEMORY)
        leader->node->large.memory_bytes = MEMORY_BYTES;
    if (t->slow)
        set_link(t, NARROW_PER_S);
    else
        process_die(t->sim.p[t->avoided], PROCESS_KILL);
}

/* Counts the log itself, and does not trust the leader's account of it. */
static void check_kept(struct twin *t, struct narrow *n)
{
    const struct group *g = replica_at(t, n->leader);
    uint64_t bytes = 0, entries = 0;
    for (uint64_t i = group_engine_partition(g)->flushed_index; i > g->log.state.base_index; i--) {
        bytes += group_log_entry(&g->log, i)->bytes;
        entries++;
    }
    bool exceeds = bytes > t->sim.log_bytes_max / 2 + ROWS_BYTES * 5 / 4 ||
                   (n->limit == LIMIT_DISK && bytes > DISK_BYTES / 2) ||
                   (n->limit == LIMIT_MEMORY &&
                    entries * sizeof(struct group_log_entry) > MEMORY_BYTES / 8 * 21 / 20);
    n->excess_ticks = exceeds ? n->excess_ticks + 1 : 0;
    if (n->excess_ticks > EXCESS_TICKS)
        world_fail(t->sim.world, "kept",
                   "the leader keeps %" PRIu64 " bytes in %" PRIu64 " entries", bytes, entries);
}

/* What the flushed entries after that index count for, by the manual. */
static uint64_t weight_after(struct twin *t, const struct narrow *n, uint64_t index)
{
    uint64_t flushed = group_engine_partition(replica_at(t, n->leader))->flushed_index;
    uint64_t bytes_max = t->sim.log_bytes_max / 2, weight = 0;
    uint64_t entries_max =
        n->limit == LIMIT_MEMORY ? ENTRIES_MAX * MEMORY_BYTES / ENTRIES_MEMORY : ENTRIES_MAX;
    for (uint64_t i = index + 1; i <= flushed; i++)
        weight += n->sizes[i % SIZES] + ENTRY_HEADER_BYTES + bytes_max / entries_max;
    return weight;
}

/* The follower with bursts may lose its entries only if they alone reach its limit. Its first
 * answer takes two bursts, so it is absent for a moment, and shares the limit of absent replicas.
 */
static void check_bursty(struct twin *t, struct narrow *n)
{
    const struct group *g = replica_at(t, n->leader);
    uint64_t base = g->log.state.base_index, last = group_log_last(&g->log), match, heard_us;
    if (raft_progress(g->raft, replica_at(t, n->bursty)->log.state.replica, &match, &heard_us) != 0)
        return;
    for (uint64_t i = last; i > base && i + SIZES > last; i--)
        n->sizes[i % SIZES] = group_log_entry(&g->log, i)->bytes;
    if (match < base && n->bursty_match != 0) {
        world_trace(t->sim.world, n->bursty, "loses_entries", {"after", n->bursty_match});
        bool absent = g->shard->now_us > n->bursty_heard_us + ABSENT_US;
        if (absent ? weight_after(t, n, n->base) < t->sim.log_bytes_max / 4
                   : weight_after(t, n, n->bursty_match) < t->sim.log_bytes_max / 2)
            world_fail(t->sim.world, "copies",
                       "node %u is within the limits, but the log is not kept for it", n->bursty);
    }
    n->bursty_match = match < base ? 0 : match;
    n->bursty_heard_us = heard_us;
    n->base = base;
}

/* Each direction opens for one tick of a burst. Answers just miss theirs, so they are always late.
 */
static void make_bursts(struct twin *t, struct narrow *n)
{
    unsigned phase = n->ticks++ % BURST_TICKS;
    uint64_t until_us =
        world_now_us(t->sim.world) + UINT64_C(1000) * TWINS_TICK_MS * (BURST_TICKS - 1);
    if (phase == 0)
        net_clog(t->sim.net, n->leader, n->bursty, until_us);
    if (phase == BURST_TICKS - 1)
        net_clog(t->sim.net, n->bursty, n->leader, until_us);
}

static void tick(struct twin *t)
{
    struct narrow *n = t->ctx;
    struct world *w = t->sim.world;
    if (n->bursty != 0)
        make_bursts(t, n);
    /* This stands for the default of move-rate-bytes, which the leader has to lift. */
    struct shard *leader = replica_at(t, n->leader)->shard;
    pace_set(&leader->node->moves, WRITTEN_PER_S / 2, leader->now_us);
    check_kept(t, n);
    if (n->bursty != 0)
        check_bursty(t, n);
    if (!t->slow)
        return;
    uint32_t attempt = copy_to(t, t->avoided).attempt;
    if (n->attempts_max != 0 && attempt > n->attempts_max)
        world_fail(w, "copies", "the follower is faster than the writers, but starts again");
    if (attempt >= 3 && n->bursty == 0 && group_copies(replica_at(t, n->leader)))
        world_fail(w, "balance", "attempt %" PRIu32 " keeps the leader in place", attempt);
}

static bool is_about(uint64_t rate, uint64_t most)
{
    return rate > most / 2 && rate < most * 5 / 4;
}

static const char *no_rates(struct twin *t)
{
    const struct narrow *n = t->ctx;
    const struct cluster_host *h = cluster_sim_life(&t->sim, n->leader);
    RECOVERY_LIST_AUTO struct recovery_list list =
        recovery_notes_list(h->node->recovery_notes, h->shard->now_us);
    for (unsigned i = 0; i < list.count; i++) {
        const struct recovery_note *note = &list.notes[i];
        if (note->kind == RECOVERY_OUTPACED && note->node == t->avoided &&
            is_about(note->sent, NARROW_PER_S) && is_about(note->total, WRITTEN_PER_S))
            return NULL;
    }
    return "status does not have the rates of the follower and of the writers";
}

static const char *not_level(struct twin *t)
{
    const struct narrow *n = t->ctx;
    bool level = group_applied(replica_at(t, t->avoided)) + TWINS_CLIENTS >=
                 group_applied(replica_at(t, n->leader));
    return level ? NULL : "the follower does not catch up";
}

static void verify(struct twin *t)
{
    struct narrow *n = t->ctx;
    if (!t->slow || (t->replicas > 2 && !twin_wait_until(t, "rates", no_rates)))
        return;
    n->attempts_max = copy_to(t, t->avoided).attempt + COPIES_MAX;
    set_link(t, n->limit == LIMIT_ALLOWANCE ? WIDER_PER_S : 0);
    twin_wait_until(t, "level", not_level);
}

static void end(struct twin *t)
{
    free(t->ctx);
}

static void run(struct world *w, struct workload_counts *ret_counts)
{
    static const struct twins_case narrow = {.home = true,
                                             .keys = KEYS,
                                             .value_bytes = VALUE_BYTES,
                                             .think_ms = THINK_MS,
                                             .floor_per_s = FLOOR_PER_S,
                                             .begin = begin,
                                             .tick = tick,
                                             .verify = verify,
                                             .end = end};
    twins_run(w, &narrow, ret_counts);
}

const struct workload workload_narrow = {
    .name = "narrow",
    .about = "a follower behind a narrow link costs the writers no more than a dead one",
    .operations_min = 500,
    .keeps_rows = "no key is deleted or expires",
    .alone = run,
};
