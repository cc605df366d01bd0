#include "run/shard/shard_groups.h"

#include "base/status.h"
#include "group/quorums.h"
#include "host/committer.h"
#include "run/shard/shard_thread.h"

static void look(struct shard_thread *t)
{
    struct shard_groups *g = &t->groups;
    uint64_t changes = 0;
    unsigned unfit = 0;
    struct group *group;
    for (uint32_t at = 0; (group = groups_next(g->groups, &at)) != NULL;) {
        struct group_status status;
        group_status(group, &status);
        uint64_t leader = group_leader_node(group);
        uint64_t *last = &g->leaders[group_id(group)];
        changes += leader != 0 && *last != 0 && leader != *last;
        *last = leader != 0 ? leader : *last;
        unfit += status.state != GROUP_RUNNING;
    }
    if (shard_pressure_status(t->shard) == ST_NOSPACE) /* no delete can be applied before a flush */
        node_ask_reserve(t->shard->node);
    atomic_store_explicit(&g->unfit, unfit, memory_order_relaxed);
    atomic_fetch_add_explicit(&g->leader_changes, changes, memory_order_relaxed);
}

void shard_groups_turn(struct shard_thread *t)
{
    struct shard_groups *g = &t->groups;
    if (g->groups == NULL)
        return;
    if (g->cluster != NULL)
        cluster_turn(g->cluster);
    cluster_shard_turn(g->cluster_shard);
    if (retention_turn(&g->retention)) {
        retention_rewrite(&g->retention, committer_end_lsn(t->shared->committer),
                          atomic_load_explicit(&t->shared->log_room_bytes, memory_order_relaxed));
        if (retention_look(&g->retention, atomic_load(&t->shared->segment_lent)))
            look(t);
    }
    g->synced_lsn = committer_synced_lsn(t->shared->committer);
    groups_turn(g->groups);
}

bool shard_groups_waiting(const struct shard_thread *t)
{
    const struct shard_groups *g = &t->groups;
    return g->retention.any && committer_synced_lsn(t->shared->committer) != g->synced_lsn;
}

bool shard_groups_await_sync(const struct shard_thread *t)
{
    const struct shard_groups *g = &t->groups;
    return g->groups != NULL && (g->synced_lsn < g->asked_lsn || quorums_await_sync(g->groups));
}
