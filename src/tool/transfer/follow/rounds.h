/* Follows a source by its keys. Each round copies the keys that have changed (tracker.h), and then
 * goes on with the pass for a second. So names don't pile up during a long pass.
 *
 * A *pass* copies all keys of the stale slots, and deletes those that only Torc has. It compares
 * nothing, since a comparison costs as much and is not exact. The first pass is the initial copy.
 *
 * Keys are read at different times, and expire by Torc's clock. So Torc equals the source only
 * after rounds_finish(). Failures of the source are retried (client/retry.h). */
#pragma once

#include "client/retry.h"
#include "transfer/follow/copier.h"

struct rounds { /* all zero at first, but for the copier's mirror and callback */
    struct copier copier;

    bool is_loaded;       /* the first pass is over */
    bool is_quiet;        /* the last round found nothing to do */
    bool has_overflowed;  /* too many names were waiting, at some time */
    uint64_t complete_ms; /* changes before this time are copied, or left for the end */
    uint64_t changes_ms;  /* that the last round took for the changed keys */
    struct retry retry;
    struct rounds_pass {
        bool is_running;
        bool slots[REDIS_SOURCE_SLOTS];
        size_t database; /* an index of facts.databases */
        size_t node;     /* REDIS_SOURCE_NODES_MAX: Torc */
        struct masters_cursor cursor;
    } pass;

    /* Private: */
    struct tracker_facts facts;
    struct names changed;
    size_t copied;  /* a position in `changed` */
    size_t checked; /* a position in copier.streams */
    uint64_t late_writes;
};

/* Starts tracking, or says why the source can't be followed. It writes nothing. */
int rounds_begin(struct rounds *r, struct masters *masters, struct failure *failure);
int rounds_next(struct rounds *r, struct failure *failure);
/* Copies all that is left. ST_AGAIN: the source took writes meanwhile, or within quiet_ms. */
int rounds_finish(struct rounds *r, uint64_t quiet_ms, struct failure *failure);
void rounds_done(struct rounds *r); /* leaves it all zero */
