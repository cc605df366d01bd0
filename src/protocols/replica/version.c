/* Versions of records: see version.h.
 *
 * Nearly all records are plain, and are compared by their own stamp and dot. Only records with
 * parts are decoded, and they are encoded again only if they change. */
#include "replica/version.h"

#include "base/hlc.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "replica/parts.h"
#include "replica/siblings.h"

int version_compare(const struct version_base *a, const struct version_base *b)
{
    if (a->stamp != b->stamp)
        return a->stamp < b->stamp ? -1 : 1;
    if (a->actor != b->actor)
        return a->actor < b->actor ? -1 : 1;
    return a->counter < b->counter ? -1 : a->counter > b->counter;
}

bool version_plain(const struct record *r)
{
    return !(r->flags & RECORD_VERSIONED);
}

int version_check(const struct record *r)
{
    if (r->counter == 0 || r->counter > DOTS_COUNTER_MAX ||
        (r->flags & RECORD_EXPIRES && r->expire_ms == 0) ||
        (r->flags & RECORD_TOMBSTONE && (r->flags & RECORD_EXPIRES || r->value.len > 0)) ||
        version_plain(r) != (r->versions.len == 0))
        return ST_PROTOCOL;
    if (version_plain(r))
        return 0;
    if (siblings_record(r))
        return siblings_check(r);
    return r->versions.data[0] == VERSION_PARTS ? parts_check(r) : ST_VERSION;
}

static struct version_base base_of(const struct record *r, bool *ret_deleted)
{
    if (siblings_record(r)) {
        *ret_deleted = false;
        return (struct version_base){0};
    }
    if (!version_plain(r))
        return parts_base(r, ret_deleted);
    *ret_deleted = r->flags & RECORD_TOMBSTONE;
    return parts_latest(r);
}

struct version_base version_base(const struct record *r)
{
    bool deleted;
    return base_of(r, &deleted);
}

bool version_on_delete(const struct record *r)
{
    bool deleted;
    base_of(r, &deleted);
    return deleted && !version_plain(r);
}

bool version_same(const struct record *a, const struct record *b)
{
    return a->counter == b->counter && a->actor == b->actor &&
           slice_equal(parts_dots(a), parts_dots(b));
}

bool version_known(const struct record *r, const struct dots *seen)
{
    if (!dots_has(seen, (struct dot){r->actor, r->counter}))
        return false;
    struct dot dot;
    for (struct slice more = parts_dots(r); parts_take_dot(&more, &dot);) {
        if (!dots_has(seen, dot))
            return false;
    }
    return true;
}

bool version_value_known(const struct record *r, const struct dots *seen)
{
    if (version_plain(r) || siblings_record(r) || version_known(r, seen))
        return version_known(r, seen);
    PARTS_AUTO struct parts p = {0};
    parts_read(r, &p);
    for (unsigned i = 0; i < p.count; i++)
        if (!dots_has(seen, p.sums[i].dot))
            return false;
    /* A replica that has seen a part also has its base. */
    return p.count > 0 || dots_has(seen, (struct dot){p.base.actor, p.base.counter});
}

void version_add(const struct record *r, struct dots *seen)
{
    dots_add(seen, (struct dot){r->actor, r->counter});
    struct dot dot;
    for (struct slice more = parts_dots(r); parts_take_dot(&more, &dot);)
        dots_add(seen, dot);
}

void version_shown(const struct record *r, struct shown *shown)
{
    struct dot dot;
    for (struct slice more = parts_dots(r); parts_take_dot(&more, &dot);)
        shown_add(shown, dot);
    shown_add(shown, (struct dot){r->actor, r->counter});
    shown_raise(shown, r->stamp);
}

struct version_base version_expired(const struct record *r)
{
    struct version_base base = version_base(r), last = base;
    if (!version_plain(r)) {
        PARTS_AUTO struct parts p = {0};
        parts_read(r, &p);
        last = p.expiry.stamp > base.stamp ? p.expiry : base;
    }
    uint64_t over_ms = r->expire_ms < HLC_WALL_MS_MAX ? r->expire_ms : HLC_WALL_MS_MAX;
    uint64_t over = hlc_stamp(over_ms, 0);
    base.stamp = over > last.stamp ? over : last.stamp + 1;
    return base;
}

/* --- below the floor --- */

/* Returns the base after applying the floor: a DEL at or below it becomes the zero base. */
static struct version_base settled_base(const struct record *r, uint64_t floor)
{
    bool deleted;
    struct version_base base = base_of(r, &deleted);
    return deleted && base.stamp <= floor ? (struct version_base){0} : base;
}

/* Whether the floor purges the whole record. Additions to an expired value don't matter, however
 * late: all owners know that it has expired. */
static bool ended(const struct record *r, uint64_t floor)
{
    if (r->flags & RECORD_TOMBSTONE)
        return r->stamp <= floor;
    return r->flags & RECORD_EXPIRES && r->expire_ms <= hlc_wall_ms(floor) &&
           (siblings_record(r) ? r->stamp : version_expired(r).stamp) <= floor;
}

bool version_settle(struct record *r, uint64_t floor, struct buffer *scratch)
{
    if (ended(r, floor))
        return false;
    if (version_plain(r))
        return true;
    if (siblings_record(r))
        return siblings_settle(r, floor, scratch);
    struct version_base base = version_base(r), settled = settled_base(r, floor);
    if (version_compare(&base, &settled) != 0) {
        PARTS_AUTO struct parts p = {0};
        parts_read(r, &p);
        p.base = settled;
        parts_write(&p, r, scratch);
    }
    return true;
}

/* --- merging --- */

/* Flags that say which of two records has something that the other lacks. */
enum { FROM_FIRST = 1, FROM_OTHER = 2 };

static unsigned newer(const struct version_base *first, const struct version_base *other)
{
    int order = version_compare(first, other);
    return order > 0 ? FROM_FIRST : order < 0 ? FROM_OTHER : 0;
}

/* Keeps each actor's later sum. Returns FROM_ flags. */
static unsigned merge_sums(const struct parts *a, const struct parts *b, struct parts *into)
{
    const struct parts_sum *x = a->sums, *x_end = x + a->count;
    const struct parts_sum *y = b->sums, *y_end = y + b->count;
    unsigned from = 0;
    into->sums = mem_alloc((a->count + b->count + 1) * sizeof(*into->sums));
    while ((x < x_end || y < y_end) && into->count < VERSION_MERGED_MAX) {
        struct parts_sum *to = &into->sums[into->count++];
        if (y == y_end || (x < x_end && x->dot.actor < y->dot.actor)) {
            *to = *x++;
            from |= FROM_FIRST;
        } else if (x == x_end || y->dot.actor < x->dot.actor) {
            *to = *y++;
            from |= FROM_OTHER;
        } else {
            if (x->dot.counter != y->dot.counter)
                from |= x->dot.counter > y->dot.counter ? FROM_FIRST : FROM_OTHER;
            *to = x->dot.counter >= y->dot.counter ? *x : *y;
            x++;
            y++;
        }
    }
    return from;
}

/* Merges two records that have parts on the same base. */
static enum version_merged merge_parts(const struct record *first, const struct record *other,
                                       struct version_base base, struct buffer *scratch,
                                       struct record *ret_record)
{
    PARTS_AUTO struct parts a = {0}, b = {0}, both = {0};
    parts_read(first, &a);
    parts_read(other, &b);
    struct version_base last_a = parts_latest(first), last_b = parts_latest(other);
    unsigned last = newer(&last_a, &last_b), expiry = newer(&a.expiry, &b.expiry);
    unsigned from = last | expiry | merge_sums(&a, &b, &both);
    if (from != (FROM_FIRST | FROM_OTHER) || PLANTED(level_sums_unmerged)) {
        *ret_record = from == FROM_OTHER ? *other : *first;
        return from == FROM_OTHER ? VERSION_OTHER : VERSION_FIRST;
    }
    const struct parts *counted = a.count > 0 ? &a : &b;
    both.base = base;
    both.deleted = counted->deleted;
    both.number = counted->number;
    both.expiry = expiry == FROM_OTHER ? b.expiry : a.expiry;

    struct record r = last == FROM_OTHER ? *other : *first;
    const struct record *expires = expiry == FROM_OTHER ? other : first;
    r.expire_ms = expires->expire_ms;
    r.flags = expires->flags;
    parts_write(&both, &r, scratch);
    *ret_record = r;
    return VERSION_MIXED;
}

/* Returns > 0 if `first` wins, < 0 if `other` wins, and 0 if their parts must be merged. */
static int compare(const struct record *first, const struct record *other, uint64_t floor)
{
    if (first == NULL || other == NULL)
        return first == NULL ? -1 : 1;
    if (siblings_record(first) || siblings_record(other)) /* no keyspace has both kinds */
        return siblings_record(first) - siblings_record(other);
    struct version_base a = settled_base(first, floor), b = settled_base(other, floor);
    int order = version_compare(&a, &b);
    if (order != 0)
        return order;
    /* With equal bases, a plain record is only the base of the other one. */
    return version_plain(other) ? 1 : version_plain(first) ? -1 : 0;
}

enum version_merged version_merge(const struct record *first, const struct record *other,
                                  uint64_t floor, struct buffer *scratch, struct record *ret_record)
{
    if (first != NULL && ended(first, floor))
        first = NULL;
    if (other != NULL && ended(other, floor))
        other = NULL;
    if (first == NULL && other == NULL)
        return VERSION_NONE;
    int order = compare(first, other, floor);
    if (order == 0 && siblings_record(first))
        return siblings_merge(first, other, floor, scratch, ret_record);
    enum version_merged merged = order > 0 ? VERSION_FIRST : VERSION_OTHER;
    struct record r;
    if (order == 0)
        merged = merge_parts(first, other, settled_base(first, floor), scratch, &r);
    else
        r = order > 0 ? *first : *other;
    if (merged != VERSION_MIXED)
        version_settle(&r, floor, scratch);
    *ret_record = r;
    return merged;
}
