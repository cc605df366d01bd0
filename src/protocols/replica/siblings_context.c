/* Formats and parses contexts: see siblings_context.h. A vector has exactly one spelling. */
#include "replica/siblings_context.h"

#include <string.h>

#include "base/bytes.h"
#include "base/hash.h"
#include "base/number.h"
#include "base/planted.h"
#include "base/status.h"
#include "replica/parts.h"

#define CHECKSUM_DIGITS   8
#define RANDOM_DIGITS     (DOTS_ACTOR_RANDOM_BITS / 4)
#define DOT_BYTES_MAX     (NUMBER_TEXT_MAX + 1 + RANDOM_DIGITS + 1 + NUMBER_TEXT_MAX + 1)
#define CONTEXT_BYTES_MAX (CHECKSUM_DIGITS + 1 + VERSION_MERGED_MAX * DOT_BYTES_MAX)

static uint32_t checksum(uint32_t keyspace, struct slice key, struct slice vector)
{
    uint8_t head[8];
    if (PLANTED(siblings_context_of_other_key))
        key.len = 0;
    bytes_put_u32(head, keyspace);
    bytes_put_u32(head + 4, (uint32_t)key.len);
    uint32_t sum = crc32c(crc32c(0, head, sizeof(head)), key.data, key.len);
    return crc32c(sum, vector.data, vector.len);
}

/* --- formatting --- */

/* Writes the lowest digits of the value. */
static void put_hex(char *to, uint64_t value, unsigned digits)
{
    for (; digits > 0; value >>= 4)
        to[--digits] = "0123456789abcdef"[value & 15];
}

void siblings_vector_format(struct buffer *out, const struct record *r)
{
    struct parts_vector vector = {.others = parts_dots(r), .own = {r->actor, r->counter}};
    size_t from = out->len;
    for (struct dot dot; parts_vector_take(&vector, &dot);) {
        char *text = (char *)buffer_reserve(out, DOT_BYTES_MAX), *at = text;
        if (out->len > from)
            *at++ = ',';
        at += number_format_u64(at, dot.actor >> DOTS_ACTOR_RANDOM_BITS);
        *at++ = '-';
        put_hex(at, dot.actor, RANDOM_DIGITS);
        at += RANDOM_DIGITS;
        *at++ = ':';
        at += number_format_u64(at, dot.counter);
        out->len += (size_t)(at - text);
    }
}

void siblings_context_format(struct buffer *out, uint32_t keyspace, struct slice key,
                             const struct record *r)
{
    size_t from = out->len, vector_from = from + CHECKSUM_DIGITS + 1;
    buffer_append_str(out, "00000000/");
    siblings_vector_format(out, r);
    struct slice vector = slice_make(out->data + vector_from, out->len - vector_from);
    put_hex((char *)out->data + from, checksum(keyspace, key, vector), CHECKSUM_DIGITS);
}

/* --- parsing --- */

/* Returns the text before the first `end`, and consumes both. Without an `end`, returns all of
 * *in. */
static struct slice take_until(struct slice *in, char end)
{
    const uint8_t *at = in->len > 0 ? memchr(in->data, end, in->len) : NULL;
    struct slice field = slice_make(in->data, at != NULL ? (size_t)(at - in->data) : in->len);
    *in = at != NULL ? slice_make(at + 1, in->len - field.len - 1) : (struct slice){0};
    return field;
}

static bool parse_hex(struct slice text, unsigned digits, uint64_t *ret_value)
{
    uint64_t value = 0;
    if (text.len != digits)
        return false;
    for (unsigned i = 0; i < digits; i++) {
        uint8_t c = text.data[i];
        if ((c < '0' || c > '9') && (c < 'a' || c > 'f'))
            return false;
        value = value << 4 | (unsigned)(c <= '9' ? c - '0' : c - 'a' + 10);
    }
    *ret_value = value;
    return true;
}

bool siblings_context_take(struct siblings_context *context, struct dot *ret_dot)
{
    struct slice in = context->vector;
    uint64_t replica, random, counter;
    if (in.len == 0 || number_parse_u64(take_until(&in, '-'), &replica) != 0 ||
        replica > UINT64_MAX >> DOTS_ACTOR_RANDOM_BITS ||
        !parse_hex(take_until(&in, ':'), RANDOM_DIGITS, &random) ||
        number_parse_u64(take_until(&in, ','), &counter) != 0 || counter == 0 ||
        counter > DOTS_COUNTER_MAX)
        return false;
    context->vector = in;
    *ret_dot = (struct dot){replica << DOTS_ACTOR_RANDOM_BITS | random, counter};
    return true;
}

static bool is_vector(struct slice text)
{
    struct siblings_context rest = {text};
    struct dot dot, next;
    if (!siblings_context_take(&rest, &dot) || text.data[text.len - 1] == ',')
        return false;
    for (; siblings_context_take(&rest, &next); dot = next)
        if (next.actor <= dot.actor)
            return false;
    return rest.vector.len == 0;
}

int siblings_context_parse(struct slice text, uint32_t keyspace, struct slice key,
                           struct siblings_context *ret_context)
{
    uint64_t sum;
    if (text.len > CONTEXT_BYTES_MAX)
        return ST_LIMIT;
    if (text.len > 0) {
        if (!parse_hex(take_until(&text, '/'), CHECKSUM_DIGITS, &sum) || !is_vector(text))
            return ST_INVALID;
        if (sum != checksum(keyspace, key, text))
            return ST_CORRUPT;
    }
    *ret_context = (struct siblings_context){text};
    return 0;
}
