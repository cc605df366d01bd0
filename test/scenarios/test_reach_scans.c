/* Commands on whole keyspaces of a cluster. They return the rows of all partitions, and judge
 * expiry by the time in each partition's log. */
#include "command/front_state.h"
#include "group/group_heal.h"
#include "obedient_log.h"
#include "store/engine_private.h"

static void test_whole(void **state)
{
    rig_start(&rig, 7, 4, 3);
    rig_leaders(&rig);
    struct client *c[4];
    for (unsigned i = 0; i < 4; i++) {
        c[i] = client_connect(&rig, i + 1);
        client_expect(c[i], "DBSIZE\r\nKEYS *\r\nRANDOMKEY\r\nRANGE - +\r\nSCAN 0",
                      ":0\r\n*0\r\n$-1\r\n*0\r\n*2\r\n$1\r\n0\r\n*0\r\n");
    }
    BUFFER_AUTO struct buffer keys = {0}, rows = {0}, back = {0};
    buffer_printf(&keys, "*100\r\n");
    buffer_printf(&rows, "*40\r\n");
    buffer_printf(&back, "*30\r\n");
    for (unsigned k = 0; k < 100; k++) {
        char line[64];
        snprintf(line, sizeof(line), "SET k%02u v%02u", k, k);
        client_expect(c[k % 4], line, "+OK\r\n");
        buffer_printf(&keys, "$3\r\nk%02u\r\n", k);
        if (k >= 10 && k < 30)
            buffer_printf(&rows, "$3\r\nk%02u\r\n$3\r\nv%02u\r\n", k, k);
        if (k < 30)
            buffer_printf(&back, "$3\r\nk%02u\r\n", 89 - k);
    }
    buffer_append_u8(&keys, 0);
    buffer_append_u8(&rows, 0);
    buffer_append_u8(&back, 0);
    for (unsigned i = 0; i < 4; i++) {
        client_expect(c[i], "DBSIZE", ":100\r\n");
        client_expect(c[i], "LIST", (const char *)keys.data);
        client_expect(c[i], "KEYS *", (const char *)keys.data);
        client_expect(c[i], "RANGE k10 k30", (const char *)rows.data);
        client_expect(c[i], "RANGE k10 + LIMIT 20", (const char *)rows.data);
        client_expect(c[i], "RANGE - k90 LIMIT 30 REVERSE KEYSONLY", (const char *)back.data);
        client_expect(c[i], "PREFIX k9 LIMIT 1", "*2\r\n$3\r\nk90\r\n$3\r\nv90\r\n");
        client_expect(c[i], "DBSIZE\r\nGET k00\r\nSELECT 1\r\nDBSIZE\r\nSELECT 0",
                      ":100\r\n$3\r\nv00\r\n+OK\r\n:0\r\n+OK\r\n");
        struct slice got = client_ask(c[i], "SCAN 0 COUNT 1000", 1200);
        assert_memory_equal(got.data, "*2\r\n$1\r\n0\r\n*100\r\n", 17);
    }
    /* Most rows are in one partition, so the scan takes several rounds. */
    buffer_clear(&rows);
    buffer_printf(&rows, "*70\r\n");
    for (unsigned k = 0; k < 60; k++) {
        char line[64];
        snprintf(line, sizeof(line), "SET z%02u{t} 1", k);
        client_expect(c[k % 4], line, "+OK\r\n");
        snprintf(line, sizeof(line), "SET z%02uu 1", k);
        if (k % 3 == 0)
            client_expect(c[k % 4], line, "+OK\r\n");
    }
    for (unsigned k = 0, n = 0; n < 70; k++) { /* 'u' comes before '{' */
        if (k % 3 == 0 && n++ < 70)
            buffer_printf(&rows, "$4\r\nz%02uu\r\n", k);
        if (n++ < 70)
            buffer_printf(&rows, "$6\r\nz%02u{t}\r\n", k);
    }
    buffer_append_u8(&rows, 0);
    for (unsigned i = 0; i < 4; i++) {
        client_expect(c[i], "RANGE z + LIMIT 70 KEYSONLY", (const char *)rows.data);
        client_expect(c[i], "DBSIZE", ":180\r\n");
    }
    for (unsigned i = 0; i < 4; i++)
        client_free(c[i]);
    rig_end(&rig);
}

/* Scans and counts judge expiry by the group's time, as single-key reads do. Once a leader with a
 * fast clock has shown a key as expired, it stays expired for every command at the next leader. */
static void test_expiry_is_agreed(void **state)
{
    static const char *const asks[] = {"DBSIZE", "RANGE - +", "GET k"};
    static const char *const none[] = {":0\r\n", "*0\r\n", "$-1\r\n"};
    for (unsigned first = 0; first < ARRAY_SIZE(asks); first++) {
        rig_start(&rig, 31 + first, 4, 3);
        rig_leaders(&rig);
        for (unsigned i = 2; i <= 4; i++) {
            uint64_t ahead_ms = process_wall_ms(rig.p[1]) - process_wall_ms(rig.p[i]);
            sim_clock_step(process_clock(rig.p[i]), world_now_us(rig.world),
                           (int64_t)ahead_ms * 1000);
        }
        rig_run(&rig, 5000000);
        struct client *c = client_connect(&rig, 4);
        struct key key = key_make(slice_str("k"), 1, PARTITIONS, 5);
        unsigned leader = leader_of(&rig, key.partition);
        client_expect(c, "SET k value PX 1200\r\nDBSIZE\r\nRANGE - +\r\nSET k value PX 1200",
                      "+OK\r\n:1\r\n*2\r\n$1\r\nk\r\n$5\r\nvalue\r\n+OK\r\n");
        struct slice reply = client_ask(c, "PEXPIRETIME k", 16);
        buffer_append_u8(&c->out, 0);
        assert_int_equal(reply.data[0], ':');
        uint64_t over_ms = strtoull((const char *)c->out.data + 1, NULL, 10) + 100;
        rig_run(&rig, (over_ms - process_wall_ms(rig.p[leader]) - 400) * 1000);
        sim_clock_step(process_clock(rig.p[leader]), world_now_us(rig.world), 400000);
        rig_run(&rig, 20000); /* let a turn see the new time */
        client_expect(c, asks[first], none[first]);
        process_die(rig.p[leader], PROCESS_KILL);
        for (unsigned n = 0; n < ARRAY_SIZE(asks); n++)
            client_expect(c, asks[(first + n) % 3], none[(first + n) % 3]);
        client_free(c);
        rig_end(&rig);
    }
}

/* A scan waits for the ordered index. Meanwhile its node loses the replica and clears the rows. */
static void test_scan_outlives_its_replica(void **state)
{
    rig_start(&rig, 8, 4, 3);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 4);
    for (unsigned k = 0; k < 3 * ENGINE_ORDER_ROWS; k += 100) {
        BUFFER_AUTO struct buffer line = {0};
        buffer_printf(&line, "MSET");
        for (unsigned i = k; i < k + 100; i++)
            buffer_printf(&line, " {t}%u v", i);
        buffer_append_u8(&line, 0);
        client_expect(c, (const char *)line.data, "+OK\r\n");
    }
    uint16_t partition = key_make(slice_str("{t}"), 1, PARTITIONS, 5).partition;
    unsigned leader = leader_of(&rig, partition);
    struct host *h = host_of(&rig, leader);
    struct list_head held;
    list_init(&held);
    process_slow(rig.p[leader], 1000, world_now_us(rig.world) + 100000);
    client_ask(c, "PING", 7);
    buffer_clear(&c->out);
    client_send(c, "DBSIZE\r\n", 8);
    for (unsigned n = 0; n < 1000 && list_empty(&h->on.engine->scans_waiting); n++)
        rig_run(&rig, 100);
    assert_false(list_empty(&h->on.engine->scans_waiting));
    list_splice_back(&held, &h->on.engine->scans_waiting);
    assert_int_equal(groups_destroy(h->on.groups, partition), 0);
    for (unsigned n = 0; n < 1000 && groups_has_leftovers(h->on.groups, partition); n++) {
        groups_clear_vacant(h->on.groups, partition);
        rig_run(&rig, 1000);
    }
    assert_false(groups_has_leftovers(h->on.groups, partition));
    rig_run(&rig, 20000);
    list_splice_back(&h->on.engine->scans_waiting, &held);
    process_ready(rig.p[leader]);
    rig_run(&rig, 4000000);
    buffer_append_u8(&c->out, 0);
    assert_string_equal((const char *)c->out.data, ":3000\r\n");
    client_free(c);
    rig_end(&rig);
}

/* Returns a client of the node without replicas. */
static struct client *start_with_partitions(const char *partitions)
{
    char line[64];
    rig_start(&rig, 22, 4, 3);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 4);
    snprintf(line, sizeof(line), "KEYSPACE ALTER 0 PARTITIONS %s FLUSH", partitions);
    client_expect(c, line, "+OK\r\n");
    return c;
}

/* Runs the command on the keys {t}k0000 and so on, from `first` to before `end`. */
static void on_keys(struct client *c, const char *command, const char *value, unsigned first,
                    unsigned end, const char *reply)
{
    for (unsigned k = first; k < end; k += 100) {
        BUFFER_AUTO struct buffer line = {0};
        buffer_printf(&line, "%s", command);
        for (unsigned i = k; i < k + 100; i++)
            buffer_printf(&line, " {t}k%04u%s", i, value);
        buffer_append_u8(&line, 0);
        client_expect(c, (const char *)line.data, reply);
    }
}

/* One partition has all keys. Two of them lie far from the others, and are not drawn often. */
static void test_random_key(void **state)
{
    enum { KEYS = 2000, DRAWS = 400 };
    for (int home = 0; home < 2; home++) {
        struct client *c = start_with_partitions(home ? "1" : "ALL");
        unsigned different = 0, outliers = 0, tenths = 0;
        bool drawn[KEYS] = {0};
        on_keys(c, "MSET", " 1", 0, KEYS, "+OK\r\n");
        client_expect(c, "MSET {t}aaaaa 1 {t}zzzzz 1", "+OK\r\n");
        for (unsigned n = 0; n < DRAWS; n++) {
            const char *reply = (const char *)client_ask(c, "RANDOMKEY", 14).data;
            assert_memory_equal(reply, "$8\r\n{t}", 7);
            if (reply[7] != 'k') {
                outliers++;
                continue;
            }
            unsigned long k = strtoul(reply + 8, NULL, 10);
            different += !drawn[k];
            drawn[k] = true;
            tenths |= 1u << (k * 10 / KEYS);
        }
        assert_int_equal(tenths, 0x3ff);
        assert_in_range(different, DRAWS * 3 / 4, DRAWS);
        assert_in_range(outliers, 0, DRAWS / 20);
        client_free(c);
        rig_end(&rig);
    }
}

/* Scans with each call at another node. Returns the number of keys; *ret_empty: of empty pages. */
static unsigned scan_around(unsigned *ret_empty)
{
    unsigned long long cursor = 0;
    unsigned keys = 0, calls = 0, empty = 0;
    do {
        char line[64], *at;
        struct client *c = client_connect(&rig, calls % 4 + 1);
        snprintf(line, sizeof(line), "SCAN %llu COUNT 1000", cursor);
        client_ask(c, line, 15);
        buffer_append_u8(&c->out, 0);
        assert_memory_equal(c->out.data, "*2\r\n$", 5);
        cursor = strtoull(strchr((char *)c->out.data + 5, '\n') + 1, &at, 10);
        unsigned count = (unsigned)strtoul(at + 3, NULL, 10);
        keys += count;
        empty += count == 0;
        client_free(c);
        assert_in_range(++calls, 1, 20);
    } while (cursor != 0);
    *ret_empty = empty;
    return keys;
}

/* A home's steps end within a run of dead rows, and a spread keyspace's behind it. */
static void test_scan_over_dead_rows(void **state)
{
    for (int home = 0; home < 2; home++) {
        struct client *c = start_with_partitions(home ? "1" : "ALL");
        unsigned empty;
        on_keys(c, "MSET", " 1", 0, 9000, "+OK\r\n");
        on_keys(c, "DEL", "", 0, 8900, ":100\r\n");
        assert_int_equal(scan_around(&empty), 100);
        if (home)
            assert_int_equal(empty, 2);
        client_free(c);
        rig_end(&rig);
    }
}

/* The first keys in order are all in one partition. The others are not read again meanwhile. */
static void test_keys_reads_rows_once(void **state)
{
    enum { TAGGED = 9000, SPREAD = 8000, ROW_BYTES = 16 };
    struct client *c = start_with_partitions("ALL");
    BUFFER_AUTO struct buffer keys = {0};
    on_keys(c, "MSET", " 1", 0, TAGGED, "+OK\r\n");
    for (unsigned k = 0; k < SPREAD; k += 500) {
        BUFFER_AUTO struct buffer line = {0};
        buffer_printf(&line, "MSET");
        for (unsigned i = k; i < k + 500; i++)
            buffer_printf(&line, " ~%07u 1", i);
        buffer_append_u8(&line, 0);
        client_expect(c, (const char *)line.data, "+OK\r\n");
    }
    rig_run(&rig, 1000000);
    buffer_printf(&keys, "*%u\r\n", TAGGED + SPREAD);
    for (unsigned k = 0; k < TAGGED; k++)
        buffer_printf(&keys, "$8\r\n{t}k%04u\r\n", k);
    for (unsigned k = 0; k < SPREAD; k++)
        buffer_printf(&keys, "$8\r\n~%07u\r\n", k);
    buffer_append_u8(&keys, 0);
    uint64_t before = net_stats(rig.net)->bytes, once = (uint64_t)(TAGGED + SPREAD) * ROW_BYTES;
    client_expect(c, "KEYS *", (const char *)keys.data);
    assert_in_range(net_stats(rig.net)->bytes - before, once, once * 3 / 2);
    client_free(c);
    rig_end(&rig);
}

/* Each scan extends the time for which its engine keeps the ordered index. */
static uint64_t scans_mark(void)
{
    uint64_t sum = 0;
    for (unsigned i = 1; i <= rig.count; i++)
        sum += host_of(&rig, i)->front->shard->engine->ordered_until_ms;
    return sum;
}

static void test_count_is_kept(void **state)
{
    for (int home = 0; home < 2; home++) {
        struct client *c = start_with_partitions(home ? "1" : "ALL");
        client_expect(c, "MSET a 1 b 1 c 1 d 1\r\nDBSIZE", "+OK\r\n:4\r\n");
        uint64_t mark = scans_mark();
        rig_run(&rig, 10000);
        client_expect(c, "SET a 2\r\nDEL b x\r\nSET e 1\r\nSET f 1 PX 500\r\nDBSIZE",
                      "+OK\r\n:1\r\n+OK\r\n+OK\r\n:5\r\n");
        assert_int_equal(scans_mark(), mark);
        rig_run(&rig, 600000);
        client_expect(c, "DBSIZE\r\nFLUSHDB\r\nDBSIZE", ":4\r\n+OK\r\n:0\r\n");
        assert_int_not_equal(scans_mark(), mark);
        client_free(c);
        rig_end(&rig);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_whole),
        cmocka_unit_test(test_scan_outlives_its_replica),
        cmocka_unit_test(test_expiry_is_agreed),
        cmocka_unit_test(test_random_key),
        cmocka_unit_test(test_scan_over_dead_rows),
        cmocka_unit_test(test_keys_reads_rows_once),
        cmocka_unit_test(test_count_is_kept),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
