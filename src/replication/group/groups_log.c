/* The log below a shard's groups: what it is kept for, and how what is needed of its old part is
 * written anew. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "group/group_private.h"

/* The last replica of a group that was destroyed here. Its end is kept in the log, written forward
 * like what is needed of the others: a picture that is found after a crash may be of any time, and
 * still name it. Once a later replica has begun, that one's records tell as much. */
struct groups_end {
    uint64_t replica;
    struct group_log log; /* without entries; state_lsn is 0 while the end is not written yet */
};

void groups_written(struct shard_written *w, const struct log_batch *batch, uint64_t end_lsn)
{
    struct groups *gs = container_of(w, struct groups, written);
    for (size_t i = 0; i < log_batch_count(batch); i++) {
        struct log_record record = log_batch_record(batch, i);
        if (record.type != LOG_ENTRY && record.type != LOG_HARDSTATE)
            continue;
        record.lsn = log_batch_lsn(batch, i);
        struct group *g = groups_find(gs, record.group);
        if (g == NULL)
            g = groups_doomed(gs, record.group); /* the record says that it is gone */
        struct groups_end *end = g == NULL ? map64_get(gs->gone, record.group) : NULL;
        if (g != NULL)
            group_written(g, &record, end_lsn);
        else if (end != NULL)
            group_log_written(&end->log, &record, end_lsn); /* that again */
    }
}

/* --- ends --- */

void groups_note_gone(struct groups *gs, const struct group *g)
{
    if (g->log.state.replica == 0)
        return;
    struct groups_end *end = map64_get(gs->gone, g->id);
    if (end == NULL) {
        end = mem_zalloc(sizeof(*end));
        map64_put(gs->gone, g->id, end);
    } else {
        group_log_free(&end->log);
    }
    end->replica = g->log.state.replica;
    group_log_init(&end->log, &gs->log_owner, g->id);
    end->log.state.replica = end->replica;
    end->log.state.birth = g->log.state.birth;
}

/* From here on it is kept without the group: its end is in the log, and synced. */
void groups_note_durable(struct groups *gs, const struct group *g)
{
    struct groups_end *end = map64_get(gs->gone, g->id);
    if (end != NULL)
        end->log.state_lsn = end->log.held_lsn = g->log.state_lsn;
}

uint64_t groups_gone(const struct groups *gs, uint32_t group)
{
    const struct groups_end *end = map64_get(gs->gone, group);
    return end != NULL ? end->replica : 0;
}

/* What is written of the last replica is not a new one's. */
bool groups_ending(const struct groups *gs, uint32_t group)
{
    const struct groups_end *end = map64_get(gs->gone, group);
    return end != NULL && end->log.state_lsn == 0;
}

void groups_ends_free(struct groups *gs)
{
    size_t at = 0;
    uint64_t group;
    void *end;
    while (map64_next(gs->gone, &at, &group, &end)) {
        group_log_free(&((struct groups_end *)end)->log);
        free(end);
    }
    map64_free(gs->gone);
}

/* --- written forward --- */

/* Whether the end stands for the group: no later replica does. */
static bool end_counts(struct groups *gs, uint64_t group)
{
    return groups_find(gs, (uint32_t)group) == NULL && groups_doomed(gs, (uint32_t)group) == NULL;
}

/* false: the log has no room for all of them now. */
static bool rewrite_ends(struct groups *gs)
{
    size_t at = 0;
    uint64_t group;
    void *found;
    while (map64_next(gs->gone, &at, &group, &found)) {
        struct groups_end *end = found;
        if (group_log_rewrite_bytes(&end->log, gs->rewrite_lsn, 0) == 0 || !end_counts(gs, group))
            continue;
        if (!groups_room(gs, 0))
            return false;
        group_log_write_end(&end->log, &gs->shard->batch);
        end->log.state_lsn = 0; /* until it is written */
    }
    return true;
}

/* One group after the other: entries are read back for one at a time. */
void groups_rewrite_next(struct groups *gs)
{
    while (gs->rewrite_lsn != 0 && groups_room(gs, 0)) {
        struct group *g = groups_find(gs, gs->rewrite_group);
        if (g != NULL && g->work->rewrite_lsn != 0)
            return; /* it goes on when they are there */
        g = groups_next(gs, &gs->rewrite_next);
        if (g == NULL) {
            if (rewrite_ends(gs))
                gs->rewrite_lsn = 0;
            return;
        }
        group_forget_below(g, gs->rewrite_lsn);
        if (group_log_rewrite_bytes(&g->log, gs->rewrite_lsn, 0) == 0)
            continue;
        group_awake(g)->rewrite_lsn = gs->rewrite_lsn;
        g->work->rewrite_index = 0;
        gs->rewrite_group = g->id;
        groups_busy(gs, g);
    }
}

/* No group waits for what is being read for it. */
bool groups_rewrite_idle(struct groups *gs)
{
    struct group *g = groups_find(gs, gs->rewrite_group);
    return gs->rewrite_lsn != 0 && (g == NULL || g->work->rewrite_lsn == 0);
}

uint64_t groups_retain_lsn(struct groups *gs)
{
    uint64_t synced_lsn = gs->shard->env->ops->synced_lsn(gs->shard->env), lowest = UINT64_MAX;
    /* What is in the batch may replace what is in the log: it is not looked at before it is there
     */
    bool written = log_batch_count(&gs->shard->batch) == 0;
    for (unsigned i = 0; i < gs->count; i++) {
        if (PLANTED(segment_deleted_while_needed) && i == 0)
            continue;
        struct group_log *log = &gs->sorted[i]->log;
        uint64_t lsn = written ? group_log_retain_lsn(log, synced_lsn) : log->held_lsn;
        lowest = lsn < lowest ? lsn : lowest;
    }
    list_foreach (node, &gs->doomed) {
        const struct group *g = list_entry(node, struct group, link);
        lowest = g->log.held_lsn < lowest ? g->log.held_lsn : lowest;
    }
    size_t at = 0;
    uint64_t group;
    void *found;
    while (map64_next(gs->gone, &at, &group, &found)) {
        struct group_log *log = &((struct groups_end *)found)->log;
        if (!end_counts(gs, group))
            continue;
        uint64_t lsn = written ? group_log_retain_lsn(log, synced_lsn) : log->held_lsn;
        lowest = lsn < lowest ? lsn : lowest;
    }
    return lowest;
}

void groups_rewrite(struct groups *gs, uint64_t lsn)
{
    if (gs->rewrite_lsn == 0)
        gs->rewrite_next = 0;
    if (lsn > gs->rewrite_lsn)
        gs->rewrite_lsn = lsn;
    if (!gs->in_turn)
        groups_timer(gs, gs->shard->now_us);
}
