#include "transfer/seen.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/mem.h"

#define FIRST_CAPACITY 1024

struct __attribute__((packed)) seen_slot {
    uint64_t hash;
    uint32_t line; /* 0: the slot is free */
};

/* The slot that has the hash, or the free one where it belongs. */
static struct seen_slot *find(const struct seen *seen, uint64_t hash)
{
    size_t mask = seen->capacity - 1, i = hash & mask;
    while (seen->slots[i].line != 0 && seen->slots[i].hash != hash)
        i = (i + 1) & mask;
    return &seen->slots[i];
}

static void grow(struct seen *seen)
{
    struct seen old = *seen;
    seen->capacity = old.capacity > 0 ? 2 * old.capacity : FIRST_CAPACITY;
    seen->slots = mem_zalloc(seen->capacity * sizeof(seen->slots[0]));
    for (size_t i = 0; i < old.capacity; i++)
        if (old.slots[i].line != 0)
            *find(seen, old.slots[i].hash) = old.slots[i];
    free(old.slots);
}

uint64_t seen_add(struct seen *seen, struct slice keyspace, struct slice key, uint64_t line)
{
    CHECK(line > 0);
    if (seen->keys >= seen->capacity / 4 * 3)
        grow(seen);
    uint64_t hash = hash_bytes(hash_bytes(0, keyspace.data, keyspace.len), key.data, key.len);
    struct seen_slot *slot = find(seen, hash);
    uint64_t earlier = slot->line;
    if (earlier == 0 && seen->keys == seen->keys_max) {
        earlier = hash == seen->last_hash ? seen->last_line : 0; /* siblings are neighbours */
        seen->not_added += earlier == 0;
        seen->last_hash = hash;
        seen->last_line = line;
        return earlier;
    }
    seen->keys += earlier == 0;
    *slot = (struct seen_slot){hash, line < UINT32_MAX ? (uint32_t)line : UINT32_MAX};
    return earlier;
}

void seen_done(struct seen *seen)
{
    free(seen->slots);
    *seen = (struct seen){0};
}
