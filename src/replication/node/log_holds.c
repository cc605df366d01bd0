#include "node/log_holds.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "node/spin.h"

struct log_holds {
    bool locked; /* a spin lock */
    unsigned count;
    struct log_hold *sums; /* one for each node; an empty one may be reused */
};

struct log_holds *log_holds_create(void)
{
    return mem_zalloc(sizeof(struct log_holds));
}

void log_holds_free(struct log_holds *h)
{
    if (h != NULL)
        free(h->sums);
    free(h);
}

static struct log_hold *sum_of(struct log_holds *h, uint64_t node)
{
    unsigned spare = h->count;
    for (unsigned i = 0; i < h->count; i++) {
        struct log_hold *sum = &h->sums[i];
        if (sum->node == node)
            return sum;
        spare = (sum->weight | sum->entries | sum->rows_bytes) == 0 ? i : spare;
    }
    if (spare == h->count)
        h->sums = mem_realloc(h->sums, ++h->count * sizeof(*h->sums));
    h->sums[spare] = (struct log_hold){.node = node};
    return &h->sums[spare];
}

void log_holds_set(struct log_holds *h, struct log_hold *inout_share, struct log_hold share)
{
    spin_lock(&h->locked);
    struct log_hold *sum = sum_of(h, inout_share->node);
    CHECK(sum->entries >= inout_share->entries);
    sum->weight -= inout_share->weight;
    sum->entries -= inout_share->entries;
    sum->rows_bytes -= inout_share->rows_bytes;
    sum = sum_of(h, share.node);
    sum->weight += share.weight;
    sum->entries += share.entries;
    sum->rows_bytes += share.rows_bytes;
    spin_unlock(&h->locked);
    *inout_share = share;
}

struct log_hold log_holds_sum(struct log_holds *h, uint64_t node)
{
    spin_lock(&h->locked);
    struct log_hold sum = *sum_of(h, node);
    spin_unlock(&h->locked);
    return sum;
}

uint64_t log_holds_most(struct log_holds *h, bool by_entries)
{
    uint64_t node = 0, most = 0;
    spin_lock(&h->locked);
    for (unsigned i = 0; i < h->count; i++) {
        uint64_t held = by_entries ? h->sums[i].entries : h->sums[i].weight;
        if (held > most && h->sums[i].node != LOG_HOLDS_SELF) {
            node = h->sums[i].node;
            most = held;
        }
    }
    spin_unlock(&h->locked);
    return node;
}
