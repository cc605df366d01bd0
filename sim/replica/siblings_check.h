/* The oracle of the workload `siblings`. It knows which values each write has read, and which
 * writes went into the record of each dot. Unlike the replicas it forgets nothing, and it has its
 * own record decoder. A value is the number of its write, in decimal.
 *
 * Failures:
 *   record    a record is malformed, or has a value that was never written to its key
 *   twice     a record has the value of one write twice
 *   vanished  a record lacks an unexpired value of its history that no write has read
 *   returned  a record has a value that a write in its history has read, and so replaced
 *   bound     a part has more than SIBLINGS_VALUES_MAX values
 *   read      a read at QUORUM misses a write that was acknowledged at QUORUM before it began
 *   leftover  a part without values remains, although the floor has passed it */
#pragma once

#include "sim/replica/replica_rig.h"

#define SIBLINGS_WRITES_MAX 1024u /* per run */

struct writes { /* a set of write numbers */
    uint64_t bits[SIBLINGS_WRITES_MAX / 64];
};

static inline bool writes_has(const struct writes *w, unsigned id)
{
    return w->bits[id / 64] >> id % 64 & 1;
}

static inline void writes_add(struct writes *w, unsigned id)
{
    w->bits[id / 64] |= UINT64_C(1) << id % 64;
}

void writes_join(struct writes *into, const struct writes *from);
unsigned writes_count(const struct writes *w);

struct oracle;

struct oracle *oracle_new(struct replica_rig *rig); /* allocated in the rig's arena */

struct oracle_write {
    unsigned id, key;
    bool deletes;
    uint64_t expire_ms;
    struct writes read; /* the values that were read with the write's context */
};
/* siblings_edit() has accepted the write. It counts once the host puts a record with that dot. */
void oracle_edited(struct oracle *o, const struct replica_host *h, const struct oracle_write *write,
                   const struct version_base *dot);

/* The next three functions check a record (NULL: no record), and return its values. */
struct writes oracle_put(struct oracle *o, const struct replica_host *h, unsigned key,
                         const struct record *record); /* call before the row changes */
/* `promised`: writes that the read must not miss. */
struct writes oracle_shown(struct oracle *o, unsigned key, const struct record *record,
                           const struct writes *promised);
/* Like oracle_shown(), for a row after the floor has passed all writes to its key. */
struct writes oracle_final(struct oracle *o, const struct replica_host *h, unsigned key,
                           const struct record *record, const struct writes *promised);
