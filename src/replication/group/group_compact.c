/* Log compaction: a replica drops the entries whose rows are flushed, unless followers still need
 * them (group/group_pins.h). */
#include "group/group_pins.h"

static void move_base(struct group *g, uint64_t index)
{
    uint64_t bytes = group_log_bytes(&g->log);
    if (index <= g->log.state.base_index)
        return;
    group_log_set_base(&g->log, index, group_log_term(&g->log, index), g->log_stamp, NULL);
    group_pins_dropped(g, bytes - group_log_bytes(&g->log));
    group_log_write_state(&g->log, &g->shard->batch, false);
    group_step(g, &(struct raft_event){.type = RAFT_COMPACTED, .compacted = index});
}

void group_compact(struct group *g)
{
    uint64_t flushed = group_engine_partition(g)->flushed_index;
    if (flushed > g->applied)
        return; /* the rows are being replaced */
    move_base(g, group_pins_look(g));
    move_base(g, group_pins_overflow(g));
}

void group_forget_below(struct group *g, uint64_t lsn)
{
    if (g->state != GROUP_RUNNING || g->doomed)
        return;
    uint64_t flushed = group_engine_partition(g)->flushed_index, index = g->log.state.base_index;
    uint64_t held = group_pins_held(g);
    for (uint64_t i = index + 1; i <= flushed && i <= g->applied && i <= held; i++)
        if (group_log_entry(&g->log, i)->lsn < lsn)
            index = i;
    move_base(g, index);
}
