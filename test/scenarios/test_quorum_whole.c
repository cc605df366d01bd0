/* Commands on a whole quorum keyspace: scans, counts, and flushes, which must delete everything
 * permanently. */
#include "flush_rig.h"

#include "command/front_state.h"
#include "route/rpc_deadline.h"

/* --- scans --- */

static bool begins(struct slice text, const char *with)
{
    return text.len >= strlen(with) && memcmp(text.data, with, strlen(with)) == 0;
}

static bool ends(struct slice text, const char *with)
{
    size_t len = strlen(with);
    return text.len >= len && memcmp(text.data + text.len - len, with, len) == 0;
}

/* Deleted and expired keys are neither listed nor counted, at nodes with and without a replica. */
static void test_scans(void **state)
{
    for (unsigned flushes = 0; flushes < 2; flushes++) {
        rig.often_flush = flushes;
        rig_start_quorum(&rig, 31 + flushes, 4);
        struct client *c = client_in_quorum(&rig, 1);
        client_expect(c, "MSET a 1 b 2 c 3 d 4 e 5 f 6\r\nSET g 7 PX 500\r\nDEL b none d\r\nINCR n",
                      "+OK\r\n+OK\r\n:2\r\n:1\r\n");
        rig_run(&rig, 2000000);
        for (unsigned i = 1; i <= 4; i++) {
            struct client *d = client_in_quorum(&rig, i);
            client_expect(d, "DBSIZE\r\nKEYS *\r\nKEYS [ab]",
                          ":5\r\n*5\r\n$1\r\na\r\n$1\r\nc\r\n$1\r\ne\r\n$1\r\nf\r\n$1\r\nn\r\n"
                          "*1\r\n$1\r\na\r\n");
            client_expect(d, "RANGE b f\r\nPREFIX n",
                          "*4\r\n$1\r\nc\r\n$1\r\n3\r\n$1\r\ne\r\n$1\r\n5\r\n"
                          "*2\r\n$1\r\nn\r\n$1\r\n1\r\n");
            assert_true(begins(client_ask(d, "SCAN 0 COUNT 100", 20), "*2\r\n$1\r\n0\r\n*5\r\n"));
            assert_true(begins(client_ask(d, "RANDOMKEY", 7), "$1\r\n"));
            client_free(d);
        }
        client_free(c);
        rig_end(&rig);
    }
}

/* At level ONE, one owner of each partition is enough. */
static void test_scans_with_one(void **state)
{
    rig_start_quorum(&rig, 33, 3);
    struct client *c = client_in_quorum(&rig, 1);
    client_expect(c, "MSET a 1 b 2 c 3 d 4 e 5 f 6\r\nDBSIZE", "+OK\r\n:6\r\n");
    rig_run(&rig, 1000000);
    process_die(rig.p[2], PROCESS_KILL);
    process_die(rig.p[3], PROCESS_KILL);
    client_expect(c, "AT one DBSIZE\r\nAT one KEYS c", ":6\r\n*1\r\n$1\r\nc\r\n");
    assert_memory_equal(client_ask(c, "DBSIZE", 19).data, "-CLUSTERDOWN 1 of 3", 19);
    client_free(c);
    rig_end(&rig);
}

/* A replica that has missed writes lets another one answer. */
static void test_scans_elsewhere(void **state)
{
    rig_start_quorum(&rig, 34, 3);
    struct client *c = client_in_quorum(&rig, 1);
    client_expect(c, "SET a 1", "+OK\r\n");
    rig_run(&rig, 3000000);
    process_die(rig.p[3], PROCESS_POWERCUT);
    client_expect(c, "MSET b 2 c 3 d 4 e 5 f 6", "+OK\r\n");
    for (unsigned i = 1; i <= 2; i++) /* the missing records take minutes to come */
        pace_set(&host_of(&rig, i)->on.node->moves, 1, world_now_us(rig.world));
    assert_int_equal(process_start(rig.p[3]), 0);
    rig_run(&rig, 5000000);
    struct client *d = client_in_quorum(&rig, 3);
    client_expect(d, "DBSIZE", ":6\r\n");
    unsigned missing = 0; /* it does not matter which record arrives first */
    for (const char *key = "bcdef"; *key != 0; key++) {
        char get[] = "AT LOCAL GET ?";
        get[sizeof(get) - 2] = *key;
        missing += slice_equal(client_ask(d, get, 5), slice_str("$-1\r\n"));
    }
    assert_true(missing > 0);
    client_free(c);
    client_free(d);
    rig_end(&rig);
}

/* Like test_scans_elsewhere(), but through a node that has no replica and no reading of the lagging
 * owner's deadline clock. */
static void test_scans_elsewhere_without_reading(void **state)
{
    rig_start_quorum(&rig, 35, 4);
    struct client *c = client_in_quorum(&rig, 2), *d = client_in_quorum(&rig, 4);
    client_expect(c, "SET a 1", "+OK\r\n");
    rig_run(&rig, 3000000);
    process_die(rig.p[1], PROCESS_POWERCUT); /* node 4 asks node 1 first */
    for (unsigned i = 0; i < 99; i++) {      /* some keys in each partition */
        char line[32];
        snprintf(line, sizeof(line), "SET k%u v", i);
        client_expect(c, line, "+OK\r\n");
    }
    for (unsigned i = 2; i <= 3; i++)
        pace_set(&host_of(&rig, i)->on.node->moves, 1, world_now_us(rig.world));
    assert_int_equal(process_start(rig.p[1]), 0);
    rig_run(&rig, 5000000);
    for (unsigned i = 0; i < 6; i++) {
        rpc_deadline_heard(host_of(&rig, 4)->front->reach, 1, 0);
        client_expect(d, "AT QUORUM DBSIZE", ":100\r\n");
    }
    client_free(c);
    client_free(d);
    rig_end(&rig);
}

/* --- how far a replica is behind --- */

static int stale_ms(struct client *c)
{
    struct slice got = client_ask(c, "AT LOCAL STALENESS GET a", 14);
    assert_true(got.len > 12 && memcmp(got.data, "*2\r\n$1\r\n1\r\n:", 12) == 0);
    return atoi((const char *)got.data + 12);
}

/* Staleness stays low even without writes, when owners have no reason to exchange their state. */
static void test_staleness(void **state)
{
    rig_start_quorum(&rig, 47, 3);
    struct client *c[3];
    for (unsigned i = 0; i < 3; i++) {
        c[i] = client_in_quorum(&rig, i + 1);
    }
    client_expect(c[0], "SET a 1", "+OK\r\n");
    for (unsigned n = 0; n < 12; n++) {
        rig_run(&rig, n * UINT64_C(7000000));
        client_expect(c[n % 3], "AT LOCAL MAXSTALE 500 GET a", "$1\r\n1\r\n");
        rig_run(&rig, n * UINT64_C(7000000));
        assert_in_range(stale_ms(c[n % 3]), 0, 100);
    }
    client_free(c[2]);
    process_die(rig.p[3], PROCESS_KILL);
    rig_run(&rig, 2000000);
    assert_in_range(stale_ms(c[0]), 2000, 100000); /* node 3 may have accepted writes since */
    struct slice got = client_ask(c[0], "AT LOCAL MAXSTALE 500 GET a", 10);
    assert_true(got.len > 7 && memcmp(got.data, "-STALE ", 7) == 0);
    for (unsigned i = 0; i < 2; i++)
        client_free(c[i]);
    rig_end(&rig);
}

/* MAXSTALE works even if the machines have been up for less than a minute. */
static void test_staleness_after_boot(void **state)
{
    rig_start_quorum(&rig, 49, 3);
    struct client *c = client_in_quorum(&rig, 1);
    client_expect(c, "SET a 1", "+OK\r\n");
    rig_run(&rig, 3000000);
    client_free(c);
    for (unsigned i = 1; i <= 3; i++)
        process_die(rig.p[i], PROCESS_POWERCUT);
    for (unsigned i = 1; i <= 3; i++)
        assert_int_equal(process_start(rig.p[i]), 0);
    rig_run(&rig, 5000000);
    c = client_in_quorum(&rig, 1);
    for (unsigned n = 0; n < 30; n++) {
        client_expect(c, "AT LOCAL MAXSTALE 500 GET a", "$1\r\n1\r\n");
        rig_run(&rig, 1000000);
    }
    client_free(c);
    rig_end(&rig);
}

/* --- flushes --- */

static void test_flush(void **state)
{
    rig_start_quorum(&rig, 41, 4);
    for (unsigned i = 1; i <= 4; i++) {
        struct client *c = client_in_quorum(&rig, i), *d = client_in_quorum(&rig, 1 + i % 4);
        uint32_t before = incarnation();
        client_expect(c, "MSET a 1 b 2 c 3\r\nSELECT 0\r\nSET strong 1\r\nSELECT 2\r\nFLUSHDB",
                      "+OK\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n");
        client_expect(d, "GET a\r\nDBSIZE\r\nSET b 3\r\nKEYS *\r\nINCR a",
                      "$-1\r\n:0\r\n+OK\r\n*1\r\n$1\r\nb\r\n:1\r\n");
        client_expect(d, "SELECT 0\r\nGET strong\r\nFLUSHALL\r\nGET strong\r\nSELECT 2\r\nDBSIZE",
                      "+OK\r\n$1\r\n1\r\n+OK\r\n$-1\r\n+OK\r\n:0\r\n");
        until_gone(before);
        client_free(c);
        client_free(d);
    }
    rig_end(&rig);
}

/* A replica that is unaware of a flush forms no write quorum with one that knows of it. The write
 * completes once the first replica learns of the flush. */
static void test_flush_unheard(void **state)
{
    rig_start_quorum(&rig, 42, 3);
    struct client *c = client_in_quorum(&rig, 1), *d = client_in_quorum(&rig, 3);
    client_expect(c, "SET a old", "+OK\r\n");
    deaf = 1u << 3;
    buffer_clear(&c->out);
    client_send(c, "FLUSHDB\r\n", 9);
    rig_run(&rig, 1000000);
    assert_int_equal(c->out.len, 0); /* FLUSHDB waits for node 3, which is up but unaware */
    buffer_clear(&d->out);
    client_send(d, "SET a new\r\n", 11);
    rig_run(&rig, 500000);
    assert_int_equal(d->out.len, 0);
    deaf = 0;
    hear();
    rig_run(&rig, 1000000);
    assert_true(slice_equal(buffer_slice(&c->out), slice_str("+OK\r\n")));
    assert_true(slice_equal(buffer_slice(&d->out), slice_str("+OK\r\n")));
    client_expect(c, "GET a\r\nDBSIZE", "$3\r\nnew\r\n:1\r\n");
    client_free(c);
    client_free(d);
    rig_end(&rig);
}

/* A replica that was down during the flush revives no key. */
static void test_flush_away(void **state)
{
    static const enum process_death deaths[] = {PROCESS_KILL, PROCESS_POWERCUT};
    for (unsigned n = 0; n < ARRAY_SIZE(deaths); n++) {
        rig_start_quorum(&rig, 43 + n, 3);
        struct client *c = client_in_quorum(&rig, 1);
        uint32_t before = incarnation();
        client_expect(c, "MSET a 1 b 2 c 3 d 4 e 5 f 6", "+OK\r\n");
        rig_run(&rig, 1000000);
        process_die(rig.p[3], deaths[n]);
        rig.dead = 1u << 3;
        hear();
        client_expect(c, "FLUSHDB\r\nSET b 3\r\nDBSIZE", "+OK\r\n+OK\r\n:1\r\n");
        rig.dead = 0;
        /* node 3 has its state from before the flush */
        assert_int_equal(process_start(rig.p[3]), 0);
        rig_run(&rig, 3000000);
        deaf = 0;
        hear();
        rig_run(&rig, 3000000);
        for (unsigned i = 1; i <= 3; i++) {
            struct client *d = client_in_quorum(&rig, i);
            client_expect(d, "DBSIZE\r\nAT all GET a\r\nGET b", ":1\r\n$-1\r\n$1\r\n3\r\n");
            client_free(d);
        }
        until_gone(before);
        client_free(c);
        rig_end(&rig);
    }
}

static void test_drop(void **state)
{
    rig_start_quorum(&rig, 47, 3);
    struct client *c = client_in_quorum(&rig, 1);
    const struct cluster_keyspace *k = cluster_state_keyspace(rig.state, slice_str("2"));
    uint32_t before = k->incarnation;
    client_expect(c, "MSET a 1 b 2 c 3 d 4 e 5 f 6", "+OK\r\n");
    assert_true(rows_of(1, before) > 0);
    rig_obey(&rig,
             &(struct cluster_command){.code = CLUSTER_KEYSPACE_DROP,
                                       .keyspace_drop = {.keyspace = k->id, .epoch = k->epoch}});
    hear();
    until_gone(before);
    client_free(c);
    rig_end(&rig);
}

static bool in_doubt(unsigned node)
{
    struct quorum *q = quorums_find(host_of(&rig, node)->on.groups, slot_place(1, 0, PARTITIONS));
    struct replica_status status;
    replica_status(quorum_replica(q), &status);
    return !status.sure;
}

/* An owner that may have lost writes in a power cut can still confirm a flush. */
static void test_flush_in_doubt(void **state)
{
    rig_start_quorum(&rig, 48, 3);
    struct client *c = client_in_quorum(&rig, 1);
    client_expect(c, "MSET a 1 b 2 c 3 d 4 e 5 f 6", "+OK\r\n");
    rig_run(&rig, 1000000);
    process_die(rig.p[3], PROCESS_KILL);
    process_die(rig.p[2], PROCESS_POWERCUT);
    assert_int_equal(process_start(rig.p[2]), 0);
    rig.dead = 1u << 3;
    hear();
    rig_run(&rig, 3000000);
    assert_true(in_doubt(2)); /* node 2 waits for node 3 */
    client_expect(c, "FLUSHDB", "+OK\r\n");
    assert_true(in_doubt(2));
    client_free(c);
    rig.dead = 0;
    rig_end(&rig);
}

/* A flush is decided even if too few owners confirm it, and the reply says so. */
static void test_flush_unconfirmed(void **state)
{
    rig.quorum = 3;
    rig_start(&rig, 45, 5, 5);
    rig_leaders(&rig);
    struct client *c = client_in_quorum(&rig, 1);
    client_expect(c, "MSET a 1 b 2 c 3 d 4 e 5 f 6", "+OK\r\n");
    process_die(rig.p[4], PROCESS_KILL);
    process_die(rig.p[5], PROCESS_KILL);
    assert_true(begins(client_ask(c, "FLUSHDB", 20), "-UNCERTAIN the flush is decided"));
    assert_int_equal(process_start(rig.p[4]), 0);
    assert_int_equal(process_start(rig.p[5]), 0);
    rig_run(&rig, 1000000);
    client_expect(c, "DBSIZE\r\nFLUSHDB", ":0\r\n+OK\r\n");
    client_free(c);
    rig_end(&rig);
}

/* --- receipts, and reads of this node's replica --- */

static void test_receipt(void **state)
{
    rig_start_quorum(&rig, 46, 4);
    struct client *c = client_in_quorum(&rig, 1), *d = client_in_quorum(&rig, 4);
    client_ask(c, "AT all RECEIPT SET k v", 60);
    struct slice got = client_ask(c, "RECEIPT SET k v", 60);
    assert_true(begins(got, "*2\r\n+OK\r\n*12\r\n$9\r\npartition\r\n"));
    assert_true(ends(got, "$8\r\nreplicas\r\n:3\r\n$3\r\nhas\r\n:2\r\n"));
    got = client_ask(d, "CONSISTENCY all\r\nRECEIPT DEL k", 60);
    assert_true(ends(got, "$8\r\nreplicas\r\n:3\r\n$3\r\nhas\r\n:3\r\n"));
    client_expect(c, "SET k 5\r\nAT LOCAL GET k", "+OK\r\n$1\r\n5\r\n");
    assert_true(begins(client_ask(d, "AT LOCAL GET k", 10), "-NOREPLICA "));
    client_free(c);
    client_free(d);
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_scans),
        cmocka_unit_test(test_scans_with_one),
        cmocka_unit_test(test_scans_elsewhere),
        cmocka_unit_test(test_scans_elsewhere_without_reading),
        cmocka_unit_test(test_staleness),
        cmocka_unit_test(test_staleness_after_boot),
        cmocka_unit_test(test_flush),
        cmocka_unit_test(test_flush_unheard),
        cmocka_unit_test(test_flush_away),
        cmocka_unit_test(test_flush_unconfirmed),
        cmocka_unit_test(test_flush_in_doubt),
        cmocka_unit_test(test_receipt),
        cmocka_unit_test(test_drop),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
