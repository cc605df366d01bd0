/* Waits for a set of rows. Those not in memory are read from disk, and done() runs when all reads
 * have finished. The caller must then check again, because rows may have been evicted meanwhile.
 *
 * Use only on the engine's thread. A zeroed struct has no pending reads. */
#pragma once

#include <stdbool.h>

#include "store/engine.h"

struct cold_rows {
    /* `st` is 0 or a read error. If several reads fail, ST_CORRUPT takes priority, else the last
     * error. The callback may request more rows. */
    void (*done)(struct cold_rows *rows, int st);
    struct cold_row *first;
    unsigned left; /* reads still in flight */
    int st;
};

/* Starts reading the row, or a sieve's rows if `key` is its ticket (engine_sieve.h). Returns false
 * if no disk read is needed. Never calls done() synchronously. */
bool cold_rows_ask(struct cold_rows *rows, struct engine *e, const struct key *key);
/* The same for a row, but leaves it to the read threads even if it could be read inline. */
bool cold_rows_fetch(struct cold_rows *rows, struct engine *e, const struct key *key);
/* Also waits for a cold row that may be needed later, if engine_reads_ahead(). A failure to read it
 * is not reported. */
void cold_rows_ask_ahead(struct cold_rows *rows, struct engine *e, const struct key *key);
/* Cancels all reads without calling done(). */
void cold_rows_cancel(struct cold_rows *rows, struct engine *e);
