/* CLUSTER, JOIN and LEAVE over a cluster made by hand: what changes are proposed, and what is
 * refused. */
#include "cluster/status/cluster_health.h"
#include "handlers/fake_cluster.h"

/* --- alone --- */

static void test_alone(void **state)
{
    static const char disabled[] =
        "-ERR This instance has cluster support disabled: it is standalone. JOIN host:port (the "
        "port of a node's peers) makes it part of a cluster\r\n";
    static const char *const own[] = {"CLUSTER STATUS",  "CLUSTER MOVES",   "CLUSTER PLAN JOIN",
                                      "LEAVE",           "CLUSTER SET a b", "CLUSTER SAFE-TO-STOP",
                                      "CLUSTER TRANSFER"};
    static const char *const of_redis[] = {"CLUSTER NODES",  "CLUSTER SLOTS",
                                           "CLUSTER SHARDS", "READONLY",
                                           "ASKING",         "CLUSTER COUNTKEYSINSLOT 1",
                                           "CLUSTER LINKS"};
    for (size_t i = 0; i < ARRAY_SIZE(own); i++)
        assert_true(slice_equal(ask(client, own[i]), slice_str(disabled)));
    for (size_t i = 0; i < ARRAY_SIZE(of_redis); i++)
        assert_true(slice_equal(ask(client, of_redis[i]),
                                slice_str("-ERR This instance has cluster support disabled\r\n")));
    expect_in("CLUSTER INFO", "cluster_enabled:0\r\n");
    expect_in("INFO", "cluster_enabled:0\r\n");
    expect_in("INFO", "redis_mode:standalone\r\n");
    expect_in("HELLO", "standalone");
    fake_expect(client, "CLUSTER KEYSLOT {order:42}.items\r\n", ":8691\r\n");
    expect_in("JOIN 10.0.0.9:7401", "-ERR this node has no peer port");
    node->node->durable = false;
    expect_in("JOIN 10.0.0.9:7401", "-ERR a node that keeps nothing on disk");
}

static void test_waiting_to_be_taken_in(void **state)
{
    struct cluster_view *real[FAKE_SHARDS_MAX] = {0}, views[FAKE_SHARDS_MAX];
    struct cluster_state *none = cluster_state_create();
    for (unsigned i = 0; i < node->count; i++) {
        real[i] = node->shards[i].shard->view;
        views[i] = *real[i];
        views[i].state = none;
        assert_true(cluster_view_clustered(&views[i]));
        node->shards[i].shard->view = &views[i];
    }
    expect_in("CLUSTER STATUS", "-CLUSTERDOWN");
    for (unsigned i = 0; i < node->count; i++)
        node->shards[i].shard->view = real[i];
    cluster_state_free(none);
}

/* --- names --- */

static void add_named(uint64_t id, const char *name)
{
    struct cluster_command c = {.code = CLUSTER_ADD,
                                .add = {.node = id,
                                        .name = slice_str(name),
                                        .host = slice_str("10.0.0.9"),
                                        .weight = 100,
                                        .features = cluster_state_features(fake_state),
                                        .version_min = 1,
                                        .version_max = 1}};
    assert_int_equal(fake_apply(&c).st, 0);
    fake_publish();
}

static void expect_no_member(const char *name)
{
    static const char *const forms[][2] = {
        {"LEAVE", ""},
        {"LEAVE", "FORCE"},
        {"CLUSTER REMOVE", ""},
        {"CLUSTER REMOVE", "FORCE"},
        {"CLUSTER REPLACE", "n2 FORCE"},
        {"CLUSTER REPLACE n2", "FORCE"},
        {"CLUSTER REBUILD", ""},
        {"CLUSTER REBUILD n2", "FORCE"},
        {"CLUSTER PLAN LEAVE", ""},
        {"CLUSTER PLAN REMOVE", ""},
        {"CLUSTER PLAN WEIGHT", "0"},
        {"CLUSTER WEIGHT", "0"},
        {"CLUSTER ZONE", "east"},
        {"CLUSTER KEEP", ""},
    };
    char line[80], error[80];
    snprintf(error, sizeof(error), "-ERR no member of the cluster is called '%s'", name);
    for (size_t i = 0; i < sizeof(forms) / sizeof(forms[0]); i++) {
        snprintf(line, sizeof(line), "%s %s %s", forms[i][0], name, forms[i][1]);
        expect_in(line, error);
    }
}

static void expect_removes(const char *line, uint64_t id)
{
    expect_begin(ask_text(line), "+OK");
    assert_int_equal(ring_map_member(cluster_state_map(fake_state), id)->state, RING_REMOVING);
}

static void test_cut_name_takes_no_other_node(void **state)
{
    add_named(UINT64_C(0xe000000000000001), "torc-10");
    add_named(UINT64_C(0xe000000000000002), "rack27.example");
    expect_no_member("torc-1");
    expect_no_member("torc");
    expect_no_member("rack27.e");
    expect_no_member("TORC-10");
    assert_int_equal(fake_log.proposed, 0);
    add_named(UINT64_C(0xe000000000000004), "TORC-10");
    expect_removes("CLUSTER REMOVE TORC-10 FORCE", UINT64_C(0xe000000000000004));
}

static void test_prefix_of_id(void **state)
{
    add_named(UINT64_C(0x9876000000000001), "9876000000000001");
    add_named(UINT64_C(0x8765000000000001), "9123000000000001"); /* as after found-anew */
    add_named(UINT64_C(0x7654000000000001), "west");
    add_named(UINT64_C(0xdb10500000000001), "east");
    add_named(UINT64_C(0xdb10500010000001), "north");
    expect_no_member("db1");
    expect_no_member("9876000");
    expect_in("CLUSTER REMOVE db105000 FORCE", "more than one member");
    expect_removes("CLUSTER REMOVE 98760000 FORCE", UINT64_C(0x9876000000000001));
    expect_removes("CLUSTER REMOVE 91230000 FORCE", UINT64_C(0x8765000000000001));
    expect_removes("CLUSTER REMOVE 76540000 FORCE", UINT64_C(0x7654000000000001));
}

static void test_names(void **state)
{
    fake_expect(client,
                "CLUSTER WEIGHT n2 150\r\nCLUSTER WEIGHT 22220000 150\r\n"
                "CLUSTER WEIGHT 0000000000000000000000002222000000000001 150\r\n"
                "CLUSTER WEIGHT MYSELF 120\r\n",
                "+OK\r\n+OK\r\n+OK\r\n+OK\r\n");
    assert_int_equal(ring_map_member(cluster_state_map(fake_state), fake_member(1))->weight, 150);
    assert_int_equal(ring_map_member(cluster_state_map(fake_state), FAKE_SELF)->weight, 120);
    fake_expect(client, "CLUSTER WEIGHT n 1\r\nCLUSTER WEIGHT m 1\r\nCLUSTER WEIGHT \"\" 1\r\n",
                "-ERR no member of the cluster is called 'n': CLUSTER STATUS lists "
                "them\r\n"
                "-ERR no member of the cluster is called 'm': CLUSTER STATUS lists them\r\n"
                "-ERR no member of the cluster is called '': CLUSTER STATUS lists them\r\n");
    for (unsigned i = 3; i < 11; i++)
        fake_add(i);
    fake_publish();
    fake_expect(client, "CLUSTER WEIGHT n1 130\r\n", "+OK\r\n"); /* though there is n10, n11 */
    assert_int_equal(ring_map_member(cluster_state_map(fake_state), FAKE_SELF)->weight, 130);
}

/* --- changes --- */

/* Says JOIN, lets time pass, and compares the beginning of what is said then. */
static void expect_join(const char *line, uint64_t us, const char *begin)
{
    ask(client, line);
    assert_int_equal(client->out.len, 0);
    fake_sleep(client, 50000);
    assert_int_equal(client->out.len, 0);
    fake_sleep(client, us);
    buffer_append_u8(&client->out, 0);
    expect_begin((const char *)client->out.data, begin);
}

static void test_join(void **state)
{
    expect_join("JOIN 10.0.0.9:7411", 4000000, "-ERR no node answers at 10.0.0.9:7411 (");
    assert_string_equal(fake_log.sought, "10.0.0.9:7411");
    assert_int_equal(fake_log.given_up, 1); /* nothing comes of it any more */
    ask(client, "JOIN 10.0.0.9:7411");
    fake_add(4);
    fake_publish();
    fake_sleep(client, 50000);
    buffer_append_u8(&client->out, 0);
    expect_begin((const char *)client->out.data, "+OK: the cluster has 4 members\r\n");
    expect_in("JOIN 10.0.0.1:7421", "+OK: the cluster has 4 members\r\n");
    expect_in("JOIN localhost:7421", "+OK: the cluster has 4 members\r\n");
    expect_in("JOIN 10.0.0.1:7420", "+OK: the cluster has 4 members\r\n");
    expect_in("JOIN 10.0.0.1 7421", "+OK: the cluster has 4 members\r\n");
    expect_in("ADD_BACKUP 10.0.0.1:7421", "+OK: the cluster has 4 members\r\n");
    expect_in("CLUSTER MEET 10.0.0.1 7420", "+OK\r\n");
    expect_in("CLUSTER MEET 10.0.0.1 x", "-ERR the port must be a number");
    expect_in("JOIN a b", "-ERR wrong number of arguments");
    expect_in("JOIN a 65536", "-ERR an address is host:port");
    expect_in("JOIN 10.0.0.1:7401", "-ERR 10.0.0.1:7401 is this node's own address: JOIN takes");
    expect_in("JOIN localhost:7401", "-ERR localhost:7401 is this node's own address: JOIN takes");
    expect_in("JOIN 10.0.0.1:7400",
              "-ERR 10.0.0.1:7400 is this node's own address, that of clients");
    assert_string_equal(fake_log.sought, "10.0.0.9:7411");
    expect_join("ADD_BACKUP node4", 4000000, "-ERR no node answers at node4:7401");
    assert_string_equal(fake_log.sought, "node4:7401");
    expect_join("JOIN [::1]:7411", 4000000, "-ERR no node");
    assert_string_equal(fake_log.sought, "[::1]:7411");
    expect_join("JOIN ::1 7412", 4000000, "-ERR no node answers at [::1]:7412");
    expect_join("JOIN [::1]", 4000000, "-ERR no node");
    assert_string_equal(fake_log.sought, "[::1]:7401");
    static const char *const wrong[] = {":7401", "a:",     "a:0", "a:65536",     "a:b",     "::1",
                                        "[::1",  "[::1]x", "a,b", "[::1]x:7401", "\"a b\"", "\"\""};
    for (size_t i = 0; i < ARRAY_SIZE(wrong); i++) {
        char line[64];
        snprintf(line, sizeof(line), "JOIN %s", wrong[i]);
        expect_in(line, "-ERR an address is host:port");
    }
    expect_in("CLUSTER FOUND", "-ERR this node is in a cluster already");
    assert_int_equal(fake_log.founded, 0);
}

static void test_join_of_who_cant(void **state)
{
    static const char *const bars[] = {
        [CLUSTER_BAR_DATA] = "-ERR the node there has data of its own: empty it",
        [CLUSTER_BAR_PARTITIONS] = "-ERR the node there has another number of partitions",
        [CLUSTER_BAR_NAME] = "-ERR the node there has the name of a member",
        [CLUSTER_BAR_REMOVED] = "-ERR the node there was removed from this cluster",
        [CLUSTER_BAR_REDIS_MODE] = "-ERR the node there has a different redis-mode",
    };
    fake_reach[9] = CLUSTER_ALIVE;
    for (int bar = CLUSTER_BAR_DATA; bar <= CLUSTER_BAR_REDIS_MODE; bar++) {
        fake_publish();
        for (unsigned i = 0; i < node->count; i++)
            node->shards[i].shard->view->peers[8].bar = (uint8_t)bar;
        expect_join("JOIN 10.0.0.9:7411", 3000000, bars[bar]);
        assert_int_equal(fake_log.given_up, bar);
    }
    fake_publish();
    expect_join("JOIN 10.0.0.9:7411", 8000000, "+OK: a node was found that is no member yet");
    assert_int_equal(fake_log.given_up, CLUSTER_BAR_REDIS_MODE);
    fake_sleep(client, 60000000); /* it never came */
    assert_int_equal(fake_log.given_up, CLUSTER_BAR_REDIS_MODE + 1);
}

/* Of two JOINs at once each is told what was met at its own address. */
static void test_join_beside_another(void **state)
{
    const uint64_t other = cluster_sought_id(slice_str("10.0.0.8:7411"));
    fake_reach[9] = CLUSTER_ALIVE;
    fake_publish();
    for (unsigned i = 0; i < node->count; i++) {
        struct cluster_view *view = node->shards[i].shard->view;
        view->peers[8].bar = CLUSTER_BAR_DATA;
        view->peers[8].sought = other;
        view->trouble = "another secret";
        view->trouble_at = other;
        view->refused[3] = (struct cluster_refusal){other, "it was removed"};
    }
    expect_join("JOIN 10.0.0.9:7411", 4000000, "-ERR no node answers at 10.0.0.9:7411 (");
    expect_join("JOIN 10.0.0.8:7411", 3000000, "-ERR the node there has data of its own");
    for (unsigned i = 0; i < node->count; i++)
        node->shards[i].shard->view->peers[8].reach = CLUSTER_DEAD;
    expect_join("JOIN 10.0.0.8:7411", 3000000, "-ERR it was removed");
}

/* It is only said that a cluster begins when it does. */
static void test_found(void **state)
{
    struct cluster_view *views[FAKE_SHARDS_MAX] = {0};
    for (unsigned i = 0; i < node->count; i++) {
        views[i] = node->shards[i].shard->view;
        node->shards[i].shard->view = NULL;
    }
    expect_join("CLUSTER FOUND", 10000000, "-ERR no cluster was bootstrapped");
    ask(client, "CLUSTER FOUND");
    assert_int_equal(client->out.len, 0);
    for (unsigned i = 0; i < node->count; i++)
        node->shards[i].shard->view = views[i];
    fake_sleep(client, 50000);
    assert_true(slice_equal(buffer_slice(&client->out),
                            slice_str("+OK: a cluster of this node alone begins\r\n")));
    assert_int_equal(fake_log.founded, 2);
}

static void test_leave_and_keep(void **state)
{
    const struct ring_map *map = cluster_state_map(fake_state);
    fake_expect(client, "LEAVE\r\nLEAVE n1 FORCE\r\n",
                "-NOTSAFE without node n1 keyspace 0 has 2 instead of 3 replicas, and survives the "
                "loss of 0: LEAVE n1 FORCE makes it leave anyway\r\n+OK\r\n");
    assert_int_equal(ring_map_member(map, FAKE_SELF)->state, RING_LEAVING);
    fake_expect(client, "LEAVE\r\nCLUSTER KEEP n1\r\nLEAVE n2 FORCE x\r\nLEAVE n2 x\r\n",
                "-ERR node n1 is leaving: it can't become leaving\r\n+OK\r\n"
                "-ERR wrong number of arguments for 'leave' command\r\n-ERR syntax error\r\n");
    assert_int_equal(ring_map_member(map, FAKE_SELF)->state, RING_ACTIVE);
    fake_expect(client, "LEAVE n3 FORCE\r\nLEAVE n2\r\n",
                "+OK\r\n-NOTSAFE without node n2 keyspace 0 has 1 instead of 3 replicas, and "
                "survives the loss of 0: LEAVE n2 FORCE makes it leave anyway\r\n");
    fake_expect(client, "CLUSTER KEEP n3\r\n", "+OK\r\n");
    expect_in("LEAVE 10.0.0.1 7420", "-NOTSAFE without node n3");
    expect_in("LEAVE 10.0.0.2 7420", "-ERR no member of the cluster is called '10.0.0.2:7420'");
    expect_in("LEAVE 10.0.0.1 7420 FORCE", "Keep it running until");
    expect_in("LEAVE 10.0.0.1 7420", "+OK: the node is moving");
    expect_in("JOIN 10.0.0.1 7420", "is leaving the cluster: CLUSTER KEEP n3 cancels that");
    fake_expect(client, "CLUSTER KEEP 10.0.0.1:7421\r\n", "+OK\r\n");
    fake_expect(client, "MULTI\r\nLEAVE\r\nDISCARD\r\n",
                "+OK\r\n-ERR Command not allowed inside a transaction\r\n+OK\r\n");
}

/* Nobody is there to take the data: FORCE does not change that. */
static void test_leave_last(void **state)
{
    fake_cluster_free();
    fake_found(1);
    static const char *const lines[] = {"LEAVE", "LEAVE n1", "LEAVE n1 FORCE"};
    for (size_t i = 0; i < ARRAY_SIZE(lines); i++)
        expect_in(lines[i], "-ERR no member would be left to hold the data: node n1 is the last "
                            "one. To end the cluster, stop its server; ");
    assert_int_equal(fake_log.proposed, 0);
}

static void test_remove(void **state)
{
    fake_expect(client, "CLUSTER REMOVE n3\r\n",
                "-ERR node n3 is alive, or died only seconds ago: LEAVE n3 moves its partitions to "
                "other nodes first. If it is dead, run CLUSTER REMOVE n3 again in 8 s; FORCE "
                "removes it anyway\r\n");
    assert_int_equal(fake_log.proposed, 0);
    fake_reach[2] = CLUSTER_DEAD;
    fake_publish();
    fake_expect(client, "CLUSTER REMOVE n3 x\r\nCLUSTER REMOVE n3\r\n",
                "-ERR syntax error\r\n+OK\r\n");
    fake_expect(client, "CLUSTER REMOVE n3\r\n", "-ERR node n3 is being removed already\r\n");
    const struct cluster_command removes = {
        .code = CLUSTER_SET,
        .set = {.name = slice_str("auto-remove-after"), .present = 1, .value = slice_str("60s")}};
    assert_int_equal(fake_apply(&removes).st, 0);
    fake_publish();
    fake_expect(
        client, "CLUSTER KEEP n3\r\n",
        "-ERR node n3 is dead: auto-remove-after would remove it again. Start it first\r\n");
    fake_expect(client, "CLUSTER REMOVE n2 FORCE\r\n",
                "-ERR without node n2 the cluster log has no majority of live voters\r\n");
    fake_expect(client, "CLUSTER REPLACE n3 n2\r\nCLUSTER REPLACE n2 n1 FORCE\r\n",
                "+OK\r\n-ERR without node n2 the cluster log has no majority of live voters\r\n");
    assert_true(cluster_state_member(fake_state, fake_member(2))->heir == fake_member(1));
}

static void test_zone_names(void **state)
{
    static const char wrong[] =
        "-ERR the name of a zone has up to 31 letters, digits, . _ and -\r\n";
    assert_true(slice_equal(ask(client, "CLUSTER ZONE n2 \"a b\""), slice_str(wrong)));
    assert_true(slice_equal(ask(client, "CLUSTER ZONE n2 a/b"), slice_str(wrong)));
    assert_true(slice_equal(ask(client, "CLUSTER ZONE n2 a1234567890123456789012345678901"),
                            slice_str(wrong)));
    fake_expect(client, "CLUSTER ZONE n2 a-b_c.D1\r\nCLUSTER ZONE n2 \"\"\r\n", "+OK\r\n+OK\r\n");
}

/* Who was removed hears the others no more: only that is said, not what follows from it. Who is
 * being removed and is heard is not said to be away. */
static void test_status_of_removed(void **state)
{
    struct cluster_command c = {.code = CLUSTER_MARK,
                                .mark = {.node = fake_member(2), .state = RING_REMOVING}};
    assert_int_equal(fake_apply(&c).st, 0);
    fake_publish();
    assert_null(strstr(ask_text("CLUSTER STATUS"), "is dead"));
    fake_reach[1] = fake_reach[2] = CLUSTER_DEAD;
    fake_publish();
    for (unsigned i = 0; i < node->count; i++)
        node->shards[i].shard->view->removed = true;
    expect_in("CLUSTER STATUS", "$4\r\ndown\r\n$7\r\nreasons\r\n*1\r\n");
    expect_in("CLUSTER STATUS", "this node left the cluster or was removed, and serves nothing");
    expect_in("CLUSTER WEIGHT n2 50", "-CLUSTERDOWN this node was removed from its cluster: ");
    for (unsigned i = 0; i < node->count; i++) { /* started again, it has no picture of it */
        struct cluster_view *view = node->shards[i].shard->view;
        cluster_state_free((struct cluster_state *)view->state);
        view->state = cluster_state_create();
    }
    expect_in("CLUSTER STATUS", "-CLUSTERDOWN this node was removed from its cluster: stop it");
}

/* Of two operators who act on the same picture one is told. */
static void test_race(void **state)
{
    struct cluster_command other = {.code = CLUSTER_WEIGHT,
                                    .weight = {.node = fake_member(1), .weight = 50}};
    assert_int_equal(fake_apply(&other).st, 0);
    fake_expect(client, "CLUSTER WEIGHT n2 200\r\nCLUSTER WEIGHT n2 200\r\n",
                "-TRYAGAIN node n2 has changed meanwhile: check, and try again\r\n+OK\r\n");
    fake_expect(client, "CLUSTER ZONE n2 south\r\nCLUSTER WEIGHT n2 2001\r\n",
                "+OK\r\n-ERR a weight is 0 to 2000, in hundredths of an ordinary member's "
                "share\r\n");
    assert_string_equal(ring_map_member(cluster_state_map(fake_state), fake_member(1))->zone,
                        "south");
}

static void test_no_log(void **state)
{
    fake_reach[2] = CLUSTER_DEAD;
    fake_publish();
    fake_log.answer = ST_CLOSED;
    fake_expect(client, "CLUSTER ZONE n2 x\r\n",
                "-CLUSTERDOWN the cluster log has no leader (its voters: n1 alive, n2 alive, n3 "
                "dead): nothing was changed\r\n");
    fake_log.answer = ST_UNCERTAIN;
    fake_expect(client, "CLUSTER ZONE n2 x\r\nPING\r\n",
                "-UNCERTAIN the change may or may not have been made: check CLUSTER STATUS\r\n"
                "+PONG\r\n");
}

/* Lets time pass, and compares all that was said in it. */
static void expect_after(uint64_t us, const char *wanted)
{
    fake_sleep(client, us);
    assert_true(slice_equal(buffer_slice(&client->out), slice_str(wanted)));
}

/* A node that was killed has no link, and gossip takes it for alive for some time: the command
 * waits for its verdict. */
static void test_remove_who_was_killed(void **state)
{
    node->unlinked = fake_member(2);
    assert_int_equal(ask(client, "CLUSTER REMOVE n3").len, 0);
    expect_after(3000000, "");
    fake_reach[2] = CLUSTER_SUSPECT;
    fake_publish();
    expect_after(100000, "+OK\r\n");
    const struct ring_map *map = cluster_state_map(fake_state);
    assert_int_equal(ring_map_member(map, fake_member(2))->state, RING_REMOVING);
}

static void test_remove_who_is_cut_off(void **state)
{
    node->unlinked = fake_member(2);
    assert_int_equal(ask(client, "CLUSTER REMOVE n3").len, 0);
    expect_after(9000000,
                 "-ERR node n3 is alive, but for 8 s there was no link to it: CLUSTER LINKS shows "
                 "which are broken; CLUSTER REMOVE n3 FORCE removes it anyway\r\n");
    assert_int_equal(ask(client, "CLUSTER REPLACE n3 n2").len, 0);
    node->unlinked = 0; /* the link is back */
    expect_after(100000, "-ERR node n3 is alive, or died only seconds ago: LEAVE n3 moves its "
                         "partitions to other nodes first. If it is dead, run CLUSTER REPLACE n3 "
                         "n2 again in 8 s; FORCE removes it anyway\r\n");
    node->unlinked = fake_member(2);
    ask(client, "CLUSTER REMOVE n3");
    fake_disconnect(client); /* nothing is done for who does not wait */
    client = fake_connect(node, 0);
    fake_reach[2] = CLUSTER_DEAD;
    fake_publish();
    fake_sleep(client, 100000);
    assert_int_equal(fake_log.proposed, 0);
}

/* Without a majority of the log's voters no change is waited for. Plans are made all the same, and
 * say that nothing can be changed. */
static void test_log_lost(void **state)
{
    static const char *const lines[] = {
        "CLUSTER REMOVE n3",
        "CLUSTER REMOVE n1",
        "CLUSTER REPLACE n3 n2",
        "LEAVE",
        "LEAVE n2",
        "CLUSTER KEEP n2",
        "CLUSTER WEIGHT n2 50",
        "CLUSTER ZONE n2 x",
        "CLUSTER SET moves 3",
        "CLUSTER UNSET moves",
    };
    fake_reach[1] = CLUSTER_SUSPECT; /* may answer */
    fake_reach[2] = CLUSTER_DEAD;
    fake_publish();
    fake_expect(client, "CLUSTER ZONE n2 x\r\n", "+OK\r\n");
    unsigned proposed = fake_log.proposed;
    fake_reach[1] = CLUSTER_DEAD;
    fake_publish();
    for (size_t i = 0; i < ARRAY_SIZE(lines); i++)
        expect_in(lines[i],
                  "-CLUSTERDOWN nothing was changed: the cluster log has no majority (its voters: "
                  "n1 alive, n2 dead, n3 dead). Restart the voters that are not alive");
    static const char *const plans[] = {"CLUSTER PLAN JOIN", "CLUSTER PLAN WEIGHT n2 50",
                                        "CLUSTER PLAN LEAVE n2"};
    for (size_t i = 0; i < ARRAY_SIZE(plans); i++) {
        const char *text = ask_text(plans[i]);
        expect_begin(text, "*28\r\n$5\r\nmoves\r\n:");
        const char *obstacle = strstr(text, "$8\r\nobstacle\r\n$");
        assert_non_null(obstacle);
        assert_non_null(
            strstr(obstacle, "the cluster log has no majority (its voters: n1 alive, "));
    }
    assert_int_equal(fake_log.proposed, proposed);
}

/* The answer waits until this shard sees what was decided, but not for ever. */
static void test_seen(void **state)
{
    fake_log.unseen = true;
    fake_expect(client, "CLUSTER ZONE n2 x\r\nPING\r\n", "");
    fake_sleep(client, 3000);
    assert_int_equal(client->out.len, 0);
    fake_publish();
    fake_sleep(client, 3000);
    assert_true(slice_equal(buffer_slice(&client->out), slice_str("+OK\r\n+PONG\r\n")));
    fake_expect(client, "CLUSTER ZONE n2 y\r\n", "");
    for (unsigned i = 0; i < 1200; i++)
        fake_sleep(client, 2000);
    assert_true(slice_equal(buffer_slice(&client->out), slice_str("+OK\r\n")));
}

/* In turn: the log answers, the view follows, and the timers fire. */
static void take_step(unsigned step)
{
    if (step % 3 == 0 && fake_log.waiting != NULL)
        fake_log_answer();
    else if (step % 3 == 1)
        fake_publish();
    else if (step % 3 == 2)
        fake_sleep(client, 500000);
    fake_settle(client);
}

struct stepped {
    const char *line, *reply;
    unsigned proposals;
};

/* Disconnects after so many steps, in a new cluster. Returns whether the reply had come by then. */
static bool disconnect_after(void **state, const struct stepped *command, unsigned steps)
{
    setup_three(state);
    node->unlinked = fake_member(2); /* so REMOVE waits for the verdict of gossip */
    fake_log.holds = fake_log.unseen = true;
    ask(client, command->line);
    for (unsigned i = 0; i < steps; i++)
        take_step(i);
    unsigned proposed = fake_log.proposed;
    bool replied = client->out.len > 0;
    if (replied) {
        buffer_append_u8(&client->out, 0);
        expect_begin((const char *)client->out.data, command->reply);
        assert_int_equal(proposed, command->proposals);
    }
    fake_disconnect(client);
    client = fake_connect(node, 0);
    for (unsigned i = 0; i < 60; i++)
        take_step(i);
    assert_int_equal(fake_log.proposed, proposed);
    assert_int_equal(client->out.len, 0);
    fake_expect(client, "PING\r\n", "+PONG\r\n");
    teardown_cluster(state);
    return replied;
}

/* A command proposes nothing more once its client is gone. ASan checks that its work is freed. */
static void test_client_gone_at_each_step(void **state)
{
    static const struct stepped commands[] = {
        {"CLUSTER SET election-timeout 2s", "+OK", 1},
        {"JOIN 10.0.0.9:7411", "-ERR no node answers", 0},
        {"CLUSTER REMOVE n3", "-", 0},
    };
    for (size_t i = 0; i < ARRAY_SIZE(commands); i++) {
        unsigned steps = 0;
        while (!disconnect_after(state, &commands[i], steps))
            assert_true(++steps < 60);
        if (steps == 0)
            fail_msg("%s was not suspended", commands[i].line);
    }
}

/* The client goes away while the log thinks, or before the view follows. */
static void test_client_gone(void **state)
{
    fake_log.holds = true;
    fake_expect(client, "CLUSTER ZONE n2 x\r\n", "");
    fake_disconnect(client);
    fake_log_answer();
    client = fake_connect(node, 0);
    fake_log.unseen = true;
    fake_expect(client, "CLUSTER ZONE n2 y\r\n", "");
    fake_log_answer();
    fake_disconnect(client);
    client = fake_connect(node, 0);
    fake_sleep(client, 10000);
    fake_log.answer = ST_CLOSED;
    fake_expect(client, "CLUSTER ZONE n2 x\r\n", "");
    fake_disconnect(client);
    fake_log_answer();
    client = fake_connect(node, 0);
}

static void test_settings(void **state)
{
    fake_expect(client,
                "CLUSTER GET auto-remove-after\r\nCLUSTER SET auto-REMOVE-after 1h\r\n"
                "CLUSTER GET auto-remove-after\r\nCLUSTER UNSET auto-remove-after\r\n"
                "CLUSTER GET auto-remove-after\r\n",
                "$1\r\n0\r\n+OK\r\n$2\r\n1h\r\n+OK\r\n$1\r\n0\r\n");
    fake_expect(client,
                "CLUSTER SET moves-per-node 65\r\nCLUSTER SET auto-remove-after 5s\r\n"
                "CLUSTER SET auto-remove-after 0\r\nCLUSTER SET x 1\r\nCLUSTER UNSET x\r\n",
                "-ERR moves-per-node is a number between 0 and 64\r\n"
                "-ERR auto-remove-after is 0, or a duration like 10m between 10s and 2592000s\r\n"
                "+OK\r\n"
                "-ERR there is no setting 'x' of the cluster: CLUSTER GET lists them\r\n"
                "-ERR there is no setting 'x' of the cluster: CLUSTER GET lists them\r\n");
    fake_expect(client, "CLUSTER SET moves-per-node 0\r\nCLUSTER GET\r\n",
                "+OK\r\n*32\r\n$14\r\nmoves-per-node\r\n$1\r\n0\r\n"
                "$5\r\nmoves\r\n$2\r\n16\r\n$15\r\nmove-rate-bytes\r\n$8\r\n33554432\r\n"
                "$17\r\nauto-remove-after\r\n$1\r\n0\r\n$11\r\nscrub-every\r\n$2\r\n1d\r\n"
                "$16\r\nscrub-rate-bytes\r\n$7\r\n8388608\r\n"
                "$13\r\nconflict-keep\r\n$2\r\n1d\r\n"
                "$18\r\nconflict-max-bytes\r\n$7\r\n1048576\r\n"
                "$16\r\nquorum-keyspaces\r\n$3\r\nyes\r\n"
                "$12\r\nflush-stamps\r\n$2\r\nno\r\n"
                "$22\r\nnotify-keyspace-events\r\n$0\r\n\r\n"
                "$16\r\nelection-timeout\r\n$5\r\n300ms\r\n"
                "$4\r\nname\r\n$0\r\n\r\n"
                "$11\r\nleader-zone\r\n$0\r\n\r\n"
                "$12\r\nbackup-pause\r\n$5\r\n100ms\r\n"
                "$16\r\nslow-node-yields\r\n$3\r\nyes\r\n");
    fake_expect(client, "CLUSTER SET move-rate-bytes 2MiB\r\n", "+OK\r\n");
    assert_string_equal(cluster_state_setting(fake_state, "move-rate-bytes"), "2MiB");
}

/* Scripts for earlier releases switch on features that the floor has by now. */
static void test_feature(void **state)
{
    fake_expect(client, "CLUSTER FEATURE 12\r\nCLUSTER FEATURE 25\r\n", "+OK\r\n+OK\r\n");
    expect_in("CLUSTER FEATURE 13", "-ERR feature 13 can't be switched on");
    assert_int_equal(fake_log.proposed, 0);
}

/* --- leaders --- */

static void test_transfer(void **state)
{
    struct group mine = {.self = FAKE_SELF, .leader = FAKE_SELF}, other = {.self = FAKE_SELF};
    other.leader = fake_member(1);
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(raft_config_set(&mine.config, 10 + i, fake_member(i), RAFT_VOTER), 0);
        assert_int_equal(raft_config_set(&other.config, 10 + i, fake_member(i), RAFT_VOTER), 0);
    }
    for (unsigned i = 0; i < node->count; i++)
        node->node->groups[i] = mem_zalloc(sizeof(struct groups));
    node->node->groups[node_shard_index(node->node, 5)]->of[5] = &mine;
    node->node->groups[node_shard_index(node->node, 6)]->of[6] = &other;
    fake_reach[2] = CLUSTER_SUSPECT;
    fake_publish();
    fake_expect(client, "CLUSTER TRANSFER\r\n", ":1\r\n");
    assert_int_equal(mine.transferred_to, 11); /* not to itself, not to one that is not heard */
    fake_expect(client,
                "CLUSTER TRANSFER 5 n3\r\nCLUSTER TRANSFER 6 n3\r\n"
                "CLUSTER TRANSFER 7 n3\r\nCLUSTER TRANSFER 256 n3\r\n",
                "+OK\r\n-ERR this node does not lead partition 6: ask n2\r\n"
                "-ERR this node does not lead partition 7: ask its leader (not known here now)\r\n"
                "-ERR there is no such partition\r\n");
    assert_int_equal(mine.transferred_to, 12);
    mine.transfer_status = ST_AGAIN;
    expect_in("CLUSTER TRANSFER 5 n2", "-ERR partition 5 can't be handed over now: ");
    fake_add(3);
    fake_publish();
    expect_in("CLUSTER TRANSFER 5 n4", "-ERR node n4 has no replica of partition 5");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        ALONE(test_alone),
        THREE(test_waiting_to_be_taken_in),
        THREE(test_names),
        THREE(test_cut_name_takes_no_other_node),
        THREE(test_prefix_of_id),
        THREE(test_join),
        THREE(test_join_of_who_cant),
        THREE(test_join_beside_another),
        THREE(test_found),
        THREE(test_leave_and_keep),
        THREE(test_leave_last),
        THREE(test_remove),
        THREE(test_zone_names),
        THREE(test_status_of_removed),
        THREE(test_race),
        THREE(test_no_log),
        THREE(test_log_lost),
        THREE(test_remove_who_was_killed),
        THREE(test_remove_who_is_cut_off),
        THREE(test_seen),
        THREE(test_client_gone),
        cmocka_unit_test(test_client_gone_at_each_step),
        THREE(test_settings),
        THREE(test_feature),
        THREE(test_transfer),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
