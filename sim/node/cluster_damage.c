#include "sim/node/cluster_damage.h"

#include "base/status.h"

/* A node must be a member for this long before its disk is damaged, since a restored copy may be
 * that old. Runs that spread homes restore no copy. */
#define MEMBER_US (UINT64_C(20) * 1000000)
#define ROTTEN_US 5000000 /* mean time until a corrupt disk is replaced */

void cluster_damage_look(struct cluster_damage *d)
{
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        const struct cluster_state *s = cluster_sim_state(d->sim, i);
        if (s != NULL && d->member_us[i] == 0 && cluster_state_member(s, i) != NULL)
            d->member_us[i] = world_now_us(d->sim->world);
    }
    /* The damage is not repaired while the node is down: it may fail to start on its new disk. */
    if (d->node != 0 && cluster_sim_host(d->sim, d->node) != NULL &&
        process_birth(d->sim->p[d->node]) != d->birth && cluster_sim_unsettled(d->sim, 0) == NULL) {
        world_mark(d->sim->world, "damage_mended");
        d->node = 0;
    }
}

bool cluster_damage_may(struct cluster_damage *d, unsigned node)
{
    cluster_damage_look(d);
    uint64_t since_us = d->member_us[node];
    uint64_t age_us = world_reshards(d->sim->world) ? 0 : MEMBER_US;
    if (d->over || d->node != 0 || since_us == 0 ||
        world_now_us(d->sim->world) < since_us + age_us || !d->spares(d->ctx))
        return false;
    d->node = node;
    d->any = true;
    d->birth = process_birth(d->sim->p[node]);
    world_after(d->sim->world, &d->event, 1 + prng_below(d->random, 2 * ROTTEN_US));
    return true;
}

/* Replaces a corrupt disk with an empty one, and starts the node. */
static void replace(struct world_event *event)
{
    struct cluster_damage *d = container_of(event, struct cluster_damage, event);
    struct process *p = d->node != 0 ? d->sim->p[d->node] : NULL;
    if (p == NULL)
        return;
    if (process_birth(p) == d->birth) {
        process_die(p, PROCESS_POWERCUT);
        process_wipe(p);
    }
    if (process_state(p) == PROCESS_DOWN && process_start(p) != 0)
        world_after(d->sim->world, event, ROTTEN_US);
}

void cluster_damage_refused(struct cluster_damage *d, unsigned node, int st)
{
    struct process *p = d->sim->p[node];
    if (d->node != node) {
        world_fail(d->sim->world, "refused", "node %u, whose disk is sound, does not start: %s %s",
                   node, status_text(st), process_refusal(p));
        return;
    }
    if (process_birth(p) != d->birth)
        process_wipe(p); /* the restored copy is unusable, too */
    world_after(d->sim->world, &d->event, 1 + prng_below(d->random, 2 * ROTTEN_US));
}

bool cluster_damage_needs(struct cluster_damage *d, uint64_t node)
{
    if (d->node == 0 || d->node == node || process_birth(d->sim->p[d->node]) != d->birth)
        return false;
    uint64_t epoch;
    const struct ring_set *voters = cluster_state_voters(cluster_sim_newest(d->sim), &epoch);
    return voters->count <= 3 && ring_set_has_node(voters, d->node) &&
           ring_set_has_node(voters, node);
}

void cluster_damage_heal(struct cluster_damage *d)
{
    d->over = true;
    if (d->node != 0 && process_birth(d->sim->p[d->node]) == d->birth)
        world_after(d->sim->world, &d->event, 1);
}

void cluster_damage_init(struct cluster_damage *d)
{
    d->event.fire = replace;
}

void cluster_damage_end(struct cluster_damage *d)
{
    world_cancel(d->sim->world, &d->event);
}
