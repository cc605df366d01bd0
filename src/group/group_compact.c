/* Log compaction: a replica drops the entries whose rows are flushed, unless followers still need
 * them. */
#include "group/group_private.h"

static void move_base(struct group *g, uint64_t index)
{
    group_log_set_base(&g->log, index, group_log_term(&g->log, index), g->log_stamp, NULL);
    group_log_write_state(&g->log, &g->shard->batch, false);
    group_step(g, &(struct raft_event){.type = RAFT_COMPACTED, .compacted = index});
}

/* The lowest index that some member still needs as far as the leader knows. */
static uint64_t lowest_match(const struct group *g, uint64_t limit)
{
    const struct raft_config *config = raft_config(g->raft);
    for (unsigned i = 0; g->leads && i < config->count; i++) {
        uint64_t match, heard_us;
        if (config->members[i].id != g->log.state.replica &&
            raft_progress(g->raft, config->members[i].id, &match, &heard_us) == 0 && match < limit)
            limit = match;
    }
    uint64_t pinned = group_snapshot_pinned(g);
    return pinned < limit ? pinned : limit;
}

/* Drops the entries whose rows are flushed. Entries that followers need are kept up to a size
 * limit, and a follower that is further behind gets a snapshot. Entries after a snapshot in transit
 * have a higher limit, or another snapshot would have to follow. */
void group_compact(struct group *g)
{
    uint64_t flushed = group_engine_partition(g)->flushed_index, base = g->log.state.base_index,
             bytes = 0;
    if (flushed <= base || flushed > g->applied)
        return;
    uint64_t target = lowest_match(g, flushed), floor = flushed;
    uint64_t pinned = group_snapshot_pinned(g), keep = g->of->options.log_keep_bytes;
    while (floor > base && floor > target) {
        bytes += group_log_entry(&g->log, floor)->bytes + LOG_RECORD_HEADER_BYTES;
        if (bytes > (floor > pinned ? keep * GROUP_SNAPSHOT_KEEP : keep))
            break;
        floor--;
    }
    if (floor > base)
        move_base(g, floor);
}

void group_forget_below(struct group *g, uint64_t lsn)
{
    if (g->state != GROUP_RUNNING || g->doomed)
        return;
    uint64_t flushed = group_engine_partition(g)->flushed_index, index = g->log.state.base_index;
    for (uint64_t i = index + 1; i <= flushed && i <= g->applied; i++)
        if (group_log_entry(&g->log, i)->lsn < lsn)
            index = i;
    if (index > g->log.state.base_index)
        move_base(g, index);
}
