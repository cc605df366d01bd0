/* An entry is a time above a tag. The tag has the bits of the hash that follow those of the
 * smallest table's index, so entries can move to a table of any size. */
#include "store/read_times.h"

#include "base/pages.h"

#define WAYS     8 /* a cache line */
#define TAG_BITS 22
#define TAG_MASK ((UINT64_C(1) << TAG_BITS) - 1)
#define SETS_MIN 256
#define SETS_MAX (UINT64_C(1) << 19) /* 32 MiB; 11 bits of a tag are left to tell keys apart */

struct read_set {
    uint64_t entries[WAYS];
};

static uint64_t tag_of(uint64_t hash)
{
    return hash / SETS_MIN & TAG_MASK;
}

/* The hash's entry, or else the oldest one of its set. */
static inline uint64_t *find(const struct read_times *r, uint64_t hash)
{
    uint64_t *entries = r->sets[hash & (r->count - 1)].entries, *oldest = entries;
#pragma GCC unroll 8
    for (unsigned way = 0; way < WAYS; way++)
        if ((entries[way] & TAG_MASK) == tag_of(hash))
            return &entries[way];
#pragma GCC unroll 8
    for (unsigned way = 1; way < WAYS; way++)
        oldest = entries[way] < *oldest ? &entries[way] : oldest;
    return oldest;
}

void read_times_note(struct read_times *r, uint64_t hash, uint64_t now_ms)
{
    if (r->count == 0)
        return;
    uint64_t *entry = find(r, hash);
    if (*entry >> TAG_BITS <= now_ms)
        *entry = now_ms << TAG_BITS | tag_of(hash);
}

uint64_t read_times_get(const struct read_times *r, uint64_t hash)
{
    uint64_t entry = r->count > 0 ? *find(r, hash) : 0;
    return (entry & TAG_MASK) == tag_of(hash) ? entry >> TAG_BITS : 0;
}

void read_times_fit(struct read_times *r, uint64_t keys, uint64_t bytes_max)
{
    struct read_times fitted = {.count = SETS_MIN};
    while ((fitted.count < r->count || fitted.count * WAYS < 2 * keys) && fitted.count < SETS_MAX &&
           2 * read_times_memory(&fitted) <= bytes_max)
        fitted.count *= 2;
    if (fitted.count == r->count)
        return;
    fitted.sets = pages_map(read_times_memory(&fitted), 0);
    for (uint64_t set = 0; set < r->count; set++) {
        for (unsigned way = 0; way < WAYS; way++) {
            uint64_t entry = r->sets[set].entries[way];
            if (entry != 0)
                read_times_note(&fitted, (entry & TAG_MASK) * SETS_MIN + set % SETS_MIN,
                                entry >> TAG_BITS);
        }
    }
    read_times_clear(r);
    *r = fitted;
}

uint64_t read_times_memory(const struct read_times *r)
{
    return r->count * sizeof(*r->sets);
}

void read_times_clear(struct read_times *r)
{
    if (r->count > 0)
        pages_unmap(r->sets, read_times_memory(r));
    *r = (struct read_times){0};
}
