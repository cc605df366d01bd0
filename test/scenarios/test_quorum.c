/* A quorum keyspace as clients see it: any node serves commands, even while others are down. */
#include "reach_rig.h"

static void test_any_node(void **state)
{
    rig_start_quorum(&rig, 1, 4); /* the fourth has no replicas of strong keyspaces */
    struct client *c[4];
    for (unsigned i = 0; i < 4; i++) {
        c[i] = client_in_quorum(&rig, i + 1);
    }
    for (unsigned k = 0; k < 40; k++) {
        char set[64], get[64], value[32];
        snprintf(set, sizeof(set), "SET key%u v%u", k, k);
        snprintf(get, sizeof(get), "GET key%u", k);
        snprintf(value, sizeof(value), "$%u\r\nv%u\r\n", k < 10 ? 2 : 3, k);
        client_expect(c[k % 4], set, "+OK\r\n");
        for (unsigned i = 0; i < 4; i++)
            client_expect(c[i], get, value);
    }
    for (unsigned i = 0; i < 4; i++)
        client_free(c[i]);
    rig_end(&rig);
}

static void test_commands(void **state)
{
    rig_start_quorum(&rig, 2, 3);
    struct client *c = client_in_quorum(&rig, 1), *d = client_in_quorum(&rig, 2);
    client_expect(c, "SET a 5\r\nINCR a\r\nINCRBY a 10\r\nDECR a\r\nGET a",
                  "+OK\r\n:6\r\n:16\r\n:15\r\n$2\r\n15\r\n");
    client_expect(d, "INCR a\r\nGET a\r\nINCR b\r\nTTL a", ":16\r\n$2\r\n16\r\n:1\r\n:-1\r\n");
    client_expect(c, "GET a\r\nEXPIRE a 100\r\nTTL a\r\nEXPIRE none 100",
                  "$2\r\n16\r\n:1\r\n:100\r\n:0\r\n");
    client_expect(d, "TTL a\r\nPERSIST a\r\nTTL a\r\nGETEX a EX 50\r\nTTL a",
                  ":100\r\n:1\r\n:-1\r\n$2\r\n16\r\n:50\r\n");
    client_expect(c, "DEL a none\r\nGET a\r\nEXISTS a b\r\nDEL a", ":1\r\n$-1\r\n:1\r\n:0\r\n");
    client_expect(d, "GET a\r\nSET a x EX 10\r\nINCR a\r\nTTL a",
                  "$-1\r\n+OK\r\n-ERR value is not an integer or out of range\r\n:10\r\n");
    client_expect(c, "MGET a b none {b}c\r\nSTRLEN a",
                  "*4\r\n$1\r\nx\r\n$1\r\n1\r\n$-1\r\n$-1\r\n:1\r\n");
    rig_run(&rig, 11000000);
    client_expect(c, "GET a\r\nTTL a\r\nSET a 1", "$-1\r\n:-2\r\n+OK\r\n");
    client_free(c);
    client_free(d);
    rig_end(&rig);
}

static void test_more_commands(void **state)
{
    rig_start_quorum(&rig, 2, 3);
    struct client *c = client_in_quorum(&rig, 1), *d = client_in_quorum(&rig, 2);
    client_expect(c, "SETEX a 100 hello\r\nPSETEX b 100000 \"\\xff\\x01\"\r\nSET c 1",
                  "+OK\r\n+OK\r\n+OK\r\n");
    client_expect(d, "TTL a\r\nTOUCH a b none\r\nTYPE a\r\nGETRANGE a 1 3\r\nBITCOUNT b",
                  ":100\r\n:2\r\n+string\r\n$3\r\nell\r\n:9\r\n");
    client_expect(d, "GETBIT b 0\r\nGETBIT b 8\r\nBITPOS b 0", ":1\r\n:0\r\n:8\r\n");
    client_expect(c, "PEXPIRE c 50000\r\nTTL c\r\nEXPIREAT c 1\r\nGET c",
                  ":1\r\n:50\r\n:1\r\n$-1\r\n");
    client_expect(d, "UNLINK a b c\r\nEXISTS a b c", ":2\r\n:0\r\n");
    client_expect(c, "WAIT 1 0\r\nAT one WAIT 1 0\r\nAT all WAIT 1 0", ":1\r\n:0\r\n:2\r\n");
    client_free(c);
    client_free(d);
    rig_end(&rig);
}

/* There is no leader, so losing one node of three causes no pause. */
static void test_node_killed(void **state)
{
    rig_start_quorum(&rig, 3, 3);
    struct client *c = client_in_quorum(&rig, 1);
    client_expect(c, "SET a 1", "+OK\r\n");
    process_die(rig.p[2], PROCESS_KILL);
    uint64_t begin_us = world_now_us(rig.world);
    for (unsigned i = 0; i < 20; i++) {
        char set[32];
        snprintf(set, sizeof(set), "SET key%u x", i);
        client_expect(c, set, "+OK\r\n");
        client_expect(c, "GET a", "$1\r\n1\r\n");
    }
    assert_in_range(world_now_us(rig.world) - begin_us, 0, 40 * 50000);
    client_free(c);
    rig_end(&rig);
}

/* Returns whether all replicas have seen the same writes, and none suspects that it has lost
 * any. */
static bool level(void)
{
    for (unsigned p = 0; p < PARTITIONS; p++) {
        const struct dots *first = NULL;
        for (unsigned i = 1; i <= rig.count; i++) {
            struct host *h = host_of(&rig, i);
            struct quorum *q =
                h != NULL ? quorums_find(h->on.groups, slot_place(1, p, PARTITIONS)) : NULL;
            if (q == NULL || quorum_replica(q) == NULL)
                return false;
            struct replica_status status;
            replica_status(quorum_replica(q), &status);
            if (!status.sure)
                return false;
            const struct dots *seen = replica_seen(quorum_replica(q));
            first = first == NULL ? seen : first;
            if (!dots_cover(seen, first) || !dots_cover(first, seen))
                return false;
        }
    }
    return true;
}

static void until_level(unsigned seconds)
{
    for (unsigned n = 0; !level(); n++) {
        assert_true(n < seconds * 10);
        rig_run(&rig, 100000);
    }
}

static void write_some(struct client *c, unsigned from, unsigned to, const char *value)
{
    for (unsigned k = from; k < to; k++) {
        char set[64];
        snprintf(set, sizeof(set), "SET key%u %s", k, value);
        client_expect(c, set, "+OK\r\n");
    }
}

/* A node catches up automatically on missed writes and deletes, even if its log has lost its
 * tail. */
static void test_catches_up(void **state)
{
    static const enum process_death deaths[] = {PROCESS_KILL, PROCESS_POWERCUT, PROCESS_STOP};
    for (unsigned n = 0; n < ARRAY_SIZE(deaths); n++) {
        rig.often_flush = n == 1;
        rig_start_quorum(&rig, 4 + n, 3);
        struct client *c = client_in_quorum(&rig, 1);
        write_some(c, 0, 60, "old");
        until_level(10);
        process_die(rig.p[2], deaths[n]);
        write_some(c, 20, 40, "new");
        client_expect(c, "DEL key1 key2 key3", ":3\r\n");
        assert_int_equal(process_start(rig.p[2]), 0);
        until_level(20);
        process_die(rig.p[3], PROCESS_KILL);
        struct client *d = client_in_quorum(&rig, 2);
        client_expect(d, "GET key1\r\nGET key0\r\nGET key20\r\nGET key59",
                      "$-1\r\n$3\r\nold\r\n$3\r\nnew\r\n$3\r\nold\r\n");
        write_some(d, 100, 120, "more");
        client_free(c);
        client_free(d);
        rig_end(&rig);
    }
}

/* Returns the stamp up to which all replicas of these keys may purge tombstones. */
static uint64_t purged_to(const char *const keys[], unsigned count)
{
    uint64_t lowest = UINT64_MAX;
    for (unsigned k = 0; k < count; k++) {
        unsigned p = slot_partition(slot_of(slice_str(keys[k])), PARTITIONS);
        for (unsigned i = 1; i <= rig.count; i++) {
            struct host *h = host_of(&rig, i);
            struct replica_status status;
            if (h == NULL)
                return 0;
            replica_status(quorum_replica(quorums_find(h->on.groups, slot_place(1, p, PARTITIONS))),
                           &status);
            lowest = status.purge < lowest ? status.purge : lowest;
        }
    }
    return lowest;
}

static const struct replica *replica_at(unsigned node, const char *key)
{
    unsigned p = slot_partition(slot_of(slice_str(key)), PARTITIONS);
    return quorum_replica(
        quorums_find(host_of(&rig, node)->on.groups, slot_place(1, p, PARTITIONS)));
}

/* Marks the node as dead or alive in all views, as gossip would. */
static void heard_dead(unsigned node, bool dead)
{
    rig.dead = dead ? 1u << node : 0;
    for (unsigned i = 1; i <= rig.count; i++)
        if (host_of(&rig, i) != NULL)
            host_view(host_of(&rig, i));
}

/* Tombstones are purged only once all owners have them, so keys stay deleted when an owner returns.
 * While it is down, exactly one other owner reports that the purge waits for it. Both report how
 * many writes it lacks. */
static void test_deletes_forgotten(void **state)
{
    static const char *const keys[] = {"key0", "key1", "key2", "key3"};
    rig.often_flush = true;
    rig_start_quorum(&rig, 10, 3);
    struct client *c = client_in_quorum(&rig, 1);
    write_some(c, 0, 40, "x");
    until_level(10);
    rig_run(&rig, 3000000); /* let the owners exchange which writes they have */
    struct replica_status away;
    replica_status(replica_at(2, "key0"), &away);
    assert_int_equal(replica_missing(replica_at(1, "key0"), away.id), 0);
    process_die(rig.p[2], PROCESS_KILL);
    heard_dead(2, true);
    client_expect(c, "DEL key0 key1 key2 key3", ":4\r\n");
    uint64_t deleted = host_of(&rig, 1)->on.shard->quorum_clock.last;
    rig_run(&rig, 300 * UINT64_C(1000000));
    assert_int_equal(purged_to(keys, 4), 0);
    uint64_t says[] = {replica_purge_awaits(replica_at(1, "key0")),
                       replica_purge_awaits(replica_at(3, "key0"))};
    assert_true(says[0] + says[1] == away.id && (says[0] == 0 || says[1] == 0));
    assert_in_range(replica_missing(replica_at(1, "key0"), away.id), 1, 4);
    assert_in_range(replica_missing(replica_at(3, "key0"), away.id), 1, 4);
    assert_int_equal(process_start(rig.p[2]), 0);
    heard_dead(2, false);
    until_level(20);
    for (unsigned n = 0; purged_to(keys, 4) < deleted; n++) {
        assert_true(n < 400);
        rig_run(&rig, 1000000);
    }
    for (unsigned i = 1; i <= 3; i++) {
        assert_int_equal(replica_purge_awaits(replica_at(i, "key0")), 0);
        struct client *d = client_in_quorum(&rig, i);
        client_expect(d, "GET key0\r\nGET key3\r\nGET key4", "$-1\r\n$-1\r\n$1\r\nx\r\n");
        client_expect(d, "INCR key0\r\nDEL key0", ":1\r\n:1\r\n");
        client_free(d);
    }
    client_free(c);
    rig_end(&rig);
}

/* One full disk blocks no write. With two of three full, deletes are the only writes accepted. */
static void test_disks_full(void **state)
{
    static const char refused[] =
        "-DISKFULL no space left for writes; reads go on, and writes resume when there is free "
        "space: deletes free some, and so do expired keys after ten minutes, unless a snapshot "
        "holds them\r\n";
    rig_start_quorum(&rig, 5, 3);
    for (unsigned full = 0; full <= 3; full++) {
        rig.disk_short = (1u << (full + 1)) - 2; /* nodes 1 to `full` */
        for (unsigned i = 1; i <= 3; i++)
            host_view(host_of(&rig, i));
        rig_run(&rig, 10000);
        for (unsigned i = 1; i <= 3; i++) {
            struct client *c = client_in_quorum(&rig, i);
            client_expect(c, "SET k 1", full < 2 ? "+OK\r\n" : refused);
            client_expect(c, "GET k\r\nDEL k", full < 2 ? "$1\r\n1\r\n:1\r\n" : "$-1\r\n:0\r\n");
            client_free(c);
        }
    }
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_any_node),          cmocka_unit_test(test_commands),
        cmocka_unit_test(test_node_killed),       cmocka_unit_test(test_catches_up),
        cmocka_unit_test(test_deletes_forgotten), cmocka_unit_test(test_more_commands),
        cmocka_unit_test(test_disks_full),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
