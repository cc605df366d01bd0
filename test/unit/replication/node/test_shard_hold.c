/* A shard that holds another shard must not check expiry with an earlier time than the owner's: the
 * owner has already dropped the values of expired rows. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/status.h"
#include "node/config.h"
#include "node/node.h"
#include "sim/world/tier.h"
#include "support/work_later.h"

#define SHARDS   2
#define BEGIN_MS 1000000
#define STALL_MS 100

struct world {
    struct env env;
    uint64_t wall_ms;
    struct tier_model *tier;
    struct work_later later;
    struct node *node;
};

static uint64_t world_wall_ms(struct env *env)
{
    return container_of(env, struct world, env)->wall_ms;
}

static uint64_t world_mono_us(struct env *env)
{
    return world_wall_ms(env) * 1000;
}

static uint64_t world_random(struct env *env)
{
    return 1;
}

static bool world_post(struct env *env, unsigned shard, struct env_task *task, bool control)
{
    task->run(task, node_shard(container_of(env, struct world, env)->node, shard));
    return true;
}

static void world_unhold(struct env *env, unsigned shard)
{
    shard_unheld(node_shard(container_of(env, struct world, env)->node, shard));
}

static const struct env_ops world_ops = {.now_mono_us = world_mono_us,
                                         .now_wall_ms = world_wall_ms,
                                         .random = world_random,
                                         .post = world_post,
                                         .unhold = world_unhold};

static void world_start(struct world *w)
{
    const struct node_options options = {
        .settings = settings_new(), .shards = SHARDS, .partitions = SHARDS};
    *w = (struct world){.env.ops = &world_ops, .wall_ms = BEGIN_MS};
    w->tier = tier_model_create(NULL);
    work_later_init(&w->later);
    assert_int_equal(node_create(&options, &w->node), 0);
    for (unsigned i = 0; i < SHARDS; i++) {
        const struct engine_options engine = {.tier = tier_model_tier(w->tier),
                                              .work = &w->later.queue,
                                              .shard = i,
                                              .shards = SHARDS,
                                              .partitions = w->node->places,
                                              .table_bytes = 8 << 20,
                                              .cache_bytes = 1 << 20,
                                              .log_bytes = 1 << 20};
        struct engine *e;
        struct shard *s;
        assert_int_equal(engine_create(&engine, &e), 0);
        assert_int_equal(shard_create(w->node, &w->env, i, e, &s), 0);
        shard_turn_begin(s);
    }
}

static void world_stop(struct world *w)
{
    work_later_all(&w->later);
    work_later_done(&w->later);
    for (unsigned i = 0; i < SHARDS; i++) {
        engine_free(node_shard(w->node, i)->engine);
        shard_free(node_shard(w->node, i));
    }
    settings_unref(w->node->settings);
    node_free(w->node);
    tier_model_free(w->tier);
}

static void turn(struct shard *s)
{
    shard_turn_end(s);
    shard_turn_begin(s);
}

static void on_ready(struct shard_hold *hold)
{
}

static void test_a_stalled_holder_sees_no_emptied_row(void **state)
{
    static const uint8_t value[200];
    struct shard_hold hold = {.ready = on_ready};
    struct record record;
    struct world w;
    world_start(&w);
    struct shard *holder = node_shard(w.node, 0), *owner = node_shard(w.node, 1);
    struct key key = node_key(w.node, 0, slice_str("k"));
    key.partition = 1;
    shard_put(owner, &key, slice_make(value, sizeof(value)), BEGIN_MS + 1);
    while (w.wall_ms < BEGIN_MS + STALL_MS) { /* the holder stalls within its turn */
        w.wall_ms++;
        turn(owner);
    }
    assert_int_equal(engine_peek(owner->engine, &key, &record), 0);
    assert_int_equal(record.value.len, 0);

    shard_acquire(holder, &hold, (1u << SHARDS) - 1);
    assert_int_equal(shard_read(holder, &key, &record), ST_NOTFOUND);
    shard_release(&hold);

    turn(holder); /* must not mistake the stall for a backward clock step */
    assert_int_equal(holder->now_ms, w.wall_ms);
    world_stop(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_a_stalled_holder_sees_no_emptied_row)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
