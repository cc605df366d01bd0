/* Who is asked to stand still for a backup: the leader of each partition of a strong keyspace, and
 * the owners of each partition of MODE quorum.
 *
 * A write that was acknowledged by W of N owners is at one at least of any N-W+1 that surely have
 * what they acknowledged. So many have to stand still, and the image that is read is of one that
 * has seen all that these have. Usually each has; where one still lacks some, it catches up until
 * the next try. What was acknowledged at a lower level than the keyspace's own is promised only if
 * all owners took part.
 *
 * An owner that may hold more than it can tell (BACKUP_DOT_MORE) counts among these only if its
 * own image is read. */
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
    bool quorum, reads; /* reads: its image is the one to be read */
    uint8_t needed;     /* of the place's owners */
    uint64_t epoch;     /* quorum: of the row that named the owners */
    unsigned asked;     /* its item in the route of the step that was answered last */
    uint64_t node;      /* quorum: the owner; else who answered, from IMAGE on */
};

struct backup_places {          /* zeroed: none */
    struct backup_place *items; /* those of one place together */
    unsigned count;
    unsigned left_out; /* partitions */
};

void backup_places_free(struct backup_places *p);
/* false: `why` says what can't be had now. partial: partitions are left out that STATUS counts as
 * not served, or that wait for an owner that is down. One that is only slow is never left out. */
bool backup_places_find(struct backup_places *p, const struct reach *r, bool partial,
                        char why[BACKUP_WHY_BYTES]);
/* An owner's dots as it answers a step: with BACKUP_DOT_MORE if they lack some. */
void backup_places_put_seen(struct buffer *out, const struct dots *seen);
/* A step was answered: item n of the route is items[n]. Owners that are not needed are asked no
 * more. -1, or an item that is needed and failed, as one is whose image is to be read: then all
 * items stay. */
int backup_places_answered(struct backup_places *p, const struct route *r);
/* Behind IMAGE: whose images are read. -1, or a place whose owners lack some of each other's
 * writes. */
int backup_places_choose(struct backup_places *p, const struct route *r);
/* Whether owners are others by now than those that were found. */
bool backup_places_moved(const struct backup_places *p, const struct reach *r);
