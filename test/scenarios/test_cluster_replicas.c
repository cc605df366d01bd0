/* Replicas are replaced, restored, lost, moved and renewed, and nodes report their status. */
#include "cluster_rig.h"

#include "group/quorums.h"
#include "wire/version.h"

/* A node dies for good, and another one takes its place. */
static void test_replaced(void **state)
{
    rig_start(&rig, 9);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    rig.loading = true;
    rig_run(&rig, 3000);
    process_die(rig.sim.p[2], PROCESS_KILL);
    uint64_t done = rig.done;
    rig_run(&rig, 3000);
    assert_true(rig.done > done + 200); /* the other two nodes keep serving writes */
    assert_int_equal(mark(&rig, 1, 2, RING_REMOVING).st, 0);
    node_start(&rig, 4, 0, true);
    print_message("replaced after %" PRIu64 " ms\n", settle(&rig, 3, 60000));
    check_rows(&rig, 3);
    node_start(&rig, 2, 3, true); /* node 2 returns and learns that it was removed */
    rig_run(&rig, 5000);
    assert_true(cluster_sim_host(&rig.sim, 2)->shard->view->removed);
    assert_non_null(strstr(rig.said, "removed"));
    rig_end(&rig);
}

/* A dead node is removed automatically once auto-remove-after has passed. */
static void test_auto_remove(void **state)
{
    rig_start(&rig, 10);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    struct cluster_command c = {
        .code = CLUSTER_SET,
        .set = {.name = slice_str("auto-remove-after"), .present = 1, .value = slice_str("20s")}};
    assert_int_equal(command(&rig, 3, &c).st, 0);
    process_die(rig.sim.p[2], PROCESS_KILL);
    rig_run(&rig, 15000);
    node_start(&rig, 2, 3, true); /* back before the timeout */
    settle(&rig, 3, 20000);
    process_die(rig.sim.p[2], PROCESS_KILL);
    rig_run(&rig, 15000);
    settle(&rig, 2, 60000);
    process_die(rig.sim.p[3], PROCESS_KILL); /* not removed: one node of two is no majority */
    rig_run(&rig, 40000);
    unsigned count;
    cluster_state_members(cluster_sim_newest(&rig.sim), &count);
    assert_int_equal(count, 2);
    rig_end(&rig);
}

/* A node restarts from an old copy of its directory, which lacks replicas that were assigned to it.
 * Its replicas count as lost, and are rebuilt under new ids. */
static void test_restored(void **state)
{
    for (uint64_t seed = 20; seed < 26; seed++) {
        rig_start(&rig, seed);
        for (unsigned i = 1; i <= 3; i++)
            node_start(&rig, i, 3, true);
        rig.loading = true;
        if (seed % 2 == 0)
            settle(&rig, 3, 20000);
        else
            rig_run(&rig, 1000); /* bootstrapped, but perhaps no partition is placed yet */
        process_die(rig.sim.p[3], PROCESS_KILL);
        struct process_copy *copy = process_copy_take(rig.sim.p[3]);
        uint64_t was = rig.sim.cluster[3];
        node_start(&rig, 3, 3, true);
        settle(&rig, 3, 20000);
        rig_run(&rig, 3000);
        process_die(rig.sim.p[3], PROCESS_KILL);
        process_restore(rig.sim.p[3], copy);
        process_copy_free(copy);
        rig.sim.cluster[3] = was;
        node_start(&rig, 3, 3, true);
        rig_run(&rig, 1000);
        settle(&rig, 3, 60000);
        check_rows(&rig, 3);
        rig_end(&rig);
    }
}

/* Three replicas shrink to two, and one of these two has lost its disk. It is first rebuilt from
 * the other two. If `leaves` is set a node leaves; otherwise the keyspace's replica count is
 * lowered. */
static void fewer_with_one_lost(uint64_t seed, bool leaves)
{
    const struct cluster_command alter = {
        .code = CLUSTER_KEYSPACE_ALTER,
        .keyspace_alter = {.keyspace = CLUSTER_KEYSPACE_ZERO, .replicas = 2, .together = 1}};
    rig_start(&rig, seed);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    rig.loading = true;
    rig_run(&rig, 1000);
    process_die(rig.sim.p[2], PROCESS_POWERCUT);
    process_wipe(rig.sim.p[2]);
    rig_run(&rig, 1000 + prng_below(&rig.prng, 1000));
    if (leaves)
        assert_int_equal(mark(&rig, 1, 3, RING_LEAVING).st, 0);
    else
        assert_int_equal(command(&rig, 1, &alter).st, 0);
    rig_run(&rig, prng_below(&rig.prng, 3000));
    uint64_t done = rig.done;
    rig_run(&rig, 2000);
    assert_true(rig.done > done + 100); /* writes go on */
    node_start(&rig, 2, 3, true);
    settle(&rig, leaves ? 2 : 3, 60000);
    check_rows(&rig, leaves ? 2 : 3);
    rig_end(&rig);
}

static void test_fewer_with_one_lost(void **state)
{
    for (uint64_t seed = 30; seed < 34; seed++) {
        fewer_with_one_lost(seed, false);
        fewer_with_one_lost(seed, true);
    }
}

/* Returns the number of voters in group 0 (3 or 2), or 0 during the membership change. */
static unsigned members_now(struct rig *r)
{
    unsigned voters = 3;
    for (unsigned i = 1; i <= 3; i++) {
        struct cluster_host *h = cluster_sim_host(&r->sim, i);
        const struct group *g = h != NULL ? groups_find(h->groups, 0) : NULL;
        struct group_status status;
        if (g == NULL)
            continue;
        group_status(g, &status);
        if (raft_config_joint(group_config(g)) || !status.raft.config_committed)
            voters = voters == 3 ? 0 : voters;
        else if (raft_config_voters(group_config(g)) < 3)
            voters = 2;
    }
    return voters;
}

/* A disk is lost while the group shrinks from three members to two. Returns false if the change had
 * already completed, since two members tolerate no loss. */
static bool lost_while_changed(uint64_t seed, unsigned lost)
{
    const struct cluster_command alter = {
        .code = CLUSTER_KEYSPACE_ALTER,
        .keyspace_alter = {.keyspace = CLUSTER_KEYSPACE_ZERO, .replicas = 2, .together = 1}};
    BUFFER_AUTO struct buffer bytes = {0};
    struct cluster_proposal p = {.done = command_done};
    partitions = 1;
    rig_start(&rig, seed);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    rig.loading = true;
    rig_run(&rig, 1000);
    cluster_command_encode(&bytes, &alter);
    while (members_now(&rig) == 3) {
        if (p.id == 0) { /* none is pending: also retries a lost proposal */
            p.id = 1;
            cluster_propose(cluster_sim_host(&rig.sim, 1)->shard, &p, buffer_slice(&bytes));
            process_ready(rig.sim.p[1]);
        }
        world_run_until(rig.world, world_now_us(rig.world) + 100);
    }
    world_run_until(rig.world, world_now_us(rig.world) + prng_below(&rig.prng, 12000));
    process_die(rig.sim.p[lost], PROCESS_POWERCUT);
    process_wipe(rig.sim.p[lost]);
    rig_run(&rig, 50); /* let the node's last messages arrive */
    bool early = members_now(&rig) != 2;
    if (early) {
        rig_run(&rig, 3000);
        uint64_t done = rig.done;
        rig_run(&rig, 1000);
        if (rig.done <= done + 50) {
            print_rig(&rig);
            fail_msg("seed %" PRIu64 ": writes stand still without node %u", seed, lost);
        }
        node_start(&rig, lost, 3, true);
        settle(&rig, 3, 60000);
        check_rows(&rig, 3);
    }
    rig_end(&rig);
    partitions = 8;
    return early;
}

static void test_lost_while_changed(void **state)
{
    unsigned lost = 0;
    for (uint64_t seed = 40; seed < 100; seed++)
        lost += lost_while_changed(seed, 1 + seed % 3);
    print_message("%u disks lost in time\n", lost);
    assert_true(lost > 20);
}

/* Partitions are placed on a paused node, and start to move before it learns of them. It must still
 * create their groups, or they would never get a leader. */
static void test_moves_before_it_begins(void **state)
{
    rig_start(&rig, 35);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    unsigned leader = (unsigned)cluster_log_leader(cluster_sim_host(&rig.sim, 1)->cluster);
    unsigned still = leader % 3 + 1;
    process_pause(rig.sim.p[still], 1500000);
    uint32_t made = create_strong(&rig, leader, "one", 1);
    struct cluster_command alter = {.code = CLUSTER_KEYSPACE_ALTER,
                                    .keyspace_alter = {.keyspace = made, .replicas = 2}};
    assert_int_equal(command(&rig, leader, &alter).st, 0);
    rig_run(&rig, 500);
    const struct ring_map *map = cluster_state_map(cluster_sim_newest(&rig.sim));
    unsigned moving = 0;
    for (unsigned i = 0; i < partitions; i++) {
        const struct ring_row *row = ring_map_row(map, 1, i);
        moving += row->owners.list[0].node == still && row->stage == RING_LEARN;
    }
    assert_true(moving > 0);
    settle(&rig, 3, 30000);
    rig_end(&rig);
}

/* A keyspace that replaces a dropped one is ready as quickly as the first was, although each
 * partition must first delete the rows of its former replica. */
static void test_created_again(void **state)
{
    uint64_t took_ms[3];
    partitions = CLUSTER_SIM_PARTITIONS;
    rig_start(&rig, 37);
    partitions = 8;
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    unsigned leader = (unsigned)cluster_log_leader(cluster_sim_host(&rig.sim, 1)->cluster);
    for (unsigned i = 0; i < 3; i++) {
        uint32_t made = create_strong(&rig, leader, "two", 2);
        took_ms[i] = settle(&rig, 3, 60000);
        const struct cluster_command drop = {.code = CLUSTER_KEYSPACE_DROP,
                                             .keyspace_drop = {.keyspace = made}};
        assert_int_equal(command(&rig, leader, &drop).st, 0);
        rig_run(&rig, 2000);
    }
    print_message("created in %" PRIu64 " ms, again in %" PRIu64 " and %" PRIu64 "\n", took_ms[0],
                  took_ms[1], took_ms[2]);
    assert_in_range(took_ms[1], 0, took_ms[0] + 1000);
    assert_in_range(took_ms[2], 0, took_ms[0] + 1000);
    rig_end(&rig);
}

static void create_quorum(void)
{
    const struct cluster_command create = {
        .code = CLUSTER_QUORUM_CREATE, .quorum_create = {.name = slice_str("q"), .replicas = 3}};
    unsigned leader = (unsigned)cluster_log_leader(cluster_sim_host(&rig.sim, 1)->cluster);
    assert_int_equal(command(&rig, leader, &create).st, 0);
    rig_run(&rig, 5000);
}

/* Three nodes, and a keyspace of MODE QUORUM. */
static void start_quorum(uint64_t seed)
{
    rig_start(&rig, seed);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    create_quorum();
}

/* A removed node that returns keeps its quorum replicas, since they may hold the only copy of their
 * last writes. */
static void test_quorum_removed(void **state)
{
    start_quorum(39);
    process_die(rig.sim.p[2], PROCESS_KILL);
    rig_run(&rig, 3000);
    unsigned leader = (unsigned)cluster_log_leader(cluster_sim_host(&rig.sim, 1)->cluster);
    assert_int_equal(mark(&rig, leader, 2, RING_REMOVING).st, 0);
    settle(&rig, 2, 60000);
    for (unsigned times = 0; times < 2; times++) {
        node_start(&rig, 2, 3, true);
        rig_run(&rig, 5000);
        struct cluster_host *h = cluster_sim_host(&rig.sim, 2);
        assert_true(h->shard->view->removed);
        /* The node does not keep pulling the cluster state that it declines to apply. */
        assert_in_range(count_pulls(&rig, 2, 2000), 0, 3);
        for (unsigned p = 0; p < partitions; p++)
            assert_non_null(quorums_find(h->groups, slot_place(1, p, partitions)));
        process_die(rig.sim.p[2], PROCESS_KILL);
    }
    rig_end(&rig);
}

/* A removed node keeps its quorum replicas even if it starts with a cluster state that predates
 * their keyspace. */
static void test_quorum_removed_behind(void **state)
{
    rig_start(&rig, 39);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    struct cluster_host *h = cluster_sim_host(&rig.sim, 2);
    shard_flush(h->shard);
    rig_run(&rig, 1000);
    h->upkeep_us = UINT64_MAX; /* later changes are not flushed */
    create_quorum();
    process_die(rig.sim.p[2], PROCESS_KILL);
    rig_run(&rig, 3000);
    unsigned leader = (unsigned)cluster_log_leader(cluster_sim_host(&rig.sim, 1)->cluster);
    assert_int_equal(mark(&rig, leader, 2, RING_REMOVING).st, 0);
    settle(&rig, 2, 60000);
    node_start(&rig, 2, 3, true);
    rig_run(&rig, 5000);
    h = cluster_sim_host(&rig.sim, 2);
    assert_true(h->shard->view->removed);
    assert_non_null(cluster_state_member(h->shard->view->state, 2));
    rig_end(&rig);
}

/* Partitions of a quorum keyspace are placed, but get no Raft groups. They don't count as
 * leaderless, so sizes are not measured more often. Strong partitions still have leaders. */
static void test_quorum_has_no_groups(void **state)
{
    start_quorum(38);
    const struct ring_map *map = cluster_state_map(cluster_sim_newest(&rig.sim));
    for (unsigned p = 0; p < partitions; p++) {
        assert_int_equal(ring_map_row(map, 1, p)->owners.count, 3);
        assert_non_null(cluster_sim_leader(&rig.sim, p));
        for (unsigned node = 1; node <= 3; node++) {
            struct cluster_host *h = cluster_sim_host(&rig.sim, node);
            unsigned place = slot_place(1, p, partitions);
            assert_null(groups_find(h->groups, place));
            assert_int_equal(h->shard->node->parts[place].leaderless_us, 0);
        }
    }
    rig_end(&rig);
}

/* A node without a replica of the cluster log stores its cluster state again after a start. The
 * copy in its commit log may be truncated before the cold tier has it. */
static void test_state_is_stored_anew(void **state)
{
    rig_start(&rig, 36);
    for (unsigned i = 1; i <= 4; i++)
        node_start(&rig, i, i < 4 ? 3 : 0, true);
    settle(&rig, 4, 60000);
    struct cluster_host *h = cluster_sim_host(&rig.sim, 4);
    assert_null(groups_find(h->groups, partitions));
    uint64_t epoch = cluster_state_epoch(h->shard->view->state);
    uint64_t written = engine_partition(h->shard->engine, (uint16_t)partitions)->index;
    process_die(rig.sim.p[4], PROCESS_KILL);
    node_start(&rig, 4, 0, true);
    settle(&rig, 4, 60000);
    h = cluster_sim_host(&rig.sim, 4);
    assert_int_equal(cluster_state_epoch(h->shard->view->state), epoch);
    assert_int_equal(engine_partition(h->shard->engine, (uint16_t)partitions)->index, written + 1);
    rig_end(&rig);
}

/* Times moves with little data to copy, which shows how long their stages wait. */
static void test_pace(void **state)
{
    partitions = 64;
    rig_start(&rig, 11);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    rig.loading = true;
    rig_run(&rig, 1000);
    node_start(&rig, 4, 0, true);
    uint64_t ms = settle(&rig, 4, 60000),
             epochs = cluster_state_epoch(cluster_sim_newest(&rig.sim));
    print_message("48 moves after %" PRIu64 " ms, epoch %" PRIu64 "\n", ms, epochs);
    check_rows(&rig, 4);
    rig_end(&rig);
    partitions = 8;
}

/* Counts the row's owners that are up. */
static unsigned owners_up(const struct ring_row *row)
{
    unsigned up = 0;
    for (unsigned i = 0; i < row->owners.count; i++)
        up += cluster_sim_host(&rig.sim, (unsigned)row->owners.list[i].node) != NULL;
    return up;
}

/* One partition loses all of its owners, and others lose their majority. These partitions are
 * recreated empty on other nodes. When the old replicas return, their data does not reappear. */
static void test_renewed(void **state)
{
    uint64_t epoch;
    bool renewed[8] = {false}, dies[CLUSTER_SIM_NODES + 1] = {false};
    unsigned nodes = 7, lost = nodes, at = 0;
    rig_start(&rig, 12);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    for (unsigned i = 4; i <= nodes; i++)
        node_start(&rig, i, 0, true);
    settle(&rig, nodes, 120000);
    rig.loading = true;
    rig_run(&rig, 3000);
    const struct cluster_state *s = cluster_sim_newest(&rig.sim);
    const struct ring_set *voters = cluster_state_voters(s, &epoch);
    for (unsigned p = 0; p < partitions; p++) {
        const struct ring_row *row = ring_map_row(cluster_state_map(s), 0, p);
        unsigned vote = 0;
        for (unsigned i = 0; i < row->owners.count; i++)
            vote += ring_set_has_node(voters, row->owners.list[i].node);
        lost = 2 * vote < voters->count ? p : lost;
    }
    assert_true(lost < partitions);
    const struct ring_set owners = ring_map_row(cluster_state_map(s), 0, lost)->owners;
    for (unsigned i = 0; i < owners.count; i++) {
        dies[owners.list[i].node] = true;
        process_die(rig.sim.p[owners.list[i].node], PROCESS_KILL);
    }
    rig_run(&rig, 8000);

    struct cluster_nodes heirs = {0};
    BUFFER_AUTO struct buffer bytes = {0};
    for (unsigned i = 1; i <= nodes; i++)
        if (!dies[i] && heirs.count < 3)
            heirs.list[heirs.count++] = at = i;
    /* Propose at the leader, so that no lost frame drops the command. */
    at = (unsigned)cluster_log_leader(cluster_sim_host(&rig.sim, at)->cluster);
    s = cluster_sim_newest(&rig.sim);
    struct cluster_command c = {.code = CLUSTER_RENEW, .renew.epoch = cluster_state_epoch(s)};
    for (unsigned p = 0; p < partitions; p++) {
        renewed[p] = owners_up(ring_map_row(cluster_state_map(s), 0, p)) < 2;
        if (renewed[p])
            cluster_places_add(&bytes, &c.renew.places, (uint16_t)p, &heirs);
    }
    assert_true(renewed[lost]);
    c.renew.places.bytes = buffer_slice(&bytes);
    /* losing the renewed partitions' keys is expected */
    for (unsigned key = 0; key < KEYS; key++) {
        char name[16];
        struct cluster_host *h = cluster_sim_host(&rig.sim, at);
        if (renewed[key_of(h->node, 0, key_name(key, name)).partition])
            rig.acked[key] = 0;
    }
    struct cluster_result result = command(&rig, at, &c);
    assert_int_equal(result.st, 0);
    assert_int_equal(result.value, c.renew.places.count);
    for (unsigned ms = 0; cluster_sim_leader(&rig.sim, lost) == NULL; ms += 100) {
        assert_true(ms < 10000);
        rig_run(&rig, 100);
    }
    rig_run(&rig, 5000); /* the lost keys are written again */
    for (unsigned i = 1; i <= nodes; i++)
        if (dies[i])
            node_start(&rig, i, i <= 3 ? 3 : 0, true);
    settle(&rig, nodes, 120000);
    check_rows(&rig, nodes);
    rig_end(&rig);
}

/* Partition sizes are known soon after a node with data bootstraps a cluster, even if the interval
 * between measurements is long. */
static void test_sizes_soon(void **state)
{
    uint64_t bytes = 0;
    rig_start(&rig, 6);
    node_start(&rig, 1, 0, false);
    rig_run(&rig, 500);
    write_plain(&rig, 1);
    struct cluster_host *h = cluster_sim_host(&rig.sim, 1);
    h->cluster->options.sizes_us = 60000000;
    cluster_found_alone(h->shard, false);
    rig_run(&rig, 4000);
    for (unsigned p = 0; p < h->shard->node->partitions; p++)
        bytes += h->shard->node->parts[p].bytes;
    assert_true(bytes > 0);
    rig_end(&rig);
}

/* Counts the layer's partitions that node `i` considers leaderless, by its own observation or by a
 * recent report. */
static unsigned leaderless_at(unsigned i, unsigned layer)
{
    const struct cluster_host *h = cluster_sim_host(&rig.sim, i);
    uint64_t now_us = h->shard->now_us;
    unsigned count = 0;
    for (unsigned p = 0; p < partitions; p++) {
        const struct node_part *part = &h->node->parts[slot_place(layer, p, partitions)];
        bool known = part->leaderless_us != 0;
        for (unsigned r = 0; r < RING_REPLICAS_MAX; r++)
            known |= part->leaderless_told_us[r] != 0 &&
                     now_us < part->leaderless_told_us[r] + NODE_LEADERLESS_TOLD_US;
        count += known;
    }
    return count;
}

/* One of two owners is dead. The other reports the partition as leaderless, also to nodes that
 * don't own it, until there is a leader again. */
static void test_leaderless_is_told(void **state)
{
    rig_start(&rig, 38);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    for (unsigned i = 1; i <= 3; i++)
        cluster_sim_host(&rig.sim, i)->cluster->options.sizes_us = 1000000;
    unsigned leader = (unsigned)cluster_log_leader(cluster_sim_host(&rig.sim, 1)->cluster);
    unsigned dead = leader % 3 + 1, other = dead % 3 + 1;
    create_strong(&rig, leader, "two", 2);
    settle(&rig, 3, 20000);
    rig_run(&rig, 6000);
    assert_int_equal(leaderless_at(leader, 1) + leaderless_at(other, 1), 0);
    const struct ring_map *map = cluster_state_map(cluster_sim_newest(&rig.sim));
    unsigned owned = 0;
    for (unsigned p = 0; p < partitions; p++)
        owned += ring_set_has_node(&ring_map_row(map, 1, p)->owners, dead);
    assert_in_range(owned, 1, partitions - 1);
    process_die(rig.sim.p[dead], PROCESS_KILL);
    rig_run(&rig, 9000);
    assert_int_equal(leaderless_at(leader, 1), owned);
    assert_int_equal(leaderless_at(other, 1), owned);
    assert_int_equal(leaderless_at(leader, 0) + leaderless_at(other, 0), 0);
    node_start(&rig, dead, 3, true);
    settle(&rig, 3, 20000);
    rig_run(&rig, 5000);
    assert_int_equal(leaderless_at(leader, 1) + leaderless_at(other, 1), 0);
    rig_end(&rig);
}

/* All nodes know the partition sizes, although only leaders send them. Malformed size messages do
 * no harm. */
static void test_sizes(void **state)
{
    static const uint8_t lies[][8] = {
        {1}, {1, 9, 0}, {1, 0, 0, 255, 255, 1}, {2, 0, 0, 0, 0}, {1, 0, 0, 1, 0, 3, 0}};
    rig_start(&rig, 6);
    for (unsigned i = 1; i <= 3; i++) {
        node_start(&rig, i, 3, true);
    }
    settle(&rig, 3, 20000);
    rig_run(&rig, 10000); /* let the leaderships settle */
    for (unsigned i = 1; i <= 3; i++) {
        struct cluster_host *h = cluster_sim_host(&rig.sim, i);
        h->cluster->options.sizes_us = 1000000;
        for (unsigned n = 0; n < h->shard->node->shards; n++)
            /* no measurement replaces the sizes below */
            h->cluster->shards[n]->size_us = UINT64_MAX;
        for (unsigned p = 0; p < h->shard->node->partitions; p++) {
            struct node_part *part = &h->shard->node->parts[p];
            part->bytes = part->led ? 1000 + p : 0;
        }
    }
    rig_run(&rig, 5000);
    for (unsigned i = 1; i <= 3; i++) {
        struct cluster_host *h = cluster_sim_host(&rig.sim, i);
        struct node *node = h->shard->node;
        for (size_t n = 0; n < sizeof(lies) / sizeof(lies[0]); n++) {
            for (size_t len = 0; len <= sizeof(lies[n]); len++) {
                struct raft_message m = {.code = MESSAGE_CLUSTER_SIZES};
                m.cluster_sizes.body = slice_make(lies[n], len);
                cluster_message(h->cluster, i % 3 + 1, &m);
            }
        }
        for (unsigned p = 0; p < node->partitions; p++) {
            assert_true(node->parts[p].total == 0);
            assert_int_equal(node->parts[p].bytes, 1000 + p);
        }
    }
    rig_end(&rig);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_replaced),
        cmocka_unit_test(test_auto_remove),
        cmocka_unit_test(test_restored),
        cmocka_unit_test(test_fewer_with_one_lost),
        cmocka_unit_test(test_lost_while_changed),
        cmocka_unit_test(test_moves_before_it_begins),
        cmocka_unit_test(test_created_again),
        cmocka_unit_test(test_quorum_has_no_groups),
        cmocka_unit_test(test_quorum_removed),
        cmocka_unit_test(test_quorum_removed_behind),
        cmocka_unit_test(test_state_is_stored_anew),
        cmocka_unit_test(test_pace),
        cmocka_unit_test(test_renewed),
        cmocka_unit_test(test_sizes_soon),
        cmocka_unit_test(test_sizes),
        cmocka_unit_test(test_leaderless_is_told),
    };
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
