/* The last reports of `torc backup` (BACKUP REPORT), for metrics, status and alerts. Their only
 * other effect is that an unfinished restore of all keys blocks new backups. A standalone node
 * keeps them here, a cluster in its log (cluster/view/cluster_backups.h). */
#pragma once

#include <stdint.h>

/* X(report, NAME, field name in the stored text). A value of 0 means unknown.
 *
 * BEFORE: the times of the four previous backups. If one of them is verified late, they show that
 * it belongs to this cluster.
 *
 * RESTORE: an unfinished restore. ID identifies the backup and the selected keys. SOME is 1 if only
 * some keys were selected. */
#define NODE_BACKUPS_TABLE(X)          \
    X(MADE, MOMENT_MS, "moment")       \
    X(MADE, TOLD_MS, "told")           \
    X(MADE, KEYS, "keys")              \
    X(MADE, BYTES, "bytes")            \
    X(MADE, STILL_US, "still")         \
    X(MADE, BEFORE_1, "before")        \
    X(MADE, BEFORE_2, "before2")       \
    X(MADE, BEFORE_3, "before3")       \
    X(MADE, BEFORE_4, "before4")       \
    X(VERIFIED, VERIFIED_MS, "moment") \
    X(VERIFIED, CHECKED_MS, "told")    \
    X(FAILED, FAILED_MS, "told")       \
    X(UNSOUND, UNSOUND_MS, "told")     \
    X(ARCHIVED, ARCHIVED_MS, "moment") \
    X(ARCHIVED, EVERY_MS, "every")     \
    X(ARCHIVED, BROKEN_MS, "failed")   \
    X(MARKED, MARKED_MS, "moment")     \
    X(RESTORE, RESTORE_MS, "moment")   \
    X(RESTORE, RESTORE_ID, "id")       \
    X(RESTORE, RESTORE_SOME, "some")

enum node_backups_report {
    NODE_BACKUPS_MADE,
    NODE_BACKUPS_VERIFIED, /* test-restored; CHECKED_MS also covers checks that only read it */
    NODE_BACKUPS_FAILED,
    NODE_BACKUPS_UNSOUND,  /* a `verify` failed */
    NODE_BACKUPS_ARCHIVED, /* the archiver's last recovery point, its interval, and any failure */
    NODE_BACKUPS_MARKED,   /* a single recovery point, without an archiver */
    NODE_BACKUPS_RESTORE,
    NODE_BACKUPS_REPORTS
};

enum node_backups_value {
#define X(report, NAME, word) NODE_BACKUPS_##NAME,
    NODE_BACKUPS_TABLE(X)
#undef X
        NODE_BACKUPS_VALUES
};

struct node_backups {
    uint64_t values[NODE_BACKUPS_VALUES]; /* in struct node, accessed as relaxed atomics */
};
