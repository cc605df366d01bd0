/* The cluster's driver on simulated nodes: founding, joining, leaving, and storms. */
#include "cluster_rig.h"

#include "cluster/state/cluster_name.h"

static void test_alone(void **state)
{
    rig_start(&rig, 1);
    node_start(&rig, 1, 0, false);
    rig_run(&rig, 3000);
    assert_false(cluster_view_clustered(cluster_sim_host(&rig.sim, 1)->shard->view));
    assert_null(groups_find(cluster_sim_host(&rig.sim, 1)->groups, partitions));
    rig_end(&rig);
}

static void test_found_by_three(void **state)
{
    rig_start(&rig, 2);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    uint64_t ms = settle(&rig, 3, 20000);
    print_message("founded in %" PRIu64 " ms\n", ms);
    /* What log lines call a node is its name, as the cluster log has it. */
    char name[CLUSTER_NAME_BYTES_MAX + 1];
    assert_string_equal(cluster_meta_name(buffer_slice(&rig.sim.meta[2]), name),
                        cluster_state_member(cluster_sim_newest(&rig.sim), 2)->name);
    assert_string_equal(cluster_meta_name(slice_str("x"), name), "?");
    rig.loading = true;
    rig_run(&rig, 5000);
    assert_true(rig.done > 300);
    check_rows(&rig, 3);
    rig_end(&rig);
}

/* At a leader of the log that is cut off, commands end all the same, and nothing is kept. */
static void test_cut_off(void **state)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct cluster_command c = {.code = CLUSTER_MARK, .mark = {.node = 2, .state = RING_LEAVING}};
    struct cluster_proposal p = {.done = command_done};
    struct group *g = NULL;
    unsigned at = 0;
    rig_start(&rig, 4);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    for (unsigned i = 1; i <= 3 && at == 0; i++) {
        g = groups_find(cluster_sim_host(&rig.sim, i)->groups, partitions);
        at = g != NULL && group_leads(g) ? i : 0;
    }
    assert_int_not_equal(at, 0);
    for (unsigned i = 1; i <= 3; i++) {
        net_block(rig.net, at, i);
        net_block(rig.net, i, at);
    }
    struct cluster_host *h = cluster_sim_host(&rig.sim, at);
    cluster_command_encode(&bytes, &c);
    struct raft_message m = {.code = MESSAGE_CLUSTER_PROPOSE,
                             .cluster_propose = {.id = 7, .command = buffer_slice(&bytes)}};
    cluster_message(h->cluster, at % 3 + 1, &m);
    p.id = 1;
    cluster_propose(h->shard, &p, buffer_slice(&bytes));
    process_ready(rig.sim.p[at]);
    rig_run(&rig, 50);
    assert_int_equal(h->cluster->inbound_count, 1);
    assert_true(group_leads(g));
    rig_run(&rig, 2 * CLUSTER_ASK_US / 1000);
    assert_int_equal(p.id, 0);
    assert_int_equal(p.st, ST_UNCERTAIN);
    assert_int_equal(h->cluster->inbound_count, 0);
    net_heal(rig.net);
    rig_run(&rig, 5000);
    rig_end(&rig);
}

static uint32_t no_link(struct env *env, uint64_t node)
{
    return 0;
}

/* Just started, a node may know the leader of the log before it has a link to it: then a command
 * waits, and is not lost on the way. */
static void test_link_comes_later(void **state)
{
    BUFFER_AUTO struct buffer bytes = {0};
    const struct cluster_command c = harmless();
    struct cluster_proposal p = {.done = command_done, .id = 1};
    rig_start(&rig, 5);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    unsigned leader = (unsigned)cluster_sim_leader(&rig.sim, partitions)->cluster->options.self;
    unsigned at = leader % 3 + 1;
    struct cluster_host *h = cluster_sim_host(&rig.sim, at);
    h->tapped.link = no_link;
    net_block(rig.net, at, leader);
    cluster_command_encode(&bytes, &c);
    cluster_propose(h->shard, &p, buffer_slice(&bytes));
    process_ready(rig.sim.p[at]);
    rig_run(&rig, 100);
    assert_int_not_equal(p.id, 0);
    net_heal(rig.net);
    h->tapped.link = NULL;
    rig_run(&rig, 1000);
    assert_int_equal(p.id, 0);
    assert_int_equal(p.st, 0);
    assert_int_equal(p.result.st, 0);
    rig_end(&rig);
}

/* A node that has just started may have its link to the leader before the leader has one to it. */
static void test_link_back_comes_later(void **state)
{
    BUFFER_AUTO struct buffer bytes = {0};
    const struct cluster_command c = harmless();
    struct cluster_proposal p = {.done = command_done, .id = 1};
    rig_start(&rig, 5);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    struct cluster_host *leading = cluster_sim_leader(&rig.sim, partitions);
    unsigned leader = (unsigned)leading->cluster->options.self, at = leader % 3 + 1;
    leading->tapped.link = no_link;
    net_block(rig.net, leader, at);
    cluster_command_encode(&bytes, &c);
    cluster_propose(cluster_sim_host(&rig.sim, at)->shard, &p, buffer_slice(&bytes));
    process_ready(rig.sim.p[at]);
    rig_run(&rig, 100);
    assert_int_not_equal(p.id, 0);
    net_heal(rig.net);
    leading->tapped.link = NULL;
    rig_run(&rig, 1000);
    assert_int_equal(p.id, 0);
    assert_int_equal(p.st, 0);
    assert_int_equal(leading->cluster->inbound_count, 0);
    rig_end(&rig);
}

/* Starts three nodes. A follower proposes a new keyspace, and the log's leader refuses it once
 * because it is busy. Returns the follower. */
static struct cluster *refuse_once(struct cluster_proposal *p)
{
    BUFFER_AUTO struct buffer bytes = {0};
    const struct cluster_command c = {
        .code = CLUSTER_KEYSPACE_CREATE,
        .keyspace_create = {.name = slice_str("once"), .mode = RING_STRONG, .replicas = 3}};
    rig_start(&rig, 5);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    struct net_rates rates = *net_rates(rig.net);
    rates.loss_permille = 0;
    net_set_rates(rig.net, &rates);
    struct cluster *leader = cluster_sim_leader(&rig.sim, partitions)->cluster;
    struct cluster_host *h = cluster_sim_host(&rig.sim, (unsigned)leader->options.self % 3 + 1);
    assert_int_equal(cluster_log_leader(h->cluster), leader->options.self);
    assert_int_equal(leader->inbound_count, 0);
    leader->inbound_count = CLUSTER_INBOUND_MAX;
    cluster_command_encode(&bytes, &c);
    cluster_propose(h->shard, p, buffer_slice(&bytes));
    process_ready(h->p);
    for (unsigned ms = 0; ms < 1000 && p->retry_us == 0; ms++)
        rig_run(&rig, 1);
    assert_int_not_equal(p->retry_us, 0);
    leader->inbound_count = 0;
    return h->cluster;
}

/* The leader must not drop the second attempt as a duplicate of the first. */
static void test_refused_command_is_resent(void **state)
{
    struct cluster_proposal p = {.done = command_done, .id = 1};
    refuse_once(&p);
    rig_run(&rig, 2 * CLUSTER_ASK_US / 1000);
    assert_int_equal(p.id, 0);
    assert_int_equal(p.st, 0);
    assert_int_equal(p.result.st, 0); /* the first attempt has not created the keyspace */
    rig_end(&rig);
}

/* A node without a vote would otherwise follow the same stale hints with each later command. */
static void test_refused_command_drops_the_hint(void **state)
{
    struct cluster_proposal p = {.done = command_done, .id = 1};
    struct cluster *follower = refuse_once(&p);
    assert_int_not_equal(follower->leader_hint, 0);
    p.due_us = follower->shard->now_us;
    cluster_asks_turn(follower);
    assert_int_equal(p.st, ST_CLOSED);
    assert_int_equal(follower->leader_hint, 0);
    rig_end(&rig);
}

static void test_grow(void **state)
{
    rig_start(&rig, 3);
    node_start(&rig, 1, 0, false);
    rig_run(&rig, 500);
    write_plain(&rig, 1);
    rig_run(&rig, 500);
    node_start(&rig, 2, 0, true);
    rig.sim.in[1] = true;
    rig.loading = true;
    print_message("two after %" PRIu64 " ms\n", settle(&rig, 2, 30000));
    node_start(&rig, 3, 0, true);
    print_message("three after %" PRIu64 " ms\n", settle(&rig, 3, 30000));
    check_rows(&rig, 3);
    rig.loading = true;
    node_start(&rig, 4, 0, true);
    node_start(&rig, 5, 0, true);
    print_message("five after %" PRIu64 " ms\n", settle(&rig, 5, 60000));
    check_rows(&rig, 5);
    rig.loading = true;
    assert_int_equal(mark(&rig, 2, 1, RING_LEAVING).st, 0);
    print_message("four after %" PRIu64 " ms\n", settle(&rig, 4, 60000));
    assert_int_equal(mark(&rig, 2, 4, RING_LEAVING).st, 0);
    print_message("three after %" PRIu64 " ms\n", settle(&rig, 3, 60000));
    check_rows(&rig, 3);
    rig_end(&rig);
}

static unsigned log_voters(struct rig *r)
{
    struct cluster_host *h = cluster_sim_leader(&r->sim, partitions);
    const struct group *g = h != NULL ? groups_find(h->groups, partitions) : NULL;
    return g != NULL ? raft_config_voters(group_config(g)) : 0;
}

/* The most that a node leads above its share, of so many nodes. */
static int most_above(unsigned nodes)
{
    int most = 0;
    for (unsigned i = 1; i <= nodes; i++) {
        int above = (int)leads(i) - (int)((partitions + nodes - 1) / nodes);
        most = above > most ? above : most;
    }
    return most;
}

static unsigned leader_of(unsigned partition)
{
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++)
        if (cluster_sim_host(&rig.sim, i) != NULL &&
            cluster_sim_leader(&rig.sim, partition) == cluster_sim_host(&rig.sim, i))
            return i;
    return 0;
}

/* Leaderships are spread when a cluster has grown; one that is handed over by a person stays there,
 * until a member fails. */
static void test_leaders(void **state)
{
    partitions = 64;
    rig_start(&rig, 7);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    for (unsigned i = 4; i <= 6; i++)
        node_start(&rig, i, 0, true);
    settle(&rig, 6, 120000);
    rig_run(&rig, 10000);
    assert_true(most_above(6) <= 1);

    const struct ring_map *map = cluster_state_map(cluster_sim_newest(&rig.sim));
    unsigned from = leader_of(5), to = 0, other = 1; /* who has nothing to do with it */
    while (ring_set_has_node(&ring_map_row(map, 0, 5)->owners, other))
        other++;
    struct group *g = groups_find(cluster_sim_host(&rig.sim, from)->groups, 5);
    const struct raft_config *config = group_config(g);
    for (unsigned i = 0; i < config->count; i++)
        if (config->members[i].node != from) {
            to = (unsigned)config->members[i].node;
            assert_int_equal(group_transfer_pinned(g, config->members[i].id), 0);
            break;
        }
    process_ready(rig.sim.p[from]);
    for (unsigned ms = 0; leader_of(5) != to; ms += 100) {
        assert_true(ms < 5000);
        rig_run(&rig, 100);
    }
    for (unsigned ms = 0; ms < 30000; ms += 100) {
        rig_run(&rig, 100);
        assert_int_equal(leader_of(5), to);
    }
    process_die(rig.sim.p[other], PROCESS_KILL);
    for (unsigned ms = 0; leader_of(5) != from; ms += 100) {
        assert_true(ms < 30000);
        rig_run(&rig, 100);
    }
    rig_end(&rig);
    partitions = 8;
}

/* A node that was started again applies what its log holds before it leads anything. */
static void test_leads_once_applied(void **state)
{
    rig_start(&rig, 11);
    rig.sim.log_keep_bytes = 10 << 20; /* nothing is flushed */
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    for (unsigned n = 0; n < 200; n++) {
        for (unsigned key = 0; key < KEYS; key++)
            write_key(&rig, key);
        rig_run(&rig, 50);
    }
    process_die(rig.sim.p[1], PROCESS_KILL);
    rig_run(&rig, 5000);
    assert_int_equal(leads(1), 0);
    node_start(&rig, 1, 3, true);
    struct node *node = cluster_sim_host(&rig.sim, 1)->node;
    assert_int_equal(node->applying, 1);
    node->applying++; /* another shard, which takes longer */
    for (unsigned ms = 0; ms < 15000; ms += 100) {
        rig_run(&rig, 100);
        assert_int_equal(leads(1), 0);
    }
    assert_int_equal(node->applying, 1);
    node->applying--;
    for (unsigned ms = 0; leads(1) == 0; ms += 100) {
        assert_true(ms < 15000);
        rig_run(&rig, 100);
    }
    check_rows(&rig, 3);
    rig_end(&rig);
}

/* A node that was started again is heard a moment before it has said how it is: nothing is handed
 * over to it on that. */
static void test_silent_of_itself(void **state)
{
    rig_start(&rig, 12);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    struct cluster *c = cluster_sim_host(&rig.sim, 1)->cluster;
    assert_false(cluster_known_node(c, 2)->peer.draining);
    struct cluster_gossip alive = {.peer = {.node = 2, .reach = CLUSTER_ALIVE},
                                   .address = slice_str("10.0.0.1:7002")};
    cluster_gossip(c, &alive, 1, true);
    assert_true(cluster_known_node(c, 2)->peer.draining);
    rig_end(&rig);
}

/* Two are to get a vote in the cluster log and one of them is gone: the other has his all the same.
 */
static void test_voter_that_never_comes(void **state)
{
    uint64_t epoch;
    rig_start(&rig, 5);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    node_start(&rig, 4, 0, true);
    settle(&rig, 4, 60000);
    assert_int_equal(log_voters(&rig), 3);
    node_start(&rig, 5, 0, true);
    for (unsigned ms = 0; cluster_state_voters(cluster_sim_newest(&rig.sim), &epoch)->count < 5;
         ms++) {
        assert_true(ms < 60000);
        rig_run(&rig, 1);
    }
    process_die(rig.sim.p[5], PROCESS_KILL);
    rig_run(&rig, 3000);
    assert_int_equal(log_voters(&rig), 4);
    node_start(&rig, 5, 0, true);
    settle(&rig, 5, 60000);
    rig_run(&rig, 1000); /* settle() does not wait for votes */
    assert_int_equal(log_voters(&rig), 5);
    rig_end(&rig);
}

static void set_zone(uint64_t node, const char *zone)
{
    const struct cluster_command c = {.code = CLUSTER_ZONE,
                                      .zone = {.node = node, .zone = slice_str(zone)}};
    assert_int_equal(command(&rig, 1, &c).st, 0);
}

/* Nodes 1 to 5 vote, and the others don't. */
static void start_beyond_voters(unsigned nodes)
{
    rig_start(&rig, 5);
    for (unsigned i = 1; i <= 5; i++)
        node_start(&rig, i, 5, true);
    settle(&rig, 5, 20000);
    for (unsigned i = 6; i <= nodes; i++)
        node_start(&rig, i, 0, true);
    settle(&rig, nodes, 60000);
}

static void test_votes_move_to_a_zone_that_is_down(void **state)
{
    for (unsigned down = 6; down <= 7; down++) {
        start_beyond_voters(7);
        process_die(rig.sim.p[down], PROCESS_KILL);
        set_zone(6, "b");
        set_zone(7, "c");
        rig_run(&rig, 60000);
        assert_int_equal(log_voters(&rig), 5);
        set_zone(7, "d"); /* the log still commits */
        node_start(&rig, down, 0, true);
        rig_run(&rig, 20000);
        settle(&rig, 7, 60000);
        assert_int_equal(log_voters(&rig), 3);
        rig_end(&rig);
    }
}

/* The vote of node 3 is to go to a node that has just died. So node 3 is named again, under a
 * new id, while its old replica leads or is needed for the majority. */
static void test_a_vote_comes_back(void **state)
{
    for (unsigned round = 0; round < 4; round++) {
        unsigned leader = 2 + round % 2;
        bool for_good = round >= 2; /* nodes 4 and 5 are removed, too */
        uint64_t epoch;
        start_beyond_voters(6);
        for (unsigned i = 4; i <= 6; i++) { /* no partition needs them */
            const struct cluster_command c = {.code = CLUSTER_WEIGHT, .weight = {.node = i}};
            assert_int_equal(command(&rig, 1, &c).st, 0);
        }
        rig_run(&rig, 30000);
        const struct ring_set *voters = cluster_state_voters(cluster_sim_newest(&rig.sim), &epoch);
        struct cluster_host *h = cluster_sim_leader(&rig.sim, partitions);
        group_transfer(groups_find(h->groups, partitions), ring_set_replica(voters, leader));
        set_zone(4, "b");
        set_zone(5, "b");
        rig_run(&rig, 10000);
        assert_ptr_equal(cluster_sim_leader(&rig.sim, partitions),
                         cluster_sim_host(&rig.sim, leader));
        process_die(rig.sim.p[6], PROCESS_KILL);
        set_zone(6, "c");
        rig_run(&rig, 2000); /* gossip has not declared it dead yet */
        assert_false(
            ring_set_has_node(cluster_state_voters(cluster_sim_newest(&rig.sim), &epoch), 3));
        for (unsigned i = 4; i <= 5; i++)
            process_die(rig.sim.p[i], PROCESS_KILL);
        rig_run(&rig, 5000);
        assert_int_equal(mark(&rig, 1, 6, RING_REMOVING).st, 0);
        rig_run(&rig, 60000);
        assert_int_equal(log_voters(&rig), 5);
        for (unsigned i = 4; i <= 5; i++) {
            if (for_good)
                assert_string_equal(mark(&rig, 1, i, RING_REMOVING).why, "");
            else
                node_start(&rig, i, 5, true);
            rig_run(&rig, 5000); /* a leader that loses its vote steps down */
        }
        settle(&rig, for_good ? 3 : 5, 120000);
        rig_end(&rig);
    }
}

static void test_leaving_voters_wait_for_successors_that_are_down(void **state)
{
    start_beyond_voters(8);
    for (unsigned i = 6; i <= 8; i++)
        process_die(rig.sim.p[i], PROCESS_KILL);
    for (unsigned i = 1, left = 3; left > 0; i++) {
        if (cluster_sim_host(&rig.sim, i) == cluster_sim_leader(&rig.sim, partitions))
            continue;
        assert_int_equal(mark(&rig, 1, i, RING_LEAVING).st, 0);
        left--;
    }
    rig_run(&rig, 60000);
    assert_int_equal(log_voters(&rig), 5);
    for (unsigned i = 6; i <= 8; i++)
        node_start(&rig, i, 0, true);
    settle(&rig, 5, 120000);
    rig_end(&rig);
}

/* The node with data lets the other one join, whoever was told to look for whom. */
static void test_join_command(void **state)
{
    for (unsigned data = 0; data <= 2; data++) {
        rig_start(&rig, 4 + data);
        node_start(&rig, 1, 0, false);
        node_start(&rig, 2, 0, false);
        rig_run(&rig, 500);
        if (data > 0)
            write_plain(&rig, data);
        rig_run(&rig, 500);
        cluster_seek(cluster_sim_host(&rig.sim, 1)->shard, slice_str("10.0.0.1:7002"));
        rig.sim.in[1] = rig.sim.in[2] = true;
        settle(&rig, 2, 20000);
        rig.loading = true;
        rig_run(&rig, 2000);
        check_rows(&rig, 2);
        rig_end(&rig);
    }
}

/* Two with data: neither joins, both stay as they are. They don't wait for one another to be
 * emptied, and each may still found a cluster. */
static void test_two_with_data(void **state)
{
    rig_start(&rig, 8);
    for (unsigned i = 1; i <= 2; i++)
        node_start(&rig, i, 0, false);
    rig_run(&rig, 500);
    for (unsigned i = 1; i <= 2; i++) {
        write_plain(&rig, i);
        rig.sim.in[i] = true;
    }
    rig_run(&rig, 10000);
    for (unsigned i = 1; i <= 2; i++)
        assert_false(cluster_view_clustered(cluster_sim_host(&rig.sim, i)->shard->view));
    assert_non_null(strstr(rig.said, "data of its own"));
    rig_run(&rig, 5000);
    assert_false(rig.sim.in[1] || rig.sim.in[2]);
    cluster_found_alone(cluster_sim_host(&rig.sim, 1)->shard, false);
    rig_run(&rig, 2000);
    assert_true(cluster_view_clustered(cluster_sim_host(&rig.sim, 1)->shard->view));
    assert_false(cluster_view_clustered(cluster_sim_host(&rig.sim, 2)->shard->view));
    rig_end(&rig);
}

/* A JOIN that was refused comes to nothing later; and a cluster that was met does not keep a node
 * from founding its own. */
static void test_join_refused(void **state)
{
    rig_start(&rig, 8);
    for (unsigned i = 1; i <= 2; i++)
        node_start(&rig, i, 0, false);
    rig_run(&rig, 500);
    for (unsigned i = 1; i <= 2; i++)
        write_plain(&rig, i);
    struct shard *first = cluster_sim_host(&rig.sim, 1)->shard;
    struct shard *second = cluster_sim_host(&rig.sim, 2)->shard;
    cluster_found_alone(first, false);
    rig_run(&rig, 2000);
    assert_true(cluster_view_clustered(first->view));
    rig.sim.in[1] = true;
    cluster_seek(second, slice_str("10.0.0.1:7001"));
    rig_run(&rig, 4000);
    assert_non_null(strstr(second->view->trouble, "data of its own"));
    cluster_seek_end(second, slice_str("10.0.0.1:7001"));
    rig_run(&rig, 1000);
    assert_false(rig.sim.in[2]);
    assert_null(second->view->trouble);
    rig.sim.in[2] = true; /* met once more */
    rig_run(&rig, 4000);
    assert_false(cluster_view_clustered(second->view));
    cluster_found_alone(second, false);
    rig_run(&rig, 2000);
    assert_true(cluster_view_clustered(second->view));
    assert_int_not_equal(second->view->cluster, first->view->cluster);
    rig_end(&rig);
}

/* A removed node that still runs is of interest to who looks for it, and to nobody else. */
static void test_removed_met(void **state)
{
    rig_start(&rig, 9);
    node_start(&rig, 1, 0, false);
    rig_run(&rig, 500);
    struct shard *s = cluster_sim_host(&rig.sim, 1)->shard;
    cluster_found_alone(s, false);
    rig_run(&rig, 2000);
    struct cluster *c = s->node->cluster;
    cluster_met_removed(c, slice_str("10.0.0.1:7009"));
    rig_run(&rig, 1000);
    assert_null(s->view->met);
    cluster_seek(s, slice_str("10.0.0.1:7002"));
    rig_run(&rig, 100);
    cluster_met_removed(c, slice_str("10.0.0.1:7009"));
    rig_run(&rig, 1000);
    assert_non_null(strstr(s->view->met, "the node there was removed from this cluster"));
    assert_null(s->view->trouble);
    cluster_seek_end(s, slice_str("10.0.0.1:7002"));
    rig_run(&rig, 1000);
    assert_null(s->view->met);
    rig_end(&rig);
}

/* Node 1 lists node 2, which lists node 3, which waits for a silent address. Node 1 may hear that
 * node 3 is dead before it hears that node 2 now waits for it. */
static void test_joiner_dies(void **state)
{
    for (unsigned ms = 0; ms < 1000; ms += 100) {
        rig_start(&rig, 10);
        for (unsigned i = 1; i <= 3; i++) {
            rig.sim.join_list[i] = 1u << (i + 1);
            node_start(&rig, i, 0, true);
        }
        rig_run(&rig, 4000 + ms);
        process_die(rig.sim.p[3], PROCESS_KILL);
        rig_run(&rig, 8000);
        assert_int_equal(rig.sim.cluster[1], 0);
        assert_string_equal(cluster_sim_host(&rig.sim, 2)->shard->view->waits,
                            "no node answers at 10.0.0.1:7003 (join)");
        rig_end(&rig);
    }
}

/* Founders that die and come back between any two steps. */
static void found_by_mortals(uint64_t seed)
{
    rig_start(&rig, seed);
    rig.sim.slow_us = 200000;
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    for (unsigned n = 0; n < 12; n++) {
        unsigned i = 1 + (unsigned)prng_below(&rig.prng, 3);
        rig_run(&rig, prng_below(&rig.prng, 400));
        process_die(rig.sim.p[i], prng_below(&rig.prng, 2) ? PROCESS_KILL : PROCESS_POWERCUT);
        rig_run(&rig, prng_below(&rig.prng, 200));
        node_start(&rig, i, 3, true);
    }
    settle(&rig, 3, 30000);
    rig.loading = true;
    rig_run(&rig, 2000);
    check_rows(&rig, 3);
    rig_end(&rig);
}

static void test_found_by_mortals(void **state)
{
    for (uint64_t seed = 1; seed <= 20; seed++)
        found_by_mortals(seed);
}

static void storm(struct rig *r, unsigned nodes, unsigned rounds)
{
    for (unsigned n = 0; n < rounds; n++) {
        unsigned i = 1 + (unsigned)prng_below(&r->prng, nodes);
        unsigned j = 1 + (unsigned)prng_below(&r->prng, nodes);
        switch (prng_below(&r->prng, 6)) {
        case 0:
        case 1:
            process_die(r->sim.p[i], prng_below(&r->prng, 2) ? PROCESS_KILL : PROCESS_POWERCUT);
            break;
        case 2:
            if (cluster_sim_host(&r->sim, i) != NULL)
                process_pause(r->sim.p[i], prng_below(&r->prng, 1500000));
            break;
        case 3:
            if (i != j)
                net_block(r->net, i, j);
            break;
        case 4:
            net_heal(r->net);
            break;
        default:
            if (cluster_sim_host(&r->sim, i) != NULL)
                process_die_at_op(r->sim.p[i], prng_below(&r->prng, 40), 1000000);
        }
        rig_run(r, 50 + prng_below(&r->prng, 500));
        for (unsigned k = 1; k <= nodes; k++)
            if (process_state(r->sim.p[k]) == PROCESS_DOWN && prng_below(&r->prng, 3) != 0)
                node_start(r, k, r->sim.expect[k], r->sim.join[k]);
    }
}

static void calm(struct rig *r, unsigned nodes)
{
    net_heal(r->net);
    for (unsigned round = 0; round < 2; round++) {
        rig_run(r, 2000);
        for (unsigned k = 1; k <= nodes; k++)
            if (process_state(r->sim.p[k]) == PROCESS_DOWN)
                node_start(r, k, r->sim.expect[k], r->sim.join[k]);
    }
}

/* From one with rows to three, to five, to three, while everything breaks. */
static void stormy(uint64_t seed)
{
    rig_start(&rig, seed);
    node_start(&rig, 1, 0, false);
    rig_run(&rig, 200);
    if (seed % 3 != 0)
        write_plain(&rig, 1);
    rig_run(&rig, seed % 2 == 0 ? 1 : 1500);
    rig.sim.in[1] = rig.loading = true;
    node_start(&rig, 2, 0, true);
    node_start(&rig, 3, 0, true);
    storm(&rig, 3, 15);
    calm(&rig, 3);
    settle(&rig, 3, 60000);
    check_rows(&rig, 3);
    rig.loading = true;
    node_start(&rig, 4, 0, true);
    node_start(&rig, 5, 0, true);
    storm(&rig, 5, 20);
    calm(&rig, 5);
    settle(&rig, 5, 60000);
    check_rows(&rig, 5);
    rig.loading = true;
    uint64_t gone = 1 + prng_below(&rig.prng, 5);
    assert_int_equal(mark(&rig, 2, gone, RING_LEAVING).st, 0);
    storm(&rig, 5, 15);
    calm(&rig, 5);
    settle(&rig, 4, 60000);
    check_rows(&rig, 4);
    rig_end(&rig);
}

static void test_storms(void **state)
{
    for (uint64_t seed = 100; seed < 106; seed++)
        stormy(seed);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_alone),
        cmocka_unit_test(test_found_by_three),
        cmocka_unit_test(test_cut_off),
        cmocka_unit_test(test_link_comes_later),
        cmocka_unit_test(test_link_back_comes_later),
        cmocka_unit_test(test_refused_command_is_resent),
        cmocka_unit_test(test_refused_command_drops_the_hint),
        cmocka_unit_test(test_grow),
        cmocka_unit_test(test_voter_that_never_comes),
        cmocka_unit_test(test_votes_move_to_a_zone_that_is_down),
        cmocka_unit_test(test_a_vote_comes_back),
        cmocka_unit_test(test_leaving_voters_wait_for_successors_that_are_down),
        cmocka_unit_test(test_leaders),
        cmocka_unit_test(test_leads_once_applied),
        cmocka_unit_test(test_silent_of_itself),
        cmocka_unit_test(test_join_command),
        cmocka_unit_test(test_two_with_data),
        cmocka_unit_test(test_join_refused),
        cmocka_unit_test(test_removed_met),
        cmocka_unit_test(test_joiner_dies),
        cmocka_unit_test(test_found_by_mortals),
        cmocka_unit_test(test_storms),
    };
    if (argc == 4) { /* test_cluster stormy FROM SEEDS */
        uint64_t from = strtoull(argv[2], NULL, 10), seeds = strtoull(argv[3], NULL, 10);
        for (uint64_t seed = from; seed < from + seeds; seed++) {
            print_message("seed %" PRIu64 "\n", seed);
            if (strcmp(argv[1], "stormy") == 0)
                stormy(seed);
            else
                found_by_mortals(seed);
        }
        return 0;
    }
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
