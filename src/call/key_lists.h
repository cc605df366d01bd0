/* The names of all keys that match a pattern, for KEYS and SCAN in scripts on a node alone.
 *
 * A script can't wait, and no shard may be held while its disk is read. So a list is collected
 * before the script runs again (fetch.h): each shard looks through its keys in the background, and
 * from then on notes which of them are written. Once the script holds all shards, what was found,
 * corrected by what was noted, is what is there at that moment.
 *
 * Lists belong to a script, however often it runs again (struct call_script). All functions are
 * called on one thread, that of the shard where it runs. What the lists of all scripts hold has a
 * limit: the list that goes beyond it fails. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/slice.h"
#include "store/key.h"

struct key_list;
struct shard;

#define KEY_LISTS_MAX 64 /* of a script */

/* ST_OK; ST_AGAIN: it was not there, and key_lists_begin() has it collected; ST_LIMIT: there are
 * too many lists, or too many names, in this one or in all of the node; or why the keys could not
 * be read. */
int key_lists_get(struct key_list **lists, struct shard *home, uint32_t keyspace,
                  struct slice pattern, const struct key_list **ret_list);
unsigned key_lists_waiting(const struct key_list *lists); /* to be collected */
/* done runs once for each of them, perhaps before this returns, and also if it is freed before. */
void key_lists_begin(struct key_list *lists, void (*done)(void *owner), void *owner);
void key_lists_free(struct key_list **lists);

struct key_list_row {
    struct slice name;
    uint64_t expire_ms; /* 0: none */
    uint8_t type;       /* record_type() */
    bool written;       /* since it was looked for: whether it is there is to be read */
};
struct key_list_place { /* zeroed: at the beginning */
    unsigned shard;
    size_t found, written;
};
/* With all shards held. Each name comes once; those whose time is over come, too. false: that was
 * all. */
bool key_list_next(const struct key_list *list, struct key_list_place *at,
                   struct key_list_row *ret_row);
bool key_list_matches(const struct key_list *list, const struct key *key);
