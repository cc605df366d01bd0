/* Partitions of a quorum keyspace move to other nodes while clients write and read. No acknowledged
 * write is lost, no request waits long, and former owners keep nothing. */
#include "reach_rig.h"
#include "sim/world/process_private.h"

#define LAYER      1
#define STEP_US    5000
#define LONGEST_US 200000 /* time limit for a request while all nodes are up */
#define MOVE_US    600000 /* time limit for moving all partitions at once, with few rows */

static struct world_event driver;
static bool fails; /* the test kills nodes, so requests have no time limit */

static uint64_t own_replica(const struct ring_row *row, uint64_t node)
{
    const struct ring_set *sets[] = {&row->owners, &row->other};
    for (unsigned s = 0; s < 2; s++)
        for (unsigned i = 0; i < sets[s]->count; i++)
            if (sets[s]->list[i].node == node)
                return sets[s]->list[i].id;
    return 0;
}

static const struct ring_row *row_of(unsigned p)
{
    return ring_map_row(cluster_state_map(rig.state), LAYER, p);
}

/* Updates the node's view and makes its replicas match it, as cluster/driver/cluster_quorum.c does.
 */
static void follow(struct host *h)
{
    host_view(h);
    for (unsigned p = 0; p < PARTITIONS; p++) {
        const struct ring_row *row = row_of(p);
        unsigned place = slot_place(LAYER, p, PARTITIONS);
        struct quorum *q = quorums_find(h->on.groups, place);
        uint64_t own = own_replica(row, process_id(h->on.p));
        if (q != NULL && quorum_id(q) != own)
            quorums_destroy(h->on.groups, place);
        else if (q != NULL)
            quorum_row(q, row);
        else if (own != 0)
            quorums_add(h->on.groups, place, own, row, false);
    }
    process_ready(h->on.p);
}

static void step(unsigned p, enum ring_stage stage)
{
    struct cluster_command c = {.code = CLUSTER_STEP,
                                .step = {.layer = LAYER,
                                         .partition = (uint16_t)p,
                                         .epoch = row_of(p)->epoch,
                                         .stage = (uint8_t)stage}};
    rig_obey(&rig, &c);
}

/* Gives the new map to one node per step, and lets the owners advance their moves. */
static void drive(struct world_event *event)
{
    unsigned first = (unsigned)(world_now_us(rig.world) / STEP_US);
    for (unsigned n = 0; n < rig.count; n++) {
        struct host *h = host_of(&rig, 1 + (first + n) % rig.count);
        if (h == NULL || process_state(h->on.p) != PROCESS_UP)
            continue;
        if (n == 0)
            follow(h);
        for (unsigned p = 0; p < PARTITIONS; p++) {
            struct quorum *q = quorums_find(h->on.groups, slot_place(LAYER, p, PARTITIONS));
            enum ring_stage next;
            if (q != NULL && quorum_epoch(q) == row_of(p)->epoch &&
                ring_set_has_node(&row_of(p)->owners, process_id(h->on.p)) &&
                quorum_may_step(q, 0, &next))
                step(p, next);
        }
    }
    world_after(rig.world, event, STEP_US);
}

static void begin(uint64_t seed, unsigned replicas)
{
    memset(&driver, 0, sizeof(driver));
    fails = false;
    rig.quorum = replicas;
    rig_start(&rig, seed, 5, 3);
    for (unsigned i = 4; i <= 5; i++) {
        char name[8];
        snprintf(name, sizeof(name), "n%u", i);
        struct cluster_command c = {.code = CLUSTER_ADD,
                                    .add = {.node = i,
                                            .name = slice_str(name),
                                            .host = slice_str("10.0.0.1"),
                                            .zone = slice_str("a"),
                                            .client_port = 7400,
                                            .peer_port = 7401,
                                            .weight = 100,
                                            .version_min = 1,
                                            .version_max = 2,
                                            .features = wire_versions.features}};
        rig_obey(&rig, &c);
    }
    rig_leaders(&rig);
    driver.fire = drive;
    world_after(rig.world, &driver, STEP_US);
}

static void end(void)
{
    world_cancel(rig.world, &driver);
    rig_end(&rig);
}

/* Moves all partitions to `nodes`, in which each decimal digit names a node. */
static void move_to(unsigned nodes)
{
    struct cluster_command c = {.code = CLUSTER_MOVE, .move = {.layer = LAYER}};
    for (; nodes > 0; nodes /= 10)
        c.move.to.list[c.move.to.count++] = nodes % 10;
    for (unsigned p = 0; p < PARTITIONS; p++) {
        c.move.partition = (uint16_t)p;
        c.move.epoch = row_of(p)->epoch;
        rig_obey(&rig, &c);
    }
}

static bool settled(void)
{
    for (unsigned p = 0; p < PARTITIONS; p++) {
        if (row_of(p)->stage != RING_SETTLED)
            return false;
        for (unsigned i = 1; i <= rig.count; i++) {
            struct host *h = host_of(&rig, i);
            unsigned place = slot_place(LAYER, p, PARTITIONS);
            bool owns = ring_set_has_node(&row_of(p)->owners, i);
            if (h != NULL && (quorums_find(h->on.groups, place) != NULL) != owns)
                return false;
        }
    }
    return true;
}

static void ask(unsigned node, const char *lines, const char *reply)
{
    struct client *c = client_connect(&rig, node);
    client_expect(c, "SELECT 2", "+OK\r\n");
    uint64_t begin_us = world_now_us(rig.world);
    for (struct slice got = client_ask(c, lines, strlen(reply)); fails && got.data[0] == '-';)
        got = client_ask(c, lines, strlen(reply)); /* retry: the request went to a node that died */
    if (!slice_equal(buffer_slice(&c->out), slice_str(reply)))
        fail_msg("%s: %.*s instead of %s", lines, (int)c->out.len, c->out.data, reply);
    if (!fails)
        assert_in_range(world_now_us(rig.world) - begin_us, 0, LONGEST_US);
    client_free(c);
}

static unsigned written;

static void write_and_read(unsigned node)
{
    char set[40], get[40], reply[64];
    snprintf(set, sizeof(set), "SET key%u v%u", written % 40, written);
    ask(node, set, "+OK\r\n");
    snprintf(get, sizeof(get), "GET key%u", written % 40);
    snprintf(set, sizeof(set), "v%u", written);
    snprintf(reply, sizeof(reply), "$%zu\r\n%s\r\n", strlen(set), set);
    ask(1 + node % 3, get, reply);
    written++;
}

static void until_settled(uint64_t most_us)
{
    uint64_t begin_us = world_now_us(rig.world);
    for (unsigned n = 0; !settled(); n++) {
        if (world_now_us(rig.world) - begin_us > most_us)
            fail_msg("partition 0 is in stage %u after %" PRIu64 " ms", row_of(0)->stage,
                     most_us / 1000);
        write_and_read(1 + n % 3);
    }
}

static void check_all(void)
{
    for (unsigned k = 0; k < 40 && k < written; k++) {
        unsigned last = k + (written - 1 - k) / 40 * 40;
        char get[64], value[16], reply[64];
        snprintf(get, sizeof(get), "GET key%u", k);
        snprintf(value, sizeof(value), "v%u", last);
        snprintf(reply, sizeof(reply), "$%zu\r\n%s\r\n", strlen(value), value);
        ask(1 + k % 3, get, reply);
    }
}

/* Moves to other nodes, to more, to fewer, and to a disjoint set. No move waits for a timer. */
static void test_moves(void **state)
{
    static const unsigned sets[] = {124, 145, 12345, 345, 12, 3, 451};
    begin(1, 3);
    written = 0;
    for (unsigned i = 0; i < 50; i++)
        write_and_read(1 + i % 3);
    for (unsigned i = 0; i < ARRAY_SIZE(sets); i++) {
        move_to(sets[i]);
        until_settled(MOVE_US);
        check_all();
    }
    end();
}

/* --- many clients at once --- */

#define CLIENTS 20

struct load {
    struct client *c;
    char line[32];
    uint64_t sent_us;
};

/* Each client that has its reply sends the next request. */
static void load_step(struct load *load, unsigned *inout_sent)
{
    for (struct load *l = load; l < load + CLIENTS; l++) {
        const struct buffer *out = &l->c->out;
        uint64_t took_us = world_now_us(rig.world) - l->sent_us;
        if (took_us > LONGEST_US || (out->len > 0 && out->data[0] == '-'))
            fail_msg("node %u, after %" PRIu64 " ms: %s%.*s", l->c->node, took_us / 1000, l->line,
                     (int)out->len, out->len > 0 ? (const char *)out->data : "");
        if (out->len == 0)
            continue;
        buffer_clear(&l->c->out);
        unsigned n = (*inout_sent)++;
        snprintf(l->line, sizeof(l->line), n % 2 == 0 ? "SET k%u v\r\n" : "GET k%u\r\n", n % 37);
        l->sent_us = world_now_us(rig.world);
        client_send(l->c, l->line, strlen(l->line));
    }
}

/* Requests are in flight at each step of a move, also at leaving replicas. None of them times
 * out. */
static void test_moves_under_load(void **state)
{
    static const unsigned sets[] = {45, 12, 34, 51, 23, 451, 23, 145};
    for (unsigned seed = 20; seed < 30; seed++) {
        struct load load[CLIENTS] = {0};
        unsigned sent = 0;
        begin(seed, 2 + seed % 2);
        for (unsigned i = 0; i < CLIENTS; i++)
            load[i].c = client_in_quorum(&rig, 1 + i % 5);
        for (unsigned i = 0; i < CLIENTS; i++)
            load[i].sent_us = world_now_us(rig.world);
        for (unsigned i = 0; i < ARRAY_SIZE(sets); i++) {
            uint64_t begin_us = world_now_us(rig.world);
            for (move_to(sets[i]); !settled(); rig_run(&rig, 200)) {
                load_step(load, &sent);
                assert_in_range(world_now_us(rig.world) - begin_us, 0, 5 * MOVE_US);
            }
        }
        for (unsigned i = 0; i < CLIENTS; i++)
            client_free(load[i].c);
        end();
    }
}

/* Moves continue when a node dies, and wait only for the nodes that they need. */
static void test_moves_and_deaths(void **state)
{
    static const enum process_death deaths[] = {PROCESS_KILL, PROCESS_POWERCUT, PROCESS_STOP};
    for (unsigned seed = 2; seed < 11; seed++) {
        rig.often_flush = seed % 2 == 0;
        begin(seed, 3);
        fails = true;
        written = 0;
        for (unsigned i = 0; i < 50; i++)
            write_and_read(1 + i % 3);
        rig_run(&rig, 3000000);
        move_to(145);
        rig_run(&rig, 60000 * seed);
        unsigned victim = 4 + seed % 2;
        process_die(rig.p[victim], deaths[seed % 3]);
        for (unsigned i = 0; i < 20; i++)
            write_and_read(1 + i % 3);
        assert_int_equal(process_start(rig.p[victim]), 0);
        until_settled(30000000);
        check_all();
        end();
    }
}

static void cut_off(unsigned node)
{
    for (unsigned i = 1; i <= rig.count; i++) {
        if (i != node) {
            net_block(rig.net, node, i);
            net_block(rig.net, i, node);
        }
    }
    rig.dead = 1u << node;
    rig_views(&rig);
}

static void alter(unsigned replicas, unsigned read, unsigned write)
{
    struct cluster_command c = {.code = CLUSTER_QUORUM_ALTER};
    c.quorum_alter.keyspace = cluster_state_keyspace(rig.state, slice_str("2"))->id;
    c.quorum_alter.replicas = (uint8_t)replicas;
    c.quorum_alter.read = (uint8_t)read;
    c.quorum_alter.write = (uint8_t)write;
    rig_obey(&rig, &c);
    rig_views(&rig);
}

#define THIRD_MISSING \
    "-CLUSTERDOWN 2 of 3 replicas can be reached, 3 are needed: nothing was done. Missing: n3\r\n"

/* REPLICAS was lowered to two, and the third replica is cut off before it has left. It can still
 * serve requests that need only one replica. So a request that needs both replicas must reach all
 * three. */
static void test_all_of_fewer_replicas(void **state)
{
    begin(30, 3);
    struct client *c = client_in_quorum(&rig, 1);
    client_expect(c, "AT all SET k old", "+OK\r\n");
    cut_off(3);
    alter(2, 0, 0);
    client_expect(c, "SET k new\r\nGET k", "+OK\r\n$3\r\nnew\r\n");
    client_expect(c, "AT all SET k v", THIRD_MISSING);
    alter(2, 1, 2);
    client_expect(c, "SET k v", THIRD_MISSING);
    client_expect(c, "GET k\r\nAT one SET k new", "$3\r\nnew\r\n+OK\r\n");
    alter(2, 2, 1);
    client_expect(c, "GET k", THIRD_MISSING);
    client_expect(c, "SET k v", "+OK\r\n");
    client_free(c);
    end();
}

/* READ 1 WRITE 3: a replica that has lost its disk leaves reads to the others until it has caught
 * up. Level one promises nothing, and is answered. */
static void test_read_one_in_doubt(void **state)
{
    begin(32, 3);
    alter(3, 1, 3);
    ask(1, "SET k v", "+OK\r\n");
    process_die(rig.p[3], PROCESS_POWERCUT);
    process_wipe(rig.p[3]);
    rig.wiped = 1u << 3;
    assert_int_equal(process_start(rig.p[3]), 0);
    cut_off(3);
    struct client *c = client_in_quorum(&rig, 3);
    client_expect(c, "AT one GET k", "$-1\r\n");
    assert_memory_equal(client_ask(c, "GET k", 5).data, "-CLUS", 5);
    net_heal(rig.net);
    rig.dead = 0;
    rig_views(&rig);
    client_expect(c, "GET k", "$1\r\nv\r\n");
    client_free(c);
    end();
}

static void expect_stage(enum ring_stage stage)
{
    rig_run(&rig, 10000000);
    for (unsigned p = 0; p < PARTITIONS; p++)
        assert_int_equal(row_of(p)->stage, stage);
}

/* A move waits for a replica that is cut off only if that one leaves, and not once it is removed.
 */
static void test_waits_for_leaver(void **state)
{
    begin(31, 3);
    cut_off(3);
    move_to(134);
    expect_stage(RING_SETTLED);
    move_to(145);
    expect_stage(RING_WRITE_BOTH);
    const struct ring_member *m = ring_map_member(cluster_state_map(rig.state), 3);
    struct cluster_command remove = {
        .code = CLUSTER_MARK, .mark = {.node = 3, .epoch = m->epoch, .state = RING_REMOVING}};
    rig_obey(&rig, &remove);
    expect_stage(RING_SETTLED);
    end();
}

static bool tombstones_go(void *ctx)
{
    return true;
}

/* Compacts and restarts a node. The compaction purges tombstones, but keeps the rows of flushed
 * keyspaces. */
static void compact_and_start(unsigned node)
{
    static const struct tier_policy policy = {.purge_tombstones = tombstones_go};
    process_tier_policy(rig.p[node], &policy);
    tier_model_compact(rig.p[node]->tier);
    process_die(rig.p[node], PROCESS_KILL);
    assert_int_equal(process_start(rig.p[node]), 0);
}

/* Keys survive a flush that all nodes learn of late. They are then deleted, and the tombstones
 * purged. Their rows of the old incarnation were cold at a restart, so they are still on disk.
 * Neither another late flush nor a move to empty owners revives them. */
static void test_moved_rows_are_left(void **state)
{
    struct cluster_command create = {.code = CLUSTER_QUORUM_CREATE,
                                     .quorum_create = {.name = slice_str("other"), .replicas = 3}};
    struct cluster_command flush = {.code = CLUSTER_QUORUM_FLUSH, .quorum_flush = {.stamp = 1}};
    rig.often_flush = true;
    begin(20, 3);
    rig_obey(&rig, &create);
    ask(1, "MSET a 1 b 1 c 1 d 1", "+OK\r\n");
    rig_run(&rig, 1000000);
    flush.quorum_flush.keyspace = cluster_state_keyspace(rig.state, slice_str("2"))->id;
    rig_obey(&rig, &flush);
    for (unsigned i = 1; i <= 3; i++) {
        process_die(rig.p[i], PROCESS_KILL);
        assert_int_equal(process_start(rig.p[i]), 0);
    }
    rig_run(&rig, 3000000);
    ask(2, "MGET a b c d", "*4\r\n$1\r\n1\r\n$1\r\n1\r\n$1\r\n1\r\n$1\r\n1\r\n");
    ask(3, "DEL a b c", ":3\r\n");
    for (unsigned p = 0; p < PARTITIONS; p++) { /* wait until the tombstones may be purged */
        unsigned place = slot_place(LAYER, p, PARTITIONS);
        struct replica_status status = {0};
        for (uint64_t now_us = world_now_us(rig.world);
             hlc_wall_ms(status.purge) < now_us / 1000;) {
            rig_run(&rig, 10000000);
            assert_in_range(world_now_us(rig.world) - now_us, 0, 600000000);
            replica_status(quorum_replica(quorums_find(host_of(&rig, 1)->on.groups, place)),
                           &status);
        }
    }
    for (unsigned i = 1; i <= 3; i++)
        compact_and_start(i);
    rig_run(&rig, 3000000);
    flush.quorum_flush.keyspace = cluster_state_keyspace(rig.state, slice_str("other"))->id;
    rig_obey(&rig, &flush);
    rig_run(&rig, 3000000);
    ask(1, "AT all MGET a b c d", "*4\r\n$-1\r\n$-1\r\n$-1\r\n$1\r\n1\r\n");
    move_to(145);
    until_settled(30000000);
    ask(4, "AT all MGET a b c d", "*4\r\n$-1\r\n$-1\r\n$-1\r\n$1\r\n1\r\n");
    end();
    rig.often_flush = false;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_moved_rows_are_left),   cmocka_unit_test(test_moves),
        cmocka_unit_test(test_waits_for_leaver),      cmocka_unit_test(test_read_one_in_doubt),
        cmocka_unit_test(test_all_of_fewer_replicas), cmocka_unit_test(test_moves_under_load),
        cmocka_unit_test(test_moves_and_deaths),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
