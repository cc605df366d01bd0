/* What an idle replica takes: a thousand groups on each of three nodes, all led by the first, one
 * entry written to each, then nothing. Counted is what the allocator gets back when the replicas
 * go, its own overhead included: nothing that they hold can be forgotten. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <inttypes.h>
#include <malloc.h>
#include <stdlib.h>

#include "base/mem.h"
#include "group/group_private.h"
#include "shard_rig.h"
#include "support/skip.h"

#define NODES        3
#define PARTITIONS   1024
#define GROUPS       1000
#define BYTES_MAX    1023
#define TCACHE_MAX   1040 /* the allocator keeps some of each size for its thread */
#define TCACHE_COUNT 8

struct host { /* a node */
    struct shard_rig on;
    bool flush;
};

static struct rig {
    struct world *world;
    struct net *net;
    struct process *p[NODES + 1];
    struct group_proposal proposals[GROUPS];
    bool gather, write;
    unsigned done;
} rig;

/* --- a node --- */

static void prepare(struct group_machine *machine, struct group_apply *apply, struct slice command)
{
    struct key key = group_key(apply->group, 0, command);
    group_need(apply, &key);
}

static void apply_command(struct group_machine *machine, struct group_apply *apply,
                          struct slice command, struct buffer *result)
{
    struct key key = group_key(apply->group, 0, command);
    group_put(apply, &key, command, 0);
}

static struct group_machine machine = {.prepare = prepare, .apply = apply_command};

static const struct raft_limits limits = {
    .election_ms = 1000,
    .heartbeat_ms = 200,
    .clock_drift_percent = 10,
    .transfer_ms = 1000,
    .appends_inflight_max = 64,
    .append_bytes_max = 1 << 20,
    .inflight_bytes_max = 8 << 20,
    .tail_bytes_max = 1 << 20,
    .uncommitted_bytes_max = 64 << 20,
    .reads_max = 10000,
    .snapshot_chunk_bytes = 1 << 20,
    .leases = true,
};

static uint64_t replica_of(unsigned node, unsigned group)
{
    return (uint64_t)node * 100000 + group + 1;
}

static int host_start(struct process *p)
{
    struct host *h = mem_zalloc(sizeof(*h));
    process_set_user(p, h);
    int st = shard_rig_start(&h->on, p, PARTITIONS, 64 << 20, 4 << 20);
    if (st != 0)
        return st;
    struct groups_options options = {
        .machine = &machine,
        .cluster = 77,
        .limits = limits,
        .log_keep_bytes = 1 << 20,
    };
    return shard_rig_groups(&h->on, &options);
}

static int host_recovered(struct process *p, const struct log_recovery *report)
{
    struct host *h = process_user(p);
    node_recovered(h->on.node);
    int st = groups_recover(h->on.groups);
    for (unsigned g = 0; st == 0 && g < GROUPS; g++) {
        struct raft_config config = {0};
        for (unsigned i = 1; i <= NODES; i++)
            raft_config_set(&config, replica_of(i, g), i, RAFT_VOTER);
        st = groups_add(h->on.groups, g, replica_of((unsigned)process_id(p), g), &config);
    }
    process_ready(p);
    return st;
}

static void host_stop(struct process *p)
{
    struct host *h = process_user(p);
    shard_rig_stop(&h->on);
    free(h);
}

static void written(struct group_proposal *p, int st, struct slice result)
{
    assert_int_equal(st, 0);
    rig.done++;
}

static bool host_turn_end(struct process *p)
{
    struct host *h = process_user(p);
    bool first = process_id(p) == 1;
    for (unsigned i = 0; (rig.gather || rig.write) && i < h->on.groups->count; i++) {
        struct group *g = h->on.groups->sorted[i];
        struct group_proposal *proposal = &rig.proposals[group_id(g)];
        uint32_t id = group_id(g);
        if (rig.gather && !first && group_leads(g))
            group_transfer(g, replica_of(1, id));
        if (!rig.write || !first || proposal->done != NULL)
            continue;
        proposal->done = written;
        assert_int_equal(group_propose(g, proposal, slice_make((const uint8_t *)&id, sizeof(id))),
                         0);
    }
    if (h->flush) {
        h->flush = false;
        engine_flush(h->on.engine, process_env(p)->ops->log_end_lsn(process_env(p)));
    }
    groups_turn(h->on.groups);
    return shard_turn_end(h->on.shard);
}

static const struct process_app app = {
    .start = host_start,
    .replay = shard_rig_replay,
    .recovered = host_recovered,
    .turn_begin = shard_rig_turn_begin,
    .message = shard_rig_message,
    .turn_end = host_turn_end,
    .stop = host_stop,
};

/* --- counting --- */

static void run_ms(unsigned ms)
{
    world_run_until(rig.world, world_now_us(rig.world) + ms * UINT64_C(1000));
}

static unsigned led_by_first(void)
{
    struct host *h = process_user(rig.p[1]);
    struct groups_counters c;
    groups_counters(h->on.groups, &c);
    return (unsigned)c.leading;
}

/* Led by the first, one entry written to each, and then idle. */
static void rig_start(void)
{
    rig = (struct rig){.world = world_new(1)};
    struct net_rates rates = {.delay_min_us = 100, .delay_mean_us = 300};
    rig.net = net_new(rig.world, NODES, &rates);
    for (unsigned i = 1; i <= NODES; i++) {
        struct process_options options = {
            .id = i, .world = rig.world, .net = rig.net, .app = &app, .ctx = &rig};
        rig.p[i] = process_new(&options);
        assert_int_equal(process_start(rig.p[i]), 0);
    }
    rig.gather = true;
    for (unsigned i = 0; i < 60 && led_by_first() < GROUPS; i++)
        run_ms(500);
    rig.gather = false;
    assert_int_equal(led_by_first(), GROUPS);
    rig.write = true;
    run_ms(3000);
    rig.write = false;
    assert_int_equal(rig.done, GROUPS);
    run_ms(5000);
    assert_int_equal(led_by_first(), GROUPS);
}

static void rig_end(void)
{
    for (unsigned i = 1; i <= NODES; i++)
        process_free(rig.p[i]);
    net_free(rig.net);
    world_free(rig.world);
}

/* What the thread's cache keeps counts as in use: so it is full before anything is counted. */
static size_t in_use(void)
{
    void *held[TCACHE_COUNT];
    for (size_t bytes = 1; bytes <= TCACHE_MAX; bytes += 16) {
        for (unsigned i = 0; i < TCACHE_COUNT; i++)
            held[i] = mem_alloc(bytes);
        for (unsigned i = 0; i < TCACHE_COUNT; i++)
            free(held[i]);
    }
    return mallinfo2().uordblks;
}

/* Bytes a replica at that node, which goes on without any. */
static size_t replica_bytes(unsigned node, const char *what)
{
    struct host *h = process_user(rig.p[node]);
    struct groups *gs = h->on.groups;
    size_t before = in_use();
    assert_int_equal(gs->count, GROUPS);
    for (unsigned i = 0; i < GROUPS; i++)
        group_free(gs->sorted[i]);
    size_t replicas = before - in_use();
    gs->count = 0;
    free(gs->sorted);
    gs->sorted = NULL;
    heap_free(&gs->due);
    free(gs->by_id);
    gs->by_id = NULL;
    gs->by_id_count = 0;
    size_t all = before - in_use();
    print_message("%s: %d bytes a replica, and %d a replica to find it\n", what,
                  (int)(replicas / GROUPS), (int)((all - replicas) / GROUPS));
    return all / GROUPS;
}

static void count(bool flushed)
{
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
    skip_because("a sanitizer has its own allocator");
#endif
    rig_start();
    for (unsigned i = 1; i <= NODES && flushed; i++)
        ((struct host *)process_user(rig.p[i]))->flush = true;
    run_ms(3000);
    size_t leader = replica_bytes(1, flushed ? "leader, flushed" : "leader");
    size_t follower = replica_bytes(2, flushed ? "follower, flushed" : "follower");
    assert_in_range(leader, 400, BYTES_MAX);
    assert_in_range(follower, 300, BYTES_MAX);
    rig_end();
}

static void test_idle(void **state)
{
    count(false);
}

static void test_idle_flushed(void **state)
{
    count(true);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_idle),
        cmocka_unit_test(test_idle_flushed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
