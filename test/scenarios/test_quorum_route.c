/* Routing in quorum keyspaces, from nodes with and without a replica of the key: which commands are
 * refused before they are sent, and at which level a request arrives. */
#include "reach_rig.h"

#define NODES 4 /* the last one has no replicas */

static int setup(void **state)
{
    rig_start_quorum(&rig, 5, NODES);
    return 0;
}

static int teardown(void **state)
{
    rig_end(&rig);
    return 0;
}

static bool begins(struct slice text, const char *with)
{
    return text.len >= strlen(with) && memcmp(text.data, with, strlen(with)) == 0;
}

static void expect_begin(struct client *c, const char *lines, const char *with)
{
    struct slice got = client_ask(c, lines, strlen(with));
    if (!begins(got, with))
        fail_msg("%s: %.*s, wanted %s", lines, (int)got.len, (const char *)got.data, with);
}

/* Which levels can be met, through any node, while one replica of three is down. */
static void test_levels_arrive(void **state)
{
    struct client *c = client_connect(&rig, 1);
    client_expect(c, "SELECT 2\r\nAT all SET k v", "+OK\r\n+OK\r\n");
    client_free(c);
    process_die(rig.p[3], PROCESS_KILL);
    rig.dead = 1u << 3;
    for (unsigned i = 1; i <= NODES; i++) {
        if (i == 3)
            continue;
        host_view(host_of(&rig, i));
        c = client_connect(&rig, i);
        client_expect(c, "SELECT 2\r\nGET k\r\nSET k v\r\nCONSISTENCY",
                      "+OK\r\n$1\r\nv\r\n+OK\r\n$7\r\ndefault\r\n");
        client_expect(c, "AT one GET k\r\nAT TWO SET k v\r\nAT quorum DEL none\r\nat one set k v",
                      "$1\r\nv\r\n+OK\r\n:0\r\n+OK\r\n");
        expect_begin(c, "AT all GET k",
                     "-CLUSTERDOWN 2 of 3 replicas can be reached, 3 are needed");
        expect_begin(c, "AT all SET k w", "-CLUSTERDOWN 2 of 3 replicas can be reached");
        client_expect(c, "CONSISTENCY all", "+OK\r\n");
        expect_begin(c, "GET k", "-CLUSTERDOWN 2 of 3 replicas can be reached, 3 are needed");
        client_expect(c, "AT one GET k\r\nCONSISTENCY", "$1\r\nv\r\n$3\r\nall\r\n");
        client_expect(c, "CONSISTENCY default\r\nGET k\r\nCONSISTENCY three\r\nCONSISTENCY",
                      "+OK\r\n$1\r\nv\r\n-ERR a level is one, two, quorum, all or default\r\n"
                      "$7\r\ndefault\r\n");
        client_expect(c, "CONSISTENCY one\r\nRESET\r\nCONSISTENCY",
                      "+OK\r\n+RESET\r\n$7\r\ndefault\r\n");
        client_free(c);
    }
}

static uint64_t reads_of(unsigned node)
{
    struct engine_stats stats;
    engine_stats(host_of(&rig, node)->on.engine, &stats);
    return stats.hits + stats.misses;
}

static uint64_t reads_of_all(void)
{
    uint64_t reads = 0;
    for (unsigned i = 1; i <= NODES; i++)
        reads += reads_of(i);
    return reads;
}

/* INFO counts the records that replicas read for clients, not those that they send one another. */
static void test_reads_counted(void **state)
{
    static const struct {
        const char *line, *reply;
        unsigned reads;
    } rows[] = {{"SET k v", "+OK\r\n", 0},
                {"AT one GET k", "$1\r\nv\r\n", 1},
                {"GET k", "$1\r\nv\r\n", 2},
                {"AT all GET k", "$1\r\nv\r\n", 3}};
    struct client *c = client_in_quorum(&rig, 1);
    for (unsigned i = 0; i < ARRAY_SIZE(rows); i++) {
        uint64_t before = reads_of_all();
        client_expect(c, rows[i].line, rows[i].reply);
        rig_run(&rig, 1000000);
        assert_int_equal(reads_of_all() - before, rows[i].reads);
    }
    client_free(c);
}

/* Multi-key commands run key by key on any replica, never as a transaction. */
static void test_many_keys(void **state)
{
    struct client *c = client_connect(&rig, 4);
    client_expect(c, "SELECT 2\r\nMSET a 1 b 2 c 3 d 4 e 5 f 6\r\nMGET a b c x d e f",
                  "+OK\r\n+OK\r\n*7\r\n$1\r\n1\r\n$1\r\n2\r\n$1\r\n3\r\n$-1\r\n"
                  "$1\r\n4\r\n$1\r\n5\r\n$1\r\n6\r\n");
    client_expect(c, "EXISTS a b c x\r\nDEL a b c d e f x\r\nMGET a f",
                  ":3\r\n:6\r\n*2\r\n$-1\r\n$-1\r\n");
    client_free(c);
}

static void expect_strong(struct client *c, const char *lines)
{
    expect_begin(c, lines, "-NEEDSTRONG ");
}

static void test_needs_strong(void **state)
{
    struct client *c = client_connect(&rig, 2);
    static const char *const lines[] = {
        "SET k v NX",     "EXPIRE k 5 GT",       "APPEND k v",
        "MSETNX a 1 b 2", "RENAME a b",          "COPY a b",
        "WATCH k",        "RECEIPT SETNX k v",   "AT one GETDEL k",
        "CAS k a b",      "EVAL 'return 1' 1 k",
    };
    client_expect(c, "SELECT 2", "+OK\r\n");
    for (size_t i = 0; i < ARRAY_SIZE(lines); i++)
        expect_strong(c, lines[i]);
    client_ask(c, "SESSION NEW", 30);
    expect_strong(c, "REQ 1 SET k v");
    /* Commands that reach from a strong keyspace into a quorum keyspace are refused too. */
    client_expect(c, "SELECT 0\r\nSET k v", "+OK\r\n+OK\r\n");
    expect_strong(c, "COPY k l DB 2");
    expect_strong(c, "MOVE k 2");
    client_expect(c, "MULTI\r\nSELECT 2\r\nSET k w", "+OK\r\n+QUEUED\r\n+QUEUED\r\n");
    expect_strong(c, "EXEC");
    client_expect(c, "GET k", "$1\r\nv\r\n");
    /* A script that selects a quorum keyspace fails at run time. If it does not catch the error, it
     * is rolled back. */
    struct slice met = client_ask(
        c, "EVAL \"redis.call('SET','k','w') redis.call('SELECT',2) redis.call('GET','k')\" 0", 20);
    if (!begins(met, "-NEEDSTRONG a script uses databases"))
        fail_msg("%.*s", (int)met.len, (const char *)met.data);
    client_expect(c, "GET k", "$1\r\nv\r\n");
    client_free(c);
}

/* A transaction is refused as a whole, and the error says what to do. */
static void test_transaction(void **state)
{
    struct client *c = client_connect(&rig, 1);
    client_expect(c, "SELECT 2\r\nMULTI\r\nSET k v", "+OK\r\n+OK\r\n+QUEUED\r\n");
    struct slice got = client_ask(c, "EXEC", 20);
    assert_true(begins(got, "-NEEDSTRONG transactions need a strong keyspace"));
    client_expect(c, "EXEC\r\nSELECT 0", "-ERR EXEC without MULTI\r\n+OK\r\n");
    client_expect(c, "MULTI\r\nSET k v\r\nEXEC", "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
    client_free(c);
}

/* In strong keyspaces, levels have no effect, not even on AT LOCAL. */
static void test_strong_keyspaces(void **state)
{
    struct client *c = client_connect(&rig, 3);
    client_expect(c, "CONSISTENCY one\r\nSET k 1\r\nAT all INCR k\r\nAT two GET k\r\nMULTI",
                  "+OK\r\n+OK\r\n:2\r\n$1\r\n2\r\n+OK\r\n");
    client_expect(c, "AT one INCR k\r\nEXEC\r\nAT one\r\nAT some GET k",
                  "+QUEUED\r\n*1\r\n:3\r\n-ERR wrong number of arguments for 'at' command\r\n"
                  "-ERR AT is followed by LOCAL or a level: one, two, quorum or all\r\n");
    rig_run(&rig, 1000000);
    client_expect(c, "AT LOCAL GET k\r\nAT one AT LOCAL GET k\r\nAT one AT one GET k",
                  "$1\r\n3\r\n$1\r\n3\r\n"
                  "-ERR AT is followed by LOCAL or a level: one, two, quorum or all\r\n");
    assert_true(begins(client_ask(c, "SESSION TOKEN", 10), "$"));
    client_free(c);
}

/* Requests fail quickly when all replicas are down. */
static void test_nobody_there(void **state)
{
    struct client *c = client_connect(&rig, 4);
    client_expect(c, "SELECT 2", "+OK\r\n");
    rig.dead = 7u << 1;
    for (unsigned i = 1; i <= 3; i++)
        process_die(rig.p[i], PROCESS_KILL);
    host_view(host_of(&rig, 4));
    uint64_t begin_us = world_now_us(rig.world);
    expect_begin(c, "AT one GET k", "-CLUSTERDOWN ");
    expect_begin(c, "AT one SET k v", "-CLUSTERDOWN ");
    assert_in_range(world_now_us(rig.world) - begin_us, 0, 2000000);
    client_free(c);
}

/* Writes and reads through the last node for a minute, while the links to `narrow` carry a quarter
 * of that. Returns how many such pairs took over half a second after the first ten seconds. */
static unsigned slow_pairs(struct client *c, unsigned narrow)
{
    for (unsigned from = 1; from <= NODES; from++)
        net_narrow(rig.net, from, narrow, 5000);
    unsigned slow = 0;
    uint64_t begin_us = world_now_us(rig.world);
    for (unsigned n = 0; world_now_us(rig.world) - begin_us < 60000000; n++) {
        char lines[2100];
        uint64_t sent_us = world_now_us(rig.world);
        snprintf(lines, sizeof(lines), "SET k%u %02000u\r\nSTRLEN k%u", n % 50, n, n % 50);
        client_expect(c, lines, "+OK\r\n:2000\r\n");
        slow += sent_us - begin_us > 10000000 && world_now_us(rig.world) - sent_us > 500000;
        rig_run(&rig, 100000);
    }
    for (unsigned from = 1; from <= NODES; from++)
        net_narrow(rig.net, from, narrow, 0);
    return slow;
}

/* Each owner in turn. The pause lets its links drain. */
static void test_late_owner_is_avoided(void **state)
{
    struct client *c = client_in_quorum(&rig, NODES);
    for (unsigned narrow = 1; narrow < NODES; narrow++) {
        assert_int_equal(slow_pairs(c, narrow), 0);
        rig_run(&rig, 300000000);
    }
    client_free(c);
}

static void call_slow(unsigned node)
{
    for (unsigned i = 1; i <= NODES; i++) {
        const struct cluster_view *view = host_of(&rig, i)->on.shard->view;
        for (unsigned n = 0; n < view->peer_count; n++)
            view->peers[n].slow = view->peers[n].node == node;
    }
}

/* Runs `command` on keys of all partitions. */
static void expect_of_keys(unsigned node, const char *command, const char *rest, const char *reply)
{
    struct client *c = client_in_quorum(&rig, node);
    for (unsigned key = 0; key < 30; key++) {
        char line[64];
        snprintf(line, sizeof(line), "%s k%u%s", command, key, rest);
        client_expect(c, line, reply);
    }
    client_free(c);
}

/* Neither as a coordinator nor by one, unless the read needs it. */
static void test_slow_owner_is_asked_last(void **state)
{
    expect_of_keys(1, "AT all SET", " v", "+OK\r\n");
    for (unsigned slow = 1; slow < NODES; slow++) {
        call_slow(slow);
        uint64_t before = reads_of(slow);
        for (unsigned i = 1; i <= NODES; i++)
            if (i != slow)
                expect_of_keys(i, "GET", "", "$1\r\nv\r\n");
        assert_int_equal(reads_of(slow), before);
        expect_of_keys(NODES, "AT all GET", "", "$1\r\nv\r\n");
        assert_int_equal(reads_of(slow), before + 30);
    }
    process_die(rig.p[2], PROCESS_KILL);
    rig_run(&rig, 100000);
    uint64_t began_us = world_now_us(rig.world);
    expect_of_keys(1, "GET", "", "$1\r\nv\r\n");
    assert_in_range(world_now_us(rig.world) - began_us, 0, 30 * 20000); /* none asked twice */
}

static void test_slow_owner_is_repaired(void **state)
{
    call_slow(3);
    expect_of_keys(1, "AT all SET", " v", "+OK\r\n");
    net_block(rig.net, 1, 3);
    net_block(rig.net, 2, 3);
    expect_of_keys(1, "SET", " w", "+OK\r\n");
    rig_run(&rig, 10000000);
    expect_of_keys(3, "AT one GET", "", "$1\r\nv\r\n");
    net_heal(rig.net);
    rig_run(&rig, 5000000);
    expect_of_keys(3, "AT one GET", "", "$1\r\nw\r\n");
}

int main(void)
{
#define TEST(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_levels_arrive),
        TEST(test_reads_counted),
        TEST(test_many_keys),
        TEST(test_needs_strong),
        TEST(test_transaction),
        TEST(test_strong_keyspaces),
        TEST(test_nobody_there),
        TEST(test_late_owner_is_avoided),
        TEST(test_slow_owner_is_asked_last),
        TEST(test_slow_owner_is_repaired),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
