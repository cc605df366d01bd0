/* Which connections a node closes when it is cut off or its disk hangs, and when. */
#include "node/timing.h" /* before `node`, which its parameters would shadow */

#include "command/abandoned.h"
#include "command/held_up.h"
#include "command/session_state.h"
#include "command/stranded.h"
#include "handlers/fake_relay.h"

#define S       UINT64_C(1000000)
#define REFUSAL "CLUSTERDOWN partition 1 has no majority of its replicas"

static struct fake_client *clients[16];
static unsigned client_count;

static struct fake_client *connect_with(const char *line)
{
    struct fake_client *c = fake_connect(node, client->home->shard->id);
    assert_true(client_count < ARRAY_SIZE(clients));
    clients[client_count++] = c;
    assert_false(contains(ask(c, line), "-ERR"));
    return c;
}

static int teardown_clients(void **state)
{
    while (client_count > 0)
        fake_disconnect(clients[--client_count]);
    return teardown_cluster(state);
}

static void pass(uint64_t us)
{
    stranded_look(client->home->front);
    fake_sleep(client, us);
    stranded_look(client->home->front);
}

static void set_reach(enum cluster_reach second, enum cluster_reach third)
{
    fake_reach[1] = second;
    fake_reach[2] = third;
    fake_publish();
}

static void cut_off(void)
{
    set_reach(CLUSTER_DEAD, CLUSTER_DEAD);
    pass(STRANDED_CUT_OFF_US);
}

static bool is_closed(struct fake_client *c)
{
    assert_true(session_tick(c->session));
    fake_settle(c);
    return c->state == SESSION_CLOSING;
}

/* The fake cluster routes nothing, so its errors are made up. */
static struct fake_client *refused(const char *name, const char *subcommand, const char *error)
{
    struct fake_client *c = connect_with("PING");
    const struct slice argv[] = {slice_str(name), slice_str(subcommand)};
    c->home->front->clustered = true;
    stranded_note_error(c->session, command_resolve(argv, 2), slice_str(error));
    return c;
}

static void test_who_is_closed(void **state)
{
    struct fake_client *earlier = refused("get", "k", REFUSAL);
    pass(60 * S);
    struct fake_client *closed[] = {
        connect_with("SUBSCRIBE news"),
        connect_with("BLPOP jobs 0"),
        connect_with("CLIENT TRACKING ON"),
        refused("get", "k", REFUSAL),
        refused("set", "k", "UNCERTAIN no answer"),
        refused("exec", "", "EXECABORT Transaction discarded because of: " REFUSAL),
    };
    struct fake_client *kept[] = {
        earlier,
        connect_with("PING"),
        connect_with("MONITOR"),
        refused("get", "k", "WRONGTYPE Operation against a key"),
        refused("cluster", "weight", "CLUSTERDOWN the cluster log has no leader"),
        refused("acl", "setuser", "CLUSTERDOWN the cluster log has no leader"),
        refused("function", "list", "CLUSTERDOWN this node reaches no majority"),
    };
    set_reach(CLUSTER_DEAD, CLUSTER_DEAD);
    pass(STRANDED_CUT_OFF_US - 1);
    for (size_t i = 0; i < ARRAY_SIZE(closed); i++)
        assert_false(is_closed(closed[i]));
    pass(1);
    for (size_t i = 0; i < ARRAY_SIZE(closed); i++)
        assert_true(is_closed(closed[i]));
    for (size_t i = 0; i < ARRAY_SIZE(kept); i++)
        assert_false(is_closed(kept[i]));
    assert_int_equal(ask(closed[3], "PING").len, 0);
    expect_in("INFO torc", "stranded_disconnections:6\r\n");
}

static void test_newcomers(void **state)
{
    static const unsigned graces_s[] = {10, 20, 40, 60, 60};
    cut_off();
    for (size_t i = 0; i < ARRAY_SIZE(graces_s); i++) {
        struct fake_client *c = connect_with("SUBSCRIBE news");
        pass(graces_s[i] * S - 1);
        assert_false(is_closed(c));
        pass(1);
        assert_true(is_closed(c));
    }
    struct fake_client *last = connect_with("SUBSCRIBE news");
    set_reach(CLUSTER_ALIVE, CLUSTER_DEAD);
    pass(100 * S);
    assert_false(is_closed(last));
}

static void test_what_closes_nothing(void **state)
{
    struct fake_client *c = connect_with("SUBSCRIBE news");
    set_reach(CLUSTER_SUSPECT, CLUSTER_SUSPECT); /* slow nodes */
    pass(100 * S);
    assert_false(is_closed(c));

    set_reach(CLUSTER_DEAD, CLUSTER_ALIVE); /* a long election */
    for (unsigned p = 0; p < FAKE_PARTITIONS; p++)
        node->node->parts[p].leaderless_us = node->mono_us;
    pass(100 * S);
    pass(100 * S);
    assert_false(is_closed(c));

    for (unsigned i = 0; i < 3; i++) { /* short cuts */
        set_reach(CLUSTER_DEAD, CLUSTER_DEAD);
        pass(STRANDED_CUT_OFF_US - 1);
        assert_false(is_closed(c));
        set_reach(CLUSTER_DEAD, CLUSTER_ALIVE);
        pass(1);
    }

    expect_in("CONFIG SET close-stranded-clients no", "+OK");
    cut_off();
    assert_false(is_closed(c));
    expect_in("CONFIG SET close-stranded-clients yes", "+OK");
    pass(1);
    assert_true(is_closed(c));
}

static void test_longer_election_timeout(void **state)
{
    struct fake_client *c = connect_with("SUBSCRIBE news");
    timing_set(node->node, TIMING_ELECTION_MS + 1000);
    cut_off();
    assert_false(is_closed(c));
    pass(2 * S);
    assert_true(is_closed(c));
}

static void test_hung_disk(void **state)
{
    struct fake_client *c = connect_with("SUBSCRIBE news");
    pass(S);
    node->node->disk_hung = true;
    pass(1);
    assert_true(is_closed(c));
    assert_false(is_closed(client));
}

static void test_wait_for_a_stalled_shard(void **state)
{
    struct fake_client *c = connect_with("PING");
    session_park(c->session, WAIT_PENDING);
    pass(100 * S);
    assert_true(session_tick(c->session));
    node->node->disk_hung = true;
    pass(2 * timing_command_us(node->node) - 1); /* a reply of another node may still come */
    assert_true(session_tick(c->session));
    pass(1);
    assert_false(session_tick(c->session));
    assert_false(is_closed(client));
}

static bool is_refused_in_hold(const char *name)
{
    const struct slice argv[] = {slice_str(name), slice_str("status")};
    struct session s = {.front = client->home->front, .wait = WAIT_HOLD, .batch_len = 1};
    s.batch[0].command = command_resolve(argv, 2);
    return held_up_is_refused(&s);
}

static void test_short_stall_refuses_only_status(void **state)
{
    assert_true(is_refused_in_hold("status"));
    assert_true(is_refused_in_hold("cluster"));
    assert_false(is_refused_in_hold("info"));
    node->node->disk_hung = true;
    assert_true(is_refused_in_hold("info"));
    assert_false(held_up_is_refused(client->session));
}

/* The watchdog abandons the sessions whose sockets it shuts down. */
static void test_severed_sessions_begin_nothing(void **state)
{
    struct fake_client *worker = connect_with("BLPOP jobs 0"), *writer = connect_with("PING");
    abandoned_mark(worker->session);
    abandoned_mark(writer->session);
    expect_in("RPUSH jobs job", ":1");
    fake_settle(worker);
    assert_true(contains(buffer_slice(&worker->out), "-TRYAGAIN "));
    assert_true(contains(ask(writer, "DEL jobs"), "-TRYAGAIN "));
    expect_in("LLEN jobs", ":1");
}

static int setup_two(void **state)
{
    setup(state);
    fake_found(2);
    return 0;
}

static void test_two_members(void **state)
{
    struct fake_client *c = connect_with("SUBSCRIBE news");
    node->node->disk_hung = true;
    cut_off();
    pass(100 * S);
    assert_false(is_closed(c));
}

static void expect_no_own_slots(void)
{
    const char *own = strstr(ask_text("CLUSTER NODES"), "myself");
    assert_non_null(own);
    expect_begin(strstr(own, "connected"), "connected\n");
}

/* The links still seem to be up. */
static void test_slots_after_a_silent_cut(void **state)
{
    set_reach(CLUSTER_SUSPECT, CLUSTER_SUSPECT);
    expect_no_own_slots();
    expect_in("CLIENT SETINFO LIB-NAME redis-py", "+OK");
    expect_in("CLUSTER SLOTS", ":0\r\n:16383\r\n"); /* it still serves */
    pass(S);
    for (unsigned p = 0; p < FAKE_PARTITIONS; p++)
        node->node->parts[p].leaderless_us = node->mono_us;
    pass(NODE_LEADERLESS_US);
    expect_in("CLUSTER SLOTS", "-CLUSTERDOWN this node is cut off");
}

static void test_slots(void **state)
{
    set_reach(CLUSTER_DEAD, CLUSTER_DEAD);
    expect_no_own_slots();
    cut_off();
    expect_no_own_slots();
    expect_in("CLUSTER SLOTS", ":7400\r\n");
    expect_in("CLIENT SETINFO LIB-NAME redis-py", "+OK");
    expect_in("CLUSTER SLOTS", "-CLUSTERDOWN this node is cut off");
    set_reach(CLUSTER_ALIVE, CLUSTER_DEAD);
    expect_in("CLUSTER SLOTS", ":0\r\n:16383\r\n");
    pass(1);
    set_reach(CLUSTER_DEAD, CLUSTER_DEAD);
    pass(1); /* the refusal does not wait until clients are closed */
    expect_in("CLUSTER SLOTS", "-CLUSTERDOWN this node is cut off");
}

#define TEST(test) cmocka_unit_test_setup_teardown(test, setup_three, teardown_clients)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_who_is_closed),
        TEST(test_newcomers),
        TEST(test_what_closes_nothing),
        TEST(test_longer_election_timeout),
        TEST(test_hung_disk),
        TEST(test_wait_for_a_stalled_shard),
        TEST(test_short_stall_refuses_only_status),
        TEST(test_severed_sessions_begin_nothing),
        TEST(test_slots),
        TEST(test_slots_after_a_silent_cut),
        cmocka_unit_test_setup_teardown(test_two_members, setup_two, teardown_clients),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
