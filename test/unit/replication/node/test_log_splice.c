/* Replay of splices whose base record is cold, missing or the wrong one. */
#include "base/splice.h"
#include "node/log_splice.h"
#include "node/node.h"
#include "store/engine_fixture.h"

#define BASE "a value that is long enough to be worth a splice"

static bool accepts_loss;

/* Replays a splice that puts "x" before the value. */
static int replay(struct fixture *f, uint64_t base_id, uint64_t stamp)
{
    BUFFER_AUTO struct buffer bytes = {0};
    splice_encode(&bytes, &(struct splice){.base_id = base_id, .added = slice_str("x")});
    const struct record_op op = {
        .key = key_in(SPACE, "k"),
        .record = {.value = buffer_slice(&bytes), .stamp = stamp, .flags = RECORD_SPLICE}};
    return log_splice_replay(f->e, &op, 0, accepts_loss);
}

static void expect_row(struct fixture *f, const char *value, unsigned flags)
{
    struct record record;
    assert_int_equal(get(f, "k", &record), 0);
    assert_true(slice_equal(record.value, slice_str(value)));
    assert_int_equal(record.flags, flags);
}

static void test_base_on_disk(void **state)
{
    struct fixture f;
    start(&f, false);
    put(&f, "k", BASE);
    flush(&f);
    restart(&f);
    tier_model_fail(f.model, TIER_MODEL_GET, ST_IO, 1);
    assert_int_equal(replay(&f, splice_base_id(1, 1, 0), 1), ST_IO);
    tier_model_fail(f.model, TIER_MODEL_GET, ST_CORRUPT, 1);
    assert_int_equal(replay(&f, splice_base_id(1, 1, 0), 1), ST_CORRUPT);
    assert_int_equal(replay(&f, splice_base_id(1, 1, 0), 1), 0);
    assert_int_equal(replay(&f, splice_base_id(0, 0, 1), 2), 0);
    expect_row(&f, "xx" BASE, 0);

    restart(&f);
    tier_model_fail(f.model, TIER_MODEL_GET, ST_CORRUPT, 1);
    accepts_loss = true;
    assert_int_equal(replay(&f, splice_base_id(1, 1, 0), 1), 0);
    accepts_loss = false;
    expect_row(&f, "", RECORD_TYPED);
    finish(&f);
}

/* A replay may flush between a string's put and its edits. */
static void test_edited_string_on_disk(void **state)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct fixture f;
    start(&f, false);
    put(&f, "k", "abc");
    flush(&f);
    restart(&f);
    splice_encode(&bytes, &(struct splice){splice_base_id(1, 1, 0), 2, 1, slice_str("xy")});
    const struct record_op op = {.key = key_in(SPACE, "k"),
                                 .record = {.value = buffer_slice(&bytes), .flags = RECORD_SPLICE}};
    assert_int_equal(log_splice_replay(f.e, &op, 0, false), 0);
    expect_row(&f, "abxy", 0);
    finish(&f);
}

/* The row stays marked as malformed, even if the next splice has it as its base and would fit. */
static void test_wrong_base(void **state)
{
    for (int missing = 0; missing < 2; missing++) {
        struct fixture f;
        start(&f, false);
        if (!missing)
            put(&f, "k", BASE);
        assert_int_equal(replay(&f, 7, 8), 0);
        expect_row(&f, "", RECORD_TYPED);
        assert_int_equal(replay(&f, splice_base_id(0, 0, 8), 9), 0);
        expect_row(&f, "", RECORD_TYPED);
        finish(&f);
    }
}

/* Two shards wrote the row in one millisecond, and the log has lost the second write. */
static void test_other_base_with_the_same_stamp(void **state)
{
    static struct node node;
    const struct record first = {
        .value = slice_str("1" BASE), .actor = 1, .counter = 1, .stamp = 7, .flags = RECORD_TYPED};
    struct record second = first;
    second.value = slice_str("2" BASE);
    second.counter++;
    for (int lost = 0; lost < 2; lost++) {
        BUFFER_AUTO struct buffer scratch = {0};
        struct record_op op = {.key = key_in(SPACE, "k"), .record = second};
        struct fixture f;
        start(&f, false);
        engine_put(f.e, &op.key, &second);
        op.record.value = slice_str("2" BASE "!");
        log_splice_make(&(struct shard){.node = &node}, f.e, &op, &scratch);
        assert_true(op.record.flags & RECORD_SPLICE);
        if (lost)
            engine_put(f.e, &op.key, &first);
        assert_int_equal(log_splice_replay(f.e, &op, 0, false), 0);
        expect_row(&f, lost ? "" : "2" BASE "!", RECORD_TYPED);
        finish(&f);
    }
}

/* Each such base costs a replay one read from disk. */
static void test_flushed_bases_are_limited(void **state)
{
    const struct key node = key_in(SPACE + ROW_KEYSPACE_NODES, "n"), head = key_in(SPACE, "k");
    struct record base;
    struct fixture f;
    start(&f, false);
    engine_put(f.e, &node, &(struct record){.value = slice_str(BASE)});
    for (unsigned round = 0; round < 2; round++) {
        put(&f, "k", BASE);
        flush(&f);
        assert_int_equal(engine_peek_base(f.e, &head, &base), ST_NOTFOUND);
        for (unsigned i = 0; i < ENGINE_OLD_BASES_MAX; i++)
            assert_int_equal(engine_peek_base(f.e, &node, &base), 0);
        assert_int_equal(engine_peek_base(f.e, &node, &base), ST_NOTFOUND);
    }
    finish(&f);
}

static void test_only_the_log_has_splices(void **state)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct record_op op = {.key = key_in(SPACE, "k"), .record = {.flags = RECORD_SPLICE}};
    record_op_encode(&bytes, &op);
    struct slice payload = buffer_slice(&bytes);
    assert_int_equal(record_op_decode(&payload, &op), ST_VERSION);
    assert_int_equal(record_op_decode_logged(&payload, &op), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_base_on_disk),
        cmocka_unit_test(test_edited_string_on_disk),
        cmocka_unit_test(test_wrong_base),
        cmocka_unit_test(test_other_base_with_the_same_stamp),
        cmocka_unit_test(test_flushed_bases_are_limited),
        cmocka_unit_test(test_only_the_log_has_splices),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
