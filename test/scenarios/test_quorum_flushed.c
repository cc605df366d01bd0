/* Which writes survive a flush of a quorum keyspace. A "move" here copies the surviving rows into
 * the new incarnation. */
#include "flush_rig.h"
#include "group/group_private.h"
#include "sim/world/process_private.h"

/* For this long after a flush, writes at nodes that are unaware of it are flushed too. */
#define FLUSH_TAKES_US 41000000

static void cut_off(unsigned node)
{
    for (unsigned i = 1; i <= rig.count; i++) {
        if (i == node)
            continue;
        net_block(rig.net, node, i);
        net_block(rig.net, i, node);
    }
    deaf = rig.dead = 1u << node;
    hear();
}

static void bring_back(void)
{
    deaf = rig.dead = 0;
    rig_heal(&rig);
    hear();
    rig_run(&rig, 5000000);
}

static void set_flush_stamps(const char *value)
{
    const struct cluster_command set = {
        .code = CLUSTER_SET,
        .set = {.name = slice_str("flush-stamps"), .present = true, .value = slice_str(value)}};
    rig_obey(&rig, &set);
    hear();
}

/* DEL and FLUSHDB during a split. An isolated node's write after a DEL survives. Its write after a
 * flush survives only if FLUSH_TAKES_US has passed. The setting flush-stamps has no effect. */
static void test_emptied_while_apart(void **state)
{
    static const struct {
        const char *empties, *reply;
        uint64_t wait_us;
        bool stays;
        const char *flush_stamps;
    } cases[] = {
        {"DEL a b", ":2\r\n", 1000000, true, NULL},
        {"FLUSHDB", "+OK\r\n", 1000000, false, NULL},
        {"FLUSHDB", "+OK\r\n", FLUSH_TAKES_US - 1000000, false, NULL},
        {"FLUSHDB", "+OK\r\n", FLUSH_TAKES_US + 1000000, true, NULL},
        {"FLUSHDB", "+OK\r\n", FLUSH_TAKES_US + 1000000, true, "no"},
        {"FLUSHDB", "+OK\r\n", FLUSH_TAKES_US + 1000000, true, "yes"},
    };
    for (unsigned n = 0; n < ARRAY_SIZE(cases); n++) {
        rig_start_quorum(&rig, 49 + n, 3);
        if (cases[n].flush_stamps != NULL)
            set_flush_stamps(cases[n].flush_stamps);
        struct client *c = client_in_quorum(&rig, 1), *d = client_in_quorum(&rig, 3);
        client_expect(c, "MSET a 1 b 2", "+OK\r\n");
        rig_run(&rig, 1000000);
        cut_off(3);
        client_expect(c, cases[n].empties, cases[n].reply);
        rig_run(&rig, cases[n].wait_us);
        client_expect(d, "AT one SET a later\r\nAT one GET b", "+OK\r\n$1\r\n2\r\n");
        bring_back();
        client_expect(c, "AT all GET a\r\nAT all GET b",
                      cases[n].stays ? "$5\r\nlater\r\n$-1\r\n" : "$-1\r\n$-1\r\n");
        client_free(c);
        client_free(d);
        rig_end(&rig);
    }
}

/* Without a stamp the flush would take all that a cut-off node writes. */
static void test_no_flush_without_the_time(void **state)
{
    rig_start_quorum(&rig, 58, 3);
    struct client *c = client_in_quorum(&rig, 1), *d = client_in_quorum(&rig, 2);
    client_expect(c, "AT all SET a 1", "+OK\r\n");
    cut_off(1);
    rig_run(&rig, 20000000);
    host_of(&rig, 1)->on.groups->clock.doubt = true;
    client_expect(c, "FLUSHDB",
                  "-CLOCKSKEW a flush of a quorum keyspace needs the time, and no majority has "
                  "confirmed this node's clock: use another node, or try again\r\n");
    client_expect(d, "AT one GET a", "$1\r\n1\r\n");
    client_free(c);
    client_free(d);
    rig_end(&rig);
}

/* Writes that survive a flush are merged with the other nodes' writes since then, and the rest is
 * deleted from all disks. This holds even if the isolated node crashes or misses several
 * flushes. */
static void test_outlived(void **state)
{
    for (unsigned n = 0; n < 4; n++) {
        rig.often_flush = n % 2 == 1;
        rig_start_quorum(&rig, 60 + n, 3);
        struct client *c = client_in_quorum(&rig, 1), *d = client_in_quorum(&rig, 3);
        uint32_t before = incarnation();
        client_expect(c, "MSET a 1 b 1 c 1 n 5\r\nINCR old", "+OK\r\n:1\r\n");
        rig_run(&rig, 1000000);
        cut_off(3);
        for (unsigned flushes = 0; flushes <= n; flushes++)
            client_expect(c, "FLUSHDB", "+OK\r\n");
        client_expect(c, "MSET a 2 b 2 c 2", "+OK\r\n");
        rig_run(&rig, FLUSH_TAKES_US + 1000000);
        client_expect(d, "CONSISTENCY one\r\nSET a 3\r\nDEL b\r\nSET c 3\r\nSET n 1\r\nINCR n",
                      "+OK\r\n+OK\r\n:1\r\n+OK\r\n+OK\r\n:2\r\n");
        client_expect(d, "INCR old\r\nSET e 1 EXAT 9999999999", ":2\r\n+OK\r\n");
        rig_run(&rig, 1000000);
        client_expect(c, "SET c 4", "+OK\r\n");
        client_free(d);
        if (n >= 2) {
            process_die(rig.p[3], PROCESS_KILL);
            assert_int_equal(process_start(rig.p[3]), 0);
        }
        bring_back();
        for (unsigned i = 1; i <= 3; i++) {
            d = client_in_quorum(&rig, i);
            client_expect(d, "CONSISTENCY one\r\nMGET a b c n old\r\nEXPIRETIME e\r\nDBSIZE",
                          "+OK\r\n*5\r\n$1\r\n3\r\n$-1\r\n$1\r\n4\r\n$1\r\n2\r\n$-1\r\n:"
                          "9999999999\r\n:4\r\n");
            client_free(d);
        }
        if (n < 2)
            until_gone(before); /* after a restart, cold rows are left to compaction */
        client_free(c);
        rig_end(&rig);
    }
    rig.often_flush = false;
}

/* Flushes keyspace 2 with this stamp, and updates the views of all nodes that are not in `deaf`. */
static void flush_by(uint64_t stamp)
{
    const struct cluster_command flush = {
        .code = CLUSTER_QUORUM_FLUSH,
        .quorum_flush = {.keyspace = cluster_state_keyspace(rig.state, slice_str("2"))->id,
                         .stamp = stamp}};
    rig_obey(&rig, &flush);
    hear();
}

/* A write that survives the second flush reaches node 3 before that node knows of the first. */
static void test_outlived_unheard(void **state)
{
    rig_start_quorum(&rig, 70, 3);
    struct client *c = client_in_quorum(&rig, 1), *d = client_in_quorum(&rig, 3);
    deaf = 1u << 3;
    flush_by(1);
    client_expect(c, "SET a 1", "+OK\r\n");
    rig_run(&rig, 1000000);
    deaf = 0;
    flush_by(1);
    rig_run(&rig, 3000000);
    client_expect(d, "AT one GET a", "$1\r\n1\r\n");
    client_free(c);
    client_free(d);
    rig_end(&rig);
}

/* A node has a record that was written after a flush, but does not know of the flush: it forgot it
 * in a crash, or never learned of it. It refuses writes to the old incarnation, and resumes once it
 * learns of the flush. */
static void test_forgotten_flush(void **state)
{
    for (unsigned heard = 0; heard < 2; heard++) {
        BUFFER_AUTO struct buffer bytes = {0};
        struct cluster_state *before, *after;
        rig.often_flush = true; /* so that the replica's state survives the crash */
        rig_start_quorum(&rig, 71, 3);
        cluster_state_encode(&bytes, rig.state);
        assert_int_equal(cluster_state_decode(buffer_slice(&bytes), &before), 0);
        struct client *c = client_in_quorum(&rig, 1);
        client_expect(c, "MSET a 1 b 1", "+OK\r\n");
        deaf = heard ? 0 : 1u << 3;
        flush_by(hlc_stamp(process_wall_ms(rig.p[1]) + FLUSH_TAKES_US / 1000, 0));
        client_expect(c, "AT all SET a 2", "+OK\r\n");
        rig_run(&rig, 1000000);
        after = rig.state;
        process_die(rig.p[3], PROCESS_KILL);
        rig.state = before;
        assert_int_equal(process_start(rig.p[3]), 0);
        rig.state = after;
        cut_off(3);
        rig_run(&rig, FLUSH_TAKES_US);
        struct client *d = client_in_quorum(&rig, 3);
        assert_int_equal(*client_ask(d, "AT one SET a late", 2).data, '-');
        bring_back();
        client_expect(d, "AT all GET a\r\nAT all GET b\r\nAT one SET a 3",
                      "$1\r\n2\r\n$-1\r\n+OK\r\n");
        cluster_state_free(before);
        client_free(c);
        client_free(d);
        rig_end(&rig);
    }
    rig.often_flush = false;
}

/* Delays all nodes' reads for moves by `for_us`, and then limits them to `rate` bytes a second. */
static void moves_wait(uint64_t for_us, uint64_t rate)
{
    for (unsigned i = 1; i <= rig.count; i++) {
        struct pace *moves = &host_of(&rig, i)->on.node->moves;
        pace_set(moves, rate, world_now_us(rig.world));
        pace_take(moves, for_us * rate / 1000000, host_of(&rig, i)->on.shard->now_us);
    }
}

/* Returns whether a replica of the node is scanning for rows that survive a flush, or moving
 * them. */
static bool any_moves(unsigned node)
{
    struct groups *gs = host_of(&rig, node)->on.groups;
    uint32_t at = 0;
    bool moves = false;
    for (struct quorum *q; (q = quorums_next(gs, &at)) != NULL;)
        moves |= quorum_moves(q);
    return moves;
}

/* A node that was down receives writes of the new incarnation before it learns of the flush. It
 * can't have any row that survives the flush, so it starts no move. */
static void test_down_has_nothing_to_move(void **state)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct cluster_state *before, *after;
    rig_start_quorum(&rig, 79, 3);
    cluster_state_encode(&bytes, rig.state);
    assert_int_equal(cluster_state_decode(buffer_slice(&bytes), &before), 0);
    struct client *c = client_in_quorum(&rig, 1);
    client_expect(c, "MSET a 1 b 1 c 1 d 1", "+OK\r\n");
    rig_run(&rig, 1000000);
    process_die(rig.p[3], PROCESS_KILL);
    flush_by(hlc_stamp(process_wall_ms(rig.p[1]) + FLUSH_TAKES_US / 1000, 0));
    rig_run(&rig, FLUSH_TAKES_US + 1000000);
    after = rig.state;
    rig.state = before;
    assert_int_equal(process_start(rig.p[3]), 0);
    rig.state = after;
    rig_run(&rig, 1000000);
    client_expect(c, "AT all SET a 2", "+OK\r\n");
    hear();
    assert_false(any_moves(3));
    client_expect(c, "AT all MGET a b", "*2\r\n$1\r\n2\r\n$-1\r\n");
    cluster_state_free(before);
    client_free(c);
    rig_end(&rig);
}

/* After a flush without a stamp, rows are deleted even if their replica is not running, as on a
 * node whose disk is too full to start it. */
static void test_rows_wait_for_stamps_only(void **state)
{
    rig_start_quorum(&rig, 85, 3);
    struct client *c = client_in_quorum(&rig, 1);
    const struct cluster_keyspace *k = cluster_state_keyspace(rig.state, slice_str("2"));
    const struct cluster_command flush = {.code = CLUSTER_KEYSPACE_FLUSH,
                                          .keyspace_flush = {.keyspace = k->id}};
    uint32_t before = k->incarnation;
    client_expect(c, "MSET a 1 b 1 c 1 d 1", "+OK\r\n");
    rig_run(&rig, 1000000);
    process_die(rig.p[3], PROCESS_KILL);
    rig.quorum = 0; /* node 3 starts no quorum replica */
    assert_int_equal(process_start(rig.p[3]), 0);
    rig_run(&rig, 1000000);
    assert_true(rows_of(3, before) > 0);
    rig_obey(&rig, &flush);
    hear();
    until_gone(before);
    client_free(c);
    rig_end(&rig);
}

/* A move frees space, so it runs even on a nearly full disk, and the old rows are deleted. */
static void test_moves_on_a_short_disk(void **state)
{
    rig_start_quorum(&rig, 74, 3);
    struct client *c = client_in_quorum(&rig, 1), *d = client_in_quorum(&rig, 3);
    uint32_t before = incarnation();
    client_expect(c, "AT all SET a 1\r\nAT all SET b 1", "+OK\r\n+OK\r\n");
    rig.disk_short = 1u << 3;
    flush_by(1);
    rig_run(&rig, 3000000);
    client_expect(d, "AT LOCAL GET a\r\nAT LOCAL GET b", "$1\r\n1\r\n$1\r\n1\r\n");
    until_gone(before);
    client_free(c);
    client_free(d);
    rig_end(&rig);
}

/* All clocks were ten minutes ahead and are corrected. So the flush has a lower stamp than the
 * writes before it. */
static void test_flush_after_wrong_clocks(void **state)
{
    static const int64_t ahead_us = 600000000;
    rig_start_quorum(&rig, 73, 3);
    for (unsigned i = 1; i <= 3; i++)
        sim_clock_step(process_clock(rig.p[i]), world_now_us(rig.world), ahead_us);
    rig_run(&rig, 5000000);
    struct client *c = client_in_quorum(&rig, 1);
    client_expect(c, "MSET a 1 b 1 c 1 d 1", "+OK\r\n");
    for (unsigned i = 1; i <= 3; i++)
        sim_clock_step(process_clock(rig.p[i]), world_now_us(rig.world), -ahead_us);
    rig_run(&rig, 5000000);
    flush_by(hlc_stamp(process_wall_ms(rig.p[1]) + FLUSH_TAKES_US / 1000, 0));
    rig_run(&rig, 3000000);
    client_expect(c, "AT all MGET a b c d\r\nDBSIZE", "*4\r\n$-1\r\n$-1\r\n$-1\r\n$-1\r\n:0\r\n");
    client_free(c);
    rig_end(&rig);
}

/* A move completes, however often another keyspace is flushed meanwhile. */
static void test_moves_and_flushes(void **state)
{
    const struct cluster_command create = {
        .code = CLUSTER_QUORUM_CREATE,
        .quorum_create = {.name = slice_str("other"), .replicas = 3}};
    struct cluster_command flush = {.code = CLUSTER_QUORUM_FLUSH};
    rig_start_quorum(&rig, 75, 3);
    rig_obey(&rig, &create);
    hear();
    struct client *c = client_in_quorum(&rig, 1);
    char set[600]; /* so large that a move that restarted at each flush would never finish */
    snprintf(set, sizeof(set), "AT all SET a %0500u", 1);
    client_expect(c, set, "+OK\r\n");
    moves_wait(1000000, 200);
    flush_by(1);
    for (unsigned n = 0; n < 40; n++) {
        rig_run(&rig, 200000);
        flush.quorum_flush.keyspace = cluster_state_keyspace(rig.state, slice_str("other"))->id;
        flush.quorum_flush.stamp = hlc_stamp(process_wall_ms(rig.p[1]) + FLUSH_TAKES_US / 1000, 0);
        rig_obey(&rig, &flush);
        hear();
    }
    client_expect(c, "AT LOCAL STRLEN a", ":500\r\n");
    client_free(c);
    rig_end(&rig);
}

/* An owner does not report keys as absent while it is still moving its rows. */
static void test_moves_are_waited_for(void **state)
{
    rig_start_quorum(&rig, 76, 3);
    struct client *c = client_in_quorum(&rig, 1);
    client_expect(c, "MSET a 1 n 5", "+OK\r\n");
    rig_run(&rig, 1000000);
    moves_wait(500000, 1000000);
    flush_by(1);
    client_expect(c, "INCR n\r\nGET a", ":6\r\n$1\r\n1\r\n");
    client_free(c);
    rig_end(&rig);
}

/* A row that awaits its move may have a higher stamp than a new write. The new write still wins,
 * since it was acknowledged later. */
static void test_writes_beat_what_is_moved(void **state)
{
    static const int64_t ahead_us = 400000;
    rig_start_quorum(&rig, 81, 3);
    sim_clock_step(process_clock(rig.p[3]), world_now_us(rig.world), ahead_us);
    rig_run(&rig, 1000000);
    struct client *c = client_in_quorum(&rig, 1), *d = client_in_quorum(&rig, 3);
    cut_off(3);
    client_expect(d, "AT one SET a late", "+OK\r\n");
    deaf = rig.dead = 0;
    rig_heal(&rig);
    moves_wait(1000000, 1000000);
    flush_by(1);
    client_expect(c, "AT all SET a new", "+OK\r\n");
    assert_true(any_moves(3));
    rig_run(&rig, 5000000);
    assert_false(any_moves(3));
    client_expect(c, "AT all GET a", "$3\r\nnew\r\n");
    client_free(c);
    client_free(d);
    rig_end(&rig);
}

/* A node learns of a flush during a write that survives it. A SET is retried. An INCR would count
 * twice, so it ends as uncertain. */
static void test_under_way(void **state)
{
    rig_start_quorum(&rig, 82, 3);
    struct client *c = client_in_quorum(&rig, 3), *d = client_in_quorum(&rig, 3);
    client_expect(c, "AT all SET n 5", "+OK\r\n");
    deaf = 1u << 3;
    flush_by(1);
    buffer_clear(&c->out);
    buffer_clear(&d->out);
    client_send(c, "SET a 1\r\n", 9);
    client_send(d, "INCR n\r\n", 8);
    rig_run(&rig, 500000);
    assert_int_equal(c->out.len + d->out.len, 0);
    deaf = 0;
    hear();
    rig_run(&rig, 3000000);
    assert_true(slice_equal(buffer_slice(&c->out), slice_str("+OK\r\n")));
    assert_memory_equal(d->out.data, "-UNCERTAIN", 10);
    client_expect(c, "AT all MGET a n", "*2\r\n$1\r\n1\r\n$1\r\n6\r\n");
    client_free(c);
    client_free(d);
    rig_end(&rig);
}

/* A node that has not compared its clock with a peer's since boot can't date a flush. So its flush
 * deletes everything. */
static void test_flush_without_time(void **state)
{
    rig_start_quorum(&rig, 83, 3);
    struct client *c = client_in_quorum(&rig, 2);
    process_die(rig.p[1], PROCESS_POWERCUT);
    cut_off(1);
    rig_run(&rig, 2 * FLUSH_TAKES_US);
    client_expect(c, "MSET a 1 b 1", "+OK\r\n");
    sim_clock_step(process_clock(rig.p[1]), world_now_us(rig.world), INT64_C(-3600000000));
    assert_int_equal(process_start(rig.p[1]), 0);
    struct client *d = client_in_quorum(&rig, 1);
    client_send(d, "FLUSHDB\r\n", 9);
    rig_run(&rig, 100000);
    bring_back();
    client_expect(c, "MGET a b", "*2\r\n$-1\r\n$-1\r\n");
    client_free(c);
    client_free(d);
    rig_end(&rig);
}

static bool tombstones_go(void *ctx)
{
    return true;
}

/* A key survives a flush and is deleted, and its tombstone is purged. A node that still has the old
 * row on disk forgets the flush and learns of it again. The key must stay deleted. */
static void test_forgotten_flush_brings_nothing_back(void **state)
{
    static const struct tier_policy policy = {.purge_tombstones = tombstones_go};
    BUFFER_AUTO struct buffer bytes = {0};
    struct cluster_state *before, *after;
    rig.often_flush = true;
    rig_start_quorum(&rig, 77, 3);
    cluster_state_encode(&bytes, rig.state);
    assert_int_equal(cluster_state_decode(buffer_slice(&bytes), &before), 0);
    struct client *c = client_in_quorum(&rig, 1);
    client_expect(c, "MSET a 1 b 1", "+OK\r\n");
    rig_run(&rig, 1000000);
    process_die(rig.p[3], PROCESS_KILL);
    flush_by(1);
    assert_int_equal(process_start(rig.p[3]), 0);
    rig_run(&rig, 3000000);
    client_expect(c, "DEL a\r\nAT all GET b", ":1\r\n$1\r\n1\r\n");
    for (unsigned p = 0; p < PARTITIONS; p++) { /* wait until the tombstone may be purged */
        struct replica_status status = {0};
        for (uint64_t now_us = world_now_us(rig.world);
             hlc_wall_ms(status.purge) < now_us / 1000;) {
            rig_run(&rig, 10000000);
            assert_in_range(world_now_us(rig.world) - now_us, 0, 600000000);
            replica_status(quorum_replica(quorums_find(host_of(&rig, 3)->on.groups,
                                                       slot_place(1, p, PARTITIONS))),
                           &status);
        }
    }
    process_tier_policy(rig.p[3], &policy);
    tier_model_compact(rig.p[3]->tier);
    process_die(rig.p[3], PROCESS_KILL);
    after = rig.state;
    rig.state = before;
    assert_int_equal(process_start(rig.p[3]), 0);
    rig.state = after;
    rig_run(&rig, 1000000);
    assert_int_equal(rows_of(3, incarnation()), 1); /* the tombstone is gone */
    hear();
    rig_run(&rig, 3000000);
    struct client *d = client_in_quorum(&rig, 3);
    client_expect(d, "AT LOCAL GET a\r\nAT LOCAL GET b", "$-1\r\n$1\r\n1\r\n");
    cluster_state_free(before);
    client_free(c);
    client_free(d);
    rig_end(&rig);
    rig.often_flush = false;
}

/* The client disconnects before the cluster log has answered. The flush still happens. */
static void test_flush_without_client(void **state)
{
    rig_start_quorum(&rig, 78, 3);
    struct client *c = client_in_quorum(&rig, 1);
    uint32_t before = incarnation();
    client_expect(c, "SET a 1", "+OK\r\n");
    buffer_clear(&c->out);
    client_send(c, "FLUSHDB\r\n", 9);
    rig_run(&rig, 100);
    assert_int_equal(c->out.len, 0);
    client_free(c);
    rig_run(&rig, 1000000);
    assert_int_not_equal(incarnation(), before);
    rig_end(&rig);
}

static int held_st;

static void on_held(struct group_hold *h, int st)
{
    held_st = st;
}

/* A backup does not use a replica that has yet to move the rows that survive a flush. */
static void test_moves_are_no_backup(void **state)
{
    rig_start_quorum(&rig, 72, 3);
    struct client *c = client_in_quorum(&rig, 1);
    client_expect(c, "MSET a 1 b 1 c 1 d 1 e 1 f 1", "+OK\r\n");
    rig_run(&rig, 1000000);
    for (unsigned flushes = 0; flushes < 2; flushes++) {
        struct group_hold hold = {.still = on_held};
        struct groups *gs = host_of(&rig, 1)->on.groups;
        uint32_t at = 0;
        if (flushes > 0)
            flush_by(1);
        held_st = 1;
        list_node_init(&hold.link);
        assert_int_equal(quorum_hold(quorums_next(gs, &at), &hold), 0);
        process_ready(rig.p[1]);
        for (unsigned n = 0; held_st == 1 && n < 100; n++)
            rig_run(&rig, 100);
        assert_int_equal(held_st, flushes > 0 ? ST_CLOSED : 0);
    }
    client_free(c);
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_emptied_while_apart),
        cmocka_unit_test(test_no_flush_without_the_time),
        cmocka_unit_test(test_outlived),
        cmocka_unit_test(test_outlived_unheard),
        cmocka_unit_test(test_forgotten_flush),
        cmocka_unit_test(test_down_has_nothing_to_move),
        cmocka_unit_test(test_rows_wait_for_stamps_only),
        cmocka_unit_test(test_moves_on_a_short_disk),
        cmocka_unit_test(test_flush_after_wrong_clocks),
        cmocka_unit_test(test_moves_and_flushes),
        cmocka_unit_test(test_moves_are_waited_for),
        cmocka_unit_test(test_writes_beat_what_is_moved),
        cmocka_unit_test(test_under_way),
        cmocka_unit_test(test_flush_without_time),

        cmocka_unit_test(test_forgotten_flush_brings_nothing_back),
        cmocka_unit_test(test_flush_without_client),
        cmocka_unit_test(test_moves_are_no_backup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
