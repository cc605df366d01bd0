/* Requests that arrive while replicas are starting: just after a keyspace was created, a node was
 * restarted or a cluster was bootstrapped. Other owners are paused, and the client's node does not
 * know it yet, so a write that is sent to one of them would be uncertain. */
#include "command/front_state.h"
#include "command/relay_ops.h"
#include "reach_rig.h"

#define SEEDS        10
#define PAUSE_US     60000000
#define SLOW_SYNC_US 200000

static void pause_others(unsigned node)
{
    for (unsigned i = 1; i <= rig.count; i++)
        if (i != node)
            process_pause(rig.p[i], PAUSE_US);
}

static void send_lines(struct client *c, const char *lines)
{
    buffer_clear(&c->out);
    client_send(c, lines, strlen(lines));
}

static void expect_reply(struct client *c, const char *reply)
{
    for (unsigned n = 0; n < 20000 && c->out.len < strlen(reply); n++)
        rig_run(&rig, 1000);
    if (!slice_equal(buffer_slice(&c->out), slice_str(reply)))
        fail_msg("expected:\n%s\ngot:\n%.*s", reply, (int)c->out.len, (const char *)c->out.data);
}

/* All nodes have a view with the keyspace, and none has created its replicas. */
static struct client *keyspace_announced(uint64_t seed, unsigned node)
{
    rig_start(&rig, seed, 3, 3);
    rig_leaders(&rig);
    rig.quorum = 3;
    rig_quorum(&rig);
    rig_views(&rig);
    return client_at_one(&rig, node);
}

static void create_replicas(unsigned node)
{
    host_quorums(host_of(&rig, node));
    process_ready(rig.p[node]);
}

static void end(struct client *c)
{
    client_free(c);
    rig_end(&rig);
}

/* The request arrives before the replica is created, or before its first sync. */
static void test_after_create(void **state)
{
    static const char *const rows[][2] = {
        {"SET k v\r\nGET k\r\n", "+OK\r\n$1\r\nv\r\n"},
        {"GET k\r\n", "$-1\r\n"},
        {"AT LOCAL GET k\r\n", "$-1\r\n"},
        {"MSET a 1 b 2 c 3 d 4\r\nDEL a b c d\r\n", "+OK\r\n:4\r\n"},
    };
    for (unsigned seed = 0; seed < SEEDS * ARRAY_SIZE(rows); seed++) {
        unsigned node = 1 + seed % 3, row = seed / SEEDS;
        struct client *c = keyspace_announced(seed, node);
        pause_others(node);
        send_lines(c, rows[row][0]);
        if (seed % 2 == 0)
            rig_run(&rig, 5000);
        process_disk_hangs(rig.p[node], SLOW_SYNC_US, false);
        create_replicas(node);
        expect_reply(c, rows[row][1]);
        end(c);
    }
}

/* The write is sent again with the new incarnation, to the same replica. */
static void test_flushed_meanwhile(void **state)
{
    struct client *c = keyspace_announced(1, 1);
    pause_others(1);
    send_lines(c, "SET k v\r\nGET k\r\n");
    rig_run(&rig, 5000);
    uint32_t id = cluster_state_keyspace(rig.state, slice_str("2"))->id;
    rig_obey(&rig, &(struct cluster_command){.code = CLUSTER_KEYSPACE_FLUSH,
                                             .keyspace_flush = {.keyspace = id}});
    host_view(host_of(&rig, 1));
    create_replicas(1);
    expect_reply(c, "+OK\r\n$1\r\nv\r\n");
    end(c);
}

/* The wait has a limit, after which another owner takes the write. */
static void test_replica_never_starts(void **state)
{
    struct client *c = keyspace_announced(2, 1);
    create_replicas(2);
    create_replicas(3);
    client_expect(c, "SET k v", "+OK\r\n");
    end(c);
}

/* A node whose disk is known to hang does not wait at all. */
static void test_disk_hung(void **state)
{
    struct client *c = keyspace_announced(3, 1);
    create_replicas(2);
    create_replicas(3);
    rig_run(&rig, 1000000);
    host_of(&rig, 1)->on.node->disk_hung = true;
    uint64_t begin_us = world_now_us(rig.world);
    client_expect(c, "SET k v", "+OK\r\n");
    assert_in_range(world_now_us(rig.world) - begin_us, 0, 100000);
    end(c);
}

/* In a strong keyspace a local read waits for a group that the view names. */
static void test_local_read_of_new_group(void **state)
{
    rig_start(&rig, 4, 3, 3);
    rig_leaders(&rig);
    rig_obey(&rig,
             &(struct cluster_command){
                 .code = CLUSTER_KEYSPACE_CREATE,
                 .keyspace_create = {.name = slice_str("2"), .mode = RING_STRONG, .replicas = 2}});
    static const struct cluster_limits limits = {.moves_per_node = 2, .moves = 8};
    BUFFER_AUTO struct buffer bytes = {0};
    for (struct cluster_result result; cluster_next_move(rig.state, &limits, &bytes);
         buffer_clear(&bytes))
        cluster_state_apply(rig.state, buffer_slice(&bytes), &result);
    rig_views(&rig);
    unsigned partition = key_make(slice_str("k"), 0, PARTITIONS, 0).partition;
    const struct ring_set *owners =
        &ring_map_row(cluster_state_map(rig.state), 1, partition)->owners;
    struct raft_config config = {0};
    for (unsigned i = 0; i < owners->count; i++)
        raft_config_set(&config, owners->list[i].id, owners->list[i].node, RAFT_VOTER);
    unsigned node = (unsigned)owners->list[0].node;
    struct client *c = client_connect(&rig, node);
    client_expect(c, "SELECT 2", "+OK\r\n");
    send_lines(c, "AT LOCAL GET k\r\n");
    rig_run(&rig, 5000);
    assert_int_equal(groups_add(host_of(&rig, node)->on.groups,
                                slot_place(1, partition, PARTITIONS), owners->list[0].id, &config),
                     0);
    expect_reply(c, "$-1\r\n");
    end(c);
}

/* The node's first request after a restart. */
static void test_after_restart(void **state)
{
    for (unsigned seed = 0; seed < SEEDS; seed++) {
        rig.sync_mean_us = 20000;
        rig_start_quorum(&rig, seed, 3);
        process_die(rig.p[1], seed % 2 == 0 ? PROCESS_KILL : PROCESS_POWERCUT);
        pause_others(1);
        assert_int_equal(process_start(rig.p[1]), 0);
        while (host_of(&rig, 1) == NULL || host_of(&rig, 1)->front == NULL)
            rig_run(&rig, 100);
        struct client *c = client_connect(&rig, 1);
        client_expect(c, "SELECT 2\r\nAT one SET k v", "+OK\r\n+OK\r\n");
        end(c);
    }
}

static const struct relay_ops *real_relay;

/* Mocks a race: a loading shard finds no view to follow, and right after that check the main thread
 * ends the loading. */
static bool look_as_loading_ends(struct front *f)
{
    f->node->loading = false;
    f->group->relay = real_relay;
    return false;
}

/* The rest of a pipeline must not run as on a standalone node. */
static void test_loading_ends_in_pipeline(void **state)
{
    rig_start(&rig, 5, 3, 3);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 1), *other = client_connect(&rig, 2);
    struct host *h = host_of(&rig, 1);
    real_relay = h->fronts->relay;
    struct relay_ops relay = *real_relay;
    relay.look = look_as_loading_ends;
    h->fronts->relay = &relay;
    h->on.node->loading = true;
    client_expect(c, "INCR a\r\nINCR b\r\nINCR c", ":1\r\n:1\r\n:1\r\n");
    client_expect(other, "INCR a\r\nINCR b\r\nINCR c", ":2\r\n:2\r\n:2\r\n");
    client_free(other);
    end(c);
}

/* Node 3 is still bootstrapping and drops all frames, which gossip reports. Node 4 has no replicas,
 * so it has to choose an owner. The groups have no leaders yet. */
static void test_slow_founder(void **state)
{
    for (unsigned seed = 0; seed < SEEDS; seed++) {
        rig.quorum = 3;
        rig_start(&rig, seed, 4, 3);
        process_pause(rig.p[3], PAUSE_US);
        while (host_of(&rig, 4)->front == NULL)
            rig_run(&rig, 100);
        host_of(&rig, 4)->on.shard->view->peers[2].entering = true;
        struct client *c = client_connect(&rig, 4);
        client_expect(c, seed % 2 == 0 ? "SELECT 0" : "SELECT 2", "+OK\r\n");
        client_expect(c, "SET a 1\r\nSET b 2\r\nSET c 3\r\nSET d 4",
                      "+OK\r\n+OK\r\n+OK\r\n+OK\r\n");
        end(c);
    }
}

static int teardown(void **state)
{
    if (rig.world != NULL)
        rig_end(&rig);
    return 0;
}

int main(void)
{
#define TEST(test) cmocka_unit_test_teardown(test, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_after_create),         TEST(test_flushed_meanwhile),
        TEST(test_replica_never_starts), TEST(test_disk_hung),
        TEST(test_after_restart),        TEST(test_local_read_of_new_group),
        TEST(test_slow_founder),         TEST(test_loading_ends_in_pipeline),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
