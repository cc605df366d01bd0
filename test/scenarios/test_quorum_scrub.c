/* The owners of a quorum keyspace compare their rows. Rows that one disk has lost or altered are
 * repaired from the others. Concurrent writes, deletes and expiry cause no false reports. */
#include "reach_rig.h"

#define LAYER      1
#define KEYS       40

#define LONG_BYTES 10000

static struct node_part *part_at(unsigned node, unsigned p)
{
    return &host_of(&rig, node)->on.node->parts[slot_place(LAYER, p, PARTITIONS)];
}

struct found {
    uint64_t rows, differences, wrong;
};

/* Starts a scrub as CLUSTER SCRUB ALL does, and waits until each partition was compared. */
static struct found scrub(void)
{
    struct found found = {0};
    for (unsigned i = 1; i <= 3; i++)
        for (unsigned p = 0; p < PARTITIONS; p++) {
            part_at(i, p)->scrub_wanted = NODE_SCRUB_TRIES;
            part_at(i, p)->scrub_here = NODE_SCRUB_ELSEWHERE;
        }
    for (unsigned p = 0; p < PARTITIONS; p++) {
        unsigned node = 0;
        for (unsigned n = 0; node == 0; n++) {
            if (n == 600)
                fail_msg("partition %u is not compared within a minute", p);
            rig_run(&rig, 100000);
            for (unsigned i = 1; i <= 3; i++)
                node = part_at(i, p)->scrub_here != NODE_SCRUB_ELSEWHERE ? i : node;
        }
        found.rows += part_at(node, p)->scrub_rows;
        found.wrong += part_at(node, p)->scrub_wrong;
    }
    for (unsigned i = 1; i <= 3; i++) {
        struct groups_counters c;
        groups_counters(host_of(&rig, i)->on.groups, &c);
        found.differences += c.scrub_differences;
    }
    return found;
}

static struct slice key_name(unsigned key)
{
    static char name[16];
    snprintf(name, sizeof(name), "key%u", key);
    return slice_str(name);
}

enum harm { OTHER_VALUE, LOST, UNREADABLE };

/* Damages a row on the node's disk, without giving it a new dot. */
static void spoil(unsigned node, unsigned key, enum harm harm)
{
    struct host *h = host_of(&rig, node);
    struct tier *tier = process_tier(rig.p[node]);
    struct tier_bulk *bulk;
    struct record record;
    BUFFER_AUTO struct buffer row = {0}, value = {0}, other = {0};
    uint16_t place =
        (uint16_t)slot_place(LAYER, slot_partition(slot_of(key_name(key)), PARTITIONS), PARTITIONS);
    row_key_encode(&row, place, engine_partition(h->on.shard->engine, place)->generation,
                   node_keyspace(h->on.node, 2), key_name(key));
    assert_int_equal(tier->ops->get(tier, buffer_slice(&row), false, &value), 0);
    assert_int_equal(record_decode(buffer_slice(&value), &record), 0);
    if (harm == LOST)
        record = (struct record){.flags = RECORD_TOMBSTONE};
    else
        record.value = slice_str("other");
    if (harm == UNREADABLE)
        buffer_append(&other, "\xff", 1);
    else
        record_encode(&other, &record);
    assert_int_equal(tier->ops->bulk(tier, &bulk), 0);
    assert_int_equal(tier->ops->bulk_add(bulk, buffer_slice(&row), buffer_slice(&other)), 0);
    assert_int_equal(tier->ops->bulk_finish(bulk), 0);
}

static void write_all(unsigned first, const char *value)
{
    struct client *c = client_in_quorum(&rig, 1 + first % 3);
    for (unsigned k = first; k < KEYS; k++) {
        BUFFER_AUTO struct buffer line = {0};
        buffer_printf(&line, "SET key%u %s", k, value);
        buffer_append_u8(&line, 0);
        client_expect(c, (const char *)line.data, "+OK\r\n");
    }
    client_free(c);
}

static void test_mends(void **state)
{
    rig_start_quorum(&rig, 5, 3);
    write_all(0, "value");
    struct client *c = client_in_quorum(&rig, 2);
    client_expect(c, "DEL key0\r\nSET key1 value PX 50\r\nINCR count", ":1\r\n+OK\r\n:1\r\n");
    rig_run(&rig, 100000);
    struct found found = scrub();
    assert_int_equal(found.rows, KEYS - 2 + 1);
    assert_int_equal(found.wrong + found.differences, 0);
    spoil(1, 10, LOST); /* node 1 leads the comparison */
    spoil(2, 11, LOST);
    spoil(3, 12, OTHER_VALUE);
    found = scrub();
    assert_int_equal(found.differences, 3);
    found = scrub();
    assert_int_equal(found.rows, KEYS - 2 + 1);
    assert_int_equal(found.wrong, 0);
    assert_int_equal(found.differences, 3); /* no more than before */
    client_expect(c, "MGET key0 key10 key11 key12",
                  "*4\r\n$-1\r\n$5\r\nvalue\r\n$5\r\nvalue\r\n$5\r\nvalue\r\n");
    client_free(c);
    rig_end(&rig);
}

/* A scrub skips an unreachable node. */
static void test_left_out(void **state)
{
    rig_start_quorum(&rig, 6, 3);
    write_all(0, "value");
    scrub();
    for (unsigned i = 1; i <= 3; i++) {
        net_block(rig.net, 1, i);
        net_block(rig.net, i, 1);
    }
    rig.dead = 1u << 1;
    for (unsigned i = 1; i <= 3; i++)
        host_view(host_of(&rig, i));
    write_all(1, "later"); /* reaches nodes 2 and 3 only */
    spoil(3, 0, LOST);
    struct found found = scrub();
    assert_int_equal(found.differences, 1);
    rig.dead = 0;
    rig_heal(&rig);
    for (unsigned i = 1; i <= 3; i++)
        host_view(host_of(&rig, i));
    rig_run(&rig, 5000000);
    found = scrub();
    assert_int_equal(found.wrong, 0);
    assert_int_equal(found.differences, 1);
    rig_end(&rig);
}

/* Returns the node that last compared the partition, or 0. */
static unsigned compared_at(unsigned p)
{
    for (unsigned i = 1; i <= 3; i++)
        if (part_at(i, p)->scrub_here != NODE_SCRUB_ELSEWHERE)
            return i;
    return 0;
}

static unsigned place_of(unsigned key)
{
    return slot_partition(slot_of(key_name(key)), PARTITIONS);
}

/* An owner with unreadable rows is reported, and the others are compared without it. */
static void test_unreadable(void **state)
{
    rig_start_quorum(&rig, 7, 3);
    write_all(0, "value");
    rig_run(&rig, 100000);
    scrub();
    unsigned one = place_of(0), key = 1;
    while (place_of(key) == one)
        key++;
    unsigned other = place_of(key), leader = compared_at(other),
             not_leader = compared_at(one) % 3 + 1;
    spoil(not_leader, 0, UNREADABLE);
    spoil(leader, key, UNREADABLE);
    struct found found = scrub();
    assert_int_equal(found.differences, 2);
    assert_int_equal(found.wrong, 2);
    assert_int_equal(part_at(compared_at(one), one)->scrub_node, not_leader);
    assert_int_equal(part_at(leader, other)->scrub_node, leader);
    rig_end(&rig);
}

/* An owner is reported if unreadable old rows keep it from finding those that survive a flush. */
static void test_unreadable_after_flush(void **state)
{
    struct cluster_command flush = {.code = CLUSTER_QUORUM_FLUSH, .quorum_flush = {.stamp = 1}};
    rig_start_quorum(&rig, 11, 3);
    write_all(0, "value");
    rig_run(&rig, 100000);
    scrub();
    spoil(2, 0, UNREADABLE);
    flush.quorum_flush.keyspace = cluster_state_keyspace(rig.state, slice_str("2"))->id;
    rig_obey(&rig, &flush);
    rig_views(&rig);
    rig_run(&rig, 5000000);
    struct found found = scrub();
    assert_int_equal(found.differences, 1);
    assert_int_equal(found.wrong, 1);
    assert_int_equal(part_at(compared_at(place_of(0)), place_of(0))->scrub_node, 2);
    rig_end(&rig);
}

/* An owner whose first row is lost and repaired, and whose last row is unreadable, counts once. */
static void test_lost_and_unreadable(void **state)
{
    rig_start_quorum(&rig, 10, 3);
    char *value = mem_zalloc(LONG_BYTES + 1);
    memset(value, 'v', LONG_BYTES); /* puts the two rows in different pages */
    write_all(0, value);
    free(value);
    scrub();
    unsigned first = 0, last = 0;
    for (unsigned k = 0; k < KEYS; k++) {
        char name[16];
        snprintf(name, sizeof(name), "key%u", k);
        if (place_of(k) != place_of(0))
            continue;
        first = slice_compare(slice_str(name), key_name(first)) < 0 ? k : first;
        last = slice_compare(slice_str(name), key_name(last)) > 0 ? k : last;
    }
    unsigned leader = compared_at(place_of(0)), owner = leader % 3 + 1;
    spoil(owner, first, LOST);
    spoil(owner, last, UNREADABLE);
    struct found found = scrub();
    assert_int_equal(found.wrong, 1);
    assert_int_equal(found.differences, 1);
    assert_int_equal(part_at(leader, place_of(0))->scrub_node, owner);
    rig_end(&rig);
}

/* An owner is reported if corruption makes its flush fail, so that its rows can't be compared. */
static void test_unflushable(void **state)
{
    rig_start_quorum(&rig, 8, 3);
    write_all(0, "value");
    scrub();
    write_all(0, "later");
    rig_run(&rig, 1000000); /* a write is answered before its third owner has it */
    tier_model_fail((struct tier_model *)process_tier(rig.p[2]), TIER_MODEL_BULK, ST_CORRUPT,
                    UINT32_MAX);
    struct found found = scrub();
    assert_int_equal(found.differences, PARTITIONS);
    for (unsigned p = 0; p < PARTITIONS; p++)
        assert_int_equal(part_at(compared_at(p), p)->scrub_node, 2);
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_mends),
        cmocka_unit_test(test_left_out),
        cmocka_unit_test(test_unreadable_after_flush),
        cmocka_unit_test(test_unreadable),
        cmocka_unit_test(test_lost_and_unreadable),
        cmocka_unit_test(test_unflushable),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
