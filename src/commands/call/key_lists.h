/* The names of all keys that match a pattern, for KEYS and SCAN in scripts.
 *
 * A script can't wait, and no shard may be held during a disk read. So a list is collected before
 * the script runs again (fetch.h). Each shard scans its keys in the background, and tracks which
 * matching keys are written from then on. Once the script holds all shards, the scan results and
 * the tracked writes together give a consistent snapshot.
 *
 * In a cluster a list is of one partition, at its leader (route/lane/lane_keys.h). Such a list is
 * sorted, so it is read in pages, and collected only as far as these need: a batch of rows each
 * turn. A transaction's lists are "fed": its coordinator scans the partitions, and adds the names
 * (route/txn/txn_lists.c). They track no writes.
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

#define KEY_QUERY_ALL UINT64_MAX

struct key_query {
    uint32_t keyspace;
    struct slice pattern;
    int partition;     /* -1: all shards; then the query must be for all names */
    struct slice from; /* the lowest name that is wanted */
    uint64_t count;    /* a page has at most so many of the collected names */
    uint64_t past_ms;  /* a new list leaves out the keys that had expired by then */
    bool fed;          /* see key_list_feed(); the query must be for all names */
    bool looks;        /* no list is created for it */
};

struct key_page { /* the names from `from` on; valid until its list is collected further */
    const struct key_list *list;
    struct slice from, last;
    bool stale;     /* its list is fed, so others may have deleted a name since */
    bool more;      /* the page ends with `last`, which need not be one of its names */
    unsigned shard; /* this and the next two: the position of key_page_next() */
    size_t found, written;
};

/* Returns ST_OK, a read error, or:
 *   ST_AGAIN  the list is new or too short; call key_lists_begin() to collect it
 *   ST_LIMIT  too many bytes of patterns, or of names in this list or on the whole node */
int key_lists_get(struct key_list **lists, struct shard *home, const struct key_query *query,
                  struct key_page *ret_page);
unsigned key_lists_waiting(const struct key_list *lists); /* counts lists not yet started */
/* Starts collecting the new lists. `done` runs once for each, possibly before this returns, and
 * even if the list is freed first. Neither happens with a list of one partition. */
void key_lists_begin(struct key_list *lists, void (*done)(void *owner), void *owner);
void key_lists_free(struct key_list **lists);

/* --- fed lists, in place of key_lists_begin() --- */

struct key_range { /* of the names that a list can have: [from, end). An empty `end` is no bound */
    uint32_t keyspace;
    struct slice from, end;
};
/* The next list that is not collected, behind `after` or, if that is NULL, from the first. */
struct key_list *key_lists_next_waiting(struct key_list *lists, struct key_list *after);
struct key_range key_list_range(const struct key_list *list);
bool key_list_is_below(const struct key_list *list, struct slice name);     /* its whole range */
void key_list_feed(struct key_list *list, struct slice name, uint8_t type); /* if it matches */
int key_list_feed_status(const struct key_list *list);                      /* 0 or ST_LIMIT */
void key_list_feed_end(struct key_list *list, int st); /* `st` is for key_lists_get() */

struct key_list_row {
    struct slice name;
    uint64_t expire_ms; /* 0: none */
    uint8_t type;       /* record_type() */
    bool written;       /* written since the scan began; the caller must check that it exists */
};
/* Yields each name once, including keys that have expired. Returns false at the end. All shards of
 * the list must be held. */
bool key_page_next(struct key_page *page, struct key_list_row *ret_row);
bool key_page_covers(const struct key_page *page, const struct key *key);
