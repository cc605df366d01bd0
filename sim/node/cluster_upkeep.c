#include "sim/node/cluster_upkeep.h"

#include "base/status.h"
#include "sim/world/tier.h"

#define TICK_US       100000 /* as torcd's main thread */
#define LOG_BYTES_MAX 400000 /* unless the workload sets log_bytes_max */
#define LOG_SEGMENTS  8      /* in a log of that length */
/* Averages. */
#define FLUSH_EVERY_S 4
#define SCAN_EVERY_S  4 /* all rows are checked for damage */

/* --- the cold tier --- */

static bool policy_keyspace_dropped(void *ctx, uint32_t keyspace)
{
    const struct cluster_host *h = ctx;
    bool member = h->sim->cluster[process_id(h->p)] != 0;
    return retention_keyspace_gone(h->node, member ? &h->drops : NULL, keyspace);
}

static uint64_t policy_purge_before_ms(void *ctx)
{
    const struct cluster_host *h = ctx;
    return retention_purge_before_ms(&h->retention, process_wall_ms(h->p));
}

/* --- the log --- */

/* Nothing older than the map may be lost. torcd blocks for that sync; here it is ST_AGAIN. */
static int log_store_keyspaces(void *ctx)
{
    struct cluster_host *h = ctx;
    struct env *env = process_env(h->p);
    struct tier *tier = process_tier(h->p);
    uint64_t version = node_keyspaces_version(h->node);
    if (version == h->node->keyspaces_stored_version)
        return 0;
    if (h->map.len == 0 || h->map_version != version) {
        buffer_clear(&h->map);
        node_keyspaces_encode(h->node, &h->map);
        h->map_version = version;
        h->map_lsn = env->ops->log_end_lsn(env);
    }
    if (env->ops->synced_lsn(env) < h->map_lsn)
        return ST_AGAIN;
    int st = tier->ops->put_meta(tier, slice_str(CLUSTER_META_KEYSPACES), buffer_slice(&h->map));
    if (st == 0)
        h->node->keyspaces_stored_version = version;
    return st;
}

static int log_cut(void *ctx, uint64_t lsn)
{
    process_truncate(((struct cluster_host *)ctx)->p, lsn);
    return 0;
}

/* --- turns --- */

static void tick(struct cluster_host *h)
{
    static const struct retention_log_ops ops = {log_store_keyspaces, log_cut};
    retention_drops_tick(&h->drops, h->node, h->ops->synced_lsn(process_env(h->p)));
    retention_truncate(&h->retention, h->shard->now_us / 1000, &ops, h);
    retention_tick(&h->retention);
    process_compact_sometimes(h->p);
}

void cluster_upkeep_turn(struct cluster_host *h)
{
    if (h->shard->now_us >= h->tick_us) {
        h->tick_us = h->shard->now_us + TICK_US;
        tick(h);
    }
    if (h->shard->now_us < h->upkeep_us)
        return;
    h->upkeep_us = h->shard->now_us + 1000000;
    for (unsigned i = 0; i < h->shards; i++)
        if (prng_below(&h->sim->prng, FLUSH_EVERY_S) == 0)
            shard_flush(h->parts[i].shard);
    if (h->sim->heals)
        tier_model_heal(process_tier_model(h->p), prng_below(&h->sim->prng, SCAN_EVERY_S) == 0);
}

void cluster_upkeep_shard(struct cluster_part *part)
{
    struct cluster_host *h = part->host;
    if (!retention_turn(&part->retention))
        return;
    retention_rewrite(&part->retention, h->ops->log_end_lsn(process_env(h->p)), 0);
    retention_look(&part->retention, process_disk_is_full(h->p));
}

void cluster_upkeep_begin(struct cluster_host *h)
{
    uint64_t bytes_max = h->sim->log_bytes_max != 0 ? h->sim->log_bytes_max : LOG_BYTES_MAX;
    h->retention = (struct retention){.count = h->shards, .purge_lag_ms = CLUSTER_PURGE_LAG_MS};
    for (unsigned i = 0; i < h->shards; i++) {
        struct cluster_part *part = &h->parts[i];
        part->retention = (struct retention_shard){.shard = part->shard,
                                                   .groups = part->groups,
                                                   .log_bytes_max = bytes_max,
                                                   .log_segment_bytes = bytes_max / LOG_SEGMENTS,
                                                   .cut_every_us = RETENTION_CUT_US};
        h->retention.shards[i] = &part->retention;
    }
    process_tier_policy(h->p,
                        &(struct tier_policy){.ctx = h,
                                              .keyspace_dropped = policy_keyspace_dropped,
                                              .purge_before_ms = policy_purge_before_ms,
                                              .purge_tombstones = retention_purge_tombstones});
}

void cluster_upkeep_end(struct cluster_host *h)
{
    process_tier_policy(h->p, NULL);
    retention_drops_done(&h->drops);
    buffer_free(&h->map);
}
