/* Collection commands: limits, damage, and the rows written. test_cold.c covers cold nodes. */
#include <stdio.h>

#include "handlers/fake_fixture.h"
#include "types/nodes.h"

#define ELEMENTS 3000 /* some hundred tiny nodes */

static void expect_part(const char *line, const char *part)
{
    struct slice reply = ask(client, line);
    if (!contains(reply, part))
        fail_msg("%s: <%.*s> lacks <%s>", line, (int)reply.len, reply.data, part);
}

static int begin(void **state)
{
    BUFFER_AUTO struct buffer line = {0};
    setup(state);
    expect_part("CONFIG SET debug-tiny-nodes yes", "+OK");
    buffer_printf(&line, "RPUSH {t}list");
    for (unsigned i = 0; i < ELEMENTS; i++)
        buffer_printf(&line, " element-%u", i % 10 == 0 ? 0 : i);
    buffer_append_u8(&line, 0);
    expect_part((const char *)line.data, ":3000\r\n");
    return 0;
}

/* Finds the last live row whose key starts with `first`, among tree nodes or user keys. */
static struct fake_row *find_row(bool nodes, char first, unsigned *ret_count)
{
    struct fake_row *found = NULL;
    struct slice name;
    void *value;
    *ret_count = 0;
    for (size_t at = 0; map_next(engine()->rows, &at, &name, &value);) {
        struct fake_row *row = value;
        if ((bytes_get_u32(name.data) >= ROW_KEYSPACE_NODES) == nodes &&
            name.data[4] == (uint8_t)first && !(row->record.flags & RECORD_TOMBSTONE)) {
            found = row;
            ++*ret_count;
        }
    }
    return found;
}

static uint64_t writes(void)
{
    return node->shards[0].shard->writes;
}

static void test_rename_keeps_nodes_within_a_partition(void **state)
{
    unsigned owners, nodes, nodes_after;
    const struct fake_row *owner = find_row(true, 'O', &owners);
    assert_int_equal(owners, 1);
    assert_true(slice_equal(owner->record.value, slice_str("\001{t}list")));
    uint64_t before = writes();
    expect_part("RENAME {t}list {t}other", "+OK");
    assert_int_equal(writes() - before, 3); /* both keys, and the owner's row */
    assert_true(slice_equal(owner->record.value, slice_str("\001{t}other")));

    find_row(true, 'N', &nodes);
    expect_part("RENAME {t}other elsewhere", "+OK");
    find_row(true, 'O', &owners);
    find_row(true, 'N', &nodes_after);
    assert_int_equal(owners, 2);
    assert_true(nodes_after > nodes + nodes / 2);
    expect_part("LINDEX elsewhere 2999", "element-2999");
}

static void test_time_limit(void **state)
{
    expect_part("CONFIG SET script-time-max 50", "+OK");
    uint64_t before = writes();
    node->look_us = 20000;
    expect_part("LREM {t}list 0 element-0", "-ERR The command ran for longer than 50 ms");
    fake_expect(
        client, "MULTI\r\nSET a 1\r\nLREM {t}list 0 element-0\r\nEXEC\r\n",
        "+OK\r\n+QUEUED\r\n+QUEUED\r\n"
        "-EXECABORT Transaction discarded because it ran for longer than script-time-max\r\n");
    expect_part("MULTI\r\nPING\r\nSET a 1\r\nLREM {t}list 0 element-0\r\nEXEC", "-EXECABORT");
    node->look_us = 8000; /* the script is still within its time limit when LREM begins */
    expect_part("EVAL \"redis.call('SET', 'a', 1) "
                "return redis.pcall('LREM', '{t}list', 0, 'element-0')\" 0",
                "-ERR The script was stopped");
    assert_int_equal(writes(), before);
    node->look_us = 0;
    expect_part("LREM {t}list 0 element-0", ":300\r\n");
}

static void test_failure_keeps_deferred_changes(void **state)
{
    expect_part("CONFIG SET script-time-max 50", "+OK");
    node->look_us = 20000;
    expect_part("LPUSH {t}list first\r\nLREM {t}list 0 element-0\r\nLPUSH {t}list second",
                "ZSCAN\r\n:3002\r\n");
    node->look_us = 0;
    expect_part("LPOS {t}list element-0", ":2\r\n");
    expect_part("LREM {t}list 0 element-0", ":300\r\n");
}

static void test_full_disk(void **state)
{
    uint64_t before = writes();
    node->room_bytes = 100000; /* enough for the arguments */
    expect_part("COPY {t}list copy", "-DISKFULL");
    expect_part("MULTI\r\nSET a 1\r\nCOPY {t}list copy\r\nEXEC", "because of: DISKFULL");
    expect_part("EVAL \"return redis.call('COPY', '{t}list', 'copy')\" 0", "-DISKFULL");
    assert_int_equal(writes(), before);

    /* A new tree writes its key twice: in its head's row and in its owner's. */
    BUFFER_AUTO struct buffer line = {0};
    buffer_printf(&line, "RPUSH %060000d %0100d%c", 0, 0, 0);
    expect_part((const char *)line.data, "-DISKFULL");

    node->room_bytes = 0;
    node->node->grow_lsn = node->node->grow_bytes = 0; /* only the reserve for deletes is left */
    expect_part("RPUSH {t}list x", "-DISKFULL");
    expect_part("LREM {t}list 0 element-0", ":300\r\n");
}

/* test/suites/refusals has the other refusals. */
static void test_refusal_keyspace_ids(void **state)
{
    static const char *const lines[] = {
        "MULTI\r\nSET a 1\r\nHSET h f v\r\nEXEC", "MULTI\r\nPING\r\nSET a 1\r\nHSET h f v\r\nEXEC",
        "EVAL \"redis.call('SET', 'a', 1) redis.call('HSET', 'h', 'f', 'v')\" 0",
        "EVAL \"redis.call('SET', 'a', 1) redis.pcall('HSET', 'h', 'f', 'v')\" 0"};
    uint64_t before = writes();
    node->node->keyspaces.next_id = ROW_KEYSPACE_NODES + 1;
    for (size_t i = 0; i < ARRAY_SIZE(lines); i++)
        expect_part(lines[i], "used up the keyspace ids");
    assert_int_equal(writes(), before);
}

static void test_missing_node(void **state)
{
    unsigned count;
    find_row(true, 'N', &count)->record.flags = RECORD_TOMBSTONE;
    uint64_t before = writes();
    const char *damaged =
        "-ERR The collection '{t}list' is damaged. Restore it from a backup, or DEL it\r\n";
    fake_expect(client, "LRANGE {t}list 0 -1\r\n", damaged);
    fake_expect(client, "LREM {t}list 0 element-0\r\n", damaged);
    fake_expect(client, "COPY {t}list copy\r\n", damaged);
    expect_part("EVAL \"return redis.call('LREM', '{t}list', 0, 'element-0')\" 0", "is damaged");
    assert_int_equal(writes(), before);
    expect_part("MULTI\r\nLREM {t}list 0 element-0\r\nLLEN {t}list\r\nEXEC",
                "because of: The collection");
    fake_expect(client, "DEL {t}list\r\nRPUSH {t}list a\r\n", ":1\r\n:1\r\n");
}

static void test_damaged_head(void **state)
{
    static const char *const lines[] = {"LLEN {t}list",         "HGET {t}list f",
                                        "TYPE {t}list",         "OBJECT ENCODING {t}list",
                                        "MEMORY USAGE {t}list", "RENAME {t}list {t}other"};
    unsigned count;
    struct fake_row *head = find_row(false, '{', &count);
    head->bytes[0] = 200;
    for (size_t i = 0; i < ARRAY_SIZE(lines); i++)
        expect_part(lines[i], "'{t}list' was written by a newer version");
    head->record.value.len = 0;
    for (size_t i = 0; i < ARRAY_SIZE(lines); i++)
        expect_part(lines[i], "'{t}list' is damaged");
    expect_part("GET {t}list", "-WRONGTYPE");
    expect_part("SCAN 0 COUNT 1000 TYPE string", "*0\r\n");
    fake_expect(client, "DEL {t}list\r\nDBSIZE\r\n", ":1\r\n:0\r\n");
}

static void test_exec_puts_each_row_once(void **state)
{
    uint64_t before = writes();
    expect_part("LSET {t}list 5 element-x", "+OK");
    uint64_t once = writes() - before;
    ask(client, "MULTI");
    for (unsigned i = 0; i < 50; i++)
        ask(client, i % 2 == 0 ? "LSET {t}list 5 element-y" : "LSET {t}list 5 element-z");
    expect_part("EXEC", "*50\r\n+OK");
    assert_int_equal(writes() - before, 2 * once);
    expect_part("LINDEX {t}list 5", "element-z");
    expect_part("INFO commandstats", "cmdstat_lset:calls=51,");
}

/* One fetch round for the head, and one for each level of the tree. */
static void test_range_asks_for_all_its_cold_nodes(void **state)
{
    unsigned rounds = 0, nodes, levels = 0;
    find_row(true, 'N', &nodes);
    for (unsigned n = nodes; n > 0; n /= 2)
        levels++;
    fake_engine_chill(engine());
    for (ask(client, "LRANGE {t}list 0 -1"); client->state != SESSION_IDLE; rounds++) {
        fake_engine_work(engine());
        fake_sleep(client, 0);
    }
    assert_in_range(rounds, 3, 1 + levels);
    assert_true(client->out.len > 7 && memcmp(client->out.data, "*3000\r\n", 7) == 0);
    expect_part("INFO stats", "keyspace_hits:1\r\n");
}

/* With different random numbers, a rerun would need nodes that the previous run did not fetch. */
static void test_reruns_draw_the_same_numbers(void **state)
{
    static const char *const lines[] = {
        "SPOP set 3",
        "MULTI\r\nSPOP set 3\r\nEXEC",
        "MULTI\r\nPING\r\nSPOP set 3\r\nEXEC",
        "MULTI\r\nSPOP set\r\nEVAL \"return redis.call('SPOP', 'set', 3)\" 0\r\nEXEC",
    };
    expect_part("EVAL \"for i = 1, 3000 do redis.call('SADD', 'set', 'member-' .. i) end\" 0",
                "$-1");
    for (size_t i = 0; i < ARRAY_SIZE(lines); i++) {
        uint64_t fetched = engine()->fetched;
        fake_engine_chill(engine());
        for (ask(client, lines[i]); client->state != SESSION_IDLE; fake_sleep(client, 0))
            fake_engine_work(engine());
        assert_true(contains(buffer_slice(&client->out), "*3\r\n$"));
        assert_in_range(engine()->fetched - fetched, 4, 100);
    }
}

static void expect_part_when_fetched(const char *line, const char *part)
{
    for (ask(client, line); client->state != SESSION_IDLE; fake_sleep(client, 0))
        fake_engine_work(engine());
    if (!contains(buffer_slice(&client->out), part))
        fail_msg("%s: <%.*s> lacks <%s>", line, (int)client->out.len, client->out.data, part);
}

/* The first run ends at the limit, so the error comes before the cold key is fetched. */
static void test_time_limit_holds_after_a_cold_key(void **state)
{
    expect_part("CONFIG SET debug-tiny-nodes no script-time-max 50", "+OK");
    expect_part("EVAL \"for i = 1, 700 do redis.call('RPUSH', 'short', i) end\" 0", "$-1");
    expect_part("SET w1 cold", "+OK");
    fake_engine_chill(engine());
    expect_part_when_fetched("LLEN short", ":700\r\n");
    node->look_us = 30000;
    expect_part("SORT_RO short BY nosort GET w* GET w* GET w* GET w* GET w* GET w*",
                "-ERR The command ran for longer than 50 ms");
}

/* The area's first leaf is cold, and its last leaf is in memory. */
static void test_geo_search_reads_only_its_area(void **state)
{
    expect_part("EVAL \"for i = 1, 3000 do redis.call('ZADD', 'z', i, 'far' .. i) end "
                "for i = 1, 50 do redis.call('GEOADD', 'z', 100, 50, 'near' .. i) end\" 0",
                "$-1");
    fake_engine_chill(engine());
    expect_part_when_fetched("ZRANGE z 0 2900", "*2901\r\n");
    expect_part_when_fetched("ZRANGE z -1 -1", "near9");
    expect_part("CONFIG SET script-time-max 50", "+OK");
    node->look_us = 20000;
    expect_part_when_fetched("GEOSEARCH z FROMLONLAT 100 50 BYRADIUS 1 km", "*50\r\n");
}

#define TEST(test) cmocka_unit_test_setup_teardown(test, begin, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_rename_keeps_nodes_within_a_partition),
        TEST(test_reruns_draw_the_same_numbers),
        TEST(test_time_limit),
        TEST(test_time_limit_holds_after_a_cold_key),
        TEST(test_geo_search_reads_only_its_area),
        TEST(test_failure_keeps_deferred_changes),
        TEST(test_full_disk),
        TEST(test_refusal_keyspace_ids),
        TEST(test_missing_node),
        TEST(test_damaged_head),
        TEST(test_exec_puts_each_row_once),
        TEST(test_range_asks_for_all_its_cold_nodes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
