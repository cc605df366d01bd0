/* Reads and scripts that discover at run time which rows they need. Cold rows are fetched at the
 * leader, at a replica that serves a local read, and for a transaction. */
#include "call/call.h"
#include "command/upkeep/sweep.h"
#include "node/sizes.h"
#include "reach_rig.h"
#include "store/engine_ahead.h"

#define LINKS 12
#define ROWS  1000

/* Replaces STRLEN's handler. Follows a chain in which each value names the next key. */
static void follow(struct call *c)
{
    struct key key = *call_key(c, 1);
    struct record r;
    struct slice last = {0};
    for (;;) {
        int st = call_read(c, &key, &r);
        if (st == ST_COLD)
            return;
        if (st == ST_NOTFOUND)
            break;
        last = r.value;
        key = call_key_in(c, c->db, r.value);
    }
    reply_bulk(c, last);
}

static void push_out(struct client *c)
{
    static char line[60100];
    for (unsigned k = 0; k < 120; k++) { /* well above the smallest cache, 4 MiB */
        snprintf(line, sizeof(line), "SET {t}other%u %060000u", k, k);
        client_expect(c, line, "+OK\r\n");
    }
    rig_run(&rig, 2000000);
}

static uint64_t read_from_disk(void)
{
    struct engine_stats stats;
    uint64_t reads = 0;
    for (unsigned i = 1; i <= 3; i++) {
        engine_stats(host_of(&rig, i)->on.engine, &stats);
        reads += stats.tier_reads_background;
    }
    return reads;
}

/* Stores two chains of keys: {t}0, {t}1, ... in one partition, and u0, u1, ... across partitions.
 * Then evicts them from memory by writing other values. */
static struct client *start_with_cold_rows(void)
{
    rig.often_flush = true;
    rig.small_cache = 1;
    rig_start(&rig, 6, 3, 3);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 1);
    for (unsigned k = 0; k < LINKS; k++) {
        char line[64];
        snprintf(line, sizeof(line), "MSET {t}%u {t}%u u%u u%u", k, k + 1, k, k + 1);
        client_expect(c, line, "+OK\r\n");
    }
    push_out(c);
    return c;
}

/* Sums over all nodes: cache hits, cache misses, and rows read from files. */
struct reads {
    uint64_t hits, misses, from_files;
};

static struct reads reads_now(void)
{
    struct reads sum = {0};
    for (unsigned i = 1; i <= 3; i++) {
        struct engine_stats stats;
        engine_stats(host_of(&rig, i)->on.engine, &stats);
        sum.hits += stats.hits;
        sum.misses += stats.misses;
        sum.from_files += stats.tier_reads_background + stats.tier_reads_inline;
    }
    return sum;
}

/* A command counts one read per key, however often it looks the key up while loading it. The
 * cluster's internal lookups don't count. */
static void test_reads_are_counted_once(void **state)
{
    static const struct {
        const char *line, *reply;
        unsigned reads;
    } rows[] = {
        {"GET {t}3", "$4\r\n{t}4\r\n", 1},
        {"MGET {t}0 {t}1 {t}2 {t}none", "*4\r\n$4\r\n{t}1\r\n$4\r\n{t}2\r\n$4\r\n{t}3\r\n$-1\r\n",
         4},
        {"EXISTS u1 u2 u3 u4 u5", ":5\r\n", 5},
        {"SET {t}new 1", "+OK\r\n", 0},
        {"INCR {t}new", ":2\r\n", 3}, /* one read on each replica */
    };
    struct client *c = start_with_cold_rows();
    uint64_t misses = 0;
    for (unsigned i = 0; i < ARRAY_SIZE(rows); i++) {
        struct reads before = reads_now();
        client_expect(c, rows[i].line, rows[i].reply);
        rig_run(&rig, 100000);
        struct reads now = reads_now();
        assert_int_equal(now.hits + now.misses - before.hits - before.misses, rows[i].reads);
        assert_in_range(now.misses - before.misses, 0, now.from_files - before.from_files);
        misses += now.misses - before.misses;
    }
    assert_in_range(misses, 5, 10);
    client_free(c);
    rig_end(&rig);
}

/* A transaction that lacks a row runs again once it has all rows. Its reads count only once. */
static void test_transactions_count_once(void **state)
{
    uint64_t hits = 0, misses = 0;
    rig_start(&rig, 7, 3, 3);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 1);
    client_expect(c, "SET a 1\r\nMULTI\r\nSET b 1\r\nGET b\r\nGET a\r\nGET c\r\nGET d\r\nEXEC",
                  "+OK\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n"
                  "*5\r\n+OK\r\n$1\r\n1\r\n$1\r\n1\r\n$-1\r\n$-1\r\n");
    for (unsigned i = 1; i <= 3; i++) {
        hits += host_of(&rig, i)->on.node->metrics[0].keyspace_hits;
        misses += host_of(&rig, i)->on.node->metrics[0].keyspace_misses;
    }
    assert_int_equal(hits, 2);
    assert_int_equal(misses, 2);
    client_free(c);
    rig_end(&rig);
}

static void test_rows_found_on_the_way(void **state)
{
    struct client *c = start_with_cold_rows();
    command_bind(DO_strlen, follow);
    uint64_t before = read_from_disk();
    client_expect(c, "STRLEN {t}0", "$5\r\n{t}12\r\n");
    client_expect(c, "AT LOCAL STRLEN {t}0", "$5\r\n{t}12\r\n");
    assert_true(read_from_disk() - before >= LINKS / 2);
    client_free(c);
    command_bind(DO_strlen, cmd_strlen);
    rig_end(&rig);
}

/* A script writes, and then reads undeclared rows. It reruns for each of them, but its write is
 * applied once. */
static void test_scripts(void **state)
{
    static const char *const names[] = {"{t}", "u"}; /* keys in one partition, and in several */
    struct client *c = start_with_cold_rows();
    for (unsigned i = 0; i < ARRAY_SIZE(names); i++) {
        char line[256], last[64];
        uint64_t before = read_from_disk();
        snprintf(line, sizeof(line),
                 "EVAL \"redis.call('INCR',KEYS[1]) local k, v = KEYS[2] repeat v = "
                 "redis.call('GET',k) k = v or k until not v return k\" 2 %sruns %s0",
                 names[i], names[i]);
        snprintf(last, sizeof(last), "$%zu\r\n%s%u\r\n", strlen(names[i]) + 2, names[i], LINKS);
        client_expect(c, line, last);
        assert_true(read_from_disk() - before >= LINKS / 2);
        snprintf(line, sizeof(line), "GET %sruns", names[i]);
        client_expect(c, line, "$1\r\n1\r\n");
        push_out(c);
        /* A script reads its own writes, and reads other keys from disk. */
        snprintf(line, sizeof(line),
                 "EVAL \"redis.call('APPEND','%s0','+') return {redis.call('GET','%s0'),"
                 "redis.call('SETNX','%s1','lost')}\" 0",
                 names[i], names[i], names[i]);
        snprintf(last, sizeof(last), "*2\r\n$%zu\r\n%s1+\r\n:0\r\n", strlen(names[i]) + 2,
                 names[i]);
        client_expect(c, line, last);
    }
    client_free(c);
    rig_end(&rig);
}

/* A script loops over many undeclared rows, most of them cold. */
static void test_many_undeclared_rows(void **state)
{
    static const char *const names[] = {"{t}n", "n"}; /* keys in one partition, and in several */
    struct client *c = start_with_cold_rows();
    for (unsigned i = 0; i < ARRAY_SIZE(names); i++) {
        char line[256];
        snprintf(line, sizeof(line),
                 "EVAL \"for i = 1,%u do redis.call('SET','%s'..i,i) end return 1\" 0", ROWS,
                 names[i]);
        client_expect(c, line, ":1\r\n");
        push_out(c);
        uint64_t before = read_from_disk();
        snprintf(line, sizeof(line),
                 "EVAL \"local s = redis.call('INCR','%sruns') for i = 1,%u do "
                 "s = s + redis.call('GET','%s'..i) end return s\" 0",
                 names[i], ROWS, names[i]);
        client_expect(c, line, ":500501\r\n");
        assert_true(read_from_disk() - before >= ROWS / 4); /* others were still in memory */
    }
    client_free(c);
    rig_end(&rig);
}

/* With a tiny cache, each node fetches the flushed rows that it needs from disk. */
static void test_cold(void **state)
{
    rig.often_flush = true;
    rig.small_cache = 1;
    rig_start(&rig, 6, 4, 3);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 4);
    for (unsigned k = 0; k < 20; k++) {
        char line[64];
        snprintf(line, sizeof(line), "SET key%u %u", k, k);
        client_expect(c, line, "+OK\r\n");
    }
    rig_run(&rig, 2000000);
    for (unsigned k = 0; k < 20; k++) {
        char line[64], want[64];
        snprintf(line, sizeof(line), "GET key%u\r\nINCR key%u\r\nMGET key%u x", k, k, k);
        snprintf(want, sizeof(want), "$%u\r\n%u\r\n:%u\r\n*2\r\n$%u\r\n%u\r\n$-1\r\n",
                 k < 10 ? 1 : 2, k, k + 1, k + 1 < 10 ? 1 : 2, k + 1);
        client_expect(c, line, want);
        rig_run(&rig, 100000);
    }
    struct engine_stats stats;
    uint64_t reads = 0;
    for (unsigned i = 1; i <= 3; i++) {
        engine_stats(host_of(&rig, i)->on.engine, &stats);
        reads += stats.tier_reads_background + stats.tier_reads_inline;
    }
    assert_true(reads > 20);
    client_free(c);
    rig_end(&rig);
}

static void limit_cache(struct host *h, unsigned db, uint64_t bytes)
{
    const struct cluster_keyspace *k = cluster_view_db(h->on.shard->view, db);
    rig_obey(&rig, &(struct cluster_command){.code = CLUSTER_MAXSIZE,
                                             .maxsize = {.keyspace = k->id,
                                                         .epoch = k->epoch,
                                                         .bytes = bytes,
                                                         .policy = SIZE_ALLKEYS_LRU}});
    h->on.node->keyspaces.limit[db] = (struct size_limit){bytes, SIZE_ALLKEYS_LRU};
    h->on.node->keyspaces.limited |= UINT64_C(1) << db;
    host_view(h);
    process_ready(h->on.p);
}

/* A lowered limit makes hundreds of cold keys due at once. Their reads don't fill the queue. */
static void test_cold_cache_shrinks_in_batches(void **state)
{
    enum { DB = 1, LIMIT_BYTES = 10000, STEP_US = 20, WAIT_US = 30000000 };
    rig.often_flush = true;
    rig.small_cache = 1;
    rig_start(&rig, 6, 1, 1);
    rig_leaders(&rig);
    struct host *h = host_of(&rig, 1);
    struct client *c = client_connect(&rig, 1);
    sweep_install(h->fronts);
    client_expect(c, "SELECT 1", "+OK\r\n");
    client_expect(c, "EVAL \"for i = 1,2000 do redis.call('SET','{t}'..i,i) end\" 0", "$-1\r\n");
    client_expect(c, "SELECT 0", "+OK\r\n");
    limit_cache(h, DB, 100 * LIMIT_BYTES);
    push_out(c);
    push_out(c); /* one pass leaves some rows in memory */
    process_tier_cached(h->on.p, 0);
    assert_true(sizes_of(h->on.node, DB).bytes > 10 * LIMIT_BYTES);

    struct engine_stats before, after;
    engine_stats(h->on.engine, &before);
    limit_cache(h, DB, LIMIT_BYTES);
    for (unsigned us = 0; sizes_of(h->on.node, DB).bytes > LIMIT_BYTES; us += STEP_US) {
        assert_true(us < WAIT_US);
        rig_run(&rig, STEP_US);
        assert_false(engine_fetches_much(h->on.engine));
    }
    rig_run(&rig, 1000000);
    assert_in_range(sizes_of(h->on.node, DB).bytes, LIMIT_BYTES * 3 / 4, LIMIT_BYTES);
    engine_stats(h->on.engine, &after);
    assert_true(after.tier_reads_background - before.tier_reads_background >= ROWS);
    client_free(c);
    rig_end(&rig);
}

/* A follower that was paused gets many entries at once. Their rows are in the page cache, but it
 * reads only a few of them in each turn. */
static void test_backlog_makes_no_long_turn(void **state)
{
    enum { KEYS = 2 * ROWS, ENTRY_KEYS = 100, PAUSE_US = 500000, STEP_US = 5, TURN_READS = 64 };
    static char line[ENTRY_KEYS * 16];
    struct client *c = start_with_cold_rows();
    client_expect(c, "EVAL \"for i = 1,2000 do redis.call('SET','{t}'..i,i) end\" 0", "$-1\r\n");
    push_out(c);
    push_out(c);
    unsigned group = slot_partition(slot_of(slice_str("t")), PARTITIONS);
    unsigned leader = leader_of(&rig, group);
    struct shard_rig *follower = &host_of(&rig, leader == 2 ? 3 : 2)->on;
    process_tier_cached(follower->p, 100);
    process_pause(follower->p, PAUSE_US);
    struct engine_stats before, after;
    engine_stats(follower->engine, &before);
    for (unsigned k = 0; k < KEYS; k += ENTRY_KEYS) {
        size_t len = (size_t)snprintf(line, sizeof(line), "DEL");
        for (unsigned n = 1; n <= ENTRY_KEYS; n++)
            len += (size_t)snprintf(line + len, sizeof(line) - len, " {t}%u", k + n);
        client_expect(c, line, ":100\r\n");
    }
    uint64_t last = group_applied(groups_find(host_of(&rig, leader)->on.groups, group));
    for (unsigned us = 0; group_applied(groups_find(follower->groups, group)) < last;
         us += STEP_US) {
        assert_true(us < 4 * PAUSE_US);
        uint64_t reads = engine_inline_reads(follower->engine);
        uint64_t turn = follower->shard->turn;
        rig_run(&rig, STEP_US);
        assert_in_range(engine_inline_reads(follower->engine) - reads, 0,
                        TURN_READS * (follower->shard->turn - turn));
    }
    engine_stats(follower->engine, &after);
    assert_true(after.tier_reads_inline - before.tier_reads_inline > ROWS / 2);
    assert_true(after.tier_reads_background > before.tier_reads_background);
    client_free(c);
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_scripts),
        cmocka_unit_test(test_many_undeclared_rows),
        cmocka_unit_test(test_reads_are_counted_once),
        cmocka_unit_test(test_transactions_count_once),
        cmocka_unit_test(test_rows_found_on_the_way),
        cmocka_unit_test(test_cold),
        cmocka_unit_test(test_cold_cache_shrinks_in_batches),
        cmocka_unit_test(test_backlog_makes_no_long_turn),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
