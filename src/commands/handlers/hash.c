/* The commands of hashes. */
#include <math.h>

#include "base/number.h"
#include "call/handlers.h"
#include "handlers/elements.h"
#include "types/hash_ttl.h"
#include "types/type_hash.h"

static bool open_hash(struct call *c, struct open_key *ret_hash)
{
    return call_open(c, call_key(c, 1), TYPE_HASH, ret_hash);
}

/* --- writes --- */

/* Returns false after an error reply, or if the run has failed. */
static bool set_fields(struct call *c, int64_t *added)
{
    OPEN_KEY_AUTO struct open_key hash = {0};
    if (c->argc % 2 != 0) {
        reply_arity_error(c);
        return false;
    }
    if (!open_hash(c, &hash))
        return false;
    for (int i = 2; i < c->argc; i += 2)
        *added += type_hash_set(&hash.collection, call_arg(c, i), call_arg(c, i + 1));
    call_save(c, &hash, EVENT_HSET);
    return true;
}

void cmd_hset(struct call *c)
{
    int64_t added = 0;
    if (set_fields(c, &added))
        reply_int(c, added);
}

void cmd_hmset(struct call *c)
{
    int64_t added = 0;
    if (set_fields(c, &added))
        reply_ok(c);
}

void cmd_hsetnx(struct call *c)
{
    OPEN_KEY_AUTO struct open_key hash = {0};
    struct slice old;
    if (!open_hash(c, &hash))
        return;
    if (!type_hash_get(&hash.collection, call_arg(c, 2), &old))
        type_hash_set(&hash.collection, call_arg(c, 2), call_arg(c, 3));
    reply_int(c, call_save(c, &hash, EVENT_HSET));
}

void cmd_hdel(struct call *c)
{
    elements_remove(c, TYPE_HASH, type_hash_remove, EVENT_HDEL);
}

void cmd_hincrby(struct call *c)
{
    OPEN_KEY_AUTO struct open_key hash = {0};
    char text[NUMBER_TEXT_MAX];
    struct slice old;
    int64_t value = 0, increment;
    if (!call_arg_i64(c, 3, &increment) || !open_hash(c, &hash))
        return;
    if (type_hash_get(&hash.collection, call_arg(c, 2), &old) &&
        number_parse_i64(old, &value) < 0) {
        reply_error(c, "ERR hash value is not an integer");
        return;
    }
    if (__builtin_add_overflow(value, increment, &value)) {
        reply_error(c, "ERR increment or decrement would overflow");
        return;
    }
    type_hash_put(&hash.collection, call_arg(c, 2),
                  slice_make(text, number_format_i64(text, value)), HASH_KEEP_TTL);
    call_save(c, &hash, EVENT_HINCRBY);
    reply_int(c, value);
}

void cmd_hincrbyfloat(struct call *c)
{
    OPEN_KEY_AUTO struct open_key hash = {0};
    char text[NUMBER_FLOAT_TEXT_MAX];
    struct slice old;
    long double value = 0, increment;
    if (number_parse_float(call_arg(c, 3), &increment) < 0) {
        reply_error(c, "ERR value is not a valid float");
        return;
    }
    if (isinf(increment)) {
        reply_error(c, "ERR value is NaN or Infinity");
        return;
    }
    if (!open_hash(c, &hash))
        return;
    if (type_hash_get(&hash.collection, call_arg(c, 2), &old) &&
        number_parse_float(old, &value) < 0) {
        reply_error(c, "ERR hash value is not a float");
        return;
    }
    if (!isfinite(value + increment)) {
        reply_error(c, "ERR increment would produce NaN or Infinity");
        return;
    }
    struct slice sum = slice_make(text, number_format_float(text, value + increment));
    type_hash_put(&hash.collection, call_arg(c, 2), sum, HASH_KEEP_TTL);
    call_save(c, &hash, EVENT_HINCRBYFLOAT);
    reply_bulk(c, sum);
}

/* --- reads --- */

static void reply_value(struct call *c, struct open_key *hash, struct slice field)
{
    struct slice value;
    if (type_hash_get(&hash->collection, field, &value))
        reply_bulk(c, value);
    else
        reply_null(c);
}

void cmd_hget(struct call *c)
{
    OPEN_KEY_AUTO struct open_key hash = {0};
    if (open_hash(c, &hash))
        reply_value(c, &hash, call_arg(c, 2));
}

void cmd_hmget(struct call *c)
{
    OPEN_KEY_AUTO struct open_key hash = {0};
    if (!open_hash(c, &hash))
        return;
    reply_array(c, (uint64_t)c->argc - 2);
    for (int i = 2; i < c->argc; i++)
        reply_value(c, &hash, call_arg(c, i));
}

void cmd_hexists(struct call *c)
{
    OPEN_KEY_AUTO struct open_key hash = {0};
    struct slice value;
    if (open_hash(c, &hash))
        reply_int(c, type_hash_get(&hash.collection, call_arg(c, 2), &value));
}

void cmd_hstrlen(struct call *c)
{
    OPEN_KEY_AUTO struct open_key hash = {0};
    struct slice value;
    if (open_hash(c, &hash))
        reply_int(c,
                  type_hash_get(&hash.collection, call_arg(c, 2), &value) ? (int64_t)value.len : 0);
}

static void reply_whole(struct call *c, enum element_shape shape)
{
    OPEN_KEY_AUTO struct open_key hash = {0};
    if (!open_hash(c, &hash))
        return;
    uint64_t count = collection_count(&hash.collection);
    (shape == SHAPE_FLAT ? reply_map : reply_array)(c, hash_ttl_live_count(&hash.collection));
    reply_elements(c, &hash.collection, (struct rank_range){0, count}, false, shape);
}

void cmd_hkeys(struct call *c)
{
    reply_whole(c, SHAPE_MEMBER);
}

void cmd_hvals(struct call *c)
{
    reply_whole(c, SHAPE_VALUE);
}

void cmd_hgetall(struct call *c)
{
    reply_whole(c, SHAPE_FLAT);
}

void cmd_hlen(struct call *c)
{
    elements_count(c, TYPE_HASH);
}

void cmd_hrandfield(struct call *c)
{
    elements_sample(c, TYPE_HASH, "withvalues");
}

void cmd_hscan(struct call *c)
{
    elements_scan(c, TYPE_HASH);
}
