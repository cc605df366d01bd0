#include "sim/cluster/membership/stops_workload.h"

#include <stdio.h>

#include "base/check.h"
#include "sim/node/cluster_talk.h"

#define PARTITIONS      4
#define ROUNDS          4
#define TICK_MS         10
#define WRITE_MS        3000 /* for the elections that a stop may cause */
#define ATTEMPT_US      900000
#define PATIENCE_MS     120000
#define MISTAKEN_MS_MAX 8000   /* a node runs from a snapshot before the mistake is noticed */
#define LARGE_BYTES     200000 /* a row takes three seconds at the lowest move-rate-bytes */
#define LINES_BYTES     256

enum start { START_AS_IT_WAS, START_OLDER_COPY, START_SNAPSHOT, START_SNAPSHOT_AND_BACK, STARTS };

struct run {
    struct cluster_sim sim;
    struct prng random;
    struct cluster_talk talk, writer;
    unsigned nodes, row_bytes, serial;
    unsigned writes_at; /* the node of the writer; 0: the cluster is idle */
    uint64_t births, stops;
    char sets[LINES_BYTES]; /* a write for each partition */
};

static bool tick(struct run *r)
{
    struct world *w = r->sim.world;
    if (r->writes_at != 0)
        cluster_talk(&r->writer, r->writes_at, r->sets, false);
    world_run_until(w, world_now_us(w) + TICK_MS * UINT64_C(1000));
    return world_failed(w) == NULL;
}

static void wait_up_to(struct run *r, unsigned ms_max)
{
    for (uint64_t left = prng_below(&r->random, ms_max / TICK_MS); left > 0 && tick(r); left--)
        ;
}

/* Repeats the commands at that node until they succeed. Returns false if the time is over. An
 * attempt has a timeout, since a request is lost if it reaches a node that still loads, or if two
 * quick starts have left its sender with used ids (route/rpc.c). */
static bool succeeds(struct run *r, unsigned node, const char *lines, unsigned within_ms)
{
    for (unsigned ms = 0; ms < within_ms && tick(r); ms += TICK_MS) {
        if (cluster_talk(&r->talk, node, lines, true))
            return true;
        if (world_now_us(r->sim.world) >= r->talk.sent_us + ATTEMPT_US)
            r->talk.sent_us = 0;
    }
    return world_failed(r->sim.world) != NULL;
}

static void order(struct run *r, unsigned node, const char *lines)
{
    if (succeeds(r, node, lines, PATIENCE_MS))
        return;
    cluster_sim_note(&r->sim);
    world_fail(r->sim.world, "liveness", "node %u does not agree to %s", node, lines);
}

static void settle(struct run *r)
{
    const char *why;
    for (unsigned ms = 0; tick(r) && (why = cluster_sim_unsettled(&r->sim, r->nodes)) != NULL;
         ms += TICK_MS) {
        if (ms < PATIENCE_MS)
            continue;
        cluster_sim_note(&r->sim);
        world_fail(r->sim.world, "liveness", "%s", why);
    }
}

/* Writes to each partition and to the cluster log. */
static const char *all_writes(struct run *r, char lines[2 * LINES_BYTES])
{
    snprintf(lines, 2 * LINES_BYTES, "%sCLUSTER SET moves %u\r\n", r->sets, 100 + r->serial++);
    return lines;
}

static unsigned draw_node_but(struct run *r, unsigned but)
{
    return 1 + (but + (unsigned)prng_below(&r->random, r->nodes - 1)) % r->nodes;
}

/* As in torcd, a link shows a restart before gossip does. */
static uint64_t link_boot(struct env *env, uint64_t node)
{
    const struct cluster_sim *s = process_ctx(process_of_env(env));
    return env->ops->link(env, node) != 0 ? process_life(s->p[node]) : 0;
}

static void start(struct run *r, unsigned node)
{
    CHECK(process_start(r->sim.p[node]) == 0);
    cluster_sim_life(&r->sim, node)->tapped.link_boot = link_boot;
}

static void stop(struct run *r, unsigned node)
{
    process_die(r->sim.p[node], prng_below(&r->random, 2) == 0 ? PROCESS_STOP : PROCESS_KILL);
}

/* Frees the copy. */
static void start_from(struct run *r, unsigned node, struct process_copy *copy, uint64_t birth)
{
    process_restore(r->sim.p[node], copy);
    process_copy_free(copy);
    r->sim.birth[node] = birth;
    start(r, node);
}

static void restart(struct run *r, unsigned node, enum start how)
{
    char lines[2 * LINES_BYTES];
    struct process *p = r->sim.p[node];
    uint64_t birth = r->sim.birth[node];
    world_trace(r->sim.world, node, "restart", {"how", how});
    stop(r, node);
    struct process_copy *older = process_copy_take(p);
    if (how != START_AS_IT_WAS)
        start(r, node);
    order(r, draw_node_but(r, node), all_writes(r, lines));
    wait_up_to(r, MISTAKEN_MS_MAX);
    stop(r, node);
    struct process_copy *own = process_copy_take(p);
    start_from(r, node, older, how < START_SNAPSHOT ? birth : ++r->births);
    if (how != START_SNAPSHOT_AND_BACK) {
        process_copy_free(own);
        return;
    }
    wait_up_to(r, MISTAKEN_MS_MAX);
    stop(r, node);
    start_from(r, node, own, birth);
}

static void stop_when_safe(struct run *r, unsigned victim)
{
    char lines[2 * LINES_BYTES];
    unsigned asked = 1 + (unsigned)prng_below(&r->random, r->nodes);
    snprintf(lines, sizeof(lines), "CLUSTER SAFE-TO-STOP n%u\r\n", victim);
    order(r, asked, lines);
    world_trace(r->sim.world, victim, "safe to stop", {"asked", asked});
    stop(r, victim);
    r->stops++;
    if (!succeeds(r, draw_node_but(r, victim), all_writes(r, lines), WRITE_MS)) {
        cluster_sim_note(&r->sim);
        world_fail(r->sim.world, "ok", "node %u said that node %u may stop, and then a write fails",
                   asked, victim);
    }
    start(r, victim);
}

static void name_keys(struct run *r)
{
    size_t len = 0;
    for (unsigned i = 0, partition = 0; partition < PARTITIONS; i++) {
        char name[16];
        snprintf(name, sizeof(name), "k%u", i);
        if (key_make(slice_str(name), 0, PARTITIONS, 0).partition != partition)
            continue;
        len += (size_t)snprintf(r->sets + len, sizeof(r->sets) - len, "SETRANGE %s %u x\r\n", name,
                                r->row_bytes);
        partition++;
    }
}

static void start_nodes(struct run *r)
{
    struct cluster_sim *s = &r->sim;
    cluster_sim_begin(s);
    for (unsigned node = 1; node <= r->nodes; node++) {
        s->expect[node] = r->nodes;
        s->in[node] = s->join[node] = true;
        s->birth[node] = ++r->births;
        s->p[node] = process_new(&(struct process_options){
            .id = node, .world = s->world, .net = s->net, .app = &cluster_app, .ctx = s});
        start(r, node);
    }
}

static void run(struct world *w, struct workload_counts *ret_counts)
{
    static const struct net_rates rates = {.delay_min_us = 100, .delay_mean_us = 500};
    struct run r = {.random = world_prng(w, "stops", 0)};
    bool large = world_seed(w) % 2 == 0;
    r.nodes = prng_below(&r.random, 2) == 0 ? 3 : 4 + (unsigned)prng_below(&r.random, 2);
    r.row_bytes = large ? LARGE_BYTES : 0;
    r.sim = (struct cluster_sim){.world = w,
                                 .net = net_new(w, r.nodes, &rates),
                                 .partitions = PARTITIONS,
                                 .shards = 1u << prng_below(&r.random, 3),
                                 .log_keep_bytes = large ? 0 : 20000,
                                 .sizes_us = 10000000,
                                 .clock_reserved = true,
                                 .commands = true};
    name_keys(&r);
    start_nodes(&r);
    cluster_talk_init(&r.talk, &r.sim);
    cluster_talk_init(&r.writer, &r.sim);
    settle(&r);
    order(&r, 1, "CLUSTER SET move-rate-bytes 64kb\r\n");
    order(&r, 1, r.sets);
    for (unsigned round = 0; round < ROUNDS && world_failed(w) == NULL; round++) {
        unsigned node = 1 + (unsigned)prng_below(&r.random, r.nodes);
        r.writes_at = !large && prng_below(&r.random, 2) == 0 ? draw_node_but(&r, node) : 0;
        restart(&r, node, (enum start)prng_below(&r.random, STARTS));
        stop_when_safe(&r, draw_node_but(&r, node));
        settle(&r);
        for (unsigned i = 1; i <= r.nodes; i++) /* the next mistake is the only one */
            order(&r, i, "CLUSTER SAFE-TO-STOP\r\n");
    }
    *ret_counts = (struct workload_counts){.operations = r.stops};
    cluster_talk_end(&r.talk);
    cluster_talk_end(&r.writer);
    for (unsigned node = 1; node <= r.nodes; node++)
        process_free(r.sim.p[node]);
    cluster_sim_end(&r.sim);
    net_free(r.sim.net);
}

const struct workload workload_stops = {
    .name = "stops",
    .about = "a node that is safe to stop is stopped, after another has started from an old copy",
    .operations_min = ROUNDS,
    .keeps_rows = "nothing is deleted",
    .alone = run,
};
