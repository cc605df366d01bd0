/* The drills of the workload `drills` (sim/cluster/drills/drill.h). X(name): the function is
 * drills_name(), and a failure has that name. Each begins with a healthy cluster and new keys. */
#pragma once

#include "sim/cluster/drills/drill.h"
#include "sim/world/workload.h"

#define DRILLS_TABLE(X)      \
    /* drills_session.c */   \
    X(own_reads)             \
    X(own_writes)            \
    X(switched_writes)       \
    X(slow_holder)           \
    X(nobody_has_it)         \
    X(forged_token)          \
    X(full_token)            \
    X(local_reads)           \
    /* drills_levels.c */    \
    X(levels)                \
    X(too_few)               \
    X(no_wait)               \
    X(give_way)              \
    X(uncertain)             \
    X(split)                 \
    X(power_cut)             \
    X(needs_strong)          \
    X(many_keys)             \
    X(scans)                 \
    X(flush)                 \
    X(flush_decided)         \
    X(flush_merged)          \
    X(drop)                  \
    /* drills_moves.c */     \
    X(moved_back)            \
    /* drills_purge.c */     \
    X(purge_cut_off)         \
    X(purge_catching_up)     \
    X(purge_paused)          \
    X(purge_replayed)        \
    X(purge_under_backup)    \
    /* drills_strong.c */    \
    X(snapshot_hides_commit) \
    X(came_and_went)         \
    X(script_deposed)        \
    X(handed_back)           \
    X(push_unsure)           \
    X(late_after_reboot)

#define X(name) void drills_##name(struct drill *d);
DRILLS_TABLE(X)
#undef X

extern const struct workload workload_drills;
