/* Sorts more entries than fit in memory: sorted runs go to a temporary file, and are merged from
 * there. It holds one run while entries are added, and a block of each run during the merge. The
 * file has no name, so it goes with the process. A zeroed spool is empty and has no file. */
#pragma once

#include "transfer/temp_file.h"
#include "types/entry_list.h"

#define SPOOL_RUN_BYTES ((size_t)32 << 20)

struct spool {
    struct entry_list run; /* the caller adds entries here; no key is empty */
    struct temp_file file;
    struct buffer runs; /* their places in the file */
    uint64_t end;       /* of the last complete run */
    bool full;          /* a write has failed; spool_replay() still has all entries */
};

/* Creates the file in TMPDIR, or else in /var/tmp. */
int spool_open(struct spool *s, struct failure *failure);
/* Moves s->run to the file if it is longer than `bytes_max`. */
int spool_spill(struct spool *s, size_t bytes_max, struct failure *failure);
/* Visits the entries by ascending key; of equal keys only the one added last. Call it once. */
typedef int spool_visit(void *ctx, struct leaf_entry entry);
int spool_merge(struct spool *s, spool_visit *visit, void *ctx, struct failure *failure);
/* Visits the entries unsorted, without writing. Of equal keys, the one added last comes last. */
int spool_replay(struct spool *s, spool_visit *visit, void *ctx, struct failure *failure);
void spool_free(struct spool *s); /* leaves it zeroed */
