/* Scripts in a cluster, over whatever keys they use. test_lane.c counts their runs and entries. */
#include "catalog/command.h"
#include "reach_rig.h"

/* Sends `words`, separated by |, as a RESP command, and checks the reply. */
static void expect(struct client *c, const char *words, const char *reply)
{
    char text[1000], *rest = NULL, *argv[16];
    BUFFER_AUTO struct buffer sent = {0};
    int argc = 0;
    snprintf(text, sizeof(text), "%s", words);
    for (char *word = strtok_r(text, "|", &rest); word != NULL; word = strtok_r(NULL, "|", &rest))
        argv[argc++] = word;
    buffer_printf(&sent, "*%d\r\n", argc);
    for (int i = 0; i < argc; i++)
        buffer_printf(&sent, "$%zu\r\n%s\r\n", strlen(argv[i]), argv[i]);
    struct slice answer = client_ask(c, (const char *)sent.data, strlen(reply));
    if (!slice_equal(answer, slice_str(reply)))
        fail_msg("%s: got <%.*s>", words, (int)answer.len, answer.data);
}

static void test_any_node(void **state)
{
    rig_start(&rig, 2, 4, 3); /* the fourth has no groups */
    rig_leaders(&rig);
    for (unsigned i = 1; i <= 4; i++) {
        struct client *c = client_connect(&rig, i);
        client_expect(c, "MSET a 1 b 2 c 3 d 4", "+OK\r\n");
        expect(c, "EVAL|return 7|0", ":7\r\n");
        expect(c, "EVAL|return {redis.call('PING'),redis.call('PING','x')}|0",
               "*2\r\n+PONG\r\n$1\r\nx\r\n");
        expect(c, "EVAL|return {KEYS[1],redis.call('GET',KEYS[1])}|1|a",
               "*2\r\n$1\r\na\r\n$1\r\n1\r\n");
        expect(c, "EVAL|return redis.call('INCR',KEYS[1])|1|a", ":2\r\n");
        client_expect(c, "GET a", "$1\r\n2\r\n");
        /* Scripts across partitions, also with undeclared keys and with key names read from
         * values. */
        expect(c, "EVAL|return redis.call('INCRBY',KEYS[1],redis.call('GET',KEYS[2]))|2|a|b",
               ":4\r\n");
        expect(c,
               "EVAL|local s = 0 for _,k in ipairs({'a','b','c','d'}) do s = s + "
               "redis.call('INCR',k) end return s|0",
               ":17\r\n");
        client_expect(c, "SET next c", "+OK\r\n");
        expect(c, "EVAL|local k = redis.call('GET','next') redis.call('SET',k,'found') return k|0",
               "$1\r\nc\r\n");
        client_expect(c, "MGET a b c d", "*4\r\n$1\r\n5\r\n$1\r\n3\r\n$5\r\nfound\r\n$1\r\n5\r\n");
        /* Blind writes, and an error that keeps the script's earlier writes. */
        expect(c, "EVAL|redis.call('SET','x','1') redis.call('SET','y','2')|0", "$-1\r\n");
        expect(c, "EVAL|redis.call('SET',KEYS[1],'kept') error('end')|1|x",
               "-ERR user_script:1: end script: 75b7e7022b66ff7d58974939b4ced35fe3070618, on "
               "@user_script:1.\r\n");
        client_expect(c, "MGET x y", "*2\r\n$4\r\nkept\r\n$1\r\n2\r\n");
        expect(c,
               "EVAL|redis.call('SELECT',1) redis.call('SET','in1','v') return "
               "redis.call('GET','a')|0",
               "$-1\r\n");
        client_expect(c, "EXISTS in1\r\nSELECT 1\r\nGET in1\r\nSELECT 0",
                      ":0\r\n+OK\r\n$1\r\nv\r\n+OK\r\n");
        client_free(c);
    }
    rig_end(&rig);
}

static void test_texts(void **state)
{
    rig_start(&rig, 3, 3, 3);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 1);
    expect(c, "EVALSHA|e0e1f9fabfc9d4800c877a703b823ac0578ff8db|0",
           "-NOSCRIPT No matching script. Please use EVAL.\r\n");
    expect(c, "SCRIPT|LOAD|return 1", "$40\r\ne0e1f9fabfc9d4800c877a703b823ac0578ff8db\r\n");
    expect(c, "EVALSHA|e0e1f9fabfc9d4800c877a703b823ac0578ff8db|0", ":1\r\n");
    expect(c, "EVALSHA_RO|e0e1f9fabfc9d4800c877a703b823ac0578ff8db|1|k", ":1\r\n");
    expect(c, "EVAL_RO|return redis.pcall('SET','a','1')|0",
           "-ERR Write commands are not allowed from read-only scripts.\r\n");
    client_free(c);
    rig_end(&rig);
}

#define ONE        "return 1"
#define ONE_SHA1   "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"
#define TWO        "return 2"
#define TWO_SHA1   "7f923f79fe76194c868d7e1d0820de36700eb649"
#define NONE_SHA1  "0000000000000000000000000000000000000000"
#define LOADED(of) "$40\r\n" of "\r\n"
#define NOSCRIPT   "-NOSCRIPT No matching script. Please use EVAL.\r\n"

/* A script that any node has loaded is known to all nodes, until SCRIPT FLUSH. */
static void test_texts_anywhere(void **state)
{
    struct client *c[4];
    rig_start(&rig, 7, 4, 3); /* the fourth has no groups */
    rig_leaders(&rig);
    for (unsigned i = 0; i < 4; i++)
        c[i] = client_connect(&rig, i + 1);
    expect(c[0], "SCRIPT|LOAD|" ONE, LOADED(ONE_SHA1));
    expect(c[1], "EVAL|" TWO "|0", ":2\r\n");
    for (unsigned i = 0; i < 4; i++)
        expect(c[i], "SCRIPT|EXISTS|" ONE_SHA1 "|x|" TWO_SHA1 "|" NONE_SHA1,
               "*4\r\n:1\r\n:0\r\n:1\r\n:0\r\n");
    client_expect(c[2], "MULTI\r\nEVALSHA " TWO_SHA1 " 1 k\r\nEXEC",
                  "+OK\r\n+QUEUED\r\n*1\r\n:2\r\n");
    for (unsigned i = 0; i < 4; i++)
        client_expect(c[i],
                      "EVALSHA " ONE_SHA1 " 0\r\nEVALSHA " TWO_SHA1 " 1 k\r\nEVALSHA " NONE_SHA1
                      " 0\r\nPING",
                      ":1\r\n:2\r\n" NOSCRIPT "+PONG\r\n");
    expect(c[3], "SCRIPT|FLUSH", "+OK\r\n");
    for (unsigned i = 0; i < 4; i++)
        expect(c[i], "EVALSHA|" ONE_SHA1 "|0", NOSCRIPT);
    client_expect(c[0], "MULTI\r\nSCRIPT LOAD 'return 1'\r\nEXEC",
                  "+OK\r\n+QUEUED\r\n*1\r\n" LOADED(ONE_SHA1));
    expect(c[1], "EVALSHA|" ONE_SHA1 "|0", ":1\r\n");
    client_send(c[1], "EVALSHA " NONE_SHA1 " 0\r\n", 52); /* disconnects before the reply */
    rig_run(&rig, 10);
    for (unsigned i = 0; i < 4; i++)
        client_free(c[i]);
    rig_end(&rig);
}

static uint64_t took_ms(struct client *c, const char *words, const char *reply)
{
    uint64_t begin_us = world_now_us(rig.world);
    expect(c, words, reply);
    return (world_now_us(rig.world) - begin_us) / 1000;
}

/* Only the first SCRIPT LOAD waits for a hung member, for a second. That member gets the scripts
 * later. */
static void test_texts_and_a_hanging_member(void **state)
{
    rig_start(&rig, 8, 3, 3);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 1), *other = client_connect(&rig, 2);
    process_pause(rig.p[3], 20000000);
    uint64_t first_ms = took_ms(c, "SCRIPT|LOAD|" ONE, LOADED(ONE_SHA1));
    assert_in_range(first_ms, 900, 1500);
    assert_true(took_ms(c, "SCRIPT|LOAD|" TWO, LOADED(TWO_SHA1)) < 200);
    assert_true(took_ms(c, "EVALSHA|" NONE_SHA1 "|0", NOSCRIPT) < 200);
    assert_true(took_ms(other, "EVALSHA|" TWO_SHA1 "|0", ":2\r\n") < 200);
    process_resume(rig.p[3]);
    rig_run(&rig, 1000000);
    struct client *back = client_connect(&rig, 3);
    expect(back, "EVALSHA|" TWO_SHA1 "|0", ":2\r\n");
    client_free(c);
    client_free(other);
    client_free(back);
    rig_end(&rig);
}

static void test_transactions(void **state)
{
    rig_start(&rig, 4, 3, 3);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 2), *other = client_connect(&rig, 3);
    client_expect(c, "MULTI\r\nSET a 5", "+OK\r\n+QUEUED\r\n");
    expect(c, "EVAL|return redis.call('INCR','a') + redis.call('INCR','b')|0", "+QUEUED\r\n");
    client_expect(c, "GET b\r\nEXEC", "+QUEUED\r\n*3\r\n+OK\r\n:7\r\n$1\r\n1\r\n");
    client_expect(c, "WATCH a\r\nMULTI", "+OK\r\n+OK\r\n");
    expect(c, "EVAL|return redis.call('SET','b','lost')|0", "+QUEUED\r\n");
    expect(other, "EVAL|return redis.call('INCR',KEYS[1])|1|a", ":7\r\n");
    client_expect(c, "EXEC\r\nGET b", "*-1\r\n$1\r\n1\r\n");
    client_expect(c, "WATCH a\r\nMULTI", "+OK\r\n+OK\r\n");
    expect(c, "EVAL|return redis.call('GET','a')|0", "+QUEUED\r\n"); /* watched, and not declared */
    client_expect(c, "EXEC", "*1\r\n$1\r\n7\r\n");
    client_ask(c, "SESSION NEW", 11);
    for (unsigned i = 0; i < 2; i++) /* the repeated request is applied once */
        expect(c, "REQ|1|EVAL|return redis.call('INCR',KEYS[1]) + redis.call('INCR','free')|1|n",
               ":2\r\n");
    client_expect(c, "MGET n free", "*2\r\n$1\r\n1\r\n$1\r\n1\r\n");
    client_free(c);
    client_free(other);
    rig_end(&rig);
}

/* A script that computes with many undeclared keys needs few rounds. Each call of a script gets
 * different random numbers. */
static void test_undeclared(void **state)
{
    static const char fill[] = "EVAL|for i=1,1000 do redis.call('SET','u'..i,i) end|0";
    static const char sum[] =
        "EVAL|local s = 0 for i=1,1000 do s = s + redis.call('GET','u'..i) end return s|0";
    rig_start(&rig, 5, 3, 3);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 1);
    expect(c, fill, "$-1\r\n");
    for (unsigned i = 0; i < 10; i++)
        expect(c, sum, ":500500\r\n");
    BUFFER_AUTO struct buffer first = {0};
    static const char lucky[] = "EVAL \"return math.random(1000000000)\" 0";
    buffer_append_slice(&first, client_ask(c, lucky, sizeof(lucky) - 1));
    assert_false(slice_equal(buffer_slice(&first), client_ask(c, lucky, sizeof(lucky) - 1)));
    client_free(c);
    rig_end(&rig);
}

/* Each script writes a mebibyte, and so gets its own batch. With syncs of a second, twelve batches
 * take longer than cluster-timeout. All clients are still served, at any node. */
static void test_long_queue(void **state)
{
    enum { CLIENTS = 12 };
    struct client *c[CLIENTS];
    unsigned served = 0;
    rig.sync_mean_us = 1000000;
    rig_start(&rig, 10, 3, 3);
    rig_leaders(&rig);
    rig_run(&rig, 20000000);
    uint64_t begin_us = world_now_us(rig.world);
    for (unsigned i = 0; i < CLIENTS; i++) {
        static const char line[] = "EVAL \"redis.call('DEL', KEYS[1]) "
                                   "return redis.call('SETRANGE', KEYS[1], 2^20, 'x')\" 1 k\r\n";
        c[i] = client_connect(&rig, i % 3 + 1);
        client_send(c[i], line, sizeof(line) - 1);
    }
    for (unsigned n = 0; n < 600 && served < CLIENTS; n++) {
        rig_run(&rig, 100000);
        served = 0;
        for (unsigned i = 0; i < CLIENTS; i++)
            served += c[i]->out.len > 0;
    }
    uint64_t took_ms = (world_now_us(rig.world) - begin_us) / 1000;
    for (unsigned i = 0; i < CLIENTS; i++) {
        if (c[i]->out.len == 0 || c[i]->out.data[0] != ':')
            fail_msg("client %u got <%.*s>", i, (int)c[i]->out.len, (const char *)c[i]->out.data);
        client_free(c[i]);
    }
    print_message("%" PRIu64 " ms\n", took_ms);
    assert_true(took_ms > 8000);
    rig_end(&rig);
}

/* A script's effects, including TTLs and deletes, are stored correctly through any node. */
static void test_left_behind(void **state)
{
    rig_start(&rig, 9, 3, 3);
    rig_leaders(&rig);
    for (unsigned i = 1; i <= 3; i++) {
        struct client *c = client_connect(&rig, i);
        expect(c,
               "EVAL|redis.call('SET',KEYS[1],'v','PX',500) return redis.call('PTTL',KEYS[1])|1|a",
               ":500\r\n");
        client_expect(c, "GET a", "$1\r\nv\r\n");
        expect(c, "EVAL|redis.call('PERSIST',KEYS[1]) redis.call('APPEND',KEYS[1],'w')|1|a",
               "$-1\r\n");
        expect(c, "EVAL|redis.call('SET',KEYS[1],'v','PX',500)|1|b", "$-1\r\n");
        rig_run(&rig, 600000);
        expect(c, "EVAL|return {redis.call('PTTL',KEYS[1]),redis.call('GET',KEYS[1])}|1|a",
               "*2\r\n:-1\r\n$2\r\nvw\r\n");
        expect(c, "EVAL|return redis.call('EXISTS',KEYS[1])|1|b", ":0\r\n");
        expect(c, "EVAL|return redis.call('INCR',KEYS[1])|1|b", ":1\r\n");
        expect(c, "EVAL_RO|return redis.call('GET',KEYS[1])|1|b", "$1\r\n1\r\n");
        expect(c, "EVAL|return redis.call('DEL',KEYS[1],KEYS[1])|1|b", ":1\r\n");
        client_expect(c, "EXISTS b\r\nPTTL a", ":0\r\n:-1\r\n");
        expect(c, "EVAL|redis.call('SET',KEYS[1],'kept') return redis.error_reply('MINE')|1|b",
               "-ERR MINE\r\n");
        client_expect(c, "GET b\r\nDEL a b", "$4\r\nkept\r\n:2\r\n");
        client_free(c);
    }
    rig_end(&rig);
}

/* Many clients of all nodes increment one key, a third of the time by a plain INCR. A few scripts
 * first follow a chain of undeclared keys. */
static void test_hot_key(void **state)
{
    enum { CLIENTS = 60, SCRIPTS = 20 };
    static const char incr[] = "EVAL \"return redis.call('INCR',KEYS[1])\" 1 hot\r\n";
    static const char chain[] =
        "EVAL \"local k = 'c0' while true do local v = redis.call('GET',k) "
        "if not v then return redis.call('INCR',KEYS[1]) end k = v end\" 1 hot\r\n";
    static bool seen[CLIENTS * SCRIPTS + 1];
    struct client *c[CLIENTS];
    rig_start(&rig, 5, 3, 3);
    rig_leaders(&rig);
    for (unsigned i = 0; i < CLIENTS; i++)
        c[i] = client_connect(&rig, i % 3 + 1);
    client_expect(c[0], "MSET c0 c1 c1 c2 c2 c3 c3 c4 c4 c5 c5 c6", "+OK\r\n");
    uint64_t begin_us = world_now_us(rig.world);
    for (unsigned i = 0; i < CLIENTS; i++) {
        buffer_clear(&c[i]->out);
        for (unsigned n = 0; n < SCRIPTS; n++) {
            const char *text = n == 7 && i % 20 == 0 ? chain : n % 3 == 0 ? "INCR hot\r\n" : incr;
            client_send(c[i], text, strlen(text));
        }
    }
    unsigned got = 0;
    for (unsigned round = 0; round < 20000 && got < CLIENTS * SCRIPTS; round++) {
        rig_run(&rig, 1000);
        got = 0;
        for (unsigned i = 0; i < CLIENTS; i++)
            for (size_t at = 0; at < c[i]->out.len; at++)
                got += c[i]->out.data[at] == '\n';
    }
    uint64_t took_ms = (world_now_us(rig.world) - begin_us) / 1000;
    print_message("%u scripts in %" PRIu64 " ms\n", got, took_ms);
    for (unsigned i = 0; i < CLIENTS; i++) {
        buffer_append_u8(&c[i]->out, 0);
        const char *at = (const char *)c[i]->out.data;
        for (unsigned n = 0; n < SCRIPTS; n++, at = strchr(at, '\n') + 1) {
            unsigned long value = *at == ':' ? strtoul(at + 1, NULL, 10) : 0;
            if (value == 0 || value > CLIENTS * SCRIPTS || seen[value])
                fail_msg("client %u: <%.100s>", i, at);
            seen[value] = true;
        }
        client_free(c[i]);
    }
    assert_true(took_ms < 1500);
    rig_end(&rig);
}

/* Each client of a batch gets the reply of its own script. */
static void test_texts_of_one_batch(void **state)
{
    struct client *c[10];
    rig_start(&rig, 6, 3, 3);
    rig_leaders(&rig);
    for (unsigned i = 0; i < 10; i++) {
        char line[128];
        c[i] = client_connect(&rig, 1);
        snprintf(line, sizeof(line), "EVAL \"return redis.call('INCR',KEYS[1]) * 0 + %u\" 1 n\r\n",
                 i);
        buffer_clear(&c[i]->out);
        client_send(c[i], line, strlen(line));
    }
    rig_run(&rig, 3000000);
    for (unsigned i = 0; i < 10; i++) {
        char want[16];
        snprintf(want, sizeof(want), ":%u\r\n", i);
        assert_true(slice_equal(buffer_slice(&c[i]->out), slice_str(want)));
    }
    client_expect(c[0], "GET n", "$2\r\n10\r\n");
    for (unsigned i = 0; i < 10; i++)
        client_free(c[i]);
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_any_node),       cmocka_unit_test(test_texts),
        cmocka_unit_test(test_transactions),   cmocka_unit_test(test_undeclared),
        cmocka_unit_test(test_hot_key),        cmocka_unit_test(test_texts_of_one_batch),
        cmocka_unit_test(test_long_queue),     cmocka_unit_test(test_left_behind),
        cmocka_unit_test(test_texts_anywhere), cmocka_unit_test(test_texts_and_a_hanging_member),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
