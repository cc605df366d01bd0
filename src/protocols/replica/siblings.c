/* Records of siblings: see siblings.h. Each operation decodes the record into a set of parts,
 * changes that, and encodes it again if it differs. Values are copied only by the encoding. */
#include "replica/siblings.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/codec.h"
#include "base/hlc.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "replica/parts.h"

#define MERGED_VALUES_MAX (SIBLINGS_VALUES_MAX * VERSION_MERGED_MAX)
/* Bounds of the encoding, without the values' own bytes. */
#define HEAD_BYTES_MAX       (1 + VARINT_BYTES_MAX)
#define PART_BYTES_MIN       (8 + 1 + 1)
#define PART_BYTES_MAX       (8 + 8 + 3 * VARINT_BYTES_MAX)
#define VALUE_HEAD_BYTES_MAX (3 * VARINT_BYTES_MAX)

struct value {
    uint64_t counter;
    struct sibling sibling;
};

struct part {
    struct dot last;
    uint64_t stamp, gone;
    struct value *values; /* counters ascend */
    unsigned count;
};

static const struct part none;

/* Nearly all records fit into the arrays at the end, and need no allocation. */
struct set {
    struct part *parts; /* actors ascend */
    struct value *values;
    unsigned count, values_used;
    struct part few_parts[8];
    struct value few_values[64];
};

static void set_init(struct set *s, size_t parts, size_t values)
{
    s->count = s->values_used = 0;
    s->parts =
        parts <= ARRAY_SIZE(s->few_parts) ? s->few_parts : mem_alloc(parts * sizeof(*s->parts));
    s->values = values <= ARRAY_SIZE(s->few_values) ? s->few_values
                                                    : mem_alloc(values * sizeof(*s->values));
}

static void set_free(struct set *s)
{
    if (s->parts != s->few_parts)
        free(s->parts);
    if (s->values != s->few_values)
        free(s->values);
}

/* The next statement has to be set_init(), set_take() or set_read(). */
#define SET_AUTO __attribute__((cleanup(set_free)))

/* Appends a copy of `like`, without its values. */
static struct part *set_add(struct set *s, const struct part *like)
{
    struct part *p = &s->parts[s->count++];
    *p = *like;
    p->values = s->values + s->values_used;
    p->count = 0;
    return p;
}

/* Appends a value to the last part. */
static void set_add_value(struct set *s, struct value value)
{
    s->values[s->values_used++] = value;
    s->parts[s->count - 1].count++;
}

/* The record header and sizes, derived from the parts. */
struct summary {
    struct record head; /* without `value` and `versions` */
    size_t values, value_bytes;
    size_t encoded_bytes_max;
};

static struct summary set_summary(const struct set *s)
{
    struct summary sum = {.head.flags = RECORD_VERSIONED};
    bool lasts = false;
    for (const struct part *p = s->parts; p < s->parts + s->count; p++) {
        if (p->stamp >= sum.head.stamp) {
            sum.head.stamp = p->stamp;
            sum.head.actor = p->last.actor;
            sum.head.counter = p->last.counter;
        }
        for (unsigned i = 0; i < p->count; i++) {
            const struct sibling *v = &p->values[i].sibling;
            lasts |= v->expire_ms == 0;
            if (v->expire_ms > sum.head.expire_ms)
                sum.head.expire_ms = v->expire_ms;
            sum.value_bytes += v->value.len;
        }
        sum.values += p->count;
    }
    sum.head.flags |= sum.values == 0 ? RECORD_TOMBSTONE : lasts ? 0 : RECORD_EXPIRES;
    sum.head.expire_ms = record_expiry(&sum.head);
    sum.encoded_bytes_max = HEAD_BYTES_MAX + s->count * (size_t)PART_BYTES_MAX +
                            sum.values * VALUE_HEAD_BYTES_MAX + sum.value_bytes;
    return sum;
}

/* --- values --- */

bool siblings_take(struct slice *packed, struct sibling *ret_sibling)
{
    struct slice in = *packed;
    struct sibling s;
    uint64_t len;
    if (!take_varint(&in, &s.expire_ms) || !take_varint(&in, &len) ||
        !take_bytes(&in, len, &s.value))
        return false;
    *packed = in;
    *ret_sibling = s;
    return true;
}

/* Sorts by value, and equal values by descending expiry. */
static int sibling_order(const void *left, const void *right)
{
    const struct sibling *a = left, *b = right;
    int order = slice_compare(a->value, b->value);
    uint64_t a_ends = a->expire_ms - 1, b_ends = b->expire_ms - 1; /* 0 becomes the greatest */
    return order != 0 ? order : (a_ends < b_ends) - (a_ends > b_ends);
}

int siblings_live(struct slice packed, uint64_t now_ms, struct buffer *out)
{
    struct sibling s;
    buffer_clear(out);
    for (unsigned n = 0; n < MERGED_VALUES_MAX && siblings_take(&packed, &s); n++)
        if (s.expire_ms == 0 || s.expire_ms > now_ms)
            buffer_append(out, &s, sizeof(s));
    if (packed.len > 0)
        return ST_CORRUPT;
    struct sibling *all = (struct sibling *)(void *)out->data;
    size_t count = out->len / sizeof(s), kept = 0;
    if (count > 1)
        qsort(all, count, sizeof(s), sibling_order);
    for (size_t i = 0; i < count; i++)
        if (kept == 0 || !slice_equal(all[kept - 1].value, all[i].value))
            all[kept++] = all[i];
    out->len = kept * sizeof(s);
    return (int)kept;
}

/* --- encoding --- */

static bool take_part(struct set *s, struct dot last, struct slice *in, struct slice *packed)
{
    struct part p = {.last = last};
    uint64_t count;
    if (last.counter == 0 || (s->count > 0 && s->parts[s->count - 1].last.actor >= last.actor) ||
        !take_u64(in, &p.stamp) || !take_varint(in, &p.gone) || p.gone > last.counter ||
        !take_varint(in, &count) || count > MERGED_VALUES_MAX - s->values_used)
        return false;
    set_add(s, &p);
    for (uint64_t least = p.gone + 1; count > 0; count--) {
        struct value v;
        if (!take_varint(in, &v.counter) || v.counter < least || v.counter > last.counter ||
            !siblings_take(packed, &v.sibling))
            return false;
        set_add_value(s, v);
        least = v.counter;
    }
    return true;
}

/* Decodes an untrusted record. The caller frees *s, even on failure. */
static bool set_take(struct set *s, const struct record *r)
{
    struct slice in = r->versions, packed = r->value;
    struct parts_vector vector = {.own = {r->actor, r->counter}};
    uint8_t kind;
    set_init(s, 0, 0);
    if (!parts_take_dots(&in, &kind, &vector.others))
        return false;
    size_t parts = in.len / PART_BYTES_MIN, values = in.len; /* upper bounds */
    set_init(s, parts < VERSION_MERGED_MAX ? parts : VERSION_MERGED_MAX,
             values < MERGED_VALUES_MAX ? values : MERGED_VALUES_MAX);
    for (struct dot dot; parts_vector_take(&vector, &dot);)
        if (s->count == VERSION_MERGED_MAX || !take_part(s, dot, &in, &packed))
            return false;
    return in.len == 0 && packed.len == 0;
}

static void set_read(struct set *s, const struct record *r)
{
    bool sound = set_take(s, r);
    CHECK(sound);
}

int siblings_check(const struct record *r)
{
    SET_AUTO struct set s;
    if (!set_take(&s, r))
        return ST_PROTOCOL;
    struct record head = set_summary(&s).head;
    bool same = head.stamp == r->stamp && head.actor == r->actor && head.counter == r->counter &&
                head.flags == r->flags && head.expire_ms == record_expiry(r);
    return same ? 0 : ST_PROTOCOL;
}

static void put_versions(struct buffer *out, const struct set *s, uint64_t own_actor)
{
    buffer_append_u8(out, VERSION_SIBLINGS);
    buffer_append_varint(out, s->count - 1);
    for (const struct part *p = s->parts; p < s->parts + s->count; p++) {
        if (p->last.actor == own_actor)
            continue;
        buffer_append_u64(out, p->last.actor);
        buffer_append_varint(out, p->last.counter);
    }
    for (const struct part *p = s->parts; p < s->parts + s->count; p++) {
        buffer_append_u64(out, p->stamp);
        buffer_append_varint(out, p->gone);
        buffer_append_varint(out, p->count);
        for (unsigned i = 0; i < p->count; i++)
            buffer_append_varint(out, p->values[i].counter);
    }
}

static void put_values(struct buffer *out, const struct set *s)
{
    for (const struct part *p = s->parts; p < s->parts + s->count; p++) {
        for (unsigned i = 0; i < p->count; i++) {
            const struct sibling *v = &p->values[i].sibling;
            buffer_append_varint(out, v->expire_ms);
            buffer_append_varint(out, v->value.len);
            buffer_append_slice(out, v->value);
        }
    }
}

/* Encodes the record, replacing the contents of *scratch. So a batch of writes needs memory for
 * only two records. Values may point into a nonempty *scratch, so then a new buffer is used. */
static struct record set_write(const struct set *s, const struct summary *sum,
                               struct buffer *scratch)
{
    CHECK(s->count > 0);
    struct buffer fresh = {0}, *out = scratch->len > 0 ? &fresh : scratch;
    struct record r = sum->head;
    buffer_reserve(out, sum->encoded_bytes_max);
    put_versions(out, s, r.actor);
    size_t versions_bytes = out->len;
    put_values(out, s);
    if (out == &fresh) {
        buffer_free(scratch);
        *scratch = fresh;
    }
    r.versions = slice_make(scratch->data, versions_bytes);
    r.value = slice_make(scratch->data + versions_bytes, scratch->len - versions_bytes);
    return r;
}

/* --- the floor --- */

/* Returns whether it removed anything. */
static bool set_settle(struct set *s, uint64_t floor)
{
    uint64_t floor_ms = hlc_wall_ms(floor);
    unsigned parts = 0;
    bool changed = false;
    for (struct part *p = s->parts; p < s->parts + s->count; p++) {
        unsigned values = 0;
        for (unsigned i = 0; i < p->count; i++) {
            uint64_t expire_ms = p->values[i].sibling.expire_ms;
            if (expire_ms == 0 || expire_ms > floor_ms)
                p->values[values++] = p->values[i];
        }
        changed |= values < p->count;
        p->count = values;
        if (values > 0 || p->stamp > floor)
            s->parts[parts++] = *p;
    }
    changed |= parts < s->count;
    s->count = parts;
    return changed;
}

bool siblings_settle(struct record *r, uint64_t floor, struct buffer *scratch)
{
    SET_AUTO struct set s;
    set_read(&s, r);
    if (set_settle(&s, floor) && s.count > 0) {
        struct summary sum = set_summary(&s);
        *r = set_write(&s, &sum, scratch);
    }
    return s.count > 0;
}

/* --- merging --- */

static uint64_t greater(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* How many values from the i-th on have this counter. */
static unsigned run_of(const struct part *p, unsigned i, uint64_t counter)
{
    unsigned n = 0;
    while (i + n < p->count && p->values[i + n].counter == counter)
        n++;
    return n;
}

/* The values of one counter always travel together, so either side's will do. */
static void merge_part(struct set *into, const struct part *a, const struct part *b)
{
    struct part *p = set_add(into, a);
    p->last.counter = greater(a->last.counter, b->last.counter);
    p->stamp = greater(a->stamp, b->stamp);
    p->gone = greater(a->gone, b->gone);
    for (unsigned i = 0, k = 0; i < a->count || k < b->count;) {
        bool from_a =
            k == b->count || (i < a->count && a->values[i].counter <= b->values[k].counter);
        const struct value *run = from_a ? &a->values[i] : &b->values[k];
        unsigned in_a = run_of(a, i, run->counter), in_b = run_of(b, k, run->counter);
        for (unsigned n = 0; n < (from_a ? in_a : in_b) && run->counter > p->gone; n++)
            set_add_value(into, run[n]);
        i += in_a;
        k += in_b;
    }
}

static void set_merge(struct set *into, const struct set *a, const struct set *b)
{
    const struct part *x = a->parts, *x_end = x + a->count;
    const struct part *y = b->parts, *y_end = y + b->count;
    while (x < x_end || y < y_end) {
        if (y == y_end || (x < x_end && x->last.actor < y->last.actor))
            merge_part(into, x++, &none);
        else if (x == x_end || y->last.actor < x->last.actor)
            merge_part(into, y++, &none);
        else
            merge_part(into, x++, y++);
    }
}

/* Whether a merge has added nothing to one of its sources. */
static bool is_unchanged(const struct set *merged, const struct set *source)
{
    if (merged->count != source->count)
        return false;
    for (unsigned i = 0; i < merged->count; i++) {
        const struct part *m = &merged->parts[i], *s = &source->parts[i];
        if (m->last.counter != s->last.counter || m->stamp != s->stamp || m->gone != s->gone ||
            m->count != s->count)
            return false;
    }
    return true;
}

static bool is_too_large(const struct set *s, const struct summary *sum)
{
    return s->count > VERSION_MERGED_MAX || sum->values > MERGED_VALUES_MAX ||
           sum->encoded_bytes_max > VALUE_BYTES_MAX;
}

enum version_merged siblings_merge(const struct record *first, const struct record *other,
                                   uint64_t floor, struct buffer *scratch,
                                   struct record *ret_record)
{
    SET_AUTO struct set a;
    set_read(&a, first);
    SET_AUTO struct set b;
    set_read(&b, other);
    SET_AUTO struct set both;
    set_init(&both, a.count + b.count, a.values_used + b.values_used);
    bool a_settled = set_settle(&a, floor), b_settled = set_settle(&b, floor);
    set_merge(&both, &a, &b);
    if (both.count == 0)
        return VERSION_NONE;
    enum version_merged merged = is_unchanged(&both, &a)   ? VERSION_FIRST
                                 : is_unchanged(&both, &b) ? VERSION_OTHER
                                                           : VERSION_MIXED;
    if ((merged == VERSION_FIRST && !a_settled) || (merged == VERSION_OTHER && !b_settled)) {
        *ret_record = merged == VERSION_FIRST ? *first : *other;
        return merged;
    }
    struct summary sum = set_summary(&both);
    if (merged == VERSION_MIXED && is_too_large(&both, &sum)) {
        *ret_record = *first;
        return VERSION_TOO_LARGE;
    }
    *ret_record = set_write(&both, &sum, scratch);
    return merged;
}

/* --- writing --- */

/* Returns the actor's part, or NULL. Advances *at past the parts of lower actors. */
static struct part *part_of(const struct set *s, unsigned *at, uint64_t actor)
{
    while (*at < s->count && s->parts[*at].last.actor < actor)
        ++*at;
    return *at < s->count && s->parts[*at].last.actor == actor ? &s->parts[*at] : NULL;
}

static void part_replace(struct part *p, uint64_t counter, uint64_t stamp)
{
    for (; p->count > 0 && p->values->counter <= counter; p->values++, p->count--) {
        p->gone = p->values->counter;
        if (!PLANTED(siblings_part_stamp_kept))
            p->stamp = greater(p->stamp, stamp);
    }
}

/* Drops the values that the context names. Returns false if it names writes that this replica
 * lacks, whose values would stay when they arrive. These are added to e->lacks. */
static bool set_replace(struct set *s, struct version_edit *e, struct siblings_context context)
{
    bool known = true;
    unsigned at = 0;
    for (struct dot dot; siblings_context_take(&context, &dot);) {
        struct part *p = part_of(s, &at, dot.actor);
        /* An earlier write of this batch is in the row, but no client can have read it. */
        bool unwritten = dot.actor == e->write.actor && dot.counter >= e->write.counter;
        bool held = p != NULL && p->last.counter >= dot.counter;
        if (unwritten || !(held || dots_has(e->seen, dot) || PLANTED(siblings_context_unchecked))) {
            known = false;
            e->lacks.flags |= e->lacks.count == SHOWN_ACTORS_MAX ? SHOWN_MORE : 0;
            shown_add(&e->lacks, dot);
        } else if (p != NULL) {
            part_replace(p, dot.counter, e->write.stamp);
        }
    }
    return known;
}

int siblings_edit(struct version_edit *e, const struct siblings_context *context,
                  const struct sibling *value)
{
    SET_AUTO struct set held;
    if (e->present && siblings_record(&e->record))
        set_read(&held, &e->record);
    else
        set_init(&held, 0, 0);
    if (!set_replace(&held, e, *context))
        return ST_NOTFOUND;
    unsigned at = 0;
    struct part *own = part_of(&held, &at, e->write.actor);
    if (own != NULL && (own->last.counter > e->write.counter || own->gone >= e->write.counter))
        return ST_NOTFOUND; /* a damaged peer has sent dots of this actor that it never made */
    if (own != NULL && PLANTED(siblings_own_part_replaced))
        part_replace(own, e->write.counter - 1, e->write.stamp);

    /* The write is a part of its own, which is merged into what is left. */
    bool adds = value != NULL && (value->expire_ms == 0 || value->expire_ms > e->now_ms);
    struct part write = {.last = {e->write.actor, e->write.counter}, .stamp = e->write.stamp};
    SET_AUTO struct set next;
    set_init(&next, held.count + 1, held.values_used + 1);
    for (unsigned i = 0; i < at; i++)
        merge_part(&next, &held.parts[i], &none);
    merge_part(&next, &write, own != NULL ? own : &none);
    if (adds)
        set_add_value(&next, (struct value){e->write.counter, *value});
    for (unsigned i = at + (own != NULL); i < held.count; i++)
        merge_part(&next, &held.parts[i], &none);

    struct summary sum = set_summary(&next);
    if (next.count > VERSION_MERGED_MAX ||
        (adds && (sum.values > SIBLINGS_VALUES_MAX || sum.value_bytes > SIBLINGS_BYTES_MAX)))
        return ST_LIMIT;
    e->record = set_write(&next, &sum, e->scratch);
    e->present = e->changed = true;
    return 0;
}
