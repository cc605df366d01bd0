#include "sim/check/serial.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/hash.h"
#include "base/mem.h"
#include "base/status.h"

/* Nodes of the graph: the transactions, and behind them one for each return, in order of time: a
 * transaction comes before its own, that before the next one's, and before whoever was called after
 * it. So real time takes as many edges as there are moments. */
struct edge {
    uint32_t from, to;
};

struct moment {
    uint64_t at;
    uint32_t txn;
    bool returns;
};

struct check {
    const struct serial_txn *txns;
    size_t count;
    const struct serial_list *lists;
    struct buffer *report;
    uint8_t *there; /* bits: the lists that each is in */
    struct edge *edges;
    size_t edge_count, edge_max;
    uint32_t nodes;
};

uint64_t serial_hash(const uint32_t *numbers, size_t count)
{
    uint64_t hash = 7;
    for (size_t i = 0; i < count; i++)
        hash = hash_bytes(hash, &numbers[i], sizeof(numbers[i]));
    return hash;
}

static int wrong(struct check *c, size_t txn, unsigned list, const char *what)
{
    buffer_printf(c->report, "transaction %zu, list %u: %s", txn + 1, list, what);
    return ST_CORRUPT;
}

static void edge(struct check *c, size_t from, size_t to)
{
    if (c->edge_count == c->edge_max) {
        c->edge_max = c->edge_max > 0 ? 2 * c->edge_max : 1024;
        c->edges = mem_realloc(c->edges, c->edge_max * sizeof(*c->edges));
    }
    c->edges[c->edge_count++] = (struct edge){(uint32_t)from, (uint32_t)to};
}

/* --- what each says by itself --- */

static int place(struct check *c, unsigned l)
{
    for (size_t i = 0; i < c->lists[l].count; i++) {
        size_t t = c->lists[l].numbers[i] - (size_t)1;
        if (t >= c->count || !(c->txns[t].appends >> l & 1))
            return wrong(c, t, l, "is there and never was appended");
        if (c->there[t] >> l & 1)
            return wrong(c, t, l, "is there twice");
        if (c->txns[t].refused)
            return wrong(c, t, l, "was refused and is there");
        if ((c->txns[t].reads >> l & 1) && c->txns[t].ret != SERIAL_NEVER &&
            c->txns[t].seen[l] != i)
            return wrong(c, t, l, "was told another place than it has");
        c->there[t] |= (uint8_t)(1u << l);
    }
    return 0;
}

static int place_all(struct check *c)
{
    for (unsigned l = 0; l < SERIAL_LISTS; l++) {
        int st = place(c, l);
        if (st != 0)
            return st;
    }
    for (size_t t = 0; t < c->count; t++) {
        const struct serial_txn *x = &c->txns[t];
        if (c->there[t] == x->appends || (c->there[t] == 0 && x->ret == SERIAL_NEVER) || x->refused)
            continue;
        unsigned missing = x->appends & ~(unsigned)c->there[t];
        return wrong(c, t, (unsigned)__builtin_ctz(missing),
                     c->there[t] == 0 ? "is lost" : "is there in part only");
    }
    return 0;
}

/* --- the graph --- */

static int order_list(struct check *c, unsigned l, size_t t)
{
    const struct serial_list *list = &c->lists[l];
    const struct serial_txn *x = &c->txns[t];
    size_t seen = x->seen[l];
    if (seen > list->count || serial_hash(list->numbers, seen) != x->hash[l])
        return wrong(c, t, l, "read what is no beginning of the list");
    if (seen > 0)
        edge(c, list->numbers[seen - 1] - (size_t)1, t);
    if (seen < list->count)
        edge(c, t, list->numbers[seen] - (size_t)1);
    return 0;
}

static bool happened(const struct check *c, size_t t)
{
    return !c->txns[t].refused && (c->txns[t].ret != SERIAL_NEVER || c->there[t] != 0);
}

static int order_lists(struct check *c)
{
    for (unsigned l = 0; l < SERIAL_LISTS; l++) {
        for (size_t i = 1; i < c->lists[l].count; i++)
            edge(c, c->lists[l].numbers[i - 1] - (size_t)1, c->lists[l].numbers[i] - (size_t)1);
        for (size_t t = 0; t < c->count; t++) {
            const struct serial_txn *x = &c->txns[t];
            bool looked = (x->reads & ~(unsigned)x->appends) >> l & 1;
            int st = looked && x->ret != SERIAL_NEVER && happened(c, t) ? order_list(c, l, t) : 0;
            if (st != 0)
                return st;
        }
    }
    return 0;
}

/* Calls before returns of the same moment: those are concurrent. */
static int by_time(const void *a, const void *b)
{
    const struct moment *x = a, *y = b;
    if (x->at != y->at)
        return x->at < y->at ? -1 : 1;
    return x->returns != y->returns ? (int)x->returns - (int)y->returns
                                    : (x->txn > y->txn) - (x->txn < y->txn);
}

static void order_time(struct check *c)
{
    struct moment *moments = mem_zalloc((2 * c->count + 1) * sizeof(*moments));
    size_t n = 0;
    for (size_t t = 0; t < c->count; t++) {
        if (!happened(c, t))
            continue;
        moments[n++] = (struct moment){c->txns[t].call, (uint32_t)t, false};
        if (c->txns[t].ret != SERIAL_NEVER)
            moments[n++] = (struct moment){c->txns[t].ret, (uint32_t)t, true};
    }
    qsort(moments, n, sizeof(*moments), by_time);
    for (size_t i = 0; i < n; i++) {
        bool any = c->nodes > c->count;
        if (!moments[i].returns) {
            if (any)
                edge(c, c->nodes - 1, moments[i].txn);
            continue;
        }
        if (any)
            edge(c, c->nodes - 1, c->nodes);
        edge(c, moments[i].txn, c->nodes++);
    }
    free(moments);
}

/* --- cycles --- */

static int by_from(const void *a, const void *b)
{
    const struct edge *x = a, *y = b;
    return x->from != y->from ? (x->from < y->from ? -1 : 1) : (x->to > y->to) - (x->to < y->to);
}

/* Backwards from one that was never reached: each has one before it that was not, too. */
static void tell_cycle(struct check *c, const uint32_t *waits)
{
    uint32_t *before = mem_zalloc(c->nodes * sizeof(*before));
    bool *seen = mem_zalloc(c->nodes * sizeof(*seen));
    uint32_t at = 0;
    for (size_t e = 0; e < c->edge_count; e++) {
        if (waits[c->edges[e].from] > 0 && waits[c->edges[e].to] > 0)
            before[c->edges[e].to] = c->edges[e].from + 1;
    }
    while (waits[at] == 0)
        at++;
    for (; !seen[at]; at = before[at] - 1)
        seen[at] = true;
    buffer_printf(c->report, "no order explains, each before the one named first:");
    for (uint32_t first = at, any = 0; !any || at != first; at = before[at] - 1, any = 1) {
        if (at < c->count)
            buffer_printf(c->report, " %" PRIu32, at + 1);
        else
            buffer_printf(c->report, " (time)");
    }
    free(before);
    free(seen);
}

static int find_cycle(struct check *c)
{
    uint32_t *waits = mem_zalloc((c->nodes + 1) * sizeof(*waits));
    uint32_t *first = mem_zalloc((c->nodes + 1) * sizeof(*first));
    uint32_t *ready = mem_zalloc((c->nodes + 1) * sizeof(*ready));
    size_t done = 0, count = 0;
    if (c->edge_count > 0) /* qsort(NULL) is undefined */
        qsort(c->edges, c->edge_count, sizeof(*c->edges), by_from);
    for (size_t e = 0; e < c->edge_count; e++) {
        first[c->edges[e].from + 1]++;
        waits[c->edges[e].to]++;
    }
    for (uint32_t i = 0; i < c->nodes; i++) {
        first[i + 1] += first[i];
        if (waits[i] == 0)
            ready[count++] = i;
    }
    while (done < count) {
        uint32_t at = ready[done++];
        for (uint32_t e = first[at]; e < first[at + 1]; e++) {
            if (--waits[c->edges[e].to] == 0)
                ready[count++] = c->edges[e].to;
        }
    }
    if (count < c->nodes)
        tell_cycle(c, waits);
    free(waits);
    free(first);
    free(ready);
    return count < c->nodes ? ST_CORRUPT : 0;
}

int serial_check(const struct serial_txn *txns, size_t count,
                 const struct serial_list lists[SERIAL_LISTS], struct buffer *report)
{
    struct check c = {.txns = txns,
                      .count = count,
                      .lists = lists,
                      .report = report,
                      .there = mem_zalloc(count + 1),
                      .nodes = (uint32_t)count};
    int st = place_all(&c);
    if (st == 0)
        st = order_lists(&c);
    if (st == 0) {
        order_time(&c);
        st = find_cycle(&c);
    }
    free(c.there);
    free(c.edges);
    return st;
}
