#include "sim/replica/replica_meaning.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/hlc.h"

#define KIND_PARTS   1
#define BASE_DELETED 1
#define BASE_EXPIRY  2
#define NUMBER_CHARS 20

/* --- reading --- */

struct reader {
    struct slice rest;
    bool failed;
};

static uint64_t read_fixed(struct reader *r, size_t bytes)
{
    if (r->rest.len < bytes) {
        r->failed = true;
        return 0;
    }
    uint64_t value = bytes == 1 ? r->rest.data[0] : bytes_get_u64(r->rest.data);
    r->rest = slice_make(r->rest.data + bytes, r->rest.len - bytes);
    return value;
}

static uint64_t read_varint(struct reader *r)
{
    uint64_t value = 0;
    for (unsigned shift = 0; shift < 64; shift += 7) {
        uint64_t byte = read_fixed(r, 1);
        value |= (byte & 0x7f) << shift;
        if (byte < 0x80)
            return value;
    }
    r->failed = true;
    return 0;
}

static struct meaning_dot read_dot(struct reader *r)
{
    struct meaning_dot d = {.stamp = read_fixed(r, 8)};
    d.actor = read_fixed(r, 8);
    d.counter = read_varint(r);
    return d;
}

static bool read_number(struct slice value, int64_t *ret_number)
{
    char text[NUMBER_CHARS + 1], *end;
    if (value.len == 0 || value.len > NUMBER_CHARS)
        return false;
    memcpy(text, value.data, value.len);
    text[value.len] = '\0';
    *ret_number = strtoll(text, &end, 10);
    return *end == '\0';
}

static struct meaning *meaning_new(struct arena *a, unsigned count)
{
    return arena_alloc(a, sizeof(struct meaning) + count * sizeof(struct meaning_sum));
}

static bool among(const struct meaning_dot *list, unsigned count, const struct meaning_dot *dot)
{
    unsigned i = 0;
    while (i < count && (list[i].actor != dot->actor || list[i].counter != dot->counter))
        i++;
    return i < count;
}

/* Returns true if the record's own dot and the n leading dots of `versions` are exactly the dots of
 * its parts. */
static bool heads_all(const struct meaning *m, struct reader heads, uint64_t n)
{
    struct meaning_dot list[MEANING_SUMS_MAX + 2] = {m->last}, own[MEANING_SUMS_MAX + 1];
    unsigned listed = 1, owned = 0;
    if (n > MEANING_SUMS_MAX + 1)
        return false;
    for (; listed <= n; listed++) {
        list[listed].actor = read_fixed(&heads, 8);
        list[listed].counter = read_varint(&heads);
    }
    if (m->expires)
        own[owned++] = m->expiry;
    for (unsigned i = 0; i < m->count; i++)
        own[owned++] =
            (struct meaning_dot){.actor = m->sums[i].actor, .counter = m->sums[i].counter};
    for (unsigned i = 0; i < owned; i++) {
        if (!among(list, listed, &own[i]))
            return false;
    }
    for (unsigned i = 0; i < listed; i++) {
        if (!among(own, owned, &list[i]))
            return false;
    }
    return true;
}

static const char *read_parts(struct arena *a, const struct record *r, struct meaning **ret_m)
{
    struct reader in = {.rest = r->versions};
    if (read_fixed(&in, 1) != KIND_PARTS)
        return "versions of an unknown kind";
    uint64_t heads_count = read_varint(&in);
    struct reader heads = in;
    for (uint64_t i = 0; i < heads_count && !in.failed; i++) {
        read_fixed(&in, 8);
        read_varint(&in);
    }
    struct meaning head = {.last = {r->stamp, r->actor, r->counter}};
    uint64_t flags = read_fixed(&in, 1);
    head.base = read_dot(&in);
    head.deleted = flags & BASE_DELETED;
    head.expires = flags & BASE_EXPIRY;
    head.expiry = head.expires ? read_dot(&in) : (struct meaning_dot){0};
    uint64_t count = read_varint(&in);
    if (in.failed || count > MEANING_SUMS_MAX)
        return "versions that can't be read";
    struct meaning *m = meaning_new(a, (unsigned)count);
    *m = head;
    m->count = (unsigned)count;
    m->number = count > 0 && !head.deleted ? (int64_t)read_fixed(&in, 8) : 0;
    for (unsigned i = 0; i < count; i++) {
        struct meaning_sum *s = &m->sums[i];
        s->actor = read_fixed(&in, 8);
        s->counter = read_varint(&in);
        s->sum = (int64_t)read_fixed(&in, 8);
        m->number += s->sum;
        in.failed |= i > 0 && s->actor <= m->sums[i - 1].actor;
    }
    if (in.failed || in.rest.len > 0)
        return "versions that can't be read";
    if (!heads_all(m, heads, heads_count))
        return "versions that begin with other dots than they have";
    *ret_m = m;
    return NULL;
}

const struct meaning *meaning_read(struct arena *a, const struct record *r, const char **ret_why)
{
    struct meaning *m;
    int64_t number = 0;
    bool deleted = r->flags & RECORD_TOMBSTONE;
    *ret_why = NULL;
    if (r->stamp == 0 || r->actor == 0 || r->counter == 0)
        *ret_why = "no dot";
    else if (deleted ? r->value.len > 0 : !read_number(r->value, &number))
        *ret_why = "a value that nobody wrote";
    if (*ret_why != NULL)
        return NULL;
    if (r->flags & RECORD_VERSIONED) {
        *ret_why = read_parts(a, r, &m);
        if (*ret_why != NULL)
            return NULL;
        if (m->count > 0 && m->number != number) {
            *ret_why = "a value that is not the sum of its parts";
            return NULL;
        }
    } else {
        m = meaning_new(a, 0);
        m->last = m->base = (struct meaning_dot){r->stamp, r->actor, r->counter};
        m->deleted = deleted;
    }
    m->number = number;
    m->expire_ms = record_expiry(r);
    return m;
}

/* --- comparing and merging --- */

int meaning_compare(const struct meaning_dot *a, const struct meaning_dot *b)
{
    if (a->stamp != b->stamp)
        return a->stamp < b->stamp ? -1 : 1;
    if (a->actor != b->actor)
        return a->actor < b->actor ? -1 : 1;
    return a->counter < b->counter ? -1 : a->counter > b->counter;
}

bool meaning_same(const struct meaning *a, const struct meaning *b)
{
    if (a == NULL || b == NULL)
        return a == b;
    return meaning_compare(&a->base, &b->base) == 0 && a->expires == b->expires &&
           meaning_compare(&a->expiry, &b->expiry) == 0 && a->count == b->count &&
           memcmp(a->sums, b->sums, a->count * sizeof(a->sums[0])) == 0;
}

uint64_t meaning_over(const struct meaning *m)
{
    uint64_t over = m->expire_ms << HLC_LOGICAL_BITS;
    if (m->expire_ms == 0)
        return UINT64_MAX;
    uint64_t last = m->expiry.stamp > m->base.stamp ? m->expiry.stamp : m->base.stamp;
    return over > last ? over : last + 1;
}

const struct meaning *meaning_settle(struct arena *a, const struct meaning *m, uint64_t floor)
{
    if (m != NULL && meaning_over(m) <= floor)
        return NULL;
    if (m == NULL || !m->deleted || m->base.stamp > floor || m->base.stamp == 0)
        return m;
    if (m->count == 0 && !m->expires)
        return NULL;
    struct meaning *settled = meaning_new(a, m->count);
    memcpy(settled, m, sizeof(*m) + m->count * sizeof(m->sums[0]));
    settled->base = (struct meaning_dot){0};
    return settled;
}

/* Merges two records that have the same base. */
static const struct meaning *merge_parts(struct arena *a, const struct meaning *x,
                                         const struct meaning *y)
{
    struct meaning *m = meaning_new(a, x->count + y->count);
    const struct meaning *later = meaning_compare(&x->expiry, &y->expiry) >= 0 ? x : y;
    *m = *x;
    m->last = meaning_compare(&x->last, &y->last) >= 0 ? x->last : y->last;
    m->expires = later->expires;
    m->expiry = later->expiry;
    m->expire_ms = later->expire_ms;
    m->count = 0;
    int64_t sums = 0, of_x = 0;
    for (unsigned i = 0; i < x->count; i++)
        of_x += x->sums[i].sum;
    for (unsigned i = 0, k = 0; i < x->count || k < y->count;) {
        const struct meaning_sum *from_x = i < x->count ? &x->sums[i] : NULL;
        const struct meaning_sum *from_y = k < y->count ? &y->sums[k] : NULL;
        bool takes_x = from_y == NULL || (from_x != NULL && from_x->actor <= from_y->actor);
        bool takes_y = from_x == NULL || (from_y != NULL && from_y->actor <= from_x->actor);
        const struct meaning_sum *s = takes_x ? from_x : from_y;
        if (takes_x && takes_y && from_y->counter > from_x->counter)
            s = from_y;
        i += takes_x;
        k += takes_y;
        m->sums[m->count++] = *s;
        sums += s->sum;
    }
    m->number = x->number - of_x + sums;
    return m;
}

const struct meaning *meaning_merge(struct arena *a, const struct meaning *x,
                                    const struct meaning *y, uint64_t floor)
{
    x = meaning_settle(a, x, floor);
    y = meaning_settle(a, y, floor);
    if (x == NULL || y == NULL)
        return x != NULL ? x : y;
    int order = meaning_compare(&x->base, &y->base);
    if (order != 0)
        return order > 0 ? x : y;
    return meaning_same(x, y) ? x : merge_parts(a, x, y);
}

bool meaning_covers(struct arena *a, const struct meaning *m, const struct meaning *wanted,
                    uint64_t floor)
{
    m = meaning_settle(a, m, floor);
    return meaning_same(meaning_merge(a, m, wanted, floor), m);
}

/* --- printing --- */

static void print_dot(struct buffer *out, const struct meaning_dot *d)
{
    buffer_printf(out, "%" PRIu64 ".%" PRIu64 ".%" PRIu64, d->stamp, d->actor % MEANING_ACTORS,
                  d->counter);
}

void meaning_print(struct buffer *out, const struct meaning *m)
{
    if (m == NULL) {
        buffer_append_str(out, "nothing");
        return;
    }
    if (m->deleted && m->count == 0)
        buffer_append_str(out, "del @");
    else
        buffer_printf(out, "%" PRId64 " @", m->number);
    print_dot(out, &m->base);
    for (unsigned i = 0; i < m->count; i++)
        buffer_printf(out, " %+" PRId64 " by %" PRIu64 ".%" PRIu64, m->sums[i].sum,
                      m->sums[i].actor % MEANING_ACTORS, m->sums[i].counter);
    if (m->expires) {
        buffer_append_str(out, " expiry @");
        print_dot(out, &m->expiry);
    }
}
