#include "command/tracking/prefixes.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/status.h"

struct ranked {
    struct slice prefix;
    size_t rank; /* the added prefixes in their order, then the old ones */
};

static bool begins_with(struct slice text, struct slice prefix)
{
    return text.len >= prefix.len && slice_equal(slice_make(text.data, prefix.len), prefix);
}

static int by_prefix(const void *a, const void *b)
{
    const struct ranked *x = a, *y = b;
    int order = slice_compare(x->prefix, y->prefix);
    return order != 0 ? order : x->rank < y->rank ? -1 : 1;
}

int prefixes_join(const struct prefixes *old, const struct slice *added, size_t count,
                  struct prefixes_overlap *ret_overlap, struct prefixes *ret_joined)
{
    size_t total = old->count + count, bytes = 0;
    MEM_AUTO struct ranked *all = mem_alloc(total * sizeof(*all));
    for (size_t i = 0; i < total; i++) {
        all[i] = (struct ranked){i < count ? added[i] : old->sorted[i - count], i};
        bytes += sizeof(struct slice) + all[i].prefix.len;
        if (bytes > PREFIXES_BYTES_MAX)
            return ST_LIMIT;
    }
    qsort(all, total, sizeof(*all), by_prefix);
    for (size_t i = 1; i < total; i++) {
        if (!begins_with(all[i].prefix, all[i - 1].prefix))
            continue;
        bool in_order = all[i - 1].rank < all[i].rank;
        const struct ranked *first = &all[i - in_order], *second = &all[i - !in_order];
        *ret_overlap =
            (struct prefixes_overlap){first->prefix, second->prefix, second->rank >= count};
        return ST_EXISTS;
    }
    struct slice *sorted = mem_alloc(bytes);
    uint8_t *to = (uint8_t *)(sorted + total);
    for (size_t i = 0; i < total; i++) {
        struct slice prefix = all[i].prefix;
        sorted[i] = slice_make(memcpy(to, prefix.data, prefix.len), prefix.len);
        to += prefix.len;
    }
    *ret_joined = (struct prefixes){sorted, total, bytes};
    return 0;
}

const struct slice *prefixes_match(const struct prefixes *p, struct slice key)
{
    for (size_t low = 0, high = p->count; low < high;) {
        size_t middle = low + (high - low) / 2;
        if (begins_with(key, p->sorted[middle]))
            return &p->sorted[middle];
        if (slice_compare(p->sorted[middle], key) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return NULL;
}
