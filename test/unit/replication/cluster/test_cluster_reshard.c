/* Attempts to spread a home in the cluster log: how they begin, and that each ends once. */
#include "cluster/state/cluster_reshard.h"

#include "cluster_check.h"
#include "ring/slot.h"

#define ZERO CLUSTER_KEYSPACE_ZERO
#define HOME 3
#define RUN(CODE, name, ...) \
    run(&(struct cluster_command){.code = CLUSTER_##CODE, .name = {__VA_ARGS__}})

static struct cluster_state *cluster;

/* Each state passes through its encoding. */
static int run(const struct cluster_command *c)
{
    int st = apply(cluster, c).st;
    struct cluster_state *copy = copy_of(cluster);
    assert_non_null(copy);
    cluster_state_free(cluster);
    cluster = copy;
    return st;
}

static const struct cluster_keyspace *zero(void)
{
    return cluster_state_place(cluster, 0);
}

static uint32_t attempt(void)
{
    assert_int_equal(RUN(RESHARD_BEGIN, reshard_begin, ZERO, zero()->epoch), 0);
    assert_int_equal(zero()->cancelled, RESHARD_NOT_CANCELLED);
    assert_false(cluster_state_dropped(cluster, zero()->next));
    return zero()->next;
}

static void expect_cancelled(uint32_t next, enum reshard_reason reason)
{
    assert_null(cluster_resharding(cluster));
    assert_int_equal(zero()->cancelled, reason);
    assert_int_equal(zero()->home, HOME);
    assert_true(cluster_state_dropped(cluster, next));
    assert_int_equal(RUN(RESHARD_SWITCH, reshard_switch, ZERO, next, 1), ST_DENIED);
}

static int setup(void **state)
{
    struct cluster_command c = make_found(CHECK_PARTITIONS, 3, 3);
    cluster = cluster_state_create();
    assert_int_equal(run(&c), 0);
    for (uint64_t id = 1; id <= 3; id++) {
        c = make_add(id);
        c.add.features = wire_versions.features;
        assert_int_equal(run(&c), 0);
    }
    assert_int_equal(RUN(FEATURE, feature, WIRE_FEATURE_HOMES), 0);
    assert_int_equal(RUN(HOME_FLUSH, home_flush, ZERO, 0, HOME), 0);
    assert_int_equal(RUN(RESHARD_BEGIN, reshard_begin, ZERO, 0), ST_VERSION);
    return RUN(FEATURE, feature, WIRE_FEATURE_RESHARD);
}

static int teardown(void **state)
{
    cluster_state_free(cluster);
    return 0;
}

static void test_switch(void **state)
{
    uint32_t old = zero()->incarnation, next = attempt();
    assert_int_equal(RUN(RESHARD_BEGIN, reshard_begin, ZERO, 0), ST_DENIED);
    assert_int_equal(RUN(RESHARD_CLAIM, reshard_claim, ZERO, next, 2), 0);
    assert_int_equal(RUN(RESHARD_CLAIM, reshard_claim, ZERO, next, 2), ST_DENIED);
    assert_int_equal(RUN(RESHARD_SWITCH, reshard_switch, ZERO, next, 77), 0);
    assert_int_equal(RUN(RESHARD_CANCEL, reshard_cancel, ZERO, next, RESHARD_NODE_DOWN), ST_DENIED);
    assert_int_equal(zero()->incarnation, next);
    assert_true(cluster_state_dropped(cluster, old));
    assert_int_equal(RUN(RESHARD_BEGIN, reshard_begin, ZERO, 0), ST_DENIED);
    assert_int_equal(RUN(KEYSPACE_FLUSH, keyspace_flush, ZERO, 0), 0);
    assert_int_equal(zero()->home, SLOT_NO_HOME);
    assert_int_equal(zero()->former_home, HOME);
    assert_int_equal(zero()->sealed_ms, 77);
    assert_true(zero()->atomic);
}

static void test_late_commands_miss_the_next_attempt(void **state)
{
    uint64_t epoch = zero()->epoch;
    uint32_t first = attempt();
    assert_int_equal(RUN(RESHARD_CANCEL, reshard_cancel, ZERO, first, 0), ST_INVALID);
    assert_int_equal(RUN(RESHARD_CANCEL, reshard_cancel, ZERO, first, RESHARD_DISK_FULL), 0);
    expect_cancelled(first, RESHARD_DISK_FULL);
    assert_int_equal(RUN(RESHARD_BEGIN, reshard_begin, ZERO, epoch), ST_AGAIN);
    uint32_t second = attempt();
    assert_int_equal(RUN(RESHARD_CLAIM, reshard_claim, ZERO, first, 2), ST_DENIED);
    assert_int_equal(RUN(RESHARD_SWITCH, reshard_switch, ZERO, first, 1), ST_DENIED);
    assert_int_equal(RUN(RESHARD_CANCEL, reshard_cancel, ZERO, first, 1), ST_DENIED);
    assert_int_equal(zero()->next, second);
}

static void test_other_commands_cancel(void **state)
{
    uint32_t next = attempt();
    assert_int_equal(RUN(KEYSPACE_FLUSH, keyspace_flush, 0, 0), 0);
    expect_cancelled(next, RESHARD_BY_FLUSH);
    next = attempt();
    assert_int_equal(RUN(FEATURE, feature, WIRE_FEATURE_HISTORY), 0);
    assert_int_equal(RUN(HISTORY, history, ZERO, 0, 60), 0);
    expect_cancelled(next, RESHARD_BY_HISTORY);
    assert_int_equal(RUN(RESHARD_BEGIN, reshard_begin, ZERO, 0), ST_DENIED);
}

static void test_one_at_a_time(void **state)
{
    assert_int_equal(RUN(HOME_CREATE, home_create, slice_str("q"), .home = HOME), 0);
    uint32_t id = cluster_state_keyspace(cluster, slice_str("q"))->id;
    assert_int_equal(RUN(RESHARD_BEGIN, reshard_begin, id, 0), 0);
    uint32_t next = cluster_resharding(cluster)->next;
    assert_int_equal(RUN(RESHARD_BEGIN, reshard_begin, ZERO, 0), ST_DENIED);
    assert_int_equal(RUN(KEYSPACE_DROP, keyspace_drop, id, 0), 0);
    assert_true(cluster_state_dropped(cluster, next));
    attempt();
}

static void test_found_anew_leaves_the_outcome_open(void **state)
{
    uint32_t next = attempt();
    assert_int_equal(RUN(ANEW, anew, .cluster = 4711, .node = 1, .self = 99,
                         .features = wire_versions.features, .birth = 1, .replicas = 100000),
                     0);
    assert_true(zero()->inherited);
    assert_int_equal(RUN(RESHARD_CLAIM, reshard_claim, ZERO, next, 99), ST_DENIED);
    assert_int_equal(RUN(RESHARD_CANCEL, reshard_cancel, ZERO, next, RESHARD_BY_OPERATOR),
                     ST_AGAIN);
    assert_int_equal(RUN(RESHARD_CANCEL, reshard_cancel, ZERO, next, RESHARD_BY_ANEW), 0);
    expect_cancelled(next, RESHARD_BY_ANEW);
    assert_true(attempt() > next + 1); /* the former cluster may have used further ids */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_switch, setup, teardown),
        cmocka_unit_test_setup_teardown(test_late_commands_miss_the_next_attempt, setup, teardown),
        cmocka_unit_test_setup_teardown(test_other_commands_cancel, setup, teardown),
        cmocka_unit_test_setup_teardown(test_one_at_a_time, setup, teardown),
        cmocka_unit_test_setup_teardown(test_found_anew_leaves_the_outcome_open, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
