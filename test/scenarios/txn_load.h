/* Transactions under faults: clients of all nodes that move money between accounts of several
 * partitions, read them all at once, and write and read rows whose keys, of several partitions,
 * always have one value together: to a client such a row is one register, which sim/linear judges.
 * Some do so by scripts, whose keys are not declared.
 *
 * What is wrong is told by txn_load_run(), so that a planted bug can be asked to be found. */
#pragma once

#include "base/prng.h"
#include "machine/machine_private.h"
#include "reach_rig.h"
#include "sim/check/linear.h"

#define ACCOUNTS    8
#define ACCOUNT_SUM (ACCOUNTS * 100)
#define ROW_KEYS    3
#define TXN_ROWS    2 /* row 0 is written, row 1 counted */
#define TXN_CLIENTS 12
#define TXN_OPS_MAX 200000

enum txn_kind {
    KIND_MOVE,
    KIND_SUM,
    KIND_WRITE,
    KIND_CAS,
    KIND_READ,  /* all keys of a row */
    KIND_PEEK,  /* one of them */
    KIND_COUNT, /* each key one more */
    KIND_PLAIN, /* a pipeline of single writes */
    KIND_RENAME,
    KINDS,
};

struct txn_client {
    struct client *client; /* NULL: its node is down */
    enum txn_kind kind;
    unsigned row;
    bool busy, second; /* second: CAS, the part that writes */
    bool script;       /* not MULTI */
    size_t op;         /* in the history, when it is there */
    bool noted;
    bool watches; /* maybe, of a CAS that was refused */
    int64_t value, expected;
};

struct txn_load {
    struct txn_client clients[TXN_CLIENTS];
    struct linear_op *ops;
    size_t count;
    uint64_t now; /* moments */
    int64_t values;
    uint64_t done[KINDS], refused, uncertain, broken, scripts;
    struct prng prng;
    char wrong[512]; /* empty: nothing */
};

static struct txn_load txns;

static void txn_wrong(const char *format, ...) __attribute__((format(printf, 1, 2)));
static void txn_wrong(const char *format, ...)
{
    va_list args;
    if (txns.wrong[0] != '\0')
        return;
    va_start(args, format);
    vsnprintf(txns.wrong, sizeof(txns.wrong), format, args);
    va_end(args);
}

static void txn_note(struct txn_client *t, enum linear_kind kind, int64_t arg, int64_t expected)
{
    assert_true(txns.count < TXN_OPS_MAX);
    t->op = txns.count++;
    t->noted = true;
    txns.ops[t->op] = (struct linear_op){.key = t->row,
                                         .call = ++txns.now,
                                         .ret = LINEAR_NEVER,
                                         .arg = arg,
                                         .expected = expected,
                                         .client = (uint32_t)(t - txns.clients),
                                         .kind = (uint8_t)kind};
}

static void txn_send(struct txn_client *t, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
static void txn_send(struct txn_client *t, const char *format, ...)
{
    char line[512];
    va_list args;
    va_start(args, format);
    int len = vsnprintf(line, sizeof(line), format, args);
    va_end(args);
    buffer_clear(&t->client->out);
    client_send(t->client, line, (size_t)len);
}

/* The same as txn_ask() sends, as a script. */
static void txn_ask_script(struct txn_client *t, unsigned a, unsigned b, unsigned amount)
{
    if (t->kind == KIND_MOVE)
        txn_send(
            t,
            "EVAL \"return {redis.call('DECRBY','a%u',%u),redis.call('INCRBY','a%u',%u)}\" 0\r\n",
            a, amount, b, amount);
    else
        txn_send(t,
                 "EVAL \"local t = {} for i = 0,2 do t[i+1] = redis.call('%s','r%uk'..i) end "
                 "return t\" %u r%uk0\r\n",
                 t->kind == KIND_READ ? "GET" : "INCR", t->row, amount % 2, t->row);
}

static void txn_ask(struct txn_client *t)
{
    unsigned a = (unsigned)prng_below(&txns.prng, ACCOUNTS);
    unsigned b = (unsigned)prng_below(&txns.prng, ACCOUNTS - 1);
    unsigned amount = 1 + (unsigned)prng_below(&txns.prng, 5);
    b += b >= a;
    t->kind = (enum txn_kind)prng_below(&txns.prng, KINDS);
    t->row = t->kind == KIND_COUNT  ? 1
             : t->kind == KIND_READ ? (unsigned)prng_below(&txns.prng, TXN_ROWS)
             : t->kind == KIND_PEEK ? (unsigned)prng_below(&txns.prng, TXN_ROWS)
                                    : 0;
    t->busy = true;
    t->second = t->noted = false;
    t->value = ++txns.values;
    int64_t v = t->value;
    t->script = (t->kind == KIND_MOVE || t->kind == KIND_READ || t->kind == KIND_COUNT) &&
                prng_below(&txns.prng, 3) == 0;
    if (t->script) {
        if (t->kind != KIND_MOVE)
            txn_note(t, t->kind == KIND_READ ? LINEAR_READ : LINEAR_INCR, t->kind == KIND_COUNT, 0);
        txn_ask_script(t, a, b, amount);
        return;
    }
    switch (t->kind) {
    case KIND_MOVE:
        txn_send(t, "MULTI\r\nDECRBY a%u %u\r\nINCRBY a%u %u\r\nEXEC\r\n", a, amount, b, amount);
        return;
    case KIND_SUM:
        txn_send(t, "MULTI\r\nGET a0\r\nGET a1\r\nGET a2\r\nGET a3\r\nGET a4\r\nGET a5\r\n"
                    "GET a6\r\nGET a7\r\nEXEC\r\n");
        return;
    case KIND_WRITE:
        txn_note(t, LINEAR_WRITE, v, 0);
        txn_send(t, "MSET r0k0 %" PRId64 " r0k1 %" PRId64 " r0k2 %" PRId64 "\r\n", v, v, v);
        return;
    case KIND_CAS:
        txn_send(t, "WATCH r0k0 r0k1 r0k2\r\nGET r0k%u\r\n", amount % 3);
        return;
    case KIND_READ:
        txn_note(t, LINEAR_READ, 0, 0);
        txn_send(t, "MULTI\r\nGET r%uk0\r\nGET r%uk1\r\nGET r%uk2\r\nEXEC\r\n", t->row, t->row,
                 t->row);
        return;
    case KIND_PEEK:
        txn_note(t, LINEAR_READ, 0, 0);
        txn_send(t, "GET r%uk%u\r\n", t->row, amount % 3);
        return;
    case KIND_COUNT:
        txn_note(t, LINEAR_INCR, 1, 0);
        txn_send(t, "MULTI\r\nINCR r1k0\r\nINCR r1k1\r\nINCR r1k2\r\nEXEC\r\n");
        return;
    case KIND_PLAIN:
        txn_send(t, "INCR p%u\r\nINCR p%u\r\nINCR p%u\r\nINCR p%u\r\nINCR p%u\r\n", a, b, a, b, a);
        return;
    default: /* to and fro: one of the two is always there, once written */
        txn_send(t, "RENAMENX s0 s1\r\nRENAMENX s1 s0\r\n");
        return;
    }
}

/* --- what comes back --- */

/* Replies that are whole: the last line of each, in order; -1: not all of them. An array counts as
 * its elements. */
struct txn_reply {
    char type;
    int64_t value; /* LINEAR_ABSENT: null */
    const char *text;
};

static int txn_parse(const char *at, struct txn_reply *replies, int max)
{
    int count = 0;
    while (*at != '\0' && count < max) {
        const char *end = strchr(at, '\n');
        if (end == NULL)
            return -1;
        struct txn_reply r = {*at, strtoll(at + 1, NULL, 10), at};
        if (*at == '$' && r.value >= 0) {
            const char *value = end + 1;
            end = strchr(value, '\n');
            if (end == NULL)
                return -1;
            r.value = strtoll(value, NULL, 10);
        } else if (*at == '$' || (*at == '*' && r.value < 0)) {
            r.value = LINEAR_ABSENT;
        }
        replies[count++] = r;
        at = end + 1;
    }
    return count;
}

static void txn_end(struct txn_client *t, int64_t result)
{
    if (t->noted) {
        txns.ops[t->op].ret = ++txns.now;
        txns.ops[t->op].result = result;
    }
    txns.done[t->kind]++;
    t->busy = false;
}

/* It surely had no effect. */
static void txn_refused(struct txn_client *t, const char *text)
{
    bool uncertain = strncmp(text, "-UNCERTAIN", 10) == 0;
    if (!uncertain && strncmp(text, "-CLUSTERDOWN", 12) != 0 && strncmp(text, "-TRYAGAIN", 9) != 0)
        txn_wrong("%s", text);
    if (t->noted && (!uncertain || txns.ops[t->op].kind == LINEAR_READ)) {
        txns.ops[t->op].ret = ++txns.now; /* a read that saw nothing: no operation */
        txns.ops[t->op].kind = LINEAR_KINDS;
    }
    t->watches |= t->kind == KIND_CAS;
    txns.uncertain += uncertain;
    txns.refused++;
    t->busy = false;
}

static void txn_sum(const struct txn_reply *r)
{
    int64_t sum = 0;
    for (unsigned i = 0; i < ACCOUNTS; i++)
        sum += r[i].value;
    if (sum != ACCOUNT_SUM)
        txn_wrong("the sum of the accounts is %" PRId64, sum);
}

static void txn_cas(struct txn_client *t, const struct txn_reply *r)
{
    int64_t v = t->value;
    t->second = true;
    t->expected = r[1].value;
    txn_note(t, LINEAR_CAS, v, t->expected);
    txn_send(t,
             "MULTI\r\nSET r0k0 %" PRId64 "\r\nSET r0k1 %" PRId64 "\r\nSET r0k2 %" PRId64
             "\r\nEXEC\r\n",
             v, v, v);
}

static const struct {
    int replies, skip; /* all; those before the result */
} txn_shapes[KINDS] = {
    [KIND_MOVE] = {6, 4},  [KIND_SUM] = {18, 10}, [KIND_WRITE] = {1, 0},
    [KIND_CAS] = {2, 0},   [KIND_READ] = {8, 5},  [KIND_PEEK] = {1, 0},
    [KIND_COUNT] = {8, 5}, [KIND_PLAIN] = {5, 0}, [KIND_RENAME] = {2, 0},
};

static void txn_answered(struct txn_client *t, const struct txn_reply *r)
{
    switch (t->kind) {
    case KIND_SUM:
        txn_sum(r);
        break;
    case KIND_CAS:
        if (!t->second) {
            txn_cas(t, r);
            return;
        }
        txn_end(t, 1);
        return;
    case KIND_READ:
    case KIND_COUNT:
        if (r[0].value != r[1].value || r[1].value != r[2].value)
            txn_wrong("a row has %" PRId64 ", %" PRId64 ", %" PRId64 " at once", r[0].value,
                      r[1].value, r[2].value);
        break;
    case KIND_RENAME:
        break;
    default:
        break;
    }
    txn_end(t, r[0].value);
}

/* A watched key was written, whatever it holds now. */
static void txn_broken(struct txn_client *t)
{
    txns.broken++;
    if (t->kind != KIND_CAS && !t->watches)
        txn_wrong("EXEC without WATCH found a key written");
    if (t->noted)
        txns.ops[t->op].kind = LINEAR_KINDS;
    t->watches = false;
    t->busy = false;
}

static void txn_answer(struct txn_client *t)
{
    struct buffer *out = &t->client->out;
    struct txn_reply r[20];
    char text[4096];
    if (t->client->runnable || out->len == 0)
        return;
    assert_true(out->len < sizeof(text));
    memcpy(text, out->data, out->len);
    text[out->len] = '\0';
    int want = t->second ? 8 : txn_shapes[t->kind].replies;
    int skip = t->second ? 5 : txn_shapes[t->kind].skip;
    if (t->script) {
        want -= skip - 1;
        skip = 1;
    }
    int count = txn_parse(text, r, 20);
    if (count < want && (skip == 0 || count < skip))
        return;
    for (int i = skip > 0 ? skip - 1 : 0; i < count; i++) {
        if (r[i].type != '-' || strncmp(r[i].text, "-ERR no such key", 16) == 0)
            continue;
        txn_refused(t, r[i].text);
        return;
    }
    if (skip > 0 && r[skip - 1].value == LINEAR_ABSENT)
        txn_broken(t);
    else if (count == want) {
        t->watches &= skip == 0 || t->script;
        txns.scripts += t->script;
        txn_answered(t, r + skip);
    }
}

static void txn_lost(struct txn_client *t)
{
    if (t->noted && txns.ops[t->op].kind == LINEAR_READ)
        txns.ops[t->op].kind = LINEAR_KINDS;
    t->busy = false;
}

static void txn_run(struct rig *r, uint64_t us, bool asks)
{
    for (uint64_t end_us = world_now_us(r->world) + us;
         world_now_us(r->world) < end_us && txns.wrong[0] == '\0';) {
        bool busy = false;
        for (unsigned i = 0; i < TXN_CLIENTS; i++) {
            struct txn_client *t = &txns.clients[i];
            unsigned node = i % r->count + 1;
            if (t->client != NULL && t->client->session == NULL) { /* its node died */
                if (t->busy)
                    txn_lost(t);
                buffer_free(&t->client->out);
                free(t->client);
                t->client = NULL;
            }
            if (t->client == NULL && process_state(r->p[node]) == PROCESS_UP &&
                !host_of(r, node)->on.node->loading)
                t->client = client_connect(r, node);
            if (t->client != NULL && t->busy)
                txn_answer(t);
            if (t->client != NULL && !t->busy && asks)
                txn_ask(t);
            busy |= t->busy;
        }
        if (!busy && !asks)
            return;
        rig_run(r, 1000);
    }
}

/* Whether nothing is locked and no decision is kept, on any leader. */
static bool rig_clean(struct rig *r, bool decisions)
{
    for (unsigned p = 0; p < PARTITIONS; p++) {
        unsigned leader = leader_of(r, p);
        struct machine_gate gate;
        if (leader == 0)
            return false;
        if (machine_gate_look(groups_find(host_of(r, leader)->on.groups, p), &gate) != 0)
            continue; /* not in memory: nothing is in its way */
        if (gate.txns > 0 || (decisions && gate.decisions > 0))
            return false;
    }
    return true;
}

static void txn_judge(struct rig *r)
{
    static const struct linear_limits limits = LINEAR_LIMITS_DEFAULT;
    BUFFER_AUTO struct buffer report = {0};
    struct linear_result result = {0};
    size_t kept = 0;
    for (size_t i = 0; i < txns.count; i++)
        if (txns.ops[i].kind != LINEAR_KINDS)
            txns.ops[kept++] = txns.ops[i];
    assert_int_equal(linear_check(txns.ops, kept, &limits, &report, &result), 0);
    buffer_append_u8(&report, 0);
    if (result.verdict == LINEAR_VIOLATION)
        txn_wrong("not strictly serializable: %s", (const char *)report.data);
    assert_true(result.verdict != LINEAR_UNKNOWN);
}

static void txn_finish(struct rig *r)
{
    rig_heal(r);
    static const struct net_rates quiet = {.delay_min_us = 100, .delay_mean_us = 300};
    net_set_rates(r->net, &quiet);
    txn_run(r, 20000000, false);
    rig_leaders(r);
    uint64_t begun_us = world_now_us(r->world);
    for (unsigned n = 0; n < 100 && txns.wrong[0] == '\0' && !rig_clean(r, false); n++)
        rig_run(r, 100000);
    if (!rig_clean(r, false))
        txn_wrong("keys stay locked");
    uint64_t unlocked_ms = (world_now_us(r->world) - begun_us) / 1000;
    for (unsigned i = 0; i < TXN_CLIENTS; i++) {
        struct txn_client *t = &txns.clients[i];
        if (t->busy)
            txn_wrong("client %u has no answer to %u", i, t->kind);
        if (t->client != NULL && t->client->session != NULL) {
            client_free(t->client);
        } else if (t->client != NULL) {
            buffer_free(&t->client->out);
            free(t->client);
        }
        t->client = NULL;
        t->busy = false;
    }
    if (txns.wrong[0] != '\0')
        return;
    struct client *c = client_connect(r, 1);
    int64_t sum = 0;
    for (unsigned i = 0; i < ACCOUNTS; i++) {
        char line[32];
        snprintf(line, sizeof(line), "INCRBY a%u 0", i);
        struct slice got = client_ask(c, line, 4);
        sum += got.len > 1 ? strtoll((const char *)got.data + 1, NULL, 10) : 0;
    }
    if (sum != ACCOUNT_SUM)
        txn_wrong("in the end the sum is %" PRId64, sum);
    struct slice got = client_ask(c, "EXISTS s0 s1", 4);
    if (got.len < 2 || got.data[1] != '1')
        txn_wrong("of two names that are renamed to one another are there: %.*s", (int)got.len,
                  (const char *)got.data);
    client_free(c);
    txn_judge(r);
    if (txns.wrong[0] != '\0')
        return;
    rig_run(r, 80000000);
    if (!rig_clean(r, true))
        txn_wrong("decisions are kept for ever");
    print_message("%" PRIu64 " moves, %" PRIu64 " sums, %" PRIu64 " writes, %" PRIu64
                  " cas (%" PRIu64 " broken), %" PRIu64 " refused, %" PRIu64 " uncertain, %" PRIu64
                  " scripts; unlocked after %" PRIu64 " ms\n",
                  txns.done[KIND_MOVE], txns.done[KIND_SUM], txns.done[KIND_WRITE],
                  txns.done[KIND_CAS], txns.broken, txns.refused, txns.uncertain, txns.scripts,
                  unlocked_ms);
}

/* One run; what is wrong, or empty. */
static inline const char *txn_load_run(uint64_t seed, unsigned rounds)
{
    memset(&txns, 0, sizeof(txns));
    txns.prng = prng_make(seed);
    txns.ops = mem_zalloc(TXN_OPS_MAX * sizeof(*txns.ops));
    rig.often_flush = seed % 2 == 0;
    rig.small_cache = seed % 3 == 0;
    rig_start(&rig, seed, 4, 3);
    struct net_rates rates = {.delay_min_us = 100,
                              .delay_mean_us = 500,
                              .loss_permille = 2,
                              .double_permille = 20,
                              .reorder_permille = 20};
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 1);
    client_expect(c, "MSET a0 100 a1 100 a2 100 a3 100 a4 100 a5 100 a6 100 a7 100 s0 1",
                  "+OK\r\n");
    client_free(c);
    net_set_rates(rig.net, &rates);
    for (unsigned n = 0; n < rounds && txns.wrong[0] == '\0'; n++) {
        txn_run(&rig, 1500000, true);
        rig_fault(&rig, &txns.prng, 5);
    }
    if (txns.wrong[0] == '\0')
        txn_finish(&rig);
    for (unsigned i = 0; i < TXN_CLIENTS; i++)
        if (txns.clients[i].client != NULL && txns.clients[i].client->session != NULL)
            client_free(txns.clients[i].client);
    rig_end(&rig);
    free(txns.ops);
    return txns.wrong;
}
