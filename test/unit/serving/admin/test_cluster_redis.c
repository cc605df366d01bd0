/* Replies to Redis Cluster client libraries: the topology, and commands that span all keys. */
#include <inttypes.h>
#include <malloc.h>

#include "handlers/fake_cluster.h"

/* A node's metadata, empty here, is a map in RESP3, as in Redis 7.0. */
static void test_metadata_is_a_map(void **state)
{
    static const char id[] = "0000000000000000000000001111000000000001\r\n";
    const char *two = strstr(ask_text("CLUSTER SLOTS"), id);
    assert_non_null(two);
    assert_int_equal(strncmp(two + strlen(id), "*0\r\n", 4), 0);
    ask(client, "HELLO 3");
    const char *three = strstr(ask_text("CLUSTER SLOTS"), id);
    assert_non_null(three);
    assert_int_equal(strncmp(three + strlen(id), "%0\r\n", 4), 0);
}

static void say_messages(void *ctx, struct node_process *process)
{
    process->peer_messages_sent = 5;
    process->peer_messages_received = 7;
}

static void test_messages(void **state)
{
    node->node->hooks.process = say_messages;
    assert_non_null(strstr(ask_text("CLUSTER INFO"), "cluster_stats_messages_sent:5\r\n"
                                                     "cluster_stats_messages_received:7\r\n"));
}

static const char *const kinds_node_redis[] = {"CLIENT SETINFO LIB-NAME node-redis",
                                               "CLIENT SETINFO LIB-VER 6.4.0"};

/* --- clients that add up what masters answer --- */

static void expect_one_master(struct fake_client *c, bool wanted)
{
    static const char begin[] = "*1\r\n*5\r\n:0\r\n:16383\r\n";
    struct slice slots = ask(c, "CLUSTER SLOTS");
    assert_int_equal(slots.len > strlen(begin) && memcmp(slots.data, begin, strlen(begin)) == 0,
                     wanted);
}

static struct fake_client *connect_as(const char *line, const char *then)
{
    struct fake_client *c = fake_connect(node, 0);
    ask(c, line);
    if (then != NULL)
        ask(c, then);
    return c;
}

static void test_one_master(void **state)
{
    static const struct {
        const char *line, *then;
        bool one;
    } kinds[] = {
        {"CLIENT SETINFO LIB-NAME node-redis", "CLIENT SETINFO LIB-VER 6.4.0", true},
        {"CLIENT SETINFO LIB-NAME node-redis", "CLIENT SETINFO LIB-VER 4.7.0", false},
        {"CLIENT SETINFO LIB-NAME redis-py", NULL, true},
        {"INFO", NULL, true},
        {"CLIENT SETNAME ioredis-cluster(refresher)", NULL, true},
        {"CLIENT SETINFO LIB-NAME jedis", "INFO", false},
        {"PING", NULL, false},
    };
    for (size_t i = 0; i < ARRAY_SIZE(kinds); i++) {
        struct fake_client *c = connect_as(kinds[i].line, kinds[i].then);
        expect_one_master(c, kinds[i].one);
        fake_disconnect(c);
    }
}

/* node-redis is never directed to the node that it asked: one that is alone refuses. */
static void test_master_elsewhere(void **state)
{
    static const char self[] = "$40\r\n0000000000000000000000001111000000000001\r\n";
    struct fake_client *c = connect_as(kinds_node_redis[0], kinds_node_redis[1]);
    for (unsigned dead = 0; dead < 3; dead++) {
        for (unsigned i = 1; i < 3; i++)
            fake_reach[i] = i <= dead ? CLUSTER_DEAD : CLUSTER_ALIVE;
        fake_publish();
        ask(c, "CLUSTER SLOTS");
        buffer_append_u8(&c->out, '\0');
        const char *reply = (const char *)c->out.data, *master = strstr(reply, "$40\r\n");
        if (dead == 2)
            assert_ptr_equal(strstr(reply, "-CLUSTERDOWN this node is cut off"), reply);
        else
            assert_true(master != NULL && strncmp(master, self, strlen(self)) != 0);
    }
    fake_disconnect(c);
}

/* node-redis sends all commands to its one master, so that must not be a node with a hung disk. */
static void test_master_acknowledges(void **state)
{
    struct fake_client *c = connect_as(kinds_node_redis[0], kinds_node_redis[1]);
    char master[2][48];
    for (unsigned hung = 0; hung < 2; hung++) {
        struct cluster_view *view = node->shards[0].shard->view;
        for (unsigned i = 0; i < view->peer_count && hung == 1; i++) {
            char id[48];
            snprintf(id, sizeof(id), "$40\r\n%040" PRIx64, view->peers[i].node);
            view->peers[i].disk_hung = strcmp(id, master[0]) == 0;
        }
        ask(c, "CLUSTER SLOTS");
        buffer_append_u8(&c->out, '\0');
        const char *at = strstr((const char *)c->out.data, "$40\r\n");
        assert_non_null(at);
        snprintf(master[hung], sizeof(master[hung]), "%.45s", at);
    }
    assert_string_not_equal(master[0], master[1]);
    fake_disconnect(c);
}

static void test_info(void **state)
{
    expect_in("CLUSTER INFO", "cluster_enabled:1\r\ncluster_state:ok\r\n"
                              "cluster_slots_assigned:16384\r\ncluster_slots_ok:16384\r\n");
    expect_in("CLUSTER INFO", "cluster_known_nodes:3\r\ncluster_size:3\r\n");
    expect_in("INFO", "cluster_enabled:1\r\n");
    expect_in("INFO", "redis_mode:cluster\r\n");
    expect_in("HELLO", "cluster");
    fake_expect(client, "READONLY\r\nREADWRITE\r\nASKING\r\n", "+OK\r\n+OK\r\n+OK\r\n");
    fake_expect(client, "CLUSTER MYID\r\n", "$40\r\n0000000000000000000000001111000000000001\r\n");
    fake_reach[1] = fake_reach[2] = CLUSTER_DEAD;
    fake_publish();
    expect_in("CLUSTER INFO", "cluster_state:fail\r\ncluster_slots_assigned:16384\r\n"
                              "cluster_slots_ok:0\r\ncluster_slots_pfail:0\r\n"
                              "cluster_slots_fail:16384\r\n");
}

/* Every slot is in exactly one range of one node, and each node's line lists its ranges. */
static void test_nodes(void **state)
{
    bool seen[SLOT_COUNT] = {0};
    char *text = (char *)ask_text("CLUSTER NODES"), *rest = NULL;
    unsigned lines = 0;
    text = strstr(text, "\r\n") + 2;
    for (char *line = strtok_r(text, "\r\n", &rest); line != NULL && *line != '\0';
         line = strtok_r(NULL, "\r\n", &rest), lines++) {
        char id[64], address[64], flags[64], link[64];
        int at = 0;
        assert_int_equal(
            sscanf(line, "%63s %63s %63s - 0 %*u %*u %63s%n", id, address, flags, link, &at), 4);
        assert_int_equal(strlen(id), 40);
        assert_string_equal(link, "connected");
        assert_string_equal(flags, lines == 0 ? "myself,master" : "master");
        for (char *range = line + at; *range == ' ';) {
            char *end;
            unsigned long from = strtoul(range + 1, &end, 10), to = from;
            if (*end == '-')
                to = strtoul(end + 1, &end, 10);
            for (; from <= to; from++) {
                assert_false(seen[from]);
                seen[from] = true;
            }
            range = end;
        }
    }
    assert_int_equal(lines, 3);
    for (unsigned i = 0; i < SLOT_COUNT; i++)
        assert_true(seen[i]);
    fake_reach[2] = CLUSTER_SUSPECT;
    fake_publish();
    expect_in("CLUSTER NODES", "10.0.0.1:7420@7421 master,fail? - 0 ");
    fake_reach[2] = CLUSTER_DEAD;
    fake_publish();
    expect_in("CLUSTER NODES", "10.0.0.1:7420@7421 master,fail - 0 ");
    /* The other nodes serve the dead node's slots. */
    assert_int_equal(count_of(ask_text("CLUSTER NODES"), "connected\n"), 1);
}

/* The known leader serves a partition's slots, whatever the source of that knowledge. */
static void test_who_serves(void **state)
{
    for (unsigned i = 0; i < FAKE_PARTITIONS; i++)
        node->node->leader_hints[i] = fake_member(2);
    fake_expect(client, "CLUSTER SLOTS\r\n",
                "*1\r\n*5\r\n:0\r\n:16383\r\n"
                "*4\r\n$8\r\n10.0.0.1\r\n:7420\r\n$40\r\n"
                "0000000000000000000000003333000000000001\r\n*0\r\n"
                "*4\r\n$8\r\n10.0.0.1\r\n:7400\r\n$40\r\n"
                "0000000000000000000000001111000000000001\r\n*0\r\n"
                "*4\r\n$8\r\n10.0.0.1\r\n:7410\r\n$40\r\n"
                "0000000000000000000000002222000000000001\r\n*0\r\n");
    struct group g = {.self = FAKE_SELF, .leader = FAKE_SELF};
    for (unsigned i = 0; i < node->count; i++)
        node->node->groups[i] = mem_zalloc(sizeof(struct groups));
    node->node->groups[node_shard_index(node->node, 255)]->of[255] = &g;
    const char *slots = ask_text("CLUSTER SLOTS");
    expect_begin(slots, "*2\r\n*5\r\n:0\r\n:16319\r\n");
    assert_non_null(strstr(slots, "*5\r\n:16320\r\n:16383\r\n*4\r\n$8\r\n10.0.0.1\r\n:7400\r\n"));
    assert_int_equal(count_of(ask_text("CLUSTER NODES"), " 16320-16383"), 1);
    /* A hint that names a dead leader is ignored. */
    fake_reach[2] = CLUSTER_DEAD;
    fake_publish();
    assert_null(
        strstr(ask_text("CLUSTER SLOTS"), "*5\r\n:0\r\n:16319\r\n*4\r\n$8\r\n10.0.0.1\r\n:7420"));
}

/* On one host, a node that accepts only local clients is listed at 127.0.0.1, whatever its peer
 * address. */
static void test_clients_here(void **state)
{
    for (unsigned i = 0; i < FAKE_PARTITIONS; i++)
        node->node->leader_hints[i] = fake_member(1);
    for (unsigned i = 0; i < node->count; i++)
        node->shards[i].shard->view->peers[0].clients_here = true; /* n2 */
    expect_in("CLUSTER SLOTS", "*4\r\n$9\r\n127.0.0.1\r\n:7410\r\n");
    expect_in("CLUSTER SLOTS", "*4\r\n$8\r\n10.0.0.1\r\n:7420\r\n");
    expect_in("CLUSTER NODES", "127.0.0.1:7410@7411 ");
    expect_in("CLUSTER STATUS", "$14\r\n127.0.0.1:7410\r\n");
}

static void name_member(unsigned i, const char *name)
{
    for (unsigned s = 0; s < node->count; s++)
        cluster_hostname_set(&node->shards[s].shard->view->hostnames, fake_member(i),
                             slice_str(name));
}

/* Replies match redis-server 7.0 with cluster-announce-hostname set, except that Redis shows "?"
 * for a node without a hostname. */
static void test_endpoints(void **state)
{
    name_member(1, "n2.example");
    expect_in("CLUSTER SLOTS", "*4\r\n$8\r\n10.0.0.1\r\n:7410\r\n");
    assert_int_equal(count_of(ask_text("CLUSTER NODES"), "n2.example"), 0);
    assert_int_equal(count_of(ask_text("CLUSTER SHARDS"), "n2.example"), 0);

    fake_expect(client, "CONFIG SET cluster-preferred-endpoint-type hostname\r\n", "+OK\r\n");
    expect_in("CLUSTER SLOTS", "*4\r\n$10\r\nn2.example\r\n:7410\r\n");
    expect_in("CLUSTER SLOTS", "*2\r\n$2\r\nip\r\n$8\r\n10.0.0.1\r\n");
    expect_in("CLUSTER SLOTS", "*4\r\n$8\r\n10.0.0.1\r\n:7420\r\n"); /* n3 has no hostname */
    expect_in("CLUSTER NODES", " 10.0.0.1:7410@7411,n2.example master");
    expect_in("CLUSTER NODES", " 10.0.0.1:7420@7421 master");
    expect_in("CLUSTER SHARDS", "endpoint\r\n$10\r\nn2.example\r\n$8\r\nhostname\r\n$10\r\nn2.ex");

    fake_expect(client, "CONFIG SET advertise-endpoint unknown-endpoint\r\n", "+OK\r\n");
    expect_in("CLUSTER SLOTS", "*4\r\n$-1\r\n:7410\r\n");
    expect_in("CLUSTER SLOTS",
              "*4\r\n$2\r\nip\r\n$8\r\n10.0.0.1\r\n$8\r\nhostname\r\n$10\r\nn2.ex");
    expect_in("CLUSTER SHARDS", "ip\r\n$8\r\n10.0.0.1\r\n$8\r\nendpoint\r\n$0\r\n\r\n");
}

static void test_shards(void **state)
{
    for (unsigned i = 0; i < FAKE_PARTITIONS; i++)
        node->node->leader_hints[i] = fake_member(i % 2);
    const char *text = ask_text("CLUSTER SHARDS");
    expect_begin(text, "*2\r\n*4\r\n$5\r\nslots\r\n*256\r\n:0\r\n:63\r\n:128\r\n:191\r\n");
    assert_int_equal(count_of(text, "master"), 2);
    assert_int_equal(count_of(text, "replica\r\n"), 4);
    assert_int_equal(count_of(text, "online"), 6);
}

static void defer_scans(void)
{
    for (unsigned i = 0; i < node->count; i++)
        node->shards[i].engine->defer_scans = true;
}

/* Replaces the client, which disconnects while its scans are running. */
static void another_client(void)
{
    fake_disconnect(client);
    for (unsigned i = 0; i < node->count; i++) {
        fake_engine_work(node->shards[i].engine);
        node->shards[i].engine->defer_scans = false;
    }
    client = fake_connect(node, 0);
    fake_settle(client);
}

static void test_keys_in_slots(void **state)
{
    fake_cluster_free();
    node->node->cluster = NULL;
    /* Write the keys standalone: the commands below read only the local replica. */
    fake_expect(client, "MSET {a}1 x {a}2 x {b}3 x {a}4 x\r\n", "+OK\r\n");
    fake_found(3);
    fake_expect(client,
                "CLUSTER COUNTKEYSINSLOT 15495\r\nCLUSTER COUNTKEYSINSLOT 3300\r\n"
                "CLUSTER COUNTKEYSINSLOT 7\r\n",
                ":3\r\n:1\r\n:0\r\n");
    fake_expect(client,
                "CLUSTER GETKEYSINSLOT 15495 2\r\nCLUSTER GETKEYSINSLOT 15495 0\r\n"
                "CLUSTER GETKEYSINSLOT 15495 99\r\n",
                "*2\r\n$4\r\n{a}1\r\n$4\r\n{a}2\r\n*0\r\n"
                "*3\r\n$4\r\n{a}1\r\n$4\r\n{a}2\r\n$4\r\n{a}4\r\n");
    fake_expect(client, "CLUSTER COUNTKEYSINSLOT 16384\r\nCLUSTER GETKEYSINSLOT 1 -1\r\n",
                "-ERR Invalid slot\r\n-ERR Invalid number of keys\r\n");
    defer_scans();
    fake_expect(client, "CLUSTER GETKEYSINSLOT 15495 2\r\n", ""); /* disconnect during the scan */
    another_client();
}

static void work_scans(void)
{
    for (unsigned i = 0; i < node->count; i++)
        fake_engine_work(node->shards[i].engine);
    fake_settle(client);
}

/* With more keys than one scan step takes, a disconnect also frees the partial result. Sanitizers
 * lack mallinfo2(), but detect leaks themselves. */
static void test_client_leaves_between_looks(void **state)
{
    enum { KEYS = 5000, ROUNDS = 20, KEYS_BYTES = 4096 * 10 };
    BUFFER_AUTO struct buffer line = {0};
    size_t before = 0;
    fake_cluster_free();
    node->node->cluster = NULL;
    for (unsigned i = 0; i < KEYS; i++) {
        buffer_clear(&line);
        buffer_printf(&line, "SET {a}%04u x", i);
        assert_true(contains(ask(client, (const char *)line.data), "+OK"));
    }
    fake_found(3);
    assert_true(
        contains(ask(client, "CLUSTER GETKEYSINSLOT 15495 60000"), "*5000\r\n$7\r\n{a}0000"));
    for (unsigned round = 0; round < ROUNDS; round++) {
        defer_scans();
        fake_expect(client, "CLUSTER GETKEYSINSLOT 15495 60000\r\n", "");
        work_scans();
        assert_int_equal(client->out.len, 0); /* the scan is not finished */
        another_client();
        if (round == 0)
            before = mallinfo2().uordblks;
    }
    assert_true(mallinfo2().uordblks < before + ROUNDS / 2 * KEYS_BYTES);
}

static void test_not_here(void **state)
{
    fake_expect(client, "CLUSTER addslots 1 2\r\n",
                "-ERR Torc has no CLUSTER addslots. Use CLUSTER WEIGHT: partitions are placed by "
                "themselves\r\n");
    static const char *const subs[] = {"FORGET x",           "RESET x",    "FAILOVER x",
                                       "REPLICATE x",        "REPLICAS x", "SLAVES x",
                                       "ADDSLOTSRANGE 1 2",  "DELSLOTS 1", "DELSLOTSRANGE 1 2",
                                       "SETSLOT 1 STABLE",   "FLUSHSLOTS", "BUMPEPOCH",
                                       "SET-CONFIG-EPOCH 1", "SAVECONFIG"};
    for (size_t i = 0; i < ARRAY_SIZE(subs); i++) {
        char line[64];
        snprintf(line, sizeof(line), "CLUSTER %s", subs[i]);
        expect_in(line, "-ERR Torc has no CLUSTER ");
    }
    fake_expect(client, "CLUSTER COUNT-FAILURE-REPORTS n2\r\n", ":0\r\n");
    fake_reach[1] = CLUSTER_SUSPECT;
    fake_publish();
    fake_expect(client, "CLUSTER COUNT-FAILURE-REPORTS n2\r\n", ":1\r\n");
    assert_int_equal(count_of(ask_text("CLUSTER LINKS"), "direction"), 2);
    assert_int_equal(count_of(ask_text("CLUSTER LINKS"), "n3\r\n$4\r\nlink\r\n$2\r\nok"), 1);
    for (unsigned i = 0; i < node->count; i++)
        for (unsigned peer = 0; peer < 3; peer++)
            node->shards[i].shard->view->peers[peer].unlinked = true;
    expect_in("CLUSTER LINKS", "name\r\n$2\r\nn3\r\n$4\r\nlink\r\n$6\r\nbroken");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        THREE(test_info),
        THREE(test_nodes),
        THREE(test_who_serves),
        THREE(test_clients_here),
        THREE(test_endpoints),
        THREE(test_shards),
        THREE(test_keys_in_slots),
        THREE(test_client_leaves_between_looks),
        THREE(test_not_here),
        THREE(test_metadata_is_a_map),
        THREE(test_messages),
        THREE(test_one_master),
        THREE(test_master_elsewhere),
        THREE(test_master_acknowledges),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
