/* KEYSPACE ALTER ... PARTITIONS in a cluster: a concurrent write is stored in the
 * key's new partition. This program includes machine_bytes.c, so that a bug can be planted
 * there. Scans and pipelines of a home at awkward moments follow. */
#ifndef TORC_PLANTED
#define TORC_PLANTED
#endif

#include "command/front_state.h"
#include "machine/machine_bytes.c"
#include "machine/machine_gate.h"
#include "obedient_log.h"

#define KEYS "abcdefgh" /* one-letter keys in several partitions */

static const char *const WRITES[] = {
    "SET %c 1",
    "MSET %c 1 {x}1 1 {y}1 1 {z}1 1",
    "EVAL \"return redis.call('SET', KEYS[1], 1)\" 1 %c",
    "EVAL \"return redis.call('SET', ARGV[1], 1)\" 0 %c",
};

/* Node 2 gets the write before it learns of the change. Returns whether the write was acknowledged
 * but is missing from the key's partition. */
static bool late_write_is_lost(struct client *admin, struct client *late, const char *partitions,
                               const char *write, char key)
{
    char line[96];
    deaf = 1 << 2;
    snprintf(line, sizeof(line), "KEYSPACE ALTER 0 PARTITIONS %s FLUSH", partitions);
    client_expect(admin, line, "+OK\r\n");
    buffer_clear(&late->out);
    client_send(late, line, (size_t)snprintf(line, sizeof(line), write, key));
    client_send(late, "\r\n", 2);
    rig_run(&rig, 100000);
    assert_int_equal(late->out.len, 0); /* the old incarnation is closed everywhere */
    deaf = 0;
    hear();
    rig_run(&rig, 300000);
    if (!slice_equal(buffer_slice(&late->out), slice_str("+OK\r\n")))
        fail_msg("%s: %.*s", line, (int)late->out.len, (const char *)late->out.data);
    /* This reads the key's partition alone. GET would find a row of any partition in the same
     * table. */
    snprintf(line, sizeof(line), "CLUSTER COUNTKEYSINSLOT %u", slot_of(slice_make(&key, 1)));
    return !slice_equal(client_ask(admin, line, 4), slice_str(":1\r\n"));
}

static unsigned late_writes_lost(const char *write)
{
    unsigned lost = 0;
    rig_start(&rig, 21, 4, 3);
    rig_leaders(&rig);
    struct client *admin = client_connect(&rig, 1), *late = client_connect(&rig, 2);
    for (unsigned i = 0; KEYS[i] != '\0'; i++)
        lost += late_write_is_lost(admin, late, i % 2 == 0 ? "1" : "ALL", write, KEYS[i]);
    client_free(admin);
    client_free(late);
    rig_end(&rig);
    return lost;
}

static void test_late_writes(void **state)
{
    for (unsigned i = 0; i < ARRAY_SIZE(WRITES); i++)
        assert_int_equal(late_writes_lost(WRITES[i]), 0);
}

static void test_planted_bug_loses_writes(void **state)
{
    planted_bug = PLANTED_home_change_ignored;
    unsigned lost = late_writes_lost(WRITES[0]);
    planted_bug = PLANTED_none;
    assert_true(lost > 0);
}

/* Gives database 0 a home, and returns a client of the node without replicas. */
static struct client *start_home(unsigned *ret_home)
{
    rig_start(&rig, 22, 4, 3);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 4);
    client_expect(c, "KEYSPACE ALTER 0 PARTITIONS 1 FLUSH", "+OK\r\n");
    *ret_home = slot_home_partition(cluster_state_place(rig.state, 0)->home);
    return c;
}

static void say(struct client *c, const char *lines)
{
    buffer_clear(&c->out);
    client_send(c, lines, strlen(lines));
}

static void expect_within(const struct client *c, const char *text)
{
    if (c->out.len == 0 || memmem(c->out.data, c->out.len, text, strlen(text)) == NULL)
        fail_msg("expected <%s> in <%.*s>", text, (int)c->out.len, (const char *)c->out.data);
}

/* A node that has not heard of the change asks the former home, and then all partitions. */
static void test_late_scans(void **state)
{
    static const char *const scans[][2] = {
        {"DBSIZE\r\n", ":4\r\n"}, {"KEYS *\r\n", "*4\r\n"}, {"SCAN 0\r\n", "\n0\r\n*4\r\n"}};
    for (unsigned i = 0, home; i < ARRAY_SIZE(scans); i++) {
        struct client *late = start_home(&home), *admin = client_connect(&rig, 1);
        deaf = 1 << 4;
        client_expect(admin, "KEYSPACE ALTER 0 PARTITIONS ALL FLUSH", "+OK\r\n");
        client_expect(admin, "MSET a 1 b 1 c 1 d 1", "+OK\r\n");
        say(late, scans[i][0]);
        rig_run(&rig, 100000);
        deaf = 0;
        hear();
        rig_run(&rig, 300000);
        expect_within(late, scans[i][1]);
        client_free(admin);
        client_free(late);
        rig_end(&rig);
    }
}

static bool has_locks(unsigned partition)
{
    struct machine_gate gate;
    struct group *g = groups_find(host_of(&rig, leader_of(&rig, partition))->on.groups, partition);
    return machine_gate_look(g, &gate) == 0 && gate.txns > 0;
}

/* A locked key may have been committed elsewhere already. */
static void test_listing_waits_for_locks(void **state)
{
    unsigned home;
    struct client *mover = start_home(&home), *lister = client_connect(&rig, 1);
    client_expect(mover, "SELECT 1\r\nSET a 1", "+OK\r\n+OK\r\n");
    say(mover, "MOVE a 0\r\n");
    for (unsigned n = 0; n < 10000 && !has_locks(home); n++)
        rig_run(&rig, 10);
    assert_true(has_locks(home));
    process_pause(rig.p[4], 200000);
    client_expect(lister, "EVAL \"return redis.call('KEYS', '*')\" 0", "*1\r\n$1\r\na\r\n");
    client_free(mover);
    client_free(lister);
    rig_end(&rig);
}

/* Keys that are written while the script waits expire in every millisecond. */
static void test_listing_among_expiring_keys(void **state)
{
    unsigned home;
    rig.sync_mean_us = 10000;
    struct client *lister = start_home(&home), *writers[64];
    unsigned leader = leader_of(&rig, home);
    for (unsigned i = 0; i < ARRAY_SIZE(writers); i++)
        writers[i] = client_connect(&rig, leader);
    for (unsigned ms = 0; ms < 400; ms++) {
        char line[64];
        for (unsigned ttl = 1; ttl < 64; ttl += 8) {
            snprintf(line, sizeof(line), "SET k:%u:%u 1 PX %u\r\n", ms, ttl, ttl);
            say(writers[ms % ARRAY_SIZE(writers)], line);
        }
        if (ms == 100)
            say(lister, "EVAL \"return #redis.call('KEYS', 'k:*') > 0\" 1 unused\r\n");
        rig_run(&rig, 1000);
    }
    expect_within(lister, ":1\r\n");
    assert_int_equal(host_of(&rig, leader)->front->stats[command_find(slice_str("keys"))->id].calls,
                     2);
    for (unsigned i = 0; i < ARRAY_SIZE(writers); i++)
        client_free(writers[i]);
    client_free(lister);
    rig_end(&rig);
}

/* The leader is cut off with the large write in its log, while the push still waits for that.
 * It catches up by a snapshot, and so never learns what became of the write. */
static void test_push_needs_its_write(void **state)
{
    unsigned home;
    struct client *other = start_home(&home);
    unsigned leader = leader_of(&rig, home);
    struct client *c = client_connect(&rig, leader);
    hear();
    for (unsigned i = 1; i <= rig.count; i++)
        if (i != leader) {
            net_block(rig.net, leader, i);
            net_block(rig.net, i, leader);
        }
    say(c, "SETRANGE job 2000000 x\r\nLPUSH queue job\r\n");
    rig_run(&rig, 1000000);
    client_expect(other, "EXISTS job", ":0\r\n"); /* finds the new leader */
    rig.often_flush = true;
    for (unsigned n = 0; n < 100; n++) {
        static char line[60100];
        snprintf(line, sizeof(line), "SET filler %060000u", n);
        client_expect(other, line, "+OK\r\n");
    }
    net_heal(rig.net);
    rig_run(&rig, 2000000);
    expect_within(c, "-TRYAGAIN an earlier write");
    client_expect(other, "EXISTS job queue", ":0\r\n");
    client_free(c);
    client_free(other);
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_late_writes),
        cmocka_unit_test(test_planted_bug_loses_writes),
        cmocka_unit_test(test_late_scans),
        cmocka_unit_test(test_listing_waits_for_locks),
        cmocka_unit_test(test_listing_among_expiring_keys),
        cmocka_unit_test(test_push_needs_its_write),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
