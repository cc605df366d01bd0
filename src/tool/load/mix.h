/* A load's operations, and the named mixes of them. Mixes A to F are the YCSB workloads. */
#pragma once

#include <stdint.h>

#include "base/slice.h"
#include "load/spread.h"

/* X(name, text); all but INCR work on the same keys. */
#define MIX_OPS(X)                                   \
    X(READ, "read")                                  \
    X(UPDATE, "update")                              \
    X(INSERT, "insert") /* of a new key */           \
    X(SCAN, "scan")     /* of 1 to 100 keys */       \
    X(MODIFY, "modify") /* a read, then an update */ \
    X(INCR, "increment")

enum mix_op {
#define X(name, text) MIX_##name,
    MIX_OPS(X)
#undef X
        MIX_COUNT
};

extern const char *const mix_op_names[MIX_COUNT];

struct mix {
    const char *name, *help;
    uint8_t percent[MIX_COUNT]; /* sums to 100 */
    enum spread_kind spread;
};

/* The named mixes, in the order of the help. An entry without a name ends the array. */
extern const struct mix mixes[];

const struct mix *mix_find(struct slice name); /* NULL: none */
/* Picks an operation by `roll`, a random number from 0 to 99. */
enum mix_op mix_pick(const struct mix *mix, unsigned roll);
/* Whether the mix needs existing keys. */
static inline int mix_reads(const struct mix *mix)
{
    return mix->percent[MIX_READ] + mix->percent[MIX_SCAN] + mix->percent[MIX_MODIFY] > 0;
}
/* Whether the mix's requests carry values. */
static inline int mix_writes(const struct mix *mix)
{
    return mix->percent[MIX_UPDATE] + mix->percent[MIX_INSERT] + mix->percent[MIX_MODIFY] > 0;
}
