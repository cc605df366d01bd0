/* The change feed in a standalone node's log. A power cut may truncate the log after any record, so
 * a write and its event must share a record. */
#include "call/history.h"
#include "trees_rig.h"

static unsigned keys_replayed;

static int replay_checked(struct process *p, const struct log_record *record)
{
    unsigned keys = 0, events = 0;
    struct record_op op;
    for (struct slice left = record->payload; record->type == LOG_WRITE && left.len > 0;) {
        assert_int_equal(record_op_decode_logged(&left, &op), 0);
        keys += op.key.keyspace < ROW_KEYSPACE_NODES;
        events += row_keyspace_is_nodes(op.key.keyspace) &&
                  history_event_number(op.key.bytes) != UINT64_MAX;
    }
    expect(keys == events, "a log record does not have one event for each of its keys");
    keys_replayed += keys;
    return app_replay(p, record);
}

static const char *one_record(uint64_t seed)
{
    begin_with(seed, 4);
    say("KEYSPACE ALTER 0 HISTORY 60");
    say("SET a 1");
    say("INCR a");
    say("MSET b 1 c 1");
    say("RENAME b d");
    say("HSET h f0 1");
    say("EVAL \"return redis.call('DEL', KEYS[1], KEYS[2])\" 2 c d");
    say("DEL a");
    process_die(rig.sim.p[1], PROCESS_KILL);
    t.app.replay = replay_checked;
    keys_replayed = 0;
    start(1);
    assert_int_equal(keys_replayed, 10);
    return end();
}

static void test_one_record(void **state)
{
    assert_string_equal(one_record(1), "");
    assert_string_equal(one_record(2), "");
}

static void test_planted(void **state)
{
    expect_found(PLANTED_history_event_own_record, one_record);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_one_record),
        cmocka_unit_test(test_planted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
