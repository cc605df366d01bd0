/* What a node may discard. The horizons of running replicas are left to the simulator's drills
 * (sim/cluster/drills/drills_purge.c). */
#include "cluster/driver/retention.h"

#include "base/mem.h"
#include "cluster_check.h"
#include "group/group_private.h"
#include "node/config.h"
#include "sim/world/tier.h"
#include "support/work_later.h"

#define SHARDS        2
#define NOW_MS        1000000
#define LAG_MS        600
#define LOG_BYTES_MAX 8000
#define SEGMENT_BYTES 800

static struct {
    struct env env;
    struct tier_model *tier;
    struct work_later later;
    struct node *node;
    struct retention_shard shards[SHARDS];
    struct retention retention;
    uint64_t end_lsn, start_lsn; /* of the log */
    int store_st, truncate_st;
    unsigned stores;
} w;

static uint64_t constant(struct env *env)
{
    return NOW_MS;
}

static uint64_t end_lsn(struct env *env)
{
    return w.end_lsn;
}

static void no_timer(struct env *env, struct env_timer *timer, uint64_t due_us)
{
}

static int setup(void **state)
{
    static const struct env_ops ops = {.now_mono_us = constant,
                                       .now_wall_ms = constant,
                                       .random = constant,
                                       .log_end_lsn = end_lsn,
                                       .timer = no_timer};
    const struct node_options node = {
        .settings = settings_new(), .shards = SHARDS, .partitions = SHARDS, .durable = true};
    memset(&w, 0, sizeof(w));
    w.env.ops = &ops;
    w.tier = tier_model_create(NULL);
    w.retention = (struct retention){.count = SHARDS, .purge_lag_ms = LAG_MS};
    work_later_init(&w.later);
    assert_int_equal(node_create(&node, &w.node), 0);
    for (unsigned i = 0; i < SHARDS; i++) {
        const struct engine_options options = {.tier = tier_model_tier(w.tier),
                                               .work = &w.later.queue,
                                               .shard = i,
                                               .shards = SHARDS,
                                               .partitions = w.node->places,
                                               .table_bytes = 8 << 20,
                                               .cache_bytes = 1 << 20,
                                               .log_bytes = 1 << 20};
        struct retention_shard *r = &w.shards[i];
        struct engine *engine;
        r->log_bytes_max = LOG_BYTES_MAX;
        r->log_segment_bytes = SEGMENT_BYTES;
        assert_int_equal(engine_create(&options, &engine), 0);
        assert_int_equal(shard_create(w.node, &w.env, i, engine, &r->shard), 0);
        const struct groups_options groups = {.shard = r->shard, .node = 1};
        assert_int_equal(groups_create(&groups, &r->groups), 0);
        w.retention.shards[i] = r;
    }
    return 0;
}

static int teardown(void **state)
{
    work_later_all(&w.later);
    work_later_done(&w.later);
    for (unsigned i = 0; i < SHARDS; i++) {
        groups_free(w.shards[i].groups);
        engine_free(w.shards[i].shard->engine);
        shard_free(w.shards[i].shard);
    }
    settings_unref(w.node->settings);
    node_free(w.node);
    tier_model_free(w.tier);
    return 0;
}

/* --- the log --- */

static void flush_to(struct retention_shard *r, uint64_t lsn)
{
    engine_flush(r->shard->engine, lsn);
    engine_turn(r->shard->engine, lsn, NOW_MS);
    work_later_all(&w.later);
    retention_cut(r);
}

static int store_keyspaces(void *ctx)
{
    w.stores++;
    return w.store_st;
}

static int cut_log(void *ctx, uint64_t lsn)
{
    w.start_lsn = w.truncate_st == 0 ? lsn : w.start_lsn;
    return w.truncate_st;
}

static uint64_t truncate_at(uint64_t mono_ms)
{
    retention_truncate(&w.retention, mono_ms, &(struct retention_log_ops){store_keyspaces, cut_log},
                       NULL);
    assert_int_equal(w.retention.truncated_lsn, w.start_lsn);
    return w.start_lsn;
}

static void test_log_is_cut_below_all_shards(void **state)
{
    flush_to(&w.shards[0], 500);
    assert_int_equal(truncate_at(0), 0);
    flush_to(&w.shards[1], 300);
    assert_int_equal(truncate_at(0), 300);
    flush_to(&w.shards[1], 900);
    assert_int_equal(truncate_at(0), 500);
    assert_int_equal(truncate_at(0), 500);
    assert_int_equal(w.stores, 2);
}

static void test_failed_cut_rests(void **state)
{
    const uint64_t rest_ms = RETENTION_TRUNCATE_AGAIN_MS;
    flush_to(&w.shards[0], 500);
    flush_to(&w.shards[1], 500);
    w.store_st = ST_NOSPACE;
    assert_int_equal(truncate_at(0), 0);
    w.store_st = 0;
    assert_int_equal(truncate_at(rest_ms - 1), 0);
    w.truncate_st = ST_IO;
    assert_int_equal(truncate_at(rest_ms), 0);
    w.truncate_st = 0;
    assert_int_equal(truncate_at(2 * rest_ms - 1), 0);
    assert_int_equal(truncate_at(2 * rest_ms), 500);
}

/* Returns the position below which the groups were last asked to write forward. */
static uint64_t rewrite_at(uint64_t lsn, uint64_t room_bytes)
{
    w.end_lsn = lsn;
    retention_rewrite(&w.shards[0], lsn, room_bytes);
    return w.shards[0].groups->rewrite_lsn;
}

static void test_long_log_is_halved(void **state)
{
    flush_to(&w.shards[0], 1000);
    assert_int_equal(rewrite_at(4999, 4000), 0);
    assert_int_equal(rewrite_at(5000, 4000), 3000);
    assert_int_equal(rewrite_at(8999, 0), 3000);
    w.node->log_kept = 100;
    assert_int_equal(rewrite_at(9099, 50000), 3000); /* the log may be longer by what is kept */
    assert_int_equal(rewrite_at(9100, 50000), 5050);
    assert_int_equal(rewrite_at(9999, 0), 5050); /* a segment and log_kept must pass */
    assert_int_equal(rewrite_at(10000, 0), 5950);
    w.node->log_kept = 0;
    assert_int_equal(rewrite_at(10800, 0), 6800);
}

static void test_full_disk_releases_flushed_log(void **state)
{
    struct retention_shard *r = &w.shards[0];
    flush_to(r, 1000);
    assert_true(retention_look(r, false));
    assert_false(retention_look(r, true));
    assert_int_equal(r->groups->rewrite_lsn, 0);
    r->shard->now_us += RETENTION_LOOK_US;
    assert_true(retention_look(r, true));
    assert_int_equal(r->groups->rewrite_lsn, 1000 - SEGMENT_BYTES / 8);
}

/* --- rows --- */

static void test_purge_is_behind_all_shards_and_the_clock(void **state)
{
    assert_false(retention_turn(&w.shards[0]));
    retention_tick(&w.retention);
    assert_int_equal(retention_purge_before_ms(&w.retention, NOW_MS), 0);
    w.shards[1].shard->now_ms = NOW_MS - 50;
    assert_false(retention_turn(&w.shards[1]));
    retention_tick(&w.retention);
    assert_int_equal(retention_purge_before_ms(&w.retention, NOW_MS), NOW_MS - 50 - LAG_MS);
    assert_int_equal(retention_purge_before_ms(&w.retention, LAG_MS + 7), 7);
    assert_int_equal(retention_purge_before_ms(&w.retention, LAG_MS - 7), 0);
}

static void test_dropped_rows_wait_for_sync_shards_and_backups(void **state)
{
    const struct cluster_command commands[] = {make_found(CHECK_PARTITIONS, 3, 3), make_add(1)};
    struct cluster_state *s = cluster_state_create();
    for (size_t i = 0; i < ARRAY_SIZE(commands); i++)
        assert_int_equal(apply(s, &commands[i]).st, 0);
    uint32_t old = cluster_state_keyspace(s, slice_str("0"))->incarnation;
    assert_int_equal(apply(s, &(struct cluster_command){.code = CLUSTER_KEYSPACE_FLUSH}).st, 0);
    uint32_t live = cluster_state_keyspace(s, slice_str("0"))->incarnation;
    struct cluster_view *view = mem_zalloc(sizeof(*view));
    *view = (struct cluster_view){.refs = 1, .state = s};
    struct retention_drops drops = {0};
    retention_drops_note(&drops, view, 100);

    w.shards[0].shard->retired_epoch = cluster_state_epoch(s);
    retention_drops_tick(&drops, w.node, 100);
    assert_false(retention_keyspace_gone(w.node, &drops, old));
    w.shards[1].shard->retired_epoch = cluster_state_epoch(s);
    retention_drops_tick(&drops, w.node, 99);
    assert_false(retention_keyspace_gone(w.node, &drops, old));
    retention_drops_tick(&drops, w.node, 100);
    assert_true(retention_keyspace_gone(w.node, &drops, old));
    assert_false(retention_keyspace_gone(w.node, &drops, live));
    assert_false(retention_keyspace_gone(NULL, NULL, old));
    w.node->dropped_stay = 1;
    assert_false(retention_keyspace_gone(w.node, &drops, old));

    retention_drops_done(&drops);
    assert_int_equal(view->refs, 1);
    cluster_view_unref(view);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_log_is_cut_below_all_shards, setup, teardown),
        cmocka_unit_test_setup_teardown(test_failed_cut_rests, setup, teardown),
        cmocka_unit_test_setup_teardown(test_long_log_is_halved, setup, teardown),
        cmocka_unit_test_setup_teardown(test_full_disk_releases_flushed_log, setup, teardown),
        cmocka_unit_test_setup_teardown(test_purge_is_behind_all_shards_and_the_clock, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_dropped_rows_wait_for_sync_shards_and_backups, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
