/* The cluster log loses its majority, and is rebuilt from all survivors
 * (cluster/driver/cluster_rebuild_log.h). The lost nodes are only cut off: their log goes on, and
 * they come back at some point.
 *
 *   1. the cluster forms, and a key is written to each partition
 *   2. the lost nodes are cut off, and create a keyspace that no survivor knows
 *   3. under faults, two operators repeat CLUSTER REBUILD-LOG at random survivors. Some faults are
 *      aimed at the seed's voter: a power cut, a broken link, or its loss for good
 *   4. without faults, an operator accepts the loss and rebuilds the partitions
 *
 *   two_logs        Two nodes start a log of the same generation.
 *   log_early       A log starts while a survivor still has a state of the former one.
 *   id_reused       The former log has given an epoch or id that the new one can give.
 *   lost_follows    A lost node takes a state of the new log, or drops a replica.
 *   survivor_lost   In the end a key is not served that a survivor had.
 *
 * Also checked: last_copy (sim/node/cluster_clearing.h), and that the cluster settles. */
#pragma once

#include "sim/world/workload.h"

extern const struct workload workload_survivors;
