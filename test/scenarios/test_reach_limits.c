/* Commands and replies that are too long for a link or a client, and writes to full disks. */
#include "group/group_private.h"
#include "raft/raft_private.h"
#include "reach_rig.h"

/* A value that would clog the links between nodes is refused, whichever command creates it. */
static void test_long_commands(void **state)
{
    rig_start(&rig, 13, 4, 3);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 4);
    BUFFER_AUTO struct buffer set = {0}, append = {0};
    unsigned bytes = 700000;
    client_expect(c, "SETRANGE k 9000000 x\r\nCONFIG SET cluster-command-bytes-max 1mb",
                  "-ERR string exceeds maximum allowed size (value-bytes-max, "
                  "cluster-command-bytes-max)\r\n+OK\r\n");
    for (unsigned n = 0; n < 2; n++) { /* a long value, then one that is too long */
        buffer_clear(&set);
        buffer_printf(&set, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%u\r\n", bytes);
        memset(buffer_reserve(&set, bytes), 'v', bytes);
        set.len += bytes;
        buffer_append_u8(&set, 0);
        client_expect(c, (const char *)set.data,
                      n == 0 ? "+OK\r\n"
                             : "-ERR the command is longer than cluster-command-bytes-max "
                               "(1048576 bytes)\r\n");
        bytes = 1100000;
    }
    bytes = 700000;
    buffer_printf(&append, "*3\r\n$6\r\nAPPEND\r\n$1\r\nk\r\n$%u\r\n", bytes);
    memset(buffer_reserve(&append, bytes), 'v', bytes);
    append.len += bytes;
    buffer_append_u8(&append, 0);
    client_expect(c, (const char *)append.data,
                  "-ERR string exceeds maximum allowed size (value-bytes-max, "
                  "cluster-command-bytes-max)\r\n");
    client_expect(c, "STRLEN k", ":700000\r\n");
    client_free(c);
    rig_end(&rig);
}

/* Replies exceed the size limit of a message between nodes. An applied write is never reported as
 * refused, and long reads earlier in its pipeline don't make it fail. */
static void test_long_replies(void **state)
{
    rig_start(&rig, 14, 4, 3);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 4);
    BUFFER_AUTO struct buffer line = {0};
    static const char grown[] = "\r\n:1\r\n", uncertain[] = "-UNCERTAIN ";
    client_expect(c, "SETRANGE {t}k 7999999 x", ":8000000\r\n");
    for (unsigned n = 0; n < 12; n++)
        buffer_append_str(&line, "GET {t}k\r\n");
    buffer_append_str(&line, "INCR {t}n");
    buffer_append_u8(&line, 0);
    struct slice got = client_ask(c, (const char *)line.data, 12 * 8000000);
    assert_true(got.len > sizeof(grown));
    if (memcmp(got.data + got.len - 6, grown, 6) != 0)
        print_error("%.*s\n", 120, (const char *)got.data + got.len - 120);
    assert_memory_equal(got.data + got.len - 6, grown, 6);
    buffer_clear(&line);
    buffer_append_str(&line, "MULTI\r\nINCR {t}n\r\n");
    for (unsigned n = 0; n < 12; n++)
        buffer_append_str(&line, "GET {t}k\r\n");
    buffer_append_str(&line, "EXEC");
    buffer_append_u8(&line, 0);
    size_t queued = strlen("+OK\r\n") + 13 * strlen("+QUEUED\r\n");
    got = client_ask(c, (const char *)line.data, queued + 20);
    assert_true(got.len > queued + sizeof(uncertain));
    assert_memory_equal(got.data + queued, uncertain, sizeof(uncertain) - 1);
    client_expect(c, "GET {t}n", "$1\r\n2\r\n");
    client_free(c);
    rig_end(&rig);
}

/* A reply that would exceed client-output-buffer-limit closes the connection. It is never just
 * omitted from a pipeline, even if this shard produced it while other replies are pending. */
static void test_output_limit(void **state)
{
    rig_start(&rig, 15, 1, 1);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 1);
    client_expect(c, "SETRANGE k 59999 x", ":60000\r\n");
    client_expect(c, "CONFIG SET client-output-buffer-limit \"normal 100000 0 0\"", "+OK\r\n");
    struct slice got = client_ask(c, "SET a 1\r\nGET k\r\nGET k\r\nPING", 1);
    assert_int_equal(got.len, 0);
    assert_int_equal(session_state(c->session), SESSION_CLOSING);
    client_free(c);
    rig_end(&rig);
}

static void disks_short(unsigned nodes)
{
    rig.disk_short = nodes;
    rig_views(&rig);
    rig_run(&rig, 10000);
}

/* One full disk blocks no write. With two of three full, deletes are the only writes accepted, also
 * across partitions. */
static void test_disks_short(void **state)
{
    static const char refused[] =
        "-DISKFULL no space left for writes; reads go on, and writes resume when there is free "
        "space: deletes free some, and so do expired keys after ten minutes, unless a snapshot "
        "holds them\r\n";
    rig_start(&rig, 23, 3, 3);
    rig_leaders(&rig);
    for (unsigned i = 1; i <= 3; i++) {
        struct client *c = client_connect(&rig, i);
        disks_short(1 << 2);
        client_expect(c, "MSET a 1 b 2 c 3 d 4 e 5\r\nSET a 1", "+OK\r\n+OK\r\n");
        disks_short(1 << 2 | 1 << 3);
        static const char *const sets[] = {"SET a 7", "SET b 7", "SET c 7", "SET d 7", "SET e 7"};
        for (unsigned k = 0; k < ARRAY_SIZE(sets); k++)
            client_expect(c, sets[k], refused);
        client_expect(c, "MSET a 1 b 2 c 3 d 4 e 5", refused);
        client_expect(c, "GET a\r\nDEL a\r\nGETDEL b\r\nDEL b c d",
                      "$1\r\n1\r\n:1\r\n$1\r\n2\r\n:2\r\n");
        client_expect(c, "MULTI\r\nDEL e\r\nEXEC", "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n");
        disks_short(0);
        client_expect(c, "MSET a 1 b 2 c 3 d 4 e 5", "+OK\r\n");
        client_free(c);
    }
    rig_end(&rig);
}

static void send_and_run(struct client *c, const char *text)
{
    client_send(c, text, strlen(text));
    rig_run(&rig, 100000);
}

/* Large requests are read one at a time and in order. A served or closed client lets the next in.
 */
static void test_large_requests_queue(void **state)
{
    rig_start(&rig, 15, 3, 3);
    rig_leaders(&rig);
    struct large *large = &host_of(&rig, 1)->on.node->large;
    struct client *c[4];
    char value[103];
    snprintf(value, sizeof(value), "%0100d\r\n", 0);
    large->above_bytes = 100;
    for (unsigned i = 0; i < 4; i++)
        c[i] = client_connect(&rig, 1);
    for (unsigned i = 0; i < 3; i++)
        send_and_run(c[i], "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$100\r\n");
    client_expect(c[3], "SET small 1", "+OK\r\n");
    assert_int_equal(session_state(c[1]->session), SESSION_BLOCKED);
    client_expect(c[0], value, "+OK\r\n");
    rig_run(&rig, 100000);
    assert_int_equal(session_state(c[1]->session), SESSION_IDLE);
    assert_int_equal(session_state(c[2]->session), SESSION_BLOCKED);
    client_free(c[1]);
    rig_run(&rig, 100000);
    client_expect(c[2], value, "+OK\r\n");
    assert_false(large->request.taken);
    client_free(c[0]);
    client_free(c[2]);
    client_free(c[3]);
    rig_end(&rig);
}

static void test_paused_request_keeps_the_slot(void **state)
{
    rig_start(&rig, 17, 3, 3);
    rig_leaders(&rig);
    struct large *large = &host_of(&rig, 1)->on.node->large;
    struct client *c = client_connect(&rig, 1), *admin = client_connect(&rig, 1);
    char value[103];
    snprintf(value, sizeof(value), "%0100d\r\n", 0);
    large->above_bytes = 100;
    client_expect(admin, "CLIENT PAUSE 1000 WRITE", "+OK\r\n");
    send_and_run(c, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$100\r\n");
    send_and_run(c, value);
    for (unsigned n = 0; n < 50000 && c->out.len == 0; n++) {
        assert_true(large->request.taken || session_output_pending(c->session) > 0);
        rig_run(&rig, 100);
    }
    assert_true(slice_equal(buffer_slice(&c->out), slice_str("+OK\r\n")));
    assert_false(large->request.taken);
    client_free(c);
    client_free(admin);
    rig_end(&rig);
}

/* Large entries wait for their node's slot, also those of short scripts, and take effect once.
 * Only the later requests of their own connections wait with them. */
static void test_large_entries_queue(void **state)
{
    rig_start(&rig, 16, 3, 3);
    rig_leaders(&rig);
    struct client *plain = client_connect(&rig, 1), *script = client_connect(&rig, 2);
    char append[1100];
    snprintf(append, sizeof(append), "APPEND {t}a %01000d\r\n", 0);
    for (unsigned i = 1; i <= 3; i++) {
        host_of(&rig, i)->on.node->large.above_bytes = 500;
        assert_true(large_slot_take(&host_of(&rig, i)->on.node->large.entry, 0, 0));
    }
    send_and_run(script, "EVAL \"return redis.call('APPEND', KEYS[1], ('x'):rep(1000))\" 1 {t}b\r\n"
                         "EVAL \"return redis.call('INCR', KEYS[1])\" 1 {t}n\r\n");
    client_expect(plain, "EVAL \"return redis.call('INCR', KEYS[1])\" 1 {t}n", ":1\r\n");
    client_expect(plain, "SET {t}small 1", "+OK\r\n");
    buffer_clear(&plain->out);
    send_and_run(plain, append);
    assert_int_equal(plain->out.len + script->out.len, 0);
    for (unsigned i = 1; i <= 3; i++)
        large_slot_give(&host_of(&rig, i)->on.node->large.entry);
    rig_run(&rig, 500000);
    assert_true(slice_equal(buffer_slice(&plain->out), slice_str(":1000\r\n")));
    assert_true(slice_equal(buffer_slice(&script->out), slice_str(":1000\r\n:2\r\n")));
    for (unsigned i = 1; i <= 3; i++)
        assert_false(host_of(&rig, i)->on.node->large.entry.taken);
    client_free(plain);
    client_free(script);
    rig_end(&rig);
}

/* A lane that waits for room in the log gets it before a later plain write. Reads need none. */
static void test_lane_awaits_room(void **state)
{
    rig_start(&rig, 18, 3, 3);
    rig_leaders(&rig);
    unsigned partition = key_make(slice_str("k"), 0, PARTITIONS, 0).partition;
    unsigned leader = leader_of(&rig, partition);
    struct client *plain = client_connect(&rig, leader), *script = client_connect(&rig, leader);
    struct raft *raft = groups_find(host_of(&rig, leader)->on.groups, partition)->raft;
    const struct raft_limits *usual = raft->limits;
    struct raft_limits full = *usual;
    full.uncommitted_bytes_max = 0;
    client_expect(plain, "INCR k", ":1\r\n");
    raft->limits = &full;
    client_expect(plain, "EVAL_RO \"return redis.call('GET', KEYS[1])\" 1 k", "$1\r\n1\r\n");
    send_and_run(script, "EVAL \"return redis.call('INCR', KEYS[1])\" 1 k\r\n");
    raft->limits = usual;
    client_expect(plain, "INCR k", ":3\r\n");
    client_free(plain);
    client_free(script);
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_long_commands),
        cmocka_unit_test(test_long_replies),
        cmocka_unit_test(test_output_limit),
        cmocka_unit_test(test_disks_short),
        cmocka_unit_test(test_large_requests_queue),
        cmocka_unit_test(test_large_entries_queue),
        cmocka_unit_test(test_paused_request_keeps_the_slot),
        cmocka_unit_test(test_lane_awaits_room),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
