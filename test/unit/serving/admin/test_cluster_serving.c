/* Whether /healthz reports a node as serving, in fake clusters. */
#include "cluster/status/cluster_serving.h"
#include "handlers/fake_relay.h"

/* Checks why the node is not serving. NULL expects that it is serving. */
static void expect_why(const char *wanted)
{
    char why[200];
    const struct shard *s = node->shards[0].shard;
    struct cluster_facts f = {.view = s->view, .node = node->node, .now_us = node->mono_us};
    bool serving = cluster_serving(&f, s->env, why, sizeof(why));
    assert_string_equal(serving ? "serving" : why, wanted == NULL ? "serving" : wanted);
}

static void change(const char *command)
{
    node->group->relay = &part_ops;
    expect_in(command, "+OK");
}

static void set_reach(enum cluster_reach second, enum cluster_reach third)
{
    fake_reach[1] = second;
    fake_reach[2] = third;
    fake_publish();
}

static void test_cut_off(void **state)
{
    expect_why(NULL);
    set_reach(CLUSTER_SUSPECT, CLUSTER_SUSPECT); /* the links are still up */
    expect_why(NULL);
    set_reach(CLUSTER_DEAD, CLUSTER_ALIVE);
    expect_why(NULL);
    node->unlinked = fake_member(2);
    expect_why("this node reaches 1 of 3 members, and can use 0 of 256 partitions");
    node->unlinked = 0;
    node->shards[0].shard->view->peers[1].unlinked = true; /* gossip reports a cut */
    expect_why("this node reaches 1 of 3 members, and can use 0 of 256 partitions");
}

/* Lost partitions alone don't fail the check, but a node that can use only its own fails it. */
static void test_some_partitions(void **state)
{
    change("KEYSPACE CREATE one REPLICAS 1");
    set_reach(CLUSTER_DEAD, CLUSTER_ALIVE);
    expect_in("STATUS", "health      down: ");
    expect_why(NULL);
    set_reach(CLUSTER_DEAD, CLUSTER_DEAD);
    expect_why("this node reaches 1 of 3 members, and can use 86 of 512 partitions");
}

static void test_election(void **state)
{
    node->mono_us += 60000000;
    for (unsigned p = 0; p < FAKE_PARTITIONS; p++)
        node->node->parts[p].leaderless_us = node->mono_us;
    set_reach(CLUSTER_DEAD, CLUSTER_ALIVE);
    node->mono_us += NODE_LEADERLESS_US - 1;
    expect_why(NULL);
    node->mono_us++;
    expect_why("this node reaches 2 of 3 members, and can use 0 of 256 partitions");
    node->node->parts[7].leaderless_us = 0;
    expect_why(NULL);
    node->node->parts[7].leader_found = 0; /* as just after a start */
    expect_why("this node reaches 2 of 3 members, and can use 0 of 256 partitions");
}

/* A quorum keyspace that needs one replica is usable at a node that is cut off. */
static void test_quorum(void **state)
{
    change("KEYSPACE CREATE q MODE quorum READ 1 WRITE 3");
    set_reach(CLUSTER_DEAD, CLUSTER_DEAD);
    expect_why("this node reaches 1 of 3 members, and can use 0 of 512 partitions");
    set_reach(CLUSTER_ALIVE, CLUSTER_ALIVE);
    change("KEYSPACE ALTER q WRITE 1");
    set_reach(CLUSTER_DEAD, CLUSTER_DEAD);
    expect_why("this node reaches 1 of 3 members, and can use 256 of 512 partitions");
}

static void test_own_faults(void **state)
{
    node->node->grow_bytes = 0; /* a full disk */
    expect_why(NULL);
    node->shards[0].shard->view->clock_ok = false;
    expect_why("the clock of this node is off, so it accepts no writes");
    struct cluster_command c = {.code = CLUSTER_MARK,
                                .mark = {.node = FAKE_SELF, .state = RING_REMOVING}};
    assert_int_equal(fake_apply(&c).st, 0);
    fake_publish();
    expect_why("this node is being removed from its cluster");
}

/* Publishes a view in which n1 is named a, and the others as given. All have one peer port. */
static bool displaces(const char *second, const char *third, bool heard, char why[200])
{
    const struct shard *s = node->shards[0].shard;
    const char *names[] = {"a", second, third};
    fake_publish();
    for (unsigned i = 0; i < ARRAY_SIZE(names); i++) {
        const struct ring_member *m =
            ring_map_member(cluster_state_map(s->view->state), fake_member(i));
        ((struct ring_member *)m)->peer_port = 7401;
        cluster_hostname_set(&s->view->hostnames, fake_member(i), slice_str(names[i]));
    }
    s->view->hostnames.heard = heard;
    return cluster_displaces(&(struct cluster_facts){.view = s->view, .node = node->node}, s->env,
                             why, 200);
}

static void test_displaces(void **state)
{
    char why[200];
    assert_false(displaces("", "", false, why));
    assert_false(displaces("b", "a", true, why));
    node->unlinked = fake_member(2); /* before gossip has noticed */
    assert_true(displaces("b", "a", true, why));
    assert_string_equal(why, "node n3 has this node's host name, and is down: if its data is lost, "
                             "run torc cluster replace n3 n1");
    assert_false(displaces("b", "c", true, why));
    assert_false(displaces("a", "a", true, why)); /* a name of several machines */
    assert_false(displaces("b", "", true, why));
    assert_true(displaces("b", "", false, why));
    assert_string_equal(why, "this node has yet to learn the other members' host names");
    fake_publish(); /* nodes of one machine differ in their ports */
    const struct shard *s = node->shards[0].shard;
    for (unsigned i = 0; i < 3; i += 2)
        cluster_hostname_set(&s->view->hostnames, fake_member(i), slice_str("a"));
    assert_false(cluster_displaces(&(struct cluster_facts){.view = s->view, .node = node->node},
                                   s->env, why, sizeof(why)));
}

static void test_standalone(void **state)
{
    expect_why(NULL);
    node->node->audit = NODE_AUDIT_REFUSES;
    expect_why("the audit log of this node is required, and can't be written");
    node->node->audit = NODE_AUDIT_FAILS;
    expect_why(NULL);
    node->node->disk_hung = true;
    expect_why("the disk of this node does not answer");
    node->node->disk_hung = false;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        THREE(test_cut_off),    THREE(test_some_partitions), THREE(test_election),
        THREE(test_quorum),     THREE(test_own_faults),      THREE(test_displaces),
        ALONE(test_standalone),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
