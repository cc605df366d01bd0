/* The cluster log: what its commands do and refuse, that commands, results and snapshots keep what
 * they say, and what next is proposed from birth to shrinking. */
#include <limits.h>

#include "cluster_check.h"

static struct cluster_state *make_state(unsigned replicas, unsigned members)
{
    struct cluster_state *s = cluster_state_create();
    struct cluster_command c = make_found(CHECK_PARTITIONS, replicas, members < 5 ? members : 5);
    assert_int_equal(apply(s, &c).st, 0);
    for (uint64_t id = 1; id <= members; id++) {
        c = make_add(id);
        assert_int_equal(apply(s, &c).st, 0);
    }
    c = (struct cluster_command){.code = CLUSTER_FEATURE, .feature = {WIRE_FEATURE_LAYERS}};
    assert_int_equal(apply(s, &c).st, 0);
    return s;
}

static unsigned voters_fewest; /* at any time since it was set */

static uint64_t only_whole; /* the node whose replicas have to stay; 0: none */

static uint64_t keeper(void *ctx, unsigned place, const struct ring_set *to)
{
    return ring_set_has_node(to, only_whole) ? 0 : only_whole;
}

/* Does what the driver would, every stage of every move reached at once, until there is nothing
 * left. Returns how many commands that took. */
static unsigned settle(struct cluster_state *s)
{
    static const struct cluster_limits limits = {.moves_per_node = 2, .moves = 8, .keeper = keeper};
    static const uint8_t on[] = {[RING_LEARN] = RING_JOINT,
                                 [RING_JOINT] = RING_CLEANUP,
                                 [RING_WRITE_BOTH] = RING_READ_NEW,
                                 [RING_READ_NEW] = RING_CLEANUP,
                                 [RING_CLEANUP] = RING_SETTLED};
    for (unsigned commands = 0; commands < 5000; commands++) {
        BUFFER_AUTO struct buffer bytes = {0};
        const struct ring_map *map = cluster_state_map(s);
        struct cluster_result result;
        uint64_t epoch;
        unsigned voters = cluster_state_voters(s, &epoch)->count;
        voters_fewest = voters < voters_fewest ? voters : voters_fewest;
        assert_null(cluster_state_broken(s));
        if (cluster_next_move(s, &limits, &bytes)) {
            cluster_state_apply(s, buffer_slice(&bytes), &result);
            assert_string_equal(result.why, "");
            assert_int_equal(result.st, 0);
            continue;
        }
        struct cluster_command c = {0};
        for (unsigned layer = 0; layer < ring_map_layers(map); layer++) {
            for (unsigned i = 0; i < ring_map_partitions(map); i++) {
                const struct ring_row *row = ring_map_row(map, layer, i);
                if (row->stage == RING_SETTLED)
                    continue;
                c.code = CLUSTER_STEP;
                c.step =
                    (struct cluster_step){(uint8_t)layer, (uint16_t)i, row->epoch, on[row->stage]};
            }
        }
        if (c.code == 0)
            return commands;
        assert_int_equal(apply(s, &c).st, 0);
    }
    fail_msg("it does not come to rest");
    return 0;
}

static struct cluster_result mark(struct cluster_state *s, uint64_t node, uint8_t state)
{
    struct cluster_command c = {.code = CLUSTER_MARK, .mark = {.node = node, .state = state}};
    return apply(s, &c);
}

static struct cluster_result create(struct cluster_state *s, const char *name, uint8_t mode,
                                    uint8_t replicas)
{
    struct cluster_command c = {
        .code = CLUSTER_KEYSPACE_CREATE,
        .keyspace_create = {.name = slice_str(name), .mode = mode, .replicas = replicas}};
    return apply(s, &c);
}

static uint8_t state_of(const struct cluster_state *s, uint64_t node)
{
    const struct ring_member *m = ring_map_member(cluster_state_map(s), node);
    return m == NULL ? 0 : m->state;
}

/* --- bytes --- */

static void test_commands_are_what_they_were(void **state)
{
    struct cluster_command add = make_add(7), got;
    BUFFER_AUTO struct buffer bytes = {0}, again = {0};
    cluster_command_encode(&bytes, &add);
    static const uint8_t golden[] = {
        1,   16,  7,   0,   0,   0,   0, 0, 0,   0,   2,  0,   'n', '7', 8, 0, '1', '0',
        '.', '0', '.', '0', '.', '1', 1, 0, 'b', 232, 28, 233, 28,  100, 0, 1, 0,   2,
        0,   3,   1,   0,   0,   0,   0, 0, 0,   9,   0,  0,   0,   0,   0, 0, 0};
    assert_int_equal(bytes.len, sizeof(golden));
    assert_memory_equal(bytes.data, golden, sizeof(golden));
    assert_int_equal(cluster_command_decode(buffer_slice(&bytes), &got), 0);
    cluster_command_encode(&again, &got);
    assert_true(slice_equal(buffer_slice(&bytes), buffer_slice(&again)));
    for (size_t cut = 0; cut < bytes.len; cut++)
        assert_int_equal(cluster_command_decode(slice_make(bytes.data, cut), &got), ST_PROTOCOL);
    buffer_append_u8(&bytes, 0);
    assert_int_equal(cluster_command_decode(buffer_slice(&bytes), &got), ST_PROTOCOL);
    assert_int_equal(cluster_command_decode(slice_make("\1\377", 2), &got), ST_UNSUPPORTED);
    assert_int_equal(cluster_command_decode(slice_make("\2\20", 2), &got), ST_VERSION);
    assert_string_equal(cluster_command_name(CLUSTER_KEYSPACE_FLUSH), "keyspace_flush");
    assert_null(cluster_command_name(0));
}

static void test_results_are_what_they_were(void **state)
{
    struct cluster_result was = {.st = ST_AGAIN, .epoch = 5, .value = 6, .why = "because"}, is;
    BUFFER_AUTO struct buffer bytes = {0};
    cluster_result_encode(&bytes, &was);
    assert_int_equal(cluster_result_decode(buffer_slice(&bytes), &is), 0);
    assert_int_equal(is.st, ST_AGAIN);
    assert_int_equal(is.epoch, 5);
    assert_int_equal(is.value, 6);
    assert_string_equal(is.why, "because");
    bytes.len--;
    assert_int_equal(cluster_result_decode(buffer_slice(&bytes), &is), ST_PROTOCOL);
}

static void test_snapshots_that_are_none(void **state)
{
    struct cluster_state *s = make_state(2, 3), *got = NULL;
    BUFFER_AUTO struct buffer bytes = {0}, again = {0};
    assert_int_equal(create(s, "x", RING_QUORUM, 2).st, 0);
    settle(s);
    cluster_state_encode(&bytes, s);
    for (size_t cut = 0; cut < bytes.len; cut++)
        assert_int_not_equal(cluster_state_decode(slice_make(bytes.data, cut), &got), 0);
    /* Each byte changed: refused, or a sound state that says just that. */
    unsigned refused = 0;
    for (size_t i = 0; i < bytes.len; i++) {
        bytes.data[i] ^= 0x41;
        int st = cluster_state_decode(buffer_slice(&bytes), &got);
        refused += st != 0;
        if (st == 0) {
            assert_null(cluster_state_broken(got));
            buffer_clear(&again);
            cluster_state_encode(&again, got);
            assert_true(slice_equal(buffer_slice(&bytes), buffer_slice(&again)));
            cluster_state_free(got);
        }
        bytes.data[i] ^= 0x41;
    }
    assert_true(refused > bytes.len / 4);
    cluster_state_free(s);
}

/* --- what is refused --- */

static void test_founding(void **state)
{
    struct cluster_state *s = cluster_state_create(), *copy;
    struct cluster_command c = make_add(1);
    assert_int_equal(apply(s, &c).st, ST_CLOSED);
    copy = copy_of(s);
    assert_non_null(copy);
    assert_int_equal(cluster_state_id(copy), 0);
    cluster_state_free(copy);
    c = make_found(3, 3, 1);
    assert_int_equal(apply(s, &c).st, ST_INVALID);
    c = make_found(8, 8, 1);
    assert_int_equal(apply(s, &c).st, ST_INVALID);
    c = make_found(8, 3, 6);
    assert_int_equal(apply(s, &c).st, ST_INVALID);
    c = make_found(8, 3, 3);
    struct cluster_result result = apply(s, &c);
    assert_int_equal(result.st, 0);
    assert_int_equal(result.epoch, 1);
    assert_int_equal(apply(s, &c).st, ST_EXISTS);
    assert_int_equal(cluster_state_id(s), 77);
    assert_int_equal(cluster_state_keyspace(s, slice_str("0"))->id, CLUSTER_KEYSPACE_ZERO);
    cluster_state_free(s);
}

static void test_who_may_come(void **state)
{
    struct cluster_state *s = make_state(3, 3);
    struct cluster_command c = make_add(3);
    assert_int_equal(apply(s, &c).st, ST_EXISTS);
    c = make_add(4);
    c.add.name = slice_str("n3");
    assert_int_equal(apply(s, &c).st, ST_EXISTS);
    c = make_add(4);
    c.add.weight = RING_WEIGHT_MAX + 1;
    assert_int_equal(apply(s, &c).st, ST_RANGE);
    c = make_add(4);
    c.add.version_min = c.add.version_max = 3; /* the others speak 1 and 2 */
    assert_int_equal(apply(s, &c).st, ST_VERSION);
    c.add.version_min = 2;
    assert_int_equal(apply(s, &c).st, 0);
    assert_int_equal(cluster_state_version(s), 2);
    c = make_add(0);
    assert_int_equal(apply(s, &c).st, ST_INVALID);

    /* Gone is gone. */
    settle(s);
    assert_int_equal(mark(s, 4, RING_LEAVING).st, 0);
    settle(s);
    assert_int_equal(state_of(s, 4), 0);
    c = make_add(4);
    struct cluster_result result = apply(s, &c);
    assert_int_equal(result.st, ST_DENIED);
    assert_non_null(strstr(result.why, "empty its data directory"));
    c = (struct cluster_command){.code = CLUSTER_UPDATE,
                                 .update = {.node = 4, .host = slice_str("h")}};
    assert_int_equal(apply(s, &c).st, ST_DENIED);
    cluster_state_free(s);
}

static void test_features(void **state)
{
    struct cluster_state *s = make_state(3, 2);
    struct cluster_command c = {.code = CLUSTER_FEATURE, .feature = {2}};
    assert_int_equal(apply(s, &c).st, ST_VERSION); /* they know 0 and 1 */
    c.feature.feature = 1;
    assert_int_equal(apply(s, &c).st, 0);
    assert_int_equal(cluster_state_features(s), 2 | CHECK_LAYERS);
    c = make_add(3);
    c.add.features = 1;
    assert_int_equal(apply(s, &c).st, ST_VERSION);
    c = (struct cluster_command){
        .code = CLUSTER_UPDATE,
        .update = {
            .node = 1, .host = slice_str("h"), .version_min = 1, .version_max = 2, .features = 1}};
    assert_int_equal(apply(s, &c).st, ST_VERSION); /* an older version of the program came up */
    c.update.features = 7 | CHECK_LAYERS;
    uint64_t epoch = cluster_state_epoch(s);
    assert_int_equal(apply(s, &c).st, 0);
    assert_int_equal(apply(s, &c).st, 0); /* no news */
    assert_int_equal(cluster_state_epoch(s), epoch + 1);
    cluster_state_free(s);
}

static void test_races_and_moves(void **state)
{
    struct cluster_state *s = make_state(3, 5);
    settle(s);
    const struct ring_row *row = ring_map_row(cluster_state_map(s), 0, 0);
    struct ring_row was = *row;
    struct cluster_command c = {.code = CLUSTER_MOVE, .move = {.epoch = row->epoch}};
    for (uint64_t id = 1; id <= 5; id++) {
        if (id != was.owners.list[0].node && c.move.to.count < 3)
            c.move.to.list[c.move.to.count++] = id;
    }
    struct cluster_command other = c;
    struct cluster_result first = apply(s, &c);
    assert_int_equal(first.st, 0);
    assert_int_equal(first.value, row->epoch);
    assert_int_equal(apply(s, &other).st, ST_AGAIN); /* planned on the same row, too late */
    other.move.epoch = row->epoch;
    assert_int_equal(apply(s, &other).st, ST_EXISTS); /* moves already */

    c = (struct cluster_command){.code = CLUSTER_STEP,
                                 .step = {.epoch = row->epoch, .stage = RING_CLEANUP}};
    assert_int_equal(apply(s, &c).st, ST_INVALID); /* not yet */
    c.step.stage = RING_JOINT;
    assert_int_equal(apply(s, &c).st, 0);
    assert_int_equal(apply(s, &c).st, ST_AGAIN);
    c.step.epoch = row->epoch;
    c.step.stage = RING_LEARN; /* and back */
    assert_int_equal(apply(s, &c).st, 0);
    c.step.epoch = row->epoch;
    c.step.stage = RING_SETTLED;
    assert_int_equal(apply(s, &c).st, 0);
    assert_true(sets_equal(&row->owners, &was.owners));
    assert_true(row->epoch > was.epoch);

    /* The same nodes, one with a new disk: another replica. */
    c = (struct cluster_command){.code = CLUSTER_MOVE,
                                 .move = {.epoch = row->epoch, .to = {.count = 3}, .anew = 2}};
    for (unsigned i = 0; i < 3; i++)
        c.move.to.list[i] = was.owners.list[i].node;
    assert_int_equal(apply(s, &c).st, 0);
    assert_int_equal(row->other.list[0].id, was.owners.list[0].id);
    assert_true(row->other.list[1].id > was.owners.list[1].id);
    c.move.anew = 0;
    c.move.partition = 1;
    c.move.epoch = ring_map_row(cluster_state_map(s), 0, 1)->epoch;
    c.move.to.list[1] = c.move.to.list[0];
    assert_int_equal(apply(s, &c).st, ST_INVALID);
    c.move.to.list[1] = 99;
    assert_int_equal(apply(s, &c).st, ST_NOTFOUND);
    cluster_state_free(s);
}

/* A node that never finishes the replacement of its damaged replica can be removed. */
static void test_removal_ends_replacement(void **state)
{
    static const struct cluster_limits limits = {.moves_per_node = 2, .moves = 8};
    struct cluster_state *s = make_state(3, 3);
    settle(s);
    const struct ring_row *row = ring_map_row(cluster_state_map(s), 0, 0);
    struct cluster_command c = {.code = CLUSTER_MOVE,
                                .move = {.epoch = row->epoch, .to = {.count = 3}, .anew = 2}};
    for (unsigned i = 0; i < 3; i++)
        c.move.to.list[i] = row->owners.list[i].node;
    assert_int_equal(apply(s, &c).st, 0);
    assert_int_equal(mark(s, c.move.to.list[1], RING_REMOVING).st, 0);
    BUFFER_AUTO struct buffer bytes = {0};
    assert_true(cluster_next_move(s, &limits, &bytes));
    assert_int_equal(cluster_command_decode(buffer_slice(&bytes), &c), 0);
    assert_int_equal(c.code, CLUSTER_STEP);
    assert_int_equal(c.step.partition, 0);
    assert_int_equal(c.step.stage, RING_SETTLED);
    cluster_state_free(s);
}

static void test_removals(void **state)
{
    struct cluster_state *s = make_state(3, 3);
    settle(s);
    assert_int_equal(mark(s, 3, RING_REMOVING).st, 0);
    struct cluster_result result = mark(s, 2, RING_REMOVING);
    assert_int_equal(result.st, ST_DENIED);
    assert_string_equal(result.why, "without node n2 the cluster log has no majority");
    assert_int_equal(mark(s, 3, RING_REMOVING).st, ST_EXISTS);
    assert_int_equal(mark(s, 9, RING_REMOVING).st, ST_NOTFOUND);
    struct cluster_command c = {.code = CLUSTER_FORGET, .forget = {3}};
    assert_int_equal(apply(s, &c).st, ST_AGAIN);
    c.forget.node = 1;
    assert_int_equal(apply(s, &c).st, ST_DENIED);
    settle(s); /* two replicas are left of each partition, and the dead one is forgotten */
    assert_int_equal(state_of(s, 3), 0);
    result = mark(s, 2, RING_REMOVING); /* one of two is no majority */
    assert_int_equal(result.st, ST_DENIED);
    assert_int_equal(mark(s, 2, RING_LEAVING).st, 0);
    settle(s);
    assert_int_equal(mark(s, 1, RING_LEAVING).st, ST_DENIED);
    c = (struct cluster_command){.code = CLUSTER_WEIGHT, .weight = {.node = 1, .weight = 0}};
    assert_int_equal(apply(s, &c).st, ST_DENIED);
    cluster_state_free(s);
}

/* A partition's majority, where the log itself has one. */
static void test_removal_of_a_partition(void **state)
{
    struct cluster_state *s = make_state(2, 5);
    settle(s);
    uint64_t owner = ring_map_row(cluster_state_map(s), 0, 5)->owners.list[0].node;
    struct cluster_result result = mark(s, owner, RING_REMOVING);
    assert_int_equal(result.st, ST_DENIED);
    assert_non_null(strstr(result.why, "of keyspace 0 has no majority"));
    cluster_state_free(s);
}

static void test_replace(void **state)
{
    struct cluster_state *s = make_state(3, 4);
    settle(s);
    struct ring_row was[CHECK_PARTITIONS];
    for (unsigned i = 0; i < CHECK_PARTITIONS; i++)
        was[i] = *ring_map_row(cluster_state_map(s), 0, i);
    struct cluster_command c = make_add(5);
    c.add.zone = slice_str("c"); /* that of node 2 */
    assert_int_equal(apply(s, &c).st, 0);
    c = (struct cluster_command){.code = CLUSTER_REPLACE, .replace = {.node = 2, .heir = 2}};
    assert_int_equal(apply(s, &c).st, ST_INVALID);
    c.replace.heir = 9;
    assert_int_equal(apply(s, &c).st, ST_NOTFOUND);
    c.replace.heir = 5;
    assert_int_equal(apply(s, &c).st, 0);
    assert_int_equal(state_of(s, 2), RING_REMOVING);
    c.replace.heir = 1; /* who comes second is told so */
    assert_int_equal(apply(s, &c).st, ST_EXISTS);
    c.replace.heir = 5;
    assert_int_equal(apply(s, &c).st, 0);
    settle(s);
    assert_int_equal(state_of(s, 2), 0);
    assert_int_equal(state_of(s, 5), RING_ACTIVE);
    for (unsigned i = 0; i < CHECK_PARTITIONS; i++) { /* the heir has it, and nothing else moved */
        const struct ring_row *is = ring_map_row(cluster_state_map(s), 0, i);
        for (unsigned j = 0; j < was[i].owners.count; j++) {
            uint64_t node = was[i].owners.list[j].node;
            assert_true(ring_set_has_node(&is->owners, node == 2 ? 5 : node));
        }
    }
    cluster_state_free(s);
}

static void test_keyspaces(void **state)
{
    struct cluster_state *s = make_state(3, 3);
    assert_int_equal(create(s, "x", RING_STRONG, 4).st, ST_DENIED); /* above the members */
    assert_int_equal(create(s, "x", RING_STRONG, RING_REPLICAS_MAX + 1).st, ST_RANGE);
    assert_int_equal(create(s, "x y", RING_STRONG, 1).st, ST_INVALID);
    assert_int_equal(create(s, "x", 3, 1).st, ST_INVALID);
    struct cluster_result made = create(s, "x", RING_STRONG, 3);
    assert_int_equal(made.st, 0);
    assert_int_equal(create(s, "x", RING_STRONG, 3).st, ST_EXISTS);
    const struct cluster_keyspace *x = cluster_state_keyspace(s, slice_str("x"));
    assert_int_equal(x->layer, 0); /* that of keyspace 0 */

    struct cluster_command c = {.code = CLUSTER_KEYSPACE_FLUSH,
                                .keyspace_flush = {x->id, x->epoch}};
    struct cluster_result flushed = apply(s, &c);
    assert_int_equal(flushed.st, 0);
    assert_int_equal(flushed.value, made.value + 1);
    assert_int_equal(apply(s, &c).st, ST_AGAIN); /* the same FLUSHDB once more */
    assert_true(cluster_state_dropped(s, (uint32_t)made.value));
    assert_false(cluster_state_dropped(s, (uint32_t)flushed.value));
    assert_false(cluster_state_dropped(s, (uint32_t)flushed.value + 1)); /* to come */

    c = (struct cluster_command){.code = CLUSTER_KEYSPACE_ALTER,
                                 .keyspace_alter = {.keyspace = x->id, .replicas = 2, .ttl_ms = 9}};
    assert_int_equal(apply(s, &c).st, ST_DENIED); /* shared */
    c.keyspace_alter.together = 1;
    assert_int_equal(apply(s, &c).st, 0);
    assert_int_equal(ring_map_layer(cluster_state_map(s), 0)->replicas, 2);
    assert_int_equal(x->ttl_ms, 9);
    c.keyspace_alter.keyspace = 99;
    assert_int_equal(apply(s, &c).st, ST_NOTFOUND);

    c = (struct cluster_command){.code = CLUSTER_KEYSPACE_DROP, .keyspace_drop = {x->id, 0}};
    assert_int_equal(apply(s, &c).st, 0);
    assert_int_equal(apply(s, &c).st, ST_NOTFOUND);
    c.keyspace_drop.keyspace = CLUSTER_KEYSPACE_ZERO;
    assert_int_equal(apply(s, &c).st, ST_DENIED);
    assert_true(create(s, "x", RING_QUORUM, 3).value > flushed.value);
    settle(s);
    assert_int_equal(mark(s, 3, RING_LEAVING).st, ST_DENIED); /* x would have too few */
    cluster_state_free(s);
}

/* Keyspaces with a number of replicas of their own: whose layer it is, and what becomes of it. */
static void test_layers(void **state)
{
    struct cluster_state *s = cluster_state_create();
    struct cluster_command c = make_found(CHECK_PARTITIONS, 3, 3);
    assert_int_equal(apply(s, &c).st, 0);
    for (uint64_t id = 1; id <= 4; id++) {
        c = make_add(id);
        c.add.features = id == 4 ? 3 : c.add.features; /* an older build */
        assert_int_equal(apply(s, &c).st, 0);
    }
    struct cluster_result result = create(s, "x", RING_STRONG, 1);
    assert_int_equal(result.st, ST_DENIED);
    assert_non_null(strstr(result.why, "feature 8, which is not on"));
    assert_int_equal(create(s, "same", RING_STRONG, 3).st, 0); /* that is nothing new */
    struct cluster_command on = {.code = CLUSTER_FEATURE, .feature = {WIRE_FEATURE_LAYERS}};
    assert_string_equal(apply(s, &on).why, "node n4 does not know feature 8: upgrade it first");
    assert_int_equal(mark(s, 4, RING_LEAVING).st, 0);
    settle(s);
    assert_int_equal(apply(s, &on).st, 0);

    const struct ring_map *map = cluster_state_map(s);
    uint32_t x = (uint32_t)create(s, "x", RING_STRONG, 1).value;
    assert_int_equal(create(s, "y", RING_STRONG, 2).st, 0);
    assert_int_equal(create(s, "z", RING_STRONG, 2).st, 0);
    assert_int_equal(cluster_state_keyspace(s, slice_str("x"))->layer, 1);
    assert_int_equal(cluster_state_keyspace(s, slice_str("z"))->layer, 2);
    assert_int_equal(cluster_state_layers(s), 7);
    settle(s);
    uint64_t owner = ring_map_row(map, 1, 3)->owners.list[0].node;
    assert_int_equal(ring_map_row(map, 1, 3)->owners.count, 1);
    result = mark(s, owner, RING_REMOVING);
    assert_non_null(strstr(result.why, "of keyspace x has no majority"));

    c = (struct cluster_command){.code = CLUSTER_KEYSPACE_ALTER,
                                 .keyspace_alter = {.keyspace = x, .replicas = 3}};
    assert_int_equal(apply(s, &c).st, 0); /* alone in its layer */
    settle(s);
    assert_int_equal(ring_map_row(map, 1, 3)->owners.count, 3);
    assert_int_equal(cluster_state_keyspace(s, slice_str("x"))->layer, 1);
    c.keyspace_alter.replicas = 1;
    assert_int_equal(apply(s, &c).st, 0);
    settle(s);

    /* Without its keyspace a layer has no owners, and nobody is held by it. */
    for (uint32_t id = x; id < x + 3; id++) {
        c = (struct cluster_command){.code = CLUSTER_KEYSPACE_DROP, .keyspace_drop = {id, 0}};
        assert_int_equal(ring_map_row(map, 1 + (id > x), 3)->owners.count, 1 + (id > x));
        assert_int_equal(apply(s, &c).st, 0);
    }
    assert_int_equal(ring_map_row(map, 1, 3)->owners.count, 0);
    assert_int_equal(settle(s), 0);
    assert_int_equal(mark(s, owner, RING_REMOVING).st, 0);
    settle(s);
    assert_int_equal(state_of(s, owner), 0);
    uint64_t last = cluster_state_replica_last(s);
    assert_int_equal(create(s, "x", RING_STRONG, 1).st, 0);
    assert_int_equal(cluster_state_keyspace(s, slice_str("x"))->layer, 1); /* again */
    settle(s);
    assert_true(ring_map_row(map, 1, 3)->owners.list[0].id > last);
    cluster_state_free(s);
}

static void named(struct buffer *out, uint8_t place, uint32_t id, uint32_t incarnation,
                  uint64_t ttl_ms, const char *name)
{
    buffer_append_u8(out, place);
    buffer_append_u32(out, id);
    buffer_append_u32(out, incarnation);
    buffer_append_u64(out, ttl_ms);
    buffer_append_u16(out, (uint16_t)strlen(name));
    buffer_append_str(out, name);
}

static int found_with(struct slice spaces, uint32_t last, struct cluster_state **ret_state)
{
    struct cluster_command c = {.code = CLUSTER_FOUND,
                                .found = {.cluster = 9,
                                          .partitions = 16,
                                          .replicas = 3,
                                          .founders = {.count = 1, .list = {1}},
                                          .keyspace_last = last,
                                          .incarnations = spaces}};
    struct cluster_state *s = cluster_state_create();
    int st = apply(s, &c).st;
    if (st == 0 && ret_state != NULL)
        *ret_state = s;
    else
        cluster_state_free(s);
    return st;
}

/* A cluster begins with the keyspaces that a node alone had. */
static void test_found_named(void **state)
{
    BUFFER_AUTO struct buffer b = {0};
    BUFFER_AUTO struct buffer code = {0};
    BUFFER_AUTO struct buffer again = {0};
    struct cluster_state *s, *copy;
    for (uint32_t i = 0; i < 16; i++)
        buffer_append_u32(&b, i == 3 ? 40 : i);
    size_t numbers = b.len;
    named(&b, 3, 3, 40, 5000, "3");
    named(&b, 20, 17, 30, 9000, "a:b");
    size_t one = b.len;
    named(&b, 16, 41, 41, 0, "c");
    assert_int_equal(found_with(buffer_slice(&b), 41, &s), 0);
    assert_null(cluster_state_broken(s));
    const struct cluster_keyspace *k = cluster_state_place(s, 20);
    assert_string_equal(k->name, "a:b");
    assert_true(k->id == 17 && k->incarnation == 30 && k->ttl_ms == 9000);
    assert_int_equal(cluster_state_place(s, 3)->ttl_ms, 5000);
    assert_int_equal(cluster_state_place(s, 16)->id, 41);
    assert_false(cluster_state_dropped(s, 30));
    assert_true(cluster_state_dropped(s, 31));
    cluster_state_encode(&code, s);
    assert_int_equal(cluster_state_decode(buffer_slice(&code), &copy), 0);
    cluster_state_encode(&again, copy);
    assert_true(slice_equal(buffer_slice(&code), buffer_slice(&again)));
    cluster_state_free(copy);
    struct cluster_result made = create(s, "d", RING_STRONG, 0);
    assert_int_equal(made.st, 0);
    assert_int_equal(made.value, 42);
    assert_int_equal(cluster_state_place(s, 17)->id, 42); /* the first that is free */
    cluster_state_free(s);

    static const struct {
        uint8_t place;
        uint32_t id, incarnation;
        const char *name;
    } bad[] = {
        {20, 18, 31, "x"},   {15, 18, 31, "x"}, {64, 18, 31, "x"}, {16, 17, 31, "x"},
        {16, 16, 31, "x"},   {16, 18, 15, "x"}, {16, 18, 30, "x"}, {16, 18, 40, "x"},
        {16, 18, 50, "x"},   {16, 50, 51, "x"}, {16, 18, 31, ""},  {16, 18, 31, "x y"},
        {16, 18, 31, "a:b"}, {4, 5, 31, "4"},
    };
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        b.len = one;
        named(&b, bad[i].place, bad[i].id, bad[i].incarnation, 0, bad[i].name);
        assert_int_equal(found_with(buffer_slice(&b), 45, NULL), ST_INVALID);
    }
    b.len = one;
    named(&b, 16, 18, 3, 0, "x"); /* SWAPDB gave it keys that are older than it is */
    assert_int_equal(found_with(buffer_slice(&b), 45, NULL), 0);
    b.len = one;
    named(&b, 16, 18, 31, UINT64_MAX, "x");
    assert_int_equal(found_with(buffer_slice(&b), 45, NULL), ST_INVALID);
    for (size_t len = numbers + 1; len < one; len++) {
        int st = found_with(slice_make(b.data, len), 45, NULL);
        assert_true(st == ST_INVALID || len == numbers + 1 + 4 + 4 + 8 + 2 + 1);
    }
}

/* Each has a place, which it keeps; there are so many. */
static void test_keyspace_places(void **state)
{
    struct cluster_state *s = make_state(3, 3);
    char name[32];
    assert_int_equal(create(s, "7", RING_STRONG, 0).st, 0);
    assert_int_equal(cluster_state_place(s, 7)->id, 2);
    for (unsigned i = 16; i < CLUSTER_KEYSPACES_MAX; i++) {
        snprintf(name, sizeof(name), "named-%u", i);
        assert_int_equal(create(s, name, RING_STRONG, 0).st, 0);
        assert_string_equal(cluster_state_place(s, i)->name, name);
    }
    assert_int_equal(create(s, "more", RING_STRONG, 0).st, ST_LIMIT);
    uint32_t id = cluster_state_place(s, 40)->id;
    struct cluster_command c = {.code = CLUSTER_KEYSPACE_DROP, .keyspace_drop = {id, 0}};
    assert_int_equal(apply(s, &c).st, 0);
    assert_null(cluster_state_place(s, 40));
    assert_string_equal(cluster_state_place(s, 41)->name, "named-41");
    assert_int_equal(create(s, "more", RING_STRONG, 0).st, 0);
    assert_true(cluster_state_place(s, 40)->id > id);
    assert_null(cluster_state_broken(s));
    cluster_state_free(s);
}

static void test_settings(void **state)
{
    struct cluster_state *s = make_state(3, 1);
    struct cluster_command c = {.code = CLUSTER_SET, .set = {slice_str("b"), 1, slice_str("1 2")}};
    assert_int_equal(apply(s, &c).st, 0);
    c.set.name = slice_str("a");
    assert_int_equal(apply(s, &c).st, 0);
    assert_string_equal(cluster_state_setting(s, "b"), "1 2");
    c.set.present = 0;
    assert_int_equal(apply(s, &c).st, 0);
    assert_null(cluster_state_setting(s, "a"));
    assert_string_equal(cluster_state_setting(s, "b"), "1 2");
    c.set.name = slice_str("");
    assert_int_equal(apply(s, &c).st, ST_INVALID);
    char name[8];
    for (unsigned i = 1; i < CLUSTER_SETTINGS_MAX; i++) {
        snprintf(name, sizeof(name), "s%u", i);
        c.set = (struct cluster_set){slice_str(name), 1, slice_str("")};
        assert_int_equal(apply(s, &c).st, 0);
    }
    c.set.name = slice_str("one-more");
    assert_int_equal(apply(s, &c).st, ST_LIMIT);
    cluster_state_free(s);
}

/* --- what is to be done next --- */

/* One node, then three, five, and three again: the replicas follow. */
static void test_growing_and_shrinking(void **state)
{
    struct cluster_state *s = make_state(3, 1);
    uint64_t epoch;
    settle(s);
    const struct ring_map *map = cluster_state_map(s);
    assert_int_equal(ring_map_row(map, 0, 3)->owners.count, 1);
    for (uint64_t id = 2; id <= 5; id++) {
        struct cluster_command c = make_add(id);
        assert_int_equal(apply(s, &c).st, 0);
        settle(s);
        unsigned replicas = id < 3 ? 2 : 3;
        for (unsigned i = 0; i < CHECK_PARTITIONS; i++)
            assert_int_equal(ring_map_row(map, 0, i)->owners.count, replicas);
        assert_int_equal(state_of(s, id), RING_ACTIVE);
        assert_int_equal(cluster_state_voters(s, &epoch)->count, id == 4 ? 3 : id);
    }
    assert_int_equal(settle(s), 0);
    assert_int_equal(mark(s, 1, RING_LEAVING).st, 0);
    assert_int_equal(mark(s, 5, RING_REMOVING).st, 0);
    settle(s);
    assert_int_equal(state_of(s, 1), 0);
    assert_int_equal(state_of(s, 5), 0);
    assert_int_equal(cluster_state_voters(s, &epoch)->count, 3);
    for (unsigned i = 0; i < CHECK_PARTITIONS; i++)
        assert_int_equal(ring_map_row(map, 0, i)->owners.count, 3);
    cluster_state_free(s);
}

/* His vote goes to who is joining when that one has come: never are there only two. */
static void test_a_voter_leaves_while_another_joins(void **state)
{
    struct cluster_state *s = make_state(3, 3);
    struct cluster_command c = make_add(4);
    uint64_t epoch;
    settle(s);
    assert_int_equal(apply(s, &c).st, 0);
    assert_int_equal(mark(s, 1, RING_LEAVING).st, 0);
    voters_fewest = UINT_MAX;
    settle(s);
    assert_int_equal(voters_fewest, 3);
    assert_int_equal(state_of(s, 1), 0);
    assert_true(ring_set_has_node(cluster_state_voters(s, &epoch), 4));
    assert_int_equal(mark(s, 2, RING_LEAVING).st, 0); /* and nobody comes */
    settle(s);
    assert_int_equal(state_of(s, 2), 0);
    assert_int_equal(cluster_state_voters(s, &epoch)->count, 2);
    cluster_state_free(s);
}

/* Zones have two, two and one. Any four of these depend on a zone. */
static void test_five_voters_stay_while_one_drains(void **state)
{
    static const struct cluster_limits no_moves;
    BUFFER_AUTO struct buffer bytes = {0};
    struct cluster_state *s = make_state(3, 5);
    settle(s);
    assert_int_equal(mark(s, 1, RING_LEAVING).st, 0);
    assert_false(cluster_next_move(s, &no_moves, &bytes));
    cluster_state_free(s);
}

/* Nodes join one by one, in every order of three zones. */
static void test_no_zone_keeps_a_majority_of_voters(void **state)
{
    for (unsigned order = 0; order < 3 * 3 * 3 * 3 * 3; order++) {
        struct cluster_state *s = make_state(3, 1);
        unsigned zone_of[7] = {[1] = 1}, nodes[3] = {[1] = 1};
        for (unsigned id = 2, left = order; id <= 6; id++, left /= 3) {
            struct cluster_command c = make_add(id);
            unsigned votes[3] = {0}, possible = 0;
            uint64_t epoch;
            zone_of[id] = left % 3;
            nodes[zone_of[id]]++;
            c.add.zone = slice_make(&"abc"[zone_of[id]], 1);
            assert_int_equal(apply(s, &c).st, 0);
            settle(s);
            const struct ring_set *voters = cluster_state_voters(s, &epoch);
            for (unsigned i = 0; i < voters->count; i++)
                votes[zone_of[voters->list[i].node]]++;
            for (unsigned z = 0; z < 3; z++)
                possible += nodes[z] < 2 ? nodes[z] : 2;
            bool all_zones = nodes[0] > 0 && nodes[2] > 0;
            for (unsigned z = 0; z < 3 && all_zones; z++)
                assert_true(2 * votes[z] < voters->count);
            if (id >= 5)
                assert_int_equal(voters->count, all_zones && possible < 5 ? 3 : 5);
        }
        cluster_state_free(s);
    }
}

/* Who is to get something dies on the way: back, and elsewhere. */
static void test_a_target_dies(void **state)
{
    struct cluster_state *s = make_state(3, 3);
    static const struct cluster_limits limits = {.moves_per_node = 1, .moves = 8};
    settle(s);
    for (uint64_t id = 4; id <= 5; id++) {
        struct cluster_command c = make_add(id);
        assert_int_equal(apply(s, &c).st, 0);
    }
    unsigned moving = 0;
    for (;;) {
        BUFFER_AUTO struct buffer bytes = {0};
        struct cluster_result result;
        if (!cluster_next_move(s, &limits, &bytes))
            break;
        assert_int_equal(bytes.data[1], CLUSTER_MOVE);
        cluster_state_apply(s, buffer_slice(&bytes), &result);
        assert_int_equal(result.st, 0);
        moving++;
    }
    assert_true(moving >= 1 && moving <= 2); /* none of the two is in more than one */
    assert_int_equal(mark(s, 4, RING_REMOVING).st, 0);
    BUFFER_AUTO struct buffer bytes = {0};
    struct cluster_command c;
    assert_true(cluster_next_move(s, &limits, &bytes));
    assert_int_equal(cluster_command_decode(buffer_slice(&bytes), &c), 0);
    assert_int_equal(c.code, CLUSTER_STEP);
    assert_int_equal(c.step.stage, RING_SETTLED);
    settle(s);
    assert_int_equal(state_of(s, 4), 0);
    assert_int_equal(state_of(s, 5), RING_ACTIVE);
    cluster_state_free(s);
}

/* One member begins another cluster with what it had of this one. */
static void test_founded_anew(void **state)
{
    struct cluster_state *s = make_state(3, 3), *again;
    const struct cluster_command good = {
        .code = CLUSTER_ANEW,
        .anew = {.cluster = 78,
                 .node = 2,
                 .self = 12,
                 .features = 3 | CHECK_LAYERS | UINT64_C(1) << WIRE_FEATURE_ANEW,
                 .birth = 10,
                 .replicas = UINT64_C(1) << 40}};
    BUFFER_AUTO struct buffer bytes = {0};
    unsigned keyspaces, keyspaces_before, members;
    uint64_t epoch;
    assert_int_equal(create(s, "pair", RING_STRONG, 2).st, 0);
    settle(s);
    cluster_state_keyspaces(s, &keyspaces_before);
    struct cluster_command c = good;
    c.anew.cluster = 77;
    assert_int_equal(apply(s, &c).st, ST_INVALID);
    c = good;
    c.anew.node = 9;
    assert_int_equal(apply(s, &c).st, ST_NOTFOUND);
    c = good;
    c.anew.replicas = cluster_state_replica_last(s);
    assert_int_equal(apply(s, &c).st, ST_INVALID);
    c = good;
    c.anew.features = 0;
    assert_int_equal(apply(s, &c).st, ST_INVALID);
    assert_int_equal(apply(s, &good).st, 0);
    assert_null(cluster_state_broken(s));
    assert_int_equal(cluster_state_id(s), 78);
    assert_int_equal(cluster_state_members(s, &members)->birth, 10);
    assert_int_equal(members, 1);
    assert_int_equal(cluster_state_voters(s, &epoch)->list[0].id,
                     good.anew.replicas + CHECK_PARTITIONS);
    cluster_state_keyspaces(s, &keyspaces);
    assert_int_equal(keyspaces, keyspaces_before);
    for (unsigned place = 0; place <= 2 * CHECK_PARTITIONS; place++) {
        if (place == CHECK_PARTITIONS)
            continue;
        const struct ring_row *row =
            ring_map_row(cluster_state_map(s), place > CHECK_PARTITIONS,
                         place - (place > CHECK_PARTITIONS ? CHECK_PARTITIONS + 1 : 0));
        assert_int_equal(row->owners.count, 1);
        assert_int_equal(row->owners.list[0].id, good.anew.replicas + place);
        assert_int_equal(row->owners.list[0].node, 12);
    }
    cluster_state_encode(&bytes, s);
    assert_int_equal(cluster_state_decode(buffer_slice(&bytes), &again), 0);
    cluster_state_free(again);
    /* Others join, but no build that would refuse the command in the log. */
    c = make_add(7);
    assert_int_equal(apply(s, &c).st, ST_VERSION);
    c.add.features = good.anew.features;
    assert_int_equal(apply(s, &c).st, 0);
    settle(s);
    assert_int_equal(ring_map_row(cluster_state_map(s), 0, 0)->owners.count, 2);
    assert_int_equal(ring_map_row(cluster_state_map(s), 1, 0)->owners.count, 2);
    cluster_state_free(s);
}

/* A partition of which nothing is left begins anew with other owners, under ids that nobody had. */
static void test_renewed(void **state)
{
    struct cluster_state *s = make_state(3, 3);
    const uint64_t feature = UINT64_C(1) << WIRE_FEATURE_RENEW;
    struct cluster_nodes nodes = {.count = 2, .list = {1, 3}};
    BUFFER_AUTO struct buffer bytes = {0};
    settle(s);
    struct cluster_command c = {.code = CLUSTER_RENEW};
    cluster_places_add(&bytes, &c.renew.places, 5, &nodes);
    c.renew.places.bytes = buffer_slice(&bytes);
    c.renew.epoch = cluster_state_epoch(s);
    assert_int_equal(apply(s, &c).st, ST_VERSION); /* an older build would refuse it in the log */
    for (uint64_t id = 1; id <= 3; id++) {
        struct cluster_command update = {.code = CLUSTER_UPDATE,
                                         .update = {.node = id,
                                                    .host = slice_str("10.0.0.1"),
                                                    .version_min = 1,
                                                    .version_max = 2,
                                                    .features = 3 | CHECK_LAYERS | feature,
                                                    .birth = 9}};
        assert_int_equal(apply(s, &update).st, 0);
    }
    struct cluster_command on = {.code = CLUSTER_FEATURE, .feature = {WIRE_FEATURE_RENEW}};
    assert_int_equal(apply(s, &on).st, 0);
    const struct ring_row *row = ring_map_row(cluster_state_map(s), 0, 5);
    uint64_t last = cluster_state_replica_last(s);
    c.renew.epoch = row->epoch - 1; /* it has changed since */
    assert_int_equal(apply(s, &c).st, ST_AGAIN);
    c.renew.epoch = cluster_state_epoch(s);
    struct cluster_result result = apply(s, &c);
    assert_int_equal(result.st, 0);
    assert_int_equal(result.value, 1);
    assert_null(cluster_state_broken(s));
    row = ring_map_row(cluster_state_map(s), 0, 5);
    assert_true(row->first);
    assert_int_equal(row->stage, RING_SETTLED);
    assert_int_equal(row->owners.count, 2);
    for (unsigned i = 0; i < 2; i++) {
        assert_int_equal(row->owners.list[i].node, nodes.list[i]);
        assert_true(row->owners.list[i].id > last);
    }
    nodes.list[1] = 9;
    buffer_clear(&bytes);
    c.renew.places = (struct cluster_places){0};
    cluster_places_add(&bytes, &c.renew.places, 5, &nodes);
    c.renew.places.bytes = buffer_slice(&bytes);
    assert_int_equal(apply(s, &c).st, ST_AGAIN); /* once */
    c.renew.epoch = cluster_state_epoch(s);
    assert_int_equal(apply(s, &c).st, ST_NOTFOUND);
    cluster_state_free(s);
}

static void test_last_whole_copy_delays_no_removal(void **state)
{
    struct cluster_state *s = make_state(3, 3);
    settle(s);
    only_whole = 1;
    assert_int_equal(mark(s, 1, RING_LEAVING).st, 0);
    assert_int_equal(settle(s), 0);
    assert_int_equal(mark(s, 3, RING_REMOVING).st, 0);
    settle(s);
    assert_int_equal(state_of(s, 3), 0);
    for (unsigned i = 0; i < CHECK_PARTITIONS; i++)
        assert_true(ring_set_has_node(&ring_map_row(cluster_state_map(s), 0, i)->owners, 1));
    only_whole = 0;
    settle(s);
    assert_int_equal(state_of(s, 1), 0);
    cluster_state_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_founded_anew),
        cmocka_unit_test(test_renewed),
        cmocka_unit_test(test_commands_are_what_they_were),
        cmocka_unit_test(test_results_are_what_they_were),
        cmocka_unit_test(test_snapshots_that_are_none),
        cmocka_unit_test(test_founding),
        cmocka_unit_test(test_who_may_come),
        cmocka_unit_test(test_features),
        cmocka_unit_test(test_races_and_moves),
        cmocka_unit_test(test_removal_ends_replacement),
        cmocka_unit_test(test_removals),
        cmocka_unit_test(test_removal_of_a_partition),
        cmocka_unit_test(test_replace),
        cmocka_unit_test(test_keyspaces),
        cmocka_unit_test(test_layers),
        cmocka_unit_test(test_found_named),
        cmocka_unit_test(test_keyspace_places),
        cmocka_unit_test(test_settings),
        cmocka_unit_test(test_growing_and_shrinking),
        cmocka_unit_test(test_a_voter_leaves_while_another_joins),
        cmocka_unit_test(test_five_voters_stay_while_one_drains),
        cmocka_unit_test(test_no_zone_keeps_a_majority_of_voters),
        cmocka_unit_test(test_a_target_dies),
        cmocka_unit_test(test_last_whole_copy_delays_no_removal),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
