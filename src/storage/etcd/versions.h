/* The versions of keys, and the events that made and ended them. A value is stored once, in the
 * event that put it. All numbers are varints:
 *
 *   'K' and 'V' entry:  place | created | version number | lease
 *   event:              deleted (0 or 1) | time | created | version number | lease
 *                       | place of the version that it ended | key length | key | value
 *   place:              revision (0: none) | position | length of the value
 *
 * In the name of a 'V' entry a key's zero bytes are escaped as 00 FF, and 00 00 ends the key. So
 * the entries are in the order of their keys, and those of one key in the order of their revisions.
 * A version that ends in the revision that made it has no 'V' entry, as no read can see it. */
#pragma once

#include "etcd/state.h"

struct etcd_place { /* locates the event that holds a version's value */
    int64_t revision, position, bytes;
};

struct etcd_version {
    struct etcd_place place; /* place.revision is the key's modification revision */
    int64_t created, number, lease;
};

struct etcd_change { /* an event; it borrows from the tree */
    bool deleted;
    int64_t time_ms;
    struct slice key, value;
    struct etcd_version version; /* for a delete, only version.place is set */
    struct etcd_place ended;
};

struct etcd_keys { /* a key range, encoded as in the Range message */
    struct slice first, end;
};

bool etcd_keys_are_open(struct etcd_keys keys); /* whether the range has no upper bound */
bool etcd_keys_have(struct etcd_keys keys, struct slice key);

/* --- reading; these also return false if the run has failed --- */

bool etcd_version_get(struct etcd *e, struct slice key, struct etcd_version *ret_version);
bool etcd_change_get(struct etcd *e, struct etcd_place place, struct etcd_change *ret_change);
/* Both append a Pair message as `field`. etcd_pair_append_at() reads the key and value from the
 * event at `place`. */
void etcd_pair_append(struct buffer *out, unsigned field, struct slice key,
                      const struct etcd_version *version, struct slice value);
void etcd_pair_append_at(struct etcd *e, struct buffer *out, unsigned field,
                         struct etcd_place place);

/* Iterates over a key range in key order. Visits the entries of live keys and, when reading an
 * older revision, those of ended versions. At most one entry per key is visible. */
struct etcd_scan {
    struct etcd *store;
    int64_t revision;
    uint64_t live, ended; /* number of 'K' and of 'V' entries in the range */
    struct etcd_seen {
        struct slice key; /* valid until the next step */
        struct etcd_version version;
        bool visible; /* this is the key's version at the scan's revision */
    } heads[2];       /* the next 'K' entry and the next 'V' entry */
    bool has[2], taken[2];
    struct tree_walk walks[2];
    uint64_t ended_end; /* the rank after the range's last 'V' entry */
    struct slice run;   /* the escaped key of the last 'V' entry seen */
    unsigned run_count; /* consecutive 'V' entries with the key `run` */
    struct buffer key;
};

#define ETCD_SCAN_AUTO __attribute__((cleanup(etcd_scan_end)))
/* Starts at `from`, which must be keys.first or a key in the range. */
void etcd_scan_begin(struct etcd *e, struct etcd_keys keys, struct slice from, int64_t revision,
                     struct etcd_scan *scan);
const struct etcd_seen *etcd_scan_next(struct etcd_scan *scan); /* NULL: the end */
void etcd_scan_end(struct etcd_scan *scan);

struct etcd_changes { /* visits events in their order */
    struct etcd *store;
    uint64_t rank, left; /* first rank and number of the events not yet covered by `walk` */
    struct tree_walk walk;
};

void etcd_changes_begin(struct etcd *e, int64_t revision, int64_t position, uint64_t count_max,
                        struct etcd_changes *changes);
bool etcd_changes_next(struct etcd_changes *changes, struct etcd_change *ret_change);
/* Reads the event `ahead` positions from the start. Call before the first etcd_changes_next(), with
 * ahead < changes->left. */
bool etcd_changes_peek(const struct etcd_changes *changes, uint64_t ahead,
                       struct etcd_change *ret_change);

/* --- writing --- */

/* Each adds an event to the open revision. `value` may point into the tree; `key` must not. */
void etcd_version_put(struct etcd *e, struct slice key, struct slice value, int64_t lease);
void etcd_version_delete(struct etcd *e, struct slice key); /* the key must be live */
/* Deletes the version that an event ended, and the event if it is a delete. */
void etcd_change_forget(struct etcd *e, const struct etcd_change *change);
