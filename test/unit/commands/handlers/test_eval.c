/* Scripts on a standalone node: cold rows, other shards, and limits. test/diff/scripts.txt compares
 * their other behavior with Redis. */
#include <stdio.h>

#include "command/atomic/eval.h"
#include "command/session_state.h"
#include "handlers/fake_fixture.h"
#include "route/run_limits.h"

static void work(void)
{
    for (unsigned round = 0; round < 3000 && client->state != SESSION_IDLE; round++) {
        for (unsigned i = 0; i < node->count; i++)
            fake_engine_work(node->shards[i].engine);
        fake_settle(client);
    }
}

static void send_eval(const char *command, const char *text, const char *arguments)
{
    BUFFER_AUTO struct buffer sent = {0};
    buffer_printf(&sent, "*%u\r\n$%zu\r\n%s\r\n$%zu\r\n%s\r\n", arguments[1] == '\0' ? 3 : 4,
                  strlen(command), command, strlen(text), text);
    buffer_printf(&sent, "$1\r\n%c\r\n", arguments[0]);
    if (arguments[1] != '\0')
        buffer_printf(&sent, "$%zu\r\n%s\r\n", strlen(arguments) - 2, arguments + 2);
    buffer_clear(&client->out);
    fake_send(client, sent.data, sent.len);
    work();
}

/* arguments: "0", or "1 key". */
static void expect_eval(const char *text, const char *arguments, const char *reply)
{
    send_eval("EVAL", text, arguments);
    if (!slice_equal(buffer_slice(&client->out), slice_str(reply)))
        fail_msg("%s: got <%.*s>", text, (int)client->out.len, client->out.data);
}

static void all_cold(void)
{
    for (unsigned i = 0; i < node->count; i++)
        fake_engine_all_cold(node->shards[i].engine, node->node->keyspaces.next_id - 1);
}

static void test_undeclared_cold_keys(void **state)
{
    char line[64];
    for (unsigned i = 0; i < 1000; i++) {
        snprintf(line, sizeof(line), "SET k%u %u\r\n", i, i);
        fake_send(client, line, strlen(line));
        work();
    }
    all_cold();
    expect_eval("local s = redis.call('INCR','runs') "
                "for i = 0,999 do s = s + redis.call('GET','k'..i) end return s",
                "0", ":499501\r\n");
    fake_expect(client, "GET runs\r\n", "$1\r\n1\r\n");
}

static uint64_t cold_waits(void)
{
    uint64_t waits = 0;
    for (unsigned i = 0; i < node->count; i++)
        waits += node->node->metrics[i].cold_waits;
    return waits;
}

/* The first run has time for few keys, and each later one gets several times as far. */
static void test_long_script_reruns_rarely(void **state)
{
    expect_eval("for i = 1,2000 do redis.call('HSET','{k}'..i,'f',1) end", "1 k", "$-1\r\n");
    all_cold();
    uint64_t before = cold_waits();
    node->look_us = 50;
    expect_eval("local s = 0 for i = 1,2000 do s = s + redis.call('HLEN','{k}'..i) end return s",
                "1 k", ":2000\r\n");
    assert_in_range(cold_waits() - before, 2, 6);
}

/* Each value names the next key, so the script reruns once per key. */
static void test_chain_of_cold_keys(void **state)
{
    char line[64];
    for (unsigned i = 0; i < 200; i++) {
        snprintf(line, sizeof(line), "SET c%u c%u\r\n", i, i + 1);
        fake_send(client, line, strlen(line));
        work();
    }
    all_cold();
    expect_eval("local k, n = 'c0', 0 while true do local v = redis.call('GET',k) "
                "if not v then return {k, n} end k, n = v, n + 1 end",
                "0", "*2\r\n$4\r\nc200\r\n:200\r\n");
}

/* A cold key reads as absent until it is fetched. A run that saw this must have no effect. */
static void test_cold_is_not_absent(void **state)
{
    fake_expect(client, "SET guard held\r\nSET a 1\r\n", "+OK\r\n+OK\r\n");
    all_cold();
    expect_eval("if not redis.call('GET','guard') then redis.call('DEL','a') error('lost') end "
                "return redis.call('GET','a')",
                "0", "$1\r\n1\r\n");
    all_cold();
    expect_eval("return redis.call('SETNX',KEYS[1],'mine')", "1 guard", ":0\r\n");
    all_cold();
    buffer_clear(&client->out);
    fake_send(client, "MULTI\r\n", 7);
    send_eval("EVAL", "return redis.call('SETNX','guard','mine')", "0");
    send_eval("EVAL", "return redis.call('INCR',redis.call('GET','guard'))", "0");
    buffer_clear(&client->out);
    fake_send(client, "INCR a\r\nEXEC\r\n", 14);
    work();
    assert_true(
        slice_equal(buffer_slice(&client->out), slice_str("+QUEUED\r\n*3\r\n:0\r\n:1\r\n:2\r\n")));
}

#define SORTED(pattern) \
    "local k = redis.call('KEYS','" pattern "') table.sort(k) return table.concat(k,' ')"

static void test_keys(void **state)
{
    fake_expect(client, "SET a1 1\r\nSET a2 2\r\nSET a3 3\r\nSET b 4\r\nSET a4 5 PX 50\r\n",
                "+OK\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n");
    all_cold();
    expect_eval(SORTED("a*"), "0", "$11\r\na1 a2 a3 a4\r\n");
    fake_sleep(client, 100000);
    expect_eval("redis.call('DEL','a1') redis.call('SET','a9','x') redis.call('SET','a3','y') "
                "redis.call('SET','b9','z') redis.call('PEXPIRE','a3',0) " SORTED("a*"),
                "0", "$5\r\na2 a9\r\n");
    expect_eval("local r = redis.call('SCAN',0,'COUNT',1,'MATCH',KEYS[1]) "
                "return {r[1], #r[2], #redis.call('KEYS','*')}",
                "1 b*", "*3\r\n$1\r\n0\r\n:2\r\n:4\r\n");
    expect_eval("return redis.call('SCAN',0,'TYPE','hash')", "0", "*2\r\n$1\r\n0\r\n*0\r\n");
    send_eval("EVAL", "return redis.call('SCAN',7)", "0");
    assert_true(contains(buffer_slice(&client->out), "begins at 0"));
    expect_eval("redis.call('SELECT',1) return redis.call('KEYS','*')", "0", "*0\r\n");
    expect_eval("for i = 1,300 do redis.call('KEYS','k'..i) end return 1", "0", ":1\r\n");
    send_eval("EVAL", "for i = 1,9 do redis.call('KEYS',i..string.rep('k',2^20)) end", "0");
    assert_true(contains(buffer_slice(&client->out), "-ERR too many keys for a script"));
    send_eval("EVAL", "for i = 1,9 do redis.call('SCAN',0,'MATCH',i..string.rep('k',2^20)) end",
              "0");
    assert_true(contains(buffer_slice(&client->out), "-ERR too many keys for a script"));
    fake_expect(client, "MULTI\r\n", "+OK\r\n");
    send_eval("EVAL", "return redis.call('KEYS','*')", "0");
    assert_true(contains(ask(client, "EXEC"), "not available in scripts inside MULTI"));
}

/* KEYS reflects writes and deletes that happen while a shard is still scanning. */
static void test_keys_written_meanwhile(void **state)
{
    static const char eval[] = "EVAL \"return #redis.call('KEYS','k*')\" 0\r\n";
    struct engine *slow = node->shards[2].engine;
    struct fake_client *other = fake_connect(node, 0);
    char line[32];
    for (unsigned i = 0; i < 30; i++) {
        snprintf(line, sizeof(line), "SET k%u v", i);
        ask(other, line);
    }
    slow->defer_scans = true;
    buffer_clear(&client->out);
    fake_send(client, eval, sizeof(eval) - 1);
    for (unsigned i = 0; i < 50 && slow->scan == NULL; i++)
        fake_settle(client);
    assert_non_null(slow->scan);
    for (unsigned i = 0; i < 60; i++) {
        snprintf(line, sizeof(line), i < 10 ? "DEL k%u" : "SET k%u v", i);
        ask(other, line);
    }
    work();
    assert_true(slice_equal(buffer_slice(&client->out), slice_str(":50\r\n")));
    /* No write listener remains, even if the client disconnects before the scan ends. */
    buffer_clear(&client->out);
    fake_send(client, eval, sizeof(eval) - 1);
    fake_settle(client);
    fake_disconnect(client);
    client = other;
    for (unsigned i = 0; i < 20; i++) {
        ask(client, "PING");
        fake_engine_work(slow);
    }
    ask(client, "PING");
    for (unsigned i = 0; i < node->count; i++)
        assert_null(node_shard(node->node, i)->watchers);
}

/* A node's KEYS results share a memory limit. Those beyond it fail, and the others are complete. */
static void test_keys_of_many_patterns(void **state)
{
    enum { KEYS = 80, NAME_BYTES = 600 };        /* 64 patterns match 3 MB */
    const uint64_t others = UINT64_C(255) << 20; /* held by other scripts; a MiB is left */
    static char line[NAME_BYTES + 16];
    for (unsigned i = 0; i < KEYS; i++) {
        memset(line, 'w', sizeof(line));
        int len = snprintf(line, sizeof(line), "SET w%u", i);
        line[len] = 'w';
        memcpy(line + 4 + NAME_BYTES, " v\r\n", 4);
        fake_send(client, line, 4 + NAME_BYTES + 4);
    }
    work();
    node->node->key_list_bytes = others;
    for (unsigned round = 0; round < 2; round++) {
        send_eval("EVAL", "return #redis.call('KEYS','w*')", "0");
        assert_true(slice_equal(buffer_slice(&client->out), slice_str(":80\r\n")));
        send_eval("EVAL",
                  "for i = 1,64 do local r = redis.pcall('KEYS','w'..string.rep('?',i)..'*') "
                  "if #r ~= 80 and #r ~= 0 then return #r end end",
                  "0");
        if (!contains(buffer_slice(&client->out), "-ERR too many keys for a script"))
            fail_msg("<%.*s>", (int)client->out.len, client->out.data);
        assert_int_equal(node->node->key_list_bytes, others);
    }
}

/* A script cached through one shard is available on all shards. */
static void test_texts_of_all_shards(void **state)
{
    static const char sha1[] = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"; /* return 1 */
    struct fake_client *first = client;
    expect_eval("return 1", "0", ":1\r\n");
    for (unsigned i = 0; i < node->count; i++) {
        client = fake_connect(node, i);
        send_eval("EVALSHA", sha1, "0");
        assert_true(slice_equal(buffer_slice(&client->out), slice_str(":1\r\n")));
        buffer_clear(&client->out);
        fake_send(client, "SCRIPT FLUSH\r\n", i + 1 == node->count ? 14 : 0);
        work();
        fake_disconnect(client);
    }
    client = first;
    send_eval("EVALSHA", sha1, "0");
    assert_true(contains(buffer_slice(&client->out), "-NOSCRIPT"));
}

static uint64_t holds(void)
{
    uint64_t sum = 0;
    for (unsigned i = 0; i < node->count; i++)
        sum += node->node->metrics[i].shard_holds;
    return sum;
}

/* A script runs on its keys' shard, and stops other shards only if it accesses their keys. */
static void test_at_the_keys_shard(void **state)
{
    static const char other[] = "return redis.call('INCR',KEYS[1]) + redis.call('INCR','other')";
    char key[8], reply[16];
    expect_eval("return redis.call('INCR',KEYS[1])", "1 k0", ":1\r\n");
    for (int i = 1; i < 60; i++) {
        snprintf(key, sizeof(key), "1 k%d", i);
        expect_eval("return redis.call('INCR',KEYS[1])", key, ":1\r\n");
    }
    assert_int_equal(holds(), 0);
    for (int i = 0; i < 60; i++) {
        snprintf(key, sizeof(key), "1 k%d", i);
        snprintf(reply, sizeof(reply), ":%d\r\n", i + 3);
        expect_eval(other, key, reply);
    }
    assert_true((holds() > 0) == (node->count > 1));
}

static void test_limits_leave_nothing(void **state)
{
    node->look_us = 1000;
    send_eval("EVAL", "redis.call('SET','a','1') while true do end", "0");
    assert_true(contains(buffer_slice(&client->out), "script-time-max"));
    assert_true(contains(ask(client, "INFO torc"), "script_timeouts:1\r\n"));
    node->look_us = 0;
    send_eval("EVAL", "redis.call('SET','a','1') local t = {} for i = 1,1e9 do t[i] = {i} end",
              "0");
    assert_true(contains(buffer_slice(&client->out), "script-memory-max"));
    fake_expect(client, "EXISTS a\r\n", ":0\r\n");
}

/* The message is published once, although the script reruns for each cold key. */
static void test_publish(void **state)
{
    struct fake_client *reader = fake_connect(node, 0), *writer = client;
    fake_expect(reader, "SUBSCRIBE ch\r\n", "*3\r\n$9\r\nsubscribe\r\n$2\r\nch\r\n:1\r\n");
    fake_expect(client, "SET a b\r\nSET b c\r\n", "+OK\r\n+OK\r\n");
    all_cold();
    expect_eval(
        "local n = redis.call('PUBLISH','ch','m') redis.call('GET',redis.call('GET','a') or "
        "'a') return n",
        "0", ":1\r\n");
    buffer_clear(&reader->out);
    for (unsigned i = 0; i < 50; i++)
        fake_settle(reader);
    assert_true(slice_equal(buffer_slice(&reader->out),
                            slice_str("*3\r\n$7\r\nmessage\r\n$2\r\nch\r\n$1\r\nm\r\n")));
    send_eval("EVAL", "redis.call('PUBLISH','ch','x') error('end')", "0");
    assert_true(client == writer && client->out.data[0] == '-');
    fake_disconnect(reader);
}

static void test_too_much_written(void **state)
{
    expect_eval("local v = string.rep('x',1048576) "
                "for i = 1,300 do redis.call('SET','v'..i,v) end",
                "0", "-ERR the script writes more than 256 MiB at once\r\n");
    fake_expect(client, "EXISTS v1 v2 v300\r\n", ":0\r\n");
}

static void test_full_disk(void **state)
{
    fake_expect(client, "SET a 1\r\n", "+OK\r\n");
    node->full = true;
    send_eval("EVAL", "return redis.call('SET','a','2')", "0");
    assert_true(contains(buffer_slice(&client->out), "-DISKFULL"));
    expect_eval("return redis.call('GET','a')", "0", "$1\r\n1\r\n");
    node->full = false;
}

static void test_cache_of_texts(void **state)
{
    fake_expect(client, "CONFIG SET script-cache-bytes 1mb\r\n", "+OK\r\n");
    static char text[200100];
    for (unsigned i = 0; i < 12; i++) {
        snprintf(text, sizeof(text), "return %u --%0200000u", i, 0);
        send_eval("EVAL", text, "0");
        assert_true(client->out.data[0] == ':');
    }
    struct slice info = ask(client, "INFO memory");
    assert_true(contains(info, "number_of_cached_scripts:"));
    assert_false(contains(info, "number_of_cached_scripts:0\r\n"));
    assert_false(contains(info, "number_of_cached_scripts:12\r\n"));
    /* SCRIPT LOAD evicts scripts cached by EVAL. Loaded scripts stay, so it finally fails. */
    unsigned loaded = 0;
    for (bool refused = false; !refused; loaded += !refused) {
        BUFFER_AUTO struct buffer sent = {0};
        snprintf(text, sizeof(text), "return %u --%0200000u", loaded, 1);
        buffer_printf(&sent, "*3\r\n$6\r\nSCRIPT\r\n$4\r\nLOAD\r\n$%zu\r\n%s\r\n", strlen(text),
                      text);
        buffer_clear(&client->out);
        fake_send(client, sent.data, sent.len);
        work();
        refused = contains(buffer_slice(&client->out),
                           "-ERR the scripts that were loaded fill script-cache-bytes");
        assert_true(refused || contains(buffer_slice(&client->out), "$40\r\n"));
        assert_true(loaded <= 5); /* 200 KB each, in a 1 MiB cache */
    }
    assert_true(loaded > 0);
}

/* The CONFIG SET lowers the time limit, as if the real run were slower than the dry run. */
static void test_rehearsed_script_may_be_slower(void **state)
{
    char script[80], exec[200];
    unsigned steps = 1000;
    node->look_us = 100;
    fake_expect(client, "CONFIG SET script-time-max 20\r\n", "+OK\r\n");
    do
        snprintf(script, sizeof(script), "EVAL \"for i = 1,%u do end return 7\" 0", steps *= 2);
    while (!contains(ask(client, script), "script-time-max"));
    fake_expect(client, "CONFIG SET script-time-max 1000\r\n", "+OK\r\n");
    snprintf(exec, sizeof(exec), "MULTI\r\nCONFIG SET script-time-max 20\r\n%s\r\nEXEC", script);
    assert_true(contains(ask(client, exec), "*2\r\n+OK\r\n:7\r\n"));
    assert_true(contains(ask(client, script), "script-time-max"));
}

/* In a cluster, the next script is delayed only if a turn's scripts took long. */
static void test_pause(void **state)
{
    struct front *f = client->session->front;
    node->look_us = 10;
    expect_eval("for i = 1,1e5 do end return 1", "0", ":1\r\n");
    assert_false(eval_rests(f));
    fake_expect(client, "CONFIG SET script-time-max 100\r\n", "+OK\r\n");
    send_eval("EVAL", "while true do end", "0");
    assert_true(contains(buffer_slice(&client->out), "script-time-max"));
    assert_true(eval_rests(f));
    uint64_t wait_us = eval_wake_us(f, 0) - front_now_us(f);
    assert_in_range(wait_us, 15000, 25000);
    fake_sleep(client, wait_us);
    fake_expect(client, "PING\r\n", "+PONG\r\n"); /* in a later turn */
    assert_false(eval_rests(f));

    /* A run within its limit causes a short rest, which holds back no reads. */
    fake_expect(client, "CONFIG SET script-time-max 5000\r\n", "+OK\r\n");
    eval_count_ns(f, 4000000000);
    assert_in_range(eval_wake_us(f, 0) - front_now_us(f), 99000, 101000);
    assert_true(eval_wake_us(f, 1) < eval_wake_us(f, 0));
    fake_sleep(client, 1000);
    fake_expect(client, "PING\r\n", "+PONG\r\n");
    assert_true(eval_rests(f) && !eval_read_waits(f));
    eval_count_read_ns(f, 24000000);
    assert_true(eval_read_waits(f));
    fake_sleep(client, 5000);
    fake_expect(client, "PING\r\n", "+PONG\r\n");
    assert_true(eval_rests(f) && !eval_read_waits(f));
    eval_count_read_ns(f, 5000000000);
    fake_sleep(client, 1000000);
    fake_expect(client, "PING\r\n", "+PONG\r\n");
    assert_true(eval_rests(f) && eval_read_waits(f));
}

/* An EXEC has a script of 3 s, and then commands of 1 ms, which do not time themselves. */
static void test_short_commands_share_the_limit(void **state)
{
    struct front *f = client->session->front;
    struct run_clock clock = run_clock_make(f, false);
    char error[REFUSAL_EXEC_BYTES];
    uint64_t spent_ns = 3000000000;
    node->look_us = 0;
    do {
        fake_sleep(client, 1000);
        run_clock_spend(&clock, &spent_ns);
    } while (!run_exec_aborts(&(struct refusal){0}, &clock, 0, error));
    assert_in_range(clock.commands, 2000, 2050);
    assert_in_range(spent_ns, 4950000000, 5050000000);
}

#define BOTH(test)                                          \
    cmocka_unit_test_setup_teardown(test, setup, teardown), \
        cmocka_unit_test_setup_teardown(test, setup_sharded, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        BOTH(test_rehearsed_script_may_be_slower),
        BOTH(test_undeclared_cold_keys),
        BOTH(test_long_script_reruns_rarely),
        BOTH(test_chain_of_cold_keys),
        BOTH(test_cold_is_not_absent),
        BOTH(test_keys),
        cmocka_unit_test_setup_teardown(test_keys_written_meanwhile, setup_sharded, teardown),
        cmocka_unit_test_setup_teardown(test_keys_of_many_patterns, setup_sharded, teardown),
        BOTH(test_texts_of_all_shards),
        BOTH(test_at_the_keys_shard),
        BOTH(test_limits_leave_nothing),
        BOTH(test_too_much_written),
        BOTH(test_publish),
        BOTH(test_full_disk),
        BOTH(test_cache_of_texts),
        cmocka_unit_test_setup_teardown(test_pause, setup, teardown),
        cmocka_unit_test_setup_teardown(test_short_commands_share_the_limit, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
