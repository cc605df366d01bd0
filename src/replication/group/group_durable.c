/* Tracks which part of a replica's log is durable. Notifies the Raft core once its entries and
 * votes are written and, where required, synced. */
#include "base/planted.h"
#include "group/group_private.h"

void group_written(struct group *g, const struct log_record *record, uint64_t end_lsn)
{
    group_log_written(&g->log, record, end_lsn);
    struct group_work *w = g->work;
    if (w->unwritten_seq == 0)
        return;
    struct group_mark mark = {
        .seq = w->unwritten_seq, .lsn = end_lsn, .config = w->unwritten_config};
    w->unwritten_seq = 0;
    w->unwritten_config = false;
    if (w->marks_count == GROUP_MARKS_MAX) /* merge with the last mark, which delays it a little */
        mark.config |= w->marks[--w->marks_count].config;
    w->marks[w->marks_count++] = mark;
    groups_busy(g->of, g);
}

/* A partition with a single member follows the node's fsync policy. Other groups sync before they
 * answer. So does the cluster log in any case, since other nodes act on its states. */
bool group_must_sync(const struct group *g)
{
    const struct raft_config *config = raft_config(g->raft);
    if (PLANTED(vote_not_synced))
        return false;
    return g->shard->node->commit_on_sync || g->sync_first || config->count != 1 ||
           config->members[0].id != g->log.state.replica || g->id == g->shard->node->partitions;
}

/* A configuration and the entries before it must be synced, whatever the policy. After a group
 * shrinks to one member the others are dropped, but a log that lost this entry would need them. */
static bool config_unsynced(const struct group *g, uint64_t synced_lsn)
{
    const struct group_work *w = g->work;
    for (unsigned i = 0; i < w->marks_count; i++)
        if (w->marks[i].config && w->marks[i].lsn > synced_lsn)
            return true;
    return false;
}

void group_persisted(struct group *g)
{
    struct group_work *w = g->work;
    if (w->marks_count == 0 || g->state != GROUP_RUNNING)
        return;
    struct env *env = g->shard->env;
    unsigned done = w->marks_count;
    uint64_t synced_lsn = env->ops->synced_lsn(env);
    if (group_must_sync(g) || config_unsynced(g, synced_lsn)) {
        for (done = 0; done < w->marks_count && w->marks[done].lsn <= synced_lsn; done++)
            ;
        if (done < w->marks_count) {
            g->of->sync_wanted = true;
            list_remove(&w->sync_link);
            list_push_back(&g->of->unsynced, &w->sync_link);
        }
    }
    if (done == 0)
        return;
    struct raft_event event = {.type = RAFT_PERSISTED, .seq = w->marks[done - 1].seq};
    w->marks_count -= done;
    memmove(w->marks, w->marks + done, w->marks_count * sizeof(w->marks[0]));
    group_step(g, &event);
}

void group_holders(const struct group *g, uint64_t index, unsigned *ret_holders,
                   unsigned *ret_members)
{
    const struct raft_config *config = group_config(g);
    struct env *env = g->shard->env;
    unsigned holders = 0;
    for (unsigned i = 0; i < config->count; i++) {
        uint64_t id = config->members[i].id, match = 0, heard_us;
        if (id != g->log.state.replica) {
            holders += raft_progress(g->raft, id, &match, &heard_us) == 0 && match >= index;
        } else if (index <= g->log.state.base_index) {
            holders++; /* the entry is flushed, and a sync precedes every flush */
        } else {       /* batches are synced whole */
            uint64_t lsn = group_log_entry(&g->log, index)->lsn;
            holders += lsn != 0 && lsn < env->ops->synced_lsn(env);
        }
    }
    *ret_holders = holders;
    *ret_members = config->count;
}

bool group_keep_commit(struct group *g)
{
    if (g->state != GROUP_RUNNING || g->log.state.commit >= g->applied)
        return true;
    if (!groups_room(g->of, 0))
        return false;
    g->log.state.commit = g->applied;
    group_log_write_state(&g->log, &g->shard->batch, false);
    return true;
}
