/* An entry is a time above a tag. The tag has the bits of the hash that follow those of the
 * smallest table's index, so entries can move to a table of any size. */
#include "store/read_times.h"

#include "base/pages.h"

#define WAYS           8 /* a cache line */
#define TAG_BITS       22
#define TAG_MASK       ((UINT64_C(1) << TAG_BITS) - 1)
#define SETS_MIN       256
#define SETS_MAX       (UINT64_C(1) << 19) /* 32 MiB; 11 bits of a tag are left to tell keys apart */
#define HALF_LIFE_BITS 16                  /* of a count, in milliseconds */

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

/* A lead of n half-lives stands for about 2^n reads, so one more adds 1/2^n of a half-life. */
static uint64_t after_one_more(uint64_t at_ms, uint64_t now_ms)
{
    at_ms = at_ms > now_ms ? at_ms : now_ms;
    uint64_t n = (at_ms - now_ms) >> HALF_LIFE_BITS;
    return n > HALF_LIFE_BITS ? at_ms : at_ms + (UINT64_C(1) << (HALF_LIFE_BITS - n));
}

static uint64_t time_of(uint64_t entry, uint64_t hash)
{
    return (entry & TAG_MASK) == tag_of(hash) ? entry >> TAG_BITS : 0;
}

void read_times_note(struct read_times *r, uint64_t hash, uint64_t now_ms)
{
    if (r->count == 0)
        return;
    uint64_t *entry = find(r, hash);
    uint64_t at_ms = r->counts_reads ? after_one_more(time_of(*entry, hash), now_ms) : now_ms;
    if (*entry >> TAG_BITS <= at_ms)
        *entry = at_ms << TAG_BITS | tag_of(hash);
}

uint64_t read_times_get(const struct read_times *r, uint64_t hash)
{
    return r->count > 0 ? time_of(*find(r, hash), hash) : 0;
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
    fitted.counts_reads = r->counts_reads;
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
