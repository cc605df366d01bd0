/* The state of one restore, shared by its files:
 *
 *   backup_restore_plan.c   checks the target, and makes a plan for each keyspace
 *   backup_restore.c        carries out the plans
 *   backup_restore_rows.c   passes over a keyspace's rows, to count them or to write them */
#pragma once

#include <stdatomic.h>

#include "backup/backup_batch.h"
#include "backup/backup_limits.h"
#include "backup/backup_probe.h"
#include "backup/backup_restore.h"
#include "backup/backup_target.h"
#include "backup/backup_trees.h"
#include "backup/backup_walk.h"
#include "client/progress.h"
#include "client/sink.h"

/* One of the parallel connections that write rows. */
struct lane {
    struct restore *of;
    struct client own, *client; /* lane 0 uses the caller's client */
    struct sink *sink;
    struct backup_batch batch;
    struct backup_probe probe;
    struct backup_weight weight; /* of the planned rows */
    uint64_t planned, expired, kept, siblings_left;
    bool has_named;         /* `named` is set for this keyspace */
    struct sink_mark named; /* the last key reported as losing siblings */
    char refused[500];      /* the first refused write's error; "": none */
};

/* How one keyspace of the backup will be restored. */
struct plan {
    const char *name;
    struct backup_target_keyspace kind; /* its current or planned settings */
    bool exists;
    bool gets_home;                   /* it exists, and is altered to PARTITIONS 1 */
    bool gets_number;                 /* it gets the backup's DB number */
    bool gets_history;                /* it gets the backup's HISTORY setting, without events */
    bool gets_atomic;                 /* it gets ATOMIC yes */
    bool gets_limit;                  /* it gets the backup's MAXSIZE and POLICY */
    bool limit_last;                  /* but only after its keys, which exceed it */
    bool overfills;                   /* see backup/backup_limits.h */
    bool probes;                      /* count_rows() asks which keys exist */
    bool unused;                      /* no key of it matches, so it is left alone */
    uint64_t rows, overwritten, kept; /* set only by count_rows() */
    struct backup_load load;
    struct backup_trees *trees;
};

struct restore {
    struct client *client;
    struct store *store;
    const struct backup_manifest *m;
    const struct backup_restore_options *options;
    bool whole;     /* all keys are restored */
    bool by_number; /* the keyspace was selected by its database number */
    bool is_rerun;
    struct lane lanes[BACKUP_LANES];
    uint64_t total;
    uint64_t ahead_ms; /* the local clock's lead over the target's; 0 if behind */
    atomic_uint_fast64_t stored;
    struct backup_target target;
    struct plan *plans;                /* one for each keyspace of the manifest */
    const struct plan *plan;           /* of the current keyspace */
    bool plans_only;                   /* rows are counted and checked, not written */
    uint8_t token[BACKUP_TOKEN_BYTES]; /* new per run, to protect existing collections */
    struct progress progress;
};

/* Fills r->target and r->plans, and changes nothing at the target. */
int backup_restore_plan(struct restore *r, struct failure *failure);

void backup_restore_begin_lanes(struct restore *r);
void backup_restore_end_lanes(struct restore *r, struct backup_restored *ret_counts);
/* Keys that expire at or before the returned time are left out. */
uint64_t backup_restore_expired_ms(const struct restore *r);
/* Writes the tree nodes or the keys of the manifest's keyspace i, and waits for all replies. They
 * go to the current keyspace of the caller's client. */
int backup_restore_rows(struct restore *r, size_t i, bool nodes, struct failure *failure);
