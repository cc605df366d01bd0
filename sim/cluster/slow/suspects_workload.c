#include "sim/cluster/slow/suspects_workload.h"

#include "cluster/driver/cluster_inner.h"
#include "sim/cluster/drills/drill.h"
#include "sim/cluster/slow/starver.h"

#define SCRIPT_MS_MAX 8000
#define SCENE_MS      120000
#define SETTLE_MS     15000
#define LOOP          "for i = 1, 220000 do end " /* long enough for process_run_cost() */

static unsigned draw(struct drill *d, unsigned low, unsigned high)
{
    return low + (unsigned)prng_below(&d->random, high - low + 1);
}

static void distance(struct drill *d, unsigned node)
{
    net_set_distance(d->sim.net, node, draw(d, 20000, 100000));
    drill_wait(d, SCENE_MS);
}

static void overload(struct drill *d, unsigned node)
{
    struct starver all[DRILL_NODES];
    unsigned pause_ms = draw(d, 60, 300), run_ms = draw(d, 10, 100);
    for (unsigned i = 0; i < DRILL_NODES; i++)
        starver_start(&all[i], &d->sim, i + 1, pause_ms, run_ms);
    drill_wait(d, SCENE_MS);
    for (unsigned i = 0; i < DRILL_NODES; i++)
        starver_stop(&all[i]);
}

/* Each run takes run_ms, on whichever node it is. */
static void repeat_script(struct drill_client *c, const char *command, unsigned run_ms)
{
    struct drill *d = c->drill;
    for (unsigned node = 1; node <= DRILL_NODES; node++)
        process_run_cost(d->sim.p[node], run_ms * UINT64_C(1000));
    for (unsigned ms = 0; ms < SCENE_MS; ms += run_ms)
        drill_expect(c, command, "OK");
}

static void long_scripts(struct drill *d, unsigned node)
{
    repeat_script(drill_open(d, node), "EVAL \"" LOOP "return 'OK'\" 0", draw(d, 1000, 4000));
}

static void hot_home(struct drill *d, unsigned node)
{
    struct drill_client *c = drill_open(d, node);
    drill_await(c, "KEYSPACE USE home", "OK");
    repeat_script(c, "EVAL \"" LOOP "return redis.call('SET', KEYS[1], 1)\" 1 k",
                  draw(d, 150, 400));
}

static void pauses(struct drill *d, unsigned node)
{
    struct starver starver;
    starver_start(&starver, &d->sim, node, 10000, 4000);
    drill_wait(d, SCENE_MS);
    starver_stop(&starver);
    process_resume(d->sim.p[node]);
}

static void run(struct world *w, struct workload_counts *ret_counts)
{
    static void (*const scenes[])(struct drill *, unsigned) = {distance, overload, long_scripts,
                                                               hot_home, pauses};
    struct drill *d = drill_new(w, SCRIPT_MS_MAX);
    struct drill_client *c = drill_open(d, 1);
    unsigned suspect = draw(d, 1, DRILL_NODES);
    drill_expect(c, "KEYSPACE CREATE home PARTITIONS 1", "OK");
    drill_expect(c, "CLUSTER SET election-timeout 20s", "OK"); /* so only transfers move leaders */
    for (unsigned node = 1; node <= DRILL_NODES && world_failed(w) == NULL; node++)
        cluster_sim_life(&d->sim, node)->cluster->options.probes = true;
    drill_wait(d, SETTLE_MS);

    uint64_t terms = drill_terms(d);
    scenes[world_seed(w) % ARRAY_SIZE(scenes)](d, suspect);
    if (starver_verdicts(&d->sim) != 0)
        world_fail(w, "verdict", "the nodes %#x count as slow", starver_verdicts(&d->sim));
    if (drill_terms(d) != terms)
        world_fail(w, "calm", "a leadership has moved");

    struct starver starver;
    starver_start(&starver, &d->sim, suspect, 190, 10);
    drill_wait(d, SCENE_MS / 2);
    starver_stop(&starver);
    if (starver_verdicts(&d->sim) != 1u << suspect)
        world_fail(w, "verdict", "node %u starves, and does not count as slow", suspect);
    *ret_counts = (struct workload_counts){.operations = d->commands};
    drill_free(d);
}

const struct workload workload_suspects = {
    .name = "suspects",
    .about = "distance, overload, long scripts, a hot home and pauses make no node count as slow",
    .keeps_rows = "nothing is deleted",
    .alone = run,
};
