/* Admin commands in a fake cluster: health, advice, moves, plans, leaders, and key locations. */
#include "cluster/status/cluster_health.h"
#include "handlers/fake_cluster.h"

static void test_scrub(void **state)
{
    struct node_part *part = &node->node->parts[7];
    fake_expect(client, "CLUSTER SCRUB 256\r\nCLUSTER SCRUB x\r\nCLUSTER SCRUB 1 2\r\n",
                "-ERR there is no such partition\r\n"
                "-ERR there is no such partition\r\n"
                "-ERR wrong number of arguments for 'cluster|scrub' command\r\n");
    fake_expect(client, "CLUSTER SCRUB 7\r\n", "+OK\r\n");
    assert_int_equal(part->scrub_wanted, NODE_SCRUB_TRIES);
    expect_in("CLUSTER SCRUB", "asked_for\r\n:1\r\n");
    part->scrub_ms = part->scrub_asked_ms;
    part->scrub_wrong = 1;
    part->scrub_node = fake_member(1);
    expect_in("CLUSTER SCRUB", "asked_for\r\n:0\r\n");
    expect_in("CLUSTER SCRUB", "$9\r\npartition\r\n:7\r\n$8\r\nreplicas\r\n:1\r\n"
                               "$4\r\nnode\r\n$2\r\nn2\r\n");
    expect_in("CLUSTER STATUS", "1 partition has replicas that differ");
    part->scrub_wrong = 0;
    fake_expect(client, "CLUSTER SCRUB all\r\n", "+OK\r\n");
    assert_int_equal(node->node->parts[255].scrub_wanted, NODE_SCRUB_TRIES);
}

static void test_status(void **state)
{
    const char *text = ask_text("CLUSTER STATUS");
    expect_begin(text, "*34\r\n$7\r\ncluster\r\n$40\r\n");
    expect_in("CLUSTER STATUS", "$8\r\nfeatures\r\n*0\r\n");
    assert_non_null(strstr(text, "$6\r\nhealth\r\n$2\r\nok\r\n$7\r\nreasons\r\n*0\r\n"));
    assert_non_null(strstr(text, "$10\r\nlog_leader\r\n$2\r\nn2\r\n"));
    assert_non_null(strstr(text, "$5\r\ncount\r\n:256\r\n$6\r\nplaced\r\n:256\r\n$6\r\nmoving\r\n:0"
                                 "\r\n$16\r\nunder_replicated\r\n:0\r\n"));
    assert_non_null(strstr(text, "$7\r\naddress\r\n$13\r\n10.0.0.1:7410\r\n"));
    assert_non_null(strstr(text, "$12\r\nheard_ms_ago\r\n:250\r\n"));
    assert_int_equal(count_of(text, "$8\r\nreplicas\r\n:256\r\n"), 3);
    assert_int_equal(count_of(text, "$14\r\nideal_permille\r\n:333\r\n"), 3);
    fake_reach[2] = CLUSTER_DEAD;
    fake_publish();
    text = ask_text("CLUSTER STATUS");
    assert_non_null(strstr(
        text,
        "$8\r\ndegraded\r\n$7\r\nreasons\r\n*2\r\n$15\r\n"
        "node n3 is dead\r\n$55\r\n256 partitions have fewer live replicas than configured\r\n"));
    fake_reach[1] = CLUSTER_SUSPECT;
    fake_publish();
    text = ask_text("CLUSTER STATUS");
    assert_non_null(strstr(text, "$4\r\ndown\r\n"));
    assert_non_null(strstr(text, "256 partitions have no majority of replicas"));
    assert_non_null(strstr(text, "2 of 3 nodes are not alive"));
    assert_non_null(strstr(text, "the cluster log has no majority"));
    fake_reach[1] = CLUSTER_DEAD;
    fake_reach[2] = CLUSTER_ALIVE;
    fake_publish(); /* a dead log leader is not shown, even with a majority alive */
    expect_in("CLUSTER STATUS", "$10\r\nlog_leader\r\n$0\r\n\r\n");
    fake_reach[1] = fake_reach[2] = CLUSTER_DEAD;
    fake_publish(); /* without a majority, the last log leader is not shown */
    expect_in("CLUSTER STATUS", "$10\r\nlog_leader\r\n$0\r\n\r\n");
}

/* Sets the voters of the cluster log. */
static void set_voters(unsigned count, const unsigned *members)
{
    struct cluster_command c = {.code = CLUSTER_VOTERS, .voters = {.voters = {.count = count}}};
    cluster_state_voters(fake_state, &c.voters.epoch);
    for (unsigned i = 0; i < count; i++)
        c.voters.voters.list[i] = fake_member(members[i]);
    assert_int_equal(fake_apply(&c).st, 0);
}

static void set_hung(unsigned member)
{
    for (unsigned i = 0; i < node->count; i++)
        node->shards[i].shard->view->peers[member - 1].disk_hung = true;
}

/* A member with a hung disk is alive, but does not count toward a majority. */
static void test_disk_hung(void **state)
{
    set_hung(2);
    expect_in("CLUSTER STATUS",
              "$8\r\ndegraded\r\n$7\r\nreasons\r\n*2\r\n$68\r\n"
              "the disk of node n3 does not answer: the node acknowledges no writes\r\n");
    expect_in("CLUSTER STATUS", "$9\r\ndisk_hung\r\n:1\r\n");
    expect_in("CLUSTER STATUS", "$8\r\nmay_fail\r\n*0\r\n");
    expect_in("CLUSTER SAFE-TO-STOP n2",
              "-NOTSAFE without node n2, 256 partitions have no majority");
    fake_expect(client, "CLUSTER SAFE-TO-STOP n3\r\n", "+OK\r\n");
    node->node->disk_hung = true; /* this node's disk hangs, too */
    expect_in("CLUSTER STATUS", "$4\r\ndown\r\n");
    expect_in("STATUS", "health      down: 256 partitions have no majority");
    node->node->disk_hung = false;
}

/* A slow member is named, and still counts toward majorities. */
static void test_slow(void **state)
{
    for (unsigned i = 0; i < node->count; i++)
        node->shards[i].shard->view->peers[1].slow = true;
    expect_in("CLUSTER STATUS", "$4\r\nslow\r\n:1\r\n");
    expect_in("CLUSTER STATUS", "node n3 is slow, and gives up its leaderships");
    expect_in("CLUSTER STATUS", "$2\r\nok\r\n$7\r\nreasons\r\n*0\r\n");
    fake_expect(client, "CLUSTER SAFE-TO-STOP n2\r\n", "+OK\r\n");
}

/* The page shows the first step as the remedy of the first reason. */
static void test_slow_is_advised_after_faults(void **state)
{
    fake_reach[2] = CLUSTER_DEAD;
    fake_publish();
    for (unsigned i = 0; i < node->count; i++)
        node->shards[i].shard->view->peers[0].slow = true;
    const char *text = ask_text("STATUS"), *dead = strstr(text, "start node n3");
    assert_non_null(dead);
    assert_non_null(strstr(dead, "node n2 is slow"));
}

static void test_damaged_files(void **state)
{
    node->node->damaged_files = 3;
    node->node->damaged_file = 12;
    expect_in("STATUS", "degraded: this node has a damaged file rocks/000012.sst (and 2 more)");
    expect_in("CLUSTER STATUS", "let it join again with an empty data directory\r\n");
    node->node->damaged_files = 0;
    expect_in("CLUSTER STATUS", "$6\r\nhealth\r\n$2\r\nok\r\n");
}

/* If two nodes can't reach each other, the third must not stop: neither of them could lead. */
static void test_link_broken(void **state)
{
    for (unsigned i = 0; i < node->count; i++)
        for (unsigned m = 0; m < 2; m++) /* n2, n3 */
            node->shards[i].shard->view->peers[m].cut = true;
    expect_in("CLUSTER STATUS", "$8\r\ndegraded\r\n$7\r\nreasons\r\n*2\r\n$53\r\n"
                                "node n2 can't reach all other nodes: a link is broken\r\n");
    expect_in("CLUSTER SAFE-TO-STOP n1",
              "-NOTSAFE without node n1, 256 partitions have no majority");
    fake_expect(client, "CLUSTER SAFE-TO-STOP n2\r\nCLUSTER SAFE-TO-STOP n3\r\n", "+OK\r\n+OK\r\n");
    expect_in("CLUSTER STATUS", "$8\r\nmay_fail\r\n*2\r\n$2\r\nn2\r\n$2\r\nn3\r\n");
}

/* A killed process loses its links at once, but gossip considers it alive for seconds. */
static void test_link_gone(void **state)
{
    node->unlinked = fake_member(2);
    expect_in("CLUSTER SAFE-TO-STOP n1",
              "-NOTSAFE without node n1, 256 partitions have no majority (first: partition 0 of "
              "keyspace 0); there is no link to node n3 now\r\n");
    expect_in("CLUSTER SAFE-TO-STOP n2", "-NOTSAFE");
    fake_expect(client, "CLUSTER SAFE-TO-STOP n3\r\n", "+OK\r\n");
    expect_in("CLUSTER STATUS", "$6\r\nhealth\r\n$2\r\nok\r\n$7\r\nreasons\r\n*0\r\n");
    expect_in("CLUSTER STATUS", "$8\r\nmay_fail\r\n*0\r\n");
    expect_in("CLUSTER REMOVE n2 FORCE", "-ERR without node n2 the cluster log has no majority");
    for (unsigned i = 0; i < node->count; i++) /* n3 is up, and the broken link is another one */
        for (unsigned m = 0; m < 2; m++)
            node->shards[i].shard->view->peers[m].cut = true;
    fake_expect(client, "CLUSTER SAFE-TO-STOP n2\r\nCLUSTER SAFE-TO-STOP n3\r\n", "+OK\r\n+OK\r\n");
}

/* Whether `text`, a reply of CLUSTER PLAN, calls the member's failure fatal before the change. */
static bool plan_fatal(const char *text, const char *name)
{
    char member[32];
    snprintf(member, sizeof(member), "$4\r\nname\r\n$2\r\n%s\r\n", name);
    const char *field = strstr(strstr(text, member), "fatal_before\r\n:");
    return field[strlen("fatal_before\r\n:")] == '1';
}

/* Status, plan and SAFE-TO-STOP agree on each member. */
static void test_one_truth(void **state)
{
    static const char *const names[] = {"n1", "n2", "n3", "n4", "n5"};
    fake_add(3);
    fake_add(4);
    set_voters(3, (const unsigned[]){0, 3, 4}); /* the log has a majority in each round */
    fake_drive(64);
    for (unsigned round = 0; round < 5; round++) {
        fake_reach[1] = round == 1 || round == 4 ? CLUSTER_DEAD : CLUSTER_ALIVE;
        fake_publish();
        for (unsigned i = 0; round == 2 && i < node->count; i++)
            node->shards[i].shard->view->peers[1].disk_short = true;
        if (round >= 3)
            set_hung(2);
        unsigned fatal = 0;
        for (unsigned m = 0; m < ARRAY_SIZE(names); m++) {
            char line[64], listed[64], list[256];
            snprintf(line, sizeof(line), "CLUSTER SAFE-TO-STOP %s", names[m]);
            bool safe = slice_equal(ask(client, line), slice_str("+OK\r\n"));
            assert_int_equal(plan_fatal(ask_text("CLUSTER PLAN REMOVE n2"), names[m]), !safe);
            snprintf(list, sizeof(list), "%s", strstr(ask_text("CLUSTER STATUS"), "may_fail"));
            snprintf(listed, sizeof(listed), "$2\r\n%s\r\n", names[m]);
            bool able = !(fake_reach[m] == CLUSTER_DEAD || (round >= 3 && m == 2));
            assert_int_equal(strstr(list, listed) != NULL, safe && able);
            fatal += !safe;
        }
        assert_true(round == 0 ? fatal == 0 : fatal >= 2);
    }
}

/* STATUS agrees with CLUSTER STATUS. */
static void test_status_page(void **state)
{
    expect_in("STATUS", "health      ok\n");
    node->mono_us += 60000000;
    ask(client, "PING");
    for (unsigned p = 0; p < 128; p++) {
        node->node->parts[p].leaderless_us = node->mono_us - NODE_LEADERLESS_US - 1;
        for (unsigned i = 0; i < FAKE_REPLICAS; i++)
            node->node->parts[p].leaderless_told_us[i] = node->mono_us;
    }
    expect_in("STATUS", "health      down: 128 partitions have no leader, in keyspace 0\n");
    expect_in("STATUS", "next        elections may be under way");
    expect_in("STATUS", "check the links between the nodes: 128 partitions have no "
                        "leader: CLUSTER LINKS\n");
    expect_in("CLUSTER SAFE-TO-STOP n2", "-NOTSAFE 128 partitions have no leader now");
}

/* A node that is not admitted yet, or is being removed, reports down even if it reaches the
 * others. */
static void test_status_of_no_member(void **state)
{
    struct cluster_view *views[FAKE_SHARDS_MAX] = {0};
    for (unsigned i = 0; i < node->count; i++) {
        views[i] = node->shards[i].shard->view;
        views[i]->self = fake_member(9);
    }
    expect_in("CLUSTER STATUS", "$4\r\ndown\r\n$7\r\nreasons\r\n*1\r\n$44\r\n"
                                "this node is not a member of the cluster yet\r\n");
    expect_in("STATUS", "health      down: this node is not a member of the cluster yet\n");
    for (unsigned i = 0; i < node->count; i++)
        node->shards[i].shard->view->self = FAKE_SELF;
    struct cluster_command c = {.code = CLUSTER_MARK,
                                .mark = {.node = FAKE_SELF, .state = RING_REMOVING}};
    assert_int_equal(fake_apply(&c).st, 0);
    fake_publish();
    expect_in("CLUSTER STATUS", "$4\r\ndown\r\n$7\r\nreasons\r\n*1\r\n$43\r\n"
                                "this node is being removed from the cluster");
}

/* Checks the first sentence of the status page. */
static void expect_says(const char *text)
{
    const struct shard *s = node->shards[0].shard;
    struct cluster_facts f = {.view = s->view, .node = node->node, .now_us = s->now_us};
    struct cluster_health h;
    BUFFER_AUTO struct buffer says = {0};
    cluster_health(&f, s->env, &h);
    f.links = s->env;
    cluster_health_say(&f, &h, &says);
    cluster_health_done(&h);
    buffer_append_u8(&says, '\0');
    assert_string_equal((const char *)says.data, text);
}

/* Status suggests the next step and its command. */
static void test_next(void **state)
{
    expect_says(
        "All keys are served. The cluster tolerates the failure of any one of its 3 nodes.");
    expect_in("CLUSTER STATUS", "$4\r\nnext\r\n*0\r\n$8\r\nmay_fail\r\n*3\r\n"
                                "$2\r\nn1\r\n$2\r\nn2\r\n$2\r\nn3\r\n");
    fake_reach[2] = CLUSTER_DEAD;
    fake_publish();
    expect_in("CLUSTER STATUS",
              "$4\r\nnext\r\n*1\r\n*6\r\n$4\r\ntext\r\n$56\r\n"
              "start node n3 again, or remove it if it is gone for good\r\n"
              "$7\r\ncommand\r\n$17\r\nCLUSTER REMOVE n3\r\n$4\r\nnode\r\n$2\r\nn3\r\n"
              "$8\r\nmay_fail\r\n*0\r\n");
    expect_says("All keys are served, but node n3 is dead. Next: start node n3 again, or remove it "
                "if it is gone for good.");
    fake_reach[1] = CLUSTER_DEAD;
    fake_publish(); /* neither dead node can be removed */
    expect_says("Not all keys are served: 256 partitions have no majority of replicas, in keyspace "
                "0. Next: this node may be cut off, as it reaches no majority of the voters: "
                "check the network, and ask another node for its status.");
    assert_null(strstr(ask_text("CLUSTER STATUS"), "CLUSTER REMOVE"));
    expect_in("CLUSTER STATUS", "start node n2 again: without it 256 partitions have no majority");
}

/* The dead node is the first reason, but it is not why the health is down. */
static void test_headline_names_the_outage(void **state)
{
    fake_reach[2] = CLUSTER_DEAD;
    fake_publish();
    node->node->audit = NODE_AUDIT_REFUSES;
    expect_says("Not all keys are served: this node refuses audited commands: its audit log is "
                "required, and can't be written. Next: see whether the disk of this node's "
                "audit-log-file is full, or hangs.");
}

static void test_moves_count_arriving_nodes(void **state)
{
    assert_null(strstr(ask_text("CLUSTER MOVES"), "arriving"));
    fake_reach[3] = CLUSTER_ALIVE;
    fake_publish();
    expect_in("CLUSTER MOVES", "arriving\r\n:1\r\n");
    for (unsigned i = 0; i < node->count; i++)
        node->shards[i].shard->view->peers[2].bar = CLUSTER_BAR_REMOVED;
    assert_null(strstr(ask_text("CLUSTER MOVES"), "arriving"));
}

/* A state has one name in machine-readable fields, in STATUS and on the status page. */
static void test_one_word_for_a_state(void **state)
{
    expect_in("STATUS", "\nhealth      ok\n");
    expect_in("STATUS", "3 members, 3 alive;");
    fake_reach[2] = CLUSTER_SUSPECT;
    fake_publish();
    expect_in("CLUSTER STATUS", "$5\r\nreach\r\n$7\r\nsuspect\r\n");
    expect_in("STATUS", "\nhealth      degraded: node n3 is suspect;");
    fake_reach[2] = CLUSTER_DEAD;
    fake_publish();
    expect_in("CLUSTER STATUS", "$5\r\nreach\r\n$4\r\ndead\r\n");
    expect_in("STATUS", "\nhealth      degraded: node n3 is dead;");
    fake_reach[1] = CLUSTER_SUSPECT;
    fake_publish();
    expect_in("STATUS", "2 of 3 nodes are not alive");
    fake_reach[1] = CLUSTER_DEAD;
    fake_publish();
    expect_in("STATUS", "2 of 3 nodes are dead");
}

static void test_singular(void **state)
{
    node->node->parts[7].scrub_wrong = 1;
    expect_in("STATUS", "degraded: 1 partition has replicas that differ");
    node->node->parts[8].scrub_wrong = 1;
    expect_in("STATUS", "degraded: 2 partitions have replicas that differ");
}

/* n2 sorts before n10, and a dead node leads no partitions. */
static void test_members_order(void **state)
{
    for (unsigned i = 3; i < 11; i++)
        fake_add(i);
    for (unsigned p = 0; p < FAKE_PARTITIONS; p++)
        node->node->leader_hints[p] = fake_member(2);
    fake_publish();
    const char *text = strstr(ask_text("CLUSTER STATUS"), "members");
    for (unsigned m = 1; m <= 11; m++) {
        char name[32];
        snprintf(name, sizeof(name), "\r\nname\r\n$%d\r\nn%u\r\n", m < 10 ? 2 : 3, m);
        text = strstr(text, name);
        assert_non_null(text);
    }
    expect_in("CLUSTER STATUS", "$5\r\nleads\r\n:256\r\n");
    fake_reach[2] = CLUSTER_DEAD;
    fake_publish();
    assert_null(strstr(ask_text("CLUSTER STATUS"), "$5\r\nleads\r\n:256\r\n"));
    expect_in("CLUSTER STATUS", "$12\r\nleader_known\r\n:0\r\n");
}

/* Partitions with no replica left are listed, and are given up only with FORCE. */
static void test_acceptloss(void **state)
{
    static const char none[] = "-ERR nothing of that is lost: CLUSTER STATUS says what is missing";
    struct node_part *parts = node->node->parts;
    fake_expect(client, "CLUSTER ACCEPTLOSS 7 x\r\nCLUSTER ACCEPTLOSS 256\r\n",
                "-ERR syntax error\r\n-ERR there is no such partition\r\n");
    expect_in("CLUSTER ACCEPTLOSS ALL", "*6\r\n$4\r\nlost\r\n:0\r\n$10\r\npartitions\r\n*0\r\n");
    expect_in("CLUSTER ACCEPTLOSS ALL", "nothing is lost");
    uint64_t now_us = node->mono_us += 60000000;
    set_voters(3, (const unsigned[]){0, 1, 2});
    fake_reach[1] = fake_reach[2] = CLUSTER_DEAD;
    fake_publish();
    expect_in("CLUSTER ACCEPTLOSS ALL", "found-anew");
    set_voters(1, (const unsigned[]){0}); /* the cluster log needs only n1 */
    fake_publish();
    expect_in("CLUSTER ACCEPTLOSS ALL",
              "the partitions without a majority still have some replicas");
    parts[7].leaderless_us = parts[9].leaderless_us = now_us - NODE_LEADERLESS_US;
    parts[7].blank = 1; /* partition 9 still has rows here */
    expect_in("CLUSTER ACCEPTLOSS ALL",
              "$4\r\nlost\r\n:1\r\n$10\r\npartitions\r\n*1\r\n*8\r\n$9\r\npartition\r\n:7\r\n"
              "$8\r\nkeyspace\r\n$1\r\n0\r\n$5\r\nslots\r\n$7\r\n448-511\r\n$6\r\nowners\r\n*2\r\n"
              "$2\r\nn2\r\n$2\r\nn3\r\n"); /* not n1, which never had the data */
    expect_in("CLUSTER STATUS", "$22\r\nCLUSTER ACCEPTLOSS ALL\r\n");
    expect_in("CLUSTER ACCEPTLOSS 9", "$4\r\nlost\r\n:1\r\n");
    expect_in("CLUSTER ACCEPTLOSS 9", "a replica that survived: CLUSTER REBUILD keeps its data");
    expect_in("CLUSTER ACCEPTLOSS 8", "$4\r\nlost\r\n:0\r\n");
    assert_int_equal(fake_log.proposed, 0);
    expect_in("CLUSTER ACCEPTLOSS 8 FORCE", none);
    expect_in("CLUSTER ACCEPTLOSS ALL FORCE", "+OK: 1 partitions begin anew, empty\r\n");
    const struct ring_map *map = cluster_state_map(fake_state);
    assert_int_equal(ring_map_row(map, 0, 7)->owners.count, 1); /* only the reachable node */
    assert_int_equal(ring_map_row(map, 0, 9)->owners.count, 3);
    expect_in("CLUSTER ACCEPTLOSS 9 FORCE", "+OK: 1 partitions begin anew, empty; a replica that "
                                            "survived was dropped: CLUSTER REBUILD");
    assert_int_equal(ring_map_row(map, 0, 9)->owners.list[0].node, FAKE_SELF);
}

/* Right after its start, a node does not know whether a partition has a leader. */
static void test_leaders_not_found_yet(void **state)
{
    node->node->parts[7].leader_found = node->node->parts[9].leader_found = 0;
    expect_in("CLUSTER STATUS", "$8\r\ndegraded\r\n$7\r\nreasons\r\n*1\r\n$51\r\n"
                                "this node has yet to find a leader for 2 partitions\r\n");
    for (unsigned i = 0; i < node->count; i++)
        node->shards[i].shard->view->cluster++;
    expect_in("CLUSTER STATUS", "$4\r\ndown\r\n$7\r\nreasons\r\n*1\r\n$58\r\n"
                                "this node is bootstrapping a new cluster from its own data\r\n");
}

/* A replica that is catching up does not count toward a majority: its acknowledgments are slow. */
static void test_late_replica(void **state)
{
    const struct ring_row *row = cluster_view_row(node->shards[0].shard->view, 7);
    for (unsigned i = 0; i < row->owners.count; i++)
        if (row->owners.list[i].node == fake_member(1))
            node->node->parts[7].late = UINT64_C(1) << i;
    expect_in("CLUSTER STATUS",
              "$8\r\ndegraded\r\n$7\r\nreasons\r\n*1\r\n$62\r\n"
              "1 partition has a replica that lacks writes: it is catching up\r\n");
    fake_expect(client, "CLUSTER SAFE-TO-STOP n2\r\nCLUSTER SAFE-TO-STOP n3\r\n",
                "+OK\r\n-NOTSAFE without node n3, 1 partition has no majority (first: partition 7 "
                "of keyspace 0)\r\n");
    fake_reach[2] = CLUSTER_DEAD;
    fake_publish();
    expect_in("CLUSTER STATUS", "1 partition has no majority of replicas, in keyspace 0");
}

/* Gives n2 these flags in the view of each shard. */
static void flag_second(struct cluster_peer flags)
{
    for (unsigned i = 0; i < node->count; i++) {
        struct cluster_peer *peer = &node->shards[i].shard->view->peers[0];
        peer->unverified = flags.unverified;
        peer->vote_idle = flags.vote_idle;
        peer->vote_stuck = flags.vote_stuck;
    }
}

static void test_unverified_node(void **state)
{
    flag_second((struct cluster_peer){.unverified = true});
    expect_in("CLUSTER STATUS", "$8\r\ndegraded\r\n$7\r\nreasons\r\n*1\r\n$59\r\n"
                                "node n2 has just started, and its replicas do not count yet\r\n");
    fake_expect(client, "CLUSTER SAFE-TO-STOP n2\r\n", "+OK\r\n");
    expect_in("CLUSTER SAFE-TO-STOP n3", "-NOTSAFE without node n3, ");
}

static void test_removal_waits_for_unverified_node(void **state)
{
    flag_second((struct cluster_peer){.unverified = true});
    assert_int_equal(ask(client, "CLUSTER REMOVE n3 FORCE").len, 0);
    fake_sleep(client, 1000000);
    assert_int_equal(fake_log.proposed, 0);
    flag_second((struct cluster_peer){0});
    fake_sleep(client, 100000);
    assert_int_equal(fake_log.proposed, 1);
}

static void test_idle_vote(void **state)
{
    flag_second((struct cluster_peer){.vote_idle = true});
    expect_in("CLUSTER STATUS", "$6\r\nhealth\r\n$2\r\nok\r\n");
    fake_expect(client, "CLUSTER SAFE-TO-STOP n2\r\nCLUSTER SAFE-TO-STOP n3\r\n",
                "+OK\r\n-NOTSAFE without node n3 the cluster log has no majority\r\n");
    flag_second((struct cluster_peer){.vote_idle = true, .vote_stuck = true});
    expect_in("CLUSTER STATUS", "the vote of node n2 in the cluster log does not work yet");
}

/* With all owners up, a partition counts as leaderless only after a delay, and only if too few
 * owners know a leader. */
static void test_leaderless(void **state)
{
    struct node_part *part = &node->node->parts[7];
    uint64_t now_us = node->mono_us += 60000000;
    expect_in("CLUSTER STATUS", "$14\r\nwithout_leader\r\n:0\r\n");
    part->leaderless_us = now_us - NODE_LEADERLESS_US;
    expect_in("CLUSTER STATUS", "$2\r\nok\r\n"); /* the other two owners know a leader */
    for (unsigned i = 0; i < FAKE_REPLICAS; i++)
        part->leaderless_told_us[i] = now_us - 1000000;
    expect_in("CLUSTER STATUS", "$4\r\ndown\r\n$7\r\nreasons\r\n*1\r\n$40\r\n"
                                "1 partition has no leader, in keyspace 0\r\n");
    expect_in("CLUSTER STATUS", "$14\r\nwithout_leader\r\n:1\r\n");
    expect_in("CLUSTER INFO", "cluster_state:fail\r\ncluster_slots_assigned:16384\r\n"
                              "cluster_slots_ok:16320\r\n");
    for (unsigned i = 0; i < FAKE_REPLICAS; i++) /* the reports expire */
        part->leaderless_told_us[i] = now_us - NODE_LEADERLESS_TOLD_US;
    expect_in("CLUSTER STATUS", "$2\r\nok\r\n");
    expect_in("CLUSTER INFO", "cluster_state:ok\r\n");
}

static void test_moves(void **state)
{
    expect_in("CLUSTER MOVES", "*6\r\n$9\r\nunder_way\r\n:0\r\n$7\r\nto_come\r\n:0\r\n"
                               "$5\r\nmoves\r\n*0\r\n");
    fake_add(3);
    fake_drive(2);
    fake_publish();
    const char *text = ask_text("CLUSTER MOVES");
    expect_begin(text, "*6\r\n$9\r\nunder_way\r\n:2\r\n$7\r\nto_come\r\n:");
    assert_int_equal(count_of(text, "$5\r\nlearn\r\n"), 2);
    assert_int_equal(count_of(text, "$2\r\nto\r\n*1\r\n$2\r\nn4\r\n"), 2);
    assert_int_equal(count_of(text, "$4\r\nfrom\r\n*1\r\n"), 2);
    expect_in("CLUSTER STATUS", "$6\r\nmoving\r\n:2\r\n");
    assert_int_equal(count_of(ask_text("CLUSTER MOVES"), "$9\r\nwaits_for\r\n$0\r\n\r\n"), 2);
    fake_reach[3] = CLUSTER_DEAD; /* the target of the moves */
    fake_publish();
    assert_int_equal(
        count_of(ask_text("CLUSTER MOVES"), "$9\r\nwaits_for\r\n$15\r\nnode n4 is dead\r\n"), 2);
    expect_in("CLUSTER MOVES", "$11\r\nwaiting_for\r\n$15\r\nnode n4 is dead\r\n");
}

static void test_safe_to_stop(void **state)
{
    fake_expect(client, "CLUSTER SAFE-TO-STOP\r\nCLUSTER SAFE-TO-STOP n3\r\n", "+OK\r\n+OK\r\n");
    fake_reach[1] = CLUSTER_SUSPECT;
    fake_publish();
    fake_expect(client, "CLUSTER SAFE-TO-STOP\r\nCLUSTER SAFE-TO-STOP n2\r\n",
                "-NOTSAFE without node n1, 256 partitions have no majority (first: partition 0 of "
                "keyspace 0)\r\n"
                "+OK\r\n");
    fake_reach[1] = CLUSTER_ALIVE;
    fake_publish();
    for (unsigned i = 0; i < node->count; i++)
        node->shards[i].shard->view->peers[1].draining = true; /* n3 */
    fake_expect(client, "CLUSTER SAFE-TO-STOP\r\nCLUSTER SAFE-TO-STOP n3\r\n",
                "-NOTSAFE node n3 is about to stop, or still applies its log after a start\r\n"
                "+OK\r\n");
    expect_in("CLUSTER STATUS", "$8\r\ndraining\r\n:1\r\n");
}

/* Data may grow if a majority is up and has free disk space. */
static void test_disks_short(void **state)
{
    struct cluster_view *view = node->shards[0].shard->view;
    struct raft_config config = {0};
    for (unsigned m = 0; m < 3; m++)
        assert_int_equal(raft_config_set(&config, m + 1, fake_member(m), RAFT_VOTER), 0);
    assert_int_equal(raft_config_set(&config, 4, fake_member(3), RAFT_LEARNER), 0);
    assert_true(cluster_view_grows(view, &config, false, false));
    assert_true(cluster_view_grows(view, &config, true, false));
    view->peers[1].disk_short = view->disk_short = true;
    assert_true(cluster_view_grows(view, &config, false, false));
    assert_false(cluster_view_grows(view, &config, true, false));
    view->peers[0].reach = CLUSTER_SUSPECT;
    assert_false(cluster_view_grows(view, &config, false, false));
    for (unsigned i = 0; i < node->count; i++)
        node->shards[i].shard->view->peers[1].disk_short = true;
    expect_in("CLUSTER STATUS", "$10\r\ndisk_short\r\n:1\r\n");
}

/* A node with a full disk does not count toward a write majority. */
static void test_safe_with_full_disk(void **state)
{
    for (unsigned i = 0; i < node->count; i++)
        node->shards[i].shard->view->peers[1].disk_short = true; /* n3 */
    fake_expect(client,
                "CLUSTER SAFE-TO-STOP\r\nCLUSTER SAFE-TO-STOP n2\r\nCLUSTER SAFE-TO-STOP n3\r\n",
                "-NOTSAFE without node n1, 256 partitions have no majority with free disk space "
                "(first: partition 0 of keyspace 0)\r\n"
                "-NOTSAFE without node n2, 256 partitions have no majority with free disk space "
                "(first: partition 0 of keyspace 0)\r\n"
                "+OK\r\n");
    expect_in("CLUSTER STATUS", "$8\r\ndegraded\r\n$7\r\nreasons\r\n*1\r\n$58\r\n"
                                "the disk of node n3 is full: the node accepts only deletes\r\n");
    for (unsigned i = 0; i < node->count; i++)
        node->shards[i].shard->view->peers[0].disk_short = true; /* n2 */
    expect_in("CLUSTER STATUS", "$4\r\ndown\r\n");
    expect_in("CLUSTER STATUS", "256 partitions accept only deletes: too few replicas");
}

static void test_plan(void **state)
{
    for (unsigned i = 0; i < 256; i++)
        node->node->parts[i].bytes = 1000000;
    const char *text = ask_text("CLUSTER PLAN JOIN");
    unsigned moves, copied, bytes, rate, seconds;
    assert_int_equal(sscanf(text,
                            "*28\r\n$5\r\nmoves\r\n:%u\r\n$15\r\nreplicas_copied\r\n:%u\r\n"
                            "$5\r\nbytes\r\n:%u\r\n$11\r\nbytes_per_s\r\n:%u\r\n"
                            "$7\r\nseconds\r\n:%u",
                            &moves, &copied, &bytes, &rate, &seconds),
                     5);
    assert_int_equal(bytes, copied * 1000000);
    assert_int_equal(rate, 32 << 20);
    assert_int_equal(seconds, bytes / rate + 1); /* all data goes to one node */
    assert_in_range(moves, 160, 205);            /* a quarter of 768, with some slack */
    assert_non_null(strstr(text, "$15\r\nsurvives_before\r\n:1\r\n$18\r\nsurvives_meanwhile\r\n"
                                 ":1\r\n$14\r\nsurvives_after\r\n:1\r\n"));
    assert_non_null(strstr(text, "$2\r\nto\r\n$5\r\nnew-1\r\n"));
    assert_non_null(strstr(text, "$8\r\nobstacle\r\n$0\r\n\r\n"));
    assert_int_equal(fake_log.proposed, 0); /* a plan proposes nothing */
    text = ask_text("CLUSTER PLAN LEAVE n3");
    assert_non_null(strstr(text, "$14\r\nsurvives_after\r\n:0\r\n"));
    assert_non_null(strstr(text, "$22\r\nunder_replicated_after\r\n:256\r\n"));
    expect_in("CLUSTER PLAN REMOVE n3",
              "$15\r\nsurvives_before\r\n:1\r\n$18\r\nsurvives_meanwhile\r\n:0\r\n");
    expect_in("CLUSTER PLAN JOIN COUNT 3 WEIGHT 200 ZONE south", "new-3");
    expect_in("CLUSTER PLAN WEIGHT n2 50", "*28\r\n");
    expect_in("CLUSTER PLAN ZONE n2 east", "*28\r\n");
    static const char *const wrong[] = {"CLUSTER PLAN X",          "CLUSTER PLAN LEAVE",
                                        "CLUSTER PLAN LEAVE n2 x", "CLUSTER PLAN JOIN ZONE",
                                        "CLUSTER PLAN WEIGHT n2",  "CLUSTER PLAN JOIN X 1"};
    for (size_t i = 0; i < ARRAY_SIZE(wrong); i++)
        expect_in(wrong[i], "-ERR what is to be planned: JOIN [ZONE zone]");
    expect_in("CLUSTER PLAN JOIN ZONE two/words", "-ERR the name of a zone has up to 31 letters");
    expect_in("CLUSTER PLAN ZONE n2 a/b", "-ERR the name of a zone has up to 31 letters");
    expect_in("CLUSTER FEATURE 99", "-ERR a feature is a number from 0 to 63");
    assert_int_equal(cluster_state_epoch(node->shards[0].shard->view->state),
                     cluster_state_epoch(fake_state));
}

/* With two of three nodes down nothing has a majority, whatever is planned. */
static void test_plan_of_what_is_lost(void **state)
{
    fake_reach[1] = fake_reach[2] = CLUSTER_DEAD;
    fake_publish();
    const char *text = ask_text("CLUSTER PLAN REMOVE n2");
    assert_int_equal(count_of(text, "$11\r\nfatal_after\r\n:1\r\n"), 3);
    fake_reach[1] = fake_reach[2] = CLUSTER_ALIVE;
}

static void test_plan_refused(void **state)
{
    struct cluster_command c = {.code = CLUSTER_MARK,
                                .mark = {.node = fake_member(1), .state = RING_REMOVING}};
    assert_int_equal(fake_apply(&c).st, 0);
    fake_publish();
    fake_expect(client, "CLUSTER PLAN REMOVE n3\r\n",
                "-ERR without node n3 the cluster log has no majority\r\n");
}

static void test_explain(void **state)
{
    struct group g = {.self = FAKE_SELF, .leader = fake_member(1), .applied = 77};
    for (unsigned i = 0; i < node->count; i++)
        node->node->groups[i] = mem_zalloc(sizeof(struct groups));
    node->node->groups[node_shard_index(node->node, 190)]->of[190] = &g; /* foo's partition */
    fake_reach[2] = CLUSTER_SUSPECT;
    fake_publish();
    const char *text = ask_text("EXPLAIN foo");
    expect_begin(text, "*22\r\n$4\r\nslot\r\n:12182\r\n$9\r\npartition\r\n:190\r\n");
    assert_non_null(strstr(text, "$4\r\nhere\r\n$7\r\nnowhere\r\n$11\r\nvalue_bytes\r\n$-1\r\n"));
    assert_non_null(strstr(text, "$6\r\nleader\r\n$2\r\nn2\r\n$5\r\nstage\r\n$7\r\nsettled\r\n"
                                 "$12\r\nreplica_here\r\n$4\r\nruns\r\n$8\r\nreplicas\r\n*3\r\n"));
    assert_non_null(strstr(text, "$4\r\nnode\r\n$2\r\nn1\r\n$4\r\npart\r\n$8\r\nfollower\r\n"
                                 "$5\r\nreach\r\n$5\r\nalive\r\n$5\r\nindex\r\n:77\r\n"));
    assert_non_null(strstr(text, "$2\r\nn3\r\n$4\r\npart\r\n$8\r\nfollower\r\n"
                                 "$5\r\nreach\r\n$7\r\nsuspect\r\n$5\r\nindex\r\n$-1\r\n"));
}

static void test_explain_alone(void **state)
{
    fake_expect(client, "SET foo value PX 5000\r\n", "+OK\r\n");
    fake_expect(client, "EXPLAIN foo\r\n",
                "*14\r\n$4\r\nslot\r\n:12182\r\n$9\r\npartition\r\n:190\r\n$5\r\nshard\r\n:0\r\n"
                "$11\r\nincarnation\r\n:0\r\n$4\r\nhere\r\n$6\r\nmemory\r\n"
                "$11\r\nvalue_bytes\r\n:5\r\n$13\r\nexpires_at_ms\r\n:1700000005000\r\n");
    expect_in("EXPLAIN {foo}bar", "$4\r\nhere\r\n$7\r\nnowhere\r\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        THREE(test_scrub),
        THREE(test_status),
        THREE(test_disk_hung),
        THREE(test_slow),
        THREE(test_slow_is_advised_after_faults),
        THREE(test_damaged_files),
        THREE(test_link_broken),
        THREE(test_link_gone),
        THREE(test_one_truth),
        THREE(test_status_page),
        THREE(test_status_of_no_member),
        THREE(test_next),
        THREE(test_headline_names_the_outage),
        THREE(test_moves_count_arriving_nodes),
        THREE(test_one_word_for_a_state),
        THREE(test_singular),
        THREE(test_members_order),
        THREE(test_acceptloss),
        THREE(test_leaders_not_found_yet),
        THREE(test_late_replica),
        THREE(test_unverified_node),
        THREE(test_removal_waits_for_unverified_node),
        THREE(test_idle_vote),
        THREE(test_leaderless),
        THREE(test_moves),
        THREE(test_safe_to_stop),
        THREE(test_disks_short),
        THREE(test_safe_with_full_disk),
        THREE(test_plan),
        THREE(test_plan_refused),
        THREE(test_plan_of_what_is_lost),
        THREE(test_explain),
        ALONE(test_explain_alone),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
