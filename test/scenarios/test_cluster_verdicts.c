/* A reported fault stays in effect until it is known to be over, even if the reporting node dies or
 * becomes unreachable. The faults here are a broken link, a leaderless partition, a lagging
 * replica, and replicas that differ. Clocks are tested in test_group_faults.c and test_member.c. */
#include "cluster/status/cluster_health.h"
#include "cluster_rig.h"
#include "ring/slot.h"
#include "sim/world/process_private.h"
#include "store/engine_limit.h"

static struct cluster_host *host(unsigned i)
{
    return cluster_sim_host(&rig.sim, i);
}

static struct node_part *part(unsigned i, unsigned place)
{
    return &host(i)->node->parts[place];
}

static void tell_each_second(unsigned i)
{
    host(i)->cluster->options.sizes_us = 1000000;
}

static void three_start(uint64_t seed)
{
    rig_start(&rig, seed);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    for (unsigned i = 1; i <= 3; i++)
        tell_each_second(i);
}

static void die(unsigned i)
{
    process_die(rig.sim.p[i], PROCESS_KILL);
}

/* --- a broken link --- */

/* Returns whether node 1 reports a broken link, in node 3's view. */
static bool is_cut(void)
{
    const struct cluster_peer *peer = cluster_view_peer(host(3)->shard->view, 1);
    return peer != NULL && peer->cut;
}

/* Returns what CLUSTER SAFE-TO-STOP on node 3 says about that node. */
static bool may_stop(void)
{
    const struct shard *s = host(3)->shard;
    const struct cluster_facts facts = {
        .view = s->view, .node = host(3)->node, .now_us = s->now_us};
    struct cluster_risk risks[3];
    cluster_risks(&facts, risks);
    return cluster_risk_none(&risks[2]);
}

/* With their link broken, nodes 1 and 2 need node 3 for a majority. This is detected as quickly as
 * a dead node would be. */
static void test_link_known_soon(void **state)
{
    three_start(49);
    rig_run(&rig, 8000);
    assert_true(may_stop());
    rig.sim.unheard[1][2] = rig.sim.unheard[2][1] = true;
    for (unsigned ms = 0; may_stop(); ms += 100) {
        assert_true(ms < 6000);
        rig_run(&rig, 100);
    }
    rig.sim.unheard[1][2] = rig.sim.unheard[2][1] = false;
    for (unsigned ms = 0; !may_stop(); ms += 100) {
        assert_true(ms < 6000);
        rig_run(&rig, 100);
    }
    rig_end(&rig);
}

/* A dead node's silence is not reported as a broken link. */
static void test_death_is_no_broken_link(void **state)
{
    three_start(48);
    rig_run(&rig, 3000);
    die(2);
    for (unsigned ms = 0; ms < 20000; ms += 100) {
        rig_run(&rig, 100);
        assert_false(is_cut());
    }
    rig_end(&rig);
}

/* Node 1 knows only through node 3 that node 2 is alive. While node 3 is briefly down, node 1
 * considers node 2 dead. The link must still count as broken afterwards. */
static void test_link_known_by_who_went_away(void **state)
{
    three_start(50);
    rig.sim.unheard[1][2] = rig.sim.unheard[2][1] = true;
    for (unsigned ms = 0; !is_cut(); ms += 100) {
        assert_true(ms < 60000);
        rig_run(&rig, 100);
    }
    const struct cluster_gossip dead = {.peer = {.node = 2, .boot = 1, .reach = CLUSTER_DEAD},
                                        .address = slice_str("10.0.0.1:7002"),
                                        .zone = slice_str(""),
                                        .meta = buffer_slice(&rig.sim.meta[2])};
    cluster_gossip(host(1)->cluster, &dead, 1, true);
    rig_run(&rig, 5000);
    assert_true(is_cut());
    rig.sim.unheard[1][2] = rig.sim.unheard[2][1] = false;
    rig_run(&rig, 5000);
    assert_false(is_cut());
    rig_end(&rig);
}

/* --- a partition without a leader --- */

static uint64_t unlinked; /* the node to which link_to() reports no link */

static uint32_t link_to(struct env *env, uint64_t node)
{
    return node == unlinked ? 0 : 1;
}

static unsigned told_leaderless(unsigned i, unsigned place)
{
    unsigned count = 0;
    for (unsigned r = 0; r < RING_REPLICAS_MAX; r++) {
        uint64_t told_us = part(i, place)->leaderless_told_us[r];
        count += told_us != 0 && host(i)->shard->now_us < told_us + NODE_LEADERLESS_TOLD_US;
    }
    return count;
}

static void test_leaderless_told_by_who_is_cut_off(void **state)
{
    three_start(51);
    create_strong(&rig, 1, "two", 2);
    settle(&rig, 3, 20000);
    const struct ring_map *map = cluster_state_map(cluster_sim_newest(&rig.sim));
    const struct ring_set *owners = &ring_map_row(map, 1, 0)->owners;
    unsigned place = slot_place(1, 0, partitions);
    unsigned dead = (unsigned)owners->list[0].node, tells = (unsigned)owners->list[1].node;
    unsigned hears = 6 - dead - tells;
    host(hears)->tapped.link = link_to;
    unlinked = 0;
    die(dead);
    rig_run(&rig, 9000);
    assert_int_equal(told_leaderless(hears, place), 1);
    unlinked = tells;
    net_block(rig.net, tells, hears);
    net_block(rig.net, hears, tells);
    rig_run(&rig, 9000);
    assert_int_equal(told_leaderless(hears, place), 1);
    unlinked = 0;
    net_heal(rig.net);
    node_start(&rig, dead, 3, true);
    settle(&rig, 3, 20000);
    rig_run(&rig, 6000);
    assert_int_equal(told_leaderless(hears, place), 0);
    rig_end(&rig);
}

/* --- a lagging replica --- */

/* Counts the partitions whose replica on node `late` lags, according to node `i`. */
static unsigned late_at(unsigned i, unsigned late)
{
    const struct ring_map *map = cluster_state_map(cluster_sim_newest(&rig.sim));
    unsigned count = 0;
    for (unsigned p = 0; p < partitions; p++) {
        const struct ring_set *owners = &ring_map_row(map, 0, p)->owners;
        for (unsigned r = 0; r < owners->count; r++)
            count += owners->list[r].node == late && (part(i, p)->late >> r & 1) != 0;
    }
    return count;
}

static void test_late_told_by_who_died(void **state)
{
    three_start(52);
    rig.loading = true;
    rig_run(&rig, 12000);
    for (unsigned i = 1; i <= 3; i++)
        assert_int_equal(late_at(1, i) + late_at(2, i) + late_at(3, i), 0);
    die(3);
    rig_run(&rig, 15000);
    assert_int_equal(late_at(1, 3), partitions);
    assert_int_equal(late_at(2, 3), partitions);
    assert_int_equal(late_at(1, 2) + late_at(2, 1), 0);
    die(2); /* no leader is left to report the lag */
    rig_run(&rig, 15000);
    assert_int_equal(late_at(1, 3), partitions);
    node_start(&rig, 2, 3, true);
    node_start(&rig, 3, 3, true);
    settle(&rig, 3, 30000);
    tell_each_second(2);
    tell_each_second(3);
    rig_run(&rig, 12000);
    for (unsigned i = 1; i <= 3; i++)
        assert_int_equal(late_at(1, i) + late_at(2, i) + late_at(3, i), 0);
    check_rows(&rig, 3);
    rig_end(&rig);
}

/* --- writes that fail --- */

static unsigned stalled_at(unsigned i)
{
    const struct shard *s = host(i)->shard;
    const struct cluster_facts facts = {
        .view = s->view, .node = host(i)->node, .now_us = s->now_us};
    struct cluster_health h;
    cluster_health(&facts, NULL, &h);
    cluster_health_done(&h);
    assert_true(h.tally.stalled == 0 || strcmp(h.word, "ok") != 0);
    return h.tally.stalled;
}

/* Two nodes answer, but store no entries, and gossip shows no fault of theirs. */
static void test_majority_takes_no_entries(void **state)
{
    three_start(56);
    rig.loading = true;
    for (unsigned s = 0; s < 15; s++) {
        rig_run(&rig, 1000);
        assert_int_equal(stalled_at(1) + stalled_at(2) + stalled_at(3), 0);
    }
    for (unsigned i = 2; i <= 3; i++)
        process_disk_hangs(rig.sim.p[i], 60000000, false);
    for (unsigned s = 0; s < 12; s++) {
        rig.sim.p[2]->disk_waits_us = rig.sim.p[3]->disk_waits_us = 0; /* the watch misses it */
        rig_run(&rig, 1000);
    }
    for (unsigned i = 1; i <= 3; i++)
        assert_true(stalled_at(i) > 0);
    for (unsigned i = 2; i <= 3; i++)
        process_disk_hangs(rig.sim.p[i], 0, false);
    rig_run(&rig, 10000);
    assert_int_equal(stalled_at(1) + stalled_at(2) + stalled_at(3), 0);
    rig_end(&rig);
}

/* Fills the node's table with rows that it can't flush. */
static void fail_flushes(unsigned i)
{
    static const uint8_t value[1 << 20];
    tier_model_fail(process_tier_model(rig.sim.p[i]), TIER_MODEL_BULK, ST_NOSPACE, UINT32_MAX);
    for (unsigned n = 0; shard_pressure_status(host(i)->shard) == 0; n++) {
        char name[16];
        struct key key = key_of(host(i)->node, node_keyspace(host(i)->node, 0), key_name(n, name));
        shard_put(host(i)->shard, &key, slice_make(value, sizeof(value)), 0);
        process_ready(rig.sim.p[i]);
        rig_run(&rig, 1);
    }
    rig_run(&rig, 10000);
}

static void test_quorum_flushes_fail(void **state)
{
    for (uint8_t write = 2; write <= 3; write++) {
        rig_start(&rig, 57);
        for (unsigned i = 1; i <= 3; i++) {
            rig.sim.founding[i] = (struct cluster_founding){.mode = RING_QUORUM, .write = write};
            node_start(&rig, i, 3, true);
        }
        settle(&rig, 3, 20000);
        for (unsigned i = 1; i <= 3; i++)
            tell_each_second(i);
        fail_flushes(3);
        assert_int_equal(stalled_at(1), write == 3 ? partitions : 0);
        fail_flushes(2);
        for (unsigned i = 1; i <= 3; i++)
            assert_int_equal(stalled_at(i), partitions);
        for (unsigned i = 2; i <= 3; i++)
            tier_model_fail(process_tier_model(rig.sim.p[i]), TIER_MODEL_BULK, 0, 0);
        rig_run(&rig, 30000);
        assert_int_equal(stalled_at(1), 0);
        rig_end(&rig);
    }
}

/* --- replicas that differ --- */

/* Pretends that a scrub on node `i` has just found a difference. */
static void find_difference(unsigned i, unsigned place)
{
    struct node_part *p = part(i, place);
    p->scrub_rows = 7;
    p->scrub_wrong = 1;
    p->scrub_ms = host(i)->shard->now_ms;
    p->scrub_here = NODE_SCRUB_UNTOLD;
}

static void test_difference_found_by_who_died(void **state)
{
    three_start(53);
    find_difference(1, 2);
    rig_run(&rig, 3000);
    assert_int_equal(part(2, 2)->scrub_wrong, 1);
    assert_int_equal(part(3, 2)->scrub_wrong, 1);
    die(1);
    die(2);
    node_start(&rig, 2, 3, true);
    rig_run(&rig, 10000);
    assert_int_equal(part(2, 2)->scrub_wrong, 1); /* the restarted node got the report again */
    rig_end(&rig);
}

/* A scrub that misses a replica does not clear a difference: that replica may be the wrong one. */
static void test_difference_with_who_is_away(void **state)
{
    three_start(54);
    rig.loading = true;
    rig_run(&rig, 3000);
    struct cluster_host *h = cluster_sim_leader(&rig.sim, 2);
    unsigned leader = process_id(h->p), away = leader % 3 + 1;
    find_difference(leader, 2);
    rig_run(&rig, 6000);
    uint64_t found_ms = part(leader, 2)->scrub_ms;
    part(leader, 2)->scrub_wanted = 1;
    while (part(leader, 2)->scrub_wanted > 0)
        rig_run(&rig, 1);
    die(away);
    for (unsigned i = 0; i < 600 && part(leader, 2)->scrub_ms == found_ms; i++)
        rig_run(&rig, 100);
    assert_true(part(leader, 2)->scrub_ms > found_ms);
    assert_int_equal(part(leader, 2)->scrub_wrong, 1);
    node_start(&rig, away, 3, true);
    settle(&rig, 3, 20000);
    for (unsigned i = 0; i < 600 && part(leader, 2)->scrub_wrong > 0; i++) {
        for (unsigned n = 1; n <= 3; n++)
            part(n, 2)->scrub_wanted = 1;
        rig_run(&rig, 100);
    }
    assert_int_equal(part(leader, 2)->scrub_wrong, 0); /* all replicas were compared */
    rig_end(&rig);
}

/* Each command also needs a row that none has needed before. */
static void prepare_new_row(struct group_machine *base, struct group_apply *apply,
                            struct slice command)
{
    const struct key key = group_key(apply->group, bytes_get_u32(command.data), command);
    machine_prepare(base, apply, command);
    group_need(apply, &key);
}

/* The most entries that wait in one of the node's groups, of those that it leads or follows. */
static uint64_t backlog_of(unsigned node, bool led)
{
    const struct group *g;
    uint64_t most = 0;
    for (uint32_t at = 0; (g = groups_next(host(node)->groups, &at)) != NULL;) {
        struct group_status status;
        group_status(g, &status);
        if (group_leads(g) == led && status.raft.last_index - status.raft.applied > most)
            most = status.raft.last_index - status.raft.applied;
    }
    return most;
}

enum { FEW = 20, STEP_MS = 50 };

/* After a pause node 1 soon has the whole log, but its disk is slow to give it the rows. */
static void start_with_backlog(void)
{
    enum { READ_US = 100000 };
    static struct group_machine reading = {.prepare = prepare_new_row, .apply = machine_apply};
    rig_start(&rig, 13);
    rig.sim.machine = &reading;
    rig.sim.log_keep_bytes = 10 << 20;
    rig.sim.log_bytes_max = 2 * rig.sim.log_keep_bytes; /* a rewrite keeps half */
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    rig.loading = true;
    rig_run(&rig, 2000);
    shard_flush(host(1)->shard);
    rig_run(&rig, 2000);
    engine_saturate(host(1)->shard->engine);
    process_tier_cached(rig.sim.p[1], 0);
    rig.sim.p[1]->options.work_mean_us = READ_US;
    process_pause(rig.sim.p[1], 15000000);
    rig_run(&rig, 15000);
    rig.loading = false;
    rig_run(&rig, 2000);
    assert_true(backlog_of(1, false) > 10 * FEW);
}

static void test_backlog_is_the_last_choice(void **state)
{
    start_with_backlog();
    for (unsigned node = 2; node <= 3; node++) {
        assert_in_range(backlog_of(1, true), 0, FEW);
        assert_true(leads(node) > 0);
        host(node)->node->grow_bytes = 0; /* its disk is full */
        rig_run(&rig, 3000);
        assert_int_equal(leads(node), 0);
    }
    assert_true(backlog_of(1, true) > FEW);
    rig_end(&rig);
}

static void test_backlog_gets_no_leadership(void **state)
{
    start_with_backlog();
    for (unsigned ms = 0; leads(1) == 0 || backlog_of(1, false) > 0; ms += STEP_MS) {
        assert_true(ms < 120000);
        rig_run(&rig, STEP_MS);
        assert_in_range(backlog_of(1, true), 0, FEW);
    }
    rig_end(&rig);
}

/* The transfer stands for an election that it wins. */
static void test_leader_with_backlog_hands_over(void **state)
{
    start_with_backlog();
    for (unsigned p = 0; p < partitions; p++) {
        struct cluster_host *h = cluster_sim_leader(&rig.sim, p);
        uint64_t to = ring_set_replica(&cluster_view_row(h->shard->view, p)->owners, 1);
        group_transfer_pinned(groups_find(h->groups, p), to);
    }
    for (unsigned ms = 0; backlog_of(1, true) <= FEW; ms++) {
        assert_true(ms < 1000);
        rig_run(&rig, 1);
    }
    rig_run(&rig, 3000);
    assert_in_range(backlog_of(1, true), 0, FEW);
    assert_true(backlog_of(1, false) > FEW);
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_link_known_soon),
        cmocka_unit_test(test_death_is_no_broken_link),
        cmocka_unit_test(test_link_known_by_who_went_away),
        cmocka_unit_test(test_leaderless_told_by_who_is_cut_off),
        cmocka_unit_test(test_late_told_by_who_died),
        cmocka_unit_test(test_majority_takes_no_entries),
        cmocka_unit_test(test_quorum_flushes_fail),
        cmocka_unit_test(test_difference_found_by_who_died),
        cmocka_unit_test(test_difference_with_who_is_away),
        cmocka_unit_test(test_backlog_gets_no_leadership),
        cmocka_unit_test(test_backlog_is_the_last_choice),
        cmocka_unit_test(test_leader_with_backlog_hands_over),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
