/* All bits of a hash are in one word of a level, so a lookup reads one word of each. */
#include "store/hash_filter.h"

#include "base/pages.h"

#define HASH_BITS       5
#define GROWTH          4
#define WORD_HASHES     4  /* hashes per word at which a level is full: 0.5 % false positives */
#define WORD_HASHES_MAX 24 /* limit if no level can be added: over 50 % false positives */

static uint64_t bits_of(uint64_t hash)
{
    uint64_t bits = 0;
    for (unsigned i = 0; i < HASH_BITS; i++, hash /= 64)
        bits |= 1ull << hash % 64;
    return bits;
}

static uint64_t *word_of(const struct hash_filter_level *level, uint64_t hash)
{
    return &level->words[(uint64_t)((unsigned __int128)hash * level->count >> 64)];
}

bool hash_filter_has(const struct hash_filter *f, uint64_t hash)
{
    if (f->count == 0)
        return f->saturated;
    uint64_t bits = bits_of(hash);
    for (unsigned i = f->count; i-- > 0;)
        if ((*word_of(&f->levels[i], hash) & bits) == bits)
            return true;
    return false;
}

static void level_add(struct hash_filter *f, uint64_t bytes)
{
    f->levels[f->count++] =
        (struct hash_filter_level){.words = pages_map(bytes, 0), .count = bytes / sizeof(uint64_t)};
    f->bytes += bytes;
    f->added = 0;
}

/* The last level takes all memory that is left: it may have to hold more than its share. */
static void grow(struct hash_filter *f, uint64_t last_bytes)
{
    if (f->count == HASH_FILTER_LEVELS || f->bytes + last_bytes > f->bytes_max)
        return;
    uint64_t left = f->bytes_max - f->bytes, bytes = GROWTH * last_bytes;
    level_add(f, left < 2 * bytes ? left : bytes);
}

void hash_filter_add(struct hash_filter *f, uint64_t hash)
{
    if (hash_filter_has(f, hash))
        return;
    if (f->count == 0)
        level_add(f, HASH_FILTER_BYTES_MIN);
    const struct hash_filter_level *last = &f->levels[f->count - 1];
    *word_of(last, hash) |= bits_of(hash);
    if (++f->added >= WORD_HASHES_MAX * last->count)
        hash_filter_done(f);
    else if (f->added >= WORD_HASHES * last->count)
        grow(f, last->count * sizeof(uint64_t));
}

void hash_filter_limit(struct hash_filter *f, uint64_t bytes_max)
{
    f->bytes_max = bytes_max - bytes_max % HASH_FILTER_BYTES_MIN;
    if (f->count > 1 && f->bytes > f->bytes_max)
        hash_filter_done(f);
}

void hash_filter_done(struct hash_filter *f)
{
    for (unsigned i = 0; i < f->count; i++)
        pages_unmap(f->levels[i].words, f->levels[i].count * sizeof(uint64_t));
    *f = (struct hash_filter){.saturated = true};
}
