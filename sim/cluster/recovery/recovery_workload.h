/* Recoveries must end while clients go on writing (recovery_writers.h). Each seed runs one scene of
 * SCENES, the seed modulo their number: a node is absent, or has holes in its cold tier. No disk is
 * ever replaced. The seed also draws shards, fsync, the writers' pace and a quorum keyspace.
 *
 * Sizes are about a thousandth of torcd's. The home is a hundred times the kept log, and takes six
 * seconds to copy. Fast writers write twice as fast as that, unless power cuts restart repairs, or
 * a copy starts again after its log has exceeded the limit of docs/reference/failures.md.
 *
 *   level    after the last fault, replicas stay damaged, or don't stay within five seconds of the
 *            commit index while the writers have their pace
 *   copies   a replica needs more than two copies for that; or any, after a short restart
 *   writes   a writer is not served for ten seconds meanwhile, or waits for a copy to end. If power
 *            cuts have filled the log of a replica that the majority needs, the time that the
 *            copies take at move-rate-bytes is added
 *   slowed   a follower that makes no progress slows the writers
 *   kept     a node keeps well over half of log-bytes-max plus the home, for followers and repairs;
 *            beyond that, a damaged replica takes only what was written before an election
 *   dropped  a move leaves a partition only damaged owners
 *   lost     an acknowledged write is missing in the end
 *   differ   replicas have different rows in the end
 *   refused, stopped   a node does not start, or it or a replica stops */
#pragma once

#include "sim/world/workload.h"

extern const struct workload workload_recovery;
/* The same with MOVE_SCENES: two of three replicas are damaged, and a move would drop the third. */
extern const struct workload workload_healing_moves;
