/* Transactions on collections, and the keyspace's lane (route/lane/lane_txn.h). Trees have tiny
 * nodes. The hash tags {a} to {d} map to four different partitions. */
#include "base/logger.h"
#include "base/planted.h"
#include "obedient_log.h"
#include "route/reach.h"
#include "support/skip.h"
#include "txn_load.h"

#define OUTSIDER 4 /* a node without groups */
#define TOKENS   160

static const char *text_of(struct buffer *b)
{
    *buffer_reserve(b, 1) = 0;
    return (const char *)b->data;
}

static struct buffer log_lines;

static void log_keep(void *context, enum log_level level, const char *line, size_t len)
{
    buffer_append(&log_lines, line, len);
}

static const char *logged(void)
{
    return text_of(&log_lines);
}

static void say(struct client *c, const char *lines)
{
    buffer_clear(&c->out);
    client_send(c, lines, strlen(lines));
}

/* Whether the client has got all replies up to that of PING. */
static bool ponged(struct client *c)
{
    return strstr(text_of(&c->out), "+PONG\r\n") != NULL;
}

static void await_pong(struct client *c)
{
    for (unsigned n = 0; n < 20000 && !ponged(c); n++)
        rig_run(&rig, 1000);
    assert_true(ponged(c));
}

static struct client *connect_tiny(unsigned node)
{
    struct client *c = client_connect(&rig, node);
    client_expect(c, "CONFIG SET debug-tiny-nodes yes", "+OK\r\n");
    return c;
}

static struct client *start(uint64_t seed)
{
    rig_start(&rig, seed, OUTSIDER, 3);
    rig_leaders(&rig);
    buffer_clear(&log_lines);
    logger_set_sink(log_keep, NULL);
    for (unsigned i = 1; i < OUTSIDER; i++)
        client_free(connect_tiny(i));
    return connect_tiny(OUTSIDER);
}

static void end(struct client *c)
{
    rig_run(&rig, 100000);
    assert_true(rig_clean(&rig, true));
    client_free(c);
    rig_end(&rig);
}

/* The numbers from `first` to `last` are the command's last arguments. */
static void fill(struct client *c, const char *command, unsigned first, unsigned last)
{
    BUFFER_AUTO struct buffer line = {0};
    char reply[16];
    buffer_append_str(&line, command);
    for (unsigned i = first; i <= last; i++)
        buffer_printf(&line, " %u", i);
    snprintf(reply, sizeof(reply), ":%u\r\n", last - first + 1);
    client_expect(c, text_of(&line), reply);
}

#define METRIC(name) metric_sum(offsetof(struct shard_metrics, name))
static uint64_t metric_sum(size_t offset)
{
    uint64_t sum = 0;
    for (unsigned i = 1; i <= rig.count; i++)
        sum += *(const uint64_t *)((const char *)host_of(&rig, i)->on.node->metrics + offset);
    return sum;
}

static uint64_t steps(void)
{
    uint64_t sum = 0;
    rig_run(&rig, 100000);
    for (unsigned i = 1; i <= rig.count; i++)
        for (unsigned p = 0; p < PARTITIONS; p++)
            sum += host_of(&rig, i)->front->reach->parts[p].steps;
    return sum;
}

/* --- transactions --- */

static void test_commands(void **state)
{
    struct client *c = start(1);
    fill(c, "RPUSH a", 100, 299);
    fill(c, "SADD {a}s", 100, 299);
    fill(c, "SADD {b}s", 250, 449);
    client_expect(c, "LMOVE a b LEFT RIGHT\r\nRPOPLPUSH a b\r\nLRANGE b 0 -1\r\nLLEN a",
                  "$3\r\n100\r\n$3\r\n299\r\n*2\r\n$3\r\n299\r\n$3\r\n100\r\n:198\r\n");
    client_expect(c, "SINTERSTORE {c}s {a}s {b}s\r\nSMISMEMBER {c}s 249 250 299 300",
                  ":50\r\n*4\r\n:0\r\n:1\r\n:1\r\n:0\r\n");
    client_expect(c, "SMOVE {a}s {b}s 100\r\nSISMEMBER {a}s 100\r\nSISMEMBER {b}s 100",
                  ":1\r\n:0\r\n:1\r\n");
    client_expect(c, "ZUNIONSTORE {d}z 2 {a}s {b}s\r\nZCOUNT {d}z 2 2\r\nSINTERCARD 2 {a}s {b}s",
                  ":350\r\n:50\r\n:50\r\n");
    client_expect(c, "EXPIRE a 100\r\nRENAME a c\r\nTYPE c\r\nTTL c\r\nLINDEX c 99\r\nEXISTS a",
                  ":1\r\n+OK\r\n+list\r\n:100\r\n$3\r\n200\r\n:0\r\n");
    client_expect(c, "COPY c d DB 1\r\nMOVE c 1\r\nSELECT 1\r\nLINDEX c 50\r\nLINDEX d 150",
                  ":1\r\n:1\r\n+OK\r\n$3\r\n151\r\n$3\r\n251\r\n");
    client_expect(c, "MULTI\r\nLTRIM c 0 0\r\nRENAME d {d}2\r\nLMOVE {d}2 c RIGHT LEFT\r\nEXEC",
                  "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n+OK\r\n+OK\r\n$3\r\n298\r\n");
    client_expect(c, "LRANGE c 0 -1\r\nLINDEX {d}2 -1",
                  "*2\r\n$3\r\n298\r\n$3\r\n101\r\n$3\r\n297\r\n");
    end(c);
}

static void test_strings_meet_collections(void **state)
{
    static const char wrong[] =
        "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n";
    struct client *c = start(2);
    fill(c, "RPUSH a", 100, 199);
    client_expect(c, "SET b 1\r\nMGET a b\r\nMSETNX a 1 c 1\r\nEXISTS c",
                  "+OK\r\n*2\r\n$-1\r\n$1\r\n1\r\n:0\r\n:0\r\n");
    client_expect(c, "BITOP OR c a b", wrong);
    client_expect(c, "LMOVE a b LEFT LEFT", wrong);
    client_expect(c, "LCS a b", "-ERR The specified keys must contain string values\r\n");
    client_expect(c, "LLEN a\r\nMSET a 2 b 3\r\nGET a", ":100\r\n+OK\r\n$1\r\n2\r\n");
    end(c);
}

/* Checks directly for a leaked lock row, which blocks no command while the partition's gate counts
 * no transaction. */
static bool has_lock_row(const char *name)
{
    uint8_t bytes[MACHINE_LOCK_NAME_BYTES];
    struct record record;
    struct key key = node_key(host_of(&rig, 1)->on.node, 0, slice_str(name));
    struct host *leader = host_of(&rig, leader_of(&rig, key.partition));
    struct group *g = groups_find(leader->on.groups, key.partition);
    struct key lock = machine_lock_key(g, &key, bytes);
    return group_look(g, &lock, &record) == 0;
}

/* Each key names the next one, in a partition that is locked already. The locks are checked at
 * once, because the next transaction on a key removes a leaked one. */
static bool all_locks_are_released(void)
{
    static const char follow[] = "EVAL \"local k = KEYS[1] for i = 1, 4 do k = redis.call('GET', "
                                 "k) if not k or k == '0' then return end end "
                                 "return redis.call('INCR', k)\" 2 a b";
    struct client *c = start(4);
    client_expect(c, "MSET a {b}1 {b}1 {a}2 {a}2 {b}3 {b}3 {a}4", "+OK\r\n");
    uint64_t before = steps();
    client_expect(c, follow, ":1\r\n");
    assert_in_range(steps() - before, 2 + 4 + 3, 2 + 4 + 4); /* LOCK, LOCK_MORE, final steps */
    static const char *const keys[] = {"a", "b", "{b}1", "{a}2", "{b}3", "{a}4"};
    bool released = true;
    for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
        released &= !has_lock_row(keys[i]);
    client_expect(c, "MGET a b {b}1 {a}4", "*4\r\n$4\r\n{b}1\r\n$-1\r\n$4\r\n{a}2\r\n$1\r\n1\r\n");
    end(c);
    return released;
}

static void test_locks_more(void **state)
{
    assert_true(all_locks_are_released());
}

/* One run requests all nodes of a tree level, so there is one rerun per level. */
static void test_a_run_a_level(void **state)
{
    struct client *c = start(5);
    fill(c, "RPUSH a", 1000, 1999);
    uint64_t before = METRIC(transaction_reruns);
    client_expect(c, "COPY a b\r\nLINDEX b 777", ":1\r\n$4\r\n1777\r\n");
    assert_in_range(METRIC(transaction_reruns) - before, 2, 6);
    end(c);
}

static void test_too_large(void **state)
{
    struct client *c = start(6);
    client_expect(c,
                  "EVAL \"for i = 1, 30 do redis.call('RPUSH', KEYS[1], ('x'):rep(30000)) end\" 1 a"
                  "\r\nCONFIG SET cluster-command-bytes-max 1mb",
                  "$-1\r\n+OK\r\n");
    client_expect(c, "MULTI\r\nCOPY a {b}1\r\nCOPY a {b}2\r\nEXEC\r\nEXISTS {b}1 {b}2",
                  "+OK\r\n+QUEUED\r\n+QUEUED\r\n-ERR the transaction's keys and values in one "
                  "partition are longer than cluster-command-bytes-max (1048576 bytes): write less "
                  "at a time\r\n:0\r\n");
    end(c);
}

static void test_replies_too_long(void **state)
{
    BUFFER_AUTO struct buffer lines = {0};
    struct client *c = start(13);
    client_expect(c, "EVAL \"redis.call('RPUSH', KEYS[1], ('x'):rep(1e6))\" 1 a", "$-1\r\n");
    buffer_append_str(&lines, "MULTI\r\nINCR b\r\n");
    for (unsigned i = 0; i < 70; i++)
        buffer_append_str(&lines, "LINDEX a 0\r\n");
    buffer_append_str(&lines, "EXEC\r\nEXISTS b\r\nPING\r\n");
    say(c, text_of(&lines));
    await_pong(c);
    assert_non_null(strstr(text_of(&c->out), "longer than 64 MiB. Use smaller ones\r\n:0\r\n"));
    end(c);
}

static bool has_locks(const char *key)
{
    unsigned p = key_make(slice_str(key), 0, PARTITIONS, 0).partition;
    struct group *g = groups_find(host_of(&rig, leader_of(&rig, p))->on.groups, p);
    struct machine_gate gate;
    return machine_gate_look(g, &gate) == 0 && gate.txns > 0;
}

/* The coordinator stalls with an old head, and loses its locks. The nodes of that head are gone. */
static bool nodes_need_the_lock(void)
{
    struct client *c = start(7), *other = client_connect(&rig, 1);
    struct reach *r = host_of(&rig, OUTSIDER)->front->reach;
    uint64_t before = r->front->node->metrics[0].transaction_reruns;
    client_expect(c, "CONFIG SET cluster-timeout 10000", "+OK\r\n");
    fill(c, "RPUSH a", 100, 299);
    say(c, "LMOVE a b LEFT LEFT\r\nPING\r\n");
    while (r->front->node->metrics[0].transaction_reruns == before)
        rig_run(&rig, 10);
    assert_true(has_locks("a"));
    process_pause(rig.p[OUTSIDER], 4000000);
    client_expect(other, "LTRIM a 190 -1", "+OK\r\n");
    await_pong(c);
    bool moved = strcmp(text_of(&c->out), "$3\r\n290\r\n+PONG\r\n") == 0;
    client_free(other);
    end(c);
    return moved && strstr(logged(), "collection_damaged") == NULL;
}

static void test_nodes_need_the_lock(void **state)
{
    assert_true(nodes_need_the_lock());
}

/* --- the keyspace's lane --- */

#define WORKERS 30
#define ENQUEUE                                                                              \
    "EVAL \"local id = redis.call('INCR', KEYS[1]) redis.call('HSET', 'job'..id, 'id', id) " \
    "redis.call('LPUSH', KEYS[2], id) return id\" 2 a b\r\n"

struct workers {
    struct client *c[WORKERS];
};

static void workers_ask(struct workers *w, const char *lines)
{
    for (unsigned i = 0; i < WORKERS; i++) {
        if (w->c[i] == NULL)
            w->c[i] = client_connect(&rig, i % OUTSIDER + 1);
        say(w->c[i], lines);
        client_send(w->c[i], "PING\r\n", 6);
    }
    for (unsigned i = 0; i < WORKERS; i++) {
        await_pong(w->c[i]);
        assert_null(strstr(text_of(&w->c[i]->out), "\n-"));
        assert_int_not_equal(w->c[i]->out.data[0], '-');
    }
}

static void workers_free(struct workers *w)
{
    for (unsigned i = 0; i < WORKERS; i++)
        client_free(w->c[i]);
}

static uint64_t advised(void)
{
    uint64_t keyspace = 0;
    for (unsigned i = 1; i <= rig.count; i++)
        keyspace |= host_of(&rig, i)->on.node->spread_keyspace;
    return keyspace;
}

static void test_contended_share(void **state)
{
    struct client *c = start(8);
    struct workers w = {0};
    client_expect(c, ENQUEUE "LLEN b", ":1\r\n:1\r\n");
    assert_int_equal(METRIC(lane_transactions), 0);
    workers_ask(&w, ENQUEUE ENQUEUE);
    assert_int_equal(advised(), 0);
    uint64_t txns_before = METRIC(lane_transactions), reruns = METRIC(transaction_reruns);
    workers_ask(&w, ENQUEUE ENQUEUE ENQUEUE ENQUEUE);
    uint64_t shared = METRIC(lane_transactions) - txns_before;
    assert_in_range(shared, 1, 6);
    assert_int_equal(METRIC(transaction_reruns), reruns); /* the rows were scouted */
    for (unsigned i = 0; i < WORKERS; i++) {              /* each connection's order is kept */
        unsigned ids[4];
        assert_int_equal(
            sscanf(text_of(&w.c[i]->out), ":%u :%u :%u :%u", &ids[0], &ids[1], &ids[2], &ids[3]),
            4);
        assert_true(ids[0] < ids[1] && ids[1] < ids[2] && ids[2] < ids[3]);
    }
    client_expect(c, "LLEN b\r\nDBSIZE\r\nHGET job181 id", ":181\r\n:183\r\n$3\r\n181\r\n");
    assert_int_equal(advised(), host_of(&rig, 1)->front->reach->spaces.keyspace[0]);
    assert_non_null(strstr(logged(), "transactions in database 0 wait for one another"));

    rig_run(&rig, 11000000); /* without contention, a connection bypasses the lane again */
    txns_before = METRIC(lane_transactions);
    client_expect(w.c[0], ENQUEUE "PING", ":182\r\n+PONG\r\n");
    assert_int_equal(METRIC(lane_transactions), txns_before);
    workers_free(&w);
    end(c);
}

static void test_pipelined_scripts_share(void **state)
{
    BUFFER_AUTO struct buffer lines = {0}, replies = {0};
    struct client *c = start(12);
    for (unsigned i = 1; i <= 60; i++) {
        buffer_append_str(&lines, ENQUEUE);
        buffer_printf(&replies, ":%u\r\n", i);
    }
    client_expect(c, text_of(&lines), text_of(&replies));
    assert_int_equal(METRIC(lane_transaction_requests), 59);
    assert_in_range(METRIC(lane_transactions), 1, 3);
    end(c);
}

/* A transaction takes about a second here, however few scripts share it. */
static void test_pipelined_scripts_share_on_slow_links(void **state)
{
    BUFFER_AUTO struct buffer lines = {0};
    struct client *c = start(13);
    client_expect(c, ENQUEUE "LLEN b", ":1\r\n:1\r\n");
    net_set_rates(rig.net, &(struct net_rates){.delay_min_us = 80000, .delay_mean_us = 1000});
    for (unsigned i = 0; i < 15; i++)
        buffer_append_str(&lines, ENQUEUE);
    buffer_append_str(&lines, "PING\r\n");
    say(c, text_of(&lines));
    await_pong(c);
    assert_in_range(METRIC(lane_transactions), 1, 4);
    assert_int_equal(METRIC(lane_transaction_requests), 14);
    net_set_rates(rig.net, &(struct net_rates){.delay_min_us = 100, .delay_mean_us = 300});
    rig_run(&rig, 1000000);
    end(c);
}

/* In a shared transaction each request keeps its RESP version. Of the EXECs that watch the same
 * version of a key, exactly one succeeds. */
static bool one_shared_exec_wins(void)
{
    struct client *c = start(9);
    struct workers w = {0};
    unsigned won = 0;
    workers_ask(&w, ENQUEUE ENQUEUE);
    client_ask(w.c[7], "HELLO 3", 10);
    client_expect(c, "SET d 0", "+OK\r\n");
    workers_ask(&w, "WATCH d\r\n");
    say(w.c[0], "LMOVE b c LEFT LEFT\r\n"); /* the others queue up and share a transaction */
    uint64_t before = METRIC(lane_transactions);
    for (unsigned i = 1; i < WORKERS; i++)
        say(w.c[i], "MULTI\r\nINCR d\r\nLPUSH b x\r\nEXEC\r\nLMOVE none b LEFT LEFT\r\nPING\r\n");
    for (unsigned i = 1; i < WORKERS; i++) {
        await_pong(w.c[i]);
        won += strstr(text_of(&w.c[i]->out), "*2\r\n:") != NULL;
        assert_non_null(strstr(text_of(&w.c[i]->out), i == 7 ? "_\r\n+PONG" : "$-1\r\n+PONG"));
    }
    assert_in_range(METRIC(lane_transactions) - before, 1, 6);
    if (won == 1)
        client_expect(c, "GET d", "$1\r\n1\r\n");
    workers_free(&w);
    end(c);
    return won == 1;
}

static void test_shared_execs(void **state)
{
    assert_true(one_shared_exec_wins());
}

/* Each EXEC is within the limit of 4 MiB, but not both together. */
static void test_shared_execs_are_weighed_apart(void **state)
{
    struct client *c = start(14);
    struct workers w = {0};
    for (unsigned i = 1; i <= OUTSIDER; i++) {
        struct client *admin = client_connect(&rig, i);
        client_expect(admin, "CONFIG SET cluster-command-bytes-max 1mb", "+OK\r\n");
        host_of(&rig, i)->on.node->large.machine_bytes = 32 << 20;
        client_free(admin);
    }
    workers_ask(&w, ENQUEUE ENQUEUE);
    say(w.c[0], "LMOVE b c LEFT LEFT\r\n");
    for (unsigned i = 1; i < WORKERS; i++)
        say(w.c[i], i % 8 != 0 ? "MULTI\r\nLPUSH b x\r\nSETRANGE {a}0 400000 x\r\nEXEC\r\nPING\r\n"
                               : "MULTI\r\nLPUSH b x\r\nSETRANGE {c}0 950000 x\r\n"
                                 "SETRANGE {d}0 950000 x\r\nEXEC\r\nPING\r\n");
    for (unsigned i = 1; i < WORKERS; i++) {
        await_pong(w.c[i]);
        assert_null(strchr(text_of(&w.c[i]->out), '-'));
    }
    workers_free(&w);
    end(c);
}

/* A script with a long chain of keys is taken out of the shared transaction. One that writes too
 * much fails without affecting the others. */
static void test_one_holds_up_nobody(void **state)
{
    struct client *c = start(10);
    struct workers w = {0};
    client_expect(c, "EVAL \"for i = 1, 40 do redis.call('SET', 'k'..i, 'k'..i + 1) end\" 0",
                  "$-1\r\n");
    workers_ask(&w, ENQUEUE ENQUEUE);
    for (unsigned i = 0; i < WORKERS; i++)
        say(w.c[i], i == 10 ? "EVAL \"local k, n = 'k1', 0 while k and k ~= '0' do k = redis.call("
                              "'GET', k) n = n + 1 end return n\" 2 a b\r\nPING\r\n"
                    : i == 20 ? "EVAL \"for i = 1, 3 do redis.call('SETRANGE', '{c}'..i, 3e6, 'x') "
                                "end\" 2 a b\r\nPING\r\n"
                              : ENQUEUE "PING\r\n");
    for (unsigned i = 0; i < WORKERS; i++) {
        await_pong(w.c[i]);
        assert_int_equal(w.c[i]->out.data[0], i == 20 ? '-' : ':');
    }
    assert_string_equal(text_of(&w.c[10]->out), ":41\r\n+PONG\r\n");
    client_expect(c, "LLEN b\r\nEXISTS {c}1", ":88\r\n:0\r\n");
    workers_free(&w);
    end(c);
}

#define ROUNDS         30 /* in a round each worker makes one transaction */
#define ROUNDS_PER_POP 5

/* Plain writes don't starve, although the lane relocks its keys as soon as it releases them. A LOCK
 * that arrives before the release still overtakes them, so one wait has no bound, in seconds or in
 * rounds. Their average is about one round; a write that starves waits for all. */
static bool pops_get_their_turn(void)
{
    static const char pop[] = "INCR a\r\nINCR {b}n\r\nINCR c\r\nINCR d\r\nPING\r\n";
    struct client *c = start(11);
    struct workers w = {0};
    unsigned execs = 0, pops = 0;
    workers_ask(&w, ENQUEUE ENQUEUE);
    for (unsigned n = 0; execs < ROUNDS * WORKERS; n++) {
        assert_true(n < 40000);
        for (unsigned i = 0; i < WORKERS; i++) {
            if (!ponged(w.c[i]))
                continue;
            execs++;
            say(w.c[i], "MULTI\r\nINCR a\r\nINCR b2\r\nINCR {b}n\r\nINCR c\r\nINCR d\r\nEXEC"
                        "\r\nPING\r\n");
        }
        if (n == 0 || ponged(c)) {
            pops += n > 0;
            say(c, pop);
        }
        rig_run(&rig, 500);
    }
    print_message("%u plain writes in %u rounds\n", pops, ROUNDS);
    await_pong(c);
    for (unsigned i = 0; i < WORKERS; i++)
        await_pong(w.c[i]);
    workers_free(&w);
    end(c);
    return pops >= ROUNDS / ROUNDS_PER_POP;
}

static void test_pops_get_their_turn(void **state)
{
    assert_true(pops_get_their_turn());
}

/* --- under faults: tokens move between four lists, and none is lost or doubled --- */

#define AUDIT \
    "MULTI\r\nLRANGE a 0 -1\r\nLRANGE b 0 -1\r\nLRANGE c 0 -1\r\nLRANGE d 0 -1\r\nEXEC\r\n"

struct mover {
    struct client *client;
    bool busy, audits;
};

static void mover_ask(struct mover *m, struct prng *prng)
{
    char line[512];
    int from = 'a' + (int)prng_below(prng, 4), to = 'a' + (int)prng_below(prng, 4);
    unsigned kind = (unsigned)prng_below(prng, 5);
    m->busy = true;
    m->audits = kind == 0;
    if (kind == 0)
        snprintf(line, sizeof(line), AUDIT);
    else if (kind == 1)
        snprintf(line, sizeof(line), "LMOVE %c %c LEFT RIGHT\r\n", from, to);
    else if (kind == 2)
        snprintf(line, sizeof(line), "MULTI\r\nRENAME %c t%c\r\nRENAME t%c %c\r\nEXEC\r\n", from,
                 to, to, from);
    else /* the token determines its next list, and the key that counts its moves */
        snprintf(line, sizeof(line),
                 "EVAL \"local x = redis.call('RPOP', KEYS[1]) if not x then return end "
                 "local n = redis.call('HINCRBY', 'job'..x, 'moves', 1) "
                 "redis.call('LPUSH', string.char(97 + (x + n) %% 4), x)\" %u %c %c\r\n",
                 kind - 2, from, to);
    say(m->client, line);
    client_send(m->client, "PING\r\n", 6);
}

static void mover_judge(struct mover *m)
{
    static const char *const harmless[] = {"-UNCERTAIN", "-CLUSTERDOWN", "-TRYAGAIN",
                                           "-ERR no such key"};
    unsigned seen[TOKENS] = {0};
    bool failed = false;
    for (const char *at = text_of(&m->client->out); *at != '\0'; at = strchr(at, '\n') + 1) {
        bool known = *at != '-';
        for (size_t i = 0; i < ARRAY_SIZE(harmless); i++)
            known |= strncmp(at, harmless[i], strlen(harmless[i])) == 0;
        if (!known)
            txn_wrong("%s", at);
        failed |= *at == '-';
        if (*at >= '0' && *at <= '9')
            seen[strtoul(at, NULL, 10) % TOKENS]++;
    }
    for (unsigned i = 0; m->audits && !failed && i < TOKENS; i++)
        if (seen[i] != 1)
            txn_wrong("token %u is there %u times", i, seen[i]);
    txns.done[m->audits ? KIND_SUM : KIND_MOVE] += !failed;
    m->busy = false;
}

static void movers_run(struct mover *movers, uint64_t us, bool asks)
{
    bool busy = true;
    for (uint64_t n = 0; n < us / 1000 && txns.wrong[0] == '\0' && (asks || busy); n++) {
        busy = false;
        for (unsigned i = 0; i < TXN_CLIENTS; i++) {
            struct mover *m = &movers[i];
            unsigned node = i % OUTSIDER + 1;
            if (m->client != NULL && m->client->session == NULL) { /* its node died */
                buffer_free(&m->client->out);
                free(m->client);
                *m = (struct mover){0};
            }
            if (m->client == NULL && process_state(rig.p[node]) == PROCESS_UP &&
                !host_of(&rig, node)->on.node->loading) {
                *m = (struct mover){.client = client_connect(&rig, node), .busy = true};
                say(m->client, "CONFIG SET debug-tiny-nodes yes\r\nPING\r\n");
            }
            if (m->client != NULL && m->busy && ponged(m->client))
                mover_judge(m);
            if (m->client != NULL && !m->busy && asks)
                mover_ask(m, &txns.prng);
            busy |= m->busy;
        }
        rig_run(&rig, 1000);
    }
}

/* Returns a description of the failure, or an empty string. */
static const char *movers_load(uint64_t seed, unsigned rounds)
{
    struct mover movers[TXN_CLIENTS] = {0};
    memset(&txns, 0, sizeof(txns));
    txns.prng = prng_make(seed);
    rig.often_flush = seed % 2 == 0;
    rig.small_cache = seed % 4 == 0;
    struct client *c = start(seed);
    for (unsigned i = 0; i < 4; i++)
        fill(c, (const char[]){'R', 'P', 'U', 'S', 'H', ' ', (char)('a' + i), 0}, i * TOKENS / 4,
             (i + 1) * TOKENS / 4 - 1);
    client_free(c);
    for (unsigned n = 0; n < rounds && txns.wrong[0] == '\0'; n++) {
        movers_run(movers, n == 0 ? 300000 : 1200000, true);
        rig_fault(&rig, &txns.prng, 4);
    }
    rig_heal(&rig);
    movers_run(movers, 20000000, false);
    rig_leaders(&rig);
    for (unsigned n = 0; n < 100 && txns.wrong[0] == '\0' && !rig_clean(&rig, false); n++)
        rig_run(&rig, 100000);
    if (!rig_clean(&rig, false))
        txn_wrong("keys stay locked");
    for (unsigned i = 0; i < TOKENS && txns.wrong[0] == '\0'; i++) {
        char name[16];
        snprintf(name, sizeof(name), "job%u", i);
        if (has_lock_row(name))
            txn_wrong("the lock of %s is left behind", name);
    }
    uint64_t audits = txns.done[KIND_SUM];
    if (txns.wrong[0] == '\0') {
        movers[0].busy = movers[0].audits = true;
        say(movers[0].client, AUDIT "PING\r\n");
        movers_run(movers, 20000000, false);
    }
    if (txns.done[KIND_SUM] == audits)
        txn_wrong("the last audit has failed");
    print_message("%" PRIu64 " moves, %" PRIu64 " audits\n", txns.done[KIND_MOVE], audits);
    for (unsigned i = 0; i < TXN_CLIENTS; i++)
        if (movers[i].client != NULL && movers[i].client->session != NULL)
            client_free(movers[i].client);
    rig_end(&rig);
    rig.often_flush = false;
    rig.small_cache = 0;
    return txns.wrong;
}

static unsigned first = 3, seeds = 2, rounds = 4;

static void test_faults(void **state)
{
    for (uint64_t seed = first; seed < first + seeds; seed++) {
        const char *wrong = movers_load(seed, rounds);
        if (wrong[0] != '\0')
            fail_msg("seed %" PRIu64 ": %s", seed, wrong);
    }
}

static void test_planted(void **state)
{
    static const int bugs[] = {PLANTED_txn_node_as_key, PLANTED_txn_intent_lacks_nodes,
                               PLANTED_txn_writes_not_rewound};
    for (size_t i = 0; i < ARRAY_SIZE(bugs); i++) {
        if (!planted_built(bugs[i]))
            skip_because("this program has no planted bugs");
        const char *wrong = "";
        planted_bug = bugs[i];
        for (uint64_t seed = 1; wrong[0] == '\0' && seed <= 10; seed++)
            wrong = movers_load(seed, 2);
        planted_bug = PLANTED_none;
        if (wrong[0] == '\0')
            fail_msg("%s was not found", planted_name(bugs[i]));
        print_message("%s: %.100s\n", planted_name(bugs[i]), wrong);
    }
}

static void test_planted_rules(void **state)
{
    static const struct {
        int bug;
        bool (*holds)(void);
    } bugs[] = {
        {PLANTED_txn_first_locks_forgotten, all_locks_are_released},
        {PLANTED_txn_nodes_unlocked, nodes_need_the_lock},
        {PLANTED_txn_shared_watch_ignored, one_shared_exec_wins},
        {PLANTED_txn_lock_overtakes, pops_get_their_turn},
    };
    if (!planted_built(bugs[0].bug))
        skip_because("this program has no planted bugs");
    for (size_t i = 0; i < ARRAY_SIZE(bugs); i++) {
        planted_bug = bugs[i].bug;
        bool holds = bugs[i].holds();
        planted_bug = PLANTED_none;
        if (holds)
            fail_msg("%s was not found", planted_name(bugs[i].bug));
    }
}

/* test_txn_types [seeds [rounds [first seed]]] */
int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_commands),
        cmocka_unit_test(test_strings_meet_collections),
        cmocka_unit_test(test_locks_more),
        cmocka_unit_test(test_a_run_a_level),
        cmocka_unit_test(test_too_large),
        cmocka_unit_test(test_replies_too_long),
        cmocka_unit_test(test_nodes_need_the_lock),
        cmocka_unit_test(test_contended_share),
        cmocka_unit_test(test_pipelined_scripts_share),
        cmocka_unit_test(test_pipelined_scripts_share_on_slow_links),
        cmocka_unit_test(test_shared_execs),
        cmocka_unit_test(test_shared_execs_are_weighed_apart),
        cmocka_unit_test(test_one_holds_up_nobody),
        cmocka_unit_test(test_pops_get_their_turn),
        cmocka_unit_test(test_faults),
        cmocka_unit_test(test_planted),
        cmocka_unit_test(test_planted_rules),
    };
    seeds = argc > 1 ? (unsigned)strtoul(argv[1], NULL, 10) : seeds;
    rounds = argc > 2 ? (unsigned)strtoul(argv[2], NULL, 10) : rounds;
    first = argc > 3 ? (unsigned)strtoul(argv[3], NULL, 10) : first;
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    buffer_free(&log_lines);
    return failed;
}
