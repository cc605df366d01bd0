/* The leader's side of the log (3.5): appends ahead of their answers, within limits (10.2.1), and
 * rounds of heartbeats.
 *
 * A follower's place is found with one append at a time (PROBE); from then on appends are sent
 * ahead (REPLICATE) until one is refused. What is lost shows by a refusal of what came after it,
 * or, when nothing came, by an empty append that a heartbeat's answer calls forth. A follower whose
 * place is compacted away gets a snapshot. A follower that has lost acknowledged entries, because
 * it started from an older copy, is probed again as if nothing were known of it.
 *
 * These three states, the window of appends in flight and the rules for refusals are the design of
 * etcd's raft library. The dissertation leaves them open. */
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/planted.h"
#include "raft/raft_private.h"

#define INFLIGHTS_FIRST 4u

/* Whether this leader may have been replaced, and only excuses keep it from stepping down. It then
 * names no commit index, or a follower that is cut off with it would take itself for fresh. */
static bool in_doubt(const struct raft *r)
{
    uint64_t within_us = 2 * raft_ms(raft_leader_timeout_ms(r));
    bool all_answer = true;
    for (unsigned i = 0; i < r->peer_count; i++)
        all_answer &= r->now_us <= r->peers[i].round + within_us;
    if (likely(all_answer) || r->limits->excuses == NULL)
        return false;
    /* Answers may have waited for this shard. A lease counts from when they were asked for. */
    uint64_t lease_us = raft_quorum(r, QUORUM_LEASE);
    if (r->now_us <= lease_us || r->now_us - lease_us <= within_us)
        return false;
    return r->now_us > raft_quorum(r, QUORUM_HEARD) + within_us ||
           raft_excused_us(r, r->id, lease_us) > lease_us;
}

struct raft_peer *raft_peer_find(const struct raft *r, uint64_t id)
{
    for (unsigned i = 0; i < r->peer_count; i++)
        if (r->peers[i].id == id)
            return &r->peers[i];
    return NULL;
}

static uint32_t now_ms(const struct raft *r)
{
    return (uint32_t)(r->now_us / 1000);
}

static void peer_done(struct raft_peer *p)
{
    raft_peer_release(p);
    if (p->state == PEER_SNAPSHOT)
        raft_snapshot_end(p);
    else
        free(p->inflights);
    *p = (struct raft_peer){0};
}

void raft_peers_free(struct raft *r)
{
    for (unsigned i = 0; i < r->peer_count; i++)
        peer_done(&r->peers[i]);
    free(r->peers);
    r->peers = NULL;
    r->peer_count = 0;
}

void raft_peers_update(struct raft *r)
{
    unsigned count = 0;
    struct raft_peer *peers = mem_zalloc(sizeof(*peers) * (r->config->count + 1u));
    for (unsigned i = 0; i < r->config->count; i++) {
        const struct raft_member *member = &r->config->members[i];
        if (member->id == r->id)
            continue;
        struct raft_peer *old = raft_peer_find(r, member->id);
        struct raft_peer *p = &peers[count++];
        if (old != NULL) {
            *p = *old;
            *old = (struct raft_peer){0};
        } else {
            p->next = r->log.last_index + 1;
            p->heard_us = r->now_us;
            p->moved_ms = now_ms(r);
        }
        p->id = member->id;
    }
    raft_peers_free(r);
    if (count == 0) {
        free(peers);
        return;
    }
    r->peers = mem_realloc(peers, sizeof(*peers) * count);
    r->peer_count = count;
}

/* --- in flight --- */

static bool inflights_full(const struct raft *r, const struct raft_peer *p)
{
    const struct raft_inflights *f = p->inflights;
    return f != NULL && (f->count >= r->limits->appends_inflight_max ||
                         (f->count != 0 && f->bytes >= r->limits->inflight_bytes_max));
}

static void inflights_add(struct raft_peer *p, uint64_t last, uint64_t bytes)
{
    struct raft_inflights *f = p->inflights;
    if (f == NULL || f->count == f->cap) {
        uint32_t cap = f ? f->cap * 2 : INFLIGHTS_FIRST;
        struct raft_inflights *grown = mem_zalloc(sizeof(*f) + cap * sizeof(f->list[0]));
        grown->cap = cap;
        for (uint32_t i = 0; f != NULL && i < f->count; i++)
            grown->list[i] = f->list[(f->head + i) & (f->cap - 1)];
        if (f != NULL) {
            grown->count = f->count;
            grown->bytes = f->bytes;
        }
        free(f);
        p->inflights = f = grown;
    }
    f->list[(f->head + f->count++) & (f->cap - 1)] = (struct raft_inflight){last, bytes};
    f->bytes += bytes;
}

static void inflights_done(struct raft_peer *p, uint64_t match)
{
    struct raft_inflights *f = p->state != PEER_SNAPSHOT ? p->inflights : NULL;
    while (f != NULL && f->count != 0 && f->list[f->head].last <= match) {
        f->bytes -= f->list[f->head].bytes;
        f->head = (f->head + 1) & (f->cap - 1);
        f->count--;
    }
}

void raft_peer_probe(struct raft *r, struct raft_peer *p, uint64_t next)
{
    CHECK(next > p->match);
    if (p->state == PEER_SNAPSHOT)
        raft_snapshot_end(p);
    else
        free(p->inflights);
    p->inflights = NULL;
    p->state = PEER_PROBE;
    p->next = next;
    p->paused = false;
    p->loading = false;
}

void raft_peers_rest(struct raft *r)
{
    for (unsigned i = 0; i < r->peer_count; i++) {
        struct raft_peer *p = &r->peers[i];
        if (p->state == PEER_SNAPSHOT || p->inflights == NULL || p->inflights->count != 0)
            continue;
        free(p->inflights);
        p->inflights = NULL;
    }
}

/* --- sending --- */

/* A probe is repeated at each heartbeat, so it carries only entries that are cheap to send. */
static bool probe_is_empty(const struct raft *r, const struct raft_peer *p)
{
    const struct raft_tail_row *row = raft_log_row(r, p->next);
    return row == NULL || row->len > r->limits->append_bytes_max;
}

/* Followers at the same index share the encoded entries. */
static int entries_encode(struct raft *r, uint64_t prev, struct message_entries *ret_entries)
{
    const struct raft_action *last = r->out->count > 0 ? &r->out->list[r->out->count - 1] : NULL;
    if (last == NULL || last->type != RAFT_ACTION_SEND)
        return raft_log_encode(r, prev + 1, ret_entries);
    const struct raft_message *m = &last->send.message;
    if (m->code != MESSAGE_APPEND || m->append.prev_index != prev || m->append.entries.count == 0)
        return raft_log_encode(r, prev + 1, ret_entries);
    *ret_entries = m->append.entries;
    return ST_OK;
}

static bool append_send(struct raft *r, struct raft_peer *p, bool empty)
{
    uint64_t prev = p->next - 1;
    if (prev < r->log.base_index) {
        raft_snapshot_begin(r, p);
        return false;
    }
    struct raft_message m = raft_message_to(r, p->id, MESSAGE_APPEND);
    if (!empty && p->next <= r->log.last_index) {
        int st = entries_encode(r, prev, &m.append.entries);
        if (st != ST_OK) {
            p->loading = st == ST_AGAIN; /* else: the caller knows; tried again at a heartbeat */
            return false;
        }
    }
    m.append.prev_index = prev;
    m.append.prev_term = raft_log_term(r, prev);
    m.append.commit = in_doubt(r) ? 0 : r->commit;
    m.append.round = r->round;
    raft_send_now(r, raft_node_of(r, p->id),
                  &m); /* before they are durable here (10.2.1); the term is */
    if (p->state == PEER_PROBE) {
        p->paused = true;
    } else if (m.append.entries.count != 0) {
        p->next += m.append.entries.count;
        inflights_add(p, p->next - 1, m.append.entries.bytes.len);
    }
    return true;
}

static bool link_is_full(const struct raft *r, const struct raft_peer *p)
{
    const struct raft_links *links = r->limits->links;
    return links != NULL && links->is_full(links, raft_node_of(r, p->id));
}

static bool peer_ready(const struct raft *r, const struct raft_peer *p)
{
    if (p->loading)
        return false;
    if (p->state == PEER_PROBE)
        return !p->paused;
    return p->state == PEER_REPLICATE && p->next <= r->log.last_index && !inflights_full(r, p) &&
           !link_is_full(r, p);
}

void raft_replicate(struct raft *r, struct raft_peer *p)
{
    while (peer_ready(r, p) && append_send(r, p, p->state == PEER_PROBE && probe_is_empty(r, p)))
        ;
}

void raft_replicate_all(struct raft *r)
{
    for (unsigned i = 0; i < r->peer_count; i++)
        raft_replicate(r, &r->peers[i]);
}

void raft_on_loaded(struct raft *r)
{
    for (unsigned i = 0; i < r->peer_count; i++)
        r->peers[i].loading = false;
    raft_replicate_all(r);
}

/* All that lead on a node beat together, so that their heartbeats share frames and wake nobody in
 * between. */
uint64_t raft_next_beat_us(const struct raft *r)
{
    uint64_t every_us = raft_ms(r->limits->heartbeat_ms);
    return (r->now_us / every_us + 1) * every_us;
}

void raft_heartbeats(struct raft *r)
{
    r->round = r->now_us > r->round ? r->now_us : r->round + 1;
    r->heartbeat_us = raft_next_beat_us(r);
    bool doubts = in_doubt(r);
    for (unsigned i = 0; i < r->peer_count; i++) {
        struct raft_peer *p = &r->peers[i];
        struct raft_message m = raft_message_to(r, p->id, MESSAGE_HEARTBEAT);
        /* A heartbeat checks no logs: only what is known equal may be called committed. A lower
         * index would let the follower take itself for fresh. */
        m.heartbeat.commit = r->commit <= p->match && !doubts ? r->commit : 0;
        p->level &= !doubts; /* pulses would not make it fresh again */
        if (PLANTED(heartbeat_commit_uncapped))
            m.heartbeat.commit = r->commit;
        m.heartbeat.round = r->round;
        raft_send_now(r, raft_node_of(r, p->id), &m);
    }
}

/* Appends that go to all others are as good as heartbeats, when they are of a new round. */
static void round_renew(struct raft *r)
{
    if (r->now_us < r->round + raft_ms(r->limits->heartbeat_ms) / 8)
        return; /* reads that have no lease wait for the round that is out */
    for (unsigned i = 0; i < r->peer_count; i++)
        if (r->peers[i].state != PEER_REPLICATE || !peer_ready(r, &r->peers[i]))
            return;
    r->round = r->now_us;
}

/* All others have answered a round begun lately. Heartbeats always find the one before them too old
 * for that, even if it was late. */
static bool heard_by_all(const struct raft *r)
{
    for (unsigned i = 0; i < r->peer_count; i++)
        if (r->peers[i].round + raft_ms(r->limits->heartbeat_ms) * 3 / 4 <= r->now_us)
            return false;
    return true;
}

/* Twice the time-out, as followers wait at most: replicas that are busy answer late, and a leader
 * that gives up before anybody misses it costs an election for nothing. */
static bool heard_lately(const struct raft *r)
{
    uint64_t within_us = 2 * raft_ms(raft_leader_timeout_ms(r));
    return r->now_us - raft_quorum(r, QUORUM_HEARD) <= within_us ||
           r->now_us <= raft_quorum(r, QUORUM_EXCUSED) + within_us;
}

bool raft_answers_overdue(const struct raft *r, uint64_t now_us)
{
    uint64_t within_us = 2 * raft_ms(raft_leader_timeout_ms(r));
    return r->role == RAFT_LEADER && now_us > within_us &&
           now_us - within_us > raft_quorum(r, QUORUM_ANSWER_DUE);
}

bool raft_others_suffice(const struct raft *r, uint64_t since_us)
{
    CHECK(r->role == RAFT_LEADER);
    return raft_quorum(r, QUORUM_OTHERS_HEARD) > since_us;
}

void raft_leader_tick(struct raft *r)
{
    raft_transfer_tick(r);
    if (r->now_us >= r->heartbeat_us) {
        if (!heard_lately(r) && !(raft_change_back(r) && heard_lately(r))) {
            raft_follow(r, r->term, 0); /* check-quorum (6.2) */
            return;
        }
        if (heard_by_all(r))
            r->heartbeat_us = raft_next_beat_us(r);
        else
            raft_heartbeats(r);
        raft_reads_advance(r);
    }
    for (unsigned i = 0; i < r->peer_count; i++)
        if (r->peers[i].state == PEER_SNAPSHOT)
            raft_snapshot_tick(r, &r->peers[i]);
}

bool raft_has_room(const struct raft *r, uint64_t queued_bytes)
{
    return !raft_writes_full(r) && !raft_log_full(r) &&
           raft_unapplied_bytes(r) + queued_bytes < r->limits->uncommitted_bytes_max;
}

int raft_on_propose(struct raft *r, const struct slice *data, unsigned count)
{
    if (r->role != RAFT_LEADER)
        return ST_CLOSED;
    if (r->transfer != NULL)
        return ST_AGAIN; /* "stops accepting new client requests" (3.10) */
    if (!raft_config_votes(r->config, r->id))
        return ST_AGAIN; /* it goes when this is committed, and would not learn what becomes of it
                          */
    if (count == 0)
        return ST_INVALID;
    for (unsigned i = 0; i < count; i++)
        if (data[i].len > RAFT_ENTRY_BYTES_MAX)
            return ST_LIMIT;
    /* The last one may go beyond the limit: else a large one would wait for ever behind small ones
     * that always come first. */
    if (!raft_has_room(r, 0))
        return ST_LIMIT;

    uint64_t first = r->log.last_index + 1;
    for (unsigned i = 0; i < count; i++)
        raft_log_append(r, r->term, RAFT_COMMAND, data[i]);
    raft_act(r, RAFT_ACTION_PROPOSED)->index = first;
    raft_entries_persist(r, first);
    round_renew(r);
    raft_replicate_all(r);
    return ST_OK;
}

/* --- answers --- */

/* Whether the round began after `match` last rose. An answer that names it was then sent after all
 * acknowledgements that `match` rests on. */
static bool round_follows_match(const struct raft *r, const struct raft_peer *p, uint64_t round)
{
    return r->now_us / 1000 - round / 1000 < (uint32_t)(now_ms(r) - p->moved_ms);
}

static void refused(struct raft *r, struct raft_peer *p, const struct message_append_result *a)
{
    bool lost = a->prev_index <= p->match;
    if (lost &&
        (p->match == 0 || !round_follows_match(r, p, a->round) || PLANTED(older_copy_ignored)))
        return; /* late: more than that is known to be there */
    if (lost) {
        p->match = 0;
        p->level = false;
    }
    if (!lost && p->state == PEER_REPLICATE) {
        /* A follower with a nearly full disk drops a long append, refuses the short ones behind it,
         * and accepts an empty probe. So without progress, the next probe waits for a heartbeat. */
        raft_peer_probe(r, p, p->match + 1);
        p->paused = p->resent;
        p->resent = true;
    } else if (lost || (p->state == PEER_PROBE && a->prev_index == p->next - 1)) {
        /* Whole terms are skipped (3.5): below the follower's hint, and where our term is not
         * above its term there. */
        uint64_t meet = a->index;
        if (meet > r->log.base_index)
            meet =
                raft_log_find(r, meet < r->log.last_index ? meet : r->log.last_index, a->hint_term);
        uint64_t next = meet + 1 < a->prev_index ? meet + 1 : a->prev_index;
        raft_peer_probe(r, p, next > p->match ? next : p->match + 1);
    }
    raft_replicate(r, p);
}

void raft_peer_accepted(struct raft *r, struct raft_peer *p, uint64_t index)
{
    uint64_t id = p->id;
    bool moved = index > p->match;
    if (moved) {
        p->match = index;
        p->moved_ms = now_ms(r);
        p->resent = false;
        inflights_done(p, index);
        if (p->next <= index)
            p->next = index + 1;
    }
    if (p->state == PEER_SNAPSHOT && p->match >= r->log.base_index)
        raft_peer_probe(r, p, p->match + 1);
    if (p->state == PEER_PROBE && index == p->match) {
        raft_peer_probe(r, p, p->match + 1);
        p->state = PEER_REPLICATE;
    }
    if (moved)
        raft_commit_advance(r);
    if (r->role != RAFT_LEADER)
        return; /* it committed its own removal */
    p = raft_peer_find(r, id);
    if (p == NULL)
        return; /* its removal was appended */
    raft_transfer_advance(r);
    raft_replicate(r, p);
}

bool raft_answer_check(struct raft *r, const struct raft_message *m, uint64_t round,
                       struct raft_peer **ret_peer)
{
    *ret_peer = NULL;
    if (!raft_config_find(r->config, m->from))
        return false;
    if (m->term > r->term) {
        raft_follow(r, m->term, 0); /* "steps down" (3.3) */
        return true;
    }
    if (m->term < r->term || r->role != RAFT_LEADER)
        return true;
    struct raft_peer *p = raft_peer_find(r, m->from);
    if (round > r->round)
        return false;
    p->heard_us = r->now_us;
    raft_peer_answered(r, p, round, 0);
    *ret_peer = p;
    return true;
}

bool raft_recv_append_result(struct raft *r, const struct raft_message *m)
{
    const struct message_append_result *a = &m->append_result;
    if (a->accepted > 1 || a->index > RAFT_INDEX_MAX || a->prev_index > RAFT_INDEX_MAX)
        return false;
    struct raft_peer *p;
    if (!raft_answer_check(r, m, a->round, &p))
        return false;
    if (p == NULL)
        return true;
    bool possible = a->accepted ? a->index <= r->log.last_index : a->index <= a->prev_index;
    if (possible && a->accepted)
        raft_peer_accepted(r, p, a->index);
    else if (possible)
        refused(r, p, a);
    if (r->role == RAFT_LEADER)
        raft_reads_advance(r);
    return possible;
}

bool raft_recv_heartbeat_result(struct raft *r, const struct raft_message *m)
{
    struct raft_peer *p;
    bool promises = m->code == MESSAGE_HEARTBEAT_PROMISE;
    uint64_t round = promises ? m->heartbeat_promise.round : m->heartbeat_result.round;
    if (!raft_answer_check(r, m, round, &p))
        return false;
    if (p == NULL)
        return true;
    if (promises)
        raft_peer_answered(r, p, round, m->heartbeat_promise.promise_ms);
    bool stuck = now_ms(r) - p->moved_ms >= 2 * r->limits->heartbeat_ms;
    if (stuck)
        p->loading = false; /* asking the reader twice does no harm */
    if (p->state == PEER_PROBE) {
        p->paused = false;
    } else if (p->state == PEER_REPLICATE && p->match + 1 < p->next && stuck) {
        p->moved_ms = now_ms(r);
        append_send(r, p, true); /* the last append may be lost: where does it stand? */
    }
    raft_replicate(r, p);
    raft_reads_advance(r);
    return true;
}
