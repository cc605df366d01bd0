/* AT LOCAL, which reads the node's own replica, and RECEIPT, which reports how many replicas have a
 * write. */
#include "reach_rig.h"

static void test_local_and_receipts(void **state)
{
    rig_start(&rig, 12, 4, 3);
    rig_leaders(&rig);
    struct key key = key_make(slice_str("k"), 0, PARTITIONS, 5);
    unsigned leader = leader_of(&rig, key.partition), follower = leader % 3 + 1;
    struct client *c = client_connect(&rig, 4), *f = client_connect(&rig, follower);
    char want[256];
    /* An error reply gets a receipt too, and the next reply follows intact. */
    struct slice error = client_ask(c, "SET k abc\r\nRECEIPT INCR k\r\nPING", 180);
    static const char begin[] = "+OK\r\n*2\r\n-ERR value is not an integer or out of range\r\n";
    static const char end[] = ":3\r\n+PONG\r\n";
    assert_true(error.len > sizeof(begin) + sizeof(end));
    assert_memory_equal(error.data, begin, sizeof(begin) - 1);
    assert_memory_equal(error.data + error.len - (sizeof(end) - 1), end, sizeof(end) - 1);
    struct client *owner = client_connect(&rig, 1);
    client_expect(owner, "AT LOCAL GETRANGE k a b\r\nPING",
                  "-ERR value is not an integer or out of range\r\n+PONG\r\n");
    client_free(owner);
    struct slice got = client_ask(c, "RECEIPT SET k v", 90);
    snprintf(want, sizeof(want),
             "*2\r\n+OK\r\n*10\r\n$9\r\npartition\r\n:%u\r\n$5\r\nindex\r\n:", key.partition);
    assert_memory_equal(got.data, want, strlen(want));
    buffer_append_u8(&c->out, 0);
    const char *synced = strstr((const char *)c->out.data, "$6\r\nsynced\r\n:");
    assert_non_null(synced);
    assert_true(synced[13] == '2' || synced[13] == '3');
    assert_non_null(strstr(synced, "$8\r\nreplicas\r\n:3\r\n"));
    rig_run(&rig, 100000);
    client_expect(f, "AT local GET k", "$1\r\nv\r\n");
    got = client_ask(f, "AT LOCAL MAXSTALE 1000 STALENESS STRLEN k\r\nAT local GET nothing", 17);
    assert_memory_equal(got.data, "*2\r\n:1\r\n:", 9);
    assert_true(strtoul((const char *)got.data + 9, NULL, 10) < 200);
    assert_memory_equal(got.data + got.len - 5, "$-1\r\n", 5);
    client_expect(c, "AT local GET k",
                  "-NOREPLICA this node has no replica of the key's partition\r\n");
    client_expect(c,
                  "AT nobody GET k\r\nAT local SET k 1\r\nAT local GET\r\nRECEIPT GET k\r\n"
                  "AT local MAXSTALE x GET k\r\nAT local MGET a b c d e",
                  "-ERR AT is followed by LOCAL or a level: one, two, quorum or all\r\n"
                  "-ERR at takes a command that reads keys\r\n"
                  "-ERR wrong number of arguments for 'at' command\r\n"
                  "-ERR receipt takes a command that writes keys\r\n"
                  "-ERR MAXSTALE is a number of milliseconds\r\n"
                  "-CROSSPARTITION at takes keys of one partition and database\r\n");
    for (unsigned i = 1; i <= 4; i++) { /* an isolated follower soon reports that it is stale */
        if (i == follower)
            continue;
        net_block(rig.net, follower, i);
        net_block(rig.net, i, follower);
    }
    client_expect(c, "SET k new", "+OK\r\n");
    rig_run(&rig, 1000000);
    client_expect(f, "AT local GET k", "$1\r\nv\r\n");
    got = client_ask(f, "AT local MAXSTALE 500 GET k", 30);
    assert_memory_equal(got.data, "-STALE this replica may be ", 27);
    net_heal(rig.net);
    rig_run(&rig, 1000000);
    client_expect(f, "AT local MAXSTALE 500 GET k", "$3\r\nnew\r\n");
    client_free(c);
    client_free(f);
    rig_end(&rig);
}

/* A replica that replaces a lost one is empty at first. That must not read as "no such key". */
static void test_local_at_an_empty_replica(void **state)
{
    rig_start(&rig, 13, 3, 3);
    rig_leaders(&rig);
    struct key key = key_make(slice_str("k"), 0, PARTITIONS, 5);
    unsigned follower = leader_of(&rig, key.partition) % 3 + 1;
    struct client *c = client_connect(&rig, follower);
    client_expect(c, "SET k v", "+OK\r\n");
    rig_run(&rig, 100000);
    client_expect(c, "AT LOCAL GET k", "$1\r\nv\r\n");

    struct groups *gs = host_of(&rig, follower)->on.groups;
    assert_int_equal(groups_destroy(gs, key.partition), 0);
    int st = ST_AGAIN;
    for (unsigned n = 0; n < 100 && st == ST_AGAIN; n++) {
        st = groups_add(gs, key.partition, 7001, &(struct raft_config){0});
        process_ready(rig.p[follower]);
        rig_run(&rig, 50000);
    }
    assert_int_equal(st, 0);
    client_expect(c, "AT LOCAL GET k",
                  "-NOREPLICA this node has no replica of the key's partition\r\n");
    client_free(c);
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_local_and_receipts),
        cmocka_unit_test(test_local_at_an_empty_replica),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
