/* Collections under every operation that moves or deletes rows: flushes, compactions, FLUSHDB,
 * SWAPDB, RENAME, expiry, the sweep, snapshots, restores, and crashes, also during a replay. Hashes
 * with tiny nodes are compared with a model, on a standalone node and after it has grown into a
 * cluster. */
#include "base/codec.h"
#include "base/number.h"
#include "trees_rig.h"
#include "types/nodes.h"

#define DBS         2
#define NAMES       5
#define ELECTION_MS 4000
#define SKEW_MS     500 /* the most that a partition's time is ahead of its leader's clock */

/* --- the model --- */

struct model_key {
    unsigned value[FIELDS]; /* 0: no such field */
    bool is_string;
};

static struct {
    struct model_key keys[DBS][NAMES];
    unsigned last_value;
} model;

/* The first three share a partition. */
static const char *const names[NAMES] = {"{t}a", "{t}b", "{t}c", "d", "e"};

static void begin_empty(uint64_t seed, unsigned partition_count)
{
    memset(&model, 0, sizeof(model));
    begin_with(seed, partition_count);
}

static bool exists(const struct model_key *k)
{
    return memcmp(k, &(struct model_key){0}, offsetof(struct model_key, is_string)) != 0 ||
           k->is_string;
}

static void change_fields(struct model_key *k, const char *name, bool adds)
{
    BUFFER_AUTO struct buffer words = {0};
    for (unsigned n = 1 + below(below(3) == 0 ? FIELDS : 3); n > 0; n--) {
        unsigned field = below(FIELDS);
        k->value[field] = adds ? ++model.last_value : 0;
        buffer_printf(&words, " f%u", field);
        if (adds)
            buffer_printf(&words, " %u", k->value[field]);
    }
    say("%s %s%.*s", adds ? "HSET" : "HDEL", name, (int)words.len, (const char *)words.data);
}

static void write_one(void)
{
    unsigned db = below(DBS), i = below(NAMES), other = (i + 1 + below(NAMES - 1)) % NAMES;
    struct model_key *k = &model.keys[db][i], swapped[NAMES];
    unsigned pick = k->is_string ? 0 : exists(k) ? below(40) : 39;
    say("SELECT %u", db);
    if (pick < 2) {
        say("DEL %s", names[i]);
        *k = (struct model_key){0};
    } else if (pick < 4) {
        say("SET %s text", names[i]);
        *k = (struct model_key){.is_string = true};
    } else if (pick < 7) {
        say("RENAME %s %s", names[i], names[other]);
        model.keys[db][other] = *k;
        *k = (struct model_key){0};
    } else if (pick < 9) {
        say("PEXPIRE %s 20", names[i]);
        rig_run(&rig, t.nodes == 1 ? 50 : 50 + SKEW_MS);
        *k = (struct model_key){0};
    } else if (pick < 13) { /* in a replay, the head that PERSIST builds on may have expired */
        say("PEXPIRE %s 1500", names[i]);
        if (say("PERSIST %s", names[i]) == 0)
            *k = (struct model_key){0};
    } else if (pick == 13) {
        say("FLUSHDB");
        memset(model.keys[db], 0, sizeof(model.keys[db]));
    } else if (pick == 14 && t.nodes == 1) {
        say("SWAPDB 0 1");
        memcpy(swapped, model.keys[0], sizeof(swapped));
        memcpy(model.keys[0], model.keys[1], sizeof(swapped));
        memcpy(model.keys[1], swapped, sizeof(swapped));
    } else {
        change_fields(k, names[i], pick >= 22);
    }
}

static void check_model(void)
{
    for (unsigned db = 0; db < DBS; db++) {
        int64_t keys = 0;
        say("SELECT %u", db);
        for (unsigned i = 0; i < NAMES; i++) {
            const struct model_key *k = &model.keys[db][i];
            keys += exists(k);
            if (k->is_string)
                continue;
            say("HGETALL %s", names[i]);
            expect(memcmp(t.fields, k->value, sizeof(t.fields)) == 0, "a hash differs");
        }
        expect(say("DBSIZE") == keys, "DBSIZE differs");
    }
}

static void write_some(unsigned count)
{
    for (; count > 0 && t.fault[0] == '\0'; count--) {
        struct cluster_host *h = host(1 + below(t.nodes));
        write_one();
        if (h != NULL && below(25) == 0)
            flush(h);
        if (h != NULL && below(10) == 0)
            compact(h);
    }
}

static void run_standalone(unsigned rounds)
{
    uint64_t splices = 0;
    t.replay_flush_in = 4;
    t.replay_crash_in = 4;
    for (; rounds > 0 && t.fault[0] == '\0'; rounds--) {
        write_some(30);
        splices += METRIC(log_splices);
        process_die(rig.sim.p[1], below(2) == 0 ? PROCESS_KILL : PROCESS_POWERCUT);
        rig_run(&rig, 2000);
        start(1);
        check_trees(false);
        check_model();
    }
    expect(splices > 0 && t.replays_crashed > 0, "no splice was logged, or no replay crashed");
}

static const char *model_standalone(uint64_t seed)
{
    begin_empty(seed, 4);
    run_standalone(6);
    sweep_on_full_disks();
    check_trees(true);
    check_model();
    return end();
}

/* Crashes come during and after flushes, and no replay flushes. So a base that a replay reads from
 * disk is older than the log. */
static const char *model_flushed_bases(uint64_t seed)
{
    begin_empty(seed, 4);
    for (unsigned round = 0; round < 8 && t.fault[0] == '\0'; round++) {
        write_some(15);
        for (unsigned i = 0; i < host(1)->shards; i++)
            shard_flush(host(1)->parts[i].shard);
        write_some(1 + below(8));
        process_die(rig.sim.p[1], below(2) == 0 ? PROCESS_KILL : PROCESS_POWERCUT);
        rig_run(&rig, 2000);
        start(1);
        check_trees(false);
        check_model();
    }
    return end();
}

/* The first node's log has splices when that node bootstraps the cluster. */
static const char *model_cluster(uint64_t seed)
{
    begin_empty(seed, 4);
    write_some(40);
    grow_to_three();
    expect(cluster_state_has_trees(cluster_sim_newest(&rig.sim)), "the feature is off");
    check_trees(false);
    t.replay_flush_in = t.replay_crash_in = 20;
    for (unsigned round = 0; round < 3 && t.fault[0] == '\0'; round++) {
        unsigned node = 1 + round % 3;
        process_die(rig.sim.p[node], below(2) == 0 ? PROCESS_KILL : PROCESS_POWERCUT);
        rig_run(&rig, ELECTION_MS);
        write_some(40);
        start(node);
        settle(&rig, 3, 30000);
        check_model();
    }
    sweep_on_full_disks();
    check_trees(true);
    for (unsigned node = 1; node <= 3; node++)
        expect(process_identity(rig.sim.p[node])->upgraded, "a member is not upgraded");
    return end();
}

/* --- a restore --- */

/* Appends a RESTOREROWS request to `requests`, after its length. */
static void add_request(struct buffer *requests, const char *name, const char *word,
                        struct slice first, struct slice second)
{
    const struct slice argv[] = {slice_str("RESTOREROWS"), slice_str(name), slice_str("token"),
                                 slice_str(word),          first,           second};
    BUFFER_AUTO struct buffer request = {0};
    buffer_printf(&request, "*%zu\r\n", ARRAY_SIZE(argv));
    for (size_t i = 0; i < ARRAY_SIZE(argv); i++) {
        buffer_printf(&request, "$%zu\r\n", argv[i].len);
        buffer_append_slice(&request, argv[i]);
        buffer_append_str(&request, "\r\n");
    }
    buffer_append_u32(requests, (uint32_t)request.len);
    buffer_append_slice(requests, buffer_slice(&request));
}

/* The requests that restore a hash of the standalone node. None of its rows may be cold. */
static void save_hash(unsigned db, const char *name, struct buffer *requests)
{
    struct cluster_host *h = host(1);
    const struct key key = node_key(h->node, db, slice_str(name));
    struct engine *e = h->parts[key.partition % h->shards].engine;
    BUFFER_AUTO struct buffer value = {0};
    struct record row;
    struct head head;
    assert_int_equal(engine_look(e, &key, &row), 0);
    buffer_append_slice(&value, row.value);
    assert_int_equal(head_decode(buffer_slice(&value), &head), 0);
    for (uint64_t n = 1; !head.is_inline && n < head.next_node; n++) {
        uint8_t bytes[NODES_KEY_BYTES];
        char number[NUMBER_TEXT_MAX];
        struct key node = key_make(nodes_key(bytes, head.object, n),
                                   key.keyspace + ROW_KEYSPACE_NODES, 1, h->node->hash_seed);
        node.partition = key.partition;
        if (engine_look(e, &node, &row) == 0 && record_live(&row, 0))
            add_request(requests, name, "NODES", slice_make(number, number_format_u64(number, n)),
                        row.value);
    }
    add_request(requests, name, "HEAD", buffer_slice(&value), slice_str("0"));
}

static void restore_hash(struct slice requests)
{
    struct slice request;
    uint32_t len;
    while (take_u32(&requests, &len) && take_bytes(&requests, len, &request))
        send_request(request);
}

/* Hashes from a node with 4 partitions are restored on one with 16, between writes. The suites
 * `backup` and `restore` cover how `torc` finds these rows. */
static const char *model_restored(uint64_t seed)
{
    struct buffer requests[DBS][NAMES] = {0};
    struct model_key saved[DBS][NAMES];
    begin_empty(seed, 4);
    write_some(60);
    check_model(); /* also reads all rows into memory */
    assert_string_equal(t.fault, "");
    memcpy(saved, model.keys, sizeof(saved));
    for (unsigned db = 0; db < DBS; db++)
        for (unsigned i = 0; i < NAMES; i++)
            if (exists(&saved[db][i]) && !saved[db][i].is_string)
                save_hash(db, names[i], &requests[db][i]);
    end();

    begin_empty(seed * 2, 16); /* an even seed gives one shard */
    write_some(20);
    for (unsigned db = 0; db < DBS; db++) {
        say("SELECT %u", db);
        for (unsigned i = 0; i < NAMES; i++) {
            restore_hash(buffer_slice(&requests[db][i]));
            if (requests[db][i].len > 0)
                model.keys[db][i] = saved[db][i];
            buffer_free(&requests[db][i]);
        }
    }
    check_trees(false);
    check_model();
    write_some(20);
    process_die(rig.sim.p[1], PROCESS_KILL);
    start(1);
    sweep_on_full_disks();
    check_trees(true);
    check_model();
    return end();
}

/* --- the cases --- */

static void run_seeds(uint64_t first, uint64_t last)
{
    for (uint64_t seed = first; seed <= last; seed++) {
        if (model_standalone(seed)[0] != '\0')
            fail_msg("standalone, seed %" PRIu64 ": %s", seed, t.fault);
        if (model_flushed_bases(seed)[0] != '\0')
            fail_msg("flushed bases, seed %" PRIu64 ": %s", seed, t.fault);
        if (model_cluster(seed)[0] != '\0')
            fail_msg("cluster, seed %" PRIu64 ": %s", seed, t.fault);
        if (model_restored(seed)[0] != '\0')
            fail_msg("restored, seed %" PRIu64 ": %s", seed, t.fault);
    }
}

static void test_model(void **state)
{
    run_seeds(1, 2);
}

static void test_model_long(void **state)
{
    const char *seeds = getenv("TORC_TEST_SEEDS");
    run_seeds(3, seeds != NULL ? strtoull(seeds, NULL, 10) : 40);
}

static void test_planted(void **state)
{
    expect_found(PLANTED_nodes_raise_next_id, model_standalone);
    expect_found(PLANTED_nodes_unseen_at_start, model_standalone);
    expect_found(PLANTED_nodes_unseen_at_install, model_cluster);
    expect_found(PLANTED_nodes_restored_by_name, model_restored);
    expect_found(PLANTED_splice_base_not_loaded, model_standalone);
    expect_found(PLANTED_splice_base_not_loaded, model_flushed_bases);
    expect_found(PLANTED_sweep_takes_live, model_standalone);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_model),
        cmocka_unit_test(test_model_long),
        cmocka_unit_test(test_planted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
