/* A node of one shard over a simulated disk and the model of the cold tier, through power cuts: a
 * FLUSHDB that was not synced comes back done or undone, never in part. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/mem.h"
#include "base/prng.h"
#include "base/status.h"
#include "node/config.h"
#include "node/node.h"
#include "sim/world/disk.h"
#include "sim/world/tier.h"
#include "support/work_later.h"

#define KEYS          24
#define PARTITIONS    16
#define HASH_SEED     5
#define SEGMENT_BYTES (256u << 10)
#define STEPS         40
#define META_NAME     "keyspaces"
#ifdef TORC_SANITIZED
#define CUTS 60 /* each takes thirty times as long */
#else
#define CUTS 300
#endif

/* What survives: disk and tier. What a process has: the rest. */
struct world {
    struct sim_disk *disk;
    struct tier_model *tier;
    struct prng prng;
    struct env env;
    struct log *log;
    struct node *node;
    struct shard *shard;
    struct engine *engine;
    struct work_later later;
    uint64_t wall_ms;
    bool (*dropped)(const struct node *node, uint32_t keyspace); /* what the tier asks */
    uint64_t dies_lsn; /* the process dies soon after it has replayed this record; 0: it does not */
    unsigned entries;  /* of the cluster log, replayed to its replica */
    unsigned replica_rows; /* of quorum keyspaces, replayed to their replicas */
};

static struct world *of_env(struct env *env)
{
    return container_of(env, struct world, env);
}

static uint64_t world_mono_us(struct env *env)
{
    return of_env(env)->wall_ms * 1000;
}

static uint64_t world_wall_ms(struct env *env)
{
    return of_env(env)->wall_ms;
}

static uint64_t world_random(struct env *env)
{
    return prng_u64(&of_env(env)->prng);
}

static void world_spares(struct world *w)
{
    while (log_needs_spare(w->log)) {
        struct log_spare *spare;
        assert_int_equal(log_spare_create(sim_disk_disk(w->disk), SEGMENT_BYTES, &spare), 0);
        log_spare_add(w->log, spare);
    }
}

static int world_persist(struct env *env, struct log_batch *batch, uint64_t *ret_lsn)
{
    world_spares(of_env(env));
    return log_append(of_env(env)->log, batch, ret_lsn);
}

static uint64_t world_synced_lsn(struct env *env)
{
    return log_synced_lsn(of_env(env)->log);
}

static uint64_t world_end_lsn(struct env *env)
{
    return log_end_lsn(of_env(env)->log);
}

static bool world_log_room(struct env *env, uint64_t bytes)
{
    return true;
}

static const struct env_ops world_env_ops = {
    .now_mono_us = world_mono_us,
    .now_wall_ms = world_wall_ms,
    .random = world_random,
    .persist = world_persist,
    .synced_lsn = world_synced_lsn,
    .log_end_lsn = world_end_lsn,
    .log_room = world_log_room,
};

static int world_sync(void *ctx)
{
    struct world *w = ctx;
    struct log_sync sync;
    if (w->log == NULL || !log_sync_begin(w->log, &sync))
        return 0;
    return log_sync_end(w->log, &sync, log_sync_run(&sync));
}

static bool world_dropped(void *ctx, uint32_t keyspace)
{
    struct world *w = ctx;
    return w->node != NULL && w->dropped(w->node, keyspace);
}

/* A step of the work under way. */
static void background(struct world *w)
{
    struct work_later *later = &w->later;
    if (later->submitted_count > 0 && prng_below(&w->prng, 3) > 0)
        work_later_run(later, prng_below(&w->prng, later->submitted_count));
    else if (later->ran_count > 0)
        work_later_finish(later, prng_below(&w->prng, later->ran_count));
}

static int world_replay(void *ctx, const struct log_record *record)
{
    struct world *w = ctx;
    int st = node_replay(w->node, record->lsn, record);
    if (st < 0 || w->dies_lsn == 0 || record->lsn < w->dies_lsn)
        return st;
    for (uint64_t n = prng_below(&w->prng, 6); n > 0; n--) {
        engine_turn(w->engine, record->lsn, w->wall_ms);
        background(w);
    }
    return ST_UNSUPPORTED;
}

static int take_entry(struct groups *groups, const struct log_record *record)
{
    ((struct world *)(void *)groups)->entries++;
    return 0;
}

static void take_replica_row(struct groups *groups, const struct record_op *op)
{
    ((struct world *)(void *)groups)->replica_rows++;
}

static void world_start(struct world *w, bool create)
{
    const struct node_options node = {
        .settings = settings_new(),
        .shards = 1,
        .partitions = PARTITIONS,
        .durable = true,
        .actor = 7,
        .hash_seed = HASH_SEED,
        .now_ms = w->wall_ms,
    };
    const struct tier_policy policy = {
        .ctx = w, .keyspace_dropped = world_dropped, .sync_log = world_sync};
    const struct log_options log = {.log_id = 9, .segment_bytes = SEGMENT_BYTES, .create = create};
    const struct log_callbacks callbacks = {.replay = world_replay, .ctx = w};
    struct log_recovery report;
    tier_model_policy(w->tier, &policy);
    work_later_init(&w->later);
    w->env.ops = &world_env_ops;
    assert_int_equal(node_create(&node, &w->node), 0);
    const struct engine_options engine = {
        .tier = tier_model_tier(w->tier),
        .work = &w->later.queue,
        .shards = 1,
        .partitions = w->node->places,
        .table_bytes = 8 << 20,
        .cache_bytes = 1 << 20,
        .log_bytes = 1 << 20,
        .ordered_idle_ms = 1000,
        .hash_seed = HASH_SEED,
    };
    assert_int_equal(engine_create(&engine, &w->engine), 0);
    assert_int_equal(shard_create(w->node, &w->env, 0, w->engine, &w->shard), 0);
    BUFFER_AUTO struct buffer map = {0};
    struct tier *tier = tier_model_tier(w->tier);
    if (tier->ops->get_meta(tier, slice_str(META_NAME), &map) == 0)
        assert_int_equal(node_load_meta(w->node, buffer_slice(&map)), 0);
    w->node->groups[0] = (struct groups *)(void *)w; /* for take_entry() and take_replica_row() */
    w->node->groups_replay = take_entry;
    w->node->quorums_replay = take_replica_row;
    int st = log_open(sim_disk_disk(w->disk), &log, &callbacks, &report, &w->log);
    w->node->groups[0] = NULL;
    if (w->dies_lsn > 0 && st == ST_UNSUPPORTED)
        return;
    assert_int_equal(st, 0);
    node_recovered(w->node);
}

/* The process dies wherever it is. */
static void world_stop(struct world *w)
{
    tier_model_crash(w->tier);
    work_later_all(&w->later);
    work_later_done(&w->later);
    engine_free(w->engine);
    shard_free(w->shard);
    settings_unref(w->node->settings);
    node_free(w->node);
    w->node = NULL;
    log_free(w->log);
    w->log = NULL;
    tier_model_restart(w->tier);
}

static void turn(struct world *w)
{
    w->wall_ms += 10;
    shard_turn_end(w->shard);
    shard_turn_begin(w->shard);
}

static void flush(struct world *w)
{
    turn(w);
    engine_flush(w->engine, w->shard->lsn);
}

static struct key key_of(const struct world *w, unsigned k)
{
    static char text[16];
    snprintf(text, sizeof(text), "key%u", k);
    return node_key(w->node, 0, slice_str(text));
}

static bool is_live(struct world *w, unsigned k)
{
    struct key key = key_of(w, k);
    struct record record;
    int st = shard_read(w->shard, &key, &record);
    BUFFER_AUTO struct buffer row = {0}, value = {0};
    if (st == ST_COLD) { /* as the tier has it */
        struct tier *tier = tier_model_tier(w->tier);
        row_key_encode(&row, key.partition, engine_partition(w->engine, key.partition)->generation,
                       key.keyspace, key.bytes);
        st = tier->ops->get(tier, buffer_slice(&row), false, &value);
    }
    assert_true(st == 0 || st == ST_NOTFOUND);
    return st == 0;
}

static unsigned count_live(struct world *w)
{
    unsigned live = 0;
    for (unsigned k = 0; k < KEYS; k++)
        live += is_live(w, k);
    return live;
}

static void put_all(struct world *w)
{
    for (unsigned k = 0; k < KEYS; k++) {
        struct key key = key_of(w, k);
        shard_put(w->shard, &key, slice_str("value"), 0);
        if (prng_below(&w->prng, 4) == 0)
            turn(w);
        if (prng_below(&w->prng, 8) == 0)
            flush(w);
    }
    turn(w);
}

/* Something that goes on in the background, in any order that is possible. */
static void step(struct world *w)
{
    switch (prng_below(&w->prng, 6)) {
    case 0:
        turn(w);
        break;
    case 1:
        flush(w);
        break;
    case 2:
        tier_model_compact(w->tier);
        break;
    default:
        background(w);
    }
}

/* Keys that are durable, a FLUSHDB that is not synced, what goes on behind it, and the power goes.
 * Returns how often only a part was there. */
static unsigned cut_often(uint64_t seed, bool (*dropped)(const struct node *, uint32_t),
                          unsigned *ret_undone)
{
    struct world w = {.prng = prng_make(seed), .wall_ms = 1700000000000, .dropped = dropped};
    unsigned parts = 0, undone = 0;
    w.disk = sim_disk_new();
    w.tier = tier_model_create(NULL);
    for (unsigned i = 0; i < CUTS; i++) {
        world_start(&w, i == 0);
        shard_turn_begin(w.shard);
        put_all(&w);
        for (uint64_t k = prng_below(&w.prng, STEPS); k > 0; k--)
            step(&w);
        turn(&w);
        assert_int_equal(world_sync(&w), 0);
        assert_int_equal(count_live(&w), KEYS);
        uint64_t flushdb_lsn = log_end_lsn(w.log);
        node_flush_db(w.node, w.shard, 0);
        bool killed = prng_below(&w.prng, 3) == 0; /* and the power goes while it starts again */
        if (killed)
            turn(&w);
        for (uint64_t k = prng_below(&w.prng, STEPS); k > 0 && !killed; k--)
            step(&w);
        world_stop(&w);
        if (killed) {
            sim_disk_kill(w.disk);
            w.dies_lsn = flushdb_lsn;
            world_start(&w, false);
            w.dies_lsn = 0;
            world_stop(&w);
        }
        sim_disk_crash(w.disk, prng_u64(&w.prng));
        world_start(&w, false);
        shard_turn_begin(w.shard);
        unsigned live = count_live(&w);
        parts += live != 0 && live != KEYS;
        undone += live == KEYS;
        shard_turn_end(w.shard);
        world_stop(&w);
    }
    tier_model_free(w.tier);
    sim_disk_free(w.disk);
    *ret_undone = undone;
    return parts;
}

static void test_a_flushdb_is_there_or_not(void **state)
{
    unsigned undone;
    assert_int_equal(cut_often(11, node_keyspace_gone, &undone), 0);
    assert_in_range(undone, CUTS / 20, CUTS - CUTS / 20);
}

/* The test notices a tier that asks for the map of the moment: one cut in fifty shows it. */
static void test_a_hasty_tier_is_noticed(void **state)
{
    unsigned undone, parts = 0;
    for (uint64_t seed = 11; seed < 31 && parts == 0; seed++)
        parts = cut_often(seed, node_keyspace_dropped, &undone);
    assert_true(parts > 0);
}

/* What is dropped for good is known in the end, however often the map changes. */
static void test_drops_become_known(void **state)
{
    struct world w = {
        .prng = prng_make(3), .wall_ms = 1700000000000, .dropped = node_keyspace_gone};
    w.disk = sim_disk_new();
    w.tier = tier_model_create(NULL);
    world_start(&w, true);
    shard_turn_begin(w.shard);
    for (unsigned i = 0; i < 50; i++) {
        uint32_t id = node_keyspace(w.node, 0);
        node_flush_db(w.node, w.shard, 0);
        turn(&w);
        assert_true(node_keyspace_dropped(w.node, id));
        assert_false(node_keyspace_gone(w.node, id));
        node_swap_db(w.node, w.shard, 1, 2);
        turn(&w);
        assert_int_equal(world_sync(&w), 0);
        turn(&w);
        assert_true(node_keyspace_gone(w.node, id));
        assert_false(node_keyspace_gone(w.node, node_keyspace(w.node, 0)));
        turn(&w);
        assert_int_equal(world_sync(&w), 0);
        turn(&w);
    }
    shard_turn_end(w.shard);
    world_stop(&w);
    tier_model_free(w.tier);
    sim_disk_free(w.disk);
}

/* The log with a FLUSHDB in it is lost and the loss accepted, but rows written after it were
 * flushed already: the next FLUSHDB must not show them. */
static void test_an_id_with_rows_is_not_given_out_again(void **state)
{
    struct world w = {
        .prng = prng_make(5), .wall_ms = 1700000000000, .dropped = node_keyspace_gone};
    w.disk = sim_disk_new();
    w.tier = tier_model_create(NULL);
    world_start(&w, true);
    shard_turn_begin(w.shard);
    node_flush_db(w.node, w.shard, 0);
    uint32_t id = node_keyspace(w.node, 0);
    put_all(&w);
    flush(&w);
    for (unsigned i = 0; i < 1000; i++) {
        turn(&w);
        background(&w);
    }
    shard_turn_end(w.shard);
    world_stop(&w);
    sim_disk_free(w.disk);
    w.disk = sim_disk_new();
    world_start(&w, true);
    shard_turn_begin(w.shard);
    assert_int_equal(count_live(&w), 0);
    node_flush_db(w.node, w.shard, 0);
    assert_true(node_keyspace(w.node, 0) > id);
    assert_int_equal(count_live(&w), 0);
    shard_turn_end(w.shard);
    world_stop(&w);
    tier_model_free(w.tier);
    sim_disk_free(w.disk);
}

/* Sessions' rows are in keyspaces behind all that can be given out: they say nothing of the next
 * id. */
static void test_own_rows_give_no_id(void **state)
{
    struct world w = {
        .prng = prng_make(9), .wall_ms = 1700000000000, .dropped = node_keyspace_gone};
    w.disk = sim_disk_new();
    w.tier = tier_model_create(NULL);
    world_start(&w, true);
    shard_turn_begin(w.shard);
    struct key key = key_make(slice_str("k"), ROW_KEYSPACE_REQUESTS, PARTITIONS, HASH_SEED);
    shard_put(w.shard, &key, slice_str("value"), 0);
    uint32_t next_id = w.node->keyspaces.next_id;
    shard_turn_end(w.shard);
    world_stop(&w);

    world_start(&w, false);
    assert_int_equal(w.node->keyspaces.next_id, next_id);
    world_stop(&w);
    tier_model_free(w.tier);
    sim_disk_free(w.disk);
}

/* A cluster's ids may be in the map before the rest of it has followed: what is stored can be read
 * all the same. */
static void test_ids_that_came_first(void **state)
{
    struct world w = {
        .prng = prng_make(10), .wall_ms = 1700000000000, .dropped = node_keyspace_gone};
    BUFFER_AUTO struct buffer stored = {0};
    w.disk = sim_disk_new();
    w.tier = tier_model_create(NULL);
    world_start(&w, true);
    for (unsigned db = 0; db < NODE_DBS; db++)
        w.node->keyspaces.id[db] = 801 + db;
    node_keyspaces_encode(w.node, &stored);
    assert_int_equal(node_load_meta(w.node, buffer_slice(&stored)), 0);
    assert_int_equal(w.node->keyspaces.next_id, 801 + NODE_DBS);
    world_stop(&w);
    tier_model_free(w.tier);
    sim_disk_free(w.disk);
}

/* The row of a node that has no replica of the cluster log. */
static struct key plain_key(void)
{
    struct slice bytes = slice_str("state");
    return (struct key){.bytes = bytes,
                        .hash = key_hash(HASH_SEED, ROW_KEYSPACE_CLUSTER, bytes),
                        .keyspace = ROW_KEYSPACE_CLUSTER,
                        .partition = PARTITIONS};
}

static void put_plain(struct world *w, const char *value)
{
    struct key key = plain_key();
    shard_put(w->shard, &key, slice_str(value), 0);
    turn(w);
}

static void put_entry(struct world *w)
{
    buffer_append_str(log_batch_begin(&w->shard->batch, LOG_ENTRY, PARTITIONS, 1, 1), "entry");
    assert_int_equal(log_batch_end(&w->shard->batch), 0);
    turn(w);
}

/* Killed, and started again; "": the row is not there. */
static const char *plain_after_start(struct world *w)
{
    static char value[16];
    struct key key = plain_key();
    struct record record;
    shard_turn_end(w->shard);
    world_stop(w);
    world_start(w, false);
    shard_turn_begin(w->shard);
    int st = engine_get(w->engine, &key, &record);
    assert_true(st == 0 || st == ST_NOTFOUND);
    snprintf(value, sizeof(value), "%.*s", st == 0 ? (int)record.value.len : 0,
             st == 0 ? (const char *)record.value.data : "");
    return value;
}

/* It comes back as it was last, but not to a replica of the log, whose partition has rows of its
 * own. */
static void test_plain_row_makes_way(void **state)
{
    struct world w = {
        .prng = prng_make(13), .wall_ms = 1700000000000, .dropped = node_keyspace_gone};
    w.disk = sim_disk_new();
    w.tier = tier_model_create(NULL);
    world_start(&w, true);
    shard_turn_begin(w.shard);
    put_plain(&w, "old");
    put_plain(&w, "new");
    assert_string_equal(plain_after_start(&w), "new");
    assert_int_equal(engine_partition(w.engine, PARTITIONS)->index, 2);
    put_entry(&w);
    assert_string_equal(plain_after_start(&w), "");
    assert_int_equal(w.entries, 1);
    assert_int_equal(engine_partition(w.engine, PARTITIONS)->index, 0);
    put_plain(&w, "without"); /* the replica went again */
    assert_string_equal(plain_after_start(&w), "without");
    shard_turn_end(w.shard);
    world_stop(&w);
    tier_model_free(w.tier);
    sim_disk_free(w.disk);
}

/* Names and TTLs are kept whole; what is cut or contradicts itself is no map. */
static void test_named_are_kept(void **state)
{
    struct world w = {
        .prng = prng_make(7), .wall_ms = 1700000000000, .dropped = node_keyspace_gone};
    BUFFER_AUTO struct buffer plain = {0};
    BUFFER_AUTO struct buffer kept = {0};
    BUFFER_AUTO struct buffer again = {0};
    w.disk = sim_disk_new();
    w.tier = tier_model_create(NULL);
    world_start(&w, true);
    shard_turn_begin(w.shard);
    node_keyspaces_encode(w.node, &plain);
    assert_int_equal(plain.data[0], 1); /* as versions before names wrote it */
    assert_int_equal(node_space_create(w.node, w.shard, slice_str("a"), 0, SLOT_NO_HOME, 0), 0);
    assert_int_equal(node_space_create(w.node, w.shard, slice_str("b:c"), 5000, SLOT_NO_HOME, 0),
                     0);
    node_space_ttl(w.node, w.shard, 3, 7000);
    uint32_t a = node_keyspace(w.node, 16);
    node_space_drop(w.node, w.shard, 16);
    assert_true(node_keyspace_dropped(w.node, a));
    node_keyspaces_encode(w.node, &kept);
    shard_turn_end(w.shard);
    world_stop(&w);

    world_start(&w, false); /* from the log */
    shard_turn_begin(w.shard);
    node_keyspaces_encode(w.node, &again);
    assert_true(slice_equal(buffer_slice(&kept), buffer_slice(&again)));
    assert_int_equal(node_space_find(w.node, slice_str("b:c")), 17);
    assert_int_equal(node_space_find(w.node, slice_str("a")), -1);
    assert_true(w.node->keyspaces.ttl_ms[17] == 5000 && w.node->keyspaces.ttl_ms[3] == 7000);
    assert_int_equal(node_space_create(w.node, w.shard, slice_str("a"), 0, SLOT_NO_HOME, 0), 0);
    assert_true(w.node->keyspaces.born[16] > a);
    for (size_t len = 0; len < kept.len; len++)
        assert_int_not_equal(node_load_meta(w.node, slice_make(kept.data, len)), 0);
    for (size_t at = plain.len + 1; at < kept.len; at++) { /* any byte may be any */
        uint8_t was = kept.data[at];
        kept.data[at] = (uint8_t)(was + 1 + prng_below(&w.prng, 255));
        int st = node_load_meta(w.node, buffer_slice(&kept));
        assert_true(st == 0 || st == ST_CORRUPT);
        kept.data[at] = was;
    }
    assert_int_equal(node_load_meta(w.node, buffer_slice(&kept)), 0);
    assert_int_equal(node_load_meta(w.node, buffer_slice(&plain)), 0);
    assert_int_equal(node_space_find(w.node, slice_str("b:c")), -1);
    shard_turn_end(w.shard);
    world_stop(&w);
    tier_model_free(w.tier);
    sim_disk_free(w.disk);
}

/* The first row of a quorum keyspace's replica says that deletes stay, before the cluster's state
 * is known and anything was flushed. */
static void test_replicas_keep_deletes(void **state)
{
    struct world w = {
        .prng = prng_make(8), .wall_ms = 1700000000000, .dropped = node_keyspace_gone};
    w.disk = sim_disk_new();
    w.tier = tier_model_create(NULL);
    world_start(&w, true);
    shard_turn_begin(w.shard);
    struct key key = key_make(slice_str("self"), ROW_KEYSPACE_REPLICA, PARTITIONS, HASH_SEED);
    shard_put(w.shard, &key, slice_str("life"), 0);
    shard_turn_end(w.shard);
    assert_int_equal(tier_model_rows(w.tier), 0);
    world_stop(&w);

    world_start(&w, false);
    assert_int_equal(w.replica_rows, 1);
    for (uint16_t p = 0; p < PARTITIONS; p++)
        assert_int_equal(engine_keeps_deleted(w.engine, p), p == key.partition);
    world_stop(&w);
    tier_model_free(w.tier);
    sim_disk_free(w.disk);
}

/* The cold tier has a map that knows of a flush, the log has rows from before. Those of a quorum
 * keyspace may outlive it: they are there until its replica has looked at them. */
static void test_replicas_keep_flushed(void **state)
{
    struct world w = {
        .prng = prng_make(9), .wall_ms = 1700000000000, .dropped = node_keyspace_gone};
    w.disk = sim_disk_new();
    w.tier = tier_model_create(NULL);
    world_start(&w, true);
    shard_turn_begin(w.shard);
    struct key self = key_make(slice_str("self"), ROW_KEYSPACE_REPLICA, PARTITIONS, HASH_SEED);
    self.partition = key_of(&w, 0).partition;
    shard_put(w.shard, &self, slice_str("life"), 0);
    struct node_keyspaces map = w.node->keyspaces;
    for (unsigned k = 0; k < KEYS; k++) {
        struct key key = key_of(&w, k);
        shard_put(w.shard, &key, slice_str("late"), 0);
    }
    shard_turn_end(w.shard);
    assert_int_equal(world_sync(&w), 0);
    uint32_t before = map.id[0];
    map.id[0] = map.next_id + 7;
    node_keyspaces_follow(w.node, &map);
    BUFFER_AUTO struct buffer stored = {0};
    struct tier *tier = tier_model_tier(w.tier);
    node_keyspaces_encode(w.node, &stored);
    assert_int_equal(tier->ops->put_meta(tier, slice_str(META_NAME), buffer_slice(&stored)), 0);
    world_stop(&w);

    world_start(&w, false);
    assert_true(node_keyspace_dropped(w.node, before));
    unsigned kept = 0;
    for (unsigned k = 0; k < KEYS; k++) {
        struct key key = key_of(&w, k);
        struct record record;
        key = key_make(key.bytes, before, PARTITIONS, HASH_SEED);
        bool stays = key.partition == self.partition;
        assert_int_equal(engine_get(w.engine, &key, &record), stays ? 0 : ST_NOTFOUND);
        kept += stays;
    }
    assert_in_range(kept, 1, KEYS - 1);
    world_stop(&w);
    tier_model_free(w.tier);
    sim_disk_free(w.disk);
}

/* The result of reading `row` once the node has followed `map`. */
static int follow_and_load(struct world *w, const struct node_keyspaces *map, const struct key *row)
{
    struct record record;
    node_keyspaces_follow(w->node, map);
    for (unsigned i = 0; i < STEPS; i++) {
        engine_turn(w->engine, log_end_lsn(w->log), w->wall_ms);
        background(w);
    }
    return engine_load(w->engine, row, &record);
}

/* After a restart the cluster's state may be from before the history began. */
static void test_an_older_state_drops_no_history(void **state)
{
    struct world w = {
        .prng = prng_make(9), .wall_ms = 1700000000000, .dropped = node_keyspace_gone};
    w.disk = sim_disk_new();
    w.tier = tier_model_create(NULL);
    world_start(&w, true);
    struct node_keyspaces older = w.node->keyspaces, on = older, off = older;
    on.history[0] = on.next_id++;
    on.history_seconds[0] = 60;
    off.next_id = on.next_id;
    struct key row =
        key_make(slice_str("H"), on.history[0] + ROW_KEYSPACE_NODES, PARTITIONS, HASH_SEED);
    const struct record head = record_make(slice_str("head"), 0, false);
    engine_put(w.engine, &row, &head);

    assert_int_equal(follow_and_load(&w, &on, &row), 0);
    assert_int_equal(follow_and_load(&w, &older, &row), 0);
    assert_int_equal(follow_and_load(&w, &on, &row), 0);
    assert_int_equal(follow_and_load(&w, &off, &row), ST_NOTFOUND);
    world_stop(&w);
    tier_model_free(w.tier);
    sim_disk_free(w.disk);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_flushdb_is_there_or_not),
        cmocka_unit_test(test_a_hasty_tier_is_noticed),
        cmocka_unit_test(test_drops_become_known),
        cmocka_unit_test(test_an_id_with_rows_is_not_given_out_again),
        cmocka_unit_test(test_own_rows_give_no_id),
        cmocka_unit_test(test_ids_that_came_first),
        cmocka_unit_test(test_plain_row_makes_way),
        cmocka_unit_test(test_named_are_kept),
        cmocka_unit_test(test_replicas_keep_deletes),
        cmocka_unit_test(test_replicas_keep_flushed),
        cmocka_unit_test(test_an_older_state_drops_no_history),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
