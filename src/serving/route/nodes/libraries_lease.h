/* Keeps a shard from using function libraries that a finished FUNCTION command has replaced.
 *
 *   1. A shard that needs the libraries pings the voters of the cluster log. The frame of each
 *      answer has its sender's epoch, which makes this node pull a newer state.
 *   2. Once a majority has answered and the view has these epochs, the shard has a lease. It counts
 *      from the first ping. Use in its second half renews it, so a busy shard never waits.
 *   3. A change replies when all members have it. If one does not confirm that, the change first
 *      waits until that member's leases have run out (admin/function_change.c).
 *
 * A partition's leader needs no lease for the requests of others: they name their sender's epoch of
 * the libraries (lane_request.h). Nothing is sent while nobody uses functions. */
#pragma once

#include "cluster/state/cluster_command.h"

#define LIBRARIES_LEASE_US 1000000

struct reach;

struct libraries_lease {
    uint64_t until_us;
    /* The current round of pings: */
    uint64_t begin_us; /* 0: there is none */
    uint64_t pinged_us;
    uint64_t after_id; /* only answers to later rpcs count */
    uint64_t epoch;    /* the highest epoch received with the answers */
    struct cluster_nodes answered;
};

/* Whether the view's libraries are recent enough for a command that was received by `received_us`.
 * If not, call again soon. */
bool libraries_lease_covers(struct reach *r, uint64_t received_us, uint64_t now_us);
/* Records that `node` has answered rpc `id`. Call during a round, while that frame is being read.
 */
void libraries_lease_answered(struct reach *r, uint64_t node, uint64_t id);
