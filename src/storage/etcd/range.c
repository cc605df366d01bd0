#include "etcd/range.h"

#include <stdlib.h>

#include "base/planted.h"
#include "etcd/versions.h"

#define VALUE_ENTRIES 4 /* cost of reading a value, in page entries */

struct progress { /* a cursor encodes these numbers, followed by the next key */
    int64_t revision, header_revision;
    int64_t count, counted; /* counted: `count` is final */
    int64_t matched;        /* keys that pass the revision filters; stops at limit + 1 */
};

#define PROGRESS_NUMBERS (sizeof(struct progress) / sizeof(int64_t))

struct hit {
    struct etcd_version version;
    int64_t number;     /* sort key for numeric sorts */
    struct slice value; /* sort key when sorting by value */
    size_t index;       /* position in key order; breaks ties */
};

void etcd_reply_free(struct etcd_reply *reply)
{
    buffer_free(&reply->body);
    buffer_free(&reply->cursor);
}

enum etcd_error etcd_range_check(const Etcd__Range *r)
{
    if (r->key.len == 0)
        return ETCD_ERROR_NO_KEY;
    if ((unsigned)r->order > ETCD__RANGE__ORDER__DESCENDING ||
        (unsigned)r->by > ETCD__RANGE__BY__VALUE)
        return ETCD_ERROR_BAD_SORT;
    return ETCD_OK;
}

static struct etcd_keys keys_of(const Etcd__Range *r)
{
    return (struct etcd_keys){proto_slice(r->key), proto_slice(r->end)};
}

static bool is_between(int64_t number, int64_t min, int64_t max)
{
    return (min == 0 || number >= min) && (max == 0 || number <= max);
}

static bool is_in_bounds(const Etcd__Range *r, const struct etcd_version *v)
{
    return is_between(v->place.revision, r->modified_min, r->modified_max) &&
           is_between(v->created, r->created_min, r->created_max);
}

static bool exceeds_limit(const Etcd__Range *r, int64_t keys)
{
    return r->limit > 0 && keys > r->limit;
}

static void append_end(struct buffer *out, const Etcd__Range *r, const struct progress *p)
{
    proto_put_number(out, 3, exceeds_limit(r, p->matched));
    proto_put_number(out, 4, p->count);
}

/* --- in the order of keys --- */

/* Computes the total count without a scan: takes the number of live keys, and undoes the events
 * after p->revision. Gives up if that is more work than scanning. Kubernetes asks for the count
 * with each page of a list. */
static void count_ahead(struct etcd *e, struct etcd_keys keys, const struct etcd_scan *scan,
                        struct progress *p)
{
    struct etcd_changes changes;
    struct etcd_change change;
    int64_t count = (int64_t)scan->live;
    if (p->revision < etcd_revision(e)) {
        uint64_t entries = scan->live + scan->ended, bytes = 0;
        if (keys.end.len == 0 || (uint64_t)(etcd_revision(e) - p->revision) > entries)
            return;
        etcd_changes_begin(e, p->revision + 1, 0, UINT64_MAX, &changes);
        if (changes.left > entries || changes.left > ETCD_PAGE_ENTRIES)
            return;
        while (etcd_changes_next(&changes, &change)) {
            if ((bytes += change.key.len + change.value.len) > 4 * ETCD_PAGE_BYTES)
                return;
            if (etcd_keys_have(keys, change.key))
                count += change.deleted ? 1 : change.version.number == 1 ? -1 : 0;
        }
    }
    p->count = count;
    p->counted = true;
}

static bool wants_more(const Etcd__Range *r, const struct progress *p)
{
    return !r->count_only && !exceeds_limit(r, p->matched);
}

/* `from` is the key to resume at, or empty for the first page. A NULL `cursor` disables paging. */
static enum etcd_error read_in_order(struct etcd *e, const Etcd__Range *r, struct slice from,
                                     struct progress *p, struct buffer *out, struct buffer *cursor)
{
    ETCD_SCAN_AUTO struct etcd_scan scan;
    BUFFER_AUTO struct buffer last = {0}; /* the key at which the page became full */
    const struct etcd_seen *seen;
    uint64_t entries = 0, bytes = 0;
    etcd_scan_begin(e, keys_of(r), from.len > 0 ? from : keys_of(r).first, p->revision, &scan);
    if (from.len == 0)
        count_ahead(e, keys_of(r), &scan, p);
    while ((!p->counted || wants_more(r, p)) && (seen = etcd_scan_next(&scan)) != NULL) {
        if (last.len > 0 && !slice_equal(buffer_slice(&last), seen->key)) {
            int64_t numbers[PROGRESS_NUMBERS];
            memcpy(numbers, p, sizeof(numbers));
            etcd_numbers_append(cursor, numbers, PROGRESS_NUMBERS);
            buffer_append_slice(cursor, seen->key);
            return ETCD_OK;
        }
        entries++;
        p->count += seen->visible && !p->counted;
        if (seen->visible && wants_more(r, p) && is_in_bounds(r, &seen->version) &&
            !exceeds_limit(r, ++p->matched)) {
            bytes += seen->key.len + (r->keys_only ? 0 : (uint64_t)seen->version.place.bytes);
            entries += r->keys_only ? 0 : VALUE_ENTRIES;
            if (r->keys_only)
                etcd_pair_append(out, 2, seen->key, &seen->version, slice_str(""));
            else
                etcd_pair_append_at(e, out, 2, seen->version.place);
        }
        if (bytes > e->body_bytes_max || out->len > e->body_bytes_max)
            return ETCD_ERROR_TOO_MUCH;
        if (cursor != NULL && last.len == 0 &&
            (entries >= e->page_entries || bytes >= ETCD_PAGE_BYTES))
            buffer_append_slice(&last, seen->key);
    }
    append_end(out, r, p);
    return ETCD_OK;
}

/* --- in another order --- */

static bool is_sorted(const Etcd__Range *r)
{
    return !r->count_only &&
           (r->by != ETCD__RANGE__BY__KEY || r->order == ETCD__RANGE__ORDER__DESCENDING);
}

static int compare_hits(const void *left, const void *right, void *descending)
{
    const struct hit *a = left, *b = right;
    int order = a->number != b->number ? (a->number < b->number ? -1 : 1)
                                       : slice_compare(a->value, b->value);
    if (order == 0)
        return a->index < b->index ? -1 : a->index > b->index;
    return (order < 0) != *(const bool *)descending ? -1 : 1;
}

static struct hit hit_make(struct etcd *e, const Etcd__Range *r, const struct etcd_version *v,
                           size_t index)
{
    struct etcd_change change;
    const int64_t numbers[] = {[ETCD__RANGE__BY__KEY] = (int64_t)index,
                               [ETCD__RANGE__BY__VERSION] = v->number,
                               [ETCD__RANGE__BY__CREATED] = v->created,
                               [ETCD__RANGE__BY__MODIFIED] = v->place.revision,
                               [ETCD__RANGE__BY__VALUE] = 0};
    bool by_value = r->by == ETCD__RANGE__BY__VALUE && etcd_change_get(e, v->place, &change);
    return (struct hit){*v, numbers[r->by], by_value ? change.value : slice_str(""), index};
}

/* Without a sort order or a revision filter, etcd sorts only the first limit + 1 keys. */
static enum etcd_error collect(struct etcd *e, const Etcd__Range *r, struct progress *p,
                               struct buffer *hits)
{
    ETCD_SCAN_AUTO struct etcd_scan scan;
    uint64_t bytes = 0;
    bool takes_all = r->order != ETCD__RANGE__ORDER__UNORDERED ||
                     (r->modified_min | r->modified_max | r->created_min | r->created_max) != 0;
    etcd_scan_begin(e, keys_of(r), keys_of(r).first, p->revision, &scan);
    for (const struct etcd_seen *seen; (seen = etcd_scan_next(&scan)) != NULL;) {
        p->count += seen->visible;
        if (!seen->visible || !is_in_bounds(r, &seen->version) || !(takes_all || wants_more(r, p)))
            continue;
        bytes += r->by == ETCD__RANGE__BY__VALUE ? (uint64_t)seen->version.place.bytes : 0;
        if (p->matched == ETCD_SORTED_KEYS_MAX || bytes > e->body_bytes_max)
            return ETCD_ERROR_TOO_MUCH;
        struct hit hit = hit_make(e, r, &seen->version, (size_t)p->matched++);
        buffer_append(hits, &hit, sizeof(hit));
    }
    return ETCD_OK;
}

static enum etcd_error read_sorted(struct etcd *e, const Etcd__Range *r, struct progress *p,
                                   struct buffer *out)
{
    BUFFER_AUTO struct buffer all = {0};
    struct etcd_change change;
    uint64_t bytes = out->len;
    bool descending = r->order == ETCD__RANGE__ORDER__DESCENDING;
    enum etcd_error error = collect(e, r, p, &all);
    if (error != ETCD_OK || etcd_failed(e))
        return error;
    struct hit *hits = (struct hit *)all.data;
    if (p->matched > 1)
        qsort_r(hits, (size_t)p->matched, sizeof(*hits), compare_hits, &descending);
    for (int64_t i = 0; i < p->matched && !exceeds_limit(r, i + 1); i++) {
        bytes += (uint64_t)hits[i].version.place.bytes;
        if (bytes > e->body_bytes_max || out->len > e->body_bytes_max)
            return ETCD_ERROR_TOO_MUCH;
        if (etcd_change_get(e, hits[i].version.place, &change))
            etcd_pair_append(out, 2, change.key, &change.version,
                             r->keys_only ? slice_str("") : change.value);
    }
    append_end(out, r, p);
    return ETCD_OK;
}

/* --- calls --- */

static enum etcd_error begin(struct etcd *e, const Etcd__Range *r, struct buffer *out,
                             struct buffer *cursor)
{
    struct progress p = {.revision = r->revision > 0 ? r->revision : etcd_revision(e),
                         .header_revision = etcd_revision(e)};
    if (r->revision > e->head.revision)
        return ETCD_ERROR_FUTURE;
    if (p.revision < e->head.compacted)
        return ETCD_ERROR_COMPACTED;
    return is_sorted(r) ? read_sorted(e, r, &p, out)
                        : read_in_order(e, r, slice_str(""), &p, out, cursor);
}

enum etcd_error etcd_range(struct etcd *e, const Etcd__Range *range, struct buffer *out)
{
    return begin(e, range, out, NULL);
}

enum etcd_error etcd_range_page(struct etcd *e, const Etcd__Range *range, struct slice cursor,
                                struct etcd_reply *reply)
{
    int64_t numbers[PROGRESS_NUMBERS];
    struct progress p;
    reply->revision = e->head.revision;
    if (cursor.len == 0)
        return begin(e, range, &reply->body, &reply->cursor);
    if (!etcd_numbers_take(&cursor, numbers, PROGRESS_NUMBERS) || is_sorted(range) ||
        !etcd_keys_have(keys_of(range), cursor))
        return ETCD_ERROR_BAD_CURSOR;
    memcpy(&p, numbers, sizeof(p));
    if ((uint64_t)p.count > LEAF_BYTES_MAX || (uint64_t)p.matched > LEAF_BYTES_MAX)
        return ETCD_ERROR_BAD_CURSOR;
    if (p.revision > e->head.revision)
        return ETCD_ERROR_FUTURE;
    if (p.revision < e->head.floor)
        return ETCD_ERROR_COMPACTED;
    if (PLANTED(etcd_page_at_newer_revision))
        p.revision = e->head.revision;
    reply->revision = p.header_revision;
    return read_in_order(e, range, cursor, &p, &reply->body, &reply->cursor);
}
