#include "sim/node/cluster_watch.h"

#include <inttypes.h>

#include "sim/node/cluster_clearing.h"

/* --- moves --- */

static bool holds(const struct group *g, const struct ring_set *owners)
{
    const struct raft_config *config = group_config(g);
    if (config->count != owners->count)
        return false;
    for (unsigned i = 0; i < owners->count; i++) {
        const struct raft_member *m = raft_config_find(config, owners->list[i].id);
        if (m == NULL || m->role != RAFT_VOTER)
            return false;
    }
    return true;
}

/* Whoever is down, or lost his replica, may have held it. */
static bool in_force(struct cluster_sim *s, unsigned partition, const struct ring_set *owners)
{
    unsigned hold = 0;
    for (unsigned i = 0; i < owners->count; i++) {
        struct cluster_host *h = cluster_sim_host(s, (unsigned)owners->list[i].node);
        const struct group *g =
            h != NULL ? groups_find(cluster_host_groups(h, partition), partition) : NULL;
        struct group_status status;
        if (g != NULL)
            group_status(g, &status);
        hold += g == NULL || status.id != owners->list[i].id || status.state != GROUP_RUNNING ||
                holds(g, owners);
    }
    return hold > owners->count / 2;
}

/* A replica that can't be told that it is one no more. */
static void look_taken_out(struct cluster_sim *s, unsigned partition, const struct ring_row *row)
{
    for (unsigned i = 0; i < row->other.count; i++) {
        unsigned node = (unsigned)row->other.list[i].node;
        if (!ring_set_has_node(&row->owners, node) && cluster_sim_host(s, node) != NULL &&
            cluster_sim_cut_off(s, node))
            world_mark(s->world, "taken_out_while_cut_off");
    }
}

void cluster_watch_view(struct cluster_sim *s, const struct cluster_view *view)
{
    const struct cluster_state *state = view->state;
    if (state == NULL || cluster_state_id(state) == 0 || cluster_state_epoch(state) <= s->watched)
        return;
    for (unsigned p = 0; p < s->partitions; p++) {
        const struct ring_row *row = ring_map_row(cluster_state_map(state), 0, p);
        if (row->stage == RING_CLEANUP && row->epoch > s->watched)
            look_taken_out(s, p, row);
        if (row->stage == RING_CLEANUP && row->epoch > s->watched && !in_force(s, p, &row->owners))
            world_fail(s->world, "move_early",
                       "partition %u is moved, row epoch %" PRIu64
                       ", and its group does not have these members yet",
                       p, row->epoch);
    }
    cluster_clearing_state(s, state);
    s->watched = cluster_state_epoch(state);
}

/* --- configurations --- */

void cluster_watch_turn(struct cluster_host *h)
{
    struct env *env = process_env(h->p);
    uint64_t end_lsn = env->ops->log_end_lsn(env);
    cluster_clearing_turn(h);
    if (end_lsn == h->watched_lsn)
        return; /* nobody's members have changed, and nobody leads who did not */
    h->watched_lsn = end_lsn;
    for (unsigned p = 0; p < h->sim->partitions; p++) {
        const struct group *g = groups_find(cluster_host_groups(h, p), p);
        uint64_t before = h->led[p];
        h->led[p] = g != NULL && group_leads(g) ? group_config(g)->epoch : 0;
        if (h->led[p] != 0 && h->led[p] < before)
            world_fail(h->sim->world, "config_back",
                       "node %u changes the members of partition %u by a row of epoch %" PRIu64
                       ", after one of %" PRIu64,
                       process_id(h->p), p, h->led[p], before);
    }
}
