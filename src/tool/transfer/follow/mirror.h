/* Turns a source's snapshot and stream into writes for the applier. It decides which databases are
 * followed and where they go, and what each command without keys means for Torc. */
#pragma once

#include "client/args.h"
#include "transfer/follow/applier.h"
#include "transfer/follow/commands.h"
#include "transfer/follow/evictions.h"
#include "transfer/temp_file.h"

#define MIRROR_DATABASES 32768 /* Torc's numbers */

struct mirror { /* all zero at first, but for the first four */
    const struct args *args;
    int only_database; /* that is followed without --all */
    bool is_chosen;    /* by the user; else the use of another database ends the move */
    struct applier applier;

    struct held held;
    uint64_t keys;           /* of the snapshot */
    uint64_t writes;         /* of the stream, of which: */
    uint64_t deletes;        /* could be expiries, which go on when all writers have stopped */
    uint64_t inexact;        /* commands_may_differ() */
    uint64_t messages;       /* of PUBLISH, which are left out */
    bool has_getack;         /* the source has asked for an acknowledgement; the caller resets it */
    bool streams_may_differ; /* recheck.h */

    /* Private: */
    int database;           /* that the source has selected */
    bool has_own_libraries; /* Torc had some before the move */
    bool is_known[MIRROR_DATABASES];
    struct evictions evictions[MIRROR_DATABASES];
    struct buffer deleted;  /* for evictions_write_builds() */
    uint64_t next_check_ms; /* of the evictions */
    struct command_words words;
};

/* Checks that the keyspaces are empty, and store what they are given. */
int mirror_begin(struct mirror *m, struct failure *failure);
/* Stores a snapshot. Nothing is stored if it is damaged, or has a type that Torc lacks. */
int mirror_load(struct mirror *m, const struct temp_file *snapshot, struct failure *failure);
/* Adds a result of commands_take_unit() to the applier, which the caller flushes. */
int mirror_add_unit(struct mirror *m, struct slice unit, struct failure *failure);
/* Flushes the applier, and checks for evictions now and then. */
int mirror_flush(struct mirror *m, struct failure *failure);
int mirror_check_evictions(struct mirror *m, enum evictions_moment moment, struct failure *failure);
/* Waits until Torc has all applied writes on disk. ST_DENIED: it can't confirm that. */
int mirror_sync(struct mirror *m, struct failure *failure);
/* Releases the held TTLs of all keyspaces that were written. `is_alone` is as in held.h. */
int mirror_release(struct mirror *m, bool is_alone, struct failure *failure);
void mirror_done(struct mirror *m);

bool mirror_follows(const struct mirror *m, int database);
int mirror_target(const struct mirror *m, int database); /* its name for the applier */
/* Call it before each write to a database. One that is not followed is named once, or is a
 * failure: see `is_chosen`. */
int mirror_admit(struct mirror *m, int database, struct failure *failure);
bool mirror_has_admitted(const struct mirror *m, int database); /* and follows it */
/* Adds a write as it is. `builds` is as in evictions.h. */
int mirror_write(struct mirror *m, int database, bool builds, size_t argc, const struct slice *argv,
                 struct failure *failure);

/* --- between mirror.c and mirror_load.c --- */

int mirror_select(struct mirror *m, struct slice number, struct failure *failure);
/* Adds a write to the selected database, if that is followed. */
int mirror_add(struct mirror *m, size_t argc, const struct slice *argv, struct failure *failure);
/* Adds the writes that RESTORE stands for, to the open unit. */
int mirror_add_restored(struct mirror *m, struct slice key, int64_t expires_at_ms,
                        struct slice payload, struct failure *failure);
