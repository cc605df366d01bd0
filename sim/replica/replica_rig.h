/* What the parts of one run of the workload `replica` share. */
#pragma once

#include "replica/lost.h"
#include "sim/replica/replica_check.h"
#include "sim/replica/replica_host.h"
#include "sim/replica/replica_net.h"
#include "sim/world/world.h"

#define REPLICA_WALL_MS UINT64_C(1700000000000) /* when a run begins */

struct replica_rig {
    struct world *world;
    struct arena arena;
    struct prng random;
    struct replica_net net;
    struct replica_check *check;
    struct replica_host hosts[REPLICA_HOSTS_MAX];
    uint8_t lost[REPLICA_LOST_MAX][LOST_KEY_BYTES]; /* keys of the ledger's rows */
    unsigned lost_count;
    unsigned count;              /* hosts */
    unsigned replicas, majority; /* of the partition: all hosts have one, unless it moves */
    struct ring_row row;         /* of the map */
    uint64_t moves;              /* begun so far */
    uint64_t unaware;            /* a bit for each host that hears of no new row */
    uint64_t step;
    uint64_t floor;    /* the highest of any replica */
    bool healed;       /* nothing goes wrong any more */
    bool always;       /* --fsync always, else everysec */
    bool disk_errors;  /* some fetches fail */
    uint64_t ahead_ms; /* how far clocks are reserved */
    uint64_t skew_ms;  /* how far they differ at most */
    uint64_t timeout_us;
    uint64_t round_gap_us;            /* between rounds of the floor */
    uint64_t step_us;                 /* on average */
    struct replica_compared compared; /* what came of the last comparison of rows */
    /* Judges each record before it is put, in place of `check`; NULL: `check` does. */
    void (*judge)(void *ctx, struct replica_host *h, unsigned key, const struct record *record);
    void *judge_ctx;
    int rotten; /* the host with a row that its disk has lost or changed; -1: all are fine */
};
