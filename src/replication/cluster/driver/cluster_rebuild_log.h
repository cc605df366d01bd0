/* Gives the cluster log a majority again when most of its voters are gone for good. All survivors
 * stay members, with their ids and replicas. CLUSTER REBUILD then does the same for partitions.
 *
 * 1. The operator's node surveys the survivors. It goes on when all have answered, none leads the
 *    log, all have the same state, and none has a replica that this state does not know.
 * 2. It sends the order to the survivor with the lowest id. That one turns the state into a seed
 *    (cluster/state/cluster_seed.h), which spreads like any newer state.
 * 3. A survivor accepts the seed unless it has a newer state than the seed's base. It destroys its
 *    replica of the former log, and flushes the seed. From then on it drops the messages of the
 * lost nodes, so it takes no part in an attempt of theirs.
 * 4. The seed's voter surveys the survivors, too. When all have flushed this very seed, it starts
 *    the new log from it. The log's leader adds voters as usual.
 *
 * Steps 3 and 4 follow from the stored state, so they go on after a crash. An order whose base is a
 * seed supersedes that seed, as is needed when another survivor is lost meanwhile.
 *
 * Guarantees
 * - Of attempts that have a survivor in common, at most one starts a log that this survivor
 * follows.
 * - Every change that a survivor has seen committed is kept.
 * - A lost node never takes a state of the new log, so it keeps its replicas. If it returns, it
 *   learns that it was removed.
 * - No survivor clears a partition while a lost node is still a member (cluster_vacant.h).
 *
 * Not guaranteed: changes that no survivor has seen committed. Lost nodes that are only cut off go
 * on serving, and can't be kept from a rebuild of their own. */
#pragma once

#include "base/list.h"
#include "cluster/state/cluster_seed.h"
#include "node/env.h"

struct cluster;
struct shard;

struct cluster_rebuild_log {
    struct cluster_lost lost;
    bool force;   /* false: step 1 only */
    void *orphan; /* freed if the node stops before `done` */
    /* Runs on the calling shard. st 0: the log has a leader again; without `force`, a rebuild is
     * possible. ST_EXISTS: it was rebuilt without these nodes before. ST_UNCERTAIN: the rebuild may
     * have begun. Any other status: nothing was changed. */
    void (*done)(struct cluster_rebuild_log *r);
    int st;
    char why[CLUSTER_REASON_BYTES]; /* of a refusal, or of ST_UNCERTAIN */
    /* private */
    bool ordered;
    uint64_t begun_us;
    struct env_task task;
    struct list_node link;
    struct shard *home;
};

/* `r` must stay valid until its `done` is called. Any shard's thread. */
void cluster_rebuild_log(struct shard *s, struct cluster_rebuild_log *r);
