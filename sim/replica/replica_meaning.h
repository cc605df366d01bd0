/* Decodes and merges the records of a quorum keyspace independently of
 * src/protocols/replica/version.c, so that bugs there are detected, too.
 * src/protocols/replica/version.h describes the layout and the rules.
 *
 * Values in the workload `replica` are integers. Results are immutable and belong to the arena.
 * NULL always means "no record". */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "sim/world/arena.h"
#include "store/record.h"

#define MEANING_SUMS_MAX 255u
#define MEANING_ACTORS   10000u /* actor ids are random, and are printed modulo this */

struct meaning_dot {
    uint64_t stamp, actor, counter;
};

struct meaning_sum { /* the total of an actor's increments, up to `counter` */
    uint64_t actor, counter;
    int64_t sum;
};

struct meaning {
    struct meaning_dot last; /* the latest write in the record */
    struct meaning_dot base; /* the SET or DEL that the record builds on; zero: none */
    bool deleted;            /* the base has no value */
    bool expires;            /* the write `expiry` has changed the base's TTL */
    struct meaning_dot expiry;
    uint64_t expire_ms; /* the record's effective expiry; 0: never */
    int64_t number;     /* the record's value: the base plus all sums */
    unsigned count;
    struct meaning_sum sums[]; /* sorted by actor */
};

/* Returns NULL for an invalid record, with the reason in *ret_why. */
const struct meaning *meaning_read(struct arena *a, const struct record *r, const char **ret_why);

int meaning_compare(const struct meaning_dot *a, const struct meaning_dot *b); /* <0, 0, >0 */
/* Returns true if both records have the same base and the same parts. */
bool meaning_same(const struct meaning *a, const struct meaning *b);
/* Returns the stamp from which the record counts as deleted by expiry; UINT64_MAX without a TTL. */
uint64_t meaning_over(const struct meaning *m);
/* Normalizes `m`: a deletion or expiry at or below the floor is equivalent to no record. */
const struct meaning *meaning_settle(struct arena *a, const struct meaning *m, uint64_t floor);
const struct meaning *meaning_merge(struct arena *a, const struct meaning *x,
                                    const struct meaning *y, uint64_t floor);
/* Returns true if merging `wanted` into `m` changes nothing. */
bool meaning_covers(struct arena *a, const struct meaning *m, const struct meaning *wanted,
                    uint64_t floor);

/* Appends readable text, such as `12 @900.1.7 +3 by 5.8`. */
void meaning_print(struct buffer *out, const struct meaning *m);
