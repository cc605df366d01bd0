/* The replicas that pause writes for a backup: the leader of each partition of a strong keyspace,
 * and the owners of each partition of MODE quorum.
 *
 * A write acknowledged by W of N owners is on at least one of any N-W+1 owners, provided that these
 * have lost no acknowledged write. So N-W+1 owners must pause, and the backup reads the image of
 * one that has seen all their writes. Usually each has; an owner that lags catches up before the
 * next attempt. A write acknowledged at a lower level than the keyspace's is guaranteed only if all
 * owners took part.
 *
 * An owner that may hold more writes than its dots list (BACKUP_DOT_MORE) counts toward N-W+1 only
 * if its own image is read. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct buffer;
struct dots;
struct reach;
struct route;

#define BACKUP_WHY_BYTES      300
#define BACKUP_PARTIAL_ADVICE "`torc backup create --partial` leaves out partitions that are down"

struct backup_place {
    uint16_t place;
    bool quorum, reads; /* reads: the backup reads this replica's image */
    uint8_t needed;     /* how many of the place's owners must take part */
    uint64_t epoch;     /* quorum: the epoch of the ring row that listed the owners */
    unsigned asked;     /* its index in the route of the last answered step */
    uint64_t node;      /* quorum: the owner; otherwise the node that answered IMAGE */
};

struct backup_places {          /* empty when zeroed */
    struct backup_place *items; /* grouped by place */
    unsigned count;
    unsigned left_out; /* partitions skipped by a partial backup */
};

void backup_places_free(struct backup_places *p);
/* Lists the participants. Returns false with an error text in `why` if some are unavailable.
 * `partial` skips partitions that STATUS counts as not served, or that wait for an owner that is
 * down. A partition that is only slow is never skipped. */
bool backup_places_find(struct backup_places *p, const struct reach *r, bool partial,
                        char why[BACKUP_WHY_BYTES]);
/* Appends an owner's dots to its answer, adding BACKUP_DOT_MORE if they are incomplete. */
void backup_places_put_seen(struct buffer *out, const struct dots *seen);
/* Processes the answers to a step; item n of the route is items[n]. Drops failed owners that are
 * not needed, and returns -1. If a needed item failed, such as one with `reads`, returns its index
 * and drops nothing. */
int backup_places_answered(struct backup_places *p, const struct route *r);
/* After IMAGE, chooses the images to read. Returns -1 on success, or the first item of a place
 * whose owners lack some of each other's writes. */
int backup_places_choose(struct backup_places *p, const struct route *r);
/* Whether any owners have changed since backup_places_find(). */
bool backup_places_moved(const struct backup_places *p, const struct reach *r);
