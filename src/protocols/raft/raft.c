/* The core's outside: create and restore, events and messages to who handles them, status. */
#include "raft/raft.h"
#include "base/planted.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "raft/fresh.h"
#include "raft/raft_private.h"

/* These fields saturate. They share a word, so that an idle replica stays below 1 KiB. */
#define DROPPED_MAX   ((1u << 19) - 1)
#define WAITED_MS_MAX ((1u << 13) - 1)

static bool limits_valid(const struct raft_limits *l)
{
    if ((l->leader_timeout_ms != 0 && l->leader_timeout_ms <= l->election_ms) ||
        (l->promise_ms != 0 && l->promise_ms <= l->election_ms) ||
        l->promise_ms > l->leader_timeout_ms)
        return false;
    return l->election_ms != 0 && l->heartbeat_ms != 0 && l->heartbeat_ms < l->election_ms &&
           l->clock_drift_percent < 50 && l->transfer_ms != 0 && l->appends_inflight_max != 0 &&
           l->append_bytes_max != 0 && l->inflight_bytes_max != 0 && l->tail_bytes_max != 0 &&
           l->uncommitted_bytes_max != 0 && l->reads_max != 0 && l->snapshot_chunk_bytes != 0;
}

int raft_create(const struct raft_start *start, struct raft **ret_raft)
{
    if (start->id == 0 || start->reader == NULL || !limits_valid(start->limits) ||
        start->compacted_index > start->applied || start->applied > RAFT_INDEX_MAX ||
        start->compacted_term > start->term || start->term > RAFT_INDEX_MAX ||
        (start->compacted_index == 0) != (start->compacted_term == 0))
        return ST_INVALID;
    struct raft *r = mem_zalloc(sizeof(*r));
    r->group = start->group;
    r->id = start->id;
    r->limits = start->limits;
    r->reader = start->reader;
    r->random = start->seed;
    r->now_us = start->now_us;
    r->term = start->term;
    r->vote = start->vote;
    r->promise_ms = PLANTED(promise_lost_at_restart) ? 0 : start->promise_ms;
    r->commit = start->compacted_index;
    r->commit_hint = start->commit > start->applied ? start->commit : start->applied;
    r->applied = start->applied;
    raft_log_reset(r, start->compacted_index, start->compacted_term, &start->config);
    r->config_dirty = false;
    /* Before the start it may have answered a leader, who counts on it for so long (6.4.1). */
    r->voting_from_us =
        start->now_us + (start->fresh ? 0 : raft_ms(raft_promise_ms(r, r->promise_ms)));
    if (PLANTED(no_wait_after_restart))
        r->voting_from_us = 0;
    raft_election_reset(r);
    if (start->fresh && start->config.count == 1 && raft_config_votes(&start->config, r->id))
        r->election_us = r->now_us; /* nobody else is to be waited for */
    r->doubts = start->doubts && !PLANTED(older_copy_votes);
    *ret_raft = r;
    return ST_OK;
}

int raft_restore(struct raft *r, const struct raft_entry *entry)
{
    CHECK(!r->started);
    struct raft_log *log = &r->log;
    if (entry->index != log->last_index + 1 || entry->index > RAFT_INDEX_MAX ||
        entry->term < log->last_term || entry->term == 0 || entry->term > r->term ||
        entry->type >= RAFT_ENTRY_TYPES)
        return ST_CORRUPT;
    struct raft_config config;
    if (entry->type == RAFT_CONFIG) {
        if (raft_config_decode(entry->data, &config) != ST_OK ||
            r->past_count >= 4 * RAFT_CONFIGS_MAX) /* compaction may be behind what it was */
            return ST_CORRUPT;
        raft_config_push(r, entry->index, &config);
        r->config_dirty = false;
    }
    log->last_index = r->durable = entry->index;
    log->last_term = entry->term;
    if (entry->index <= r->commit_hint)
        r->commit = entry->index;
    return ST_OK;
}

void raft_free(struct raft *r)
{
    if (r == NULL)
        return;
    if (r->role == RAFT_LEADER) {
        raft_peers_free(r);
        free(r->reads);
        free(r->transfer);
    }
    raft_follower_release(r);
    raft_log_free(r);
    free(r->unsynced);
    free(r->held);
    if (r->doubts && r->started)
        raft_doubt_end(r);
    free(r);
}

/* --- events --- */

static bool message_possible(const struct raft *r, const struct raft_message *m)
{
    return m->group == r->group && m->to == r->id && m->from != 0 && m->from != r->id &&
           m->term != 0 && m->term <= RAFT_INDEX_MAX;
}

static bool on_message(struct raft *r, const struct raft_message *m)
{
    if (!message_possible(r, m))
        return false;
    switch (m->code) {
    case MESSAGE_VOTE_REQUEST:
        return raft_recv_vote_request(r, m);
    case MESSAGE_VOTE:
        return raft_recv_vote(r, m);
    case MESSAGE_APPEND:
        return raft_recv_append(r, m);
    case MESSAGE_APPEND_RESULT:
        return raft_recv_append_result(r, m);
    case MESSAGE_HEARTBEAT:
        return raft_recv_heartbeat(r, m);
    case MESSAGE_HEARTBEAT_RESULT:
    case MESSAGE_HEARTBEAT_PROMISE:
        return raft_recv_heartbeat_result(r, m);
    case MESSAGE_SNAPSHOT:
        return raft_recv_snapshot(r, m);
    case MESSAGE_SNAPSHOT_RESULT:
        return raft_recv_snapshot_result(r, m);
    case MESSAGE_TIMEOUT_NOW:
    case MESSAGE_TIMEOUT_AUTO:
        return raft_recv_timeout_now(r, m);
    default:
        return false;
    }
}

static void on_tick(struct raft *r)
{
    if (r->role == RAFT_LEADER)
        raft_leader_tick(r);
    else
        raft_election_tick(r);
    raft_log_rest(r);
}

static void on_applied(struct raft *r, uint64_t index)
{
    CHECK(index <= r->commit);
    if (index <= r->applied)
        return;
    raft_log_applied(r, index);
    raft_room_again(r);
}

static int dispatch(struct raft *r, const struct raft_event *event)
{
    switch (event->type) {
    case RAFT_TICK:
        on_tick(r);
        return ST_OK;
    case RAFT_MESSAGE:
        if (!on_message(r, event->message))
            r->dropped += r->dropped < DROPPED_MAX;
        return ST_OK;
    case RAFT_PERSISTED:
        raft_on_persisted(r, event->seq);
        return ST_OK;
    case RAFT_PROPOSE:
        return raft_on_propose(r, event->propose.data, event->propose.count);
    case RAFT_READ:
        return raft_on_read(r, event->read_id);
    case RAFT_CHANGE:
        return raft_on_change(r, event->change);
    case RAFT_TRANSFER:
        return raft_on_transfer(r, event->transfer_to);
    case RAFT_RESIGN:
        if (r->role != RAFT_LEADER)
            return ST_CLOSED;
        raft_follow(r, r->term, 0);
        return ST_OK;
    case RAFT_APPLIED:
        on_applied(r, event->applied);
        return ST_OK;
    case RAFT_SHED:
        raft_log_shed(r, event->shed_bytes_max);
        return ST_OK;
    case RAFT_SPILL:
        raft_log_spill(r, event->spill);
        raft_room_again(r);
        return ST_OK;
    case RAFT_ABSTAIN:
        if (event->abstain && r->role != RAFT_FOLLOWER)
            return ST_AGAIN;
        r->abstains = event->abstain;
        return ST_OK;
    case RAFT_COMPACTED:
        raft_on_compacted(r, event->compacted);
        return ST_OK;
    case RAFT_LOADED:
        raft_on_loaded(r);
        return ST_OK;
    case RAFT_SNAPSHOT_CHUNK:
        raft_on_chunk(r, event);
        return ST_OK;
    case RAFT_SNAPSHOT_STORED:
        raft_on_stored(r, event);
        return ST_OK;
    case RAFT_FENCE:
        return raft_on_fence(r, event->fence_id);
    case RAFT_REBUILD:
        return raft_on_rebuild(r, event->rebuild.config, event->rebuild.term);
    case RAFT_LIMITS:
        CHECK(limits_valid(r->limits));
        if (PLANTED(promise_cut_by_lowering) && r->limits->promise_ms < r->promise_ms)
            r->voting_from_us = 0;
        if (r->role != RAFT_LEADER)
            raft_election_reset(r);
        return ST_OK;
    case RAFT_UNLINKED:
        raft_on_unlinked(r);
        return ST_OK;
    }
    CHECK(!"an event");
    return ST_INVALID;
}

static void start(struct raft *r)
{
    r->started = true;
    r->fresh_us = 0;
    if (r->doubts)
        raft_doubt_begin(r);
    CHECK(r->applied <= r->log.last_index); /* what is applied is in the log */
    if (r->commit > r->applied)
        raft_act(r, RAFT_ACTION_COMMIT)->index = r->commit;
}

int raft_step(struct raft *r, const struct raft_event *event, struct raft_actions *actions)
{
    raft_actions_clear(actions);
    r->out = actions;
    if (event->now_us > r->now_us)
        r->now_us = event->now_us;
    if (!r->started)
        start(r);
    raft_bonds_read(r);
    int st = dispatch(r, event);
    if (r->role_dirty || r->config_dirty || event->type == RAFT_FENCE)
        raft_follower_release(r);
    if (unlikely(r->doubts) && r->fresh)
        raft_doubt_end(r);
    raft_state_flush(r);
    if (r->config_dirty)
        raft_act(r, RAFT_ACTION_CONFIG);
    if (r->role_dirty)
        raft_act(r, RAFT_ACTION_ROLE);
    r->config_dirty = r->role_dirty = false;
    r->out = NULL;
    return st;
}

/* --- what it is asked --- */

static uint64_t leader_due_us(const struct raft *r)
{
    uint64_t due_us = r->heartbeat_us;
    if (r->transfer != NULL && r->transfer->end_us < due_us)
        due_us = r->transfer->end_us;
    for (unsigned i = 0; i < r->peer_count; i++) {
        const struct raft_peer *p = &r->peers[i];
        if (p->state == PEER_SNAPSHOT && p->sending->due_us < due_us)
            due_us = p->sending->due_us;
    }
    return due_us;
}

uint64_t raft_due_us(const struct raft *r)
{
    if (r->role == RAFT_LEADER)
        return raft_leader_idle(r) ? UINT64_MAX : leader_due_us(r);
    if (r->bond != NULL || !raft_stands(r))
        return UINT64_MAX;
    if (!raft_quorum_alone(r))
        return r->election_us;
    if (r->role != RAFT_FOLLOWER)
        return UINT64_MAX;
    return raft_in_touch(r) ? r->heard_us + raft_ms(r->limits->election_ms) : r->now_us;
}

void raft_status(const struct raft *r, struct raft_status *ret_status)
{
    *ret_status = (struct raft_status){
        .role = r->role,
        .term = r->term,
        .vote = r->vote,
        .leader = r->leader,
        .first_index = r->log.base_index + 1,
        .last_index = r->log.last_index,
        .last_term = r->log.last_term,
        .commit = r->commit,
        .applied = r->applied,
        .leader_commit = r->leader_commit,
        .config_index = r->config_index,
        .config_committed = r->config_index <= r->commit,
        .leased = raft_leased(r),
        .transferring = r->role == RAFT_LEADER && r->transfer != NULL,
        .handed = r->role == RAFT_LEADER && r->handed,
        .pinned = r->role == RAFT_LEADER && r->handed && r->pinned,
        .diverged = r->diverged,
        .dropped = r->dropped,
    };
}

uint64_t raft_term(const struct raft *r)
{
    return r->term;
}

uint64_t raft_held_bytes(const struct raft *r)
{
    return r->log.tail != NULL ? r->log.tail->unapplied_bytes : 0;
}

uint64_t raft_leader(const struct raft *r)
{
    return r->leader;
}

const struct raft_config *raft_config(const struct raft *r)
{
    return r->config;
}

uint64_t raft_heard_us(const struct raft *r)
{
    /* A pulse brings no commit index, so it says nothing about entries that wait for one. */
    bool pulsed = raft_follower_bound(r) && r->commit == r->log.last_index;
    return pulsed && r->bond->heard_us > r->heard_us ? r->bond->heard_us : r->heard_us;
}

void raft_message_waited(struct raft *r, uint64_t step_us, uint32_t waited_ms)
{
    if (r->heard_us >= step_us)
        r->waited_ms = waited_ms < WAITED_MS_MAX ? waited_ms : WAITED_MS_MAX;
}

uint64_t raft_fresh_us(const struct raft *r)
{
    if (PLANTED(busy_keeps_fresh) && r->fresh)
        return raft_excused_us(r, r->leader, raft_heard_us(r));
    if (r->fresh) {
        uint64_t heard_us = raft_heard_us(r);
        uint32_t waited_ms = heard_us > r->heard_us ? r->bond->waited_ms : r->waited_ms;
        if (waited_ms < WAITED_MS_MAX) /* otherwise the message's age is not known */
            return heard_us - raft_ms(waited_ms);
    }
    return r->started && r->role != RAFT_LEADER && !r->doubts ? r->fresh_us : 0;
}

int raft_progress(const struct raft *r, uint64_t id, uint64_t *ret_match, uint64_t *ret_heard_us)
{
    if (r->role != RAFT_LEADER)
        return ST_CLOSED;
    if (id == r->id) {
        *ret_match = r->durable;
        *ret_heard_us = r->now_us;
        for (unsigned i = 0; i < r->peer_count; i++) /* an idle leader's last step is long ago */
            if (raft_peer_heard_us(&r->peers[i]) > *ret_heard_us)
                *ret_heard_us = raft_peer_heard_us(&r->peers[i]);
        return ST_OK;
    }
    const struct raft_peer *p = raft_peer_find(r, id);
    if (p == NULL)
        return ST_NOTFOUND;
    *ret_match = p->match;
    *ret_heard_us = raft_peer_heard_us(p);
    return ST_OK;
}

uint64_t raft_term_at(const struct raft *r, uint64_t index)
{
    return raft_log_term(r, index);
}

static uint64_t leader_bytes(const struct raft *r)
{
    uint64_t bytes = r->peer_count * sizeof(*r->peers);
    if (r->reads != NULL)
        bytes += sizeof(*r->reads) + r->reads->cap * sizeof(r->reads->list[0]);
    if (r->transfer != NULL)
        bytes += sizeof(*r->transfer);
    for (unsigned i = 0; i < r->peer_count; i++) {
        const struct raft_peer *p = &r->peers[i];
        if (p->state == PEER_SNAPSHOT)
            bytes += sizeof(*p->sending);
        else if (p->inflights != NULL)
            bytes += sizeof(*p->inflights) + p->inflights->cap * sizeof(struct raft_inflight);
    }
    return bytes;
}

uint64_t raft_bytes(const struct raft *r)
{
    const struct raft_tail *tail = r->log.tail;
    uint64_t bytes = sizeof(*r) + raft_config_bytes(r->config);
    if (tail != NULL)
        bytes += sizeof(*tail) + tail->cap * sizeof(tail->rows[0]) + tail->bytes;
    bytes += r->unsynced_cap * sizeof(*r->unsynced) + r->held_cap * sizeof(*r->held);
    bytes += r->past_cap * sizeof(*r->past);
    for (unsigned i = 0; i < r->past_count; i++)
        bytes += raft_config_bytes(r->past[i].config);
    return bytes + (r->role == RAFT_LEADER ? leader_bytes(r) : 0);
}
