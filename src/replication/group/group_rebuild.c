#include "group/group_rebuild.h"

#include <inttypes.h>

#include "base/logger.h"
#include "base/status.h"
#include "group/group_repair.h"

int group_fence(struct group *g, uint64_t id)
{
    uint64_t former = g->log.state.replica;
    if (!groups_room(g->of, 0))
        return ST_NOSPACE;
    if (!group_repair_yields(g))
        return ST_AGAIN;       /* its rows may be of entries that the rebuild gives up */
    g->log.state.replica = id; /* the step writes the state */
    int st = group_step(g, &(struct raft_event){.type = RAFT_FENCE, .fence_id = id});
    if (st != 0)
        g->log.state.replica = former;
    return st;
}

int group_rebuild(struct group *g, const struct raft_config *config, uint64_t term)
{
    struct raft_status before;
    if (!groups_room(g->of, 0))
        return ST_NOSPACE;
    raft_status(g->raft, &before);
    int st = group_step(g, &(struct raft_event){.type = RAFT_REBUILD, .rebuild = {config, term}});
    if (st != 0)
        return st;
    g->sync_first = true; /* it may be the only replica now, and clients count on synced writes */
    log_event(LOG_NOTICE, "partition_rebuilt",
              "group=%" PRIu32 " survivors=%u commit=%" PRIu64 " last_index=%" PRIu64, g->id,
              config->count, before.commit, before.last_index);
    return 0;
}
