#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "sim/cluster/general/cluster_callers_private.h"

#define APART_MS 60000 /* that a session may begin ahead of a partition's time */

/* --- the records --- */

static void note(struct sim_caller *a, enum linear_kind kind, int64_t arg, int64_t expected)
{
    struct cluster_callers *c = a->of;
    struct linear_op op = {
        .key = a->key, .arg = arg, .expected = expected, .client = a->id, .kind = (uint8_t)kind};
    a->noted = history_call(&c->history, &op, ++c->clock, &a->op) == 0;
    a->ops = 1;
}

size_t callers_note_all(struct cluster_callers *c, struct linear_op op)
{
    size_t first = 0, id;
    ++c->clock;
    for (unsigned i = 0; i < SINGLES + ROWS; i++) {
        op.key = i < SINGLES ? i : ROW_ID + i - SINGLES;
        CHECK(history_call(&c->history, &op, c->clock, &id) == 0);
        first = i == 0 ? id : first;
    }
    return first;
}

/* All keys are gone at one moment each, and each row's keys together for who reads them so. */
static void note_flush(struct sim_caller *a)
{
    struct linear_op op = {
        .arg = LINEAR_ABSENT, .expected = LINEAR_ABSENT, .client = a->id, .kind = LINEAR_WRITE};
    a->op = callers_note_all(a->of, op);
    a->ops = SINGLES + ROWS;
    a->noted = true;
}

/* --- asking --- */

static void send(struct sim_caller *a, unsigned replies, const char *text)
{
    a->replies = replies;
    a->refused = false;
    world_note(a->of->sim->world, process_id(a->conn.host->p), "client %u at %" PRIu64 ": %s",
               a->id, a->of->clock, text);
    cluster_conn_send(&a->conn, slice_str(text));
}

static bool writes(const struct sim_caller *a)
{
    static const uint32_t kinds = 1u << KIND_SET | 1u << KIND_DEL | 1u << KIND_INCR |
                                  1u << KIND_ROW_SET | 1u << KIND_ROW_INCR | 1u << KIND_MOVE |
                                  1u << KIND_APPEND;
    return a->second || (kinds >> a->kind & 1);
}

/* Faults step wall clocks for good. Then the cluster may have no common time, and may refuse every
 * session as too old or as begun in the future (docs/reference/connections.md). */
static bool clocks_apart(const struct cluster_sim *s)
{
    uint64_t first_ms = UINT64_MAX, last_ms = 0;
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        if (s->p[i] == NULL)
            continue;
        uint64_t wall_ms = process_wall_ms(s->p[i]);
        first_ms = wall_ms < first_ms ? wall_ms : first_ms;
        last_ms = wall_ms > last_ms ? wall_ms : last_ms;
    }
    return last_ms - first_ms > APART_MS;
}

/* The number stands before EXEC, or before the one command; half of the writes have none. All swaps
 * have one while sessions have to work, so `liveness` fails if they don't. */
static void number(struct sim_caller *a, unsigned replies, char text[SAID_BYTES])
{
    struct cluster_callers *c = a->of;
    if (!c->numbers || a->entering || !writes(a))
        return;
    if ((a->kind != KIND_SWAP || clocks_apart(c->sim)) && prng_below(&c->number_random, 2) == 0)
        return;
    const char *exec = strstr(text, "EXEC\r\n");
    int before = exec != NULL ? (int)(exec - text) : 0;
    int len = snprintf(a->said, SAID_BYTES, "%.*sREQ %" PRIu64 " %s", before, text, ++a->number,
                       text + before);
    CHECK(len > 0 && len < SAID_BYTES);
    memcpy(text, a->said, (size_t)len + 1);
    a->numbered = true;
    a->repeats = 0;
    a->said_replies = replies;
}

void caller_say(struct sim_caller *a, unsigned replies, const char *format, ...)
{
    char text[SAID_BYTES];
    va_list args;
    va_start(args, format);
    int len = vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    CHECK(len > 0 && len < SAID_BYTES);
    number(a, replies, text);
    send(a, replies, text);
}

/* What a swap looks at first; key: of a row. */
static void ask_watch(struct sim_caller *a, unsigned key)
{
    unsigned x = (unsigned)a->key, row = x - ROW_ID;
    if (a->kind == KIND_SWAP)
        caller_say(a, 2, "WATCH k%u\r\nGET k%u\r\n", x, x);
    else
        caller_say(a, 2, "WATCH r%uk0 r%uk1 r%uk2\r\nGET r%uk%u\r\n", row, row, row, row, key);
}

/* The same as a script, where there is one. false: it is to be asked for plainly. */
static bool is_script(struct sim_caller *a)
{
    struct cluster_callers *c = a->of;
    if (c->auditing || prng_below(&c->script_random, SCRIPT_EVERY) != 0)
        return false;
    world_mark(c->sim->world, "by_script");
    return true;
}

static void ask_single_script(struct sim_caller *a, unsigned key)
{
    if (a->kind == KIND_GET && key % 2 == 0)
        caller_say(a, 1, "EVAL \"return redis.call('GET', ARGV[1])\" 0 k%u\r\n", key);
    else if (a->kind == KIND_GET)
        caller_say(a, 1, "EVAL \"return redis.call('GET', KEYS[1])\" 1 k%u\r\n", key);
    else if (a->kind == KIND_SET)
        caller_say(a, 1,
                   "EVAL \"return redis.call('SET', KEYS[1], ARGV[1])\" 1 k%u %" PRId64 "\r\n", key,
                   a->value);
    else if (a->kind == KIND_DEL)
        caller_say(a, 1, "EVAL \"return redis.call('DEL', KEYS[1])\" 1 k%u\r\n", key);
    else /* what it writes depends on what it read */
        caller_say(a, 1,
                   "EVAL \"local v = (redis.call('GET', KEYS[1]) or 0) + 1 "
                   "redis.call('SET', KEYS[1], v) return v\" 1 k%u\r\n",
                   key);
}

/* Each request counts the key up: plainly, by a script, or by one that then reads an account, which
 * may be locked or of another partition. */
static void ask_pipeline(struct sim_caller *a, unsigned key)
{
    struct prng *random = &a->of->script_random;
    BUFFER_AUTO struct buffer text = {0};
    world_mark(a->of->sim->world, "pipelined");
    for (unsigned i = 0; i < PIPELINE; i++) {
        uint64_t way = prng_below(random, 4);
        note(a, LINEAR_INCR, 1, LINEAR_ABSENT);
        CHECK(a->noted);
        if (way == 0)
            buffer_printf(&text, "INCR k%u\r\n", key);
        else
            buffer_printf(&text,
                          "EVAL \"local v = redis.call('INCR', KEYS[1]) "
                          "if ARGV[1] then redis.call('GET', ARGV[1]) end return v\" 1 k%u",
                          key);
        if (way == 1)
            buffer_printf(&text, " a%u", (unsigned)prng_below(random, ACCOUNTS));
        if (way != 0)
            buffer_append_str(&text, "\r\n");
    }
    buffer_append_u8(&text, 0);
    a->piped = PIPELINE - 1;
    send(a, PIPELINE, (const char *)text.data);
}

void caller_ask_single(struct sim_caller *a, unsigned key)
{
    struct cluster_callers *c = a->of;
    a->key = key;
    a->partition = callers_partition(c, key);
    if (key % 3 == 0 && a->kind != KIND_GET)
        a->kind = KIND_INCR;
    else if (a->kind == KIND_INCR)
        a->kind = KIND_SET;
    a->value = ++c->next_value;
    bool script = a->kind != KIND_SWAP && is_script(a);
    switch (a->kind) {
    case KIND_GET:
        note(a, LINEAR_READ, 0, LINEAR_ABSENT);
        script ? ask_single_script(a, key) : caller_say(a, 1, "GET k%u\r\n", key);
        break;
    case KIND_SET:
        note(a, LINEAR_WRITE, a->value, LINEAR_ABSENT);
        script ? ask_single_script(a, key)
               : caller_say(a, 1, "SET k%u %" PRId64 "\r\n", key, a->value);
        break;
    case KIND_DEL:
        note(a, LINEAR_DELETE, 0, LINEAR_ABSENT);
        script ? ask_single_script(a, key) : caller_say(a, 1, "DEL k%u\r\n", key);
        break;
    case KIND_INCR:
        if (script && prng_below(&c->script_random, 2) == 0) {
            ask_pipeline(a, key);
            break;
        }
        note(a, LINEAR_INCR, 1, LINEAR_ABSENT);
        script ? ask_single_script(a, key) : caller_say(a, 1, "INCR k%u\r\n", key);
        break;
    default:
        ask_watch(a, 0);
    }
}

void caller_ask_row(struct sim_caller *a, unsigned row, unsigned key)
{
    struct cluster_callers *c = a->of;
    bool counted = row == ROWS - 1;
    if (counted && (a->kind == KIND_ROW_SET || a->kind == KIND_ROW_SWAP))
        a->kind = KIND_ROW_INCR;
    else if (!counted && a->kind == KIND_ROW_INCR)
        a->kind = KIND_ROW_SET;
    a->key = ROW_ID + row;
    int64_t v = a->value = ++c->next_value;
    switch (a->kind) {
    case KIND_ROW_SET:
        note(a, LINEAR_WRITE, v, LINEAR_ABSENT);
        caller_say(a, 1, "MSET r%uk0 %" PRId64 " r%uk1 %" PRId64 " r%uk2 %" PRId64 "\r\n", row, v,
                   row, v, row, v);
        break;
    case KIND_ROW_SWAP:
        ask_watch(a, key);
        break;
    case KIND_ROW_GET:
        note(a, LINEAR_READ, 0, LINEAR_ABSENT);
        caller_say(a, 5, "MULTI\r\nGET r%uk0\r\nGET r%uk1\r\nGET r%uk2\r\nEXEC\r\n", row, row, row);
        break;
    case KIND_ROW_PEEK:
        note(a, LINEAR_READ, 0, LINEAR_ABSENT);
        if (is_script(a))
            caller_say(a, 1, "EVAL \"return redis.call('GET', KEYS[1])\" 1 r%uk%u\r\n", row, key);
        else
            caller_say(a, 1, "GET r%uk%u\r\n", row, key);
        break;
    default:
        note(a, LINEAR_INCR, 1, LINEAR_ABSENT);
        if (is_script(a)) {
            caller_say(a, 1,
                       "EVAL \"local r = {} for i, k in ipairs(KEYS) do "
                       "r[i] = redis.call('INCR', k) end return r\" 3 r%uk0 r%uk1 r%uk2\r\n",
                       row, row, row);
            break;
        }
        caller_say(a, 5, "MULTI\r\nINCR r%uk0\r\nINCR r%uk1\r\nINCR r%uk2\r\nEXEC\r\n", row, row,
                   row);
    }
}

unsigned callers_list_found(uint8_t appends, uint32_t entries)
{
    _Static_assert(SERIAL_LISTS == 4, "two lists are left");
    unsigned left = ~(unsigned)appends & 0xf;
    return (unsigned)__builtin_ctz(entries % 2 == 0 ? left : left & (left - 1));
}

/* The list that is read is not declared, and is known only when list x has been read. */
static void ask_lists_script(struct sim_caller *a, unsigned x, unsigned y, unsigned n)
{
    uint8_t appends = a->of->txns[a->txn].appends;
    char found[128];
    snprintf(found, sizeof(found),
             "redis.call('GET', redis.call('STRLEN', KEYS[1]) / %d %% 2 == 0 and 'l%u' or 'l%u')",
             NUMBER_CHARS, callers_list_found(appends, 0), callers_list_found(appends, 1));
    if (prng_below(&a->of->script_random, 2) == 0)
        caller_say(a, 1,
                   "EVAL \"return {redis.call('APPEND', KEYS[1], ARGV[1]), "
                   "redis.call('APPEND', KEYS[2], ARGV[1]), %s}\" 2 l%u l%u %06x\r\n",
                   found, x, y, n);
    else
        caller_say(a, 5,
                   "MULTI\r\nAPPEND l%u %06x\r\nAPPEND l%u %06x\r\nEVAL \"return %s\" 1 l%u\r\n"
                   "EXEC\r\n",
                   x, n, y, n, found, x);
}

static void ask_lists(struct sim_caller *a)
{
    struct cluster_callers *c = a->of;
    unsigned x = (unsigned)prng_below(&c->random, SERIAL_LISTS);
    unsigned y = (x + 1 + (unsigned)prng_below(&c->random, SERIAL_LISTS - 1)) % SERIAL_LISTS;
    unsigned z = (unsigned)prng_below(&c->random, SERIAL_LISTS);
    while (z == x || z == y)
        z = (z + 1) % SERIAL_LISTS;
    CHECK(c->txn_count < TXNS_MAX);
    a->txn = c->txn_count++;
    uint8_t appends = a->kind == KIND_APPEND ? (uint8_t)(1u << x | 1u << y) : 0;
    c->txns[a->txn] =
        (struct serial_txn){.call = ++c->clock, .ret = SERIAL_NEVER, .appends = appends};
    if (a->kind == KIND_LOOK) {
        caller_say(a, 6, "MULTI\r\nGET l0\r\nGET l1\r\nGET l2\r\nGET l3\r\nEXEC\r\n");
        return;
    }
    unsigned n = (unsigned)a->txn + 1;
    a->finds = is_script(a);
    c->txns[a->txn].reads = (uint8_t)(a->finds ? appends : appends | 1u << z);
    if (a->finds) {
        ask_lists_script(a, x < y ? x : y, x < y ? y : x, n);
        return;
    }
    caller_say(a, 5, "MULTI\r\nAPPEND l%u %06x\r\nAPPEND l%u %06x\r\nGET l%u\r\nEXEC\r\n",
               x < y ? x : y, n, x < y ? y : x, n, z);
}

/* From x to y; where all is apart, who is of keyspace 0 comes behind who is not. */
static void ask_move(struct sim_caller *a, unsigned x, unsigned y, int amount)
{
    if (!a->of->apart) {
        caller_say(a, 4, "MULTI\r\nDECRBY a%u %d\r\nINCRBY a%u %d\r\nEXEC\r\n", x, amount, y,
                   amount);
        return;
    }
    if (callers_is_common(x) && !callers_is_common(y)) {
        unsigned z = x;
        x = y;
        y = z;
        amount = -amount;
    }
    const char *leave = "SELECT 0\r\n";
    a->inside = !callers_is_common(y);
    caller_say(a, a->inside ? 4 : 5, "MULTI\r\n%sINCRBY a%u %d\r\n%sINCRBY a%u %d\r\nEXEC\r\n",
               callers_is_common(x) ? leave : "", x, -amount,
               callers_is_common(y) && !callers_is_common(x) ? leave : "", y, amount);
}

static void ask_sum(struct sim_caller *a)
{
    if (a->of->apart)
        caller_say(
            a, ACCOUNTS + 3,
            "MULTI\r\nGET a1\r\nGET a3\r\nGET a5\r\nGET a7\r\nSELECT 0\r\nGET a0\r\nGET a2\r\n"
            "GET a4\r\nGET a6\r\nEXEC\r\n");
    else
        caller_say(a, ACCOUNTS + 2,
                   "MULTI\r\nGET a0\r\nGET a1\r\nGET a2\r\nGET a3\r\nGET a4\r\nGET a5\r\nGET a6\r\n"
                   "GET a7\r\nEXEC\r\n");
    a->inside = !a->of->apart;
}

/* Of both keyspaces where there are two: else the accounts' sum would change. */
static void ask_flush(struct sim_caller *a)
{
    note_flush(a);
    if (a->of->beside || (!a->of->apart && prng_below(&a->of->flush_random, 2) == 0))
        caller_say(a, 1, "FLUSHDB\r\n");
    else
        caller_say(a, 1, "FLUSHALL\r\n");
}

/* Few clients ask for keys whose partitions have served nobody since the last mark first: chance
 * would leave one out. */
static unsigned single_key(struct cluster_callers *c)
{
    unsigned drawn = (unsigned)prng_below(&c->random, SINGLES);
    for (unsigned i = 0; c->beside && i < SINGLES; i++) {
        unsigned key = (drawn + i) % SINGLES;
        if ((c->served >> callers_partition(c, key) & 1) == 0)
            return key;
    }
    return drawn;
}

void caller_ask(struct sim_caller *a)
{
    struct cluster_callers *c = a->of;
    unsigned x = (unsigned)prng_below(&c->random, ACCOUNTS);
    unsigned y = (x + 1 + (unsigned)prng_below(&c->random, ACCOUNTS - 1)) % ACCOUNTS;
    unsigned amount = 1 + (unsigned)prng_below(&c->random, 5);
    a->second = a->noted = false;
    a->busy = true;
    if (a->kind == KIND_FLUSH)
        ask_flush(a);
    else if (a->kind < KIND_ROW_SET)
        caller_ask_single(a, single_key(c));
    else if (a->kind < KIND_MOVE)
        caller_ask_row(a, (unsigned)prng_below(&c->random, ROWS), x % ROW_KEYS);
    else if (a->kind == KIND_MOVE)
        ask_move(a, x, y, (int)amount);
    else if (a->kind == KIND_SUM)
        ask_sum(a);
    else
        ask_lists(a);
}
/* --- swaps, and what is sent again --- */

/* The one that was sent before: if neither it nor anybody else has written, or it alone has. What
 * else is there may be in its place, and must not be overwritten now. */
static void swap_again(struct sim_caller *a, int64_t now)
{
    if (now == a->seen || now == a->value) {
        a->second = true;
        send(a, a->said_replies, a->said);
        return;
    }
    cluster_conn_close(&a->conn); /* with its WATCH */
    caller_over(a);
}

void caller_swap(struct sim_caller *a, int64_t seen)
{
    int64_t v = a->value;
    if (a->repeated) {
        swap_again(a, seen);
        return;
    }
    if (seen == LINEAR_ABSENT)
        world_mark(a->of->sim->world, "watched_absent");
    a->seen = seen;
    a->second = true;
    note(a, LINEAR_CAS, v, seen);
    if (a->kind == KIND_SWAP) {
        caller_say(a, 3, "MULTI\r\nSET k%u %" PRId64 "\r\nEXEC\r\n", (unsigned)a->key, v);
        return;
    }
    unsigned row = (unsigned)a->key - ROW_ID;
    caller_say(a, 5,
               "MULTI\r\nSET r%uk0 %" PRId64 "\r\nSET r%uk1 %" PRId64 "\r\nSET r%uk2 %" PRId64
               "\r\nEXEC\r\n",
               row, v, row, v, row, v);
}

void caller_repeat(struct sim_caller *a)
{
    bool swaps = a->kind == KIND_SWAP || a->kind == KIND_ROW_SWAP;
    a->owed = a->second = false;
    a->busy = a->repeated = true;
    a->inside = false; /* it may leave the keyspace */
    world_mark(a->of->sim->world, swaps ? "swap_sent_again" : "sent_again");
    if (swaps)
        ask_watch(a, 0);
    else
        send(a, a->said_replies, a->said);
}

/* As it was said, or behind another WATCH. */
void caller_prove(struct sim_caller *a)
{
    char text[SAID_BYTES + 64];
    bool watches = prng_below(&a->of->number_random, 2) == 0;
    const char *watch = !watches ? "" : a->kind == KIND_SWAP ? "WATCH k1\r\n" : "WATCH r0k1 k2\r\n";
    a->busy = a->second = true;
    snprintf(text, sizeof(text), "%s%s", watch, a->said);
    send(a, a->said_replies + watches, text);
}
