/* Reading a command's cold keys; see fetch.c. */
#pragma once

#include "call/call.h"

struct fetch;

/* A command whose keys were fetched so often without effect is refused: they don't fit in memory.
 */
#define FETCH_ROUNDS_TEXT                                                   \
    "ERR the keys of this command don't fit in memory together: name fewer" \
    " keys or elements at a time, or raise cache-memory"
#define FETCH_ROUNDS_MAX 64

/* The keys of a command that was answered ST_COLD, and all that it met cold (c->cold). *ret_fetch
 * is valid until done runs, which may be before this returns. */
void fetch_begin(struct call *c, void (*done)(void *owner, int error), void *owner,
                 struct fetch **ret_fetch);
void fetch_cancel(struct fetch *f); /* NULL is allowed */
