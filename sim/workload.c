#include "sim/world/workload.h"

#include <string.h>

#include "sim/cluster/drills/busy_workload.h"
#include "sim/cluster/drills/drills.h"
#include "sim/cluster/general/cluster_workload.h"
#include "sim/cluster/keys/keys_workload.h"
#include "sim/cluster/keys/lives_workload.h"
#include "sim/cluster/keys/tracking_workload.h"
#include "sim/cluster/membership/bootstrap_workload.h"
#include "sim/cluster/membership/outdated_workload.h"
#include "sim/cluster/membership/rebuild_workload.h"
#include "sim/cluster/membership/stops_workload.h"
#include "sim/cluster/membership/survivors_workload.h"
#include "sim/cluster/queue/queue_workload.h"
#include "sim/cluster/quorum/quorum_workload.h"
#include "sim/cluster/recovery/recovery_workload.h"
#include "sim/cluster/reshard/reshard_drills.h"
#include "sim/cluster/reshard/reshard_workload.h"
#include "sim/cluster/slow/narrow_workload.h"
#include "sim/cluster/slow/slow_clients_workload.h"
#include "sim/cluster/slow/starved_workload.h"
#include "sim/cluster/slow/suspects_workload.h"
#include "sim/raft/raft_workload.h"
#include "sim/replica/replica_workload.h"
#include "sim/replica/siblings_workload.h"
#include "sim/toy.h"

const struct workload *const workloads[] = {
    &workload_toy,
    &workload_canary,
    &workload_raft,
    &workload_cluster,
    &workload_bootstrap,
    &workload_scrub,
    &workload_backup,
    &workload_lives,
    &workload_quorum,
    &workload_replica,
    &workload_drills,
    &workload_keys,
    &workload_single,
    &workload_rebuild,
    &workload_survivors,
    &workload_queue,
    &workload_siblings,
    &workload_etcd,
    &workload_feed,
    &workload_limits,
    &workload_busy,
    &workload_home,
    &workload_atomic,
    &workload_reorder,
    &workload_reshard,
    &workload_reshard_drills,
    &workload_tracking,
    &workload_deferred,
    &workload_healing_moves,
    &workload_recovery,
    &workload_edits,
    &workload_cache,
    &workload_starved,
    &workload_suspects,
    &workload_narrow,
    &workload_stops,
    &workload_outdated,
    &workload_slow_clients,
    /* the end */
    NULL,
};

const struct workload *workload_find(const char *name)
{
    for (size_t i = 0; workloads[i] != NULL; i++) {
        if (strcmp(workloads[i]->name, name) == 0)
            return workloads[i];
    }
    return NULL;
}
