/* The clients of the workload `recovery`. Most write to the home "h", one to the spread keyspace
 * "s", and one to the quorum keyspace "q" if there is one. Each key has one writer.
 *
 * A write has a number. It appends that number to the key aN, so every replica must read that row,
 * and sets the key bN to the number and some padding. In "q" it only sets. The first writes fill
 * all keys, and later ones pick a key at random. A write that fails is not repeated.
 * In "s" a write also sets cN, which expires at once, so that compactions have rows to forget. */
#pragma once

#include "sim/node/cluster_app.h"

#define RECOVERY_HOME_KEYS   384  /* N is below this, and has three digits */
#define RECOVERY_WRITE_BYTES 1000 /* of a value bN in the home */

struct recovery_writers;

struct recovery_writers *recovery_writers_new(struct cluster_sim *s, bool quorum);
void recovery_writers_free(struct recovery_writers *ws);
/* The home gets at most so many writes a second. 0: all writers rest. */
void recovery_writers_pace(struct recovery_writers *ws, unsigned per_s);
/* The writers leave that node, and stay away from it. 0: none. */
void recovery_writers_avoid(struct recovery_writers *ws, unsigned node);
bool recovery_writers_filled(const struct recovery_writers *ws);
uint64_t recovery_writers_acked(const struct recovery_writers *ws); /* writes of the home */
/* When the writer that has waited longest had its last write acknowledged. */
uint64_t recovery_writers_served_us(const struct recovery_writers *ws);

/* A cluster_rows_key over all keys; ctx is the writers. */
bool recovery_writers_key(void *ctx, const struct cluster_host *h, unsigned i, char bytes[16],
                          struct key *ret_key);
/* Fails the run with `lost` unless the rows have each acknowledged write. Call it once the writers
 * rest and the replicas are equal. */
void recovery_writers_audit(struct recovery_writers *ws);
