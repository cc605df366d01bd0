/* Runs each drill of sim/cluster/drills/drills.h once, in random order, on one cluster. */
#include "sim/cluster/drills/drills.h"

#include "base/mem.h"

static const struct {
    const char *name;
    void (*run)(struct drill *d);
} drills[] = {
#define X(name) {#name, drills_##name},
    DRILLS_TABLE(X)
#undef X
};

static void run(struct world *w, struct workload_counts *ret_counts)
{
    struct drill *d = drill_new(w, 0);
    unsigned order[ARRAY_SIZE(drills)] = {0};
    for (unsigned i = 0; i < ARRAY_SIZE(drills); i++) {
        unsigned other = (unsigned)prng_below(&d->random, i + 1);
        order[i] = order[other];
        order[other] = i;
    }
    for (unsigned i = 0; i < ARRAY_SIZE(drills); i++) {
        d->name = drills[order[i]].name;
        drill_next(d);
        if (world_failed(w) != NULL)
            break;
        drills[order[i]].run(d);
    }
    *ret_counts = (struct workload_counts){.operations = d->commands};
    drill_free(d);
}

const struct workload workload_drills = {
    .name = "drills",
    .about = "scripted faults and exact replies on whole nodes, mostly in MODE quorum",
    .operations_min = 100,
    .alone = run,
};
