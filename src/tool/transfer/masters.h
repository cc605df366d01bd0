/* Reads keys of a source by name, each at the master that has it now, also while slots migrate or
 * masters change. A standalone server is one master that owns all slots.
 *
 * A node keeps its index and its connection. ST_CLOSED, ST_TIMEOUT and SCAN_MOVED may pass. */
#pragma once

#include "transfer/redis_source.h"

struct masters_map {
    uint16_t owner[REDIS_SOURCE_SLOTS];
    uint16_t importer[REDIS_SOURCE_SLOTS]; /* the owner, unless the slot is migrating */
    bool serves[REDIS_SOURCE_NODES_MAX];   /* the node is one of these */
};

struct masters {
    const struct redis_source *seed; /* not owned */
    bool is_cluster;
    struct redis_source *nodes[REDIS_SOURCE_NODES_MAX]; /* also replicas and former masters */
    size_t count;
    struct masters_map map;
    size_t asked;      /* the node that is asked for the map first */
    bool is_agreed;    /* all masters had this map */
    bool has_unserved; /* the last node that was asked lacks a master for some slots */
    /* A scan may have missed keys of the slot. Set when its nodes change; the caller resets it. */
    bool is_stale[REDIS_SOURCE_SLOTS];
    uint64_t evictions[REDIS_SOURCE_NODES_MAX]; /* see masters_count_evictions() */
};

struct masters *masters_create(const struct redis_source *seed, bool is_cluster);
void masters_free(struct masters *m); /* NULL is allowed */

/* Reads the map. It fails, and changes no slot, if one is not served. */
int masters_refresh(struct masters *m, struct failure *failure);
bool masters_has_stale(const struct masters *m);
/* Adds to `evictions` the keys that each master has evicted since it was last asked. */
void masters_count_evictions(struct masters *m);

/* Connects to a node, and selects a database unless that is NULL. */
int masters_use(struct masters *m, size_t node, const char *database, struct failure *failure);
/* Sends a command without keys. The reply may be an error. */
int masters_call(struct masters *m, size_t node, size_t argc, const char *const *words,
                 struct failure *failure, struct resp_reply *ret_reply);

struct masters_cursor {
    char text[64]; /* "0" at the start and at the end */
};
/* One SCAN of a node, with the option `filter` unless its `value` is NULL. The names are in
 * page->items[1]. Free *page after a failure, too. */
int masters_scan(struct masters *m, size_t node, const char *database, const char *filter,
                 const char *value, struct masters_cursor *cursor, struct failure *failure,
                 struct resp_reply *page);
/* Takes the cursor from a reply to SCAN. Returns false if it is no such reply. */
bool masters_take_cursor(const struct resp_reply *page, struct masters_cursor *ret_cursor);

struct masters_batch { /* the visitor may change it, but only reorder the keys' items */
    size_t node;
    struct scan_from from;
    struct resp_reply keys; /* at least one */
};
typedef int (*masters_visit)(void *ctx, struct masters_batch *batch, struct failure *failure);

/* Reorders the keys, and visits them in batches. If the visitor returns SCAN_MOVED, it gets the
 * same keys again. */
int masters_read(struct masters *m, const char *database, struct resp_reply *keys,
                 masters_visit visit, void *ctx, struct failure *failure);
/* Narrows a batch to the keys that its node lacks, which may be none. */
int masters_keep_missing(struct masters_batch *batch, struct failure *failure);
