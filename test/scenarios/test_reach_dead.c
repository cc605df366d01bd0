/* Commands while nodes are dead or paused, and after they return. Acknowledged writes survive, and
 * no client waits longer than necessary. */
#include "command/front_state.h"
#include "reach_rig.h"
#include "route/reach.h"

/* A leader dies. Its keys are served again within two seconds, and no acknowledged write is
 * lost. */
static void test_leader_dies(void **state)
{
    rig_start(&rig, 8, 4, 3);
    rig_leaders(&rig);
    for (unsigned round = 0; round < 3; round++) {
        unsigned dead = leader_of(&rig, 0);
        struct client *c = client_connect(&rig, 4);
        client_expect(c, "MSET {t}a 1\r\nSET x 1\r\nSET y 1\r\nSET z 1\r\nSET w 1",
                      "+OK\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n");
        process_die(rig.p[dead], PROCESS_KILL);
        uint64_t begin_us = world_now_us(rig.world);
        client_expect(c, "GET x\r\nGET y\r\nGET z\r\nGET w",
                      "$1\r\n1\r\n$1\r\n1\r\n$1\r\n1\r\n$1\r\n1\r\n");
        uint64_t took_us = world_now_us(rig.world) - begin_us;
        print_message("reads went on after %" PRIu64 " ms\n", took_us / 1000);
        assert_true(took_us < 2000000);
        client_expect(c, "INCR x\r\nINCR y\r\nINCR z\r\nINCR w", ":2\r\n:2\r\n:2\r\n:2\r\n");
        assert_int_equal(process_start(rig.p[dead]), 0);
        rig_leaders(&rig);
        client_free(c);
    }
    rig_end(&rig);
}

/* A leader that was replaced while paused serves no stale read when it resumes, even before it
 * receives any message. */
static void test_lease_is_over(void **state)
{
    rig_start(&rig, 10, 4, 3);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 4);
    client_expect(c, "SET k old\r\nGET k", "+OK\r\n$3\r\nold\r\n");
    struct key key = key_make(slice_str("k"), 1, PARTITIONS, 5);
    unsigned leader = leader_of(&rig, key.partition);
    struct client *late = client_connect(&rig, leader);
    client_expect(late, "GET k", "$3\r\nold\r\n");
    for (unsigned i = 1; i <= 4; i++) {
        if (i == leader)
            continue;
        net_block(rig.net, leader, i);
        net_block(rig.net, i, leader);
    }
    process_pause(rig.p[leader], 3000000);
    client_expect(c, "GET k", "$3\r\nold\r\n");
    client_expect(c, "SET k new", "+OK\r\n");
    assert_int_equal(process_state(rig.p[leader]), PROCESS_PAUSED);
    buffer_clear(&late->out);
    client_send(late, "GET k\r\n", 7);
    process_resume(rig.p[leader]);
    rig_run(&rig, 1000000);
    assert_int_equal(late->out.len, 0);
    net_heal(rig.net);
    rig_run(&rig, 3000000);
    assert_true(slice_equal(buffer_slice(&late->out), slice_str("$3\r\nnew\r\n")));
    client_free(c);
    client_free(late);
    rig_end(&rig);
}

static uint64_t ask_timed(struct client *c, const char *line, const char *begins)
{
    uint64_t begun_us = world_now_us(rig.world);
    struct slice got = client_ask(c, line, strlen(begins));
    if (got.len < strlen(begins) || memcmp(got.data, begins, strlen(begins)) != 0)
        fail_msg("asked:\n%s\nexpected:\n%s\ngot:\n%.*s", line, begins, (int)got.len,
                 (const char *)got.data);
    return world_now_us(rig.world) - begun_us;
}

static void views_renew(void)
{
    rig_views(&rig);
    rig_run(&rig, 10000);
}

/* Commands don't wait for a leader if a majority of the partition's replicas is known to be dead.
 * The partition serves again as soon as a majority is back. */
static void test_majority_dead(void **state)
{
    static const char *const lines[] = {"GET k",  "SET k 2",
                                        "INCR n", "MSET a 1 b 1 c 1 d 1",
                                        "DBSIZE", "MULTI\r\nINCR a\r\nINCR b\r\nINCR c\r\nEXEC"};
    rig_start(&rig, 17, 4, 3);
    rig_leaders(&rig);
    struct client *c[2] = {client_connect(&rig, 4), client_connect(&rig, 1)};
    client_expect(c[0], "SET k 1", "+OK\r\n");
    process_die(rig.p[2], PROCESS_KILL);
    process_die(rig.p[3], PROCESS_KILL);
    rig_run(&rig, 3000000);
    assert_true(ask_timed(c[0], "SET k 2", "-") > 4000000); /* the deaths are not known yet */
    rig.dead = 1 << 2 | 1 << 3;
    views_renew();
    for (unsigned i = 0; i < 2; i++)
        for (unsigned n = 0; n < sizeof(lines) / sizeof(lines[0]); n++)
            assert_true(ask_timed(c[i], lines[n],
                                  n < 5 ? "-CLUSTERDOWN"
                                        : "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n-CLUSTERDOWN") <
                        200000);
    assert_int_equal(process_start(rig.p[2]), 0);
    rig.dead = 1 << 3;
    views_renew();
    assert_true(ask_timed(c[0], "SET k 3", "+OK\r\n") < 2000000);
    client_expect(c[1], "GET k", "$1\r\n3\r\n");
    for (unsigned i = 0; i < 2; i++)
        client_free(c[i]);
    rig.dead = 0;
    rig_end(&rig);
}

/* A node that restarts from an old copy of its disk reuses request ids. Its requests are still
 * served, even if no other node sends any meanwhile. */
static void test_older_disk(void **state)
{
    rig_start(&rig, 19, 4, 3);
    rig_leaders(&rig);
    struct process_copy *copy = process_copy_take(rig.p[4]);
    for (unsigned n = 0; n < 4; n++) {
        process_die(rig.p[4], PROCESS_KILL);
        assert_int_equal(process_start(rig.p[4]), 0);
        rig_run(&rig, 100000);
    }
    uint64_t last = host_of(&rig, 4)->front->reach->rpc_last;
    struct client *c = client_connect(&rig, 4);
    client_expect(c, "MSET a 1 b 1 c 1 d 1", "+OK\r\n");
    client_free(c);
    uint64_t given = host_of(&rig, 4)->front->reach->rpc_last;
    process_die(rig.p[4], PROCESS_KILL);
    process_restore(rig.p[4], copy);
    process_copy_free(copy);
    assert_int_equal(process_start(rig.p[4]), 0);
    for (unsigned i = 1; i <= 3; i++)
        /* or its pings would detect the reuse before a client's request */
        net_block(rig.net, 4, i);
    rig_run(&rig, 1000000);
    net_heal(rig.net);
    assert_true(host_of(&rig, 4)->front->reach->rpc_last < last);
    c = client_connect(&rig, 4);
    assert_true(ask_timed(c, "MGET a b c d", "*4\r\n$1\r\n1\r\n") < 500000);
    assert_true(ask_timed(c, "INCR a", ":2\r\n") < 500000);
    assert_true(ask_timed(c, "MSET a 3 b 3 c 3 d 3", "+OK\r\n") < 500000);
    /* The node skips far ahead. The peer that reported the reuse may not have seen the highest id,
     * whose answer may still be in flight. */
    assert_true(host_of(&rig, 4)->front->reach->rpc_last > given + 1000000);
    client_free(c);
    rig_end(&rig);
}

/* The run that the copy lacks began a few seconds ago, with stamps ahead of the wall clock. */
static void test_older_disk_first_write(void **state)
{
    rig.reserves = true;
    rig_start(&rig, 19, 4, 3);
    rig_leaders(&rig);
    struct process_copy *copy = process_copy_take(rig.p[4]);
    for (unsigned n = 0; n < 3; n++) {
        uint64_t given = host_of(&rig, 4)->front->reach->rpc_last;
        process_die(rig.p[4], PROCESS_KILL);
        if (n == 2)
            process_restore(rig.p[4], copy);
        assert_int_equal(process_start(rig.p[4]), 0);
        rig_run(&rig, 100000);
        struct client *c = client_connect(&rig, 4);
        assert_true(ask_timed(c, "SET a 1", "+OK\r\n") < 500000);
        assert_true(host_of(&rig, 4)->front->reach->rpc_last > given);
        client_free(c);
        rig_run(&rig, 2000000);
    }
    process_copy_free(copy);
    rig_end(&rig);
    rig.reserves = false;
}

/* A node that knows nothing of its cluster yet refuses EXEC after a while; that ends the MULTI. */
static void test_unknown_exec(void **state)
{
    rig_start(&rig, 20, 4, 3);
    rig_leaders(&rig);
    struct cluster_state *whole = rig.state;
    rig.state = cluster_state_create();
    host_view(host_of(&rig, 4));
    cluster_state_free(rig.state);
    rig.state = whole;
    struct client *c = client_connect(&rig, 4);
    ask_timed(c, "MULTI\r\nSET a 1\r\nEXEC", "+OK\r\n+QUEUED\r\n-CLUSTERDOWN this node waits");
    views_renew();
    client_expect(c, "SET a 2\r\nGET a", "+OK\r\n$1\r\n2\r\n");
    client_free(c);
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_leader_dies),
        cmocka_unit_test(test_lease_is_over),
        cmocka_unit_test(test_majority_dead),
        cmocka_unit_test(test_older_disk),
        cmocka_unit_test(test_older_disk_first_write),
        cmocka_unit_test(test_unknown_exec),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
