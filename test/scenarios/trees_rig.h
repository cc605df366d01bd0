/* For tests of the rows of collections: one client, and servers that use tiny tree nodes and can
 * flush and crash during a replay.
 *
 * A scenario records its first fault and runs to its end, so that expect_found() can expect a
 * fault. */
#pragma once

#include "base/planted.h"
#include "cluster_rig.h"
#include "sim/cluster/queue/cluster_trees.h"
#include "sim/node/cluster_conn.h"
#include "support/skip.h"

#define FIELDS  48
#define PASS_MS 11000 /* time for a whole sweep pass to start and finish on a full disk */

static struct {
    struct process_app app;
    struct cluster_conn conn;
    bool answered;
    struct resp_reply reply; /* the last reply, without its data and items */
    unsigned fields[FIELDS]; /* values by field number, if the last reply was an array */
    char fault[256];
    /* A replay flushes after 1 in N records, and crashes after 1 in N flushes; 0: never. */
    unsigned replay_flush_in, replay_crash_in;
    unsigned replays_crashed, crashes_left; /* crashes in all starts; crashes left for this start */
    uint64_t crash_from_lsn; /* if not 0, each replay crashes one record later than the last */
    unsigned nodes;          /* number of nodes started */
} t;

static void expect(bool holds, const char *fault)
{
    if (!holds && t.fault[0] == '\0')
        snprintf(t.fault, sizeof(t.fault), "%s", fault);
}

static unsigned below(unsigned n)
{
    return (unsigned)prng_below(&rig.prng, n);
}

static struct cluster_host *host(unsigned node)
{
    return cluster_sim_host(&rig.sim, node);
}

/* --- nodes --- */

static int app_start(struct process *p)
{
    int st = cluster_app.start(p);
    struct cluster_host *h = process_user(p);
    h->settings->debug_tiny_nodes = true;
    return st;
}

static int app_replay(struct process *p, const struct log_record *record)
{
    struct cluster_host *h = process_user(p);
    int st = cluster_app.replay(p, record);
    if (st != 0 || t.replay_flush_in == 0 || below(t.replay_flush_in) != 0)
        return st;
    for (unsigned i = 0; i < h->shards; i++) {
        engine_turn(h->parts[i].engine, record->lsn, h->shard->now_ms);
        engine_flush(h->parts[i].engine, record->lsn);
        engine_turn(h->parts[i].engine, record->lsn, h->shard->now_ms);
    }
    process_finish_work(p);
    if (t.crash_from_lsn != 0 && record->lsn >= t.crash_from_lsn) {
        t.crash_from_lsn = record->lsn + 1;
        return ST_CLOSED;
    }
    return t.crashes_left > 0 && below(t.replay_crash_in) == 0 ? ST_CLOSED : 0;
}

static void start(unsigned node)
{
    const struct process_options options = {.id = node,
                                            .world = rig.world,
                                            .net = rig.net,
                                            .app = &t.app,
                                            .ctx = &rig.sim,
                                            .sync_always = true};
    if (rig.sim.p[node] == NULL) {
        rig.sim.p[node] = process_new(&options);
        t.nodes++;
    }
    int st;
    t.crashes_left = t.replay_crash_in != 0 ? 2 : 0;
    while ((st = process_start(rig.sim.p[node])) == ST_CLOSED) {
        t.crashes_left -= t.crashes_left > 0;
        t.replays_crashed++;
    }
    assert_int_equal(st, 0);
    rig_run(&rig, 10);
}

static void begin_with(uint64_t seed, unsigned partition_count)
{
    memset(&t, 0, sizeof(t));
    t.app = cluster_app;
    t.app.start = app_start;
    t.app.replay = app_replay;
    partitions = partition_count;
    rig_start(&rig, seed);
    /* No frame is lost, so no command ends as uncertain. */
    net_set_rates(rig.net, &(struct net_rates){.delay_min_us = 200, .delay_mean_us = 1000});
    rig.sim.machine = NULL;
    rig.sim.commands = rig.sim.sync_always = true;
    rig.sim.shards = 1 + seed % 2;
    start(1);
}

static const char *end(void)
{
    cluster_conn_close(&t.conn);
    rig_end(&rig);
    return t.fault;
}

static inline void grow_to_three(void)
{
    rig.sim.in[1] = true;
    for (unsigned node = 2; node <= 3; node++) {
        rig.sim.join[node] = rig.sim.in[node] = true;
        start(node);
        settle(&rig, node, 30000);
    }
}

static void flush(struct cluster_host *h)
{
    for (unsigned i = 0; i < h->shards; i++)
        shard_flush(h->parts[i].shard);
    process_ready(h->p);
    rig_run(&rig, 200);
}

static void compact(struct cluster_host *h)
{
    struct tier *tier = process_tier(h->p);
    tier->ops->tidy(tier, &(struct tier_range){slice_str(""), slice_str("\xff")});
}

/* A full disk brings the next pass forward, and does not stop the sweep. */
static inline void sweep_on_full_disks(void)
{
    for (uint64_t bytes = 0, n = 0; n < 2; n++, bytes = UINT64_MAX) {
        for (unsigned node = 1; node <= t.nodes; node++)
            host(node)->node->grow_bytes = host(node)->node->grow_lsn = bytes;
        rig_run(&rig, bytes == 0 ? PASS_MS : 500);
    }
}

static inline void check_trees(bool swept)
{
    for (unsigned node = 1; node <= t.nodes; node++) {
        struct cluster_host *h = host(node);
        for (unsigned i = 0; i < h->shards; i++)
            for (unsigned n = 0; !engine_flushed(h->parts[i].engine); n++) {
                assert_true(n < 100);
                flush(h);
            }
        compact(h);
        const char *fault = cluster_trees_fault(h, swept);
        expect(fault == NULL, fault);
    }
}

/* --- a client --- */

static void on_reply(void *ctx, const struct resp_reply *reply)
{
    t.answered = true;
    t.reply = (struct resp_reply){.type = reply->type, .integer = reply->integer};
    memset(t.fields, 0, sizeof(t.fields));
    for (size_t i = 0; i + 1 < reply->count; i += 2) {
        unsigned long field = strtoul((const char *)reply->items[i].data + 1, NULL, 10);
        t.fields[field % FIELDS] = (unsigned)strtoul((char *)reply->items[i + 1].data, NULL, 10);
    }
    if (reply->type == RESP_REPLY_ERROR)
        expect(false, (const char *)reply->data);
}

static void on_lost(void *ctx)
{
}

/* Returns an integer reply. An error is a fault. */
static int64_t send_request(struct slice request)
{
    static const struct cluster_conn_ops ops = {.reply = on_reply, .lost = on_lost};
    t.conn.ops = &ops;
    for (unsigned node = 1 + below(t.nodes); t.conn.host == NULL; node = 1 + node % t.nodes)
        if (host(node) != NULL)
            cluster_conn_open(&t.conn, host(node), below(host(node)->shards));
    t.answered = false;
    cluster_conn_send(&t.conn, request);
    for (unsigned ms = 0; ms < 30000 && !t.answered; ms++)
        rig_run(&rig, 1);
    assert_true(t.answered);
    return t.reply.integer;
}

__attribute__((format(printf, 1, 2))) static int64_t say(const char *format, ...)
{
    BUFFER_AUTO struct buffer line = {0};
    char text[4096];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    buffer_printf(&line, "%s\r\n", text);
    return send_request(buffer_slice(&line));
}

static inline uint64_t sum_of(size_t offset)
{
    struct shard_metrics sum;
    node_metrics(host(1)->node, &sum);
    return *(const uint64_t *)((const char *)&sum + offset);
}
#define METRIC(name) sum_of(offsetof(struct shard_metrics, name))

/* --- planted bugs --- */

static void expect_found(enum planted bug, const char *(*scenario)(uint64_t seed))
{
    const char *fault = "";
    if (!planted_built(bug))
        skip_because("this program has no planted bugs");
    planted_bug = bug;
    for (uint64_t seed = 1; seed <= 8 && fault[0] == '\0'; seed++)
        fault = scenario(seed);
    planted_bug = PLANTED_none;
    print_message("%s: %s\n", planted_name(bug), fault);
    assert_string_not_equal(fault, "");
}
