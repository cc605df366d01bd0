/* What the Raft core costs: bench_raft [seconds of each part, default 2]
 *
 * Prints, in processor time:
 * - entries of 100 bytes a second, three nodes in this process joined by a network that takes no
 *   time, everything durable at once: each entry proposed at the leader, encoded, sent in frames,
 *   checked, taken by two followers, committed and applied at all three. For one group, one entry a
 *   round and 64, and for 300 groups whose messages share frames;
 * - the bytes that an idle group takes at its leader and at a follower;
 * - simulated hours and client operations a second of `torc-sim --workload raft`. */
#include <inttypes.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "group/group_private.h"
#include "raft/raft.h"
#include "sim/run.h"
#include "sim/world/workload.h"
#include "wire/frame.h"

#define NODES        3u
#define GROUPS_MAX   300u
#define ENTRY_BYTES  100u
#define KEEP_ENTRIES 1000u
#define CLUSTER      7u
#define SIM_SEEDS    6u

static double now_s(void)
{
    struct timespec t;
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

struct replica {
    struct raft_reader reader;
    struct raft *raft;
    uint64_t commit, applied, compacted, persist;
};

struct bench {
    struct replica replicas[GROUPS_MAX][NODES];
    struct frame_writer frames[NODES][NODES];
    struct raft_actions actions;
    unsigned groups;
    uint64_t now_us, applied;
};

static struct bench bench;

static const struct raft_limits limits = {
    .election_ms = 1000,
    .heartbeat_ms = 100,
    .clock_drift_percent = 10,
    .transfer_ms = 1000,
    .appends_inflight_max = 64,
    .append_bytes_max = 1 << 20,
    .inflight_bytes_max = 4 << 20,
    .tail_bytes_max = 256 << 10,
    .uncommitted_bytes_max = 16 << 20,
    .reads_max = 1024,
    .snapshot_chunk_bytes = 1 << 20,
    .leases = true,
};

/* Nobody is so far behind that older entries are asked for. */
static int no_entries(struct raft_reader *reader, uint64_t first, uint64_t last, uint64_t bytes_max,
                      struct raft_entry *ret_entries, unsigned cap, unsigned *ret_count)
{
    return ST_IO;
}

static uint64_t one_term(struct raft_reader *reader, uint64_t index)
{
    return 1;
}

static int step(struct bench *b, unsigned g, unsigned node, struct raft_event event)
{
    struct replica *r = &b->replicas[g][node];
    event.now_us = b->now_us;
    int st = raft_step(r->raft, &event, &b->actions);
    for (unsigned i = 0; i < b->actions.count; i++) {
        const struct raft_action *a = &b->actions.list[i];
        if (a->type == RAFT_ACTION_SEND)
            frame_append(&b->frames[node][a->send.node - 1], &a->send.message);
        else if (a->type == RAFT_ACTION_ENTRIES)
            r->persist = a->entries.seq;
        else if (a->type == RAFT_ACTION_STATE)
            r->persist = a->state.seq;
        else if (a->type == RAFT_ACTION_COMMIT)
            r->commit = a->index;
    }
    return st;
}

/* What the turn's end does: all is durable, committed entries are applied, the log begins later. */
static void settle(struct bench *b, unsigned g, unsigned node)
{
    struct replica *r = &b->replicas[g][node];
    while (r->persist != 0) {
        struct raft_event event = {.type = RAFT_PERSISTED, .seq = r->persist};
        r->persist = 0;
        step(b, g, node, event);
    }
    if (r->commit == r->applied)
        return;
    b->applied += node == 0 ? r->commit - r->applied : 0;
    r->applied = r->commit;
    step(b, g, node, (struct raft_event){.type = RAFT_APPLIED, .applied = r->applied});
    if (r->applied < r->compacted + 2 * KEEP_ENTRIES)
        return;
    r->compacted = r->applied - KEEP_ENTRIES;
    step(b, g, node, (struct raft_event){.type = RAFT_COMPACTED, .compacted = r->compacted});
}

static bool deliver(struct bench *b, unsigned from, unsigned to)
{
    struct frame_writer writer = b->frames[from][to]; /* answers go into a new one */
    struct frame_head head = {
        .version = WIRE_VERSION, .cluster = CLUSTER, .from = from + 1, .to = to + 1};
    struct raft_message message;
    struct frame frame;
    if (frame_empty(&writer))
        return false;
    b->frames[from][to] = (struct frame_writer){0};
    CHECK(frame_parse(frame_finish(&writer, &head), CLUSTER, to + 1, NULL, &frame) == 0);
    while (frame_next(&frame, NULL, &message) == 0)
        step(b, message.group, to, (struct raft_event){.type = RAFT_MESSAGE, .message = &message});
    if (frame_empty(&b->frames[from][to])) { /* its memory serves again */
        frame_reset(&writer);
        b->frames[from][to] = writer;
    } else {
        frame_writer_free(&writer);
    }
    return true;
}

static void settle_all(struct bench *b)
{
    for (unsigned g = 0; g < b->groups; g++)
        for (unsigned node = 0; node < NODES; node++)
            settle(b, g, node);
}

static void run_quiet(struct bench *b)
{
    for (bool more = true; more;) {
        more = false;
        settle_all(b);
        for (unsigned from = 0; from < NODES; from++)
            for (unsigned to = 0; to < NODES; to++)
                more |= deliver(b, from, to);
    }
}

static void tick(struct bench *b, uint64_t ms)
{
    b->now_us += ms * 1000;
    for (unsigned g = 0; g < b->groups; g++)
        for (unsigned node = 0; node < NODES; node++)
            if (raft_due_us(b->replicas[g][node].raft) <= b->now_us)
                step(b, g, node, (struct raft_event){.type = RAFT_TICK});
    run_quiet(b);
}

static uint64_t memory(void)
{
    return mallinfo2().uordblks;
}

static void create(struct bench *b, unsigned groups)
{
    struct raft_config config = {0};
    for (uint64_t id = 1; id <= NODES; id++)
        CHECK(raft_config_set(&config, id, id, RAFT_VOTER) == 0);
    memset(b, 0, sizeof(*b));
    b->groups = groups;
    b->now_us = 1000000;
    for (unsigned g = 0; g < groups; g++)
        for (unsigned node = 0; node < NODES; node++) {
            struct replica *r = &b->replicas[g][node];
            r->reader = (struct raft_reader){.entries = no_entries, .term = one_term};
            struct raft_start start = {.group = g,
                                       .id = node + 1,
                                       .seed = g * NODES + node,
                                       .now_us = b->now_us,
                                       .limits = &limits,
                                       .reader = &r->reader,
                                       .fresh = true,
                                       .config = config};
            /* The first node leads: the others are not told the time until it does. */
            CHECK(raft_create(&start, &r->raft) == 0);
        }
    b->now_us += 2 * 1000 * UINT64_C(1000);
    for (unsigned g = 0; g < groups; g++)
        step(b, g, 0, (struct raft_event){.type = RAFT_TICK});
    run_quiet(b);
    for (unsigned g = 0; g < groups; g++) {
        struct raft_status status;
        raft_status(b->replicas[g][0].raft, &status);
        CHECK(status.role == RAFT_LEADER);
        CHECK(status.term == 1);
    }
}

static void destroy(struct bench *b)
{
    for (unsigned g = 0; g < b->groups; g++)
        for (unsigned node = 0; node < NODES; node++)
            raft_free(b->replicas[g][node].raft);
    for (unsigned from = 0; from < NODES; from++)
        for (unsigned to = 0; to < NODES; to++)
            frame_writer_free(&b->frames[from][to]);
    raft_actions_free(&b->actions);
}

static void entries(unsigned groups, unsigned burst, double seconds)
{
    static uint8_t bytes[ENTRY_BYTES];
    struct slice data = slice_make(bytes, sizeof(bytes));
    struct bench *b = &bench;
    create(b, groups);
    uint64_t before = b->applied, rounds = 0;
    double begin = now_s(), took;
    do {
        for (unsigned g = 0; g < groups; g++)
            for (unsigned i = 0; i < burst; i++)
                CHECK(step(b, g, 0,
                           (struct raft_event){.type = RAFT_PROPOSE,
                                               .propose = {.data = &data, .count = 1}}) == 0);
        run_quiet(b);
        b->now_us += 100;
        rounds++;
        took = now_s() - begin;
    } while (took < seconds);
    uint64_t count = b->applied - before;
    CHECK(count == rounds * groups * burst);
    printf("entries groups=%u at_once=%u entries_per_s=%.0f us_per_entry=%.2f\n", groups, burst,
           (double)count / took, took * 1e6 / (double)count);
    destroy(b);
}

static void idle(void)
{
    struct bench *b = &bench;
    struct slice data = slice_make((const uint8_t *)"an entry", 8);
    uint64_t before = memory();
    create(b, GROUPS_MAX);
    for (unsigned i = 0; i < 50; i++) {
        for (unsigned g = 0; g < b->groups; g++)
            step(b, g, 0,
                 (struct raft_event){.type = RAFT_PROPOSE, .propose = {.data = &data, .count = 1}});
        run_quiet(b);
    }
    for (unsigned i = 0; i < 100; i++)
        tick(b, 50);
    for (unsigned from = 0; from < NODES; from++)
        for (unsigned to = 0; to < NODES; to++)
            frame_writer_free(&b->frames[from][to]);
    raft_actions_free(&b->actions);
    uint64_t all = memory() - before;
    uint64_t leader = raft_bytes(b->replicas[0][0].raft), peer = raft_bytes(b->replicas[0][1].raft);
    printf("idle core_leader_bytes=%" PRIu64 " core_follower_bytes=%" PRIu64
           " core_mean_allocated_bytes=%" PRIu64 " group_bytes=%zu\n",
           leader, peer, all / GROUPS_MAX / NODES, sizeof(struct group));
    destroy(b);
}

static void simulator(void)
{
    uint64_t virtual_us = 0, operations = 0;
    double begin = now_s();
    for (uint64_t seed = 1; seed <= SIM_SEEDS; seed++) {
        struct run_options options = {.workload = workload_find("raft"), .seed = seed};
        struct run_result result;
        plan_free(run_seed_plan(&options, &result));
        CHECK(!result.failed);
        virtual_us += result.virtual_us;
        operations += result.counts.operations;
    }
    double took = now_s() - begin;
    printf("simulator seeds=%u s_per_seed=%.2f simulated_hours_per_s=%.3f operations_per_s=%.0f\n",
           SIM_SEEDS, took / SIM_SEEDS, (double)virtual_us / 3.6e9 / took,
           (double)operations / took);
}

int main(int argc, char **argv)
{
    double seconds = argc > 1 ? strtod(argv[1], NULL) : 2;
    entries(1, 1, seconds);
    entries(1, 64, seconds);
    entries(GROUPS_MAX, 1, seconds);
    entries(GROUPS_MAX, 16, seconds);
    idle();
    simulator();
    return 0;
}
