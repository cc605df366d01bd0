/* What the cluster log's leader proposes while members are dead, with 256 partitions. */
#include "cluster_check.h"

#define PARTITIONS   256
#define NODES_MAX    16
#define COMMANDS_MAX 20000

static uint32_t dead; /* a bit for each id */

static bool is_dead(const void *ctx, uint64_t node)
{
    return dead >> node & 1;
}

static struct cluster_limits limits;

static const struct ring_row *row_of(const struct cluster_state *s, unsigned layer, unsigned i)
{
    return ring_map_row(cluster_state_map(s), layer, i);
}

static const struct ring_member *member(const struct cluster_state *s, uint64_t node)
{
    return ring_map_member(cluster_state_map(s), node);
}

static bool votes(const struct cluster_state *s, uint64_t node)
{
    uint64_t epoch;
    return ring_set_has_node(cluster_state_voters(s, &epoch), node);
}

/* In both layers, those that it is being given included. */
static unsigned replicas_of(const struct cluster_state *s, uint64_t node)
{
    unsigned count = 0;
    for (unsigned layer = 0; layer < ring_map_layers(cluster_state_map(s)); layer++)
        for (unsigned i = 0; i < PARTITIONS; i++)
            count += ring_set_has_node(&row_of(s, layer, i)->owners, node) ||
                     ring_set_has_node(&row_of(s, layer, i)->other, node);
    return count;
}

static void obey(struct cluster_state *s, struct cluster_command c)
{
    assert_string_equal(apply(s, &c).why, "");
}

static void add(struct cluster_state *s, uint64_t node, const char *zone)
{
    struct cluster_command c = make_add(node);
    c.add.zone = slice_make(zone, 1);
    obey(s, c);
}

static struct cluster_result mark(struct cluster_state *s, uint64_t node, uint8_t state)
{
    struct cluster_command c = {.code = CLUSTER_MARK, .mark = {.node = node, .state = state}};
    return apply(s, &c);
}

/* Applies the leader's next command. No dead member may gain or lose anything by a move or a vote.
 */
static bool propose(struct cluster_state *s)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct cluster_command c;
    if (!cluster_next_move(s, &limits, &bytes))
        return false;
    assert_int_equal(cluster_command_decode(buffer_slice(&bytes), &c), 0);
    for (uint64_t node = 1; node <= NODES_MAX; node++) {
        if (!is_dead(NULL, node) || member(s, node) == NULL)
            continue;
        if (c.code == CLUSTER_VOTERS && cluster_nodes_has(&c.voters.voters, node))
            assert_true(votes(s, node));
        if (c.code == CLUSTER_MOVE && ring_member_eligible(member(s, node)))
            assert_int_equal(
                cluster_nodes_has(&c.move.to, node),
                ring_set_has_node(&row_of(s, c.move.layer, c.move.partition)->owners, node));
    }
    obey(s, c);
    return true;
}

static void step_row(struct cluster_state *s, unsigned layer, unsigned i, uint8_t stage)
{
    obey(s, (struct cluster_command){
                .code = CLUSTER_STEP,
                .step = {(uint8_t)layer, (uint16_t)i, row_of(s, layer, i)->epoch, stage}});
}

/* Whether the nodes could advance the move. */
static bool can_advance(const struct ring_row *row, bool quorum, const struct cluster_state *s)
{
    unsigned owners = 0, others = 0;
    for (unsigned i = 0; i < row->owners.count; i++) {
        uint64_t node = row->owners.list[i].node;
        owners += !is_dead(NULL, node);
        if (quorum && row->stage != RING_CLEANUP && is_dead(NULL, node) &&
            member(s, node)->state != RING_REMOVING && !ring_set_has_node(&row->other, node))
            return false;
    }
    for (unsigned i = 0; i < row->other.count; i++) {
        uint64_t node = row->other.list[i].node;
        others += !is_dead(NULL, node);
        if (row->stage != RING_CLEANUP && is_dead(NULL, node) &&
            !ring_set_has_node(&row->owners, node))
            return false;
    }
    return 2 * owners > row->owners.count &&
           (row->stage == RING_CLEANUP || 2 * others > row->other.count);
}

/* Advances each move by a stage, unless it is stuck. Returns whether any has advanced. */
static bool advance(struct cluster_state *s)
{
    static const uint8_t next[] = {[RING_LEARN] = RING_JOINT,
                                   [RING_JOINT] = RING_CLEANUP,
                                   [RING_WRITE_BOTH] = RING_READ_NEW,
                                   [RING_READ_NEW] = RING_CLEANUP,
                                   [RING_CLEANUP] = RING_SETTLED};
    bool any = false;
    for (unsigned layer = 0; layer < ring_map_layers(cluster_state_map(s)); layer++) {
        for (unsigned i = 0; i < PARTITIONS; i++) {
            const struct ring_row *row = row_of(s, layer, i);
            if (row->stage == RING_SETTLED || !can_advance(row, layer == 1, s))
                continue;
            step_row(s, layer, i, next[row->stage]);
            any = true;
        }
    }
    return any;
}

static void settle(struct cluster_state *s)
{
    for (unsigned commands = 0; propose(s) || advance(s); commands++)
        assert_true(commands < COMMANDS_MAX);
    assert_null(cluster_state_broken(s));
}

static unsigned count_stage(const struct cluster_state *s, unsigned layer, uint8_t stage)
{
    unsigned count = 0;
    for (unsigned i = 0; i < PARTITIONS; i++)
        count += row_of(s, layer, i)->stage == stage;
    return count;
}

static void create_quorum(struct cluster_state *s)
{
    obey(s, (struct cluster_command){.code = CLUSTER_FEATURE, .feature = {WIRE_FEATURE_LAYERS}});
    obey(s, (struct cluster_command){
                .code = CLUSTER_KEYSPACE_CREATE,
                .keyspace_create = {.name = slice_str("q"), .mode = RING_QUORUM, .replicas = 3}});
}

/* A node for each letter, which is its zone. Layer 0 is strong. Layer 1, if wanted, is quorum. */
static struct cluster_state *make_cluster(const char *zones, bool quorum)
{
    struct cluster_state *s = cluster_state_create();
    dead = 0;
    limits = (struct cluster_limits){.moves_per_node = 2, .moves = 16, .dead = {.is = is_dead}};
    obey(s, make_found(PARTITIONS, 3, 3));
    for (uint64_t id = 1; zones[id - 1] != '\0'; id++)
        add(s, id, &zones[id - 1]);
    if (quorum)
        create_quorum(s);
    settle(s);
    return s;
}

static void check_zones_differ(const struct cluster_state *s)
{
    for (unsigned layer = 0; layer < ring_map_layers(cluster_state_map(s)); layer++) {
        for (unsigned i = 0; i < PARTITIONS; i++) {
            const struct ring_set *owners = &row_of(s, layer, i)->owners;
            unsigned zones = 0;
            for (unsigned j = 0; j < owners->count; j++)
                zones |= 1u << (member(s, owners->list[j].node)->zone[0] - 'a');
            assert_int_equal(__builtin_popcount(zones), 3);
        }
    }
}

static void test_replicas_of_a_node_that_goes_avoid_the_dead(void **state)
{
    for (unsigned how = RING_LEAVING; how <= RING_REMOVING; how++) {
        struct cluster_state *s = make_cluster("abcccc", true);
        unsigned before = replicas_of(s, 4);
        dead = 1u << 4 | (how == RING_REMOVING ? 1u << 3 : 0);
        assert_int_equal(mark(s, 3, (uint8_t)how).st, 0);
        settle(s);
        assert_null(member(s, 3));
        assert_int_equal(replicas_of(s, 4), before);
        assert_in_range(replicas_of(s, 5), replicas_of(s, 6) - 12, replicas_of(s, 6) + 12);
        check_zones_differ(s);
        dead = 0;
        settle(s);
        assert_in_range(replicas_of(s, 4), 2 * 81, 2 * 90);
        cluster_state_free(s);
    }
}

static void test_a_dead_heir_is_passed_over(void **state)
{
    struct cluster_state *s = make_cluster("abcc", false);
    add(s, 5, "c");
    dead = 1u << 3 | 1u << 5;
    obey(s, (struct cluster_command){.code = CLUSTER_REPLACE, .replace = {.node = 3, .heir = 5}});
    settle(s);
    assert_null(member(s, 3));
    assert_int_equal(replicas_of(s, 4), PARTITIONS);
    assert_int_equal(member(s, 5)->state, RING_JOINING);
    cluster_state_free(s);
}

static void test_replicas_wait_for_their_zone(void **state)
{
    struct cluster_state *s = make_cluster("abcabc", true);
    unsigned before = replicas_of(s, 3), of_dead = replicas_of(s, 6);
    dead = 1u << 3 | 1u << 6;
    assert_int_equal(mark(s, 3, RING_REMOVING).st, 0);
    settle(s);
    assert_int_equal(replicas_of(s, 3), before);
    add(s, 7, "c");
    settle(s);
    assert_null(member(s, 3));
    assert_int_equal(replicas_of(s, 6), of_dead);
    assert_int_equal(member(s, 7)->state, RING_ACTIVE);
    check_zones_differ(s);
    cluster_state_free(s);
}

static void test_other_moves_get_no_other_target(void **state)
{
    struct cluster_state *s = make_cluster("abccc", true);
    unsigned before = replicas_of(s, 4);
    dead = 1u << 4;
    obey(s, (struct cluster_command){.code = CLUSTER_WEIGHT, .weight = {.node = 3, .weight = 0}});
    settle(s);
    assert_int_equal(replicas_of(s, 4), before);
    assert_true(replicas_of(s, 3) > 0);
    dead = 0;
    settle(s);
    assert_int_equal(replicas_of(s, 3), 0);
    cluster_state_free(s);
}

static void test_a_new_keyspace_avoids_the_dead(void **state)
{
    struct cluster_state *s = make_cluster("abcc", false);
    unsigned before = replicas_of(s, 4);
    dead = 1u << 2 | 1u << 4;
    create_quorum(s);
    settle(s);
    assert_int_equal(replicas_of(s, 4), before);
    assert_int_equal(replicas_of(s, 2), 2 * PARTITIONS); /* its zone has no other node */
    check_zones_differ(s);
    cluster_state_free(s);
}

static void test_votes_go_to_the_living(void **state)
{
    struct cluster_state *s = make_cluster("abcabcab", false);
    uint64_t spare[3], count = 0;
    for (uint64_t id = 1; id <= 8; id++)
        if (!votes(s, id))
            spare[count++] = id;
    assert_int_equal(count, 3);
    dead = 1u << 1 | 1u << spare[0];
    assert_int_equal(mark(s, 1, RING_REMOVING).st, 0);
    assert_true(propose(s));
    assert_true(votes(s, spare[1]) != votes(s, spare[2]));
    uint64_t first = votes(s, spare[1]) ? spare[1] : spare[2];
    dead |= 1u << first;
    limits.dead_learners = (struct cluster_nodes){.count = 1, .list = {first}};
    assert_true(propose(s));
    assert_false(votes(s, first));
    assert_true(votes(s, spare[1] + spare[2] - first));
    cluster_state_free(s);
}

static void test_a_leaving_voter_stays_as_the_third(void **state)
{
    struct cluster_state *s = make_cluster("abcd", false);
    obey(s, (struct cluster_command){.code = CLUSTER_WEIGHT, .weight = {.node = 3, .weight = 0}});
    settle(s);
    dead = 1u << 4;
    assert_int_equal(mark(s, 3, RING_LEAVING).st, 0);
    settle(s);
    assert_true(votes(s, 3));
    dead = 0;
    settle(s);
    assert_null(member(s, 3));
    assert_true(votes(s, 4));
    cluster_state_free(s);
}

/* The strong moves to node 5 stay, as they do while their partitions' leaders have not acted. */
static void test_stalled_moves_count_towards_no_limit(void **state)
{
    struct cluster_state *s = make_cluster("abcd", false);
    limits.moves = limits.moves_per_node = 1;
    add(s, 5, "e");
    while (propose(s))
        continue;
    dead = 1u << 5;
    assert_int_equal(count_stage(s, 0, RING_LEARN), 1);
    obey(s, (struct cluster_command){.code = CLUSTER_WEIGHT, .weight = {.node = 5, .weight = 1}});
    add(s, 6, "f");
    settle(s);
    assert_int_equal(count_stage(s, 0, RING_LEARN), 1);
    assert_int_equal(member(s, 6)->state, RING_ACTIVE);
    for (uint64_t id = 1; id <= 4; id++)
        assert_in_range(replicas_of(s, id), 145, 163);
    cluster_state_free(s);
}

/* Begins a move of quorum partition 0 from its first owner to the one node that lacks it. */
static const struct ring_row *begin_quorum_move(struct cluster_state *s, uint64_t *ret_target)
{
    const struct ring_row *row = row_of(s, 1, 0);
    const struct ring_replica *owners = row->owners.list;
    *ret_target = 1 + 2 + 3 + 4 - owners[0].node - owners[1].node - owners[2].node;
    obey(s, (struct cluster_command){
                .code = CLUSTER_MOVE,
                .move = {.layer = 1,
                         .epoch = row->epoch,
                         .to = {3, {*ret_target, owners[1].node, owners[2].node}}}});
    return row;
}

static void test_a_quorum_move_goes_back_if_that_is_safe(void **state)
{
    struct cluster_state *s = make_cluster("abcd", true);
    uint64_t target;
    const struct ring_row *row = begin_quorum_move(s, &target);
    dead = 1u << row->owners.list[0].node; /* the target may have its last writes */
    settle(s);
    assert_int_equal(row->stage, RING_WRITE_BOTH);
    dead |= 1u << row->owners.list[1].node | 1u << target;
    settle(s);
    assert_int_equal(row->stage, RING_WRITE_BOTH);
    step_row(s, 1, 0, RING_READ_NEW);
    dead = 1u << target;
    assert_true(propose(s));
    assert_int_equal(row->stage, RING_WRITE_BOTH);
    assert_true(propose(s));
    assert_int_equal(row->stage, RING_SETTLED);
    assert_false(ring_set_has_node(&row->owners, target));
    cluster_state_free(s);
}

/* Some nodes of one zone die, and one of its nodes is removed. Weights differ, and a node may join.
 * The plan comes to rest, with no move left stuck. */
static void test_random_clusters_come_to_rest(void **state)
{
    for (uint64_t seed = 1; seed <= 12; seed++) {
        struct prng random = prng_make(seed);
        char zones[NODES_MAX] = "abcabcc";
        unsigned nodes = 7 + (unsigned)prng_below(&random, 7);
        for (unsigned i = 7; i < nodes; i++)
            zones[i] = (char)('a' + prng_below(&random, 3 + seed % 2));
        struct cluster_state *s = make_cluster(zones, false);
        dead = 1u << 3 | 1u << 6;
        for (unsigned id = 8; id <= nodes; id++) {
            dead |= (uint32_t)(zones[id - 1] == 'c' && prng_below(&random, 2) == 0) << id;
            uint16_t weight = (uint16_t)(50 + prng_below(&random, 150));
            obey(s, (struct cluster_command){.code = CLUSTER_WEIGHT,
                                             .weight = {.node = id, .weight = weight}});
        }
        if (seed % 3 == 0)
            add(s, nodes + 1, "c");
        assert_int_equal(mark(s, 3, RING_REMOVING).st, 0);
        settle(s);
        if (member(s, 3) != NULL || count_stage(s, 0, RING_SETTLED) != PARTITIONS)
            fail_msg("seed %u: the removal has not ended", (unsigned)seed);
        check_zones_differ(s);
        cluster_state_free(s);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_replicas_of_a_node_that_goes_avoid_the_dead),
        cmocka_unit_test(test_a_dead_heir_is_passed_over),
        cmocka_unit_test(test_replicas_wait_for_their_zone),
        cmocka_unit_test(test_other_moves_get_no_other_target),
        cmocka_unit_test(test_a_new_keyspace_avoids_the_dead),
        cmocka_unit_test(test_votes_go_to_the_living),
        cmocka_unit_test(test_a_leaving_voter_stays_as_the_third),
        cmocka_unit_test(test_stalled_moves_count_towards_no_limit),
        cmocka_unit_test(test_a_quorum_move_goes_back_if_that_is_safe),
        cmocka_unit_test(test_random_clusters_come_to_rest),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
