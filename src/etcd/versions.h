/* The versions of keys, and the events that made and ended them. A value is stored once, in the
 * event that put it. All numbers are varints:
 *
 *   'K' and 'V' entry:  place | created | version number | lease
 *   event:              deleted (0 or 1) | time | created | version number | lease
 *                       | place of the version that it ended | key length | key | value
 *   place:              revision (0: none) | position | length of the value
 *
 * In the name of a 'V' entry a key's zero bytes are 00 FF, and 00 00 follows it. So the entries are
 * in the order of their keys, and those of one key in the order of their revisions. A version that
 * ends in the revision that made it has no 'V' entry, as no read can see it. */
#pragma once

#include "etcd/state.h"

struct etcd_place { /* of the event that has a version's value */
    int64_t revision, position, bytes;
};

struct etcd_version {
    struct etcd_place place; /* its revision is the one at which the key was modified */
    int64_t created, number, lease;
};

struct etcd_change { /* an event; it borrows from the tree */
    bool deleted;
    int64_t time_ms;
    struct slice key, value;
    struct etcd_version version; /* of a delete: only the place */
    struct etcd_place ended;
};

struct etcd_keys { /* as in the message Range */
    struct slice first, end;
};

bool etcd_keys_are_open(struct etcd_keys keys); /* all keys from the first on */
bool etcd_keys_have(struct etcd_keys keys, struct slice key);

/* --- reading; false also when the run has failed --- */

bool etcd_version_get(struct etcd *e, struct slice key, struct etcd_version *ret_version);
bool etcd_change_get(struct etcd *e, struct etcd_place place, struct etcd_change *ret_change);
/* Appends a Pair as that field. The second one reads key and value from the event. */
void etcd_pair_append(struct buffer *out, unsigned field, struct slice key,
                      const struct etcd_version *version, struct slice value);
void etcd_pair_append_at(struct etcd *e, struct buffer *out, unsigned field,
                         struct etcd_place place);

/* Visits the entries of some keys in their order: those of live keys and, for an older revision,
 * those of ended versions. Of a key's entries at most one is visible. */
struct etcd_scan {
    struct etcd *store;
    int64_t revision;
    uint64_t live, ended; /* how many such entries the keys have */
    struct etcd_seen {
        struct slice key; /* valid until the next step */
        struct etcd_version version;
        bool visible; /* it is the key's version at that revision */
    } heads[2];       /* the next of 'K' and of 'V' */
    bool has[2], taken[2];
    struct tree_walk walks[2];
    uint64_t ended_end; /* the rank behind the 'V' entries */
    struct slice run;   /* the escaped key of the last 'V' entry, */
    unsigned run_count; /* and how many in a row had it */
    struct buffer key;
};

#define ETCD_SCAN_AUTO __attribute__((cleanup(etcd_scan_end)))
/* It begins at the key `from`, which is keys.first or one of the keys. */
void etcd_scan_begin(struct etcd *e, struct etcd_keys keys, struct slice from, int64_t revision,
                     struct etcd_scan *scan);
const struct etcd_seen *etcd_scan_next(struct etcd_scan *scan); /* NULL: the end */
void etcd_scan_end(struct etcd_scan *scan);

struct etcd_changes { /* visits events in their order */
    struct etcd *store;
    uint64_t rank, left; /* of the events that `walk` does not cover yet */
    struct tree_walk walk;
};

void etcd_changes_begin(struct etcd *e, int64_t revision, int64_t position, uint64_t count_max,
                        struct etcd_changes *changes);
bool etcd_changes_next(struct etcd_changes *changes, struct etcd_change *ret_change);
/* Before the first of those: the event that comes so many later. ahead < changes->left. */
bool etcd_changes_peek(const struct etcd_changes *changes, uint64_t ahead,
                       struct etcd_change *ret_change);

/* --- writing --- */

/* Each adds an event to the open revision. Only `value` may be bytes of the tree. */
void etcd_version_put(struct etcd *e, struct slice key, struct slice value, int64_t lease);
void etcd_version_delete(struct etcd *e, struct slice key); /* of a live key */
/* Deletes the version that an event ended, and the event if it is a delete. */
void etcd_change_forget(struct etcd *e, const struct etcd_change *change);
