#include "sim/cluster/slow/starver.h"

static void pause_again(struct world_event *event)
{
    struct starver *s = container_of(event, struct starver, event);
    uint64_t pause_us = s->pause_ms * (750 + prng_below(&s->random, 250));
    s->sim->down_us[s->node] = world_now_us(s->sim->world) + pause_us;
    process_pause(s->sim->p[s->node], pause_us);
    world_after(s->sim->world, event, pause_us + s->run_ms * UINT64_C(1000));
}

void starver_start(struct starver *s, struct cluster_sim *sim, unsigned node, unsigned pause_ms,
                   unsigned run_ms)
{
    *s = (struct starver){.sim = sim,
                          .event.fire = pause_again,
                          .random = world_prng(sim->world, "starver", node),
                          .node = node,
                          .pause_ms = pause_ms,
                          .run_ms = run_ms};
    pause_again(&s->event);
}

void starver_stop(struct starver *s)
{
    if (s->sim != NULL)
        world_cancel(s->sim->world, &s->event);
}

unsigned starver_verdicts(struct cluster_sim *sim)
{
    unsigned nodes = 0;
    for (unsigned node = 1; node <= CLUSTER_SIM_NODES; node++) {
        const struct cluster_host *h = cluster_sim_life(sim, node);
        if (h != NULL && cluster_view_slow(h->shard->view, node))
            nodes |= 1u << node;
    }
    return nodes;
}
