/* Writes that lost against a concurrent write. Every node lists them, within limits of size and
 * age, and they are deleted with their keyspace. */
#include "reach_rig.h"

#define MANY     1200
#define APART_US 2000000
#define LATER_US 500000 /* more than the skew between the nodes' stamps */
#define LEVEL_US 6000000

static void set(const char *name, const char *value)
{
    struct cluster_command c = {
        .code = CLUSTER_SET,
        .set = {.name = slice_str(name), .present = 1, .value = slice_str(value)}};
    rig_obey(&rig, &c);
    for (unsigned i = 1; i <= rig.count; i++)
        host_view(host_of(&rig, i));
}

static void cut_off(unsigned node)
{
    for (unsigned i = 1; i <= rig.count; i++) {
        if (i == node)
            continue;
        net_block(rig.net, node, i);
        net_block(rig.net, i, node);
    }
}

/* Sends the command, and counts the occurrences of `text` in its reply. */
static unsigned says(struct client *c, const char *command, const char *text)
{
    unsigned count = 0;
    client_ask(c, command, 4);
    rig_run(&rig, 100000);
    struct slice got = buffer_slice(&c->out);
    for (size_t at = 0, len = strlen(text); at + len <= got.len; at++)
        count += memcmp(got.data + at, text, len) == 0;
    return count;
}

/* Isolates node 1, runs `first` there and `then` on node 2, and heals the network. */
static void apart(const char *first, const char *then)
{
    struct client *a = client_at_one(&rig, 1), *b = client_at_one(&rig, 2);
    cut_off(1);
    client_expect(a, first, "+OK\r\n");
    rig_run(&rig, LATER_US);
    client_expect(b, then, "+OK\r\n");
    rig_run(&rig, APART_US);
    net_heal(rig.net);
    rig_run(&rig, LEVEL_US);
    client_free(a);
    client_free(b);
}

/* Conflicts are listed even if the losing value is only on disk, and survive a restart. */
static void test_listed(void **state)
{
    for (unsigned flushes = 0; flushes < 2; flushes++) {
        rig.often_flush = flushes;
        rig_start_quorum(&rig, 51 + flushes, 4);
        struct client *c = client_at_one(&rig, 1);
        client_expect(c, "MSET cart none gone none mine none", "+OK\r\n");
        rig_run(&rig, APART_US);
        apart("MSET cart apples gone apples mine new", "MSET cart pears gone pears yours new");
        apart("SET gone again", "SET cart plums"); /* different keys, so no conflict */
        for (unsigned i = 1; i <= 4; i++) {
            struct client *d = client_at_one(&rig, i);
            assert_int_equal(says(d, "CONFLICTS", "$3\r\nkey\r\n"), 2);
            assert_int_equal(says(d, "CONFLICTS cart", "$5\r\nvalue\r\n$6\r\napples\r\n"), 1);
            assert_int_equal(says(d, "CONFLICTS mine", "*0\r\n"), 1);
            client_expect(d, "DBSIZE\r\nKEYS c*", ":4\r\n*1\r\n$4\r\ncart\r\n");
            client_free(d);
        }
        process_die(rig.p[2], PROCESS_KILL);
        assert_int_equal(process_start(rig.p[2]), 0);
        rig_run(&rig, LEVEL_US);
        struct client *d = client_at_one(&rig, 2);
        client_expect(d, "CONFLICTS RESTORE cart 1\r\nGET cart", "+OK\r\n$6\r\napples\r\n");
        client_free(d);
        client_free(c);
        rig_end(&rig);
    }
}

/* A delete that loses is listed as null, and restored as one. */
static void test_delete(void **state)
{
    rig_start_quorum(&rig, 61, 3);
    struct client *c = client_at_one(&rig, 1);
    client_expect(c, "MSET a 1 b 1", "+OK\r\n");
    rig_run(&rig, APART_US);
    struct client *d = client_at_one(&rig, 3);
    cut_off(3);
    client_expect(d, "DEL a b", ":2\r\n");
    rig_run(&rig, LATER_US);
    client_expect(c, "SET a 2\r\nDEL b", "+OK\r\n:1\r\n");
    rig_run(&rig, APART_US);
    net_heal(rig.net);
    rig_run(&rig, LEVEL_US);
    assert_int_equal(says(c, "CONFLICTS a", "$5\r\nvalue\r\n$-1\r\n"), 1);
    assert_int_equal(says(c, "CONFLICTS b", "*0\r\n"), 1); /* both sides deleted b */
    client_expect(c, "GET a\r\nCONFLICTS RESTORE a 1\r\nGET a", "$1\r\n2\r\n+OK\r\n$-1\r\n");
    client_free(c);
    client_free(d);
    rig_end(&rig);
}

/* Concurrent changes of counters and TTLs are merged, and are not conflicts. */
static void test_merged(void **state)
{
    rig_start_quorum(&rig, 62, 3);
    struct client *c = client_at_one(&rig, 1), *d = client_at_one(&rig, 2);
    client_expect(c, "MSET n 5 s session", "+OK\r\n");
    rig_run(&rig, APART_US);
    cut_off(1);
    client_expect(c, "INCR n\r\nEXPIRE s 100", ":6\r\n:1\r\n");
    client_expect(d, "INCR n\r\nEXPIRE s 200", ":6\r\n:1\r\n");
    rig_run(&rig, APART_US);
    net_heal(rig.net);
    rig_run(&rig, LEVEL_US);
    client_expect(c, "GET n\r\nCONFLICTS", "$1\r\n7\r\n*0\r\n");
    client_free(c);
    client_free(d);
    rig_end(&rig);
}

/* The key is written continuously, also while the split heals, so the winning value is always
 * recent. */
static void test_written_through_the_healing(void **state)
{
    for (unsigned flushes = 0; flushes < 2; flushes++) {
        rig.small_cache = flushes;
        rig_start_quorum(&rig, 66 + flushes, 3);
        struct client *c = client_in_quorum(&rig, 1), *d = client_at_one(&rig, 3);
        cut_off(3);
        client_expect(d, "SET cart apples", "+OK\r\n");
        if (flushes)
            shard_flush(host_of(&rig, 3)->on.shard);
        for (unsigned n = 0; n < 100; n++) {
            rig_run(&rig, 100000);
            if (n == 50)
                net_heal(rig.net);
            client_expect(c, "SET cart pears", "+OK\r\n");
        }
        assert_int_equal(says(c, "CONFLICTS cart", "$5\r\nvalue\r\n$6\r\napples\r\n"), 1);
        assert_int_equal(says(c, "CONFLICTS", "$3\r\nkey\r\n"), 1);
        client_free(c);
        client_free(d);
        rig_end(&rig);
    }
}

/* A returning node overwrites a value that it missed but a majority has. This is no conflict, since
 * its client could have read the value. */
static void test_overwritten_by_who_is_back(void **state)
{
    rig_start_quorum(&rig, 68, 3);
    struct client *c = client_in_quorum(&rig, 1), *d = client_in_quorum(&rig, 3);
    cut_off(3);
    client_expect(c, "SET cart apples", "+OK\r\n");
    rig_run(&rig, LEVEL_US);
    net_heal(rig.net);
    client_expect(d, "SET cart pears", "+OK\r\n");
    rig_run(&rig, LEVEL_US);
    client_expect(c, "GET cart\r\nCONFLICTS", "$5\r\npears\r\n*0\r\n");
    client_free(c);
    client_free(d);
    rig_end(&rig);
}

/* One side extends or removes the TTLs. On the other, the keys expire and are recreated as
 * counters. */
static void test_expired_on_one_side(void **state)
{
    rig_start_quorum(&rig, 69, 3);
    struct client *c = client_in_quorum(&rig, 1), *d = client_at_one(&rig, 3);
    client_expect(c, "AT all SET n 5 EX 3\r\nAT all SET s 5 EX 3", "+OK\r\n+OK\r\n");
    cut_off(3);
    client_expect(c, "EXPIRE n 1000\r\nINCRBY n 100\r\nSET s 100", ":1\r\n:105\r\n+OK\r\n");
    rig_run(&rig, 2 * APART_US);
    client_expect(d, "INCR n\r\nINCR s", ":1\r\n:1\r\n");
    rig_run(&rig, APART_US);
    net_heal(rig.net);
    rig_run(&rig, LEVEL_US);
    client_expect(c, "MGET n s", "*2\r\n$1\r\n1\r\n$1\r\n1\r\n");
    assert_int_equal(says(c, "CONFLICTS n", "$5\r\nvalue\r\n$3\r\n105\r\n"), 1);
    assert_int_equal(says(c, "CONFLICTS s", "$5\r\nvalue\r\n$3\r\n100\r\n"), 1);
    client_free(c);
    client_free(d);
    rig_end(&rig);
}

/* There are more conflicts than fit in one batch, and more than CONFLICTS shows. */
static void test_many(void **state)
{
    static char first[MANY * 12 + 10], then[MANY * 12 + 10];
    size_t len = (size_t)snprintf(first, sizeof(first), "MSET");
    for (unsigned n = 0; n < MANY; n++)
        len += (size_t)snprintf(first + len, sizeof(first) - len, " k%u a", n);
    memcpy(then, first, sizeof(then));
    for (char *at = then + 4; (at = strstr(at, " a")) != NULL;)
        at[1] = 'b';
    rig_start_quorum(&rig, 65, 3);
    apart(first, then);
    struct client *c = client_at_one(&rig, 2);
    assert_int_equal(says(c, "CONFLICTS", "$5\r\nvalue\r\n$1\r\na\r\n"), 1000);
    assert_int_equal(says(c, "CONFLICTS k1199", "$3\r\nkey\r\n"), 1);
    assert_int_equal(says(c, "CONFLICTS k1199", "$5\r\nk1199\r\n"), 1);
    client_free(c);
    rig_end(&rig);
}

static uint64_t dropped(void)
{
    uint64_t sum = 0;
    for (unsigned i = 1; i <= rig.count; i++)
        for (unsigned s = 0; s < host_of(&rig, i)->on.node->shards; s++)
            sum += host_of(&rig, i)->on.node->metrics[s].quorum_conflicts_dropped;
    return sum;
}

/* Conflicts beyond a partition's byte limit are counted but not stored. After a restart one more
 * may be stored, while the size of the existing ones is still being summed. */
static void test_limit(void **state)
{
    char value[600];
    memset(value, 'v', sizeof(value));
    rig_start_quorum(&rig, 63, 3);
    set("conflict-max-bytes", "1024");
    for (unsigned n = 0; n < 6; n++) {
        char first[sizeof(value) + 20], then[20];
        snprintf(first, sizeof(first), "SET {t}%u %.*s", n, (int)sizeof(value), value);
        snprintf(then, sizeof(then), "SET {t}%u new", n);
        apart(first, then);
        struct client *c = client_at_one(&rig, 3);
        assert_int_equal(says(c, "CONFLICTS", "$3\r\nkey\r\n"), n < 3 ? 1 : 2);
        client_free(c);
        if (n != 2)
            continue;
        assert_true(dropped() >= 2);
        for (unsigned i = 1; i <= 3; i++) {
            process_die(rig.p[i], PROCESS_KILL);
            assert_int_equal(process_start(rig.p[i]), 0);
        }
        rig_run(&rig, LEVEL_US);
    }
    rig_end(&rig);
}

static uint64_t purged_to(const char *key)
{
    unsigned p = slot_partition(slot_of(slice_str(key)), PARTITIONS);
    struct quorum *q = quorums_find(host_of(&rig, 3)->on.groups, slot_place(1, p, PARTITIONS));
    struct replica_status status;
    replica_status(quorum_replica(q), &status);
    return status.purge;
}

/* Expired conflicts are not shown. The purge floor passes them within ten minutes, so their rows
 * can be dropped even if no key is ever deleted. */
static void test_over(void **state)
{
    rig_start_quorum(&rig, 64, 3);
    set("conflict-keep", "10m");
    apart("SET a 1", "SET a 2");
    struct client *c = client_at_one(&rig, 1);
    assert_int_equal(says(c, "CONFLICTS", "$3\r\nkey\r\n"), 1);
    uint64_t over = hlc_stamp(host_of(&rig, 1)->on.shard->wall_ms + 600000, 0);
    rig_run(&rig, 600 * UINT64_C(1000000));
    assert_int_equal(says(c, "CONFLICTS", "*0\r\n"), 1);
    assert_true(purged_to("a") < over);
    rig_run(&rig, 610 * UINT64_C(1000000));
    assert_true(purged_to("a") >= over);
    client_free(c);
    rig_end(&rig);
}

/* A paused node receives one client's sequential writes in a burst. None of them counts as a
 * conflict, not even the first. */
static void test_paused(void **state)
{
    rig_start_quorum(&rig, 66, 3);
    struct client *c = client_at_one(&rig, 1);
    rig_run(&rig, APART_US);
    process_pause(rig.p[3], 3000000);
    for (unsigned n = 0; n < 50; n++) {
        char sets[64];
        snprintf(sets, sizeof(sets), "SET k%u %u\r\nSET k%u again", n % 10, n, n % 10);
        client_expect(c, sets, "+OK\r\n+OK\r\n");
    }
    rig_run(&rig, LEVEL_US);
    assert_int_equal(says(c, "CONFLICTS", "*0\r\n"), 1);
    client_free(c);
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_listed),
        cmocka_unit_test(test_delete),
        cmocka_unit_test(test_merged),
        cmocka_unit_test(test_written_through_the_healing),
        cmocka_unit_test(test_overwritten_by_who_is_back),
        cmocka_unit_test(test_expired_on_one_side),
        cmocka_unit_test(test_many),
        cmocka_unit_test(test_limit),
        cmocka_unit_test(test_over),
        cmocka_unit_test(test_paused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
