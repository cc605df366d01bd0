/* A home spreads on whole nodes: trees that change meanwhile, refusals, and cancellations. */
#include "cluster/state/cluster_reshard.h"
#include "trees_rig.h"

#define SPREAD  "KEYSPACE ALTER 0 PARTITIONS ALL ONLINE"
#define STRINGS 200

static const struct cluster_keyspace *zero(void)
{
    return cluster_view_db(host(1)->shard->view, 0);
}

/* Each page has one row, so the copy takes a while. */
static void begin_home(uint64_t seed)
{
    begin_with(seed, 8);
    grow_to_three();
    for (unsigned node = 1; node <= 3; node++)
        host(node)->node->reshard.limits = (struct reshard_limits){1, 256, 256};
    say("KEYSPACE ALTER 0 PARTITIONS 1 FLUSH");
    say("EVAL \"for i=1,%u do redis.call('SET','s'..i,i) end\" 0", STRINGS);
    say("EVAL \"for i=1,%u do redis.call('HSET','a','f'..i,i) end\" 0", FIELDS);
    rig_run(&rig, 10000);
}

static void await_end(void)
{
    for (unsigned ms = 0; zero()->next != 0; ms += 10) {
        assert_true(ms < 60000);
        rig_run(&rig, 10);
    }
    rig_run(&rig, 1000);
}

static void expect_refusal(const char *line, const char *text)
{
    assert_string_equal(t.fault, "");
    say("%s", line);
    if (strstr(t.fault, text) == NULL)
        fail_msg("%s: '%s'", line, t.fault);
    t.fault[0] = '\0';
}

/* A tree goes back and forth between two partitions' keys, and shrinks. */
static const char *changed_meanwhile(uint64_t seed)
{
    unsigned n = 0;
    begin_home(seed);
    /* More trees, so that the scan goes on after it has passed "a". */
    say("EVAL \"for i=1,%u do redis.call('HSET','h'..i%%8,i,('x'):rep(40)) end\" 0", 3 * STRINGS);
    say(SPREAD);
    while (n < FIELDS - 8 && zero()->next != 0) {
        say("DEL s%u", ++n);
        say("HDEL a f%u", n);
        say("RENAME a b");
        rig_run(&rig, below(100));
        say("DEL s%u", ++n);
        say("HDEL b f%u", n);
        say("RENAME b a");
        rig_run(&rig, below(100));
        say("EVAL \"redis.call('RENAME','a','c') redis.call('RENAME','c','a')\" 0");
    }
    await_end();
    expect(zero()->home == SLOT_NO_HOME, "the keyspace has not spread");
    expect(say("DBSIZE") == STRINGS - n + 1 + 8, "the number of keys is wrong");
    expect(say("HLEN a") == FIELDS - n, "the number of fields is wrong");
    rig_run(&rig, 6000); /* the sweep makes a pass */
    check_trees(true);
    return end();
}

static void test_changed_meanwhile(void **state)
{
    assert_string_equal(changed_meanwhile(1), "");
    assert_string_equal(changed_meanwhile(2), "");
}

static void test_planted(void **state)
{
    expect_found(PLANTED_reshard_delete_unnoted, changed_meanwhile);
    expect_found(PLANTED_reshard_object_id_kept, changed_meanwhile);
    expect_found(PLANTED_reshard_object_id_of_key, changed_meanwhile);
}

static void test_refusals(void **state)
{
    begin_with(1, 8);
    expect_refusal(SPREAD, "ONLINE is for clusters");
    end();
    begin_home(1);
    expect_refusal(SPREAD " FLUSH", "give one of the two");
    expect_refusal("KEYSPACE ALTER 0 TTL 1 ONLINE", "syntax");
    expect_refusal("KEYSPACE ALTER 0 PARTITIONS 1 ONLINE", "nothing to cancel");
    expect_refusal("KEYSPACE ALTER 1 PARTITIONS 1 ONLINE", "FLUSH deletes its keys");
    expect_refusal("KEYSPACE ALTER 1 PARTITIONS ALL ONLINE", "all partitions already");
    say("KEYSPACE CREATE etcd PARTITIONS 1");
    expect_refusal("KEYSPACE ALTER etcd PARTITIONS ALL ONLINE", "etcd's store");
    say("KEYSPACE CREATE feed PARTITIONS 1 HISTORY 60");
    expect_refusal("KEYSPACE ALTER feed PARTITIONS ALL ONLINE", "HISTORY 0");
    host(2)->node->grow_bytes = 0;
    rig_run(&rig, 3000);
    expect_refusal(SPREAD, "only while health is ok");
    end();
}

static void expect_cancelled(uint32_t next, enum reshard_reason reason)
{
    await_end();
    assert_int_equal(zero()->cancelled, reason);
    assert_int_equal(say("DBSIZE"), STRINGS + 1);
    flush(host(1));
    assert_int_equal(cluster_trees_rows(host(1), next), 0);
}

static void test_cancelled_copy_is_dropped(void **state)
{
    begin_home(1);
    say(SPREAD);
    uint32_t next = zero()->next;
    expect_refusal(SPREAD, "spreading already");
    rig_run(&rig, 100);
    flush(host(1));
    assert_int_not_equal(cluster_trees_rows(host(1), next), 0);
    say("KEYSPACE ALTER 0 PARTITIONS 1 ONLINE");
    expect_cancelled(next, RESHARD_BY_OPERATOR);

    say(SPREAD);
    host(2)->node->grow_bytes = 0;
    expect_cancelled(zero()->next, RESHARD_DISK_FULL);
    assert_string_equal(end(), "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_changed_meanwhile),
        cmocka_unit_test(test_planted),
        cmocka_unit_test(test_refusals),
        cmocka_unit_test(test_cancelled_copy_is_dropped),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
