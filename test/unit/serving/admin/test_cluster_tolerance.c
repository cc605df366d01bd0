/* What status says of a cluster that would not survive a failure, and of conflicts. */
#include "cluster/status/cluster_tolerance.h"
#include "handlers/fake_relay.h"

static struct cluster_warnings warnings;

/* Checks the first sentence of the status page, and that health is still ok. */
static void expect_says(const char *text)
{
    const struct shard *s = node->shards[0].shard;
    struct cluster_facts f = {.view = s->view, .node = node->node, .now_us = s->now_us};
    struct cluster_health h;
    BUFFER_AUTO struct buffer says = {0};
    cluster_health(&f, s->env, &h);
    f.links = s->env;
    cluster_health_say(&f, &h, &says);
    cluster_warnings(&f, &h, &warnings);
    buffer_append_u8(&says, '\0');
    assert_string_equal((const char *)says.data, text);
    assert_string_equal(h.word, "ok");
    cluster_health_done(&h);
}

static void change(const char *command)
{
    node->group->relay = &part_ops;
    expect_in(command, "+OK");
}

static void found_again(unsigned members)
{
    fake_cluster_free();
    fake_found(members);
}

/* Runs the command that the first warning suggests, which must work verbatim. */
static void take_remedy(const char *command)
{
    assert_string_equal(warnings.list[0].remedy.command, command);
    change(command);
}

static void test_few_nodes(void **state)
{
    found_again(2);
    expect_says("All keys are served. The cluster has 2 nodes, so losing one leaves no majority. "
                "Next: add a third node.");
    assert_int_equal(warnings.count, 1);
    found_again(1);
    expect_says("All keys are served. The cluster has 1 node, so losing one leaves no majority. "
                "Next: add two nodes.");
}

static void test_few_replicas(void **state)
{
    change("KEYSPACE CREATE sessions REPLICAS 2");
    expect_says("All keys are served. Keyspace sessions has 2 replicas, so losing one node stops "
                "it. Next: give keyspace sessions 3 replicas.");
    expect_in("STATUS", "health      ok\nat risk     keyspace sessions has 2 replicas, so losing "
                        "one node stops it\n            give keyspace sessions 3 replicas: "
                        "KEYSPACE ALTER sessions REPLICAS 3\n");
    expect_in("CLUSTER STATUS", "$4\r\nnext\r\n*0\r\n");
    expect_in("CLUSTER STATUS", "$8\r\nwarnings\r\n*1\r\n*6\r\n$4\r\ntext\r\n");
    change("KEYSPACE CREATE carts REPLICAS 2");
    expect_says("All keys are served. Keyspace sessions (and 1 more) has 2 replicas, so losing one "
                "node stops it. Next: give keyspace sessions 3 replicas.");
    take_remedy("KEYSPACE ALTER sessions REPLICAS 3 TOGETHER");
}

static void test_quorum_numbers(void **state)
{
    change("KEYSPACE CREATE q MODE quorum READ 1 WRITE 3");
    expect_says("All keys are served. Keyspace q needs all 3 replicas for a write, so losing one "
                "node stops that. Next: let keyspace q read and write at a majority.");
    take_remedy("KEYSPACE ALTER q READ 2 WRITE 2");
    expect_says(
        "All keys are served. The cluster tolerates the failure of any one of its 3 nodes.");
}

static void test_counts_what_it_omits(void **state)
{
    char command[64];
    for (unsigned i = 0; i < CLUSTER_WARNINGS_MAX + 2; i++) {
        assert_null(strstr(ask_text("STATUS"), "more warnings"));
        snprintf(command, sizeof(command), "KEYSPACE CREATE k%u MODE quorum WRITE 3", i);
        change(command);
    }
    expect_in("STATUS", "at risk     and 2 more warnings\n");
    expect_in("CLUSTER STATUS", "warnings\r\n*9\r\n");
}

static void test_few_voters(void **state)
{
    struct cluster_command c = {
        .code = CLUSTER_VOTERS,
        .voters = {.voters = {.count = 2, .list = {fake_member(0), fake_member(1)}}}};
    cluster_state_voters(fake_state, &c.voters.epoch);
    assert_int_equal(fake_apply(&c).st, 0);
    fake_publish();
    expect_says("All keys are served. The cluster log has 2 voters, so losing one stops all "
                "changes to the cluster. Next: wait until the new nodes have their partitions: "
                "then they become voters.");
    fake_reach[2] = CLUSTER_DEAD;
    fake_publish();
    expect_in("CLUSTER STATUS", "start or add nodes until three are alive");
}

static void set_zones(const char *first, const char *second, const char *third)
{
    const char *const zones[] = {first, second, third};
    const struct ring_map *map = cluster_state_map(node->shards[0].shard->view->state);
    for (unsigned i = 0; i < ARRAY_SIZE(zones); i++) {
        struct ring_member *m = (struct ring_member *)ring_map_member(map, fake_member(i));
        snprintf(m->zone, sizeof(m->zone), "%s", zones[i]);
    }
}

static void test_zones(void **state)
{
    set_zones("a", "b", "b");
    expect_says("All keys are served. Zone b has half or more of the replicas of 256 partitions, "
                "so losing it stops them. Next: add a node in a new zone.");
    assert_int_equal(warnings.count, 1);
    set_zones("a", "a", "a");
    expect_says(
        "All keys are served. The cluster tolerates the failure of any one of its 3 nodes.");
    set_zones("a", "", "");
    expect_says(
        "All keys are served. The cluster tolerates the failure of any one of its 3 nodes.");
}

/* A process was killed a moment ago, and gossip has not noticed. */
static void test_for_now(void **state)
{
    node->unlinked = fake_member(2);
    expect_says("All keys are served. Without node n1, 256 partitions have no majority (first: "
                "partition 0 of keyspace 0); there is no link to node n3 now. Next: wait until "
                "that has passed before you stop a node.");
}

static void test_standalone(void **state)
{
    expect_says("All keys are served.");
    assert_null(strstr(ask_text("STATUS"), "at risk"));
}

static void test_conflicts(void **state)
{
    expect_in("CLUSTER STATUS", "$13\r\nconflicts_say\r\n$0\r\n\r\n");
    for (unsigned m = 0; m < 3; m++) {
        struct node_load *load = &node->node->loads[m];
        *load = (struct node_load){.node = m == 0 ? 0 : fake_member(m), .told_us = node->mono_us};
        load->values[NODE_LOAD_conflicts] = (const int64_t[]){4, 0, 7}[m];
    }
    expect_in("CLUSTER STATUS", "\r\nwrites lost to concurrent writes: 4 at n1, 7 at n3; CONFLICTS "
                                "lists them in their keyspace\r\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        THREE(test_few_nodes),  THREE(test_few_replicas), THREE(test_quorum_numbers),
        THREE(test_few_voters), THREE(test_zones),        THREE(test_for_now),
        ALONE(test_standalone), THREE(test_conflicts),    THREE(test_counts_what_it_omits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
