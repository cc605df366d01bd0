/* Strings: GET, SET and their kin, as Redis 7.0 answers them. SET IFEQ and DELIFEQ follow Valkey,
 * and SET IFNE, DELEX and MSETEX follow Redis 8. */
#include <limits.h>

#include "base/buffer.h"
#include "base/mem.h"
#include "base/number.h"
#include "base/status.h"
#include "call/call.h"
#include "call/call_edit.h"
#include "call/handlers.h"
#include "call/refusal.h"
#include "handlers/expiry.h"
#include "machine/machine.h"
#include "node/config.h"
#include "store/table.h"

/* --- GET, SET --- */

enum set_flags {
    SET_NX = 1,
    SET_XX = 2,
    SET_KEEPTTL = 4,
    SET_GET = 8,
    SET_PERSIST = 16,
    SET_IFEQ = 32,
    SET_IFNE = 64,
    SET_COMPARES = SET_IFEQ | SET_IFNE,
    SET_CONDITIONS = SET_NX | SET_XX | SET_COMPARES,
};

struct set_options {
    unsigned flags;
    enum expiry_unit unit;
    int expire_arg; /* index of the time, 0: none */
    int equal_arg;  /* index of the value after IFEQ or IFNE */
};

/* Only early releases put a comparison into a log entry. To them it was a syntax error, and all
 * replicas must agree. */
static bool is_comparison(const struct call *c, int i, const char *name)
{
    return call_arg_is(c, i, name) && i + 1 < c->argc && !call_in_entry(c);
}

static void reply_bad_option(struct call *c, int i, unsigned allowed)
{
    if ((allowed & SET_COMPARES) && (is_comparison(c, i, "IFDEQ") || is_comparison(c, i, "IFDNE")))
        reply_error(c, "ERR syntax error (Torc lacks IFDEQ and IFDNE: use IFEQ or IFNE)");
    else
        reply_syntax_error(c);
}

static unsigned set_flag_at(const struct call *c, int i)
{
    if (call_arg_is(c, i, "NX"))
        return SET_NX;
    if (call_arg_is(c, i, "XX"))
        return SET_XX;
    if (call_arg_is(c, i, "GET"))
        return SET_GET;
    if (call_arg_is(c, i, "KEEPTTL"))
        return SET_KEEPTTL;
    if (call_arg_is(c, i, "PERSIST"))
        return SET_PERSIST;
    return is_comparison(c, i, "IFEQ") ? SET_IFEQ : is_comparison(c, i, "IFNE") ? SET_IFNE : 0;
}

/* The conditions that must not precede this one. As in Redis 8.8, NX or XX may follow IFNE. */
static unsigned rivals_of(unsigned condition)
{
    return ~condition & (condition & SET_COMPARES ? SET_CONDITIONS : SET_CONDITIONS & ~SET_IFNE);
}

/* Parses an expiry and the `allowed` flags from argv[from] on. Replies and returns false on an
 * error. */
static bool set_options_parse(struct call *c, int from, unsigned allowed, struct set_options *o)
{
    static const struct {
        const char *name;
        enum expiry_unit unit;
    } units[] = {
        {"EX", EXPIRY_S}, {"PX", EXPIRY_MS}, {"EXAT", EXPIRY_AT_S}, {"PXAT", EXPIRY_AT_MS}};
    *o = (struct set_options){0};
    for (int i = from; i < c->argc; i++) {
        bool known = false;
        for (size_t u = 0; u < ARRAY_SIZE(units) && !known; u++) {
            if (!call_arg_is(c, i, units[u].name) || i + 1 >= c->argc)
                continue;
            if (o->flags & (SET_KEEPTTL | SET_PERSIST) ||
                (o->expire_arg != 0 && o->unit != units[u].unit))
                break; /* the same unit again is fine: the last one counts */
            o->unit = units[u].unit;
            o->expire_arg = ++i;
            known = true;
        }
        if (known)
            continue;
        unsigned flag = set_flag_at(c, i) & allowed;
        if (flag == 0 || (flag & SET_CONDITIONS && o->flags & rivals_of(flag)) ||
            (flag & (SET_KEEPTTL | SET_PERSIST) && o->expire_arg != 0))
            return reply_bad_option(c, i, allowed), false;
        o->flags |= flag;
        if (flag & SET_COMPARES)
            o->equal_arg = ++i;
    }
    return true;
}

bool expiry_parse_options(struct call *c, int from, uint64_t *ret_expire_ms)
{
    struct set_options o;
    if (!set_options_parse(c, from, SET_PERSIST, &o))
        return false;
    if (o.expire_arg != 0)
        return expiry_parse(c, o.expire_arg, o.unit, ret_expire_ms);
    *ret_expire_ms = o.flags & SET_PERSIST ? 0 : call_expiry(c);
    return true;
}

/* Replies with a value that was read from the key. A large one is sent from the table's memory. */
static inline void reply_stored(struct call *c, const struct key *key, struct slice value)
{
    struct shared_bytes *block = NULL;
    if (unlikely(value.len >= TABLE_SHARED_BYTES)) {
        struct shard *owner = c->place != NULL
                                  ? c->shard
                                  : node_shard(c->node, node_shard_index(c->node, key->partition));
        block = engine_value_block(owner->engine, key, value);
    }
    if (block != NULL)
        reply_write_bulk_shared(c->reply, value, block);
    else
        reply_bulk(c, value);
}

void cmd_get(struct call *c)
{
    struct record old;
    const struct key *key = call_key(c, 1);
    int st = call_read_string(c, key, &old);
    if (call_ends(st))
        return;
    if (st < 0)
        reply_null(c);
    else
        reply_stored(c, key, old.value);
}

static inline void set_put(struct call *c, const struct set_options *o, const struct key *key,
                           int value_arg, uint64_t expire_ms)
{
    call_put(c, key, call_arg(c, value_arg), expire_ms, EVENT_SET);
    if (o->expire_arg != 0)
        call_event(c, EVENT_EXPIRE, key);
    if (o->expire_arg != 0 && expire_ms <= c->now_ms)
        call_event(c, EVENT_EXPIRED, key);
}

/* An absent key (NULL) differs from every value. */
static bool comparison_holds(const struct call *c, const struct set_options *o,
                             const struct record *old)
{
    bool equal = old != NULL && slice_equal(old->value, call_arg(c, o->equal_arg));
    return o->flags & SET_IFEQ ? equal : !equal;
}

/* SET and its older spellings, once their arguments are understood. */
static void set_generic(struct call *c, const struct set_options *o, int value_arg)
{
    uint64_t expire_ms = 0;
    bool kept = false;
    if (o->expire_arg != 0 && !expiry_parse(c, o->expire_arg, o->unit, &expire_ms))
        return;
    const struct key *key = call_key(c, 1);
    if (o->flags & (SET_CONDITIONS | SET_GET | SET_KEEPTTL)) {
        struct record old;
        int st = (o->flags & (SET_GET | SET_COMPARES) ? call_read_string : call_read_header)(c, key,
                                                                                             &old);
        if (call_ends(st))
            return;
        bool found = st == 0;
        if (o->flags & SET_GET)
            call_source_read(c, key, found);
        if (o->flags & SET_GET)
            found ? reply_bulk(c, old.value) : reply_null(c);
        if ((o->flags & SET_NX && found) || (o->flags & SET_XX && !found) ||
            (o->flags & SET_COMPARES && !comparison_holds(c, o, found ? &old : NULL))) {
            if (!(o->flags & SET_GET))
                reply_null(c);
            return;
        }
        if (o->flags & SET_KEEPTTL && found)
            expire_ms = record_expiry(&old), kept = true;
    }
    if (o->expire_arg == 0 && !kept)
        expire_ms = call_expiry(c);
    set_put(c, o, key, value_arg, expire_ms);
    if (!(o->flags & SET_GET))
        reply_ok(c);
}

void cmd_set(struct call *c)
{
    if (c->argc == 3) { /* the common case */
        call_put(c, call_key(c, 1), call_arg(c, 2), call_expiry(c), EVENT_SET);
        reply_ok(c);
        return;
    }
    struct set_options o;
    if (set_options_parse(c, 3, SET_CONDITIONS | SET_GET | SET_KEEPTTL, &o))
        set_generic(c, &o, 2);
}

void cmd_setnx(struct call *c)
{
    struct record old;
    int st = call_read_header(c, call_key(c, 1), &old);
    if (st == ST_COLD)
        return;
    if (st < 0)
        call_put(c, call_key(c, 1), call_arg(c, 2), call_expiry(c), EVENT_SET);
    reply_int(c, st < 0);
}

void cmd_setex(struct call *c)
{
    set_generic(c, &(struct set_options){.unit = EXPIRY_S, .expire_arg = 2}, 3);
}

void cmd_psetex(struct call *c)
{
    set_generic(c, &(struct set_options){.unit = EXPIRY_MS, .expire_arg = 2}, 3);
}

void cmd_getset(struct call *c)
{
    struct record old;
    int st = call_read_string(c, call_key(c, 1), &old);
    if (call_ends(st))
        return;
    call_source_read(c, call_key(c, 1), st == 0);
    st < 0 ? reply_null(c) : reply_bulk(c, old.value);
    call_put(c, call_key(c, 1), call_arg(c, 2), call_expiry(c), EVENT_SET);
}

void cmd_getdel(struct call *c)
{
    struct record old;
    int st = call_read_string(c, call_key(c, 1), &old);
    if (call_ends(st))
        return;
    call_source_read(c, call_key(c, 1), st == 0);
    if (st < 0) {
        reply_null(c);
        return;
    }
    reply_bulk(c, old.value);
    call_delete(c, call_key(c, 1), EVENT_DEL);
}

void cmd_delifeq(struct call *c)
{
    struct record old;
    int st = call_read_string(c, call_key(c, 1), &old);
    if (call_ends(st))
        return;
    bool equal = st == 0 && slice_equal(old.value, call_arg(c, 2));
    if (equal)
        call_delete(c, call_key(c, 1), EVENT_DEL);
    reply_int(c, equal);
}

static void delete_if(struct call *c)
{
    struct record old;
    const struct key *key = call_key(c, 1);
    int st = call_read(c, key, &old);
    if (call_ends(st))
        return;
    call_source_read(c, key, st == 0);
    if (st < 0) {
        reply_int(c, 0);
    } else if (record_typed(&old)) {
        reply_error(c, "ERR Key should be of string type if conditions are specified");
    } else if (!call_arg_is(c, 2, "IFEQ") && !call_arg_is(c, 2, "IFNE")) {
        reply_error(c, "ERR Invalid condition. Use IFEQ or IFNE (Torc lacks IFDEQ and IFDNE)");
    } else {
        bool holds = slice_equal(old.value, call_arg(c, 3)) == call_arg_is(c, 2, "IFEQ");
        if (holds)
            call_delete(c, key, EVENT_DEL);
        reply_int(c, holds);
    }
}

void cmd_delex(struct call *c)
{
    if (c->argc == 2)
        cmd_del(c);
    else if (c->argc == 4)
        delete_if(c);
    else
        reply_arity_error(c);
}

void cmd_getex(struct call *c)
{
    struct set_options o;
    if (!set_options_parse(c, 2, SET_PERSIST, &o))
        return;
    struct record old;
    int st = call_read_string(c, call_key(c, 1), &old);
    if (call_ends(st))
        return;
    const struct key *key = call_key(c, 1);
    call_source_read(c, key, st == 0);
    if (st < 0) {
        reply_null(c);
        return;
    }
    uint64_t expire_ms = 0;
    if (o.expire_arg != 0 && !expiry_parse(c, o.expire_arg, o.unit, &expire_ms))
        return;
    if (!call_has_room(c, old.value.len))
        return;
    reply_bulk(c, old.value);
    if (o.expire_arg != 0 && expire_ms <= c->now_ms)
        call_delete(c, key, EVENT_DEL);
    else if (o.expire_arg != 0)
        call_put(c, key, old.value, expire_ms, EVENT_EXPIRE);
    else if (o.flags & SET_PERSIST && record_expiry(&old) != 0)
        call_put(c, key, old.value, 0, EVENT_PERSIST);
}

/* --- many keys --- */

void cmd_mget(struct call *c)
{
    if (!call_resident(c))
        return;
    reply_array(c, (size_t)(c->argc - 1));
    for (int i = 1; i < c->argc; i++) {
        struct record r;
        if (call_read(c, call_key(c, i), &r) < 0 || record_typed(&r))
            reply_null(c);
        else
            reply_stored(c, call_key(c, i), r.value);
    }
}

static void put_pairs(struct call *c)
{
    for (int i = 1; i < c->argc; i += 2)
        call_put(c, call_key(c, i), call_arg(c, i + 1), call_expiry(c), EVENT_SET);
}

void cmd_mset(struct call *c)
{
    if (c->argc % 2 == 0) {
        reply_arity_error(c);
        return;
    }
    put_pairs(c);
    reply_ok(c);
}

void cmd_msetnx(struct call *c)
{
    if (c->argc % 2 == 0) {
        reply_arity_error(c);
        return;
    }
    bool found = false;
    for (int i = 1; i < c->argc; i += 2) {
        struct record r;
        int st = call_read_header(c, call_key(c, i), &r);
        if (st == ST_COLD)
            return;
        found |= st == 0;
    }
    if (!found)
        put_pairs(c);
    reply_int(c, !found);
}

/* MSETEX numkeys key value [key value ...] [NX | XX] [expiry | KEEPTTL] */
void cmd_msetex(struct call *c)
{
    struct set_options o;
    int64_t count;
    uint64_t expire_ms = call_expiry(c);
    if (!call_arg_range(c, 1, 1, INT32_MAX, "ERR invalid numkeys value", &count))
        return;
    if (count > (c->argc - 2) / 2) {
        reply_error(c, "ERR wrong number of key-value pairs");
        return;
    }
    if (!set_options_parse(c, 2 + 2 * (int)count, SET_NX | SET_XX | SET_KEEPTTL, &o) ||
        (o.expire_arg != 0 && !expiry_parse(c, o.expire_arg, o.unit, &expire_ms)))
        return;
    MEM_AUTO uint64_t *expiries = mem_alloc((size_t)count * sizeof(*expiries));
    bool holds = true;
    for (int n = 0; n < count; n++) {
        struct record old;
        int st = o.flags != 0 ? call_read_header(c, call_key(c, 2 + 2 * n), &old) : ST_NOTFOUND;
        if (call_ends(st))
            return;
        holds &= !(o.flags & (st == 0 ? SET_NX : SET_XX));
        expiries[n] = st == 0 && o.flags & SET_KEEPTTL ? record_expiry(&old) : expire_ms;
    }
    for (int n = 0; holds && n < count; n++)
        set_put(c, &o, call_key(c, 2 + 2 * n), 3 + 2 * n, expiries[n]);
    reply_int(c, holds);
}

/* --- parts --- */

/* The value becomes the old one up to `offset` (zero-filled), then `piece`, then the rest. */
static void write_part(struct call *c, const struct call_string *s, uint64_t offset,
                       struct slice piece, enum event event)
{
    const struct edit edit = {&(struct edit_run){offset, piece}, 1};
    uint64_t len = edit_length(&edit, s->len);
    if (!call_has_room(c, call_string_room(c, s, &edit)))
        return;
    call_string_edit(c, s, &edit, event);
    reply_int(c, (int64_t)len);
}

static bool length_allowed(struct call *c, uint64_t bytes)
{
    if (bytes <= call_value_bytes_max(c))
        return true;
    if (bytes > call_bulk_bytes_max(c)) /* as in Redis */
        reply_error(c, "ERR string exceeds maximum allowed size (proto-max-bulk-len)");
    else
        call_refuse(c, REFUSAL_STRING_BYTES, "ERR string exceeds maximum allowed size (%s)",
                    c->place == NULL || c->place->spaces == NULL
                        ? "value-bytes-max"
                        : "value-bytes-max, cluster-command-bytes-max");
    return false;
}

void cmd_append(struct call *c)
{
    struct call_string s;
    struct slice piece = call_arg(c, 2);
    if (call_string_open(c, call_key(c, 1), &s) && length_allowed(c, s.len + piece.len))
        write_part(c, &s, s.len, piece, EVENT_APPEND);
}

void cmd_strlen(struct call *c)
{
    struct record r = {0};
    const struct key header = key_for_header(call_key(c, 1));
    if (!call_ends(call_read_string(c, &header, &r)))
        reply_int(c, (int64_t)r.value.len);
}

void cmd_getrange(struct call *c)
{
    int64_t start, end;
    if (!call_arg_i64(c, 2, &start) || !call_arg_i64(c, 3, &end))
        return;
    struct call_string s;
    if (!call_string_open(c, call_key(c, 1), &s))
        return;
    int64_t len = (int64_t)s.len;
    if (start < 0 && end < 0 && start > end)
        end = -1, start = len;
    if (start < 0)
        start = len + start < 0 ? 0 : len + start;
    if (end < 0)
        end = len + end < 0 ? 0 : len + end;
    if (end >= len)
        end = len - 1;
    if (len == 0 || start > end)
        reply_bulk(c, slice_make("", 0));
    else
        reply_bulk(c, call_string_part(c, &s, (uint64_t)start, (size_t)(end - start + 1)));
}

void cmd_setrange(struct call *c)
{
    int64_t offset;
    if (!call_arg_i64(c, 2, &offset))
        return;
    if (offset < 0) {
        reply_error(c, "ERR offset is out of range");
        return;
    }
    struct call_string s;
    if (!call_string_open(c, call_key(c, 1), &s))
        return;
    struct slice piece = call_arg(c, 3);
    if (piece.len == 0)
        reply_int(c, (int64_t)s.len);
    else if (length_allowed(c, (uint64_t)offset + piece.len))
        write_part(c, &s, (uint64_t)offset, piece, EVENT_SETRANGE);
}

/* --- numbers --- */

static void add_integer(struct call *c, int64_t add)
{
    struct record old = {0};
    int st = call_read_string(c, call_key(c, 1), &old);
    if (call_ends(st))
        return;
    int64_t value = 0;
    if (st == 0 && number_parse_i64(old.value, &value) < 0) {
        reply_not_integer(c);
        return;
    }
    if (__builtin_add_overflow(value, add, &value)) {
        reply_error(c, "ERR increment or decrement would overflow");
        return;
    }
    char text[NUMBER_TEXT_MAX];
    size_t len = number_format_i64(text, value);
    call_put(c, call_key(c, 1), slice_make(text, len), call_expiry_kept(c, st == 0, &old),
             EVENT_INCRBY);
    reply_int(c, value);
}

void cmd_incr(struct call *c)
{
    add_integer(c, 1);
}

void cmd_decr(struct call *c)
{
    add_integer(c, -1);
}

void cmd_incrby(struct call *c)
{
    int64_t add;
    if (call_arg_i64(c, 2, &add))
        add_integer(c, add);
}

void cmd_decrby(struct call *c)
{
    int64_t add;
    if (!call_arg_i64(c, 2, &add))
        return;
    if (add == INT64_MIN)
        reply_error(c, "ERR decrement would overflow");
    else
        add_integer(c, -add);
}

void cmd_incrbyfloat(struct call *c)
{
    struct record old = {0};
    int st = call_read_string(c, call_key(c, 1), &old);
    if (call_ends(st))
        return;
    long double value = 0, add;
    if ((st == 0 && number_parse_float(old.value, &value) < 0) ||
        number_parse_float(call_arg(c, 2), &add) < 0) {
        reply_error(c, "ERR value is not a valid float");
        return;
    }
    value += add;
    if (__builtin_isnan(value) || __builtin_isinf(value)) {
        reply_error(c, "ERR increment would produce NaN or Infinity");
        return;
    }
    char text[NUMBER_FLOAT_TEXT_MAX];
    struct slice result = slice_make(text, number_format_float(text, value));
    call_put(c, call_key(c, 1), result, call_expiry_kept(c, st == 0, &old), EVENT_INCRBYFLOAT);
    reply_bulk(c, result);
}
