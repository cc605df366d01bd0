/* Rebuilds partitions that have lost their majority for good from the replicas that survived.
 *
 * 1. CLUSTER_REBUILD names the lost nodes, and the cluster log declares them dead. Each strong
 *    partition that has no majority without them enters RING_REBUILD. Its owners are the survivors
 *    under new replica ids; `other` has their former ids. A partition of MODE quorum only loses the
 *    dead replicas from its row. A move goes on among the survivors, so that reads don't wait for a
 *    newcomer to catch up. The log can't see that a replica on a live node is stopped or lost, so
 *    the command also lists the stalled partitions (cluster_outlook.h). Listing one needlessly
 *    loses nothing: its survivors are a majority, and have every committed entry.
 * 2. Each survivor fences its replica: it stores the new id, which the lost nodes don't know
 *    (raft/rebuild.c). It waits until that is durable and all leases that it granted have ended.
 * 3. It then reports how far its log goes, by CLUSTER_SURVEY. The row keeps the best report.
 * 4. When all survivors have reported, the best one appends a configuration of the survivors to its
 *    log, and is elected. The others keep their logs and follow it.
 * 5. The leader settles the row once that configuration is committed. Ordinary moves then bring
 *    the missing replicas, and the lost nodes are forgotten.
 *
 * The best log is the most up-to-date one (dissertation 3.6.1) among those that hold every entry
 * which any survivor knows to be committed. A report of a higher commit index therefore voids the
 * earlier reports, and those survivors report again.
 *
 * Every step may be repeated after a crash. If a survivor is lost as well, another CLUSTER_REBUILD
 * starts over with new ids; so does the report of a survivor whose replica is damaged, empty or
 * missing in step 4. Unless that was the best one, the rebuild goes on without it: its node may be
 * unable to store a replica, and the group must not need its vote.
 * One CLUSTER_REBUILD names up to RING_REPLICAS_MAX nodes, so more are declared by several. Until
 * the last of these, a partition may wait for a survivor that is lost; it serves nothing meanwhile.
 * If no survivor has data, the row stays in RING_REBUILD until CLUSTER_RENEW gives it up.
 *
 * Guarantees
 * - Nothing is served before every survivor is fenced. From then on no vote, lease or entry of a
 *   lost node counts.
 * - No survivor loses an entry that it knows to be committed.
 * - No acknowledged write is lost if the lost nodes alone were not a majority, such as 1 of 2.
 *
 * Not guaranteed: writes that only the lost nodes had, and the atomicity of transactions with such
 * a write. Lost nodes that still run and reach a majority of a partition among themselves go on
 * serving it until they learn of the decision. */
#pragma once

#include "cluster/state/cluster_state.h"

/* Any number of lost nodes, each once. */
struct cluster_lost {
    unsigned count;
    uint64_t list[RING_MEMBERS_MAX];
};

bool cluster_lost_has(const struct cluster_lost *lost, uint64_t node);
void cluster_lost_add(struct cluster_lost *lost, uint64_t node); /* unless it is there already */

/* What a rebuild means for one partition, from best to worst. */
enum cluster_loss {
    CLUSTER_LOSS_UNTOUCHED, /* it keeps a majority, and is not rebuilt */
    CLUSTER_LOSS_NOTHING,   /* every acknowledged write is on a survivor */
    CLUSTER_LOSS_WEAK,      /* MODE quorum: writes at the default level or above survive */
    CLUSTER_LOSS_LATEST,    /* acknowledged writes may be on the lost nodes only */
    CLUSTER_LOSS_UNCOPIED,  /* only newcomers have data, as far as a move has copied it */
    CLUSTER_LOSS_WIPED,     /* the surviving nodes have lost their replicas, too */
    CLUSTER_LOSS_ALL,       /* no replica survives */
};

/* Assesses the partition without the `lost` nodes and those already declared dead. *ret_survivors
 * gets the remaining replicas, with the ids that they have on disk. */
enum cluster_loss cluster_rebuild_loss(const struct cluster_state *s,
                                       const struct cluster_lost *lost, unsigned layer,
                                       const struct ring_row *row, bool stalled,
                                       struct ring_set *ret_survivors);
