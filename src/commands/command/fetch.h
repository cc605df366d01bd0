/* Reading a command's cold keys; see fetch.c. */
#pragma once

#include "call/call.h"

struct fetch;

struct fetch_tries { /* of one command; zeroed at its start */
    unsigned rounds;
    uint64_t overflowed_us; /* the thread's CPU time when its rows first exceeded the cache, or 0 */
    bool late;              /* it has spent its time limit since then */
};

/* A command whose keys are still cold after FETCH_ROUNDS_MAX fetches is refused with this error.
 * One whose rows clearly can't be in memory together is refused sooner. So is a command on
 * collections that has spent its time limit on rows beyond the cache. */
#define FETCH_ROUNDS_TEXT                                                   \
    "ERR the keys of this command don't fit in memory together: name fewer" \
    " keys or elements at a time, or raise cache-memory"
#define FETCH_ROUNDS_MAX      64
#define FETCH_OVERFLOW_ROUNDS 8 /* what a round counts whose rows are beyond the cache */

/* After a command ended with ST_COLD, fetches its keys and the rows in c->cold. *ret_fetch is valid
 * until `done` runs, which may be before this returns. */
void fetch_begin(struct call *c, void (*done)(void *owner, int error), void *owner,
                 struct fetch **ret_fetch);
/* The rows of the calling shard that the fetch waits for. More may be added while some are left. */
struct cold_rows *fetch_rows(struct fetch *f);
void fetch_cancel(struct fetch *f); /* NULL is allowed */
/* Call after a run that ended with ST_COLD. Returns true after refusing the command with
 * FETCH_ROUNDS_TEXT. */
bool fetch_gives_up(struct call *c, struct fetch_tries *tries);
