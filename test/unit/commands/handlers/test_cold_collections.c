/* Every command of hashes, lists, sets and sorted sets, and most of streams, on trees whose rows
 * are all on disk. The reply and the keys afterwards are those of a node that has all in memory.
 * The command waits for the disk about once for each level of a tree, not once for each leaf. */
#include <stdio.h>

#include "base/hash.h"
#include "catalog/command.h"
#include "handlers/fake_fixture.h"

#define ELEMENTS  300 /* m100 to m399: with tiny nodes 40 leaves or more, in about 4 levels */
#define WAITS_MAX 16
/* XREADGROUP descends three times in turn: to its group, to the entries, to the pending ones. */
#define STREAM_WAITS_MAX 32
/* A trim by DELREF descends four times, and each descent needs the result of the one before: to the
 * groups, to both ends of their pending entries, to those between, and to their owners. */
#define DELREF_WAITS_MAX (STREAM_WAITS_MAX * 4 / 3)

/* "*" expands to about 40 members from all over a collection, each twice. "**" expands to pairs of
 * number and member. A leading "?" marks a random result, for which only lengths are compared. */
static const char *const samples[] = {
    "HSET h *",
    "HMSET h *",
    "HSETNX h m200 v",
    "HGET h m200",
    "HMGET h *",
    "HDEL h *",
    "HLEN h",
    "HSTRLEN h m200",
    "HEXISTS h m200",
    "HINCRBY h m200 1",
    "HINCRBYFLOAT h m200 0.5",
    "HKEYS h",
    "HVALS h",
    "HGETALL h",
    "?HRANDFIELD h -100 WITHVALUES",
    "HSCAN h 0 MATCH m1* COUNT 300",
    "HEXPIRE h 9000 FIELDS 86 *",
    "HPEXPIRE h 0 FIELDS 86 *",
    "HEXPIREAT h 9000000000 GT FIELDS 86 *",
    "HPEXPIREAT h 9000000000000 NX FIELDS 86 *",
    "HPERSIST h FIELDS 86 *",
    "?HTTL h FIELDS 86 *",
    "?HPTTL h FIELDS 86 *",
    "HEXPIRETIME h FIELDS 86 *",
    "HPEXPIRETIME h FIELDS 86 *",
    "HGETEX h EX 9000 FIELDS 86 *",
    "HSETEX h EX 9000 FIELDS 43 *",
    "HGETDEL h FIELDS 86 *",
    "HPURGE h 1",
    "LPUSH l *",
    "RPUSH l *",
    "LPUSHX l a",
    "RPUSHX l a",
    "LPOP l 200",
    "RPOP l 200",
    "LMPOP 2 none l RIGHT COUNT 200",
    "LMOVE l l2 LEFT RIGHT",
    "RPOPLPUSH l l",
    "LLEN l",
    "LINDEX l 150",
    "LSET l 150 a",
    "LINSERT l AFTER m390 a",
    "LRANGE l 5 -5",
    "LTRIM l 100 150",
    "LREM l -1 m110",
    "LPOS l m390 COUNT 0",
    "BLPOP none l 0",
    "BRPOP l 0",
    "BLMPOP 0 1 l LEFT",
    "BLMOVE l l2 RIGHT RIGHT 0",
    "BRPOPLPUSH l l2 0",
    "SADD s2 *",
    "SREM s *",
    "SMOVE s s2 m101",
    "SCARD s",
    "SISMEMBER s m200",
    "SMISMEMBER s *",
    "SMEMBERS s",
    "?SPOP s 100",
    "?SRANDMEMBER s -100",
    "?SRANDMEMBER s 100",
    "SSCAN s 0 COUNT 300",
    "SINTER s s2",
    "SINTERCARD 2 s s2 LIMIT 100",
    "SINTERSTORE s s s2",
    "SUNION s s2",
    "SUNIONSTORE s2 s s2",
    "SDIFF s s2",
    "SDIFFSTORE s s s2",
    "ZADD z **",
    "ZADD z GT CH **",
    "ZINCRBY z 100 m200",
    "ZREM z *",
    "ZCARD z",
    "ZSCORE z m200",
    "ZMSCORE z *",
    "ZRANK z m200",
    "ZREVRANK z m200",
    "ZCOUNT z 110 390",
    "ZLEXCOUNT z - +",
    "ZRANGE z 5 -5",
    "ZRANGESTORE z z 110 390 BYSCORE",
    "ZREVRANGE z 5 -5",
    "ZRANGEBYSCORE z 110 390",
    "ZREVRANGEBYSCORE z 390 110 LIMIT 50 200",
    "ZRANGEBYLEX z - +",
    "ZREVRANGEBYLEX z + -",
    "ZREMRANGEBYRANK z 5 -5",
    "ZREMRANGEBYSCORE z 110 390",
    "ZREMRANGEBYLEX z - [m100",
    "ZPOPMIN z 200",
    "ZPOPMAX z 200",
    "ZMPOP 1 z MIN COUNT 200",
    "?ZRANDMEMBER z 100",
    "ZSCAN z 0 COUNT 300",
    "ZINTER 3 z s s2 WITHSCORES",
    "ZINTERCARD 2 z s2",
    "ZINTERSTORE z 2 z s2",
    "ZUNION 2 z s2",
    "ZUNIONSTORE z 2 z s",
    "ZDIFF 2 z s2",
    "ZDIFFSTORE z 2 s s2",
    "BZPOPMIN z 0",
    "BZPOPMAX z 0",
    "BZMPOP 0 1 z MAX",
    "SORT l ALPHA DESC LIMIT 5 200 STORE l2",
    "SORT_RO z BY w* GET o*->f GET #",
    "SORT s BY o*->f GET w* STORE l2",
    "GEOADD z 1 1 m200 2 2 a",
    "GEOPOS z *",
    "GEODIST z m110 m390",
    "GEOSEARCH z FROMMEMBER m200 BYRADIUS 5 m ASC",
    "GEORADIUSBYMEMBER z m200 1 km COUNT 200 ANY STOREDIST z",
    "XADD x MAXLEN 50 400 f v",
    "XLEN x",
    "XRANGE x 110 390",
    "XREVRANGE x 390 110 COUNT 200",
    "XDEL x 110 150 200 250 300 350",
    "XTRIM x MINID ~ 300",
    "XTRIM x MINID 250 DELREF",
    "XTRIM x MAXLEN 0 ACKED",
    "XDELEX x DELREF IDS 6 110 150 200 250 300 350",
    "XACKDEL x g ACKED IDS 6 110 150 200 250 300 350",
    "XSETID x 399",
    "XREAD STREAMS x 110",
    "XREADGROUP GROUP g a STREAMS x >",
    "XREADGROUP GROUP g a STREAMS x 0",
    "XACK x g 110 130 150 170 190 210 230 250",
    "XPENDING x g",
    "XCLAIM x g c 0 110 130 150 170 190 210 230 250",
    "XAUTOCLAIM x g c 0 0",
    "XGROUP DELCONSUMER x g a",
    "XGROUP DESTROY x g",
    "XINFO GROUPS x",
};

static void append_members(struct buffer *out, unsigned step, const char *format)
{
    for (unsigned n = 100; n < 100 + ELEMENTS; n += step)
        buffer_printf(out, format, n, n);
}

static void fill(const char *command, unsigned step, const char *format)
{
    BUFFER_AUTO struct buffer line = {0};
    buffer_append_str(&line, command);
    append_members(&line, step, format);
    buffer_append_u8(&line, '\0');
    assert_int_equal(ask(client, (const char *)line.data).data[0], ':');
}

static void fill_all(void)
{
    ask(client, "FLUSHALL");
    fill("HSET h", 1, " m%u %u");
    fill("RPUSH l", 1, " m%u");
    fill("RPUSH l2", 2, " m%u");
    fill("SADD s", 1, " m%u");
    fill("SADD s2", 2, " m%u");
    fill("ZADD z", 1, " %u m%u");
}

/* Creates the keys that SORT's patterns refer to. */
static void fill_weights(void)
{
    char line[64];
    for (unsigned n = 100; n < 100 + ELEMENTS; n++) {
        snprintf(line, sizeof(line), "SET wm%u %u", n, n * 7 % 100);
        ask(client, line);
        snprintf(line, sizeof(line), "HSET om%u f %u", n, n * 13 % 100);
        ask(client, line);
    }
}

static void fill_stream(void)
{
    char line[32];
    ask(client, "FLUSHALL");
    for (unsigned n = 100; n < 100 + ELEMENTS; n++) {
        snprintf(line, sizeof(line), "XADD x %u f v", n);
        ask(client, line);
    }
    ask(client, "XGROUP CREATE x g 0");
    ask(client, "XREADGROUP GROUP g a COUNT 100 STREAMS x >");
    ask(client, "XREADGROUP GROUP g b COUNT 100 STREAMS x >");
}

static void fill_for(const char *sample)
{
    (sample[0] == 'X' ? fill_stream : fill_all)();
    if (strstr(sample, " BY ") != NULL)
        fill_weights();
    if (strstr(sample, " FIELDS ") != NULL)
        fill("HSETEX h EXAT 8000000000 FIELDS 150", 2, " m%u %u");
    if (strstr(sample, " ACKED") != NULL) /* so that a trim leaves holes in every leaf */
        fill("XACK x g", 3, " %u");
}

/* Returns how often the command waited for the disk. */
static unsigned send_sample(const char *sample)
{
    BUFFER_AUTO struct buffer line = {0};
    unsigned waits = 0;
    for (struct slice rest = slice_str(sample), word; (word = slice_word(&rest)).len > 0;) {
        if (word.data[0] == '*')
            append_members(&line, ELEMENTS / 39, word.len == 1 ? " m%u m%u" : " 1%u m%u");
        else
            buffer_printf(&line, " %.*s", (int)word.len, word.data);
    }
    buffer_append_str(&line, "\r\n");
    buffer_clear(&client->out);
    fake_send(client, line.data + 1, line.len - 1);
    for (fake_sleep(client, 0); client->state != SESSION_IDLE; fake_sleep(client, 0)) {
        assert_true(++waits < 1000);
        fake_engine_work(engine());
    }
    return waits;
}

/* The order of a hash or set depends on a random seed, so record an order-independent checksum. */
static void note_reply(struct buffer *out, struct slice reply, bool ordered, bool random)
{
    uint64_t sum = 0;
    if (ordered && !random) {
        buffer_append_slice(out, reply);
        return;
    }
    for (struct slice word; (word = slice_word(&reply)).len > 0;)
        sum += random ? word.len : hash_bytes(0, word.data, word.len);
    buffer_append_u64(out, sum);
}

static unsigned run(const char *sample, bool cold, struct buffer *out)
{
    static const char *const reads[] = {
        "HGETALL h",     "SMEMBERS s",     "SMEMBERS s2",
        "LRANGE l 0 -1", "LRANGE l2 0 -1", "ZRANGE z 0 -1 WITHSCORES",
        "XRANGE x - +",  "XPENDING x g",   "XINFO GROUPS x"};
    bool random = sample[0] == '?';
    if (cold)
        fake_engine_chill(engine());
    unsigned waits = send_sample(sample + random);
    if (client->out.data[0] == '-')
        fail_msg("%s: %.*s", sample, (int)client->out.len, client->out.data);
    note_reply(out, buffer_slice(&client->out),
               strchr("HS", sample[0]) == NULL && strncmp(sample, "ZSCAN", 5) != 0, random);
    for (size_t i = 0; i < ARRAY_SIZE(reads); i++) {
        send_sample(reads[i]);
        note_reply(out, buffer_slice(&client->out), strchr("HS", reads[i][0]) == NULL, random);
    }
    return waits;
}

static const struct command *command_of(const char *sample)
{
    struct slice rest = slice_str(sample + (sample[0] == '?'));
    return command_find(slice_word(&rest));
}

static unsigned waits_max(const char *sample)
{
    if (command_of(sample)->does == DO_xtrim && strstr(sample, "DELREF") != NULL)
        return DELREF_WAITS_MAX;
    return sample[0] == 'X' ? STREAM_WAITS_MAX : WAITS_MAX;
}

static void test_each(void **state)
{
    bool changed = true;
    fake_expect(client, "CONFIG SET debug-tiny-nodes yes\r\n", "+OK\r\n");
    for (size_t i = 0; i < ARRAY_SIZE(samples); i++) {
        BUFFER_AUTO struct buffer warm = {0}, cold = {0};
        if (changed || strstr(samples[i], " BY ") != NULL)
            fill_for(samples[i]);
        run(samples[i], false, &warm);
        changed = (command_of(samples[i])->flags & CMD_WRITE) != 0 ||
                  strstr(samples[i], "XGROUP") != NULL;
        if (changed)
            fill_for(samples[i]);
        unsigned waits = run(samples[i], true, &cold);
        if (!slice_equal(buffer_slice(&warm), buffer_slice(&cold)))
            fail_msg("%s differs when cold", samples[i]);
        if (waits == 0 || waits > waits_max(samples[i]))
            fail_msg("%s waited %u times", samples[i], waits);
    }
}

static void test_samples_are_complete(void **state)
{
    for (unsigned i = 0; i < command_table_len; i++) {
        const struct command *cmd = &command_table[i];
        bool found = cmd->group < GROUP_HASH || cmd->group > GROUP_ZSET;
        for (size_t n = 0; n < ARRAY_SIZE(samples) && !found; n++)
            found = command_of(samples[n]) == cmd;
        if (!found)
            fail_msg("%s has no sample", cmd->name);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_each, setup, teardown),
        cmocka_unit_test(test_samples_are_complete),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
