/* The cluster log's part of a rebuild: which partitions it takes, and which survivor it chooses. */
#include "cluster/cluster_rebuild.h"

#include "cluster_check.h"

#define NODES 9 /* 1 to 3 vote in the cluster log; the others have partition 0 */

static struct cluster_state *s;

static const struct ring_row *row(void)
{
    return ring_map_row(cluster_state_map(s), 0, 0);
}

/* Each state must also come through its encoding unchanged. */
static int obey(struct cluster_command c)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct cluster_state *copy;
    int st = apply(s, &c).st;
    assert_null(cluster_state_broken(s));
    cluster_state_encode(&bytes, s);
    assert_int_equal(cluster_state_decode(buffer_slice(&bytes), &copy), 0);
    cluster_state_free(s);
    s = copy;
    return st;
}

static struct cluster_nodes nodes(const char *digits)
{
    struct cluster_nodes list = {0};
    for (; *digits != '\0'; digits++)
        list.list[list.count++] = (uint64_t)(*digits - '0');
    return list;
}

static void place_at(const char *owners)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct cluster_nodes first = nodes(owners);
    s = cluster_state_create();
    assert_int_equal(obey(make_found(CHECK_PARTITIONS, 3, 3)), 0);
    for (uint64_t id = 1; id <= NODES; id++) {
        struct cluster_command add = make_add(id);
        add.add.features |= UINT64_C(1) << WIRE_FEATURE_REBUILD;
        assert_int_equal(obey(add), 0);
    }
    struct cluster_command c = {.code = CLUSTER_PLACE};
    cluster_places_add(&bytes, &c.place.places, 0, &first);
    c.place.places.bytes = buffer_slice(&bytes);
    assert_int_equal(obey(c), 0);
    c = (struct cluster_command){.code = CLUSTER_REBUILD, .rebuild = {nodes("4")}};
    assert_int_equal(obey(c), ST_VERSION); /* an older build would refuse it in the log */
    c = (struct cluster_command){.code = CLUSTER_FEATURE, .feature = {WIRE_FEATURE_REBUILD}};
    assert_int_equal(obey(c), 0);
}

static int end(void **state)
{
    cluster_state_free(s);
    return 0;
}

static int rebuild(const char *lost)
{
    return obey((struct cluster_command){.code = CLUSTER_REBUILD, .rebuild = {nodes(lost)}});
}

static enum cluster_loss loss(const char *lost)
{
    struct cluster_nodes list = nodes(lost);
    struct ring_set survivors;
    return cluster_rebuild_loss(s, &list, 0, row(), &survivors);
}

static int step_to(enum ring_stage stage)
{
    return obey((struct cluster_command){.code = CLUSTER_STEP,
                                         .step = {.epoch = row()->epoch, .stage = stage}});
}

static void report(uint64_t node, struct cluster_survey survey)
{
    survey.node = node;
    survey.epoch = row()->epoch;
    assert_int_equal(obey((struct cluster_command){.code = CLUSTER_SURVEY, .survey = survey}), 0);
}

static struct cluster_survey log_of(uint64_t commit, uint64_t last_index, uint64_t last_term)
{
    return (struct cluster_survey){.usable = 1,
                                   .term = last_term,
                                   .commit = commit,
                                   .commit_term = 1,
                                   .last_index = last_index,
                                   .last_term = last_term};
}

/* 0: none is chosen yet. */
static uint64_t chosen(void)
{
    bool done = ring_row_surveyed(row()) && row()->survey.best != 0;
    return done ? row()->owners.list[row()->survey.best - 1].node : 0;
}

static void test_what_is_lost(void **state)
{
    place_at("4567");
    assert_int_equal(loss("4"), CLUSTER_LOSS_UNTOUCHED);
    assert_int_equal(loss("45"), CLUSTER_LOSS_NOTHING);
    assert_int_equal(loss("456"), CLUSTER_LOSS_LATEST);
    assert_int_equal(loss("4567"), CLUSTER_LOSS_ALL);
    uint64_t epoch = cluster_state_epoch(s);
    assert_int_equal(rebuild("4567"), ST_DENIED);
    assert_int_equal(rebuild("1245"), ST_DENIED); /* the cluster log's majority */
    assert_int_equal(rebuild("44"), ST_INVALID);
    assert_int_equal(rebuild(""), ST_INVALID);
    assert_int_equal(cluster_state_epoch(s), epoch);
}

static void test_longest_log_wins(void **state)
{
    place_at("45678");
    uint64_t last = cluster_state_replica_last(s);
    assert_int_equal(rebuild("456"), 0);
    assert_int_equal(ring_map_member(cluster_state_map(s), 5)->state, RING_REMOVING);
    assert_int_equal(row()->owners.count, 2);
    assert_true(row()->owners.list[0].id > last && row()->other.list[1].id <= last);
    report(7, log_of(10, 12, 1));
    assert_int_equal(step_to(RING_SETTLED), ST_INVALID); /* node 8 is not fenced yet */
    report(8, log_of(9, 13, 1));
    assert_int_equal(chosen(), 8);
    assert_int_equal(step_to(RING_SETTLED), 0);
}

/* Figure 3.7 of the dissertation: node 7 has an entry of a later term where another was committed.
 */
static void test_committed_entry_beats_later_term(void **state)
{
    struct cluster_survey stale = log_of(9, 10, 3);
    place_at("45678");
    assert_int_equal(rebuild("456"), 0);
    report(7, stale);
    report(8, log_of(10, 10, 1));
    assert_int_equal(chosen(), 0); /* node 7 has to look for entry 10 */
    stale.usable = 0;
    report(7, stale);
    assert_int_equal(chosen(), 8);
    assert_int_equal(row()->survey.term, 3);
}

static void test_chosen_survivor_is_lost(void **state)
{
    place_at("45678");
    uint64_t former = row()->owners.list[4].id;
    assert_int_equal(rebuild("456"), 0);
    report(7, log_of(10, 12, 1));
    report(8, log_of(10, 10, 1));
    uint64_t fenced = row()->owners.list[1].id;
    report(7, (struct cluster_survey){0}); /* its replica is damaged */
    assert_int_equal(row()->survey.reported, 0);
    assert_true(row()->owners.list[1].id > fenced);
    struct cluster_command remove = {.code = CLUSTER_MARK, .mark = {7, 0, RING_REMOVING}};
    assert_int_equal(obey(remove), ST_DENIED);
    assert_int_equal(rebuild("7"), 0);
    assert_int_equal(row()->other.list[0].id, former);
    report(8, log_of(10, 10, 1));
    assert_int_equal(chosen(), 8);
}

static void test_no_survivor_has_data(void **state)
{
    place_at("45");
    assert_int_equal(rebuild("4"), 0);
    report(5, (struct cluster_survey){0});
    assert_int_equal(step_to(RING_SETTLED), ST_INVALID);
}

/* The newcomer may have more than the owner that is left. */
static void test_joint_configuration(void **state)
{
    place_at("456");
    struct cluster_command move = {.code = CLUSTER_MOVE,
                                   .move = {.epoch = row()->epoch, .to = nodes("567")}};
    assert_int_equal(obey(move), 0);
    assert_int_equal(loss("67"), CLUSTER_LOSS_UNTOUCHED);
    assert_int_equal(step_to(RING_JOINT), 0);
    assert_int_equal(loss("67"), CLUSTER_LOSS_LATEST);
    assert_int_equal(rebuild("56"), 0);
    report(7, log_of(10, 12, 1));
    report(4, log_of(10, 11, 1));
    assert_int_equal(chosen(), 7);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_what_is_lost, end),
        cmocka_unit_test_teardown(test_longest_log_wins, end),
        cmocka_unit_test_teardown(test_committed_entry_beats_later_term, end),
        cmocka_unit_test_teardown(test_chosen_survivor_is_lost, end),
        cmocka_unit_test_teardown(test_no_survivor_has_data, end),
        cmocka_unit_test_teardown(test_joint_configuration, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
