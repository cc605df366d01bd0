/* Commands of a client that has closed its connection: refused after a stall of the node, and
 * carried out otherwise. */
#include "handlers/fake_fixture.h"

#include "cluster/view/cluster_view.h"
#include "command/abandoned.h"
#include "command/session_state.h"

#define TIMEOUT_US 5000000 /* cluster-timeout */
#define TURN_US    100000

static struct fake_client *leaver;
static uint64_t left_at_us; /* when `leaver` closed its connection; 0: still open */

static uint64_t left_us(void *host)
{
    return left_at_us != 0 ? node->mono_us - left_at_us : 0;
}

static void connect_leaver(void)
{
    static struct session_host_ops ops;
    ops = fake_host_ops;
    ops.left_us = left_us;
    leaver = fake_connect(node, 0);
    leaver->session->ops = &ops;
}

static int begin(void **state)
{
    setup(state);
    left_at_us = 0;
    abandoned_heartbeat(node->group, node->mono_us);
    connect_leaver();
    fake_expect(leaver, "SET k first\r\n", "+OK\r\n");
    return 0;
}

static int end(void **state)
{
    fake_disconnect(leaver);
    return teardown(state);
}

/* Advances time while the shard keeps running turns. */
static void run_us(uint64_t us)
{
    for (; us > 0; us -= TURN_US) {
        fake_sleep(leaver, TURN_US);
        abandoned_heartbeat(node->group, node->mono_us);
    }
}

/* Time passes without a turn of the shard, while the other threads run. */
static void leave_while_busy(uint64_t us)
{
    left_at_us = node->mono_us;
    for (; us > 0; us -= TURN_US) {
        node->mono_us += TURN_US;
        abandoned_heartbeat(node->group, node->mono_us);
    }
}

static void set_clustered(bool clustered)
{
    static struct cluster_view view = {.grouped = true};
    leaver->session->shard->view = clustered ? &view : NULL;
}

static void leave_and_stall(uint64_t us)
{
    left_at_us = node->mono_us;
    node->mono_us += us;
}

static void expect_dropped(void)
{
    assert_true(contains(ask(leaver, "SET k old"), "-TRYAGAIN"));
    fake_expect(client, "GET k\r\n", "$5\r\nfirst\r\n");
}

static void test_stall(void **state)
{
    leave_and_stall(TIMEOUT_US);
    expect_dropped();
    run_us(TURN_US);
    expect_dropped(); /* the rest of a long pipeline */
}

static void test_read_some_turns_after_stall(void **state)
{
    leave_and_stall(TIMEOUT_US);
    run_us(3 * (uint64_t)TURN_US);
    expect_dropped();
}

static void test_accepted_after_stall(void **state)
{
    leave_and_stall(TIMEOUT_US);
    run_us(TURN_US);
    fake_disconnect(leaver);
    connect_leaver();
    expect_dropped();
}

static void test_transaction(void **state)
{
    fake_expect(leaver, "MULTI\r\nSET k old\r\n", "+OK\r\n+QUEUED\r\n");
    leave_and_stall(TIMEOUT_US);
    assert_true(contains(ask(leaver, "EXEC"), "-EXECABORT"));
    expect_dropped();
}

static void test_client_pause(void **state)
{
    fake_expect(client, "CLIENT PAUSE 6000 WRITE\r\n", "+OK\r\n");
    assert_int_equal(ask(leaver, "SET k old").len, 0);
    left_at_us = node->mono_us;
    set_clustered(true);
    run_us(7000000);
    set_clustered(false);
    assert_true(contains(buffer_slice(&leaver->out), "-TRYAGAIN"));
    expect_dropped();
}

static void test_busy_member(void **state)
{
    leave_while_busy(2 * (uint64_t)TIMEOUT_US);
    set_clustered(true);
    assert_true(contains(ask(leaver, "SET k old"), "-TRYAGAIN"));
    set_clustered(false);
}

static void test_busy_standalone(void **state)
{
    node->mono_us += TIMEOUT_US; /* an earlier pause does not count */
    run_us(TURN_US);
    leave_while_busy(2 * (uint64_t)TIMEOUT_US);
    fake_expect(leaver, "SET k v\r\n", "+OK\r\n");
    fake_disconnect(leaver);
    connect_leaver();
    fake_expect(leaver, "SET k v\r\n", "+OK\r\n");
}

static void test_short_stall(void **state)
{
    leave_and_stall(TIMEOUT_US - 1);
    fake_expect(leaver, "SET k v\r\n", "+OK\r\n");
}

static void test_client_still_waits(void **state)
{
    node->mono_us += 10 * (uint64_t)TIMEOUT_US;
    fake_expect(leaver, "SET k v\r\n", "+OK\r\n");
}

static void test_sent_after_stall(void **state)
{
    node->mono_us += TIMEOUT_US;
    leave_and_stall(1000);
    fake_expect(leaver, "SET k v\r\n", "+OK\r\n");
}

/* As with `cat commands | nc`: EOF arrives long before the node has processed the input. */
static void test_long_pipeline_without_stall(void **state)
{
    left_at_us = node->mono_us;
    run_us(3 * (uint64_t)TIMEOUT_US);
    fake_expect(leaver, "SET k v\r\n", "+OK\r\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_stall, begin, end),
        cmocka_unit_test_setup_teardown(test_read_some_turns_after_stall, begin, end),
        cmocka_unit_test_setup_teardown(test_accepted_after_stall, begin, end),
        cmocka_unit_test_setup_teardown(test_transaction, begin, end),
        cmocka_unit_test_setup_teardown(test_client_pause, begin, end),
        cmocka_unit_test_setup_teardown(test_busy_member, begin, end),
        cmocka_unit_test_setup_teardown(test_busy_standalone, begin, end),
        cmocka_unit_test_setup_teardown(test_short_stall, begin, end),
        cmocka_unit_test_setup_teardown(test_client_still_waits, begin, end),
        cmocka_unit_test_setup_teardown(test_sent_after_stall, begin, end),
        cmocka_unit_test_setup_teardown(test_long_pipeline_without_stall, begin, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
