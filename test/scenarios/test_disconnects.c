/* A client disconnects at each step of a command that makes several changes to the cluster. Under
 * ASan this also checks that each step frees its work, and never touches the freed call. */
#include "obedient_log.h"

#define STEP_US   500 /* half the time that the mock log takes for a proposal */
#define STEPS_MAX 200

/* Disconnects after so many steps, in a new cluster. Returns whether the reply had come by then. */
static bool disconnect_after(const char *line, const char *reply, unsigned steps)
{
    rig_start(&rig, 21, 3, 3);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 1);
    client_send(c, line, strlen(line));
    client_send(c, "\r\n", 2);
    rig_run(&rig, (uint64_t)steps * STEP_US);
    bool replied = c->out.len > 0;
    if (replied && !slice_equal(buffer_slice(&c->out), slice_str(reply)))
        fail_msg("%s: %.*s", line, (int)c->out.len, (const char *)c->out.data);
    client_free(c);
    c = client_connect(&rig, 1);
    rig_run(&rig, 200000);
    assert_int_equal(c->out.len, 0);
    client_expect(c, "SET a 1", "+OK\r\n");
    client_free(c);
    rig_end(&rig);
    return replied;
}

static void disconnect_at_each_step(const char *line, const char *reply, unsigned proposals)
{
    unsigned steps = 1;
    while (!disconnect_after(line, reply, steps))
        assert_true(++steps < STEPS_MAX);
    assert_true(steps >= 2 * proposals);
}

static void test_keyspace(void **state)
{
    disconnect_at_each_step("KEYSPACE CREATE k DB 20 PARTITIONS 1 MAXSIZE 1gb ATOMIC yes",
                            "+OK\r\n", 3);
}

static void test_history(void **state)
{
    disconnect_at_each_step("KEYSPACE CREATE k HISTORY 60", "+OK\r\n", 3);
}

static void test_user(void **state)
{
    disconnect_at_each_step("ACL SETUSER app on nopass", "+OK\r\n", 2);
}

static void test_library(void **state)
{
    disconnect_at_each_step(
        "FUNCTION LOAD \"#!lua name=lib\\nredis.register_function('f', function() end)\"",
        "$3\r\nlib\r\n", 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_keyspace),
        cmocka_unit_test(test_history),
        cmocka_unit_test(test_user),
        cmocka_unit_test(test_library),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
