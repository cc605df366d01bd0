/* Terms, votes and leadership (3.4), with
 *
 * - pre-vote (9.6): who can't win does not raise the term, so a replica that was cut off does no
 *   harm when it comes back;
 * - stickiness (4.2.3, 6.4.1): who heard from a leader within the election timeout, or is one,
 *   disregards requests for votes. Leases rest on that, so it also holds for one timeout after a
 *   start, when it is not known any more who was heard. A transfer's requests are exempt: that
 *   leader has given up its lease, and takes none any more in its term (transfer.c);
 * - check-quorum (6.2): a leader that a majority has not answered for two timeouts steps down;
 * - excuses (struct raft_excuses): timeouts count from when a replica was last known to be busy.
 *
 * leader_timeout_ms protects a leader that may only be slow. A replica that knows no leader has
 * nothing to protect: it waits election_ms, doubled for each of its campaigns, so that votes also
 * arrive over long round trips. It never votes or stands before its promises end (read.c).
 *
 * A follower whose link to its leader is down stands as soon as its timeout and its promises end,
 * in an order of ranks and without the random delay. A reset connection proves no death: the leader
 * may still read by its lease. So nothing else changes, and retries are random again.
 *
 * A candidate's requests leave when its own vote is durable, and its own vote counts then. */
#include <stdlib.h>

#include "base/buffer.h"
#include "base/planted.h"
#include "base/prng.h"
#include "raft/raft_private.h"

#define CAMPAIGNS_MAX 16 /* doublings of the backoff */

/* A vote takes two syncs, the candidate's and then the voter's, and each may have to wait for
 * another that is under way. */
#define VOTE_SYNCS        4
#define VOTE_TOOK_MS      32
#define ELECTION_SLOW_MAX 5000 /* ms, however slow the disk is */

/* Fractions of the timeout: 10 and 50 ms by default. */
#define UNLINKED_MARGIN_PARTS 30 /* the other voters may have heard the leader a little later */
#define UNLINKED_RANK_PARTS   6  /* one rank's time to win, before the next one stands */

static uint64_t patience_ms(const struct raft *r)
{
    uint64_t most_ms = raft_leader_timeout_ms(r);
    uint64_t backoff_ms = (uint64_t)r->limits->election_ms << r->campaigns;
    return r->leader != 0 || backoff_ms > most_ms ? most_ms : backoff_ms;
}

/* A disk that takes about as long as the timeout would have each candidature given up before it can
 * be won, for ever: so the timeout follows what the own vote of the last one took. */
static uint64_t timeout_ms(const struct raft *r)
{
    uint64_t slow_ms = (uint64_t)VOTE_SYNCS * VOTE_TOOK_MS * r->vote_took;
    if (slow_ms > ELECTION_SLOW_MAX)
        slow_ms = ELECTION_SLOW_MAX;
    return slow_ms > patience_ms(r) ? slow_ms : patience_ms(r);
}

void raft_election_reset(struct raft *r)
{
    raft_election_reset_at(r, r->now_us);
}

/* Standing is a vote for itself, so it also waits for the replica's promises. */
static uint64_t earliest_us(const struct raft *r, uint64_t since_us)
{
    uint64_t from_us = since_us + raft_ms(timeout_ms(r));
    return from_us > r->voting_from_us ? from_us : r->voting_from_us;
}

void raft_election_reset_at(struct raft *r, uint64_t since_us)
{
    struct prng p = prng_make(r->random);
    r->random = prng_u64(&p);
    uint64_t delay_us = prng_below(&p, raft_ms(timeout_ms(r)) + 1); /* randomized (3.4) */
    r->election_us = earliest_us(r, since_us) + delay_us;
}

/* This voter's place among the leader's successors, from 0. The order rotates by group, so that the
 * survivors share a dead node's groups. */
static unsigned rank(const struct raft *r)
{
    unsigned before = 0, count = 1;
    for (unsigned i = 0; i < r->config->count; i++) {
        uint64_t id = r->config->members[i].id;
        bool rival = id != r->id && id != r->leader && raft_config_votes(r->config, id);
        count += rival;
        before += rival && id < r->id;
    }
    return (before + r->group) % count;
}

void raft_on_unlinked(struct raft *r)
{
    if (r->role != RAFT_FOLLOWER || r->leader == 0 || !raft_config_votes(r->config, r->id))
        return;
    uint64_t timeout_us = raft_ms(timeout_ms(r));
    uint64_t from_us = earliest_us(r, raft_excused_us(r, r->leader, r->heard_us));
    if (PLANTED(unlinked_stands_early))
        from_us = r->now_us;
    if (PLANTED(unlinked_votes_early))
        r->heard_us = r->voting_from_us = 0;
    r->election_us =
        from_us + timeout_us / UNLINKED_MARGIN_PARTS + rank(r) * (timeout_us / UNLINKED_RANK_PARTS);
}

bool raft_in_touch(const struct raft *r)
{
    if (r->role == RAFT_LEADER)
        return true;
    bool follows = r->leader != 0 && !raft_quorum_alone(r);
    uint64_t within_us = raft_ms(follows ? raft_leader_timeout_ms(r) : r->limits->election_ms);
    return r->heard_us != 0 && r->now_us - r->heard_us < within_us;
}

uint64_t raft_excused_us(const struct raft *r, uint64_t id, uint64_t heard_us)
{
    const struct raft_excuses *excuses = r->limits->excuses;
    uint64_t node = id == r->id ? 0 : raft_node_of(r, id);
    if (excuses == NULL || (node == 0 && id != r->id))
        return heard_us;
    uint64_t busy_us = excuses->busy_us(excuses, node, r->group, heard_us);
    return busy_us > heard_us ? busy_us : heard_us;
}

/* Whether the leader has been busy since its last message, and within its timeout. */
static bool leader_excused(const struct raft *r)
{
    if (r->role != RAFT_FOLLOWER || r->leader == 0 || PLANTED(busy_leader_unexcused))
        return false;
    uint64_t busy_us = raft_excused_us(r, r->leader, r->heard_us);
    return busy_us > r->heard_us && r->now_us < busy_us + raft_ms(raft_leader_timeout_ms(r));
}

/* Who has no vote in the configuration in force may still be needed to commit it (4.2.2): he may
 * be the only one who has what the others lack. He stands, and does not count his own vote. */
static bool needed(const struct raft *r)
{
    if (raft_config_votes(r->config, r->id))
        return true;
    uint64_t from = r->config_index; /* of the configuration looked at last */
    for (unsigned i = r->past_count; i-- > 0 && from > r->commit;) {
        const struct raft_member *m = raft_config_find(r->past[i].config, r->id);
        if (m != NULL && m->role != RAFT_LEARNER)
            return true;
        from = r->past[i].index;
    }
    return false;
}

bool raft_stands(const struct raft *r)
{
    uint8_t bar = r->group == r->limits->own_bar_group ? r->limits->own_bar : r->limits->bar;
    /* A follower that catches up may pass through a configuration in which it was alone. */
    bool alone_barred = bar == RAFT_BAR_SOLE_VOTERS || r->leader_commit > r->log.last_index;
    bool may = bar != RAFT_BAR_ALL && !(alone_barred && raft_quorum_alone(r));
    return may && !r->installing && !r->abstains && !raft_log_full(r) && needed(r);
}

static void term_forget(struct raft *r) /* what belonged to the term before */
{
    free(r->held);
    r->held = NULL;
    r->held_count = r->held_cap = 0;
    r->matched = 0;
    r->snapshot_index = 0;
    r->leader_round = 0;
    r->ack_owed = r->diverged = false;
}

static void leadership_end(struct raft *r)
{
    raft_reads_fail(r);
    raft_peers_free(r);
    free(r->transfer);
    r->bond = NULL;
    r->matched = r->leader_round = r->snapshot_index = r->fresh_us = 0;
    r->leader = 0;
    raft_election_reset(r);
}

void raft_follow(struct raft *r, uint64_t term, uint64_t leader)
{
    CHECK(term >= r->term);
    if (r->role == RAFT_LEADER)
        leadership_end(r);
    if (term > r->term) {
        r->term = term;
        r->vote = 0;
        raft_state_changed(r);
        term_forget(r);
        r->role_dirty = true;
    }
    if (r->role != RAFT_FOLLOWER || r->leader != leader)
        r->role_dirty = true;
    r->role = RAFT_FOLLOWER;
    r->leader = leader;
}

static void votes_ask(struct raft *r, uint64_t term, uint8_t flags)
{
    for (unsigned i = 0; i < r->config->count; i++) {
        const struct raft_member *member = &r->config->members[i];
        if (member->id == r->id || !(member->role & (RAFT_VOTER | RAFT_VOTER_OLD)))
            continue;
        struct raft_message m = raft_message_to(r, member->id, MESSAGE_VOTE_REQUEST);
        m.term = term;
        m.vote_request.flags = flags;
        m.vote_request.last_index = r->log.last_index;
        m.vote_request.last_term = r->log.last_term;
        if (flags & VOTE_PRE)
            raft_send_now(r, member->node, &m);
        else
            raft_send(r, member->node, &m);
    }
}

static void vote_add(struct raft *r, uint64_t id)
{
    for (unsigned i = 0; i < r->config->count; i++)
        if (r->config->members[i].id == id)
            r->votes |= (uint16_t)(1u << i);
}

static void stand(struct raft *r, enum raft_role role)
{
    r->role = role;
    r->leader = 0;
    r->votes = 0;
    r->role_dirty = true;
    raft_election_reset(r);
}

static void precampaign(struct raft *r)
{
    stand(r, RAFT_PRECANDIDATE);
    vote_add(r, r->id);
    votes_ask(r, r->term + 1, VOTE_PRE);
}

void raft_campaign(struct raft *r, bool transfer)
{
    r->vote_began_ms = (uint16_t)(r->now_us / 1000);
    r->handed = transfer;
    r->campaigns += r->campaigns < CAMPAIGNS_MAX;
    r->term += 1 + (transfer ? 0 : raft_doubt_skipped_terms(r));
    r->vote = r->id;
    raft_state_changed(r);
    term_forget(r);
    stand(r, RAFT_CANDIDATE);
    votes_ask(r, r->term, transfer ? VOTE_TRANSFER : 0);
    raft_state_flush(r);
}

/* An entry of the own term: only such can be committed by counting (3.6.2), and only then is it
 * known what is (6.4). The first of a log is the configuration that the group was born with: who is
 * added later learns it from there, and so knows the one in force at each index. */
static void term_begin(struct raft *r)
{
    BUFFER_AUTO struct buffer bytes = {0};
    bool born = r->log.last_index == 0;
    if (born)
        raft_config_encode(&bytes, r->config);
    r->term_start = r->log.last_index + 1;
    raft_log_append(r, r->term, born ? RAFT_CONFIG : RAFT_NOOP, buffer_slice(&bytes));
    raft_entries_persist(r, r->term_start);
}

static void lead(struct raft *r)
{
    CHECK(r->bond == NULL);
    if (r->doubts)
        raft_doubt_end(r);
    r->role = RAFT_LEADER;
    r->leader = r->id;
    r->vote_took = r->campaigns = 0;
    r->role_dirty = true;
    r->heartbeat_us = raft_next_beat_us(r);
    r->round = r->now_us != 0 ? r->now_us : 1; /* those of another term are not counted (3.3) */
    r->peers = NULL;
    r->reads = NULL;
    r->transfer = NULL;
    r->transfer_asked = false;
    raft_peers_update(r);
    term_begin(r);
    raft_replicate_all(r);
}

static bool vote_durable(const struct raft *r)
{
    return !r->state_dirty && r->state_seq <= r->persisted_seq;
}

/* The own vote is durable, so the requests leave: the time for answers begins now. */
void raft_vote_persisted(struct raft *r)
{
    uint16_t took_ms = (uint16_t)((uint16_t)(r->now_us / 1000) - r->vote_began_ms);
    uint16_t took = (uint16_t)(took_ms / VOTE_TOOK_MS);
    r->vote_took = took < UINT8_MAX ? (uint8_t)took : UINT8_MAX;
    raft_election_reset(r);
}

void raft_votes_count(struct raft *r)
{
    if (r->role == RAFT_CANDIDATE && vote_durable(r))
        vote_add(r, r->id);
    if (!raft_quorum_votes(r))
        return;
    if (r->role == RAFT_PRECANDIDATE && (!r->doubts || !raft_doubt_delays_campaign(r)))
        raft_campaign(r, false);
    else if (r->role == RAFT_CANDIDATE)
        lead(r);
}

void raft_election_tick(struct raft *r)
{
    if (!raft_stands(r))
        return;
    if (!raft_quorum_alone(r)) {
        if (r->now_us < r->election_us)
            return;
        if (r->role == RAFT_CANDIDATE && !vote_durable(r))
            raft_election_reset(r); /* nobody was asked yet */
        else if (leader_excused(r))
            raft_election_reset_at(r, raft_excused_us(r, r->leader, r->heard_us));
        else
            precampaign(r);
    } else if (r->role == RAFT_FOLLOWER && !raft_in_touch(r)) {
        /* Nobody to ask, and nobody has a lease: whoever made this configuration dropped his with
         * it (read.c). But while he is there he is left to commit it, and to learn what became of
         * all before it, which clients wait for; then he hands on. */
        raft_campaign(r, false);
    }
}

static bool vote_request_possible(const struct raft_message *m)
{
    const struct message_vote_request *v = &m->vote_request;
    return (v->flags == 0 || v->flags == VOTE_PRE || v->flags == VOTE_TRANSFER) &&
           (v->last_index == 0) == (v->last_term == 0) && v->last_index <= RAFT_INDEX_MAX &&
           v->last_term < m->term;
}

static void vote_answer(struct raft *r, const struct raft_message *request, bool granted)
{
    struct raft_message m = raft_message_to(r, request->from, MESSAGE_VOTE);
    m.vote.flags = request->vote_request.flags;
    m.vote.granted = granted;
    uint64_t node = raft_node_of(r, request->from);
    if (!(request->vote_request.flags & VOTE_PRE)) {
        raft_send(r, node, &m); /* after the vote is durable (3.8) */
        return;
    }
    if (granted)
        m.term = request->term; /* what was granted is a vote in that term */
    raft_send_now(r, node, &m);
}

/* A leader that asks for votes in a later term has restarted or stepped down. Waiting the long
 * timeout for it, or excusing it, would protect nothing. */
static void leader_resigned(struct raft *r, const struct raft_message *request)
{
    if (request->from != r->leader || request->term <= r->term ||
        (r->limits->leader_timeout_ms == 0 && !leader_excused(r)))
        return;
    raft_follow(r, r->term, 0);
    raft_election_reset(r);
}

bool raft_recv_vote_request(struct raft *r, const struct raft_message *m)
{
    const struct message_vote_request *v = &m->vote_request;
    if (!vote_request_possible(m))
        return false;
    leader_resigned(r, m);
    bool in_touch = raft_in_touch(r) && !(PLANTED(vote_despite_leader) && r->role != RAFT_LEADER);
    if (!(v->flags & VOTE_TRANSFER) && (in_touch || r->now_us < r->voting_from_us))
        return true; /* disregarded, whatever its term (4.2.3, 6.4.1) */
    if ((v->flags & VOTE_PRE) && leader_excused(r))
        return true;

    /* "at least as up-to-date" (3.6.1) */
    bool current = v->last_term > r->log.last_term ||
                   (v->last_term == r->log.last_term && v->last_index >= r->log.last_index);
    if (r->doubts && current && !(v->flags & VOTE_TRANSFER) && raft_doubt_withholds(r, m))
        return true;
    if (v->flags & VOTE_PRE) {
        vote_answer(r, m, current && m->term > r->term); /* neither term nor vote change (9.6) */
        return true;
    }
    if (m->term > r->term)
        raft_follow(r, m->term, 0);
    bool free_to = r->vote == m->from || (r->vote == 0 && r->leader == 0);
    if (PLANTED(vote_twice_after_transfer) && (v->flags & VOTE_TRANSFER))
        free_to = true;
    if (PLANTED(vote_for_short_log))
        current = true;
    bool granted = m->term == r->term && current && free_to;
    if (granted && r->vote != m->from) {
        r->vote = m->from;
        raft_state_changed(r);
    }
    if (granted)
        raft_election_reset(r);
    vote_answer(r, m, granted);
    return true;
}

bool raft_recv_vote(struct raft *r, const struct raft_message *m)
{
    const struct message_vote *v = &m->vote;
    if (v->granted > 1 || (v->flags != 0 && v->flags != VOTE_PRE && v->flags != VOTE_TRANSFER))
        return false;
    bool pre = v->flags & VOTE_PRE;
    if (r->doubts && pre && v->granted)
        raft_doubt_granted(r, m->from);
    if (!raft_config_votes(r->config, m->from))
        return r->doubts; /* a rival that its configuration lacks */
    if (pre && v->granted) {
        if (r->role == RAFT_PRECANDIDATE && m->term == r->term + 1) {
            vote_add(r, m->from);
            raft_votes_count(r);
        }
        return true;
    }
    if (m->term > r->term) {
        raft_follow(r, m->term, 0);
    } else if (!pre && v->granted && m->term == r->term && r->role == RAFT_CANDIDATE) {
        vote_add(r, m->from);
        raft_votes_count(r);
    }
    return true;
}
