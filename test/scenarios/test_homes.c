/* KEYSPACE ALTER ... PARTITIONS in a cluster: a concurrent write is either refused or stored in the
 * key's new partition. This program includes machine_bytes.c, so that a bug can be planted
 * there. */
#ifndef TORC_PLANTED
#define TORC_PLANTED
#endif

#include "machine/machine_bytes.c"
#include "obedient_log.h"

#define KEYS    "abcdefgh" /* one-letter keys in several partitions */
#define REFUSED "-" MACHINE_REHOMED_TEXT "\r\n"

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
    bool acknowledged = slice_equal(buffer_slice(&late->out), slice_str("+OK\r\n"));
    if (!acknowledged && !slice_equal(buffer_slice(&late->out), slice_str(REFUSED)))
        fail_msg("%s: %.*s", line, (int)late->out.len, (const char *)late->out.data);
    /* This reads the key's partition alone. GET would find a row of any partition in the same
     * table. */
    snprintf(line, sizeof(line), "CLUSTER COUNTKEYSINSLOT %u", slot_of(slice_make(&key, 1)));
    bool there = slice_equal(client_ask(admin, line, 4), slice_str(":1\r\n"));
    assert_true(acknowledged || !there);
    return acknowledged && !there;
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_late_writes),
        cmocka_unit_test(test_planted_bug_loses_writes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
