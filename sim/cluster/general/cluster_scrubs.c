#include "sim/cluster/general/cluster_scrubs.h"

#include <inttypes.h>

#define EVERY_US 500000

/* Whoever leads it hears of it, without a way that could fail. */
static void ask(struct cluster_scrubs *s, unsigned partition)
{
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        struct cluster_host *h = cluster_sim_host(s->sim, i);
        if (h == NULL)
            continue;
        h->node->parts[partition].scrub_wanted = 1;
        if (s->last)
            h->node->parts[partition].scrub_here = NODE_SCRUB_ELSEWHERE;
    }
}

static void look(struct cluster_scrubs *s, unsigned i)
{
    struct cluster_host *h = cluster_sim_host(s->sim, i);
    struct groups_counters c;
    for (unsigned p = 0; h != NULL && p < h->shards; p++) {
        groups_counters(h->parts[p].groups, &c);
        if (c.scrub_differences > (s->damage->any ? c.scrub_unread : 0))
            world_fail(s->sim->world, "scrub", "node %u found replicas whose rows differ", i);
        if (c.scrubs > 0)
            world_mark(s->sim->world, "replicas_compared");
    }
}

static void tick(struct world_event *event)
{
    struct cluster_scrubs *s = container_of(event, struct cluster_scrubs, event);
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++)
        look(s, i);
    if (!s->last)
        ask(s, s->first + (unsigned)prng_below(&s->random, s->count));
    world_after(s->sim->world, event, 1 + prng_below(&s->random, 2 * EVERY_US));
}

void cluster_scrubs_begin(struct cluster_scrubs *s, struct cluster_sim *sim,
                          const struct cluster_damage *damage, unsigned layer)
{
    *s = (struct cluster_scrubs){.sim = sim,
                                 .damage = damage,
                                 .random = world_prng(sim->world, "scrubs", 0),
                                 .first = slot_place(layer, 0, sim->partitions),
                                 .count = sim->partitions};
    s->event.fire = tick;
    world_after(sim->world, &s->event, EVERY_US);
}

void cluster_scrubs_end(struct cluster_scrubs *s)
{
    if (s->sim != NULL)
        world_cancel(s->sim->world, &s->event);
}

/* false: not yet; it is asked for again when it could not be ended. */
static bool compared(struct cluster_scrubs *s, unsigned place)
{
    bool wanted = false;
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        struct cluster_host *h = cluster_sim_host(s->sim, i);
        const struct node_part *part = h != NULL ? &h->node->parts[place] : NULL;
        if (part != NULL && part->scrub_here != NODE_SCRUB_ELSEWHERE)
            return true;
        wanted |= part != NULL && part->scrub_wanted > 0 && (part->led || part->scrub_leads);
    }
    if (!wanted)
        ask(s, place);
    return false;
}

const char *cluster_scrubs_rest(struct cluster_scrubs *s)
{
    bool begin = !s->last, all = true;
    s->last = true;
    for (unsigned n = 0; begin && n < s->count; n++)
        ask(s, s->first + n);
    for (unsigned n = 0; n < s->count && all; n++)
        all = compared(s, s->first + n);
    for (unsigned i = 1; all && i <= CLUSTER_SIM_NODES; i++)
        look(s, i); /* the run may end before the next tick does */
    return all ? NULL : "a partition's replicas are not compared";
}
