/* A node's change from the former cluster log to the rebuilt one: steps 3 and 4 of
 * cluster_rebuild_log.h, and what keeps the two logs apart afterwards.
 *
 * The state's row is flushed before the former replica is destroyed, and the seed's before the new
 * one begins. A replay drops a plain row that a replica's record follows (node/node_replay.c), so a
 * crash could otherwise leave the only survivor without any state. */
#include "base/planted.h"
#include "cluster/driver/cluster_inner.h"
#include "cluster/state/cluster_seed.h"
#include "wire/version.h"

#define FLUSH_US UINT64_C(1000000) /* between two requests for a flush */

static const struct engine_partition *log_rows(const struct cluster *c)
{
    return engine_partition(c->shard->engine, (uint16_t)c->group);
}

static uint64_t generation(const struct cluster *c)
{
    return cluster_generation(c->newest_epoch);
}

/* The id of the replica that the state names for this node; 0: none. */
static uint64_t named_replica(const struct cluster *c)
{
    uint64_t epoch;
    return ring_set_replica(cluster_state_voters(cluster_newest(c), &epoch), c->options.self);
}

bool cluster_reseed_has_former(const struct cluster *c)
{
    const struct group *g = cluster_group(c);
    struct group_status status;
    if (likely(generation(c) == 0) || g == NULL || cluster_former(c))
        return false;
    group_status(g, &status);
    return status.id != named_replica(c) &&
           status.id <= cluster_state_replica_last(cluster_newest(c)) &&
           (status.state != GROUP_RUNNING ||
            cluster_generation(group_config(g)->epoch) < generation(c));
}

bool cluster_reseed_started(const struct cluster *c)
{
    return cluster_is_seed(cluster_newest(c)) && cluster_group(c) != NULL &&
           !cluster_reseed_has_former(c);
}

bool cluster_reseed_holds(const struct cluster *c)
{
    return cluster_reseed_has_former(c) ||
           (cluster_is_seed(cluster_newest(c)) && cluster_group(c) == NULL);
}

bool cluster_reseed_stored(const struct cluster *c)
{
    const struct engine_partition *p = log_rows(c);
    return cluster_group(c) == NULL && c->stored_epoch == c->newest_epoch &&
           p->index == c->stored_index &&
           (p->flushed_index == p->index || PLANTED(rebuild_log_unflushed));
}

/* Returns whether the state's row is flushed. If not, asks for that. */
static bool flush(struct cluster *c)
{
    if (log_rows(c)->flushed_index >= log_rows(c)->index || PLANTED(rebuild_log_unflushed))
        return true;
    if (c->shard->now_us >= c->rebuild.flush_us) {
        c->rebuild.flush_us = c->shard->now_us + FLUSH_US;
        shard_flush(c->shard);
    }
    return false;
}

bool cluster_reseed_turn(struct cluster *c)
{
    const struct cluster_state *s = cluster_newest(c);
    if (likely(generation(c) == 0) || cluster_former(c))
        return false;
    if (cluster_seed_lost(s, c->leader_hint) ||
        ring_map_removed(cluster_state_map(s), c->leader_hint))
        c->leader_hint = 0; /* it may lead the former log */
    if (cluster_reseed_has_former(c) && flush(c))
        groups_destroy(cluster_groups(c), c->group); /* a failure is retried on the next turn */
    if (!cluster_is_seed(s) || cluster_group(c) != NULL)
        return false;
    if (log_rows(c)->index != c->stored_index)
        c->stored_epoch = 0; /* a clearing or a snapshot of the former replica has ended since */
    if (c->stored_epoch == c->newest_epoch)
        flush(c);
    return named_replica(c) != 0;
}

void cluster_reseed_start(struct cluster *c)
{
    struct raft_config config = {.epoch = c->newest_epoch};
    raft_config_set(&config, named_replica(c), c->options.self, RAFT_VOTER);
    if (groups_adopt(cluster_groups(c), c->group, named_replica(c), &config) == 0)
        cluster_say(c, "cluster_log_rebuilt", "this node starts the cluster log again");
}

/* --- states between the two logs --- */

bool cluster_reseed_hides(const struct cluster *c, uint64_t node)
{
    const struct cluster_state *s = cluster_newest(c);
    const struct cluster_known *k = cluster_known_node(c, node);
    if (generation(c) != cluster_generation(cluster_state_epoch(s)))
        return true; /* the next view shows which nodes are lost */
    /* An older build would take the state. And a seed may yet be given up. */
    return cluster_seed_lost(s, node) &&
           (k == NULL || !(k->meta.features >> WIRE_FEATURE_FLOOR & 1) ||
            (cluster_is_seed(s) && !cluster_reseed_started(c)));
}

bool cluster_reseed_excludes(const struct cluster *c, const struct cluster_state *news)
{
    bool other_log = cluster_generation(cluster_state_epoch(news)) > generation(c) ||
                     cluster_is_seed(cluster_newest(c));
    return !PLANTED(rebuild_log_lost_follows) &&
           (cluster_seed_lost(news, c->options.self) ||
            (other_log && ring_map_removed(cluster_state_map(news), c->options.self)));
}

bool cluster_reseed_refuses(const struct cluster *c, const struct cluster_state *news)
{
    return cluster_is_seed(news) && c->newest_epoch + CLUSTER_JUMP > cluster_state_epoch(news);
}
