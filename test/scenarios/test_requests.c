/* SESSION and REQ: what a client of any node sees; numbered increments over crashes, cuts and lost
 * answers, each sent until it is answered, are there exactly once. */
#include "base/planted.h"
#include "base/prng.h"
#include "reach_rig.h"
#include "support/skip.h"

#define ID_BYTES 32
#define HOURS_US (INT64_C(2) * 3600 * 1000000) /* longer than a session lives */

static void session_new(struct client *c, char id[ID_BYTES + 1])
{
    struct slice got = client_ask(c, "SESSION NEW", 5 + ID_BYTES + 2);
    assert_int_equal(got.len, 5 + ID_BYTES + 2);
    memcpy(id, got.data + 5, ID_BYTES);
    id[ID_BYTES] = '\0';
}

static void session_go_on(struct client *c, const char *id)
{
    char line[64];
    snprintf(line, sizeof(line), "SESSION %s", id);
    client_expect(c, line, "+OK\r\n");
}

/* The reply begins with that. */
static void client_begins(struct client *c, const char *lines, const char *reply)
{
    struct slice got = client_ask(c, lines, strlen(reply));
    if (got.len < strlen(reply) || memcmp(got.data, reply, strlen(reply)) != 0)
        fail_msg("asked:\n%s\nexpected:\n%s\ngot:\n%.*s", lines, reply, (int)got.len,
                 (const char *)got.data);
}

static void test_answered_again(void **state)
{
    char id[ID_BYTES + 1], line[128];
    rig_start(&rig, 1, 4, 3);
    rig_leaders(&rig);
    struct client *a = client_connect(&rig, 1), *b = client_connect(&rig, 4);
    client_begins(a, "REQ 1 INCR k", "-NOSESSION ");
    client_expect(a, "SESSION", "$-1\r\n");
    client_begins(a, "SESSION nonsense", "-ERR this is not a session id");
    session_new(a, id);
    snprintf(line, sizeof(line), "$32\r\n%s\r\n", id);
    client_expect(a, "SESSION", line);
    session_go_on(b, id);
    client_expect(a, "REQ 1 INCR k\r\nREQ 2 INCR k\r\nREQ 3 INCR k\r\nINCR k",
                  ":1\r\n:2\r\n:3\r\n:4\r\n");
    client_expect(b, "REQ 2 INCR k\r\nREQ 3 INCR k\r\nREQ 1 INCR k\r\nGET k",
                  ":2\r\n:3\r\n:1\r\n$1\r\n4\r\n");
    client_begins(b, "REQ 3 INCR other{k}", "-ERR the number was used for another command");
    client_begins(b, "REQ 0 INCR k", "-ERR the number of a request");
    client_begins(b, "REQ 9 FLUSHALL", "-ERR req takes a command");
    client_begins(b, "REQ 9 INCR", "-ERR wrong number of arguments");
    client_expect(b, "REQ 9 GET k", "$1\r\n4\r\n"); /* a read has no use for its number */
    client_expect(b, "REQ 9 SET k a\r\nREQ 10 INCR k",
                  "+OK\r\n-ERR value is not an integer or out of range\r\n");
    client_expect(a, "SET k 5\r\nREQ 10 INCR k\r\nREQ 9 SET k a\r\nGET k",
                  "+OK\r\n-ERR value is not an integer or out of range\r\n+OK\r\n$1\r\n5\r\n");
    client_free(a);
    client_free(b);
    rig_end(&rig);
}

/* Over several partitions: in parts, and as transactions. */
static void test_several_partitions(void **state)
{
    char id[ID_BYTES + 1];
    rig_start(&rig, 2, 4, 3);
    rig_leaders(&rig);
    struct client *a = client_connect(&rig, 1), *b = client_connect(&rig, 4);
    session_new(a, id);
    session_go_on(b, id);
    client_expect(a, "MSET a 1 b 2 c 3 d 4\r\nREQ 1 DEL a b c d e", "+OK\r\n:4\r\n");
    client_expect(a, "MSET a 1 b 2 c 3 d 4", "+OK\r\n");
    client_expect(b, "REQ 1 DEL a b c d e\r\nEXISTS a b c d", ":4\r\n:4\r\n");
    client_expect(a, "REQ 2 MSET a 5 b 6 c 7 d 8\r\nSET a 9", "+OK\r\n+OK\r\n");
    client_expect(b, "REQ 2 MSET a 5 b 6 c 7 d 8\r\nMGET a b c d",
                  "+OK\r\n*4\r\n$1\r\n9\r\n$1\r\n6\r\n$1\r\n7\r\n$1\r\n8\r\n");
    client_begins(b, "REQ 2 MSET a 5 b 6 c 7 d 0", "-ERR the number was used for another");
    static const char exec[] = "MULTI\r\nINCR a\r\nINCR b\r\nINCR c\r\nREQ 3 EXEC";
    static const char done[] = "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n:10\r\n:7\r\n:8\r\n";
    client_expect(a, exec, done);
    client_expect(b, exec, done);
    client_expect(a, exec, done);
    client_expect(a, "MGET a b c", "*3\r\n$2\r\n10\r\n$1\r\n7\r\n$1\r\n8\r\n");
    static const char one[] = "MULTI\r\nINCR a\r\nINCR a\r\nPING\r\nREQ 4 EXEC";
    static const char said[] =
        "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n:11\r\n:12\r\n+PONG\r\n";
    client_expect(a, one, said);
    client_expect(b, one, said);
    client_expect(b, "WATCH a\r\nMULTI\r\nINCR a\r\nREQ 5 EXEC",
                  "+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n:13\r\n");
    client_expect(a, "WATCH a\r\nMULTI\r\nINCR a\r\nREQ 5 EXEC",
                  "+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n:13\r\n");
    client_begins(a, "MULTI\r\nREQ 6 INCR a\r\nEXEC",
                  "+OK\r\n-ERR inside MULTI only EXEC has a number: REQ number EXEC\r\n-EXECABORT");
    client_expect(a, "REQ 6 EXEC", "-ERR EXEC without MULTI\r\n");
    client_expect(a, "REQ 7 RENAME a z", "+OK\r\n");
    client_expect(b, "REQ 7 RENAME a z\r\nGET z", "+OK\r\n$2\r\n13\r\n");
    client_free(a);
    client_free(b);
    rig_end(&rig);
}

/* EXEC that watches keys of several partitions: the first answer stands, whatever is watched when
 * it is sent again; also that a key had changed. */
static void test_watched(void **state)
{
    char id[ID_BYTES + 1];
    rig_start(&rig, 6, 4, 3);
    rig_leaders(&rig);
    struct client *a = client_connect(&rig, 1), *b = client_connect(&rig, 4);
    session_new(a, id);
    session_go_on(b, id);
    client_expect(a, "MSET a 1 b 2 c 3 d 4", "+OK\r\n");
    static const char two[] = "WATCH a b c d\r\nMULTI\r\nINCR a\r\nINCR d\r\nREQ 1 EXEC";
    static const char two_done[] = "+OK\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:2\r\n:5\r\n";
    client_expect(a, two, two_done);
    client_expect(b, two, two_done);
    client_expect(b, strchr(two, '\n') + 1, two_done + 5);
    /* One partition's commands, with and without what is watched elsewhere. */
    static const char *const keys[] = {"a", "b", "c", "d"};
    for (unsigned i = 0; i < ARRAY_SIZE(keys); i++) {
        char with[128], want[64];
        snprintf(with, sizeof(with), "WATCH a b c d\r\nMULTI\r\nSET %s x GET\r\nREQ %u EXEC",
                 keys[i], 2 + i);
        snprintf(want, sizeof(want), "+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n$1\r\n%s\r\n",
                 (const char *const[]){"2", "2", "3", "5"}[i]);
        client_expect(a, with, want);
        client_expect(b, strchr(with, '\n') + 1, want + 5);
        client_expect(b, with, want);
    }
    /* A key has changed, each of them once. */
    for (unsigned i = 0; i < ARRAY_SIZE(keys); i++) {
        char line[128];
        client_expect(a, "MSET a 1 b 2 c 3 d 4\r\nWATCH a b c d", "+OK\r\n+OK\r\n");
        snprintf(line, sizeof(line), "SET %s 7", keys[i]);
        client_expect(b, line, "+OK\r\n");
        snprintf(line, sizeof(line), "MULTI\r\nINCR b\r\nINCR c\r\nREQ %u EXEC", 10 + i);
        client_expect(a, line, "+OK\r\n+QUEUED\r\n+QUEUED\r\n*-1\r\n");
        client_expect(a, line, "+OK\r\n+QUEUED\r\n+QUEUED\r\n*-1\r\n");
        client_expect(b, "WATCH a c", "+OK\r\n");
        client_expect(b, line, "+OK\r\n+QUEUED\r\n+QUEUED\r\n*-1\r\n");
    }
    client_expect(a, "MGET a b c d", "*4\r\n$1\r\n1\r\n$1\r\n2\r\n$1\r\n3\r\n$1\r\n7\r\n");
    /* What was carried out stays so when a key has changed since, also one just watched. */
    client_expect(a, "WATCH a b\r\nSET a 8", "+OK\r\n+OK\r\n");
    client_expect(a, "MULTI\r\nINCR a\r\nINCR d\r\nREQ 1 EXEC", two_done + 5);
    client_expect(a, "MGET a d", "*2\r\n$1\r\n8\r\n$1\r\n7\r\n");
    client_free(a);
    client_free(b);
    rig_end(&rig);
}

/* What is too old, too long or too late says so, and is not carried out. */
static void test_forgotten(void **state)
{
    char id[ID_BYTES + 1], line[6000], want[64];
    rig_start(&rig, 3, 3, 3);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 2);
    session_new(c, id);
    for (unsigned n = 1; n <= 70; n++) {
        snprintf(line, sizeof(line), "REQ %u INCR k", n);
        snprintf(want, sizeof(want), ":%u\r\n", n);
        client_expect(c, line, want);
    }
    client_begins(c, "REQ 1 INCR k", "-REQUESTOLD ");
    client_begins(c, "REQ 6 INCR k", "-REQUESTOLD ");
    client_expect(c, "REQ 7 INCR k\r\nREQ 70 INCR k\r\nGET k", ":7\r\n:70\r\n$2\r\n70\r\n");
    client_expect(c, "REQ 1000 INCR k\r\nREQ 999 INCR k", ":71\r\n:72\r\n"); /* it never was */
    memset(line, 'x', sizeof(line));
    snprintf(line, sizeof(line), "SET {k}2 ");
    memset(line + strlen(line), 'x', 5000);
    line[5010] = '\0';
    client_expect(c, line, "+OK\r\n");
    client_begins(c, "REQ 1001 SET {k}2 short GET", "$50");
    client_begins(c, "REQ 1001 SET {k}2 short GET", "-REPLYGONE ");
    client_expect(c, "GET {k}2", "$5\r\nshort\r\n");
    /* Those that a reply took the place of are forgotten; another partition knows nothing of it. */
    memcpy(line, "SET {k}3 ", 9);
    line[3000] = '\0';
    client_expect(c, line, "+OK\r\n");
    client_begins(c, "REQ 1002 SET {k}3 a GET", "$29");
    client_expect(c, line, "+OK\r\n");
    client_begins(c, "REQ 1003 SET {k}3 b GET", "$29");
    client_begins(c, "REQ 1002 SET {k}3 a GET", "-REQUESTOLD ");
    client_begins(c, "REQ 1003 SET {k}3 b GET", "$29");
    client_expect(c, "REQ 1 INCR a\r\nREQ 1 INCR b", ":1\r\n:1\r\n");
    /* A name that nobody gave. */
    client_begins(c, "SESSION ffffffffffffffffffffffffffffffff", "-ERR this is not a session id");
    client_begins(c, "SESSION 0fffffffffffffff0000000000000001", "-ERR this is not a session id");
    uint64_t soon_ms = host_of(&rig, 2)->on.node->shard[0]->now_ms + 600000;
    snprintf(id, sizeof(id), "%016" PRIx64 "%016x", soon_ms, 1);
    session_go_on(c, id);
    client_begins(c, "REQ 1 INCR k", "-ERR the session begins in the future");
    session_go_on(c, "00000000000000010000000000000001");
    client_begins(c, "REQ 1 INCR k", "-SESSIONOVER ");
    client_begins(c, "REQ 1 MSET a 1 b 2 c 3 d 4", "-SESSIONOVER ");
    client_expect(c, "GET k", "$2\r\n72\r\n");
    client_free(c);
    rig_end(&rig);
}

/* A session ends with its time, and its rows with it. */
static void test_over(void **state)
{
    char id[ID_BYTES + 1];
    rig_start(&rig, 4, 3, 3);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 1);
    session_new(c, id);
    client_expect(c, "REQ 1 INCR k", ":1\r\n");
    for (unsigned i = 1; i <= 3; i++)
        sim_clock_step(process_clock(rig.p[i]), world_now_us(rig.world), 3590000000);
    rig_run(&rig, 100000);
    client_expect(c, "REQ 1 INCR k", ":1\r\n");
    rig_run(&rig, 15000000);
    client_begins(c, "REQ 1 INCR k", "-SESSIONOVER ");
    client_begins(c, "REQ 2 INCR k", "-SESSIONOVER ");
    client_expect(c, "GET k", "$1\r\n1\r\n");
    session_new(c, id);
    client_expect(c, "REQ 1 INCR k", ":2\r\n");
    client_free(c);
    rig_end(&rig);
}

/* --- tokens --- */

static void test_tokens(void **state)
{
    char line[512], token[400];
    rig_start(&rig, 5, 4, 3);
    rig_leaders(&rig);
    struct client *a = client_connect(&rig, 4);
    client_begins(a, "SESSION TOKEN nonsense", "-ERR this is not a token");
    client_begins(a, "SESSION TOKEN", "$18\r\n"); /* of nothing */
    client_expect(a, "SET k old", "+OK\r\n");
    struct key key = key_make(slice_str("k"), 1, PARTITIONS, 5);
    unsigned leader = leader_of(&rig, key.partition), follower = leader % 3 + 1;
    rig_run(&rig, 500000);
    struct client *b = client_connect(&rig, follower);
    client_expect(b, "AT LOCAL GET k", "$3\r\nold\r\n");
    for (unsigned i = 1; i <= 4; i++) { /* b's node hears of nothing */
        net_block(rig.net, i, follower);
        net_block(rig.net, follower, i);
    }
    client_expect(a, "SET k new", "+OK\r\n");
    struct slice got = client_ask(a, "SESSION TOKEN", 20);
    assert_true(got.len > 7 && got.len < sizeof(token) && got.data[0] == '$');
    const char *from = strchr((const char *)got.data, '\n') + 1;
    snprintf(token, sizeof(token), "%.*s", (int)strcspn(from, "\r"), from);
    client_expect(b, "AT LOCAL GET k", "$3\r\nold\r\n");
    snprintf(line, sizeof(line), "SESSION TOKEN %s", token);
    client_expect(b, line, "+OK\r\n");
    client_begins(b, "AT LOCAL GET k", "-BEHIND ");
    buffer_clear(&b->out);
    client_send(b, "AT LOCAL GET k\r\n", 16);
    rig_run(&rig, 1000000);
    assert_int_equal(b->out.len, 0);
    net_heal(rig.net);
    for (unsigned n = 0; n < 4000 && b->out.len == 0; n++)
        rig_run(&rig, 1000);
    assert_true(slice_equal(buffer_slice(&b->out), slice_str("$3\r\nnew\r\n")));
    /* It is handed on. */
    got = client_ask(b, "SESSION TOKEN", 20);
    from = strchr((const char *)got.data, '\n') + 1;
    assert_true(got.len > 20 && strncmp(from, token, 12) == 0);
    line[14 + strlen(token) - 1] ^= 1; /* no longer what its checksum says */
    client_begins(b, line, "-ERR this is not a token");
    client_free(a);
    client_free(b);
    rig_end(&rig);
}

/* --- many clients, and faults --- */

#define WORKERS 8
#define KEYS    6
#define VALUES  20000

struct worker {
    struct client *client;
    char id[ID_BYTES + 1];
    uint64_t number, asked_us, pause_us;
    unsigned key, lines; /* lines: of the reply, before the one that tells */
    bool several, busy, sent;
};

static struct {
    struct prng prng;
    struct worker workers[WORKERS];
    uint64_t done[KEYS], retried;
    uint8_t seen[KEYS][VALUES];
    char wrong[256];
} load;

static void drop(struct worker *w)
{
    if (w->client == NULL)
        return;
    if (w->client->session != NULL) {
        client_free(w->client);
    } else {
        buffer_free(&w->client->out);
        free(w->client);
    }
    w->client = NULL;
    w->sent = false;
}

static bool connect_somewhere(struct rig *r, struct worker *w)
{
    unsigned node = 1 + (unsigned)prng_below(&load.prng, r->count);
    if (process_state(r->p[node]) != PROCESS_UP || host_of(r, node)->on.node->loading)
        return false;
    w->client = client_connect(r, node);
    return true;
}

static void worker_ask(struct rig *r, struct worker *w)
{
    char lines[256], *at = lines, *end = lines + sizeof(lines);
    bool fresh = w->client == NULL;
    if (fresh && !connect_somewhere(r, w))
        return;
    if (!fresh && (w->client->runnable || w->client->state == SESSION_BLOCKED))
        return; /* it reads nothing now */
    if (!w->busy) {
        w->busy = true;
        w->number++;
        w->key = (unsigned)prng_below(&load.prng, KEYS);
        w->several = prng_below(&load.prng, 8) == 0;
    } else {
        load.retried++;
    }
    w->lines = 0;
    if (fresh) {
        at += snprintf(at, (size_t)(end - at), "SESSION %s\r\n", w->id);
        w->lines++;
    }
    if (w->several) {
        at += snprintf(at, (size_t)(end - at),
                       "MULTI\r\nINCR n%u\r\nINCR n%u\r\nREQ %" PRIu64 " EXEC\r\n", w->key,
                       (w->key + 1) % KEYS, w->number);
        w->lines += 3;
    } else {
        at += snprintf(at, (size_t)(end - at), "REQ %" PRIu64 " INCR n%u\r\n", w->number, w->key);
    }
    buffer_clear(&w->client->out);
    client_send(w->client, lines, (size_t)(at - lines));
    w->asked_us = world_now_us(r->world);
    w->sent = true;
}

static void counted(unsigned key, const char *line)
{
    uint64_t value = strtoull(line + 1, NULL, 10);
    load.done[key]++;
    if (line[0] != ':' || value >= VALUES || load.seen[key][value]++)
        snprintf(load.wrong, sizeof(load.wrong), "n%u: answered %.20s twice", key, line);
}

/* Whether it has its answer. */
static bool worker_answered(struct worker *w, uint64_t now_us)
{
    struct buffer *out = &w->client->out;
    buffer_append_u8(out, 0);
    out->len--;
    const char *line = (const char *)out->data;
    for (unsigned n = 0; n < w->lines && line != NULL; n++) {
        line = strstr(line, "\r\n");
        line = line != NULL ? line + 2 : NULL;
    }
    const char *end = line != NULL ? strstr(line, "\r\n") : NULL;
    if (end == NULL)
        return false;
    if (line[0] == '-') {
        static const char *const known[] = {"-UNCERTAIN", "-CLUSTERDOWN", "-TRYAGAIN",
                                            "-EXECABORT"};
        bool good = false;
        for (size_t i = 0; i < ARRAY_SIZE(known); i++)
            good |= strncmp(line, known[i], strlen(known[i])) == 0;
        if (!good)
            snprintf(load.wrong, sizeof(load.wrong), "%.200s", line);
        w->sent = false;
        w->pause_us = now_us + 20000;
        return false;
    }
    const char *second = w->several ? strstr(end + 2, "\r\n") : NULL;
    if (w->several && (second == NULL || strstr(second + 2, "\r\n") == NULL))
        return false;
    counted(w->key, w->several ? end + 2 : line);
    if (w->several)
        counted((w->key + 1) % KEYS, second + 2);
    w->busy = w->sent = false;
    return true;
}

/* `more`: begins new ones. true: nobody waits for anything. */
static bool workers_run(struct rig *r, bool more)
{
    uint64_t now_us = world_now_us(r->world);
    bool idle = true;
    for (unsigned i = 0; i < WORKERS; i++) {
        struct worker *w = &load.workers[i];
        if (w->client != NULL && w->client->session == NULL)
            drop(w);
        if (w->sent)
            worker_answered(w, now_us);
        if (w->sent && (now_us - w->asked_us > 1000000 || prng_below(&load.prng, 300) == 0))
            drop(w); /* the answer is lost */
        if (!w->sent && now_us >= w->pause_us && (w->busy || more))
            worker_ask(r, w);
        idle &= !w->busy;
    }
    return idle;
}

static void workers_end(struct rig *r)
{
    rig_heal(r);
    unsigned n = 0;
    while (!workers_run(r, false) && load.wrong[0] == '\0' && ++n < 60000)
        rig_run(r, 1000);
    if (n == 60000)
        snprintf(load.wrong, sizeof(load.wrong), "no end");
    rig_run(r, 3000000);
    struct client *c = client_connect(r, 1);
    for (unsigned k = 0; k < KEYS && load.wrong[0] == '\0'; k++) {
        char line[32];
        snprintf(line, sizeof(line), "INCR n%u", k);
        struct slice got = client_ask(c, line, 3);
        uint64_t value = strtoull((const char *)got.data + 1, NULL, 10) - 1;
        if (value != load.done[k])
            snprintf(load.wrong, sizeof(load.wrong),
                     "n%u is %" PRIu64 ", %" PRIu64 " requests were answered", k, value,
                     load.done[k]);
    }
    client_free(c);
    for (unsigned i = 0; i < WORKERS; i++)
        drop(&load.workers[i]);
}

/* What went wrong; empty: nothing. */
static const char *load_run(uint64_t seed, unsigned faults)
{
    memset(&load, 0, sizeof(load));
    load.prng = prng_make(seed);
    rig.often_flush = seed % 2 == 0;
    rig.small_cache = seed % 3 == 0;
    rig_start(&rig, seed, 4, 3);
    struct net_rates rates = {.delay_min_us = 100,
                              .delay_mean_us = 500,

                              .double_permille = 20,
                              .reorder_permille = 20};
    net_set_rates(rig.net, &rates);
    rig_leaders(&rig);
    for (unsigned i = 0; i < WORKERS; i++) {
        struct worker *w = &load.workers[i];
        w->client = client_connect(&rig, i % rig.count + 1);
        session_new(w->client, w->id);
    }
    for (unsigned n = 0; n < faults && load.wrong[0] == '\0'; n++) {
        uint64_t end_us = world_now_us(rig.world) + 1500000;
        while (world_now_us(rig.world) < end_us) {
            workers_run(&rig, true);
            rig_run(&rig, 1000);
        }
        rig_fault(&rig, &load.prng, 4);
    }
    workers_end(&rig);
    rig_end(&rig);
    return load.wrong;
}

static unsigned seeds = 6, first_seed = 1;

static void test_faults(void **state)
{
    for (uint64_t seed = first_seed; seed < first_seed + seeds; seed++) {
        const char *wrong = load_run(seed, 10);
        uint64_t done = 0;
        for (unsigned k = 0; k < KEYS; k++)
            done += load.done[k];
        if (wrong[0] != '\0')
            fail_msg("seed %" PRIu64 ": %s", seed, wrong);
        print_message("seed %" PRIu64 ": %" PRIu64 " increments, %" PRIu64 " sent again\n", seed,
                      done, load.retried);
        assert_true(done > 200 && load.retried > 50);
    }
}

/* The load is able to fail. */
static void test_planted(void **state)
{
    if (!planted_built(PLANTED_request_forgotten))
        skip_because("this program has no planted bugs");
    const char *wrong = "";
    planted_bug = PLANTED_request_forgotten;
    for (uint64_t seed = 1; wrong[0] == '\0' && seed <= 10; seed++)
        wrong = load_run(seed, 3);
    planted_bug = PLANTED_none;
    print_message("request_forgotten: %s\n", wrong);
    assert_true(wrong[0] != '\0');
}

static void step_clock(unsigned node, int64_t us)
{
    sim_clock_step(process_clock(rig.p[node]), world_now_us(rig.world), us);
}

static void expect_new_session_works(unsigned node)
{
    char id[ID_BYTES + 1];
    struct client *c = client_connect(&rig, node);
    session_new(c, id);
    session_go_on(c, id);
    client_expect(c, "REQ 1 SET k v", "+OK\r\n");
    client_free(c);
}

/* The shard's own time stays ahead for 20 times as long as the clock was ahead. */
static void test_clock_was_ahead(void **state)
{
    rig_start(&rig, 7, 3, 3);
    rig_leaders(&rig);
    step_clock(2, HOURS_US);
    rig_run(&rig, 3000000);
    step_clock(2, -HOURS_US);
    rig_run(&rig, 5000000);
    expect_new_session_works(2);
    rig_end(&rig);
}

/* The time of the logs stays ahead of the clocks. */
static void test_all_clocks_set_back(void **state)
{
    rig_start(&rig, 8, 3, 3);
    rig_leaders(&rig);
    expect_new_session_works(2);
    for (unsigned i = 1; i <= 3; i++)
        step_clock(i, -HOURS_US);
    rig_run(&rig, 10000000);
    expect_new_session_works(2);
    rig_end(&rig);
}

/* test_requests [seeds [first seed]] */
int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_answered_again),
        cmocka_unit_test(test_several_partitions),
        cmocka_unit_test(test_watched),
        cmocka_unit_test(test_forgotten),
        cmocka_unit_test(test_over),
        cmocka_unit_test(test_tokens),
        cmocka_unit_test(test_faults),
        cmocka_unit_test(test_planted),
        cmocka_unit_test(test_clock_was_ahead),
        cmocka_unit_test(test_all_clocks_set_back),
    };
    if (argc > 1)
        seeds = (unsigned)strtoul(argv[1], NULL, 10);
    if (argc > 2)
        first_seed = (unsigned)strtoul(argv[2], NULL, 10);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
