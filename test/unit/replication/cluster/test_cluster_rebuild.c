/* The cluster log's part of a rebuild: which partitions it takes, and which survivor it chooses. */
#include "cluster/state/cluster_rebuild.h"

#include "base/check.h"
#include "cluster_check.h"

#define NODES 9 /* 1 to 3 vote in the cluster log; the others have partition 0 */

static struct cluster_state *s;
static uint8_t layer; /* the tested partition's layer */

static const struct ring_row *row(void)
{
    return ring_map_row(cluster_state_map(s), layer, 0);
}

/* Applies a command, and checks that the new state survives encoding and decoding. */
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

static void place(const char *owners)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct cluster_nodes first = nodes(owners);
    struct cluster_command c = {.code = CLUSTER_PLACE, .place = {.layer = layer}};
    cluster_places_add(&bytes, &c.place.places, 0, &first);
    c.place.places.bytes = buffer_slice(&bytes);
    assert_int_equal(obey(c), 0);
}

static int switch_on(enum wire_feature feature)
{
    return obey((struct cluster_command){.code = CLUSTER_FEATURE, .feature = {feature}});
}

static void place_at(const char *owners)
{
    layer = 0;
    s = cluster_state_create();
    assert_int_equal(obey(make_found(CHECK_PARTITIONS, 3, 3)), 0);
    for (uint64_t id = 1; id <= NODES; id++) {
        struct cluster_command add = make_add(id);
        add.add.features |= UINT64_C(1) << WIRE_FEATURE_REBUILD |
                            UINT64_C(1) << WIRE_FEATURE_LAYERS | UINT64_C(1) << WIRE_FEATURE_QUORUM;
        assert_int_equal(obey(add), 0);
    }
    place(owners);
    struct cluster_command c = {.code = CLUSTER_REBUILD, .rebuild = {.lost = nodes("4")}};
    assert_int_equal(obey(c), ST_VERSION); /* an older build would refuse it in the log */
    assert_int_equal(switch_on(WIRE_FEATURE_REBUILD), 0);
}

/* `anew` has a bit for each node that gets a new replica. */
static void move_to(const char *to, uint8_t anew)
{
    struct cluster_command c = {
        .code = CLUSTER_MOVE,
        .move = {.layer = layer, .epoch = row()->epoch, .to = nodes(to), .anew = anew}};
    assert_int_equal(obey(c), 0);
}

static int end(void **state)
{
    cluster_state_free(s);
    return 0;
}

static int rebuild(const char *lost)
{
    return obey(
        (struct cluster_command){.code = CLUSTER_REBUILD, .rebuild = {.lost = nodes(lost)}});
}

static enum cluster_loss loss(const char *lost)
{
    struct cluster_lost list = {0};
    struct ring_set survivors;
    for (; *lost != '\0'; lost++)
        cluster_lost_add(&list, (uint64_t)(*lost - '0'));
    return cluster_rebuild_loss(s, &list, layer, row(), false, &survivors);
}

static int step_to(enum ring_stage stage)
{
    return obey((struct cluster_command){
        .code = CLUSTER_STEP, .step = {.layer = layer, .epoch = row()->epoch, .stage = stage}});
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

/* Returns the chosen survivor, or 0 if there is none yet. */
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
    assert_int_equal(rebuild("1245"), ST_DENIED); /* would lose the cluster log's majority */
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

/* Figure 3.7 of the Raft dissertation: node 7 has a later-term entry at an index where another
 * entry was committed. */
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

/* A survivor without data is left out, since its node may never be able to store a replica. */
static void test_survivor_without_data_is_left_out(void **state)
{
    place_at("4567");
    assert_int_equal(rebuild("45"), 0);
    report(7, log_of(10, 10, 1));
    report(6, (struct cluster_survey){0});
    assert_int_equal(chosen(), 7);
    report(6, (struct cluster_survey){0});
    assert_int_equal(row()->owners.count, 1);
    report(7, log_of(10, 11, 2));
    assert_int_equal(chosen(), 7);
}

static void test_no_survivor_has_data(void **state)
{
    place_at("45");
    assert_int_equal(rebuild("4"), 0);
    report(5, (struct cluster_survey){0});
    assert_int_equal(step_to(RING_SETTLED), ST_INVALID);
}

/* The joining replica may have more entries than the surviving owner. */
static void test_joint_configuration(void **state)
{
    place_at("456");
    move_to("567", 0);
    assert_int_equal(loss("67"), CLUSTER_LOSS_UNTOUCHED);
    assert_int_equal(step_to(RING_JOINT), 0);
    assert_int_equal(loss("67"), CLUSTER_LOSS_LATEST);
    assert_int_equal(rebuild("56"), 0);
    report(7, log_of(10, 12, 1));
    report(4, log_of(10, 11, 1));
    assert_int_equal(chosen(), 7);
}

/* The listing must not promise data that the surviving node no longer has. */
static void test_survivor_has_lost_its_replica(void **state)
{
    place_at("456");
    struct cluster_add add = make_add(6).add;
    const struct cluster_member *m = cluster_state_member(s, 6);
    struct cluster_command restored = {.code = CLUSTER_UPDATE,
                                       .update = {.node = 6,
                                                  .host = add.host,
                                                  .client_port = add.client_port,
                                                  .peer_port = add.peer_port,
                                                  .version_min = m->version_min,
                                                  .version_max = m->version_max,
                                                  .features = m->features,
                                                  .birth = m->birth + 1}};
    assert_int_equal(obey(restored), 0);
    assert_int_equal(loss("45"), CLUSTER_LOSS_WIPED);
    move_to("456", 1 << 2);
    assert_int_equal(loss("45"), CLUSTER_LOSS_UNCOPIED);
}

/* Brings a quorum partition to `stage` of a move from nodes 4, 5, 6 to nodes 6, 7, 8. */
static void move_quorum(enum ring_stage stage)
{
    struct cluster_command create = {
        .code = CLUSTER_KEYSPACE_CREATE,
        .keyspace_create = {.name = slice_str("q"), .mode = RING_QUORUM, .replicas = 3}};
    place_at("123");
    assert_int_equal(switch_on(WIRE_FEATURE_LAYERS), 0);
    assert_int_equal(switch_on(WIRE_FEATURE_QUORUM), 0);
    assert_int_equal(obey(create), 0);
    layer = cluster_state_keyspace(s, slice_str("q"))->layer;
    place("456");
    move_to("678", 0);
    while (row()->stage != stage)
        assert_int_equal(step_to(row()->stage + 1), 0);
}

static void check_set(const struct ring_set *set, const char *digits)
{
    struct cluster_nodes expected = nodes(digits);
    assert_int_equal(set->count, expected.count);
    for (unsigned i = 0; i < set->count; i++)
        assert_int_equal(set->list[i].node, expected.list[i]);
}

/* The move continues: as owners, joining replicas would block reads until they catch up. Leaving
 * replicas count as survivors. */
static void test_quorum_move_goes_on(void **state)
{
    static const struct {
        enum ring_stage before;
        const char *lost;
        enum cluster_loss loss;
        enum ring_stage after;
        const char *owners, *other;
    } cases[] = {
        {RING_WRITE_BOTH, "45", CLUSTER_LOSS_LATEST, RING_WRITE_BOTH, "6", "678"},
        {RING_WRITE_BOTH, "456", CLUSTER_LOSS_UNCOPIED, RING_SETTLED, "78", ""},
        {RING_WRITE_BOTH, "4578", CLUSTER_LOSS_LATEST, RING_SETTLED, "6", ""},
        {RING_READ_NEW, "67", CLUSTER_LOSS_LATEST, RING_READ_NEW, "45", "8"},
        {RING_READ_NEW, "678", CLUSTER_LOSS_LATEST, RING_SETTLED, "45", ""},
        {RING_CLEANUP, "67", CLUSTER_LOSS_LATEST, RING_CLEANUP, "8", "45"},
        {RING_CLEANUP, "678", CLUSTER_LOSS_LATEST, RING_SETTLED, "45", ""},
    };
    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++) {
        move_quorum(cases[i].before);
        assert_int_equal(loss(cases[i].lost), cases[i].loss);
        assert_int_equal(rebuild(cases[i].lost), 0);
        assert_int_equal(row()->stage, cases[i].after);
        check_set(&row()->owners, cases[i].owners);
        check_set(&row()->other, cases[i].other);
        end(state);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_what_is_lost, end),
        cmocka_unit_test_teardown(test_longest_log_wins, end),
        cmocka_unit_test_teardown(test_committed_entry_beats_later_term, end),
        cmocka_unit_test_teardown(test_chosen_survivor_is_lost, end),
        cmocka_unit_test_teardown(test_survivor_without_data_is_left_out, end),
        cmocka_unit_test_teardown(test_no_survivor_has_data, end),
        cmocka_unit_test_teardown(test_joint_configuration, end),
        cmocka_unit_test_teardown(test_survivor_has_lost_its_replica, end),
        cmocka_unit_test(test_quorum_move_goes_on),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
