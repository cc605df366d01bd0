/* FLUSHDB in a cluster: a decided flush takes effect in each partition, whichever node dies. */
#include "obedient_log.h"

/* The flush's coordinator has notified no group. The first request with the new incarnation, even a
 * read, closes the old incarnation to all writes. */
static void test_flush_untold(void **state)
{
    rig_start(&rig, 11, 4, 3);
    rig_leaders(&rig);
    struct client *knows = client_connect(&rig, 1), *late = client_connect(&rig, 2);
    client_expect(knows, "SET k 1\r\nSET j 1\r\nMGET k j",
                  "+OK\r\n+OK\r\n*2\r\n$1\r\n1\r\n$1\r\n1\r\n");
    rig_obey(&rig, &(struct cluster_command){.code = CLUSTER_KEYSPACE_FLUSH,
                                             .keyspace_flush = {.keyspace = 1}});
    client_expect(late, "GET k", "$1\r\n1\r\n");
    host_view(host_of(&rig, 1));
    client_expect(knows, "GET k\r\nINCR j", "$-1\r\n:1\r\n");
    for (unsigned n = 0; n < 2; n++) {
        buffer_clear(&late->out);
        const char *line = n == 0 ? "INCR k\r\nINCR j\r\n" : "GET k\r\nGET j\r\n";
        client_send(late, line, strlen(line));
        rig_run(&rig, 300000);
        assert_int_equal(late->out.len, 0);
        host_view(host_of(&rig, 2));
        rig_run(&rig, 300000);
        const char *want = n == 0 ? ":1\r\n:2\r\n" : "$-1\r\n$-1\r\n";
        assert_true(slice_equal(buffer_slice(&late->out), slice_str(want)));
        rig_obey(&rig, &(struct cluster_command){.code = CLUSTER_KEYSPACE_FLUSH,
                                                 .keyspace_flush = {.keyspace = 1}});
        host_view(host_of(&rig, 1));
        client_expect(knows, n == 0 ? "GET j\r\nSET k x" : "GET j\r\nGET k",
                      n == 0 ? "$-1\r\n+OK\r\n" : "$-1\r\n$-1\r\n");
        client_expect(knows, "DEL k", n == 0 ? ":1\r\n" : ":0\r\n");
    }
    client_free(knows);
    client_free(late);
    rig_end(&rig);
}

/* A leader dies while it is being notified of the flush. Its successor is notified instead. */
static void test_flush_leader_dies(void **state)
{
    rig_start(&rig, 16, 4, 3);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 4);
    for (unsigned step = 0; step < 24; step++) {
        unsigned dying = leader_of(&rig, step % PARTITIONS);
        client_expect(c, "MSET a 1 b 1 c 1 d 1 e 1 f 1", "+OK\r\n");
        buffer_clear(&c->out);
        client_send(c, "FLUSHDB\r\n", 9);
        rig_run(&rig, 150 * step);
        process_die(rig.p[dying], PROCESS_KILL);
        for (unsigned n = 0; n < 6000 && c->out.len == 0; n++)
            rig_run(&rig, 1000);
        if (!slice_equal(buffer_slice(&c->out), slice_str("+OK\r\n")))
            fail_msg("step %u: %.*s", step, (int)c->out.len, (const char *)c->out.data);
        client_expect(c, "DBSIZE", ":0\r\n");
        assert_int_equal(process_start(rig.p[dying]), 0);
        rig_leaders(&rig);
    }
    client_free(c);
    rig_end(&rig);
}

/* A flush that the cluster log has committed is never reported as not done. */
static void test_flush_unconfirmed(void **state)
{
    static const char uncertain[] = "-UNCERTAIN the flush is decided";
    rig_start(&rig, 15, 4, 3);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 4);
    client_expect(c, "SET k 1\r\nFLUSHDB\r\nGET k\r\nSET k 1", "+OK\r\n+OK\r\n$-1\r\n+OK\r\n");
    process_die(rig.p[1], PROCESS_KILL);
    process_die(rig.p[2], PROCESS_KILL);
    struct slice got = client_ask(c, "FLUSHDB", sizeof(uncertain));
    assert_true(got.len > sizeof(uncertain));
    assert_memory_equal(got.data, uncertain, sizeof(uncertain) - 1);
    assert_int_equal(process_start(rig.p[1]), 0);
    rig_leaders(&rig);
    client_expect(c, "GET k\r\nDBSIZE", "$-1\r\n:0\r\n");
    client_free(c);
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_flush_untold),
        cmocka_unit_test(test_flush_leader_dies),
        cmocka_unit_test(test_flush_unconfirmed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
