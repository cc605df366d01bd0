/* What log replay recovers for a replica: its dots, and the keys of its records as far back as that
 * list is known to be complete. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "replica/replay.h"

#define ACTOR   77
#define FOLLOWS 32 /* the state flag from replica_state.c */

struct kept {
    uint64_t id, counter; /* the replica has seen ACTOR's dots up to `counter` */
    uint8_t flags;
};

static struct latest_pool pool;
static struct replay replay;

static void state(struct kept kept)
{
    static const uint8_t up_to_owners[8 + 4 + 6 * 8 + 1];
    BUFFER_AUTO struct buffer bytes = {0};
    struct dots seen = {0};
    buffer_append_u8(&bytes, 1);
    buffer_append_u8(&bytes, kept.flags);
    buffer_append_u64(&bytes, kept.id);
    buffer_append(&bytes, up_to_owners, sizeof(up_to_owners));
    dots_close(&seen, ACTOR, kept.counter);
    dots_encode(&bytes, &seen);
    replay_state(&replay, buffer_slice(&bytes));
    dots_free(&seen);
}

static void record(uint64_t counter)
{
    replay_record(&replay, &(struct key){.bytes = slice_str("k"), .keyspace = 4},
                  &(struct record){.actor = ACTOR, .counter = counter, .stamp = counter});
}

/* Returns how many keys an owner lacks that has all dots up to `counter`, or -1 if unknown. */
static int keys_behind(uint64_t counter)
{
    BUFFER_AUTO struct buffer keys = {0};
    struct dots has = {0};
    int count = 0;
    dots_close(&has, ACTOR, counter);
    bool listed = latest_lacking(&replay.latest, &has, &replay.seen, &keys);
    for (size_t at = 0; at < keys.len; count++)
        latest_next(buffer_slice(&keys), &at);
    dots_free(&has);
    return listed ? count : -1;
}

static int begin(void **unused)
{
    latest_pool_init(&pool, 1 << 20, 60);
    replay_init(&replay, &pool);
    return 0;
}

static int end(void **unused)
{
    replay_done(&replay);
    return pool.bytes == 0 ? 0 : -1;
}

static void test_keys_go_back_to_the_first_state(void **unused)
{
    record(10);
    assert_int_equal(keys_behind(9), -1);
    state((struct kept){.id = 1, .counter = 10});
    record(11);
    record(12);
    state(
        (struct kept){.id = 1, .counter = 13, .flags = FOLLOWS}); /* 13 was superseded on arrival */
    record(14);
    assert_int_equal(dots_contiguous(&replay.seen, ACTOR), 14);
    assert_int_equal(keys_behind(14), 0);
    assert_int_equal(keys_behind(10), 3);
    assert_int_equal(keys_behind(9), -1);
}

static void test_a_state_that_does_not_follow(void **unused)
{
    static const struct kept pairs[][2] = {
        {{.id = 1, .counter = 10}, {.id = 1, .counter = 16}}, /* rows were ahead of the log */
        {{.id = 1, .counter = 10}, {.id = 2, .counter = 12, .flags = FOLLOWS}},
        {{.id = 1, .counter = 10}, {.id = 1, .counter = 10, .flags = FOLLOWS}},
    };
    for (size_t i = 0; i < sizeof(pairs) / sizeof(pairs[0]); i++) {
        uint64_t last = pairs[i][1].counter;
        state(pairs[i][0]);
        record(11);
        record(12);
        state(pairs[i][1]);
        record(last + 1);
        assert_int_equal(keys_behind(last), 1);
        assert_int_equal(keys_behind(10), last == 10 ? 1 : -1);
        replay_done(&replay);
        replay_init(&replay, &pool);
    }
}

static void test_a_damaged_state(void **unused)
{
    state((struct kept){.id = 1, .counter = 10});
    record(11);
    replay_state(&replay, slice_str("\1 too short"));
    record(12);
    assert_int_equal(keys_behind(11), -1);
    assert_false(dots_has(&replay.seen, (struct dot){ACTOR, 11}));
    assert_true(dots_has(&replay.seen, (struct dot){ACTOR, 12}));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_keys_go_back_to_the_first_state, begin, end),
        cmocka_unit_test_setup_teardown(test_a_state_that_does_not_follow, begin, end),
        cmocka_unit_test_setup_teardown(test_a_damaged_state, begin, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
