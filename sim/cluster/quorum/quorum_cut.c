#include "sim/cluster/quorum/quorum_cut.h"

#include "base/check.h"

#define DARK_US   1000000  /* downtime of the node that loses power */
#define KNOWN_US  10000000 /* all nodes have detected the cut after this */
#define SERVED_US 20000000

static void connect(struct quorum_cut *c, bool on)
{
    c->sim->unseen = on ? 0 : c->node;
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        if (c->sim->p[i] == NULL || i == c->node)
            continue;
        (on ? net_unblock : net_block)(c->sim->net, c->node, i);
        (on ? net_unblock : net_block)(c->sim->net, i, c->node);
    }
}

/* Returns a random running member other than `but`, or 0. */
static unsigned draw(struct quorum_cut *c, unsigned but)
{
    unsigned first = (unsigned)prng_below(&c->random, CLUSTER_SIM_NODES);
    for (unsigned i = 0; i < CLUSTER_SIM_NODES; i++) {
        unsigned node = 1 + (first + i) % CLUSTER_SIM_NODES;
        const struct cluster_host *h = cluster_sim_host(c->sim, node);
        if (node != but && h != NULL && !h->drained &&
            cluster_state_member(cluster_sim_newest(c->sim), node) != NULL)
            return node;
    }
    return 0;
}

bool quorum_cut_begins(struct quorum_cut *c)
{
    if (c->step != QUORUM_CUT_COMES)
        return false;
    bool dark = prng_below(&c->random, 2) == 0 && !c->sim->sync_always;
    c->node = draw(c, 0);
    c->dark = dark ? draw(c, c->node) : 0;
    c->step = c->node == 0 ? QUORUM_CUT_OVER : QUORUM_CUT_LASTS;
    if (c->node == 0)
        return false;
    c->since_us = world_now_us(c->sim->world);
    world_mark(c->sim->world, c->dark != 0 ? "cut_off_after_power_cut" : "cut_off_at_rest");
    world_trace(c->sim->world, c->node, "cut off", {"dark", c->dark});
    if (c->dark != 0)
        process_die(c->sim->p[c->dark], PROCESS_POWERCUT);
    connect(c, false);
    return true;
}

static void look(struct quorum_cut *c)
{
    uint64_t passed_us = world_now_us(c->sim->world) - c->since_us;
    struct process *dark = c->dark != 0 ? c->sim->p[c->dark] : NULL;
    if (dark != NULL && process_state(dark) == PROCESS_DOWN && passed_us >= DARK_US)
        CHECK(process_start(dark) == 0);
    if (!c->demands && passed_us >= KNOWN_US) {
        c->demands = true;
        cluster_values_demand(c->values, c->node, dark == NULL);
    } else if (passed_us >= KNOWN_US + SERVED_US) {
        cluster_values_demand(c->values, 0, false);
        connect(c, true);
        cluster_values_mark(c->values); /* the next drill waits until all nodes serve again */
        c->step = QUORUM_CUT_OVER;
    }
}

bool quorum_cut_lasts(struct quorum_cut *c)
{
    if (c->step == QUORUM_CUT_LASTS)
        look(c);
    return c->step == QUORUM_CUT_LASTS;
}

void quorum_cut_init(struct quorum_cut *c, struct cluster_sim *s, struct cluster_values *v)
{
    *c = (struct quorum_cut){.sim = s, .values = v};
    c->random = world_prng(s->world, "quorum cut", 0);
}
