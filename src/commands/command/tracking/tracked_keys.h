/* The keys that a shard's clients may have cached, each with the ids of its readers.
 *
 * The hash table has a fixed size, so other threads can use its buckets as a filter. All else
 * belongs to the shard's thread. A client that leaves is not searched for: its id stays until the
 * key is removed, or needs room for another reader. No function takes time in proportion to the
 * number of keys. */
#pragma once

#include "base/list.h"
#include "base/map.h"

struct tracked_key {
    struct tracked_key *next; /* in its bucket */
    struct list_node link;
    uint64_t hash;
    uint64_t *readers, first_reader; /* `readers` points to first_reader while cap is 1 */
    uint32_t count, cap, len;
    uint8_t name[];
};

struct tracked_keys {
    struct tracked_key **buckets; /* atomic, as is each bucket; NULL until the first key */
    struct list_head all;         /* the least recently read first */
    struct list_head cleared;     /* to be freed */
    uint64_t count, bytes;        /* atomic */
    uint64_t readers;             /* summed over the keys */
};

void tracked_keys_init(struct tracked_keys *t);
void tracked_keys_done(struct tracked_keys *t);

/* Safe on any thread. false: no key with this hash is tracked. */
bool tracked_keys_may_have(const struct tracked_keys *t, uint64_t hash);
struct tracked_key *tracked_keys_find(const struct tracked_keys *t, uint64_t hash,
                                      struct slice name);
struct tracked_key *tracked_keys_oldest(const struct tracked_keys *t); /* NULL: it is empty */
uint64_t tracked_keys_bytes(const struct tracked_keys *t);             /* with the buckets */

/* Returns false if the key had that reader already. May drop readers that are not in `clients`. */
bool tracked_keys_add(struct tracked_keys *t, uint64_t hash, struct slice name, uint64_t reader,
                      const struct map64 *clients);
/* Removes k->readers[at], and moves the last reader there. Frees the key with its only reader. */
void tracked_keys_remove(struct tracked_keys *t, struct tracked_key *k, uint32_t at);

void tracked_keys_clear(struct tracked_keys *t);
/* Frees up to `most` cleared keys. Returns whether any are left. */
bool tracked_keys_sweep(struct tracked_keys *t, uint64_t most);
