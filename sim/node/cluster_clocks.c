#include "sim/node/cluster_clocks.h"

#define SET_EVERY_US 300000 /* one clock is set per interval, round-robin */
#define DRIFT_US     (SET_EVERY_US * CLUSTER_SIM_NODES * (uint64_t)SIM_CLOCK_DRIFT_PPM_MAX / 1000000)
/* The largest offset that a clock is set to. It leaves a margin for drift in both directions. */
#define OFF_US (SIM_CLOCK_SKEW_MS * UINT64_C(1000) - 2 * DRIFT_US)

static void set(struct world_event *event)
{
    struct cluster_clocks *c = container_of(event, struct cluster_clocks, event);
    uint64_t now_us = world_now_us(c->sim->world);
    struct process *p = c->sim->p[1 + c->next];
    c->next = (c->next + 1) % CLUSTER_SIM_NODES;
    world_after(c->sim->world, event, SET_EVERY_US);
    if (p == NULL)
        return;
    uint64_t off_us = prng_below(&c->random, OFF_US);
    sim_clock_set(process_clock(p), now_us, off_us);
    int64_t wall_ppm = sim_clock_ppm(&c->random, SIM_CLOCK_DRIFT_PPM_MAX);
    int64_t mono_ppm = sim_clock_ppm(&c->random, SIM_CLOCK_DRIFT_PPM_MAX);
    sim_clock_drift(process_clock(p), now_us, mono_ppm, wall_ppm);
    world_trace(c->sim->world, process_id(p), "clock", {"off_us", off_us});
}

void cluster_clocks_begin(struct cluster_clocks *c, struct cluster_sim *s)
{
    *c = (struct cluster_clocks){.sim = s, .event = {.fire = set}};
    c->random = world_prng(s->world, "cluster clocks", 0);
    if (prng_below(&c->random, 3) == 0)
        return;
    world_mark(s->world, "clocks_set");
    world_after(s->world, &c->event, SET_EVERY_US);
}

void cluster_clocks_end(struct cluster_clocks *c)
{
    world_cancel(c->sim->world, &c->event);
}
