/* Linearizable reads (6.4). A read may be served at the commit index of its arrival once (a) an
 * entry of the leader's own term is committed, before that it does not know what is, and (b) a
 * majority answered a round of heartbeats begun after the read arrived. One round serves all that
 * wait; those that come while one is out share the next.
 *
 * Leases (6.4.1): an answer to a round is a promise to grant no vote for some time after the round
 * arrived. That time is election_ms, unless the answer is a HEARTBEAT_PROMISE, which names a longer
 * one. A lease lasts while the promises of a majority do, each counted from when its round was
 * *begun*; the number of a round is the time of that. The leader's own limits play no part, so
 * replicas may change theirs in any order. A follower keeps a promise when its limits are lowered.
 * It stores the length before it first promises it, and so keeps it over a restart, too. Only
 * answers to heartbeats carry a longer promise, so steady appends keep leases at election_ms.
 *
 * The clocks' rates differ by at most clock_drift_percent, so the leader counts that much less. It
 * has no lease
 * - when it does not vote in the configuration in force: the others may be few enough to begin
 *   without waiting;
 * - from the begin of a transfer on, and when TIMEOUT_NOW was sent, to the end of the term: the
 *   message may be late, and votes for a transfer do not wait. */
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/planted.h"
#include "raft/raft_private.h"

static bool leased_at(const struct raft *r, uint64_t now_us)
{
    if (r->role != RAFT_LEADER || !r->limits->leases || !raft_term_committed(r) ||
        r->transfer != NULL || (r->transfer_asked && !PLANTED(lease_after_transfer)) ||
        !raft_config_votes(r->config, r->id))
        return false;
    if (raft_quorum_alone(r))
        return true;
    return now_us < raft_quorum(r, QUORUM_LEASE);
}

uint64_t raft_lease_us(const struct raft_limits *limits, uint32_t promise_ms)
{
    uint64_t promise_us = raft_ms(promise_ms != 0 ? promise_ms : limits->election_ms);
    return promise_us / 100 * (100 - limits->clock_drift_percent);
}

static uint64_t lease_us(const struct raft *r, uint32_t promise_ms)
{
    return promise_ms != 0 ? raft_lease_us(r->limits, promise_ms) : 0;
}

void raft_peer_answered(const struct raft *r, struct raft_peer *p, uint64_t round,
                        uint16_t promise_ms)
{
    uint64_t before_us = p->round + raft_ms(p->lease_ms), end_us = round + lease_us(r, promise_ms);
    if (before_us > end_us)
        end_us = before_us;
    if (round > p->round)
        p->round = round;
    p->lease_ms = (uint16_t)((end_us - p->round) / 1000); /* rounded down */
}

uint64_t raft_peer_lease_us(const struct raft *r, const struct raft_peer *p)
{
    uint64_t least_us = lease_us(r, r->limits->election_ms), long_us = raft_ms(p->lease_ms);
    if (PLANTED(lease_too_long))
        least_us *= 3;
    if (PLANTED(lease_by_own_timeout))
        long_us = lease_us(r, r->limits->promise_ms);
    uint64_t end_us = p->round == 0 ? 0 : p->round + (long_us > least_us ? long_us : least_us);
    if (PLANTED(busy_extends_lease) && p->round != 0)
        end_us = raft_excused_us(r, p->id, p->round) + least_us;
    uint64_t pulsed_us = p->bound ? p->bond->lease_us : p->offered ? 0 : p->pulsed_us;
    return pulsed_us > end_us ? pulsed_us : end_us;
}

void raft_promise_answer(struct raft *r, const struct raft_message *heartbeat)
{
    uint16_t promise_ms = r->limits->promise_ms;
    uint64_t end_us = r->now_us + raft_ms(raft_promise_ms(r, promise_ms));
    /* The stored length shrinks only when no earlier promise outlasts this one. */
    bool last = end_us >= r->voting_from_us;
    if (promise_ms > r->promise_ms || (promise_ms < r->promise_ms && last)) {
        r->promise_ms = promise_ms;
        raft_state_changed(r); /* raft_send() holds the answer until this is durable */
    }
    if (last && promise_ms != 0) /* raft_in_touch() keeps the promise of election_ms */
        r->voting_from_us = end_us;
    struct raft_message answer = raft_message_to(r, heartbeat->from, MESSAGE_HEARTBEAT_RESULT);
    answer.heartbeat_result.round = heartbeat->heartbeat.round;
    if (promise_ms != 0) {
        answer.code = MESSAGE_HEARTBEAT_PROMISE;
        answer.heartbeat_promise =
            (struct message_heartbeat_promise){heartbeat->heartbeat.round, promise_ms};
    }
    raft_send(r, raft_node_of(r, heartbeat->from), &answer);
}

bool raft_leased(const struct raft *r)
{
    return leased_at(r, r->now_us);
}

bool raft_read_now(const struct raft *r, uint64_t now_us, uint64_t *ret_index)
{
    bool alone = r->role == RAFT_LEADER && raft_term_committed(r) && raft_quorum_alone(r);
    if (!alone && !leased_at(r, now_us))
        return false;
    *ret_index = r->commit;
    return true;
}

static void read_ready(struct raft *r, uint64_t id, uint64_t index)
{
    struct raft_action *action = raft_act(r, RAFT_ACTION_READ_READY);
    action->read.id = id;
    action->read.index = index;
}

static void reads_drop(struct raft *r, unsigned count) /* the first ones */
{
    struct raft_reads *reads = r->reads;
    reads->count -= count;
    if (reads->count == 0) {
        free(reads);
        r->reads = NULL;
    } else if (count != 0) {
        memmove(reads->list, reads->list + count, reads->count * sizeof(reads->list[0]));
    }
}

static void read_push(struct raft *r, const struct raft_read *read)
{
    struct raft_reads *reads = r->reads;
    if (reads == NULL || reads->count == reads->cap) {
        uint32_t count = reads ? reads->count : 0, cap = count ? count * 2 : 4;
        reads = r->reads = mem_realloc(reads, sizeof(*reads) + cap * sizeof(reads->list[0]));
        reads->count = count;
        reads->cap = cap;
    }
    reads->list[reads->count++] = *read;
}

int raft_on_read(struct raft *r, uint64_t id)
{
    if (r->role != RAFT_LEADER)
        return ST_CLOSED;
    bool alone = raft_quorum_alone(r);
    if (raft_term_committed(r) && (alone || raft_leased(r) || PLANTED(read_without_confirming))) {
        read_ready(r, id, r->commit);
        return ST_OK;
    }
    if (r->reads != NULL && r->reads->count >= r->limits->reads_max)
        return ST_LIMIT;
    struct raft_read read = {.id = id, .index = raft_term_committed(r) ? r->commit : 0};
    if (raft_quorum(r, QUORUM_ROUND) < r->round) {
        read.round = r->round + 1; /* the one that is out began before the read came */
        read_push(r, &read);
        return ST_OK;
    }
    raft_heartbeats(r);
    read.round = r->round;
    read_push(r, &read);
    return ST_OK;
}

void raft_reads_advance(struct raft *r)
{
    if (r->reads == NULL)
        return;
    uint64_t answered = raft_quorum(r, QUORUM_ROUND);
    if (raft_term_committed(r)) {
        unsigned ready = 0;
        for (; ready < r->reads->count && r->reads->list[ready].round <= answered; ready++) {
            const struct raft_read *read = &r->reads->list[ready];
            read_ready(r, read->id, read->index ? read->index : r->commit);
        }
        reads_drop(r, ready);
    }
    const struct raft_reads *left = r->reads;
    if (left != NULL && left->list[left->count - 1].round > r->round && answered >= r->round)
        raft_heartbeats(r);
}

void raft_reads_fail(struct raft *r)
{
    if (r->reads == NULL)
        return;
    for (unsigned i = 0; i < r->reads->count; i++)
        raft_act(r, RAFT_ACTION_READ_FAILED)->read.id = r->reads->list[i].id;
    reads_drop(r, r->reads->count);
}
