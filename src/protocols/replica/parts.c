/* Encodes and decodes parts: see parts.h. */
#include "replica/parts.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/codec.h"
#include "base/mem.h"
#include "base/number.h"
#include "base/status.h"

enum { VERSION_DELETED = 1, VERSION_EXPIRY = 2, FLAGS_KNOWN = 3 };

void parts_free(struct parts *p)
{
    free(p->sums);
    *p = (struct parts){0};
}

struct version_base parts_latest(const struct record *r)
{
    return (struct version_base){.stamp = r->stamp, .actor = r->actor, .counter = r->counter};
}

int64_t parts_total(const struct parts *p, int *ret_beyond)
{
    __int128 sum = p->number;
    for (unsigned i = 0; i < p->count; i++)
        sum += p->sums[i].sum;
    *ret_beyond = sum > INT64_MAX ? 1 : sum < INT64_MIN ? -1 : 0;
    return *ret_beyond > 0 ? INT64_MAX : *ret_beyond < 0 ? INT64_MIN : (int64_t)sum;
}

static size_t format_total(char to[NUMBER_TEXT_MAX], const struct parts *p)
{
    int beyond;
    return number_format_i64(to, parts_total(p, &beyond));
}

/* --- encoding --- */

#define DOT_BYTES_MAX         (8 + VARINT_BYTES_MAX)
#define BASE_BYTES_MAX        (8 + DOT_BYTES_MAX)
#define FIXED_BYTES_MAX       (1 + VARINT_BYTES_MAX + 1 + BASE_BYTES_MAX + 8 + VARINT_BYTES_MAX)
#define EXPIRY_BYTES_MAX      (DOT_BYTES_MAX + BASE_BYTES_MAX)
#define SUM_BYTES_MAX         (DOT_BYTES_MAX + DOT_BYTES_MAX + 8)
#define PARTS_BYTES_MAX(sums) (FIXED_BYTES_MAX + EXPIRY_BYTES_MAX + (sums)*SUM_BYTES_MAX)

static bool same_dot(struct dot a, struct dot b)
{
    return a.actor == b.actor && a.counter == b.counter;
}

static void put_dot(struct buffer *out, struct dot dot)
{
    buffer_append_u64(out, dot.actor);
    buffer_append_varint(out, dot.counter);
}

static void put_base(struct buffer *out, const struct version_base *b)
{
    buffer_append_u64(out, b->stamp);
    put_dot(out, (struct dot){b->actor, b->counter});
}

/* Appends the parts' dots except `own`, ascending, and returns their count. `out` may be NULL. */
static unsigned put_dots(struct buffer *out, const struct parts *p, struct dot own)
{
    struct dot expiry = {p->expiry.actor, p->expiry.counter};
    bool left = expiry.counter != 0 && !same_dot(expiry, own);
    unsigned n = 0;
    for (unsigned i = 0; i <= p->count; i++) {
        const struct dot *next = i < p->count ? &p->sums[i].dot : NULL;
        if (left && (next == NULL || expiry.actor < next->actor ||
                     (expiry.actor == next->actor && expiry.counter <= next->counter))) {
            left = false;
            if (next == NULL || !same_dot(expiry, *next)) {
                n++;
                if (out != NULL)
                    put_dot(out, expiry);
            }
        }
        if (next != NULL && !same_dot(*next, own)) {
            n++;
            if (out != NULL)
                put_dot(out, *next);
        }
    }
    return n;
}

static void put_parts(struct buffer *out, const struct parts *p, struct dot own)
{
    buffer_append_u8(out, VERSION_PARTS);
    buffer_append_varint(out, put_dots(NULL, p, own));
    put_dots(out, p, own);
    bool expiry = p->expiry.counter != 0;
    buffer_append_u8(out, (p->deleted ? VERSION_DELETED : 0) | (expiry ? VERSION_EXPIRY : 0));
    put_base(out, &p->base);
    if (expiry)
        put_base(out, &p->expiry);
    buffer_append_varint(out, p->count);
    if (p->count > 0 && !p->deleted)
        buffer_append_u64(out, (uint64_t)p->number);
    for (unsigned i = 0; i < p->count; i++) {
        put_dot(out, p->sums[i].dot);
        buffer_append_u64(out, (uint64_t)p->sums[i].sum);
    }
}

void parts_write(const struct parts *p, struct record *r, struct buffer *scratch)
{
    size_t at = (uintptr_t)r->value.data - (uintptr_t)scratch->data;
    bool inside = scratch->data != NULL && at < scratch->len;
    buffer_reserve(scratch, PARTS_BYTES_MAX(p->count) + NUMBER_TEXT_MAX);
    if (inside)
        r->value.data = scratch->data + at;

    size_t from = scratch->len;
    put_parts(scratch, p, (struct dot){r->actor, r->counter});
    r->versions = slice_make(scratch->data + from, scratch->len - from);
    r->flags = (uint8_t)((r->flags & ~RECORD_TOMBSTONE) | RECORD_VERSIONED);
    if (p->count > 0) {
        char *text = (char *)scratch->data + scratch->len;
        r->value = slice_make(text, format_total(text, p));
        scratch->len += r->value.len;
    }
}

/* --- decoding --- */

bool parts_take_dot(struct slice *in, struct dot *ret_dot)
{
    return take_u64(in, &ret_dot->actor) && take_varint(in, &ret_dot->counter) &&
           ret_dot->counter <= DOTS_COUNTER_MAX;
}

static bool take_base(struct slice *in, struct version_base *ret_base)
{
    struct dot dot;
    if (!take_u64(in, &ret_base->stamp) || !parts_take_dot(in, &dot))
        return false;
    ret_base->actor = dot.actor;
    ret_base->counter = dot.counter;
    return true;
}

bool parts_vector_take(struct parts_vector *v, struct dot *ret_dot)
{
    struct slice rest = v->others;
    struct dot dot;
    if (parts_take_dot(&rest, &dot) && (v->own.counter == 0 || dot.actor < v->own.actor)) {
        v->others = rest;
        *ret_dot = dot;
        return true;
    }
    if (v->own.counter == 0)
        return false;
    *ret_dot = v->own;
    v->own.counter = 0;
    return true;
}

bool parts_take_dots(struct slice *in, uint8_t *ret_kind, struct slice *ret_dots)
{
    uint64_t count;
    struct dot dot;
    if (!take_u8(in, ret_kind) || !take_varint(in, &count))
        return false;
    *ret_dots = *in;
    for (uint64_t i = 0; i < count; i++) {
        if (!parts_take_dot(in, &dot))
            return false;
    }
    ret_dots->len -= in->len;
    return true;
}

static bool take_head(struct slice *in, uint8_t *ret_flags, struct version_base *ret_base)
{
    uint8_t kind;
    struct slice dots;
    return parts_take_dots(in, &kind, &dots) && kind == VERSION_PARTS && take_u8(in, ret_flags) &&
           take_base(in, ret_base);
}

static bool take_sums(struct slice *in, struct parts *p)
{
    uint64_t count, number = 0, sum;
    if (!take_varint(in, &count) || count > VERSION_MERGED_MAX || count > in->len ||
        (count > 0 && !p->deleted && !take_u64(in, &number)))
        return false;
    p->number = (int64_t)number;
    p->sums = mem_alloc((count + 1) * sizeof(*p->sums));
    for (; p->count < count; p->count++) {
        struct parts_sum *s = &p->sums[p->count];
        if (!parts_take_dot(in, &s->dot) || s->dot.counter == 0 || !take_u64(in, &sum) ||
            (p->count > 0 && s[-1].dot.actor >= s->dot.actor))
            return false;
        s->sum = (int64_t)sum;
    }
    return true;
}

/* The caller frees *p, even on failure. The leading dots are not checked against the parts. */
static bool take_parts(struct slice in, struct parts *p)
{
    uint8_t flags;
    if (!take_head(&in, &flags, &p->base) || flags & ~FLAGS_KNOWN)
        return false;
    p->deleted = flags & VERSION_DELETED;
    if (flags & VERSION_EXPIRY && (!take_base(&in, &p->expiry) || p->expiry.counter == 0))
        return false;
    return take_sums(&in, p) && in.len == 0;
}

/* Whether the parts are consistent with the record. A base must have a dot, unless it is a DEL made
 * by an expiry or the floor. */
static bool sound_parts(const struct record *r, const struct parts *p)
{
    char text[NUMBER_TEXT_MAX];
    if (p->base.counter == 0 && (p->base.actor != 0 || !p->deleted))
        return false;
    if (p->count == 0 && (p->deleted || p->expiry.counter == 0))
        return false;
    if (p->base.stamp > r->stamp || p->expiry.stamp > r->stamp || r->flags & RECORD_TOMBSTONE)
        return false;
    if (p->count > 0 && !slice_equal(r->value, slice_make(text, format_total(text, p))))
        return false;
    BUFFER_AUTO struct buffer again = {0};
    put_parts(&again, p, (struct dot){r->actor, r->counter});
    return slice_equal(buffer_slice(&again), r->versions);
}

int parts_check(const struct record *r)
{
    PARTS_AUTO struct parts p = {0};
    return take_parts(r->versions, &p) && sound_parts(r, &p) ? 0 : ST_PROTOCOL;
}

void parts_read(const struct record *r, struct parts *ret_parts)
{
    struct parts p = {.base = parts_latest(r), .deleted = r->flags & RECORD_TOMBSTONE};
    if (version_plain(r))
        p.sums = mem_alloc(sizeof(*p.sums));
    else
        CHECK(take_parts(r->versions, &p));
    *ret_parts = p;
}

struct slice parts_dots(const struct record *r)
{
    struct slice in = r->versions, dots = {0};
    uint8_t kind;
    CHECK(version_plain(r) || parts_take_dots(&in, &kind, &dots));
    return dots;
}

struct version_base parts_base(const struct record *r, bool *ret_deleted)
{
    struct slice in = r->versions;
    struct version_base base;
    uint8_t flags;
    CHECK(take_head(&in, &flags, &base));
    *ret_deleted = flags & VERSION_DELETED;
    return base;
}
