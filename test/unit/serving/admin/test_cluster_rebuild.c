/* What status, CLUSTER REMOVE and CLUSTER REBUILD say about partitions without a majority. */
#include "handlers/fake_relay.h"
#include "wire/version.h"

static void create(const char *line)
{
    node->group->relay = &part_ops;
    fake_features(wire_versions.features);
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
    fake_features(UINT64_C(1) << WIRE_FEATURE_REBUILD);
    expect_in("CLUSTER REBUILD n3 FORCE", "+OK: 1 partition is being rebuilt");
    const struct ring_map *map = cluster_state_map(fake_state);
    assert_int_equal(ring_map_row(map, 0, 9)->stage, RING_REBUILD);
    assert_int_equal(ring_map_row(map, 0, 8)->stage, RING_SETTLED);
}

static void test_stalled(void **state)
{
    stall();
    expect_in("CLUSTER REBUILD n3", "no partition needs a rebuild"); /* n3 is alive */
    lose(2);
    expect_in("CLUSTER REMOVE n3", "partition 9 has no leader, and may need node n3: wait");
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        THREE(test_stalled),     THREE(test_stalled_after_removal),
        THREE(test_cut_off),     THREE(test_names_all_keyspaces),
        THREE(test_quorum_loss),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
