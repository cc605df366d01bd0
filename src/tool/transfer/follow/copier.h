/* Copies keys by name from the source to Torc, and deletes those that the source lacks. A copy can
 * be repeated. That of a key which changes meanwhile may be inexact, but its name then comes again.
 *
 * A key is one unit of the applier, so it is stored whole or not at all. A large key takes several:
 * it is deleted if its copy fails, and it counts as built in steps (evictions.h). */
#pragma once

#include "transfer/follow/mirror.h"
#include "transfer/follow/tracker.h"

enum copier_reason {
    COPIER_SCANNED, /* the source has listed the keys */
    COPIER_CHANGED, /* the tracker has named them */
    COPIER_EXTRA,   /* Torc has listed them, and only those that the source lacks matter */
};

struct copier { /* all zero at first, but for the first five */
    struct mirror *mirror;
    struct masters *masters;
    struct tracker *tracker;        /* NULL: the caller notices a restart of the source */
    void (*on_progress)(void *ctx); /* after each batch of writes */
    void *ctx;

    struct names postponed; /* they are left alone until the caller sets `is_ending` */
    bool is_ending;
    struct names streams; /* that were copied, and may still exist */
    bool has_databases;   /* set by the caller: a name may exist in several */
    _Atomic bool waits_for_torc;
    bool has_failed; /* Torc has failed, and the applier has given up: don't try again */

    /* Private: */
    struct names large;                        /* were copied once for a change */
    struct names library_names, library_codes; /* that were loaded */
};

/* The writes may still be queued afterwards. */
int copier_copy(struct copier *c, int database, const struct resp_reply *keys,
                enum copier_reason reason, struct failure *failure);
/* Postpones the large keys among these, if they were copied for a change before. */
void copier_postpone_busy(struct copier *c, const struct names *changed);
int copier_flush(struct copier *c, struct failure *failure);
/* applier_call(), for a database of the source. */
int copier_call(struct copier *c, int database, size_t argc, const struct slice *argv,
                struct failure *failure, struct resp_reply *ret_reply);
/* Connects to Torc, and selects the database's keyspace. */
int copier_select(struct copier *c, int database, struct failure *failure);
/* Warns if pending entries were left out since the applier's `empty_replies` was reset. */
void copier_tell_left_out(const struct copier *c);
/* Queues the loads and deletes that give Torc the libraries of all masters. */
int copier_copy_libraries(struct copier *c, struct failure *failure);
void copier_done(struct copier *c);
