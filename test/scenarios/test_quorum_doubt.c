/* All nodes of a quorum keyspace lose power, and one does not return. Requests that need it fail at
 * once with an error that names it. Other requests are served. */
#include "reach_rig.h"

#define AT_ONCE_US 200000

static void expect_begin(struct client *c, const char *line, const char *with)
{
    uint64_t begin_us = world_now_us(rig.world);
    struct slice got = client_ask(c, line, strlen(with));
    if (got.len < strlen(with) || memcmp(got.data, with, strlen(with)) != 0)
        fail_msg("%s: %.*s, wanted %s", line, (int)got.len, (const char *)got.data, with);
    assert_in_range(world_now_us(rig.world) - begin_us, 0, AT_ONCE_US);
}

static bool has(struct slice text, const char *part)
{
    return memmem(text.data, text.len, part, strlen(part)) != NULL;
}

static void lose_power(void)
{
    rig_start_quorum(&rig, 61, 4); /* the fourth has no replicas */
    struct client *c = client_in_quorum(&rig, 1);
    client_expect(c, "MSET a 1 b 2 c 3 d 4 e 5 f 6", "+OK\r\n");
    rig_run(&rig, 3000000);
    client_free(c);
    for (unsigned i = 1; i <= 3; i++)
        process_die(rig.p[i], PROCESS_POWERCUT);
}

static void test_one_stays_away(void **state)
{
    lose_power();
    rig.dead = 1u << 3;
    for (unsigned i = 1; i <= 2; i++)
        assert_int_equal(process_start(rig.p[i]), 0);
    host_view(host_of(&rig, 4));
    rig_run(&rig, 3000000);
    static const unsigned nodes[] = {1, 2, 4};
    for (unsigned n = 0; n < ARRAY_SIZE(nodes); n++) {
        struct client *c = client_in_quorum(&rig, nodes[n]);
        static const char *const lines[] = {"GET a",  "MGET a b", "AT all GET a", "INCR a",
                                            "DBSIZE", "KEYS *",   "SCAN 0",       "RANGE a z"};
        for (size_t i = 0; i < ARRAY_SIZE(lines); i++) {
            expect_begin(c, lines[i], "-CLUSTERDOWN ");
            assert_true(has(buffer_slice(&c->out), " n3"));
        }
        expect_begin(
            c, "GET a",
            "-CLUSTERDOWN since a power cut or a flush 0 of 3 replicas are known to have every "
            "acknowledged write, 2 are needed: nothing was done. Waiting for n3. AT one "
            "reads what one replica has\r\n");
        expect_begin(c, "AT one GET a\r\nAT one DBSIZE\r\nAT one KEYS [ab]\r\nSET g 7\r\nDEL g",
                     "$1\r\n1\r\n:6\r\n*2\r\n$1\r\na\r\n$1\r\nb\r\n+OK\r\n:1\r\n");
        client_free(c);
    }
    rig.dead = 0;
    assert_int_equal(process_start(rig.p[3]), 0);
    for (unsigned i = 1; i <= 4; i++)
        host_view(host_of(&rig, i));
    rig_run(&rig, 3000000);
    struct client *c = client_in_quorum(&rig, 2);
    expect_begin(c, "GET a\r\nDBSIZE\r\nINCR a", "$1\r\n1\r\n:6\r\n:2\r\n");
    client_free(c);
    rig_end(&rig);
}

/* If all nodes return, requests right after the restart wait for them instead of failing. */
static void test_all_return(void **state)
{
    lose_power();
    for (unsigned i = 1; i <= 3; i++)
        assert_int_equal(process_start(rig.p[i]), 0);
    rig_run(&rig, 100000);
    struct client *c = client_in_quorum(&rig, 1);
    client_expect(c, "GET a\r\nDBSIZE\r\nINCR a", "$1\r\n1\r\n:6\r\n:2\r\n");
    client_free(c);
    rig_end(&rig);
}

/* Nodes 1 and 2 acknowledge a write. Node 1 may lose it in a power cut, and node 2 stays down. Node
 * 3 missed the write, so being in sync with node 1 proves nothing. */
static void test_level_with_one_in_doubt(void **state)
{
    rig_start_quorum(&rig, 62, 3);
    process_die(rig.p[3], PROCESS_KILL);
    struct client *c = client_in_quorum(&rig, 1);
    client_expect(c, "MSET a 1 b 2 c 3 d 4 e 5 f 6", "+OK\r\n");
    client_free(c);
    process_die(rig.p[1], PROCESS_POWERCUT);
    process_die(rig.p[2], PROCESS_KILL);
    rig.dead = 1u << 2;
    assert_int_equal(process_start(rig.p[1]), 0);
    assert_int_equal(process_start(rig.p[3]), 0);
    rig_run(&rig, 5000000);
    for (unsigned node = 1; node <= 3; node += 2) {
        c = client_in_quorum(&rig, node);
        expect_begin(c, "DBSIZE", "-CLUSTERDOWN ");
        expect_begin(c, "RANGE a z", "-CLUSTERDOWN ");
        assert_true(has(buffer_slice(&c->out), " n2"));
        client_free(c);
    }
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_one_stays_away),
        cmocka_unit_test(test_all_return),
        cmocka_unit_test(test_level_with_one_in_doubt),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
