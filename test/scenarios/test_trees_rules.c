/* When the rows of a tree are kept or deleted, with one scenario per rule: FLUSHDB, high keyspace
 * ids, a replay after expiry, and the sweep. */
#include "command/front_state.h"
#include "machine/machine_private.h"
#include "trees_rig.h"
#include "types/nodes.h"

#define LARGE 2500 /* fields of a hash that takes several steps to sweep */

static void begin(uint64_t seed)
{
    begin_with(seed, 4);
}

static void fill(const char *key, unsigned fields)
{
    for (unsigned at = 0; at < fields;) {
        BUFFER_AUTO struct buffer words = {0};
        for (; at < fields && words.len < 3500; at++)
            buffer_printf(&words, " f%u %040u", at, at);
        say("HSET %s%.*s", key, (int)words.len, (const char *)words.data);
    }
}

static uint64_t node_rows(uint32_t incarnation)
{
    flush(host(1));
    return cluster_trees_rows(host(1), incarnation + ROW_KEYSPACE_NODES);
}

static const char *flushed_database(uint64_t seed)
{
    begin(seed);
    process_tier_policy(rig.sim.p[1], NULL); /* a compaction would hide what the flush leaves */
    say("SET s text");
    expect(!process_identity(rig.sim.p[1])->upgraded, "a string upgrades the directory");
    fill("h", 20);
    expect(process_identity(rig.sim.p[1])->upgraded, "a hash does not upgrade the directory");
    expect(node_rows(0) > 20, "no nodes are stored");
    say("FLUSHDB");
    rig_run(&rig, 1000);
    expect(node_rows(0) == 0, "a flush leaves nodes");
    expect(node_keyspace_gone(host(1)->node, ROW_KEYSPACE_NODES), "a compaction keeps nodes");
    return end();
}

/* Released builds assign keyspace ids up to 2^32. Here database 0 gets the id that the tree nodes
 * of database 1 would use. */
static const char *high_ids(uint64_t seed)
{
    begin(seed);
    host(1)->node->keyspaces.next_id = 1 + ROW_KEYSPACE_NODES;
    say("FLUSHDB");
    say("SET s text");
    flush(host(1));
    say("SELECT 1");
    say("FLUSHDB");
    for (unsigned life = 0; life < 2; life++) {
        rig_run(&rig, 1000);
        compact(host(1));
        process_die(rig.sim.p[1], PROCESS_KILL);
        start(1);
        expect(say("STRLEN s") == 4 && say("DBSIZE") == 1, "a key is lost");
    }
    if (t.fault[0] != '\0')
        return end();
    say("HSET h f v");
    bool refused = strstr(t.fault, "used up the keyspace ids") != NULL;
    t.fault[0] = '\0';
    expect(refused && !process_identity(rig.sim.p[1])->upgraded, "a hash is stored");
    return end();
}

/* The replay flushes a head whose TTL has passed, before it reaches the PERSIST. */
static const char *persisted_head(uint64_t seed)
{
    begin(seed);
    fill("h", 20);
    say("PEXPIRE h 1000");
    say("PERSIST h");
    say("HSET h f0 other");
    process_die(rig.sim.p[1], PROCESS_KILL);
    rig_run(&rig, 2000);
    t.replay_flush_in = t.crash_from_lsn = 1;
    start(1);
    expect(t.replays_crashed >= 4 && say("HLEN h") == 20, "the hash is lost");
    check_trees(true);
    return end();
}

/* One crash interrupts the sweep of a large tree. Another comes between a small tree's DEL and its
 * sweep. */
static const char *interrupted_sweep(uint64_t seed)
{
    begin(seed);
    fill("large", LARGE);
    fill("small", 20);
    uint64_t writes = node_writes(host(1)->node);
    host(1)->parts[0].front->draining = host(1)->parts[host(1)->shards - 1].front->draining = true;
    say("DEL small");
    expect(node_writes(host(1)->node) == writes + 1, "DEL writes more than the head");
    process_die(rig.sim.p[1], PROCESS_KILL);
    start(1);
    cluster_conn_open(&t.conn, host(1), 0);
    cluster_conn_send(&t.conn, slice_str("DEL large\r\n"));
    for (unsigned n = 0; n < 100000 && METRIC(sweep_nodes) == 0; n++)
        world_run_until(rig.world, world_now_us(rig.world) + 10);
    expect(METRIC(sweep_nodes) > 0 && METRIC(sweep_nodes) < LARGE, "it is not swept in steps");
    process_die(rig.sim.p[1], PROCESS_KILL);
    start(1);
    rig_run(&rig, 3000);
    expect(node_rows(0) == 0, "garbage stays");
    return end();
}

static struct key row_of(struct cluster_host *h, struct slice bytes)
{
    return key_make(bytes, ROW_KEYSPACE_NODES, h->node->partitions, h->node->hash_seed);
}

static const char *open_object(uint64_t seed)
{
    static const uint8_t object[HEAD_OBJECT_BYTES] = {1};
    BUFFER_AUTO struct buffer value = {0};
    uint8_t row_name[NODES_OWNER_KEY_BYTES], node_name[NODES_KEY_BYTES];
    begin(seed * 2); /* an even seed gives one shard */
    struct cluster_host *h = host(1);
    struct key row = row_of(h, nodes_owner_key(row_name, object));
    struct key node = row_of(h, nodes_key(node_name, object, 1));
    row.partition = node.partition = node_key(h->node, 0, slice_str("k")).partition;
    nodes_owner_encode(&value, &(struct nodes_owner){.state = NODES_OPEN,
                                                     .key = slice_str("k"),
                                                     .totals.nodes = 1,
                                                     .written_ms = h->shard->now_ms});
    shard_upgrade_directory(h->shard);
    shard_put(h->shard, &row, buffer_slice(&value), 0);
    shard_put(h->shard, &node, slice_str("node"), 0);
    sweep_on_full_disks();
    expect(node_rows(0) == 2, "an open object is swept");
    sim_clock_step(process_clock(h->p), world_now_us(rig.world), (int64_t)NODES_OPEN_MS * 1000);
    sweep_on_full_disks();
    expect(node_rows(0) == 0, "an abandoned object stays");
    return end();
}

/* Writes or deletes only the lock's row, since a sweep step checks nothing else. */
static void set_lock(const char *name, bool locked)
{
    for (unsigned node = 1; node <= 3; node++) {
        struct cluster_host *h = host(node);
        uint8_t bytes[MACHINE_LOCK_NAME_BYTES];
        const struct key key = node_key(h->node, 0, slice_str(name));
        const struct group *g = groups_find(cluster_host_groups(h, key.partition), key.partition);
        const struct key lock = machine_lock_key(g, &key, bytes);
        engine_put(h->parts[key.partition % h->shards].engine, &lock,
                   &(struct record){.flags = locked ? 0 : RECORD_TOMBSTONE});
    }
}

static const char *locked_owner(uint64_t seed)
{
    begin(seed);
    grow_to_three();
    fill("h", 20);
    uint32_t incarnation = node_keyspace(host(1)->node, 0);
    say("PEXPIRE h 500");
    set_lock("h", true);
    sweep_on_full_disks();
    expect(node_rows(incarnation) > 20, "a locked key's tree is swept");
    set_lock("h", false);
    sweep_on_full_disks();
    expect(node_rows(incarnation) == 0, "it stays after the lock has gone");
    return end();
}

/* --- the cases --- */

static void test_rules(void **state)
{
    assert_string_equal(flushed_database(1), "");
    assert_string_equal(high_ids(1), "");
    assert_string_equal(persisted_head(1), "");
    assert_string_equal(interrupted_sweep(1), "");
    assert_string_equal(open_object(1), "");
    assert_string_equal(locked_owner(1), "");
}

static void test_planted(void **state)
{
    expect_found(PLANTED_nodes_dropped_never, flushed_database);
    expect_found(PLANTED_nodes_outlive_flush, flushed_database);
    expect_found(PLANTED_splice_over_new_expiry, persisted_head);
    expect_found(PLANTED_sweep_takes_open, open_object);
    expect_found(PLANTED_sweep_ignores_lock, locked_owner);
    expect_found(PLANTED_sweep_row_first, interrupted_sweep);
    expect_found(PLANTED_sweep_no_pass, interrupted_sweep);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rules),
        cmocka_unit_test(test_planted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
