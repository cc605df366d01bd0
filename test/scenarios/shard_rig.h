/* A node of one shard with groups in a simulated process: what the hosts of several tests share. A
 * host begins with it, and is the process' user. */
#pragma once

#include <stdint.h>

#include "group/groups.h"
#include "node/config.h"
#include "node/node.h"
#include "sim/world/process.h"
#include "sim/world/tier.h"
#include "store/engine_limit.h"

#define SHARD_RIG_SEED 5

struct shard_rig {
    struct process *p;
    struct node *node;
    struct engine *engine;
    struct shard *shard;
    struct groups *groups;
};

/* What was made before a failure stays, for shard_rig_stop(). */
static inline int shard_rig_start(struct shard_rig *on, struct process *p, unsigned partitions,
                                  uint64_t table_bytes, uint64_t cache_bytes)
{
    on->p = p;
    struct node_options node = {
        .settings = settings_new(),
        .shards = 1,
        .partitions = (uint16_t)partitions,
        .durable = true,
        .upgraded = process_identity(p)->upgraded,
        .unfinished = process_identity(p)->unfinished,
        .field_ttls = process_identity(p)->field_ttls,
        .actor = process_identity(p)->actor,
        .hash_seed = SHARD_RIG_SEED,
        .hlc_floor = process_identity(p)->clock_max,
        .now_ms = process_wall_ms(p),
    };
    int st = node_create(&node, &on->node);
    if (st != 0) {
        settings_unref(node.settings);
        return st;
    }
    node_hlc_reserved(on->node, UINT64_MAX);
    struct engine_options engine = {
        .tier = process_tier(p),
        .work = process_work_queue(p),
        .shards = 1,
        .partitions = (uint16_t)on->node->places,
        .table_bytes = table_bytes,
        .cache_bytes = cache_bytes,
        .log_bytes = 1 << 30,
        .ordered_idle_ms = 1000,
        .hash_seed = SHARD_RIG_SEED,
    };
    st = engine_create(&engine, &on->engine);
    if (st == 0 && cache_bytes == 1) /* the test wants cold reads */
        engine_saturate(on->engine);
    return st != 0 ? st : shard_create(on->node, process_env(p), 0, on->engine, &on->shard);
}

/* The options but for who it is. */
static inline int shard_rig_groups(struct shard_rig *on, struct groups_options *options)
{
    options->shard = on->shard;
    options->node = process_id(on->p);
    options->birth = process_birth(on->p);
    return groups_create(options, &on->groups);
}

static inline void shard_rig_stop(struct shard_rig *on)
{
    struct settings *settings =
        on->node != NULL ? on->node->settings : NULL; /* CONFIG SET puts others there */
    groups_free(on->groups);
    shard_free(on->shard);
    engine_free(on->engine);
    node_free(on->node);
    settings_unref(settings);
}

/* --- for struct process_app --- */

static inline int shard_rig_replay(struct process *p, const struct log_record *record)
{
    struct shard_rig *on = process_user(p);
    return node_replay(on->node, record->lsn, record);
}

static inline void shard_rig_turn_begin(struct process *p)
{
    struct shard_rig *on = process_user(p);
    shard_turn_begin(on->shard);
}

static inline void shard_rig_message(struct process *p, unsigned from, struct slice bytes)
{
    struct shard_rig *on = process_user(p);
    groups_message(on->groups, bytes);
}
