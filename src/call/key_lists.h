/* The names of all keys that match a pattern, for KEYS and SCAN in scripts on a standalone node.
 *
 * A script can't wait, and no shard may be held during a disk read. So a list is collected before
 * the script runs again (fetch.h). Each shard scans its keys in the background, and tracks which
 * matching keys are written from then on. Once the script holds all shards, the scan results and
 * the tracked writes together give a consistent snapshot.
 *
 * Lists belong to a script and survive its reruns (struct call_script). Call all functions on the
 * thread of the script's shard. The lists of all scripts share a memory limit; the list that
 * exceeds it fails. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/slice.h"
#include "store/key.h"

struct key_list;
struct shard;

#define KEY_LISTS_MAX 64 /* per script */

/* Returns ST_OK, a read error, or:
 *   ST_AGAIN  the list is new; call key_lists_begin() to collect it
 *   ST_LIMIT  too many lists, or too many names in this list or on the whole node */
int key_lists_get(struct key_list **lists, struct shard *home, uint32_t keyspace,
                  struct slice pattern, const struct key_list **ret_list);
unsigned key_lists_waiting(const struct key_list *lists); /* counts lists not yet started */
/* Starts collecting the new lists. `done` runs once for each, possibly before this returns, and
 * even if the list is freed first. */
void key_lists_begin(struct key_list *lists, void (*done)(void *owner), void *owner);
void key_lists_free(struct key_list **lists);

struct key_list_row {
    struct slice name;
    uint64_t expire_ms; /* 0: none */
    uint8_t type;       /* record_type() */
    bool written;       /* written since the scan began; the caller must check that it exists */
};
struct key_list_place { /* an iterator; zero it to start */
    unsigned shard;
    size_t found, written;
};
/* Yields each name once, including expired keys. Returns false at the end. All shards must be
 * held. */
bool key_list_next(const struct key_list *list, struct key_list_place *at,
                   struct key_list_row *ret_row);
bool key_list_matches(const struct key_list *list, const struct key *key);
