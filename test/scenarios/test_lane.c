/* The cost of scripts on strings in the lane (route/lane/lane.h). */
#include "acl/users.h"
#include "lane_rig.h"
#include "route/lane/lane.h"
#include "script/script.h"

#define FOLLOW                                                                    \
    EVAL("local k, n = '{a}1', -1 while k do k = redis.call('GET', k) n = n + 1 " \
         "end return redis.call('INCRBY', '{a}links', n)")

static void test_chain_is_one_run(void **state)
{
    struct client *c = start(1);
    client_expect(c, EVAL("for i = 1, 1000 do redis.call('SET', '{a}'..i, '{a}'..i + 1) end") "0",
                  "$-1\r\n");
    cost();
    client_expect(c, FOLLOW "1 {a}1", ":1000\r\n");
    expect_cost(1, 1, 0);
    client_expect(c, FOLLOW "0", ":2000\r\n"); /* without KEYS, an extra run finds the lane */
    expect_cost(2, 1, 0);
    client_expect(c, EVAL("return redis.call('GET', '{a}links')") "1 {a}", "$4\r\n2000\r\n");
    expect_cost(1, 0, 0);
    end(c);
}

static void test_named_keyspace(void **state)
{
    struct client *c = start(2);
    const struct cluster_command create = {
        .code = CLUSTER_KEYSPACE_CREATE,
        .keyspace_create = {.name = slice_str("jobs"), .mode = RING_STRONG, .replicas = 3}};
    rig_obey(&rig, &create);
    rig_views(&rig);
    client_expect(c, "KEYSPACE USE jobs\r\n" COUNT "{a}warm", "+OK\r\n:1\r\n");
    expect_cost(1, 1, 0);
    end(c);
}

static void test_pipeline_is_one_entry(void **state)
{
    BUFFER_AUTO struct buffer lines = {0}, replies = {0};
    struct client *c = start(3);
    for (unsigned i = 10; i < 18; i++) {
        buffer_printf(&lines, "SET {a}n %u\r\n" COUNT "{a}n\r\nINCR {a}n\r\nGET {a}n\r\n", i);
        buffer_printf(&replies, "+OK\r\n:%u\r\n:%u\r\n$2\r\n%u\r\n", i + 1, i + 2, i + 2);
    }
    say(c, text_of(&lines));
    expect_said(c, text_of(&replies));
    expect_cost(8, 1, 0);
    end(c);
}

/* A script may use any key, so no later command of its connection overtakes it. */
static void test_pipeline_keeps_order(void **state)
{
    static const char lines[] = "SET b 10\r\n" COUNT "a\r\n"                         //
        EVAL("redis.call('INCR', KEYS[1]) return redis.call('INCR', 'b')") "1 a\r\n" //
        COUNT "a\r\nINCR a\r\nGET b\r\n" COUNT "b\r\nREQ 1 INCR b\r\n" COUNT "b\r\nDEL a b";
    struct client *first = start(4);
    for (unsigned i = 1; i <= OUTSIDER; i++) {
        struct client *c = client_connect(&rig, i);
        client_ask(c, "SESSION NEW", 11);
        client_expect(c, lines,
                      "+OK\r\n:1\r\n:11\r\n:3\r\n:4\r\n$2\r\n11\r\n:12\r\n:13\r\n:14\r\n:2\r\n");
        client_free(c);
    }
    end(first);
}

/* A script that hits a limit is rolled back. The other scripts of its batch keep their writes. */
static void test_savepoints(void **state)
{
    struct client *c = start(5);
    say(c, COUNT "a\r\n" //
        EVAL("redis.call('INCR', KEYS[1]) return string.rep('x', 2^29)") "1 a\r\n" COUNT "a\r\n");
    rig_run(&rig, 100000);
    expect_cost(3, 1, 0);
    assert_memory_equal(c->out.data, ":1\r\n-", 5);
    assert_memory_equal(c->out.data + c->out.len - 4, ":2\r\n", 4);
    end(c);
}

/* A plain command on a large value is logged as a command, not as rows, in order with the
 * scripts. */
static void test_large_value_beside_scripts(void **state)
{
    struct client *c = start(6);
    client_expect(c, "SETRANGE {a}bits 2000000 x", ":2000001\r\n");
    uint64_t bytes = net_stats(rig.net)->bytes;
    client_expect(c,
                  COUNT "a\r\nSETBIT {a}bits 7 1\r\n" //
                  EVAL("return redis.call('GETBIT', KEYS[1], 7)") "1 {a}bits",
                  ":1\r\n:0\r\n:1\r\n");
    assert_in_range(net_stats(rig.net)->bytes - bytes, 1, 100000);
    end(c);
}

static void test_long_text_stays_behind(void **state)
{
    enum { TEXT_BYTES = 30000, CALLS = 20 };
    BUFFER_AUTO struct buffer text = {0}, lines = {0}, replies = {0};
    char sha1[SCRIPT_SHA1_BYTES];
    struct client *first = start(7);
    struct client *c = client_connect(&rig, leader_of(&rig, partition_of("a")) % 3 + 1);
    buffer_printf(&text,
                  "return KEYS[1] and redis.call('PING') and redis.call('INCR', KEYS[1]) --%0*d",
                  TEXT_BYTES, 0);
    script_sha1(buffer_slice(&text), sha1);
    buffer_printf(&lines, "EVAL \"%s\" 0", text_of(&text));
    client_expect(c, text_of(&lines), "$-1\r\n"); /* only the client's node has the script now */
    buffer_clear(&lines);
    for (unsigned i = 1; i <= CALLS; i++) {
        buffer_printf(&lines, "EVALSHA %.*s 1 a\r\n", SCRIPT_SHA1_BYTES, sha1);
        buffer_printf(&replies, ":%u\r\n", i);
    }
    uint64_t bytes = net_stats(rig.net)->bytes;
    say(c, text_of(&lines));
    expect_said(c, text_of(&replies));
    expect_cost(CALLS, 2, 0); /* a new connection's first scripts are sent before the rest */
    assert_in_range(net_stats(rig.net)->bytes - bytes, TEXT_BYTES, 2 * TEXT_BYTES);
    client_free(c);
    end(first);
}

static void test_expired_row(void **state)
{
    struct client *c = start(8);
    client_expect(c, "SET a 7 PX 20", "+OK\r\n");
    rig_run(&rig, 25000);
    client_expect(c, COUNT "a", ":1\r\n");
    struct cost since = cost();
    assert_int_equal(since.runs, 2);
    assert_int_equal(since.steps, 0);
    end(c);
}

static void test_cold_rows(void **state)
{
    BUFFER_AUTO struct buffer lines = {0}, replies = {0};
    rig.often_flush = true;
    rig.small_cache = 1;
    struct client *c = start(9);
    for (unsigned i = 1; i <= 20; i++) {
        char line[64];
        snprintf(line, sizeof(line), "MSET {a}%u {a}%u {a}x%u {a}%u", i, i + 1, i, i);
        client_expect(c, line, "+OK\r\n");
    }
    push_out(c);
    client_expect(c, FOLLOW "1 {a}1", ":20\r\n");
    assert_in_range(cold_waits(), LANE_TRIES_MAX + 1, 22);
    assert_int_equal(cost().steps, 0);
    uint64_t waits = cold_waits();
    for (unsigned i = 10; i < 20; i++) {
        buffer_printf(&lines, EVAL("return redis.call('APPEND', KEYS[1], '+')") "1 {a}x%u\r\n", i);
        buffer_append_str(&replies, ":6\r\n");
    }
    say(c, text_of(&lines));
    expect_said(c, text_of(&replies));
    assert_int_equal(cold_waits() - waits, 1); /* one wait for the whole pipeline */
    end(c);
}

/* A script runs at most twice, however many plain writes compete for its key. */
static void test_plain_writes_are_held_back(void **state)
{
    enum { WRITERS = 6, WRITES = 2000, SCRIPTS = 10 };
    struct client *c = start(10), *writers[WRITERS];
    char reply[32];
    for (unsigned i = 0; i < WRITERS; i++) {
        writers[i] = client_connect(&rig, i % 3 + 1);
        for (unsigned n = 0; n < WRITES; n++)
            client_send(writers[i], "INCR a\r\n", 8);
    }
    uint64_t reruns = 0;
    for (unsigned n = 0; n < SCRIPTS; n++) {
        assert_int_equal(client_ask(c, COUNT "a", 4).data[0], ':');
        struct cost since = cost();
        assert_in_range(since.runs, 1, 2);
        assert_int_equal(since.steps, 0);
        reruns += since.reruns;
    }
    assert_true(reruns > 0);
    rig_run(&rig, 3000000);
    snprintf(reply, sizeof(reply), ":%u\r\n", WRITERS * WRITES + SCRIPTS + 1);
    client_expect(c, "INCR a", reply);
    for (unsigned i = 0; i < WRITERS; i++)
        client_free(writers[i]);
    end(c);
}

static void test_lock_is_awaited_outside(void **state)
{
    struct client *holder = start(11), *c = client_connect(&rig, 1),
                  *other = client_connect(&rig, 2);
    hold_lock(holder, 500000);
    say(c, EVAL("redis.call('INCR', KEYS[1]) return redis.call('GET', '{a}held')") "1 a\r\n" COUNT
                                                                                   "a\r\n");
    rig_run(&rig, 100000);
    cost();
    rig_run(&rig, 100000);
    client_expect(other, COUNT "a", ":1\r\n");
    assert_int_equal(c->out.len, 0);
    assert_int_equal(cost().runs, 1); /* the blocked script does not rerun while it waits */
    expect_said(c, "$1\r\n5\r\n:3\r\n");
    assert_int_equal(cost().runs, 2);
    client_free(c);
    client_free(other);
    end(holder);
}

/* Writes until the row of the transaction that has locked {a}held has left memory. */
static void push_out_holder(struct client *c)
{
    static char line[60100];
    struct group *g = group_of(partition_of("a"));
    uint8_t lock[MACHINE_LOCK_NAME_BYTES], name[3 + MACHINE_TXN_NAME_BYTES], end[3];
    struct record row;
    struct key key =
        group_key(g, host_of(&rig, 1)->front->reach->spaces.incarnation[0], slice_str("{a}held"));
    key = machine_lock_key(g, &key, lock);
    assert_int_equal(group_look(g, &key, &row), 0);
    machine_row_range((uint16_t)group_id(g), MACHINE_ROW_TXN, name, end);
    memcpy(name + 3, row.value.data, MACHINE_TXN_NAME_BYTES);
    key = group_key(g, ROW_KEYSPACE_LOCKS, slice_make(name, sizeof(name)));
    process_tier_cached(rig.p[c->node], 0);
    for (unsigned k = 0; k < 200; k++) {
        snprintf(line, sizeof(line), "SET {a}other%u %060000u", k, k);
        client_expect(c, line, "+OK\r\n");
    }
    rig_run(&rig, 200000);
    assert_int_equal(group_look(g, &key, &row), ST_COLD);
}

/* The row of the transaction that holds a lock is cold. A busy lane must not conclude that the lock
 * was released. */
static void test_holder_is_cold(void **state)
{
    rig.often_flush = true;
    rig.small_cache = 1;
    struct client *holder = start(21), *c = client_connect(&rig, 1),
                  *other = client_connect(&rig, leader_of(&rig, partition_of("a")));
    hold_lock(holder, 2400000);
    push_out_holder(other);
    say(c, EVAL("return redis.call('SET', KEYS[1], 6)") "1 {a}held\r\n");
    for (unsigned n = 0; n < 200; n++) {
        say(other, COUNT "{a}warm\r\n");
        while (other->out.len == 0)
            rig_run(&rig, 20);
    }
    assert_int_equal(c->out.len, 0);
    expect_said(c, "+OK\r\n");
    client_free(c);
    client_free(other);
    end(holder);
}

/* Waiting scripts get a released key before a transaction does, even one that has waited longer. */
static void test_scripts_go_before_the_next_lock(void **state)
{
    struct client *holder = start(12), *c[3];
    for (unsigned i = 0; i < ARRAY_SIZE(c); i++)
        c[i] = client_connect(&rig, i + 1);
    hold_lock(holder, 500000);
    say(c[0], "MSET {a}held 100 c 100\r\n");
    rig_run(&rig, 100000);
    say(c[1], COUNT "{a}held\r\n");
    rig_run(&rig, 100000);
    say(c[2], COUNT "{a}held\r\n");
    expect_said(c[1], ":6\r\n");
    expect_said(c[2], ":7\r\n");
    expect_said(c[0], "+OK\r\n");
    assert_int_equal(cost().reruns, 0);
    for (unsigned i = 0; i < ARRAY_SIZE(c); i++)
        client_free(c[i]);
    end(holder);
}

/* A leader that was replaced while it stalled does not answer from its rows. */
static void test_deposed_leader(void **state)
{
    struct client *c = start(13);
    unsigned old = leader_of(&rig, partition_of("a"));
    struct client *late = client_connect(&rig, old), *other = client_connect(&rig, old % 3 + 1);
    client_expect(c, "SET a old", "+OK\r\n");
    process_pause(rig.p[old], 20000000);
    for (unsigned i = old % OUTSIDER + 1; i != old; i = i % OUTSIDER + 1) {
        net_block(rig.net, i, old);
        net_block(rig.net, old, i);
    }
    rig_run(&rig, 3000000);
    client_expect(other, "SET a new", "+OK\r\n");
    say(late, "EVAL_RO \"redis.call('PING') return redis.call('GET', KEYS[1])\" 1 a\r\n");
    process_resume(rig.p[old]);
    rig_run(&rig, 100000);
    assert_int_equal(cost().runs, 1);
    assert_int_equal(late->out.len, 0);
    client_free(late);
    client_free(other);
    end(c);
}

static void test_full_disk(void **state)
{
    struct client *c = start(14);
    rig.disk_short = 1u << 1 | 1u << 2 | 1u << 3;
    rig_views(&rig);
    say(c, EVAL("redis.call('DEL', KEYS[1]) redis.call('SET', 'a', 1)") "1 {a}warm\r\n" //
        EVAL("return redis.call('DEL', KEYS[1])") "1 {a}warm\r\n");
    rig_run(&rig, 100000);
    assert_memory_equal(c->out.data, "-DISKFULL", 9);
    assert_memory_equal(c->out.data + c->out.len - 4, ":1\r\n", 4);
    end(c);
}

static void users_begin(void)
{
    BUFFER_AUTO struct buffer bytes = {0};
    const struct slice rules[] = {slice_str("on"), slice_str("nopass"), slice_str("~{a}own*"),
                                  slice_str("+@all")};
    char error[USER_ERROR_BYTES];
    const char *why;
    struct user *user = user_create(slice_str("app"));
    assert_int_equal(user_set(user, rules, ARRAY_SIZE(rules), error), 0);
    struct users *none = users_create(), *users = users_with(none, user, &why);
    users_encode(users, &bytes);
    users_unref(users);
    users_unref(none);
    rig_obey(&rig, &(struct cluster_command){.code = CLUSTER_USERS_BEGIN,
                                             .users_begin = {.users = buffer_slice(&bytes)}});
}

static void test_limited_user(void **state)
{
    struct client *c = start(15);
    users_begin();
    host_view(host_of(&rig, OUTSIDER));
    client_expect(c, "AUTH app any", "+OK\r\n");
    say(c, COUNT "{a}own\r\n");
    rig_run(&rig, 500000);
    expect_cost(0, 0, 0); /* the leader does not know the user yet */
    rig_views(&rig);
    expect_said(c, ":1\r\n");
    expect_cost(1, 1, 0);
    /* Rights are checked in the lane, and in the transaction of a script that has left it. */
    client_expect(c, EVAL("return redis.pcall('GET', '{a}warm').err:sub(1, 22)") "1 {a}own",
                  "$22\r\nERR The user executing\r\n");
    assert_int_equal(cost().steps, 0);
    client_expect(c,
                  EVAL("redis.call('SELECT', 1) redis.call('GET', KEYS[1]) "
                       "return redis.pcall('GET', 'b').err:sub(1, 22)") "1 {a}own",
                  "$22\r\nERR The user executing\r\n");
    assert_true(cost().steps > 0);
    end(c);
}

/* Scripts of many clients that need a second partition share transactions. */
static void test_leavers_share(void **state)
{
    enum { CLIENTS = 30 };
    static const char line[] =
        EVAL("redis.call('INCR', KEYS[1]) redis.call('INCR', 'b') return 1") "1 a\r\n";
    struct client *first = start(16), *c[CLIENTS];
    say(first, line);
    expect_said(first, ":1\r\n");
    rig_run(&rig, 100000);
    uint64_t steps_of_one = cost().steps;
    for (unsigned i = 0; i < CLIENTS; i++)
        say(c[i] = client_connect(&rig, i % 3 + 1), line);
    for (unsigned i = 0; i < CLIENTS; i++) {
        expect_said(c[i], ":1\r\n");
        client_free(c[i]);
    }
    assert_in_range(cost().steps, 1, 4 * steps_of_one);
    client_expect(first, "MGET a b", "*2\r\n$2\r\n31\r\n$2\r\n31\r\n");
    end(first);
}

/* Each key names the next one, in another partition. Each partition is locked once, and the write
 * before the script counts once. */
static void test_transaction_keeps_locks(void **state)
{
    struct client *c = start(17);
    client_expect(c, "MSET a b b c c d d 0", "+OK\r\n");
    rig_run(&rig, 100000);
    cost();
    client_expect(c,
                  "MULTI\r\nINCR {a}warm\r\n" //
                  EVAL("local k = KEYS[1] for i = 1, 3 do k = redis.call('GET', k) "
                       "if not k or k == '0' then return end end "
                       "return redis.call('INCR', k)") "1 a\r\nEXEC",
                  "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:2\r\n:1\r\n");
    rig_run(&rig, 100000);
    assert_int_equal(cost().steps, 4 + 1 + 1 + 3 + 1); /* LOCK, INTENT, COMMIT, RESOLVE, FORGET */
    end(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_chain_is_one_run),
        cmocka_unit_test(test_named_keyspace),
        cmocka_unit_test(test_pipeline_is_one_entry),
        cmocka_unit_test(test_pipeline_keeps_order),
        cmocka_unit_test(test_savepoints),
        cmocka_unit_test(test_large_value_beside_scripts),
        cmocka_unit_test(test_long_text_stays_behind),
        cmocka_unit_test(test_expired_row),
        cmocka_unit_test(test_cold_rows),
        cmocka_unit_test(test_plain_writes_are_held_back),
        cmocka_unit_test(test_lock_is_awaited_outside),
        cmocka_unit_test(test_holder_is_cold),
        cmocka_unit_test(test_scripts_go_before_the_next_lock),
        cmocka_unit_test(test_deposed_leader),
        cmocka_unit_test(test_full_disk),
        cmocka_unit_test(test_limited_user),
        cmocka_unit_test(test_leavers_share),
        cmocka_unit_test(test_transaction_keeps_locks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
