#include "route/txn/txn_hints.h"

#include <stdlib.h>

#include "base/list.h"
#include "base/map.h"
#include "base/mem.h"

#define HINT_BYTES (sizeof(struct hint) + 96) /* with its part of the map */

struct hint {
    struct list_node link;
    uint64_t hash, put_us;
    struct record record;
    uint8_t value[];
};

struct txn_hints {
    struct map64 *by_hash;
    struct list_head by_age; /* the oldest is first */
    uint64_t bytes;
};

struct txn_hints *txn_hints_create(void)
{
    struct txn_hints *h = mem_zalloc(sizeof(*h));
    h->by_hash = map64_create(0); /* the hashes are seeded */
    list_init(&h->by_age);
    return h;
}

void txn_hints_free(struct txn_hints *h)
{
    if (h == NULL)
        return;
    txn_hints_trim(h, 0, 0);
    map64_free(h->by_hash);
    free(h);
}

static void drop(struct txn_hints *h, uint64_t hash)
{
    struct hint *hint = map64_remove(h->by_hash, hash);
    if (hint == NULL)
        return;
    h->bytes -= HINT_BYTES + hint->record.value.len;
    list_remove(&hint->link);
    free(hint);
}

const struct record *txn_hints_get(const struct txn_hints *h, const struct key *key)
{
    const struct hint *hint = map64_get(h->by_hash, key->hash);
    return hint != NULL ? &hint->record : NULL;
}

void txn_hints_put(struct txn_hints *h, const struct key *key, const struct record *record,
                   uint64_t now_us)
{
    size_t len = record->value.len;
    drop(h, key->hash);
    if ((record->flags & RECORD_TOMBSTONE) || len > TXN_HINT_VALUE_BYTES_MAX)
        return;
    struct hint *hint = mem_alloc(sizeof(*hint) + len);
    *hint = (struct hint){.hash = key->hash, .put_us = now_us, .record = *record};
    if (len > 0)
        memcpy(hint->value, record->value.data, len);
    hint->record.value.data = hint->value;
    map64_put(h->by_hash, key->hash, hint);
    list_push_back(&h->by_age, &hint->link);
    h->bytes += HINT_BYTES + len;
}

void txn_hints_trim(struct txn_hints *h, uint64_t bytes_max, uint64_t now_us)
{
    for (struct list_node *node; (node = list_first(&h->by_age)) != NULL;) {
        const struct hint *oldest = list_entry(node, struct hint, link);
        if (h->bytes <= bytes_max && now_us < oldest->put_us + TXN_HINT_LIFE_US)
            return;
        drop(h, oldest->hash);
    }
}

uint64_t txn_hints_bytes(const struct txn_hints *h)
{
    return h->bytes;
}
