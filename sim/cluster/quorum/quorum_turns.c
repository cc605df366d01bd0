#include "sim/cluster/quorum/quorum_turns.h"

#include <inttypes.h>

#include "base/hlc.h"

#define AHEAD_US 60000000
#define WRONG_US 300000 /* a clock is wrong for one to two times this long */
#define GAP_US   100000 /* between turns, so that frames with the wrong time arrive first */
#define PAUSE_US 1500000

static uint64_t now_us(const struct quorum_turns *t)
{
    return world_now_us(t->sim->world);
}

/* False for a paused node. There is no state while all members are paused. */
static bool is_member(const struct quorum_turns *t, unsigned node)
{
    const struct cluster_state *state = cluster_sim_newest(t->sim);
    return cluster_sim_host(t->sim, node) != NULL && state != NULL &&
           cluster_state_member(state, node) != NULL;
}

static void check(const struct quorum_turns *t)
{
    uint64_t right_ms = process_wall_ms(t->sim->p[t->node]) - (t->wrong ? AHEAD_US / 1000 : 0);
    uint64_t limit_ms = right_ms + AHEAD_US / 1000 / 2;
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        if (!is_member(t, i))
            continue;
        struct cluster_host *h = cluster_sim_host(t->sim, i);
        bool stamps = hlc_wall_ms(h->shard->quorum_clock.last) > limit_ms;
        if (stamps || groups_now_ms(h->groups) > limit_ms)
            world_fail(t->sim->world, "ahead",
                       "clocks were wrong one at a time, and node %u %s by the wrong time", i,
                       stamps ? "stamps writes" : "goes");
    }
}

static void set_wrong(struct quorum_turns *t, bool wrong)
{
    t->wrong = wrong;
    sim_clock_step(process_clock(t->sim->p[t->node]), now_us(t), wrong ? AHEAD_US : -AHEAD_US);
    world_trace(t->sim->world, t->node, "clock in turn", {"wrong", wrong});
    t->next_us = now_us(t) + (wrong ? WRONG_US + prng_below(&t->random, WRONG_US) : GAP_US);
}

static void next_turn(struct quorum_turns *t)
{
    unsigned node = t->node + 1;
    while (node <= CLUSTER_SIM_NODES && !is_member(t, node))
        node++;
    if (node > CLUSTER_SIM_NODES) {
        t->step = QUORUM_TURNS_OVER;
        return;
    }
    t->node = node;
    set_wrong(t, true);
}

bool quorum_turns_lasts(struct quorum_turns *t)
{
    if (t->step != QUORUM_TURNS_LASTS)
        return false;
    check(t);
    if (now_us(t) < t->next_us)
        return true;
    if (t->wrong) {
        set_wrong(t, false);
        if (t->pauses)
            process_pause(t->sim->p[t->node], PAUSE_US);
    } else {
        next_turn(t);
    }
    return t->step == QUORUM_TURNS_LASTS;
}

bool quorum_turns_begins(struct quorum_turns *t)
{
    if (t->step != QUORUM_TURNS_COMES)
        return false;
    t->step = QUORUM_TURNS_LASTS;
    t->pauses = prng_below(&t->random, 2) == 0;
    world_mark(t->sim->world, t->pauses ? "clocks_in_turn_paused" : "clocks_in_turn");
    next_turn(t);
    return t->step == QUORUM_TURNS_LASTS;
}

void quorum_turns_init(struct quorum_turns *t, struct cluster_sim *s)
{
    *t = (struct quorum_turns){.sim = s};
    t->random = world_prng(s->world, "quorum turns", 0);
}
