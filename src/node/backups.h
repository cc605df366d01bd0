/* What `torc backup` last reported (BACKUP REPORT), for metrics, status and alerts. Only
 * an unfinished restore of all keys has an effect: no backup begins. A node alone keeps it here, a
 * cluster in its log (cluster/cluster_backups.h). */
#pragma once

#include <stdint.h>

/* X(of which report, NAME, word in the text that is kept); 0: not known.
 *
 * BEFORE: the moments of the backups before that one, so that one of them can still be told from
 * another cluster's when it is verified late.
 *
 * RESTORE: one that has begun and not finished. Its ID stands for the backup and the keys that were
 * chosen; SOME is 1 if these are not all. */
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
    NODE_BACKUPS_VERIFIED, /* with CHECKED: or only read, and found whole */
    NODE_BACKUPS_FAILED,
    NODE_BACKUPS_UNSOUND,  /* a `verify` failed */
    NODE_BACKUPS_ARCHIVED, /* a point in time, with EVERY: others follow; BROKEN: they don't */
    NODE_BACKUPS_MARKED,   /* a point in time by itself */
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
    uint64_t values[NODE_BACKUPS_VALUES]; /* those of struct node are relaxed atomics */
};
