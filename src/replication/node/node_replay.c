/* Recovery: replays the commit log into the shards' tables and groups. */
#include "base/check.h"
#include "base/planted.h"
#include "base/status.h"
#include "node/config.h"
#include "node/log_splice.h"
#include "node/node_libraries.h"
#include "node/node_private.h"

/* During replay, the number of records between two engine turns. */
#define REPLAY_TURN_RECORDS 256
#define REPLAY_TURN_BYTES   65536 /* or this much log, since a record may have many rows */

int node_load_meta(struct node *node, struct slice stored)
{
    struct node_keyspaces k;
    int st = node_libraries_load(node, &stored);
    if (st == 0)
        st = node_keyspaces_decode(node, stored, &k);
    if (st != 0)
        return st;
    node_keyspaces_install(&node->keyspaces, &k);
    node_keyspaces_install(&node->keyspaces_durable, &k);
    node->keyspaces_pending = node->keyspaces_durable;
    node->keyspaces_stored_version = k.version;
    return 0;
}

static int replay_meta(struct node *node, struct slice payload)
{
    struct node_keyspaces k;
    int st = node_libraries_replay(node, payload);
    if (st != ST_NOTFOUND)
        return st;
    st = node_keyspaces_decode(node, payload, &k);
    if (st < 0)
        return st;
    if (k.version <= node->keyspaces.version)
        return 0; /* the cold tier had it already */
    struct node_keyspaces before = node->keyspaces;
    node_keyspaces_install(&node->keyspaces, &k);
    node_keyspaces_drop_old(node, &before);
    return 0;
}

/* A node without a replica of the cluster log keeps a local row in that partition
 * (cluster/driver/cluster_machine.c). When it gets a replica, the row is dropped and indexes
 * restart, so the indexes of plain writes become meaningless. Therefore the last plain write is
 * held back until the replay ends, and is discarded if a replica's record follows. */
static int replay_plain(struct node *node, const struct record_op *op)
{
    buffer_clear(&node->plain_row);
    record_op_encode(&node->plain_row, op);
    return 0;
}

static void plain_end(struct node *node)
{
    struct slice bytes = buffer_slice(&node->plain_row);
    struct record_op op;
    if (bytes.len > 0 && record_op_decode(&bytes, &op) == 0) {
        struct engine *e = node->shard[node_shard_index(node, op.key.partition)]->engine;
        struct engine_partition *p = engine_partition(e, op.key.partition);
        if (op.index > p->index) {
            p->index = op.index;
            p->actor = op.record.actor;
            p->counter = op.record.counter;
            op.key.hash = key_hash(node->hash_seed, op.key.keyspace, op.key.bytes);
            engine_put(e, &op.key, &op.record);
        }
    }
    buffer_free(&node->plain_row);
}

/* Tracks the highest keyspace id that has rows at startup. */
static void keyspace_found(struct node *node, int64_t keyspace)
{
    if (keyspace < 0 || keyspace >= ROW_KEYSPACE_OWN_FIRST)
        return;
    int64_t id =
        PLANTED(nodes_raise_next_id) ? keyspace : node_incarnation_of(node, (uint32_t)keyspace);
    if (id > node->keyspace_replayed)
        node->keyspace_replayed = id;
}

static int replay_operation(struct node *node, struct record_op *op)
{
    if (op->key.partition >= node->places)
        return ST_CORRUPT;
    if (op->key.partition == node->partitions)
        return replay_plain(node, op);
    struct shard *s = node->shard[node_shard_index(node, op->key.partition)];
    struct engine_partition *p = engine_partition(s->engine, op->key.partition);
    /* A quorum replica logs its state row before any other. */
    bool quorum = op->key.keyspace == ROW_KEYSPACE_REPLICA ||
                  engine_keeps_deleted(s->engine, op->key.partition);
    if (unlikely(quorum) && node->groups[s->id] != NULL)
        node->quorums_replay(node->groups[s->id], op);
    /* A standalone write to a partition whose rows a replica has since cleared or replaced. The
     * index restarted then, so the two can't be compared. Adoption keeps generation 0. */
    if (p->generation > 0 && !quorum && op->key.partition < node->partitions)
        return 0;
    if (op->index <= p->index)
        return 0; /* flushed before the crash */
    p->index = op->index;
    p->actor = op->record.actor;
    p->counter = op->record.counter;
    if (unlikely(p->unknown))
        return 0; /* the rows will be replaced; what follows them gets higher indexes */
    /* Skip rows of dropped keyspaces, except in quorum partitions. Some of their records may
     * survive a flush, and the replica has yet to move them (replica/replica_flushed.c). The others
     * are dropped once the shards have their view, so a flush does not shorten their replay. */
    if (node_keyspace_dropped(node, op->key.keyspace) &&
        !engine_keeps_deleted(s->engine, op->key.partition))
        return 0;
    keyspace_found(node, op->key.keyspace);
    uint16_t place = op->key.partition;
    if (op->key.keyspace == ROW_KEYSPACE_REPLICA)
        engine_keep_deleted(s->engine, place, 0); /* the cluster's state is not known yet */
    op->key = key_make(op->key.bytes, op->key.keyspace, node->partitions, node->hash_seed);
    op->key.partition = place;
    if (unlikely(op->record.flags & RECORD_SPLICE))
        return log_splice_replay(
            s->engine, op, s->now_ms,
            __atomic_load_n(&node->settings, __ATOMIC_ACQUIRE)->accept_corrupt_log);
    engine_put(s->engine, &op->key, &op->record);
    return 0;
}

static int replay_group(struct node *node, const struct log_record *record)
{
    if (record->group >= node->places)
        return ST_CORRUPT;
    if (record->group == node->partitions)
        buffer_clear(&node->plain_row);
    struct groups *groups = node->groups[node_shard_index(node, (uint16_t)record->group)];
    return groups == NULL ? ST_VERSION : node->groups_replay(groups, record);
}

void node_replay_coming(const struct node *node, const struct log_record *record)
{
    struct slice payload = record->payload;
    struct record_op op;
    if (record->type != LOG_WRITE || record_op_decode_logged(&payload, &op) != 0)
        return;
    const struct shard *s = node->shard[node_shard_index(node, op.key.partition)];
    engine_prefetch(s->engine, key_hash(node->hash_seed, op.key.keyspace, op.key.bytes));
}

int node_replay(struct node *node, uint64_t lsn, const struct log_record *record)
{
    if (record->type == LOG_META)
        return replay_meta(node, record->payload);
    if (record->type == LOG_ENTRY || record->type == LOG_HARDSTATE)
        return replay_group(node, record);
    if (record->type != LOG_WRITE)
        return ST_VERSION;
    struct slice payload = record->payload;
    for (;;) {
        struct record_op op;
        int st = record_op_decode_logged(&payload, &op);
        if (st == ST_NOTFOUND)
            break;
        if (st == 0)
            st = replay_operation(node, &op);
        if (st < 0 || PLANTED(single_replay_first_write))
            return st;
    }
    if (__atomic_add_fetch(&node->replayed, 1, __ATOMIC_RELAXED) % REPLAY_TURN_RECORDS == 0 ||
        lsn % REPLAY_TURN_BYTES + record->payload.len >= REPLAY_TURN_BYTES)
        for (unsigned i = 0; i < node->shards; i++)
            engine_turn(node->shard[i]->engine, lsn, node->shard[i]->now_ms);
    return 0;
}

/* After an accepted data loss, rows may remain of keyspaces whose creation was lost. Their ids must
 * not be reused. They are in no map, so their rows get dropped. */
static void keyspaces_skip_used(struct node *node)
{
    struct node_keyspaces k = node->keyspaces;
    for (unsigned i = 0; i < node->shards; i++)
        for (unsigned half = 0; half < ENGINE_HALVES; half++)
            keyspace_found(node, engine_keyspace_highest(node->shard[i]->engine, half));
    if (node->keyspace_replayed < k.next_id)
        return;
    k.next_id = (uint32_t)node->keyspace_replayed + 1;
    node_keyspaces_install(&node->keyspaces, &k);
}

void node_recovered(struct node *node)
{
    plain_end(node);
    keyspaces_skip_used(node);
    CHECK(node->shards > 0);
    for (unsigned i = 0; i < node->shards; i++)
        engine_warm(node->shard[i]->engine);
    node_keyspaces_install(&node->keyspaces_durable, &node->keyspaces);
    node->keyspaces_pending = node->keyspaces_durable;
    for (unsigned partition = 0; partition < node->partitions; partition++) {
        struct shard *s = node->shard[node_shard_index(node, (uint16_t)partition)];
        struct engine_partition *p = engine_partition(s->engine, (uint16_t)partition);
        if (node->actor != 0 && p->actor != node->actor && p->actor != NODE_ACTOR_GROUP) {
            p->actor = node->actor;
            p->counter = 0;
        }
        p->last_write_turn = 0;
    }
}
