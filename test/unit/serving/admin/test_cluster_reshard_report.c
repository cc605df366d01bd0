/* Progress, outcomes and advice for spreading a home, in a fake cluster. */
#include "cluster/state/cluster_reshard.h"
#include "cluster/status/cluster_usage.h"
#include "handlers/fake_relay.h"
#include "ring/slot.h"

#define MEMBERS          4
#define BYTES            INT64_C(1000)
#define ZERO             CLUSTER_KEYSPACE_ZERO
#define COMMAND          "KEYSPACE ALTER 0 PARTITIONS ALL ONLINE"

#define APPLY(CODE, ...) apply(&(struct cluster_command){.code = CLUSTER_##CODE, __VA_ARGS__})

static uint32_t apply(const struct cluster_command *c)
{
    struct cluster_result result = fake_apply(c);
    assert_int_equal(result.st, 0);
    fake_publish();
    return (uint32_t)result.value;
}

/* All members report keyspace 0 with these keys, and their disks. */
static void report(uint64_t keys, int64_t owners_free, int64_t other_free)
{
    const struct ring_row *row = ring_map_row(cluster_state_map(fake_state), 0, 0);
    for (unsigned m = 0; m < MEMBERS; m++) {
        struct node_load *load = &node->node->loads[m];
        load->node = fake_member(m);
        load->told_us = node->mono_us;
        load->has_usage = 1;
        load->usage[0] =
            (struct node_usage){cluster_state_place(fake_state, 0)->incarnation, keys, BYTES, 0};
        for (unsigned i = 0; i < NODE_LOAD_COUNT; i++)
            load->values[i] = -1;
        load->values[NODE_LOAD_disk_free_bytes] =
            ring_set_has_node(&row->owners, load->node) ? owners_free : other_free;
    }
}

static int64_t *load_of_n2(enum node_load_field field)
{
    return &node->node->loads[1].values[field];
}

static int setup_home(void **state)
{
    setup(state);
    fake_found(MEMBERS);
    APPLY(HOME_FLUSH, .home_flush = {.keyspace = ZERO, .home = slot_home(0)});
    report(2, 9 * BYTES, 9 * BYTES);
    return 0;
}

static uint32_t begin(void)
{
    uint32_t next = APPLY(RESHARD_BEGIN, .reshard_begin = {.keyspace = ZERO});
    APPLY(RESHARD_CLAIM, .reshard_claim = {ZERO, next, fake_member(1)});
    return next;
}

static bool advises(void)
{
    return strstr(ask_text("CLUSTER STATUS"), COMMAND) != NULL;
}

static void test_progress_and_outcomes(void **state)
{
    assert_null(strstr(ask_text("STATUS"), "spreading"));
    assert_null(strstr(ask_text("KEYSPACE LIST DETAILS"), "spreading"));
    uint32_t next = begin();
    *load_of_n2(NODE_LOAD_reshard_incarnation) = next;
    *load_of_n2(NODE_LOAD_reshard_scanned_bytes) = 425;
    expect_in("STATUS", "\nspreading   keyspace 0: 42% copied\n");
    expect_in("STATUS", "health      ok\n");
    *load_of_n2(NODE_LOAD_reshard_scanned_bytes) = INT64_MAX;
    expect_in("STATUS", "keyspace 0: 99% copied\n");

    APPLY(RESHARD_CANCEL, .reshard_cancel = {ZERO, next, RESHARD_NODE_DOWN});
    expect_in("STATUS", "keyspace 0: cancelled, because a node was down\n");
    expect_in("STATUS", "health      ok\n");

    next = begin(); /* the last report is of the other attempt */
    expect_in("STATUS", "keyspace 0: 0% copied\n");
    APPLY(RESHARD_SWITCH, .reshard_switch = {ZERO, next, node->wall_ms});
    expect_in("STATUS", "keyspace 0: done\n");
    node->wall_ms += UINT64_C(25) * 3600 * 1000;
    assert_null(strstr(ask_text("STATUS"), "spreading"));
    expect_in("KEYSPACE LIST DETAILS", "done");
}

static void test_advice_when_busy(void **state)
{
    assert_false(advises());
    *load_of_n2(NODE_LOAD_busy_home) = ZERO;
    assert_true(advises());
    expect_in("STATUS", "health      ok\nnext        keyspace 0 keeps one shard busy; spread it");
    begin();
    assert_false(advises());
    APPLY(HISTORY, .history = {.keyspace = ZERO, .seconds = 60});
    assert_false(advises());
    expect_in("STATUS", "can't spread while it has a history");
}

static void test_advice_when_disks_fill(void **state)
{
    static const struct {
        uint64_t keys;
        int64_t owners_free, other_free;
        bool advised;
    } cases[] = {
        {2, 1999, 3000, true},  {2, 2000, 3000, false},
        {2, 1999, 2000, false}, /* no node has more space */
        {2, 1999, -1, false},   {1, 1999, 3000, false},
    };
    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++) {
        report(cases[i].keys, cases[i].owners_free, cases[i].other_free);
        if (advises() != cases[i].advised)
            fail_msg("case %u", i);
    }
}

static void test_report_of_a_full_disk_is_outdated(void **state)
{
    node->group->relay = &part_ops;
    fake_publish();
    report(2, 1, 1);
    expect_in(COMMAND, "of disk space on node n1");
    node->node->loads[0].values[NODE_LOAD_disk_was_short] = 1;
    expect_in(COMMAND, "of disk space on node n2");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_progress_and_outcomes, setup_home, teardown_cluster),
        cmocka_unit_test_setup_teardown(test_advice_when_busy, setup_home, teardown_cluster),
        cmocka_unit_test_setup_teardown(test_advice_when_disks_fill, setup_home, teardown_cluster),
        cmocka_unit_test_setup_teardown(test_report_of_a_full_disk_is_outdated, setup_home,
                                        teardown_cluster),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
