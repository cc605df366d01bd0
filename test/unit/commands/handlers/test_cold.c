/* Runs every command with all rows cold (on disk only). Replies and rows must match those of a node
 * with everything in memory. Each command runs by itself, in MULTI, and with others in one
 * transaction. */
#include <stdio.h>

#include "catalog/command.h"
#include "handlers/fake_fixture.h"

#define ARGS_MAX 16

/* At least one sample for each command with keys. D stands for the DUMP payload of `b`. */
static const char *const samples[] = {
    "GET a",
    "GET none",
    "SET a 9",
    "SET a 9 NX",
    "SET none 9 XX",
    "SET a 9 GET KEEPTTL",
    "SETNX a 9",
    "SETNX none 9",
    "SETEX a 9 9",
    "PSETEX a 9000 9",
    "GETSET a 9",
    "GETSET none 9",
    "GETDEL a",
    "DELIFEQ a other",
    "DELEX a IFEQ other",
    "SET a new IFEQ other GET",
    "MSETEX 2 a 1 b 2 XX KEEPTTL",
    "GETEX a PERSIST",
    "GETEX a EX 100",
    "MGET a none b c",
    "MSET a 1 none 2",
    "MSETNX none 1 b 2",
    "MSETNX none 1 none2 2",
    "APPEND b xyz",
    "STRLEN b",
    "GETRANGE b 1 2",
    "SUBSTR b 1 2",
    "SETRANGE b 2 XX",
    "INCR a",
    "INCR none",
    "DECR a",
    "INCRBY a 7",
    "DECRBY a 7",
    "INCRBYFLOAT a 1.5",
    "LCS b c",
    "SETBIT b 3 1",
    "GETBIT b 3",
    "BITCOUNT b",
    "BITPOS b 1",
    "BITOP XOR d b c",
    "BITOP NOT none b",
    "BITFIELD b INCRBY u8 0 1 GET u4 4",
    "BITFIELD_RO b GET u8 0",
    "DEL a none b",
    "UNLINK b",
    "EXISTS a none b a",
    "TYPE b",
    "TYPE none",
    "TOUCH a none",
    "EXPIRE a 100",
    "EXPIRE a 100 GT",
    "PEXPIRE b 100000 NX",
    "EXPIREAT b 1800000000",
    "PEXPIREAT b 1800000000000",
    "TTL a",
    "PTTL b",
    "EXPIRETIME a",
    "PEXPIRETIME a",
    "PERSIST a",
    "RENAME b c",
    "RENAME none c",
    "RENAMENX b c",
    "RENAMENX b none",
    "COPY b none",
    "COPY b c",
    "COPY b c DB 1",
    "COPY b c DB 1 REPLACE",
    "MOVE b 1",
    "MOVE c 1",
    "DUMP b",
    "RESTORE none 0 D",
    "RESTORE b 0 D REPLACE",
    "RESTOREROWS l2 t HEAD H 0",
    "RESTOREROWS l2 t NODES 1 N",
    "ETCD INIT e",
    "ETCD GET e k",
    "ETCD RANGE e a z",
    "ETCD READ e RANGE \n\1k",
    "ETCD WRITE e PUT \n\1k\22\1w",
    "ETCD FREE e DELETE \n\1k",
    "ETCD EVENTS e 2 0",
    "ETCD DUE e 0",
    "ETCD UPKEEP e 0",
    "OBJECT ENCODING b",
    "OBJECT FREQ b",
    "OBJECT IDLETIME b",
    "OBJECT REFCOUNT b",
    "MEMORY USAGE b",
    "PUT b 1",
    "READ b",
    "DELETE b none",
    "BATCHPUT b 1 c 2",
    "CAS b bbb new",
    "CAS b other new",
    "EVAL E 1 b none",
    "EVAL E 2 none b",
    "EVAL_RO R 1 b",
    "EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 1 b",
    "FCALL none 1 b",
    "FCALL_RO none 1 b",
    "EVALSHA_RO e0e1f9fabfc9d4800c877a703b823ac0578ff8db 1 b",
    "HSET h f9 9 f1 x",
    "HMSET h f2 y",
    "HSETNX h f1 z",
    "HGET h f3",
    "HMGET h f1 f8 none",
    "HDEL h f4",
    "HLEN h",
    "HSTRLEN h f5",
    "HEXISTS h f6",
    "HINCRBY h f7 1",
    "HINCRBYFLOAT h f8 1.5",
    "HKEYS h",
    "HVALS h",
    "HGETALL h",
    "HRANDFIELD h 3",
    "HSCAN h 0 COUNT 4",
    "HEXPIRE h 900 FIELDS 1 f1",
    "HPEXPIRE h 900000 FIELDS 1 f2",
    "HEXPIREAT h 4000000000 FIELDS 1 f3",
    "HPEXPIREAT h 1 FIELDS 1 f4",
    "HTTL h FIELDS 2 f5 f8",
    "HPTTL h FIELDS 2 f5 f8",
    "HEXPIRETIME h FIELDS 2 f5 f8",
    "HPEXPIRETIME h FIELDS 2 f5 f8",
    "HPERSIST h FIELDS 2 f5 f8",
    "HGETDEL h FIELDS 2 f5 f8",
    "HGETEX h EX 900 FIELDS 1 f6",
    "HSETEX h FXX EX 900 FIELDS 1 f7 x",
    "HPURGE h 1",
    "BLPOP none3 l 0",
    "BRPOP l 0",
    "BLMPOP 0 2 none3 l LEFT",
    "BLMOVE l l2 LEFT RIGHT 0",
    "BRPOPLPUSH l l2 0",
    "LPUSH l x",
    "RPUSH l y",
    "LPUSHX l x",
    "RPUSHX l y",
    "LPOP l 2",
    "RPOP l",
    "LMPOP 2 none3 l RIGHT",
    "LMOVE l l2 LEFT LEFT",
    "RPOPLPUSH l l",
    "LLEN l",
    "LINDEX l 3",
    "LSET l 2 x",
    "LINSERT l AFTER element-07 x",
    "LRANGE l 0 -1",
    "LPOS l element-07",
    "LREM l 0 x",
    "LTRIM l 1 -2",
    "COPY l l3",
    "RENAME l2 l4",
    "SADD s x",
    "SREM s member-02",
    "SMOVE s s2 member-03",
    "SCARD s",
    "SISMEMBER s member-04",
    "SMISMEMBER s member-05 y",
    "SMEMBERS s",
    "SRANDMEMBER s -3",
    "SSCAN s 0",
    "SINTER s s2",
    "SINTERCARD 2 s s2",
    "SINTERSTORE s3 s s2",
    "SUNION s s2",
    "SUNIONSTORE s2 s s2",
    "SDIFF s2 s",
    "SDIFFSTORE s3 s2 s",
    "SPOP s 2",
    "EVAL P 0",
    "BZPOPMIN z 0",
    "BZPOPMAX z 0",
    "BZMPOP 0 1 z MIN",
    "ZADD z 5 x",
    "ZINCRBY z 3 member-05",
    "ZREM z member-06",
    "ZCARD z",
    "ZSCORE z member-07",
    "ZMSCORE z member-07 y",
    "ZRANK z member-07",
    "ZREVRANK z member-07",
    "ZCOUNT z 2 8",
    "ZLEXCOUNT z - +",
    "ZRANGE z 0 -1",
    "ZRANGESTORE z2 z 0 -2",
    "ZREVRANGE z 1 4",
    "ZRANGEBYSCORE z 3 9",
    "ZREVRANGEBYSCORE z 9 3",
    "ZRANGEBYLEX z - +",
    "ZREVRANGEBYLEX z + -",
    "ZRANDMEMBER z 2",
    "ZSCAN z 0",
    "ZINTER 2 z s",
    "ZINTERCARD 2 z s",
    "ZINTERSTORE z2 2 z s",
    "ZUNION 2 z s",
    "ZUNIONSTORE z2 2 z s",
    "ZDIFF 2 z s2",
    "ZDIFFSTORE z2 2 z s2",
    "ZPOPMIN z",
    "ZPOPMAX z",
    "ZMPOP 1 z MAX",
    "ZREMRANGEBYRANK z 0 1",
    "ZREMRANGEBYSCORE z 7 8",
    "ZREMRANGEBYLEX z - +",
    "XADD x 9-1 f v",
    "XLEN x",
    "XRANGE x - +",
    "XREVRANGE x + - COUNT 2",
    "XREAD STREAMS x 2-1",
    "XREADGROUP GROUP g w STREAMS x >",
    "XPENDING x g - + 9",
    "XCLAIM x g w2 0 1-1",
    "XAUTOCLAIM x g w3 0 0",
    "XACK x g 2-1",
    "XINFO STREAM x",
    "XINFO GROUPS x",
    "XINFO CONSUMERS x g",
    "XGROUP CREATE x g2 0",
    "XGROUP SETID x g 0",
    "XGROUP CREATECONSUMER x g w4",
    "XGROUP DELCONSUMER x g w",
    "XGROUP DESTROY x g",
    "XDEL x 3-1",
    "XDELEX x ACKED IDS 1 2-1",
    "XACKDEL x g DELREF IDS 1 1-1",
    "XTRIM x MAXLEN 2",
    "XSETID x 20-1",
    "GEOADD s4 1 2 p",
    "GEOPOS z member-01",
    "GEODIST z member-01 member-09",
    "GEOHASH z member-01",
    "GEOSEARCH z FROMMEMBER member-01 BYRADIUS 9 km",
    "GEOSEARCHSTORE z2 z FROMMEMBER member-01 BYRADIUS 9 km",
    "GEORADIUS z -179 -85 900 km",
    "GEORADIUS_RO z -179 -85 900 km",
    "GEORADIUSBYMEMBER z member-01 9 km",
    "GEORADIUSBYMEMBER_RO z member-01 9 km",
    "PFADD hll a",
    "PFCOUNT hll b",
    "PFMERGE hll2 hll",
    "SORT l ALPHA STORE l2",
    "SORT_RO s ALPHA",
};

/* Scripts that the samples refer to by a letter. In `writes`, the last two keys are undeclared. */
static const char writes[] = "redis.call('APPEND',KEYS[1],'x') "
                             "return {redis.call('GET',KEYS[1]),redis.call('SETNX','none2',1),"
                             "redis.call('INCR','a')}";
static const char reads[] = "return {redis.call('GET',KEYS[1]),redis.call('STRLEN','c')}";
static const char pops[] = "return {redis.call('SPOP','s'),redis.call('SPOP','s')}";
/* Trees of a few tiny nodes. */
static const char fills[] =
    "for i = 1, 12 do local n = string.format('%02d', i) "
    "redis.call('HSET', 'h', 'f' .. i, 1000000 + i) "
    "redis.call('RPUSH', 'l', 'element-' .. n) "
    "redis.call('RPUSH', 'l2', 'element-' .. n) "
    "redis.call('SADD', 's', 'member-' .. n) "
    "redis.call('SADD', 's2', 'member-' .. i) "
    "redis.call('ZADD', 'z', i, 'member-' .. n) end "
    "for i = 1, 6 do redis.pcall('XADD', 'x', i .. '-1', 'field', 'value') end "
    "redis.pcall('XGROUP', 'CREATE', 'x', 'g', 0) "
    "redis.pcall('XREADGROUP', 'GROUP', 'g', 'w', 'COUNT', 3, 'STREAMS', 'x', '>') "
    "return redis.status_reply('OK')";

static struct buffer dumped;

static void send_line(struct buffer *out, const char *line)
{
    char text[160], *rest = NULL;
    struct slice argv[ARGS_MAX];
    int argc = 0;
    snprintf(text, sizeof(text), "%s", line);
    for (char *word = strtok_r(text, " ", &rest); word != NULL; word = strtok_r(NULL, " ", &rest))
        argv[argc++] = strcmp(word, "D") == 0   ? buffer_slice(&dumped)
                       : strcmp(word, "E") == 0 ? slice_str(writes)
                       : strcmp(word, "R") == 0 ? slice_str(reads)
                       : strcmp(word, "P") == 0 ? slice_str(pops)
                       : strcmp(word, "F") == 0 ? slice_str(fills)
                       : strcmp(word, "H") == 0 ? slice_make("\3\1\0\0\0\1a", 7) /* a list */
                       : strcmp(word, "N") == 0 ? slice_make("\0\0\0\1a", 5)     /* a leaf */
                                                : slice_str(word);
    buffer_printf(out, "*%d\r\n", argc);
    for (int i = 0; i < argc; i++) {
        buffer_printf(out, "$%zu\r\n", argv[i].len);
        buffer_append_slice(out, argv[i]);
        buffer_append_str(out, "\r\n");
    }
}

/* Sends the commands, serves disk fetches until the client is idle, and returns the reply. */
static struct slice reply_to(const struct buffer *sent)
{
    buffer_clear(&client->out);
    fake_send(client, sent->data, sent->len);
    for (unsigned round = 0; round < 10000 && (round == 0 || client->state != SESSION_IDLE);
         round++) {
        for (unsigned i = 0; i < node->count; i++)
            fake_engine_work(node->shards[i].engine);
        fake_sleep(client, 0); /* runs due timers */
    }
    assert_int_equal(client->state, SESSION_IDLE);
    return buffer_slice(&client->out);
}

static struct slice reply_to_line(const char *line)
{
    BUFFER_AUTO struct buffer sent = {0};
    send_line(&sent, line);
    return reply_to(&sent);
}

static void begin(bool cold)
{
    static const char *const rows[] = {
        "SELECT 1",  "FLUSHALL",      "SET c other",
        "SELECT 0",  "SET a 5 EX 50", "SET b bbb",
        "SET c cbc", "SET d 1",       "CONFIG SET debug-tiny-nodes yes",
        "EVAL F 0"};
    for (unsigned i = 0; i < node->count; i++) {
        map_free(node->shards[i].engine->touched);
        node->shards[i].engine->touched = NULL;
        node->shards[i].shard->prng = prng_make(i); /* reruns must draw the same numbers */
    }
    for (unsigned i = 0; i < sizeof(rows) / sizeof(rows[0]); i++)
        assert_true(reply_to_line(rows[i]).data[0] == '+');
    assert_true(reply_to_line("ETCD INIT e").data[0] == ':');
    assert_true(reply_to_line("ETCD WRITE e PUT \n\1k\22\1v").data[0] == '*');
    for (unsigned i = 0; cold && i < node->count; i++)
        fake_engine_all_cold(node->shards[i].engine, node->node->keyspaces.next_id - 1);
}

/* Runs the commands, and writes their replies and the resulting state of all keys to `out`. */
static void run(const char *const *lines, unsigned count, bool multi, bool cold, struct buffer *out)
{
    static const char *const look[] = {"MGET a b c d none none2",
                                       "PEXPIRETIME a",
                                       "PEXPIRETIME b",
                                       "PEXPIRETIME c",
                                       "HGETALL h",
                                       "LRANGE l 0 -1",
                                       "LRANGE l2 0 -1",
                                       "SMEMBERS s",
                                       "SMEMBERS s2",
                                       "ZRANGE z 0 -1",
                                       "ZRANGE z2 0 -1",
                                       "XRANGE x - +",
                                       "SELECT 1",
                                       "MGET a b c d none",
                                       "SELECT 0"};
    BUFFER_AUTO struct buffer sent = {0};
    begin(cold);
    if (multi)
        send_line(&sent, "MULTI");
    for (unsigned i = 0; i < count; i++)
        send_line(&sent, lines[i]);
    if (multi)
        send_line(&sent, "EXEC");
    buffer_append_slice(out, reply_to(&sent));
    for (unsigned i = 0; i < sizeof(look) / sizeof(look[0]); i++)
        buffer_append_slice(out, reply_to_line(look[i]));
}

static void compare(const char *const *lines, unsigned count, bool multi)
{
    BUFFER_AUTO struct buffer warm = {0}, cold = {0};
    run(lines, count, multi, false, &warm);
    run(lines, count, multi, true, &cold);
    if (!slice_equal(buffer_slice(&warm), buffer_slice(&cold)))
        fail_msg("%s%s: warm <%.*s> cold <%.*s>", lines[0], multi ? " in MULTI" : "", (int)warm.len,
                 warm.data, (int)cold.len, cold.data);
}

static void dump_b(void)
{
    begin(false);
    struct slice reply = reply_to_line("DUMP b");
    const uint8_t *from = (const uint8_t *)memchr(reply.data, '\n', reply.len) + 1;
    buffer_clear(&dumped);
    buffer_append(&dumped, from, (size_t)(reply.data + reply.len - 2 - from));
}

#define COUNT (sizeof(samples) / sizeof(samples[0]))

static void test_each(void **state)
{
    dump_b();
    for (unsigned i = 0; i < COUNT; i++) {
        compare(&samples[i], 1, false);
        compare(&samples[i], 1, true);
        compare((const char *const[]){"PING", samples[i]}, 2, true); /* forces a dry run */
    }
}

static struct shard_metrics totals(void)
{
    struct shard_metrics sum = {0};
    for (unsigned i = 0; i < node->count; i++) {
        sum.cold_waits += node->node->metrics[i].cold_waits;
        sum.keyspace_hits += node->node->metrics[i].keyspace_hits;
    }
    return sum;
}

/* Sends `count` commands at once, each with its own number between `before` and `after`. */
static void pipeline(const char *before, const char *after, unsigned count)
{
    BUFFER_AUTO struct buffer sent = {0};
    for (unsigned i = 0; i < count; i++)
        buffer_printf(&sent, "%s%u %s\r\n", before, i, after);
    assert_int_not_equal(reply_to(&sent).data[0], '-');
}

static void expect_waits(const char *before, const char *after, unsigned waits_max, unsigned hits)
{
    for (unsigned i = 0; i < node->count; i++) {
        map_free(node->shards[i].engine->touched);
        node->shards[i].engine->touched = NULL;
        fake_engine_all_cold(node->shards[i].engine, node->node->keyspaces.next_id - 1);
    }
    const struct shard_metrics first = totals();
    pipeline(before, after, 30);
    assert_in_range(totals().cold_waits - first.cold_waits, 1, waits_max);
    assert_int_equal(totals().keyspace_hits - first.keyspace_hits, hits);
}

/* The trees have two levels below their heads. */
static void test_pipeline_waits_together(void **state)
{
    pipeline("SET k", "v", 30);
    pipeline("HSET h f", "1000000000000000", 3000);
    pipeline("ZADD z 1 m", "", 1000);
    expect_waits("GET k", "", 2 * node->count - 1, 30);
    expect_waits("HGET h f", "", 3, 30);
    expect_waits("HINCRBY h f", "1", 3, 0);
    expect_waits("ZSCORE z m", "", 3, 30);
    assert_true(slice_equal(reply_to_line("HINCRBY h f29 0"), slice_str(":1000000000000001\r\n")));

    /* The first write's save is deferred when the last one has its dry run. */
    pipeline("HINCRBY h f29 1\r\nHLEN cold", "\r\nHINCRBY h f29 1", 1);
    assert_true(slice_equal(reply_to_line("HINCRBY h f29 0"), slice_str(":1000000000000003\r\n")));
}

static void test_all_in_one(void **state)
{
    dump_b();
    compare(samples, COUNT, false);
    const char *queued[COUNT]; /* ETCD would abort the transaction */
    unsigned count = 0;
    for (unsigned i = 0; i < COUNT; i++)
        if (strncmp(samples[i], "ETCD ", 5) != 0)
            queued[count++] = samples[i];
    compare(queued, count, true);
}

static uint64_t values_fetched(void)
{
    uint64_t sum = 0;
    for (unsigned i = 0; i < node->count; i++)
        sum += node->shards[i].engine->values_fetched;
    return sum;
}

static const char *const on_headers[] = {
    "DEL a none b", "UNLINK b c",  "EXISTS a b",      "TOUCH a b",      "TYPE b",
    "TTL a",        "PTTL a",      "EXPIRETIME a",    "STRLEN b",       "PEXPIRETIME a",
    "SETNX b 9",    "SET b 9 NX",  "SET a 9 KEEPTTL", "MSETNX b 1 c 2", "MSETEX 2 a 1 b 2 XX",
    "SET b 9",      "SETEX b 9 9", "MSET b 1 c 2",    "DELEX b"};

static void test_headers_suffice(void **state)
{
    for (unsigned i = 0; i < 2 * ARRAY_SIZE(on_headers); i++) {
        BUFFER_AUTO struct buffer sent = {0};
        bool multi = i % 2 == 1;
        begin(true);
        uint64_t before = values_fetched();
        if (multi) {
            send_line(&sent, "WATCH d");
            send_line(&sent, "MULTI");
        }
        send_line(&sent, on_headers[i / 2]);
        if (multi)
            send_line(&sent, "EXEC");
        struct slice replies = reply_to(&sent);
        assert_null(memmem(replies.data, replies.len, "-ERR", 4));
        if (values_fetched() != before)
            fail_msg("%s%s fetched a value", on_headers[i / 2], multi ? " in MULTI" : "");
    }
}

/* A key of which only the header is in memory is still cold to a command that reads its value. */
static void test_values_after_headers(void **state)
{
    static const char *const on_values[] = {
        "MGET a b c",       "APPEND b x",       "SET b 9 GET",      "RENAME b d", "EXPIRE b 9",
        "SET b 9 IFEQ bbb", "SET b 9 IFNE bbb", "DELEX b IFNE bbb", "EVAL E 1 b"};
    for (unsigned h = 0; h < ARRAY_SIZE(on_headers); h++) {
        for (unsigned v = 0; v < ARRAY_SIZE(on_values); v++) {
            const char *const lines[] = {on_headers[h], on_values[v], on_headers[h]};
            compare(lines, ARRAY_SIZE(lines), false);
            compare(lines, ARRAY_SIZE(lines), true);
        }
    }
}

/* Commands that change which keyspace later keys refer to. */
static void test_keyspaces_change(void **state)
{
    static const char *const lines[] = {
        "INCR a",      "SELECT 1",         "GET c", "APPEND c x", "SWAPDB 0 1",
        "GET c",       "COPY c none DB 0", "GET a", "FLUSHDB",    "GET c",
        "SETNX c new", "SELECT 0",         "GET c", "MOVE c 1",   "APPEND d y"};
    compare(lines, sizeof(lines) / sizeof(lines[0]), false);
    compare(lines, sizeof(lines) / sizeof(lines[0]), true);
}

/* Every command with keys must have a sample. */
static void test_samples_are_complete(void **state)
{
    for (unsigned i = 0; i < command_table_len; i++) {
        const struct command *cmd = &command_table[i];
        bool found = cmd->first == 0 || cmd->does == DO_watch || (cmd->flags & CMD_SIBLINGS);
        for (unsigned n = 0; n < COUNT && !found; n++) {
            char text[160], *rest = NULL;
            snprintf(text, sizeof(text), "%s", samples[n]);
            struct slice argv[2] = {slice_str(strtok_r(text, " ", &rest))};
            argv[1] = slice_str(strtok_r(NULL, " ", &rest));
            found = command_resolve(argv, 2) == cmd;
        }
        if (!found)
            fail_msg("%s has no sample", cmd->name);
    }
}

static int end(void **state)
{
    buffer_free(&dumped);
    return teardown(state);
}

#define BOTH(test)                                     \
    cmocka_unit_test_setup_teardown(test, setup, end), \
        cmocka_unit_test_setup_teardown(test, setup_sharded, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        BOTH(test_each),
        BOTH(test_pipeline_waits_together),
        BOTH(test_all_in_one),
        BOTH(test_headers_suffice),
        BOTH(test_values_after_headers),
        BOTH(test_keyspaces_change),
        cmocka_unit_test(test_samples_are_complete),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
