/* What a record of a quorum keyspace says, read from its bytes and judged here, apart from
 * src/replica/version.c: so a fault there is noticed, too. The layout and the rules are those that
 * src/replica/version.h describes.
 *
 * Values in the workload `replica` are whole numbers. What is made here is never changed and lives
 * as long as the arena; NULL stands for "no record" everywhere. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "sim/world/arena.h"
#include "store/record.h"

#define MEANING_SUMS_MAX 255u
#define MEANING_ACTORS   10000u /* actors are random: printed are their last digits */

struct meaning_dot {
    uint64_t stamp, actor, counter;
};

struct meaning_sum { /* what an actor has added in all, up to its counter */
    uint64_t actor, counter;
    int64_t sum;
};

struct meaning {
    struct meaning_dot last; /* of the latest write in it */
    struct meaning_dot base; /* the SET or DEL that it began with; zero: it began with nothing */
    bool deleted;            /* the base is no value */
    bool expires;            /* `expiry` was written onto the base */
    struct meaning_dot expiry;
    uint64_t expire_ms; /* of the whole record; 0: never */
    int64_t number;     /* the same */
    unsigned count;
    struct meaning_sum sums[]; /* actors ascending */
};

/* NULL: it is no valid record, and *ret_why says why not. */
const struct meaning *meaning_read(struct arena *a, const struct record *r, const char **ret_why);

int meaning_compare(const struct meaning_dot *a, const struct meaning_dot *b); /* <0, 0, >0 */
/* The same base and the same parts. */
bool meaning_same(const struct meaning *a, const struct meaning *b);
/* The stamp from which on it counts as deleted, as it has expired. */
uint64_t meaning_over(const struct meaning *m);
/* A deletion at or below the floor is the same as no record; so is what has expired by then. */
const struct meaning *meaning_settle(struct arena *a, const struct meaning *m, uint64_t floor);
const struct meaning *meaning_merge(struct arena *a, const struct meaning *x,
                                    const struct meaning *y, uint64_t floor);
/* `wanted` adds nothing to m. */
bool meaning_covers(struct arena *a, const struct meaning *m, const struct meaning *wanted,
                    uint64_t floor);

/* For a person: `set 12 @900.1.7 +3 by 5.8`. */
void meaning_print(struct buffer *out, const struct meaning *m);
