/* What the parts of one run of the workload `replica` share. */
#pragma once

#include "replica/lost.h"
#include "sim/replica/replica_check.h"
#include "sim/replica/replica_host.h"
#include "sim/replica/replica_net.h"
#include "sim/world/world.h"

#define REPLICA_WALL_MS UINT64_C(1700000000000) /* wall time at the start of a run */

struct replica_rig {
    struct world *world;
    struct arena arena;
    struct prng random;
    struct replica_net net;
    struct replica_check *check;
    struct replica_host hosts[REPLICA_HOSTS_MAX];
    uint8_t lost[REPLICA_LOST_MAX][LOST_KEY_BYTES]; /* keys of the conflict ledger's rows */
    unsigned lost_count;
    unsigned count;              /* number of hosts */
    unsigned replicas, majority; /* replicas equals count, except in runs with moves */
    struct ring_row row;         /* the partition's current row in the map of owners */
    uint64_t moves;              /* number of moves begun */
    uint64_t unaware;            /* a bit for each host that receives no updates of `row` */
    uint64_t step;
    uint64_t floor;    /* the highest purge floor of any replica */
    bool healed;       /* faults have stopped */
    bool always;       /* --fsync always, else everysec */
    bool disk_errors;  /* some fetches fail */
    uint64_t ahead_ms; /* how far ahead clocks reserve stamps */
    uint64_t skew_ms;  /* the largest difference between clocks */
    uint64_t timeout_us;
    uint64_t round_gap_us;            /* interval between rounds that advance the floor */
    uint64_t step_us;                 /* mean duration of a step */
    struct replica_compared compared; /* result of the last comparison of rows */
    /* If not NULL, checks each record before it is put, in place of `check`. */
    void (*judge)(void *ctx, struct replica_host *h, unsigned key, const struct record *record);
    void *judge_ctx;
    int rotten; /* the host whose disk has lost or corrupted a row; -1: none */
};
