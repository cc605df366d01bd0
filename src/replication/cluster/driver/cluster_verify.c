/* A member may start from an older copy of its directory, or from a snapshot, and can't tell that
 * from its own files. So after each start it says in gossip that it is unverified, and no other
 * node is safe to stop on the strength of its replicas (cluster/status/cluster_health.h).
 *
 * That ends when its cluster state is current, and each Raft replica that the state names for it
 * leads or has had all that its leader had committed. Otherwise it ends after REPORTED_US. The
 * replicas that still don't work have been reported one by one by then (cluster_sizes.c,
 * cluster_votes.c), and the others count again. */
#include "cluster/driver/cluster_inner.h"

#define REPORTED_US (2 * NODE_LATE_US + 2000000) /* two samples of a leader, and its report */

static bool is_verified(const struct shard *s, unsigned place, const struct ring_set *owners)
{
    uint64_t replica = ring_set_replica(owners, s->view->self);
    const struct group *g = groups_find(s->node->groups[s->id], place);
    struct group_status status;
    if (replica == 0 || g == NULL)
        return replica == 0;
    group_status(g, &status);
    return status.id == replica && status.state == GROUP_RUNNING &&
           (group_leads(g) || raft_fresh_us(group_raft(g)) != 0);
}

void cluster_verify_look(struct cluster_shard *cs)
{
    const struct shard *s = cs->shard;
    uint64_t epoch;
    if (cs->verified || s->view->trust != CLUSTER_CONFIRMED)
        return;
    for (unsigned place = s->id; place < s->node->places; place += s->node->shards) {
        const struct ring_row *row = cluster_view_row(s->view, place);
        if (row != NULL && !cluster_view_quorum(s->view, place) &&
            !is_verified(s, place, &row->owners))
            return;
    }
    if (s != cs->of->shard ||
        is_verified(s, s->node->partitions, cluster_state_voters(s->view->state, &epoch)))
        __atomic_store_n(&cs->verified, true, __ATOMIC_RELAXED);
}

void cluster_verify_turn(struct cluster *c)
{
    bool all = true;
    if (likely(!c->unverified))
        return;
    if (c->unverified_until_us == 0 || !c->had_majority) /* leaders may not reach it yet */
        c->unverified_until_us = c->shard->now_us + REPORTED_US;
    for (unsigned i = 0; i < c->shard->node->shards; i++)
        all &= __atomic_load_n(&c->shards[i]->verified, __ATOMIC_RELAXED);
    c->unverified = !all && c->shard->now_us < c->unverified_until_us;
    c->state_news |= !c->unverified;
}
