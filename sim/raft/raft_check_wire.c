/* The checkers that listen to what replicas say to each other: what was sent can't be unsaid, so a
 * vote or a term that was not durable shows here when the replica comes back without it. */
#include "base/hash.h"
#include "base/mem.h"
#include "base/status.h"
#include "sim/raft/raft_check_private.h"
#include "wire/frame.h"

/* The term of a message that is a promise: that of a pre-vote is none (9.6). */
static void check_term(struct raft_check *c, struct check_replica *r, uint64_t term)
{
    if (term < r->term) {
        world_fail(c->world, "term_backwards",
                   "group %" PRIu32 " replica %016" PRIx64 " speaks in term %" PRIu64
                   " after term %" PRIu64,
                   r->group, r->id, term, r->term);
        return;
    }
    if (term > r->term) {
        r->term = term;
        r->vote = 0;
    }
}

static void check_vote(struct raft_check *c, struct check_replica *r, uint64_t candidate)
{
    if (r->vote != 0 && r->vote != candidate)
        world_fail(c->world, "double_vote",
                   "group %" PRIu32 " replica %016" PRIx64 " votes in term %" PRIu64
                   " for %016" PRIx64 " and for %016" PRIx64,
                   r->group, r->id, r->term, r->vote, candidate);
    r->vote = candidate;
}

static void check_matching(struct raft_check *c, const struct raft_message *m, uint64_t prev_term,
                           const struct raft_entry *e)
{
    struct check_slot *slot = check_slot(c, m->group, e->index);
    if (slot == NULL)
        return;
    uint64_t hash = hash_bytes(e->type, e->data.data, e->data.len);
    struct check_entry *seen = slot->seen;
    while (seen != NULL && seen->term != e->term)
        seen = seen->next;
    if (seen == NULL) {
        seen = mem_alloc(sizeof(*seen));
        *seen = (struct check_entry){
            .next = slot->seen, .term = e->term, .prev_term = prev_term, .hash = hash};
        slot->seen = seen;
    } else if (seen->hash != hash || seen->prev_term != prev_term) {
        world_fail(c->world, "log_matching",
                   "group %" PRIu32 " index %" PRIu64 " term %" PRIu64 ": %016" PRIx64
                   " sends another %s than was sent before",
                   m->group, e->index, e->term, m->from,
                   seen->hash != hash ? "entry" : "predecessor");
    }
}

static void check_append(struct raft_check *c, const struct raft_message *m)
{
    struct message_entries entries = m->append.entries;
    uint64_t index = m->append.prev_index, term = m->append.prev_term;
    struct raft_entry entry;
    while (message_entries_next(&entries, index + 1, &entry) == 0) {
        check_matching(c, m, term, &entry);
        index = entry.index;
        term = entry.term;
    }
}

static void note_said(struct raft_check_said *said, const struct raft_message *m, bool pre)
{
    uint8_t bit = (uint8_t)(1u << m->group);
    bool asks = m->code == MESSAGE_VOTE_REQUEST;
    if (asks && !pre)
        said->asks |= bit;
    if (!pre && (asks || (m->code == MESSAGE_VOTE && m->vote.granted)))
        said->votes |= bit;
    if (m->code == MESSAGE_TIMEOUT_NOW)
        said->timeouts |= bit;
}

static void check_message(struct raft_check *c, const struct raft_message *m,
                          struct raft_check_said *said)
{
    if (m->code == MESSAGE_PULSE) {
        check_pulse_sent(c, m);
        return;
    }
    if (m->group >= c->plan->groups)
        return;
    bool pre = (m->code == MESSAGE_VOTE_REQUEST && m->vote_request.flags & VOTE_PRE) ||
               (m->code == MESSAGE_VOTE && m->vote.flags & VOTE_PRE);
    note_said(said, m, pre);
    if (pre)
        return;
    struct check_replica *r = check_replica(c, m->group, m->from);
    check_term(c, r, m->term);
    switch (m->code) {
    case MESSAGE_VOTE_REQUEST:
        check_vote(c, r, m->from);
        check_promises_kept(c, r, m->term, m->vote_request.flags, world_now_us(c->world));
        break;
    case MESSAGE_VOTE:
        if (m->vote.granted) {
            check_vote(c, r, m->to);
            check_vote_given(c, r, m);
        }
        break;
    case MESSAGE_APPEND:
        check_leader(c, m->group, m->term, m->from);
        check_append(c, m);
        break;
    case MESSAGE_HEARTBEAT:
    case MESSAGE_SNAPSHOT:
    case MESSAGE_TIMEOUT_NOW:
        check_leader(c, m->group, m->term, m->from);
        break;
    case MESSAGE_APPEND_RESULT:
        check_round_answered(r, m->term, m->append_result.round);
        if (m->append_result.accepted)
            check_log_acked(r, m->term, m->append_result.index);
        break;
    case MESSAGE_HEARTBEAT_RESULT:
        check_round_answered(r, m->term, m->heartbeat_result.round);
        break;
    case MESSAGE_HEARTBEAT_PROMISE:
        check_promise_given(r, m);
        break;
    case MESSAGE_BOUND:
        r->bound_epoch = m->bound.from_epoch;
        r->bound_term = m->term;
        break;
    case MESSAGE_SNAPSHOT_RESULT:
        if (m->snapshot_result.state == SNAPSHOT_INSTALLED)
            check_log_acked(r, m->term, m->snapshot_result.index);
        break;
    default:
        break;
    }
}

void raft_check_sent(struct raft_check *c, unsigned node, uint64_t to, struct slice bytes,
                     struct raft_check_said *ret_said)
{
    *ret_said = (struct raft_check_said){0};
    struct frame frame;
    struct raft_message message;
    if (frame_parse(bytes, RAFT_PLAN_CLUSTER, to, NULL, &frame) < 0) {
        world_fail(c->world, "malformed", "node %u sends a frame that can't be read", node);
        return;
    }
    int st;
    while ((st = frame_next(&frame, NULL, &message)) == 0)
        check_message(c, &message, ret_said);
    if (st != ST_NOTFOUND)
        world_fail(c->world, "malformed", "node %u sends a message that can't be read", node);
}
