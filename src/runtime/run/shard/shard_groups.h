/* The Raft groups of a shard's thread: what its turns do for them beside running commands, and what
 * the rest of the server may know of them from other threads.
 *
 * A node that keeps nothing on disk has none. One that stands alone has the means but no group:
 * its turns ask one flag. */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "cluster/driver/cluster.h"
#include "cluster/driver/retention.h"
#include "group/groups.h"

struct shard_thread;

struct shard_groups {
    struct groups *groups; /* NULL: none */
    struct cluster_shard *cluster_shard;
    struct cluster *cluster; /* on the shard that has the cluster log; else NULL */
    struct retention_shard retention;
    uint64_t synced_lsn;             /* as the groups saw it last */
    uint64_t asked_lsn;              /* the log's end at the last sync that they asked for */
    uint64_t *leaders;               /* by partition, as seen at the last look */
    _Atomic uint64_t leader_changes; /* seen here, ever */
    atomic_uint unfit; /* replicas that are damaged, or not this life's: to be rebuilt */
};

void shard_groups_turn(struct shard_thread *t); /* last before shard_turn_end() */
/* Whether something waits for a turn; asked before the thread sleeps. */
bool shard_groups_waiting(const struct shard_thread *t);
bool shard_groups_await_sync(const struct shard_thread *t);
