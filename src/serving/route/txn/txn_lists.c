/* Collects the key lists (call/key_lists.h) that a transaction's scripts have asked for.
 *
 * A scan waits until its partition has no locks. So the transaction releases its own, collects the
 * lists, and begins a new attempt. Each partition's scan is linearizable, so a list has every key
 * that exists during all of this.
 *
 * All lists of a keyspace share one pass over each partition, in key order. A round reads one page
 * from every partition that has not ended. The next page begins behind that one, or at the next
 * list's prefix if that is higher. So short lists need few rounds, however many they are, and long
 * gaps between prefixes are skipped. Keys in the gaps reach no script. */
#include <stdlib.h>

#include "base/codec.h"
#include "base/mem.h"
#include "base/planted.h"
#include "call/key_lists.h"
#include "command/front_state.h"
#include "ring/slot.h"
#include "route/txn/txn_private.h"

#define PAGE_ROWS_FIRST   16
#define PAGE_ROWS_MIN     4
#define ROUND_ROWS_MAX    65536
#define ROUND_BYTES_MAX   (UINT64_C(4) << 20)
#define ROUND_MATCHES_MAX (UINT64_C(1) << 24) /* rows times lists; they are matched in one turn */
#define LATE_TEXT                                                                                \
    "TRYAGAIN the keys that a script lists could not be read in time: nothing was carried out; " \
    "use a longer prefix, or SCAN outside"

struct walk { /* the position in one partition */
    uint16_t place;
    unsigned list;       /* the first one that may have further keys here */
    uint64_t rows;       /* of the next page */
    struct buffer after; /* the last key that was read; empty: none */
};

struct txn_lists {
    unsigned db;
    struct key_list **lists; /* by prefix */
    unsigned list_count;
    struct slice end; /* of all their ranges; empty: no bound */
    uint64_t page_rows_max, page_bytes_max;
    unsigned walk_count;
    struct walk walks[]; /* those that have not ended, as the items of the round's route */
};

void txn_lists_free(struct txn *t)
{
    struct txn_lists *x = t->lists;
    if (x == NULL)
        return;
    for (unsigned i = 0; i < x->walk_count; i++)
        buffer_free(&x->walks[i].after);
    free(x->lists);
    free(x);
    t->lists = NULL;
}

/* --- a page --- */

static void walk_take(const struct txn_lists *x, struct walk *w, struct slice name, uint8_t type)
{
    while (w->list < x->list_count && key_list_is_below(x->lists[w->list], name))
        w->list++;
    for (unsigned i = w->list;
         i < x->list_count && slice_compare(key_list_range(x->lists[i]).from, name) <= 0; i++)
        key_list_feed(x->lists[i], name, type);
}

/* Pages shrink while each ends in the next gap, since their rows are wasted there. */
static void walk_resize(const struct txn_lists *x, struct walk *w, unsigned lists_passed)
{
    bool in_gap =
        slice_compare(buffer_slice(&w->after), key_list_range(x->lists[w->list]).from) < 0;
    if (!in_gap || lists_passed > 1)
        w->rows = 2 * w->rows < x->page_rows_max ? 2 * w->rows : x->page_rows_max;
    else if (w->rows > PAGE_ROWS_MIN)
        w->rows /= 2;
}

/* Takes the result of a MACHINE_SCAN. Returns false if it is malformed. */
static bool page_take(const struct txn_lists *x, struct walk *w, struct slice page)
{
    struct slice name = {0}, type;
    unsigned first = w->list;
    uint32_t rows;
    uint8_t more;
    if (!take_u8(&page, &more) || !take_u32(&page, &rows))
        return false;
    if (more == MACHINE_LIMIT) { /* long keys: fewer at a time. One always fits */
        w->rows /= 2;
        return w->rows > 0;
    }
    for (uint32_t n = 0; n < rows; n++) {
        if (!take_sized(&page, &name) || !take_sized(&page, &type))
            return false;
        if (!PLANTED(spread_list_skips_partitions) || w->place % 2 == 0)
            walk_take(x, w, name, type.len > 0 ? type.data[0] : 0);
    }
    if (more != MACHINE_MORE || w->list == x->list_count) {
        w->list = x->list_count;
        return true;
    }
    buffer_clear(&w->after);
    buffer_append_slice(&w->after, name);
    walk_resize(x, w, w->list - first);
    return rows > 0;
}

/* --- rounds --- */

static void round_back(struct txn *t);

static void round_send(struct txn *t)
{
    const struct txn_lists *x = t->lists;
    const struct machine_head head = {.op = MACHINE_SCAN,
                                      .version = 2,
                                      .value_bytes_max = MACHINE_VALUE_BYTES,
                                      .bulk_bytes_max = MACHINE_BULK_BYTES,
                                      .dbs = UINT64_C(1) << x->db,
                                      .spaces = &t->overlay.opened.spaces};
    if (txn_is_overdue(t)) {
        txn_refuse(t, LATE_TEXT);
        return;
    }
    txn_step_begin(t);
    route_hurries(t->route, t->due_us);
    for (const struct walk *w = x->walks; w < x->walks + x->walk_count; w++) {
        struct slice from = key_list_range(x->lists[w->list]).from;
        bool resumes = slice_compare(buffer_slice(&w->after), from) >= 0;
        const struct machine_scan scan = {.start = resumes ? buffer_slice(&w->after) : from,
                                          .has_start = true,
                                          .start_exclusive = resumes,
                                          .end = x->end,
                                          .has_end = x->end.len > 0,
                                          .keys_only = true,
                                          .limit_rows = w->rows,
                                          .limit_bytes = x->page_bytes_max};
        struct buffer *out;
        route_add(t->route, w->place, false, &out);
        machine_write_head(out, &head);
        machine_write_scan(out, &scan);
        route_added(t->route);
    }
    txn_step_send(t, round_back);
}

/* Returns false if the attempt has ended. */
static bool pages_take(struct txn *t)
{
    struct txn_lists *x = t->lists;
    for (unsigned i = 0; i < x->walk_count; i++) {
        const struct txn_part asked = {.partition = x->walks[i].place, .item = i, .asked = true};
        struct slice page;
        if (txn_answer_of(t, &asked, &page) != MACHINE_DONE) {
            txn_lists_free(t);
            key_lists_free(&t->overlay.key_lists);
            txn_fail_or_again(t, &asked);
            return false;
        }
        if (!page_take(x, &x->walks[i], page)) {
            txn_refuse(t, "ERR the answer of a partition is malformed");
            return false;
        }
    }
    return true;
}

static void round_back(struct txn *t)
{
    struct txn_lists *x = t->lists;
    unsigned kept = 0;
    int st = 0;
    if (!pages_take(t))
        return;
    for (unsigned i = 0; i < x->walk_count; i++)
        if (x->walks[i].list < x->list_count)
            x->walks[kept++] = x->walks[i];
        else
            buffer_free(&x->walks[i].after);
    x->walk_count = kept;
    for (unsigned i = 0; i < x->list_count && st == 0; i++)
        st = key_list_feed_status(x->lists[i]);
    if (st == 0 && kept > 0) {
        round_send(t);
        return;
    }
    for (unsigned i = 0; i < x->list_count; i++)
        key_list_feed_end(x->lists[i], st);
    txn_lists_free(t);
    t->then = txn_start;
    t->ready = true;
}

/* --- beginning --- */

static int by_prefix(const void *a, const void *b)
{
    return slice_compare(key_list_range(*(struct key_list *const *)a).from,
                         key_list_range(*(struct key_list *const *)b).from);
}

/* Takes the waiting lists of the first one's keyspace. Other keyspaces get their own pass. */
static void lists_choose(struct txn_lists *x, struct key_list *first)
{
    struct key_range all = key_list_range(first);
    x->lists = mem_alloc(key_lists_waiting(first) * sizeof(struct key_list *));
    x->end = all.end;
    for (struct key_list *l = first; l != NULL; l = key_lists_next_waiting(first, l)) {
        struct key_range range = key_list_range(l);
        if (range.keyspace != all.keyspace)
            continue;
        x->lists[x->list_count++] = l;
        if (x->end.len > 0 && (range.end.len == 0 || slice_compare(range.end, x->end) > 0))
            x->end = range.end;
    }
    qsort(x->lists, x->list_count, sizeof(struct key_list *), by_prefix);
}

static struct txn_lists *lists_create(const struct txn *t, struct key_list *first)
{
    const struct machine_spaces *spaces = &t->overlay.opened.spaces;
    unsigned db = txn_overlay_db(&t->overlay, key_list_range(first).keyspace);
    unsigned partitions = t->front->node->partitions;
    bool home = spaces->home[db] != SLOT_NO_HOME;
    unsigned count = home ? 1 : partitions;
    struct txn_lists *x = mem_zalloc(sizeof(*x) + count * sizeof(x->walks[0]));
    lists_choose(x, first);
    uint64_t rows = ROUND_MATCHES_MAX / x->list_count;
    x->db = db;
    x->page_rows_max = (rows < ROUND_ROWS_MAX ? rows : ROUND_ROWS_MAX) / count + 1;
    x->page_bytes_max = ROUND_BYTES_MAX / count & ~UINT64_C(1); /* an odd limit is strict */
    x->walk_count = count;
    for (unsigned i = 0; i < count; i++) {
        unsigned partition = home ? slot_home_partition(spaces->home[db]) : i;
        x->walks[i].place = (uint16_t)slot_place(spaces->layer[db], partition, partitions);
        x->walks[i].rows = PAGE_ROWS_FIRST < x->page_rows_max ? PAGE_ROWS_FIRST : x->page_rows_max;
    }
    return x;
}

bool txn_lists_collect(struct txn *t)
{
    struct key_list *first = key_lists_next_waiting(t->overlay.key_lists, NULL);
    if (likely(first == NULL))
        return false;
    CHECK(t->lists == NULL);
    txn_release(t);
    t->id.stamp = 0; /* if that release is lost, txn_coordinated() must not defend the locks */
    t->lists = lists_create(t, first);
    round_send(t);
    return true;
}
