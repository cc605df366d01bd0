/* Sorting a frozen generation, on another thread than the table's owner.
 *
 * Rows are dealt out to groups while the memory is read in order; a first pass finds how many rows
 * a group has and how many bytes all its keys have in common. The 8 bytes behind those are a row's
 * head, by which each group is sorted; only ties look at the keys again. Keys of several keyspaces
 * or prefixes tie in long runs, so each run gets new heads, from behind what its own keys have in
 * common.
 *
 * A group is a partition. Up to TABLE_SORT_FEW rows are one group instead: the counters of all
 * possible partitions take 2 MB, and clearing them would take longer than sorting. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/pages.h"
#include "store/table_private.h"

#define PARTITION_NUMBERS 65536u
#define INSERTION_MAX     16
#define PREFETCH_BYTES    512
#define PREFETCH_ROWS     8

enum order { BY_HEAD, BY_KEY };

struct group { /* rows that are sorted together */
    uint64_t count, start;
    const struct row *first;
    size_t common; /* bytes all rows share, of partition, keyspace and key as one string */
};

static size_t rows_common(const struct row *a, const struct row *b, size_t at_most)
{
    uint64_t different = row_head(a->partition, a->keyspace, row_key(a), 0) ^
                         row_head(b->partition, b->keyspace, row_key(b), 0);
    if (different != 0 || at_most <= 8) {
        size_t same = different != 0 ? (size_t)__builtin_clzll(different) / 8 : 8;
        return same < at_most ? same : at_most;
    }
    struct slice x = row_key(a), y = row_key(b);
    size_t max = at_most - ROW_ORDER_PREFIX, n = 8 - ROW_ORDER_PREFIX;
    max = x.len < max ? x.len : max;
    max = y.len < max ? y.len : max;
    for (; n + 8 <= max; n += 8) {
        uint64_t differ = bytes_get_u64(x.data + n) ^ bytes_get_u64(y.data + n);
        if (differ != 0)
            return ROW_ORDER_PREFIX + n + (size_t)__builtin_ctzll(differ) / 8;
    }
    while (n < max && x.data[n] == y.data[n])
        n++;
    return ROW_ORDER_PREFIX + (n < max ? n : max);
}

static inline bool ref_before(enum order by, const struct row_ref *a, const struct row_ref *b)
{
    if (likely(a->head != b->head) || by == BY_HEAD)
        return a->head < b->head;
    return row_compare(a->row, b->row) < 0;
}

static void refs_swap(struct row_ref *a, struct row_ref *b)
{
    struct row_ref c = *a;
    *a = *b;
    *b = c;
}

static void refs_insertion(enum order by, struct row_ref *r, size_t n)
{
    for (size_t i = 1; i < n; i++) {
        struct row_ref moved = r[i];
        size_t j = i;
        for (; j > 0 && ref_before(by, &moved, &r[j - 1]); j--)
            r[j] = r[j - 1];
        r[j] = moved;
    }
}

static void refs_sift(enum order by, struct row_ref *r, size_t n, size_t i)
{
    for (size_t child; (child = 2 * i + 1) < n; i = child) {
        if (child + 1 < n && ref_before(by, &r[child], &r[child + 1]))
            child++;
        if (!ref_before(by, &r[i], &r[child]))
            return;
        refs_swap(&r[i], &r[child]);
    }
}

static void refs_heapsort(enum order by, struct row_ref *r, size_t n)
{
    for (size_t i = n / 2; i-- > 0;)
        refs_sift(by, r, n, i);
    for (size_t end = n; end-- > 1;) {
        refs_swap(&r[0], &r[end]);
        refs_sift(by, r, end, 0);
    }
}

/* Quicksort with the median of three; heapsort when it goes too deep. */
static void refs_sort(enum order by, struct row_ref *r, size_t n, unsigned depth)
{
    while (n > INSERTION_MAX) {
        if (depth-- == 0) {
            refs_heapsort(by, r, n);
            return;
        }
        struct row_ref *middle = &r[n / 2], *last = &r[n - 1];
        if (ref_before(by, middle, r))
            refs_swap(middle, r);
        if (ref_before(by, last, middle)) {
            refs_swap(last, middle);
            if (ref_before(by, middle, r))
                refs_swap(middle, r);
        }
        struct row_ref pivot = *middle;
        size_t i = 0, j = n - 1;
        for (;;) {
            while (ref_before(by, &r[i], &pivot))
                i++;
            while (ref_before(by, &pivot, &r[j]))
                j--;
            if (i >= j)
                break;
            refs_swap(&r[i++], &r[j--]);
        }
        size_t left = j + 1;
        if (left < n - left) {
            refs_sort(by, r, left, depth);
            r += left;
            n -= left;
        } else {
            refs_sort(by, r + left, n - left, depth);
            n = left;
        }
    }
    refs_insertion(by, r, n);
}

static void group_count(struct group *group, const struct row *r)
{
    if (group->count++ == 0) {
        group->first = r;
        group->common = ROW_ORDER_PREFIX + row_key(r).len;
    } else if (group->common > 0) {
        group->common = rows_common(group->first, r, group->common);
    }
}

static void ties_sort(struct row_ref *r, size_t n, unsigned depth)
{
    struct group ties = {0};
    for (size_t i = 0; i < n; i++) {
        if (i + PREFETCH_ROWS < n)
            __builtin_prefetch(r[i + PREFETCH_ROWS].row);
        group_count(&ties, r[i].row);
    }
    for (size_t i = 0; i < n; i++)
        r[i].head =
            row_head(r[i].row->partition, r[i].row->keyspace, row_key(r[i].row), ties.common);
    refs_sort(BY_KEY, r, n, depth);
}

static void group_sort(struct row_ref *r, size_t n)
{
    unsigned depth = 2 * (64 - (unsigned)__builtin_clzll(n));
    refs_sort(BY_HEAD, r, n, depth);
    for (size_t start = 0, end = 0; start < n; start = end) {
        while (end < n && r[end].head == r[start].head)
            end++;
        if (end - start > 1)
            ties_sort(r + start, end - start, depth);
    }
}

struct groups {
    struct group *group;
    uint32_t count; /* PARTITION_NUMBERS, or 1 for all rows */
};

static struct group *group_of(const struct groups *groups, const struct row *r)
{
    return &groups->group[groups->count == 1 ? 0 : r->partition];
}

/* false: no more rows are wanted. */
typedef bool row_visit(struct generation *g, struct groups *groups, struct row *r);

static bool visit_few(struct generation *g, struct groups *groups, struct row *r)
{
    (void)groups;
    (void)r;
    return ++g->sorted_count <= TABLE_SORT_FEW;
}

static bool visit_count(struct generation *g, struct groups *groups, struct row *r)
{
    group_count(group_of(groups, r), r);
    g->sorted_count++;
    return true;
}

static bool visit_deal(struct generation *g, struct groups *groups, struct row *r)
{
    struct group *group = group_of(groups, r);
    g->sorted[group->start + group->count++] = (struct row_ref){
        .head = row_head(r->partition, r->keyspace, row_key(r), group->common),
        .row = r,
    };
    return true;
}

/* Reads nothing that the owner may write: neither meta nor what a chunk's header counts. */
static inline void generation_visit(struct generation *g, struct groups *groups, row_visit *visit)
{
    for (struct list_node *node = g->chunks.root.next; node != &g->chunks.root; node = node->next) {
        const struct chunk *c = list_entry(node, struct chunk, link);
        for (uint32_t offset = 0; offset < c->used;) {
            struct row *r = chunk_row(c, offset);
            __builtin_prefetch((uint8_t *)r + PREFETCH_BYTES);
            offset += r->units != 0 ? r->units * ROW_UNIT : c->used;
            if (!(r->flags & ROW_DEAD) && !visit(g, groups, r))
                return;
        }
    }
}

static void generation_sort(struct generation *g, struct groups *groups)
{
    g->sorted_count = 0;
    generation_visit(g, groups, visit_count);
    g->sorted_bytes = g->sorted_count * sizeof(*g->sorted);
    g->sorted = pages_map(g->sorted_bytes, 0);
    uint64_t start = 0;
    for (uint32_t i = 0; i < groups->count; i++) {
        groups->group[i].start = start;
        start += groups->group[i].count;
        groups->group[i].count = 0;
    }
    generation_visit(g, groups, visit_deal);
    for (uint32_t i = 0; i < groups->count; i++) {
        const struct group *group = &groups->group[i];
        if (group->count > 1)
            group_sort(g->sorted + group->start, group->count);
    }
}

void table_frozen_sort(struct table_frozen *f)
{
    struct generation *g = &f->generation;
    CHECK(g->sorted == NULL);
    generation_visit(g, NULL, visit_few);
    if (g->sorted_count == 0)
        return;
    if (g->sorted_count <= TABLE_SORT_FEW) {
        struct group all = {0};
        generation_sort(g, &(struct groups){&all, 1});
        return;
    }
    MEM_AUTO struct group *partitions = mem_zalloc(PARTITION_NUMBERS * sizeof(*partitions));
    generation_sort(g, &(struct groups){partitions, PARTITION_NUMBERS});
}

uint64_t table_frozen_count(const struct table_frozen *f)
{
    return f->generation.sorted_count;
}

uint64_t table_frozen_sort_bytes(const struct table_frozen *f)
{
    return f->generation.sorted_bytes;
}

void table_frozen_row(const struct table_frozen *f, uint64_t i, struct key *ret_key,
                      struct record *ret_record)
{
    const struct generation *g = &f->generation;
    CHECK(i < g->sorted_count);
    const struct row *r = g->sorted[i].row;
    if (i + PREFETCH_ROWS < g->sorted_count)
        __builtin_prefetch(g->sorted[i + PREFETCH_ROWS].row);
    *ret_key = (struct key){
        .bytes = row_key(r),
        .keyspace = r->keyspace,
        .partition = r->partition,
    };
    row_view(g->table, r, ret_record);
}
