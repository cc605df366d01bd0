#include "sim/cluster/slow/starved_workload.h"

#include <stdlib.h>

#include "base/mem.h"
#include "sim/cluster/slow/starver.h"
#include "sim/cluster/slow/twins.h"

#define PAUSE_MS   190
#define RUN_MS     10
#define VERDICT_MS 60000
#define WATCH_MS   15000 /* longer than leader balancing rests after a transfer */

struct starvers {
    struct starver first, second;
};

static void configure(struct twin *t)
{
    t->sim.probes = true;
}

static void expect_verdicts(struct twin *t, unsigned nodes, const char *when)
{
    unsigned found = starver_verdicts(&t->sim);
    if (found != nodes)
        world_fail(t->sim.world, "verdict", "%s, the slow nodes are %#x, not %#x", when, found,
                   nodes);
}

static void begin(struct twin *t)
{
    struct starvers *s = t->ctx = mem_zalloc(sizeof(*s));
    twin_wait_ms(t, WATCH_MS);
    unsigned place = prng_below(&t->random, 2) == 0 ? t->place : t->sim.partitions;
    const struct cluster_host *leader = cluster_sim_leader(&t->sim, place);
    t->avoided = leader != NULL ? process_id(leader->p) : 1;
    if (t->slow)
        starver_start(&s->first, &t->sim, t->avoided, PAUSE_MS, RUN_MS);
    else
        process_die(t->sim.p[t->avoided], PROCESS_KILL);
}

static void expect_no_leaderships(struct twin *t)
{
    struct cluster_host *h = cluster_sim_life(&t->sim, t->avoided);
    for (unsigned shard = 0; shard < h->shards; shard++) {
        const struct group *g;
        for (uint32_t at = 0; (g = groups_next(h->parts[shard].groups, &at)) != NULL;)
            if (group_leads(g))
                world_fail(t->sim.world, "slow_leads", "node %u leads group %u", t->avoided,
                           group_id(g));
    }
}

static void verify(struct twin *t)
{
    struct starvers *s = t->ctx;
    expect_verdicts(t, (unsigned)t->slow << t->avoided, "after a minute");
    if (!t->slow)
        return;
    for (unsigned ms = 0; ms < WATCH_MS && twin_wait_ms(t, TWINS_TICK_MS); ms += TWINS_TICK_MS)
        expect_no_leaderships(t);
    if (t->nodes == 5) {
        starver_start(&s->second, &t->sim, t->avoided % t->nodes + 1, PAUSE_MS, RUN_MS);
        twin_wait_ms(t, VERDICT_MS);
        expect_verdicts(t, 1u << t->avoided, "with two starved nodes");
    }
}

static void end(struct twin *t)
{
    struct starvers *s = t->ctx;
    starver_stop(&s->first);
    starver_stop(&s->second);
    free(s);
}

static void run(struct world *w, struct workload_counts *ret_counts)
{
    static const struct twins_case starved = {.keys = 4,
                                              .value_bytes = 10,
                                              .think_ms = 50,
                                              .configure = configure,
                                              .begin = begin,
                                              .verify = verify,
                                              .end = end};
    twins_run(w, &starved, ret_counts);
}

const struct workload workload_starved = {
    .name = "starved",
    .about = "a node that seldom gets a CPU costs the others little more than a dead one",
    .keeps_rows = "nothing is deleted",
    .alone = run,
};
