/* The keys that a command needed but that were not in memory. They are fetched together before the
 * command is retried. The list copies its keys and has no duplicates. A zeroed struct is an empty
 * list. A key is listed as header_only until it is added without that mark. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/check.h"
#include "store/key.h"

struct overlay;

struct cold_keys {
    struct overlay *keys; /* NULL: none */
    size_t count, bytes;
    /* The command's work so far is not lost when it runs again, so it may need any number of runs:
     * it waits for a sieve (engine_sieve.h). */
    bool advanced;
    bool evicted; /* a run has missed only rows that were fetched before */
};

bool cold_keys_add(struct cold_keys *list, const struct key *key); /* false: already listed */
bool cold_keys_has(const struct cold_keys *list, const struct key *key);
/* Whether a run may read the key inline beyond its usual number. The fetch before it has done so
 * too, and the end of that turn has evicted some rows again, as it would after any further fetch.
 */
static inline bool cold_keys_rereads(const struct cold_keys *list, const struct key *key)
{
    return list != NULL && unlikely(list->evicted) && cold_keys_has(list, key);
}
/* `size_t at = 0; while (cold_keys_next(list, &at, &key))` iterates in insertion order. */
bool cold_keys_next(const struct cold_keys *list, size_t *at, struct key *ret_key);
void cold_keys_clear(struct cold_keys *list); /* frees its memory, too */
