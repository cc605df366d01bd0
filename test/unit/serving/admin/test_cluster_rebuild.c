/* What status, CLUSTER REMOVE and CLUSTER REBUILD say about partitions without a majority. */
#include "handlers/fake_relay.h"

static void create(const char *line)
{
    node->group->relay = &part_ops;
    expect_begin(ask_text(line), "+OK");
}

static void lose(unsigned member)
{
    fake_reach[member] = CLUSTER_DEAD;
    fake_publish();
}

static void expect_not_in(const char *line, const char *part)
{
    assert_null(strstr(ask_text(line), part));
}

/* n3 is dead, and partition 9 elects no leader although n1 and n2 are up. */
static void stall(void)
{
    node->mono_us += 60000000;
    node->node->parts[9].leaderless_us = node->mono_us - NODE_LEADERLESS_US;
}

static void check_rebuilds_stalled(void)
{
    expect_in("CLUSTER STATUS", "may be stopped or lost in 1 partition (first: partition 9)");
    expect_in("STATUS", "next        elections may be under way: wait, and check the load");
    expect_in("CLUSTER STATUS", "start node n3 again");
    expect_not_in("CLUSTER STATUS", "can't elect");
    expect_not_in("CLUSTER STATUS", "REBUILD");
    expect_not_in("CLUSTER STATUS", "CLUSTER REMOVE");
    node->node->parts[9].blank = 1; /* the replica here is known to be lost */
    expect_in("CLUSTER STATUS", "start node n3 again: without it 1 partition can't elect a leader");
    expect_in("CLUSTER STATUS", "if n3 is gone for good, see what a rebuild of 1 partition from");
    expect_not_in("CLUSTER STATUS", "CLUSTER REMOVE");
    expect_in("CLUSTER REBUILD", "partitions\r\n*1\r\n*10\r\n$9\r\npartition\r\n:9\r\n");
    expect_in("CLUSTER REBUILD", "latest writes");
    expect_in("CLUSTER REBUILD n3 FORCE", "+OK: 1 partition is being rebuilt");
    const struct ring_map *map = cluster_state_map(fake_state);
    assert_int_equal(ring_map_row(map, 0, 9)->stage, RING_REBUILD);
    assert_int_equal(ring_map_row(map, 0, 8)->stage, RING_SETTLED);
}

static void test_removal_waits_for_an_election(void **state)
{
    stall();
    lose(2);
    assert_int_equal(ask(client, "CLUSTER REMOVE n3 FORCE").len, 0);
    fake_sleep(client, 3000000);
    assert_int_equal(fake_log.proposed, 0);
    node->node->parts[9].leaderless_us = 0;
    fake_sleep(client, 100000);
    assert_int_equal(fake_log.proposed, 1);
}

static void test_stalled(void **state)
{
    stall();
    expect_in("CLUSTER REBUILD n3", "no partition needs a rebuild"); /* n3 is alive */
    lose(2);
    assert_int_equal(ask(client, "CLUSTER REMOVE n3").len, 0);
    fake_sleep(client, 9000000);
    buffer_append(&client->out, "", 1);
    assert_non_null(strstr((const char *)client->out.data,
                           "partition 9 has no leader, and may need node n3: wait"));
    node->node->parts[9].blank = 1;
    expect_in("CLUSTER REMOVE n3", "partition 9 has no majority of working replicas");
    node->node->parts[9].blank = 0;
    check_rebuilds_stalled();
}

static void test_stalled_after_removal(void **state)
{
    lose(2);
    expect_begin(ask_text("CLUSTER REMOVE n3"), "+OK");
    stall();
    check_rebuilds_stalled();
}

static void test_cut_off(void **state)
{
    create("KEYSPACE CREATE pair REPLICAS 2");
    lose(1);
    lose(2);
    expect_in("STATUS", "next        this node may be cut off");
    expect_not_in("CLUSTER STATUS", "ACCEPTLOSS");
    expect_not_in("CLUSTER STATUS", "REBUILD");
}

static void test_names_all_keyspaces(void **state)
{
    create("KEYSPACE CREATE pair REPLICAS 2");
    lose(2);
    expect_in("CLUSTER STATUS", "no majority of replicas, in keyspace pair\r\n");
    expect_not_in("CLUSTER STATUS", "cut off");
    fake_reach[2] = CLUSTER_ALIVE;
    create("KEYSPACE CREATE single REPLICAS 1");
    lose(2);
    expect_in("CLUSTER STATUS", "no majority of replicas, in keyspaces pair, single\r\n");
}

/* Keyspaces of one layer share their partitions, so the lowest WRITE counts. */
static void test_quorum_loss(void **state)
{
    create("KEYSPACE CREATE a MODE quorum REPLICAS 2");
    expect_in("CLUSTER REBUILD n3", "writes below the default level");
    expect_not_in("CLUSTER REBUILD n3", "latest writes");
    create("KEYSPACE CREATE b MODE quorum REPLICAS 2 WRITE 1");
    expect_in("CLUSTER REBUILD n3", "latest writes");
    expect_not_in("CLUSTER REBUILD n3", "writes below the default level");
}

/* --- more nodes than a command of the cluster log holds --- */

#define NORTH "n3 n7 n8 n9 n10 n11 n12 n13 n14 n15"

static bool is_north(unsigned member)
{
    return member == 2 || member >= 6;
}

/* Ten of 15 nodes are in zone north, and die. Returns how many partitions lose one of two
 * replicas. */
static unsigned lose_north(void)
{
    for (unsigned i = 3; i < 15; i++) {
        fake_add(i);
        struct cluster_command zone = {
            .code = CLUSTER_ZONE,
            .zone = {.node = fake_member(i), .zone = slice_str(is_north(i) ? "north" : "south")}};
        assert_int_equal(fake_apply(&zone).st, 0);
    }
    create("KEYSPACE CREATE pair REPLICAS 2");
    unsigned stopped = 0;
    for (unsigned i = 0; i < 15; i++) {
        for (unsigned p = 0; is_north(i) && p < FAKE_PARTITIONS; p++)
            stopped += ring_set_has_node(&ring_map_row(cluster_state_map(fake_state), 1, p)->owners,
                                         fake_member(i));
        if (is_north(i))
            lose(i);
    }
    return stopped;
}

static unsigned count_removing(void)
{
    unsigned count, removing = 0;
    const struct ring_member *members = ring_map_members(cluster_state_map(fake_state), &count);
    for (unsigned i = 0; i < count; i++)
        removing += members[i].state == RING_REMOVING;
    return removing;
}

/* No partition waits for a lost node. */
static void check_north_rebuilt(unsigned stopped)
{
    const struct ring_map *map = cluster_state_map(fake_state);
    for (unsigned p = 0; p < FAKE_PARTITIONS; p++) {
        const struct ring_row *row = ring_map_row(map, 1, p);
        stopped -= row->stage == RING_REBUILD;
        for (unsigned i = 0; i < 15; i++)
            assert_false(is_north(i) && ring_set_has_node(&row->owners, fake_member(i)));
    }
    assert_int_equal(stopped, 0);
    expect_in("CLUSTER REBUILD", "nodes\r\n*0\r\n");
}

static void test_many(void **state)
{
    char text[64];
    unsigned stopped = lose_north();
    snprintf(text, sizeof(text), "partitions\r\n*%u\r\n", stopped);
    expect_in("CLUSTER REBUILD", text);
    expect_in("CLUSTER REBUILD ZONE north", text);
    expect_in("CLUSTER REBUILD", "CLUSTER REBUILD " NORTH " FORCE");
    expect_not_in("CLUSTER REBUILD ZONE north", "not named");
    expect_in("CLUSTER REBUILD n3", "nodes that are not named are down too");
    snprintf(text, sizeof(text), "+OK: %u partitions are being rebuilt", stopped);
    expect_in("CLUSTER REBUILD " NORTH " FORCE", text);
    assert_int_equal(count_removing(), 10);
    check_north_rebuilt(stopped);
    expect_in("CLUSTER REBUILD " NORTH " FORCE", "-ERR nothing was changed");
}

static void test_many_are_checked_together(void **state)
{
    lose_north();
    unsigned proposed = fake_log.proposed;
    expect_in("CLUSTER REBUILD " NORTH " n6 FORCE", "-ERR node n6 is alive");
    expect_in("CLUSTER REBUILD ZONE north ZONE south FORCE", "-ERR node n4 is alive");
    expect_in("CLUSTER REBUILD " NORTH " n16 FORCE", "is called 'n16'");
    expect_in("CLUSTER REBUILD ZONE nort FORCE", "no member of the cluster is in zone 'nort'");
    expect_in("CLUSTER REBUILD ZONE FORCE", "is called 'ZONE'");
    expect_begin(ask_text("CLUSTER ZONE n4 \"\""), "+OK");
    expect_in("CLUSTER REBUILD ZONE \"\" FORCE", "is in zone ''");
    lose(5);
    expect_in("CLUSTER REBUILD ZONE north n6 FORCE", "CLUSTER ACCEPTLOSS ALL");
    assert_int_equal(fake_log.proposed, proposed + 1);
    assert_int_equal(count_removing(), 0);
}

/* Sends the command, whose first batch then waits for fake_log_answer(). */
static void begin_held(const char *line)
{
    fake_log.holds = true;
    fake_expect(client, line, "");
    fake_log.holds = false;
}

static void expect_late_reply(const char *part)
{
    fake_settle(client);
    buffer_append_u8(&client->out, 0);
    assert_non_null(strstr((const char *)client->out.data, part));
}

static void test_resumes_after_disconnect(void **state)
{
    uint64_t epoch;
    unsigned stopped = lose_north();
    begin_held("CLUSTER REBUILD " NORTH " FORCE\r\n");
    fake_disconnect(client);
    fake_log_answer();
    client = fake_connect(node, 0);
    assert_int_equal(count_removing(), RING_REPLICAS_MAX);
    const struct ring_set *voters = cluster_state_voters(fake_state, &epoch);
    for (unsigned i = 0; i < voters->count; i++)
        assert_int_not_equal(
            ring_map_member(cluster_state_map(fake_state), voters->list[i].node)->state,
            RING_REMOVING);
    expect_in("CLUSTER REBUILD", "nodes\r\n*3\r\n");
    fake_drive(0);
    fake_publish();
    assert_int_equal(count_removing(), 0); /* the seven are forgotten */
    expect_in("CLUSTER REBUILD " NORTH " FORCE", "without names lists the nodes that are left");
    const char *advice = strstr(ask_text("CLUSTER REBUILD"), "Then CLUSTER REBUILD");
    char command[64];
    assert_non_null(advice);
    advice += strlen("Then ");
    snprintf(command, sizeof(command), "%.*s", (int)(strstr(advice, " rebuilds") - advice), advice);
    expect_in(command, "+OK");
    check_north_rebuilt(stopped);
}

static void test_resumes_only_with_known_names(void **state)
{
    unsigned stopped = lose_north();
    begin_held("CLUSTER REBUILD " NORTH " FORCE\r\n");
    fake_disconnect(client);
    fake_log_answer();
    client = fake_connect(node, 0);
    expect_in("CLUSTER REBUILD " NORTH " n16", "-ERR no member of the cluster is called 'n16'");
    expect_in("CLUSTER REBUILD " NORTH " n16 FORCE", "is called 'n16'");
    expect_in("CLUSTER REBUILD " NORTH " n FORCE", "-ERR no member");
    assert_int_equal(count_removing(), RING_REPLICAS_MAX);
    expect_in("CLUSTER REBUILD " NORTH " FORCE", "+OK");
    check_north_rebuilt(stopped);
}

static void test_log_fails_between_batches(void **state)
{
    unsigned stopped = lose_north();
    begin_held("CLUSTER REBUILD ZONE north FORCE\r\n");
    fake_log_answer();
    fake_log.answer = ST_CLOSED;
    expect_late_reply("-ERR the rebuild has begun, but not for all nodes: the cluster log");
    fake_log.answer = 0;
    expect_in("CLUSTER REBUILD ZONE north FORCE", "+OK");
    check_north_rebuilt(stopped);
}

static void test_node_returns_between_batches(void **state)
{
    lose_north();
    begin_held("CLUSTER REBUILD ZONE north FORCE\r\n");
    fake_reach[2] = CLUSTER_ALIVE;
    fake_log_answer();
    expect_late_reply("a node is alive again: n3");
    assert_int_equal(count_removing(), RING_REPLICAS_MAX);
}

static void test_node_called_zone(void **state)
{
    struct cluster_command add = {.code = CLUSTER_ADD,
                                  .add = {.node = fake_member(3),
                                          .name = slice_str("zone"),
                                          .host = slice_str("10.0.0.9"),
                                          .features = cluster_state_features(fake_state),
                                          .version_min = 1,
                                          .version_max = 1}};
    assert_int_equal(fake_apply(&add).st, 0);
    fake_publish();
    expect_in("CLUSTER REBUILD zone n3", "nodes\r\n*2\r\n$4\r\nzone\r\n$2\r\nn3\r\n");
    expect_in("CLUSTER REBUILD zone west", "nodes\r\n*1\r\n$2\r\nn2\r\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        THREE(test_stalled),
        THREE(test_removal_waits_for_an_election),
        THREE(test_stalled_after_removal),
        THREE(test_cut_off),
        THREE(test_names_all_keyspaces),
        THREE(test_quorum_loss),
        THREE(test_many),
        THREE(test_many_are_checked_together),
        THREE(test_resumes_after_disconnect),
        THREE(test_resumes_only_with_known_names),
        THREE(test_log_fails_between_batches),
        THREE(test_node_returns_between_batches),
        THREE(test_node_called_zone),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
