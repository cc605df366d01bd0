/* A hash index of pointers, with one writer and concurrent lock-free readers.
 *
 * A reader finds every item that is present throughout its lookup. It may or may not see one that
 * is being added or removed. So removed items and replaced arrays must stay readable for a while.
 * They go to a `struct lookup_waste`, which the writer frees when no reader can be active. An index
 * without other readers frees them at once.
 *
 * The index consists of LOOKUP_PARTS tables that grow independently, so an insert rehashes only a
 * small share of the items. Items are compared by their hash, then by `same`. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define LOOKUP_PARTS 256

/* The first member of each block whose freeing may be deferred. */
struct lookup_waste_link {
    struct lookup_waste_link *next;
};
struct lookup_waste {
    struct lookup_waste_link *first;
    uint64_t count;
    bool shared; /* there are other readers, so keep blocks until lookup_waste_free() */
};
/* Frees the block that starts with `link`, now or later. */
void lookup_waste_add(struct lookup_waste *waste, struct lookup_waste_link *link);
/* No reader may be active. */
void lookup_waste_free(struct lookup_waste *waste);

struct lookup_part;
struct lookup {
    struct lookup_part *parts[LOOKUP_PARTS]; /* NULL: empty */
    uint64_t count;                          /* atomic; any thread may read it */
};

typedef bool lookup_same_fn(const void *item, const void *key);

void lookup_free(struct lookup *l); /* does not free the items */

/* From any thread. NULL: absent. */
void *lookup_find(const struct lookup *l, uint64_t hash, lookup_same_fn *same, const void *key);
/* `size_t at = 0; while ((item = lookup_next(l, &at)) != NULL)` visits the items in no order. Any
 * thread. Items added or removed meanwhile may be visited once, twice or not at all. */
void *lookup_next(const struct lookup *l, size_t *at);

/* Writer only. */
void lookup_add(struct lookup *l, uint64_t hash, void *item, struct lookup_waste *waste);
void lookup_remove(struct lookup *l, uint64_t hash, const void *item, struct lookup_waste *waste);

static inline uint64_t lookup_count(const struct lookup *l)
{
    return __atomic_load_n(&l->count, __ATOMIC_RELAXED);
}
