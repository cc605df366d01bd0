/* What status says when a zone or many nodes are down, and each node's target of replicas.
 * Of the 15 nodes n1, n4 ... are in zone east, n2, n5 ... in west, and n3, n6 ... in north. */
#include "cluster/status/cluster_outage.h"
#include "handlers/fake_cluster.h"

#define NODES 15
#define NORTH 3, 6, 9, 12, 15

static struct cluster_health health;

static void found(unsigned members)
{
    fake_cluster_free();
    fake_found(members);
}

static void assess(void)
{
    const struct shard *s = node->shards[0].shard;
    struct cluster_facts f = {.view = s->view, .node = node->node, .now_us = s->now_us};
    cluster_health(&f, s->env, &health);
    cluster_health_done(&health);
}

/* Takes the numbers in the nodes' names. */
#define KILL(...) kill_nodes((const unsigned[]){__VA_ARGS__, 0})
static void kill_nodes(const unsigned *numbers)
{
    for (; *numbers != 0; numbers++)
        fake_reach[*numbers - 1] = CLUSTER_DEAD;
    fake_publish();
    assess();
}

static void expect_step(unsigned at, const char *text, const char *command)
{
    assert_true(at < health.step_count);
    assert_string_equal(health.steps[at].text, text);
    assert_string_equal(health.steps[at].command, command);
}

/* Counts the partitions that have a replica on each of the two nodes. */
static unsigned shared_by(unsigned a, unsigned b)
{
    unsigned count = 0;
    for (unsigned p = 0; p < FAKE_PARTITIONS; p++) {
        const struct ring_set *owners = &cluster_view_row(node->shards[0].shard->view, p)->owners;
        count += ring_set_has_node(owners, fake_member(a - 1)) &&
                 ring_set_has_node(owners, fake_member(b - 1));
    }
    return count;
}

/* The advised commands, run verbatim, remove the whole zone. */
static void test_zone_is_down(void **state)
{
    found(NODES);
    KILL(NORTH);
    assert_string_equal(health.word, "degraded");
    assert_string_equal(health.reasons[0], "5 of 15 nodes are dead");
    assert_string_equal(health.reasons[1], "zone north is down: none of its 5 nodes is alive");
    assert_int_equal(health.reason_count, 3);
    assert_int_equal(health.step_count, 1);
    expect_step(0,
                "zone north is down: start nodes n3, n6, n9, n12, n15 again. If they are gone for "
                "good, let new nodes join in that zone, and replace or remove each old one",
                "CLUSTER REMOVE n3");
    for (unsigned i = 0; i < 5; i++) {
        expect_begin(health.steps[0].text, "zone north is down: ");
        expect_in(health.steps[0].command, "+OK");
        assess();
    }
    assert_int_equal(health.step_count, 1);
    expect_step(0, "wait until other nodes have the replicas of nodes n3, n6, n9, n12, n15",
                "CLUSTER MOVES");
}

/* The replicas of n3 can only go to the other nodes of its zone. */
static void test_removal_waits_for_a_dead_node(void **state)
{
    found(9);
    KILL(3);
    expect_in("CLUSTER REMOVE n3", "+OK");
    assess();
    expect_step(0, "wait until other nodes have the replicas of node n3", "CLUSTER MOVES");
    KILL(6);
    expect_in("STATUS", "wait until other nodes have the replicas of node n3");
    KILL(9);
    assert_null(strstr(ask_text("STATUS"), "wait until"));
    expect_begin(health.steps[1].text, "start node n");
    assert_non_null(strstr(health.steps[1].text,
                           "moves of a removal wait for it or for other nodes that are down"));
    expect_begin(health.steps[0].text, "zone north is down: ");
    expect_in("CLUSTER STATUS", "CLUSTER REMOVE n6");
}

/* Gives the node with this number the host name and peer port of a pod. */
static void put_in_pod(unsigned number)
{
    struct cluster_view *view = node->shards[0].shard->view;
    uint64_t id = fake_member(number - 1);
    ((struct ring_member *)ring_map_member(cluster_state_map(view->state), id))->peer_port = 7401;
    cluster_hostname_set(&view->hostnames, id, slice_str("torc-2"));
    assess();
}

static void test_lost_volume(void **state)
{
    const char *start = "start node n3 again, or remove it if it is gone for good";
    found(9);
    KILL(3);
    put_in_pod(3);
    cluster_hostname_set(&node->shards[0].shard->view->hostnames, fake_member(3),
                         slice_str("torc-2")); /* on another port */
    assess();
    expect_step(0, start, "CLUSTER REMOVE n3");
    put_in_pod(6);
    expect_step(0, "replace node n3 if its data is lost: node n6 now has its host name",
                "CLUSTER REPLACE n3 n6");
    put_in_pod(9); /* the name stands for several machines */
    expect_step(0, start, "CLUSTER REMOVE n3");
}

static void test_zone_needs_evidence(void **state)
{
    const enum cluster_reach hows[] = {CLUSTER_SUSPECT, CLUSTER_UNKNOWN, CLUSTER_LEFT};
    found(NODES);
    for (unsigned i = 0; i < ARRAY_SIZE(hows); i++) {
        fake_reach[2] = hows[i];
        KILL(6, 9, 12, 15);
        assert_int_equal(strstr(ask_text("STATUS"), "is down") != NULL, hows[i] == CLUSTER_LEFT);
    }
}

/* n10 has only begun to learn, so no majority depends on it. */
static void test_learner_is_not_blamed(void **state)
{
    found(9);
    fake_add(9);
    fake_drive(FAKE_PARTITIONS);
    KILL(2, 3, 5, 6, 8, 9, 10);
    const struct shard *s = node->shards[0].shard;
    struct cluster_facts f = {.view = s->view, .node = node->node, .now_us = s->now_us};
    const struct ring_map *map = cluster_state_map(s->view->state);
    const struct ring_member *learner = ring_map_member(map, fake_member(9));
    unsigned count, learns = 0;
    for (unsigned p = 0; p < FAKE_PARTITIONS; p++) {
        const struct ring_row *row = cluster_view_row(s->view, p);
        learns += row->stage == RING_LEARN && ring_set_has_node(&row->other, learner->id);
    }
    assert_true(learns > 0);
    struct cluster_risk risks[10];
    cluster_risks(&f, risks);
    assert_int_equal(risks[learner - ring_map_members(map, &count)].own, 0);
    assert_int_equal(cluster_outage_partitions(&f, &(struct cluster_group){&learner, 1}), 0);
}

static void test_part_of_a_zone(void **state)
{
    found(NODES);
    KILL(3, 6, 9);
    assert_int_equal(health.step_count, 3);
    expect_step(2, "start node n9 again, or remove it if it is gone for good", "CLUSTER REMOVE n9");
    KILL(12);
    assert_int_equal(health.step_count, 1);
    expect_step(0,
                "start nodes n3, n6, n9, n12 again. If they are gone for good, let new nodes join, "
                "and replace or remove each old one",
                "CLUSTER REMOVE n3");
    assert_null(strstr(ask_text("STATUS"), "is down"));
}

static void test_zone_and_a_node(void **state)
{
    char text[CLUSTER_REASON_BYTES];
    found(NODES);
    KILL(NORTH, 5);
    assert_int_equal(health.step_count, 3);
    snprintf(text, sizeof(text),
             "zone north is down: start nodes n3, n6, n9, n12, n15 again: without them %u "
             "partitions have no majority",
             shared_by(5, 5));
    expect_step(0, text, "");
    expect_begin(health.steps[1].text, "start node n5 again: without it ");
    assert_string_equal(health.steps[2].command, "CLUSTER REBUILD");
}

static void test_blame(void **state)
{
    char text[CLUSTER_REASON_BYTES];
    found(NODES);
    KILL(5, 6, 9);
    const unsigned counts[][2] = {
        {5, shared_by(5, 6) + shared_by(5, 9)}, {6, shared_by(5, 6)}, {9, shared_by(5, 9)}};
    for (unsigned i = 0; i < ARRAY_SIZE(counts); i++) {
        snprintf(text, sizeof(text),
                 "start node n%u again: without it %u partitions have no majority", counts[i][0],
                 counts[i][1]);
        expect_step(i, text, "");
    }
}

/* The steps for the whole cluster are never displaced by those for single nodes. */
static void test_lists_count_what_they_omit(void **state)
{
    found(NODES);
    KILL(5, 6);
    const struct cluster_view *view = node->shards[0].shard->view;
    for (unsigned i = 0; i < view->peer_count; i++)
        ((struct cluster_peer *)view->peers)[i].clock_ahead_ms = 60000;
    assess();
    assert_int_equal(health.step_count, 10);
    assert_string_equal(health.steps[8].command, "CLUSTER REBUILD");
    expect_step(9, "ask for the status again after these steps: it has 6 more", "");
    assert_int_equal(health.reason_count, CLUSTER_REASONS_MAX + 1);
    assert_string_equal(health.reasons[CLUSTER_REASONS_MAX], "and 7 more reasons");
}

/* East has two of the four nodes, and still one replica of each partition. */
static void test_targets_respect_zones(void **state)
{
    found(4);
    const char *text = ask_text("CLUSTER STATUS");
    assert_int_equal(count_of(text, "ideal_permille\r\n:167\r\n"), 2);
    assert_int_equal(count_of(text, "ideal_permille\r\n:333\r\n"), 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        THREE(test_zone_is_down),
        THREE(test_removal_waits_for_a_dead_node),
        THREE(test_lost_volume),
        THREE(test_zone_needs_evidence),
        THREE(test_learner_is_not_blamed),
        THREE(test_part_of_a_zone),
        THREE(test_zone_and_a_node),
        THREE(test_blame),
        THREE(test_lists_count_what_they_omit),
        THREE(test_targets_respect_zones),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
