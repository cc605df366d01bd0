/* Steps of the Raft core: group_step() gives it one event, and carries out the actions that it
 * returns, such as appending entries, saving the vote and sending messages. */
#include "base/check.h"
#include "base/planted.h"
#include "base/status.h"
#include "group/group_private.h"
#include "group/group_trial.h"

static void act_entries(struct group *g, const struct raft_action *a)
{
    struct group_work *w = group_awake(g);
    for (unsigned i = 0; i < a->entries.count; i++) {
        const struct raft_entry *e = &a->entries.list[i];
        if (e->type == RAFT_COMMAND)
            group_mark_directory(g, e->data);
        group_log_append(&g->log, &g->shard->batch, e);
        uint64_t stamp = e->type == RAFT_COMMAND ? group_log_stamp(e->data) : 0;
        group_time_moved(g, stamp);
        w->unwritten_config |= e->type == RAFT_CONFIG;
    }
    g->of->counters.entries += a->entries.count;
    w->unwritten_seq = a->entries.seq;
}

static void act_state(struct group *g, const struct raft_action *a)
{
    g->log.state.term = a->state.term;
    g->log.state.vote = a->state.vote;
    g->log.state.commit = a->state.commit;
    g->log.state.promise_ms = a->state.promise_ms;
    group_log_write_state(&g->log, &g->shard->batch, false);
    group_awake(g)->unwritten_seq = a->state.seq;
}

static void act_role(struct group *g)
{
    struct raft_status status;
    raft_status(g->raft, &status);
    bool leads = status.role == RAFT_LEADER;
    if (leads && !g->leads) {
        g->of->counters.elections++;
        groups_wall_judge(g->of); /* the votes have brought the voters' clock readings */
        g->clock_index = 0;       /* reads wait for the leader's first stamped entry */
        g->clock_wanted = false;
    }
    if (!leads)
        group_reads_lose(g);
    group_trial_role(g, &status);
    g->leads = leads;
    if (raft_leader(g->raft) != 0) /* at once: health must not lag behind the first reply */
        __atomic_store_n(&g->shard->node->parts[g->partition].leader_found, 1, __ATOMIC_RELAXED);
}

void group_heard(struct group *g, uint64_t id, uint64_t node)
{
    const struct raft_member *m = raft_config_find(raft_config(g->raft), id);
    if (m != NULL && m->node == node)
        return;
    struct group_rare *r = group_rare(g);
    r->heard_lately = true;
    for (unsigned i = 0; i < GROUP_HEARD; i++)
        if (r->heard[i].id == id) {
            r->heard[i].node = node;
            return;
        }
    r->heard[r->heard_next++ % GROUP_HEARD] = (struct group_heard){id, node};
}

static uint64_t heard_node(const struct group *g, uint64_t id)
{
    const struct group_rare *r = g->rare;
    for (unsigned i = 0; r != NULL && i < GROUP_HEARD; i++)
        if (r->heard[i].id == id)
            return r->heard[i].node;
    return 0;
}

/* Raft asks for every transfer by TIMEOUT_NOW, which pins the leadership at the receiver. */
static bool is_auto_transfer(const struct group *g)
{
    struct raft_status status;
    raft_status(g->raft, &status);
    return !(status.transferring && g->pinning);
}

static void act_send(struct group *g, const struct raft_action *a)
{
    const struct raft_message *m = &a->send.message;
    uint64_t node = a->send.node != 0 ? a->send.node : heard_node(g, m->to);
    if (m->code != MESSAGE_TIMEOUT_NOW || !is_auto_transfer(g)) {
        groups_send(g->of, node, m);
        if (m->code == MESSAGE_HEARTBEAT)
            group_bind_offer(g, node, m);
        return;
    }
    struct raft_message unpinned = *m;
    unpinned.code = MESSAGE_TIMEOUT_AUTO;
    groups_send(g->of, node, &unpinned);
}

static void act(struct group *g, const struct raft_action *a)
{
    switch (a->type) {
    case RAFT_ACTION_ENTRIES:
        act_entries(g, a);
        break;
    case RAFT_ACTION_STATE:
        act_state(g, a);
        break;
    case RAFT_ACTION_SEND:
        act_send(g, a);
        break;
    case RAFT_ACTION_COMMIT:
        g->commit = a->index > g->commit ? a->index : g->commit;
        break;
    case RAFT_ACTION_PROPOSED:
        group_proposed(g, a->index);
        break;
    case RAFT_ACTION_READ_READY:
        group_read_ready(g, a->read.id, a->read.index);
        break;
    case RAFT_ACTION_READ_FAILED:
        group_read_failed(g, a->read.id);
        break;
    case RAFT_ACTION_ROLE:
        act_role(g);
        break;
    case RAFT_ACTION_CONFIG:
        g->always_alone &= raft_quorum_alone(g->raft);
        break;
    case RAFT_ACTION_SNAPSHOT_READ:
        group_export_snapshot(g, a->snapshot_read.to, a->snapshot_read.stream,
                              a->snapshot_read.offset);
        break;
    case RAFT_ACTION_SNAPSHOT_STORE:
        group_snapshot_store(g, a->snapshot_store.from, a->snapshot_store.chunk);
        break;
    }
}

/* Steps in a batch share one clock reading, taken after their frame arrived or their work was
 * queued. A read needs a fresh one, as a callback may have issued it later. */
static uint64_t step_now_us(const struct group *g, enum raft_event_type type)
{
    if (PLANTED(lease_by_turn_begin))
        return g->shard->now_us;
    if (g->of->step_us != 0 && type != RAFT_READ)
        return g->of->step_us;
    return g->shard->env->ops->now_mono_us(g->shard->env); /* the turn's time may be stale */
}

int group_step(struct group *g, struct raft_event *event)
{
    struct raft_actions *actions = &g->of->actions;
    CHECK(g->state == GROUP_RUNNING);
    CHECK(!g->of->stepping);
    g->of->stepping = true;
    event->now_us = step_now_us(g, event->type);
    int st = raft_step(g->raft, event, actions);
    for (unsigned i = 0; i < actions->count; i++)
        act(g, &actions->list[i]);
    g->of->stepping = false;
    uint64_t due_us = raft_due_us(g->raft);
    if (g->due.position == 0 || due_us < g->due.key) /* a later deadline is set lazily */
        heap_update(&g->of->due, &g->due, due_us);
    if (actions->count > 0 && event->type != RAFT_PERSISTED) /* PERSISTED already runs in a pass */
        groups_busy(g->of, g);
    return st;
}
