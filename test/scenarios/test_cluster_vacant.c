/* A node frees the partitions that it has given up, and keeps their rows while it lacks evidence
 * that nobody needs them (cluster/driver/cluster_vacant.c). */
#include "cluster_rig.h"

#include "group/group_heal.h"
#include "sim/node/cluster_clearing.h"
#include "sim/world/tier.h"
#include "store/engine_image.h"

#define GIVER      4
#define PARTITIONS 8
#define LONG_MS    30000 /* several times what a clearing takes */

static struct engine_image *images[PARTITIONS];
static unsigned given; /* a bit for each partition that GIVER had */

static struct cluster_host *giver(void)
{
    return cluster_sim_host(&rig.sim, GIVER);
}

/* A bit for each partition of which GIVER has rows. */
static unsigned kept(void)
{
    unsigned bits = 0;
    for (unsigned p = 0; p < PARTITIONS; p++)
        bits |= (unsigned)cluster_clearing_has_rows(giver(), p) << p;
    return bits;
}

static const struct ring_row *row_of(unsigned p)
{
    return ring_map_row(cluster_state_map(cluster_sim_newest(&rig.sim)), 0, p);
}

static void weigh(uint16_t weight)
{
    const struct cluster_command c = {.code = CLUSTER_WEIGHT,
                                      .weight = {.node = GIVER, .weight = weight}};
    assert_int_equal(command(&rig, 1, &c).st, 0);
}

static void on_image(void *ctx)
{
}

static void images_end(void)
{
    for (unsigned p = 0; p < PARTITIONS; p++) {
        engine_image_free(images[p]);
        images[p] = NULL;
    }
}

static void start_four(uint64_t seed, uint8_t replicas)
{
    rig_start(&rig, seed);
    for (unsigned i = 1; i <= GIVER; i++) {
        rig.sim.founding[i].replicas = replicas;
        node_start(&rig, i, i < GIVER ? 3 : 0, true);
    }
    settle(&rig, 4, 60000);
    rig.loading = true;
    rig_run(&rig, 3000);
    given = kept();
    assert_true(__builtin_popcount(given) >= (replicas > 1 ? 2 : 1));
}

/* GIVER hands over all its partitions. It keeps their rows, because it has images of them. */
static void give_up(void)
{
    for (uint16_t p = 0; p < PARTITIONS; p++) {
        const struct engine_image_options options = {.partition = p, .moved = on_image};
        struct shard *s = giver()->shard;
        if (given >> p & 1)
            assert_int_equal(engine_image_create(s->engine, &options, s->lsn, &images[p]), 0);
    }
    weigh(0);
    rig_run(&rig, LONG_MS);
    settle(&rig, 4, 60000);
    for (unsigned p = 0; p < PARTITIONS; p++)
        assert_null(groups_find(giver()->groups, p));
    assert_int_equal(kept(), given);
}

static void start_given_up(uint64_t seed, uint8_t replicas)
{
    start_four(seed, replicas);
    give_up();
}

static void end_with(unsigned bits)
{
    rig_run(&rig, LONG_MS);
    assert_int_equal(kept(), bits);
    assert_null(world_failed(rig.world));
    rig_end(&rig);
}

static void cut_off(bool cut)
{
    for (unsigned i = 1; i < GIVER; i++) {
        (cut ? net_block : net_unblock)(rig.net, i, GIVER);
        (cut ? net_block : net_unblock)(rig.net, GIVER, i);
    }
}

static void test_each_place_waits_for_its_image(void **state)
{
    start_given_up(1, 3);
    unsigned first = (unsigned)__builtin_ctz(given);
    engine_image_free(images[first]);
    images[first] = NULL;
    rig_run(&rig, LONG_MS);
    assert_int_equal(kept(), given & ~(1u << first));
    images_end();
    check_rows(&rig, 4);
    end_with(0);
}

static void test_a_partition_returns_behind_an_image(void **state)
{
    start_given_up(2, 3);
    weigh(RING_WEIGHT_ONE);
    rig_run(&rig, LONG_MS);
    assert_non_null(cluster_sim_unsettled(&rig.sim, 4));
    for (unsigned p = 0; p < PARTITIONS; p++)
        assert_true(!(given >> p & 1) || groups_find(giver()->groups, p) == NULL);
    assert_int_equal(kept() & given, given);
    images_end();
    check_rows(&rig, 4);
    rig_end(&rig);
}

static void test_an_abandoned_image_stops_no_move(void **state)
{
    start_given_up(2, 3);
    weigh(RING_WEIGHT_ONE);
    rig_run(&rig, 70000);
    check_rows(&rig, 4);
    images_end();
    rig_end(&rig);
}

static void test_each_backup_delays_a_return(void **state)
{
    start_given_up(2, 3);
    for (unsigned round = 0; round < 2; round++) {
        weigh(RING_WEIGHT_ONE);
        rig_run(&rig, LONG_MS);
        for (unsigned p = 0; p < PARTITIONS; p++)
            assert_true(!(given >> p & 1) || groups_find(giver()->groups, p) == NULL);
        images_end();
        rig_run(&rig, LONG_MS);
        check_rows(&rig, 4);
        given = kept();
        give_up();
    }
    images_end();
    end_with(0);
}

/* The rig's gossip goes on, so the owners seem alive. */
static void test_a_state_from_disk_is_no_evidence(void **state)
{
    start_given_up(3, 3);
    images_end();
    process_die(rig.sim.p[GIVER], PROCESS_KILL);
    cut_off(true);
    node_start(&rig, GIVER, 0, true);
    rig_run(&rig, LONG_MS);
    assert_int_equal(cluster_state_epoch(cluster_sim_state(&rig.sim, GIVER)),
                     cluster_state_epoch(cluster_sim_newest(&rig.sim)));
    assert_int_equal(kept(), given);
    cut_off(false);
    end_with(0);
}

static void test_a_removed_node_keeps_its_rows(void **state)
{
    start_four(4, 3);
    assert_int_equal(mark(&rig, 1, GIVER, RING_REMOVING).st, 0);
    settle(&rig, 3, 60000);
    assert_true(cluster_sim_removed(giver()));
    end_with(given);
}

/* Only one move runs at a time, so the node is still a member after the first ones. */
static void test_only_a_leaving_node_clears_as_it_hands_over(void **state)
{
    static const enum ring_state states[] = {RING_LEAVING, RING_REMOVING};
    for (unsigned i = 0; i < ARRAY_SIZE(states); i++) {
        struct cluster_command set = {
            .code = CLUSTER_SET,
            .set = {.name = slice_str("moves-per-node"), .present = 1, .value = slice_str("1")}};
        start_four(5, 3);
        rig_run(&rig, 5000);
        assert_int_equal(command(&rig, 1, &set).st, 0);
        assert_int_equal(mark(&rig, 1, GIVER, states[i]).st, 0);
        set.set.value = slice_str("0");
        assert_int_equal(command(&rig, 1, &set).st, 0);
        rig_run(&rig, LONG_MS);
        unsigned owned = 0;
        for (unsigned p = 0; p < PARTITIONS; p++)
            owned |= (unsigned)ring_set_has_node(&row_of(p)->owners, GIVER) << p;
        assert_true(owned != 0 && owned != given);
        end_with(states[i] == RING_LEAVING ? owned : given);
    }
}

static void test_rows_stay_while_no_majority_of_owners_is_up(void **state)
{
    start_given_up(6, 2);
    uint64_t owner = row_of((unsigned)__builtin_ctz(given))->owners.list[0].node;
    unsigned lacking = 0;
    for (unsigned p = 0; p < PARTITIONS; p++)
        lacking |= (unsigned)ring_set_has_node(&row_of(p)->owners, owner) << p;
    process_die(rig.sim.p[owner], PROCESS_KILL);
    rig_run(&rig, 10000);
    images_end();
    rig_run(&rig, LONG_MS);
    assert_int_equal(kept(), given & lacking);
    node_start(&rig, (unsigned)owner, 3, true);
    end_with(0);
}

/* At the end the test clears a place itself. The checker must object, although a node is down. */
static void test_rows_stay_while_an_owner_has_lost_its_directory(void **state)
{
    start_given_up(6, 1);
    unsigned first = (unsigned)__builtin_ctz(given), lost = 0;
    unsigned owner = (unsigned)row_of(first)->owners.list[0].node;
    for (unsigned p = 0; p < PARTITIONS; p++)
        lost |= (unsigned)ring_set_has_node(&row_of(p)->owners, owner) << p;
    process_die(rig.sim.p[owner], PROCESS_KILL);
    process_wipe(rig.sim.p[owner]);
    node_start(&rig, owner, 0, true);
    rig_run(&rig, LONG_MS);
    images_end();
    rig_run(&rig, LONG_MS);
    assert_int_equal(kept(), given & lost);
    assert_null(world_failed(rig.world));
    process_die(rig.sim.p[owner % 3 + 1], PROCESS_KILL);
    assert_true(groups_clear_vacant(giver()->groups, first));
    rig_run(&rig, 5000);
    assert_non_null(world_failed(rig.world));
    rig_end(&rig);
}

static void test_rows_stay_while_their_partition_heals(void **state)
{
    start_given_up(7, 3);
    unsigned damaged = (unsigned)__builtin_ctz(given);
    RECOVERY_LIST_AUTO struct recovery_list list = {0};
    BUFFER_AUTO struct buffer report = {0};
    recovery_list_add(&list,
                      &(struct recovery_note){
                          .kind = RECOVERY_HEALS, .node = 2, .partitions = 1, .first = damaged});
    recovery_list_encode(&list, 0, &report);
    images_end();
    for (unsigned ms = 0; ms < LONG_MS; ms += 1000) {
        recovery_notes_decode(giver()->node->recovery_notes, 2, giver()->shard->now_us,
                              buffer_slice(&report));
        rig_run(&rig, 1000);
    }
    assert_int_equal(kept(), 1u << damaged);
    end_with(0);
}

static void test_a_full_disk_only_delays_it(void **state)
{
    static const enum tier_model_op ops[] = {TIER_MODEL_DROP, TIER_MODEL_BULK, TIER_MODEL_FINISH};
    for (unsigned i = 0; i < ARRAY_SIZE(ops); i++) {
        start_given_up(8, 3);
        tier_model_fail(process_tier_model(rig.sim.p[GIVER]), ops[i], ST_NOSPACE, 3);
        images_end();
        end_with(0);
    }
}

/* Returns false if the clearing has fewer steps. Counts the crashes that left unreachable rows. */
static bool crash_at(uint64_t step, bool returns, unsigned *inout_undropped)
{
    start_given_up(9, 3);
    struct tier_model *tier = process_tier_model(rig.sim.p[GIVER]);
    tier_model_crash_at(tier, step);
    images_end();
    for (unsigned ms = 0; ms < LONG_MS && !tier_model_crashed(tier) && kept() != 0; ms++)
        rig_run(&rig, 1);
    if (!tier_model_crashed(tier)) {
        rig_end(&rig);
        return false;
    }
    process_die(rig.sim.p[GIVER], PROCESS_KILL);
    if (returns)
        weigh(RING_WEIGHT_ONE);
    node_start(&rig, GIVER, 0, true);
    while (giver() == NULL)
        rig_run(&rig, 1);
    *inout_undropped +=
        engine_partition(giver()->shard->engine, (uint16_t)__builtin_ctz(given))->undropped;
    rig_run(&rig, LONG_MS);
    check_rows(&rig, 4);
    assert_true(cluster_clearing_over(&rig.sim, 0));
    assert_int_equal(kept() != 0, returns);
    rig_end(&rig);
    return true;
}

static void test_a_crash_at_each_step(void **state)
{
    unsigned undropped = 0;
    for (uint64_t step = 1; crash_at(step, false, &undropped); step++)
        assert_true(crash_at(step, true, &undropped));
    assert_true(undropped > 0);
}

/* The partitions come back before, during and after the step that clears them. */
static void test_partitions_return_at_any_moment(void **state)
{
    for (unsigned ms = 0; ms < 6000; ms += 500) {
        start_four(10 + ms, 3);
        weigh(0);
        rig_run(&rig, ms);
        weigh(RING_WEIGHT_ONE);
        rig_run(&rig, 15000);
        check_rows(&rig, 4);
        assert_true(cluster_clearing_over(&rig.sim, 0));
        assert_null(world_failed(rig.world));
        rig_end(&rig);
    }
}

static void test_standalone_rows_are_no_leftovers(void **state)
{
    rig_start(&rig, 11);
    node_start(&rig, GIVER, 0, false);
    rig_run(&rig, 1000);
    write_plain(&rig, GIVER);
    for (unsigned p = 0; p < PARTITIONS; p++)
        assert_false(groups_has_leftovers(giver()->groups, p));
    end_with((1u << PARTITIONS) - 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_place_waits_for_its_image),
        cmocka_unit_test(test_a_partition_returns_behind_an_image),
        cmocka_unit_test(test_an_abandoned_image_stops_no_move),
        cmocka_unit_test(test_each_backup_delays_a_return),
        cmocka_unit_test(test_a_state_from_disk_is_no_evidence),
        cmocka_unit_test(test_a_removed_node_keeps_its_rows),
        cmocka_unit_test(test_only_a_leaving_node_clears_as_it_hands_over),
        cmocka_unit_test(test_rows_stay_while_no_majority_of_owners_is_up),
        cmocka_unit_test(test_rows_stay_while_an_owner_has_lost_its_directory),
        cmocka_unit_test(test_rows_stay_while_their_partition_heals),
        cmocka_unit_test(test_a_full_disk_only_delays_it),
        cmocka_unit_test(test_a_crash_at_each_step),
        cmocka_unit_test(test_partitions_return_at_any_moment),
        cmocka_unit_test(test_standalone_rows_are_no_leftovers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
