#include "sim/node/cluster_rollback.h"

#include "base/check.h"
#include "sim/node/cluster_talk.h"

#define LOOK_US     100000
#define LAGS_US     2000000
#define DOWN_MAX_US 4000000
#define HALVINGS    7 /* of the time before the copy */

static bool is_member(struct cluster_sim *s, unsigned node)
{
    const struct cluster_state *state = cluster_sim_state(s, node);
    return state != NULL && s->cluster[node] != 0 && cluster_state_member(state, node) != NULL;
}

static void take_copy(struct cluster_rollback *r)
{
    r->node = 1 + (unsigned)prng_below(&r->random, CLUSTER_SIM_NODES);
    if (!is_member(r->sim, r->node)) {
        world_after(r->sim->world, &r->event, LOOK_US / CLUSTER_SIM_NODES);
        return;
    }
    r->copy = process_copy_take(r->sim->p[r->node]);
    r->birth = process_birth(r->sim->p[r->node]);
}

static void start_both(struct cluster_rollback *r)
{
    struct cluster_sim *s = r->sim;
    world_mark(s->world, "rolled_back");
    process_restore(s->p[r->node], r->copy);
    s->birth[r->node] = r->birth;
    s->accepts_moved[r->node] = true;
    CHECK(process_start(s->p[r->node]) == 0);
    CHECK(r->lagging == 0 || process_start(s->p[r->lagging]) == 0);
    r->step = CLUSTER_ROLLBACK_OVER;
}

static void fire(struct world_event *event)
{
    struct cluster_rollback *r = container_of(event, struct cluster_rollback, event);
    if (r->step == CLUSTER_ROLLBACK_COMES) {
        take_copy(r);
    } else if (r->step == CLUSTER_ROLLBACK_LAGS) {
        process_die(r->sim->p[r->node], PROCESS_KILL);
        r->step = CLUSTER_ROLLBACK_DOWN;
        world_after(r->sim->world, event, 1 + prng_below(&r->random, DOWN_MAX_US));
    } else {
        start_both(r);
    }
}

void cluster_rollback_init(struct cluster_rollback *r, struct cluster_sim *s, uint64_t faulty_us)
{
    *r = (struct cluster_rollback){
        .event.fire = fire, .sim = s, .random = world_prng(s->world, "rollback", 0)};
    uint64_t within_us = faulty_us >> prng_below(&r->random, HALVINGS);
    world_after(s->world, &r->event, 1 + prng_below(&r->random, within_us));
}

bool cluster_rollback_begins(struct cluster_rollback *r)
{
    struct cluster_sim *s = r->sim;
    unsigned one, other;
    if (r->step != CLUSTER_ROLLBACK_COMES || r->copy == NULL || !is_member(s, r->node) ||
        cluster_state_member(cluster_sim_newest(s), r->node) == NULL ||
        process_birth(s->p[r->node]) != r->birth)
        return false;
    cluster_talk_pair(s, &r->random, &one, &other);
    r->lagging = prng_below(&r->random, 2) == 0 ? 0 : one != r->node ? one : other;
    world_trace(s->world, r->node, "rollback", {"lagging", r->lagging});
    if (r->lagging != 0)
        process_die(s->p[r->lagging], PROCESS_KILL);
    r->step = CLUSTER_ROLLBACK_LAGS;
    world_after(s->world, &r->event, LAGS_US);
    return true;
}

bool cluster_rollback_lasts(const struct cluster_rollback *r)
{
    return r->step == CLUSTER_ROLLBACK_LAGS || r->step == CLUSTER_ROLLBACK_DOWN;
}

void cluster_rollback_end(struct cluster_rollback *r)
{
    world_cancel(r->sim->world, &r->event);
    process_copy_free(r->copy);
}
