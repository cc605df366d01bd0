/* Bonds: see bond.h. A pulse updates only the bond. Each replica reads its bonds at its next step,
 * or when it leaves them. */
#include "raft/bond.h"

#include "base/planted.h"
#include "raft/fresh.h"
#include "raft/raft_private.h"

static void advance(uint64_t *time_us, uint64_t to_us)
{
    if (to_us > *time_us)
        *time_us = to_us;
}

/* Whether all entries are committed and applied, and raft_log_rest() has freed the tail. */
static bool quiet(const struct raft *r)
{
    return r->log.tail == NULL && r->applied == r->log.last_index;
}

bool raft_leader_idle(const struct raft *r)
{
    if (!quiet(r) || r->reads != NULL || r->transfer != NULL)
        return false;
    for (unsigned i = 0; i < r->peer_count; i++)
        if (!r->peers[i].level)
            return false;
    return r->peer_count > 0;
}

/* Updates the follower as if a heartbeat had been handled at heard_us. */
static void follower_heard(struct raft *r, uint64_t heard_us, uint32_t waited_ms)
{
    uint64_t promised_us = r->promise_ms != 0 ? heard_us + raft_ms(r->promise_ms) : 0;
    /* An append in the pulse's frame has set r->heard_us already, but made no long promise. */
    if (heard_us <= r->heard_us && promised_us <= r->voting_from_us)
        return;
    if (heard_us > r->heard_us)
        raft_message_waited(r, r->heard_us, waited_ms);
    advance(&r->heard_us, heard_us);
    advance(&r->now_us, heard_us);
    advance(&r->voting_from_us, promised_us);
    raft_election_reset_at(r, r->heard_us);
}

static void peer_heard(struct raft *r, struct raft_peer *p)
{
    p->heard_us = raft_peer_heard_us(p);
    advance(&r->now_us, p->heard_us);
}

void raft_bonds_read(struct raft *r)
{
    if (raft_follower_bound(r) && !PLANTED(pulse_promises_nothing))
        follower_heard(r, r->bond->heard_us, r->bond->waited_ms);
    if (r->role != RAFT_LEADER)
        return;
    for (unsigned i = 0; i < r->peer_count; i++)
        peer_heard(r, &r->peers[i]);
    if (raft_leader_idle(r))
        r->heartbeat_us = raft_next_beat_us(r);
}

void raft_peer_release(struct raft_peer *p)
{
    if (!p->offered)
        return;
    struct raft_bond *bond = p->bond;
    bond->broken = true;
    p->pulsed_us = p->bound ? bond->lease_us : 0;
    p->offered = p->bound = p->level = false;
}

void raft_follower_release(struct raft *r)
{
    if (!raft_follower_bound(r))
        return;
    if (!PLANTED(bond_left_unbroken))
        r->bond->broken = true;
    r->bond = NULL;
}

bool raft_bond_wanted(const struct raft *r, uint64_t follower)
{
    const struct raft_peer *p = quiet(r) ? raft_peer_find(r, follower) : NULL;
    return p != NULL && !p->level && p->state == PEER_REPLICATE && p->match == r->log.last_index;
}

void raft_bond_offer(struct raft *r, uint64_t follower, struct raft_bond *bond)
{
    struct raft_peer *p = raft_peer_find(r, follower);
    CHECK(!bond->broken);
    if (p->offered && p->bond != bond)
        raft_peer_release(p);
    p->bond = bond;
    p->offered = true;
    bond->used = true;
}

bool raft_bond_accept(struct raft *r, const struct raft_message *bind, struct raft_bond *bond,
                      uint64_t now_us)
{
    bool follows = r->role == RAFT_FOLLOWER && r->term == bind->term && r->leader == bind->from;
    bool stored = r->promise_ms == r->limits->promise_ms && r->state_seq <= r->persisted_seq;
    CHECK(!bond->broken);
    if (!follows || !stored || !quiet(r) || r->commit != bind->bind.commit ||
        raft_quorum_alone(r) || (r->bond != NULL && r->bond != bond))
        return false;
    follower_heard(r, now_us, 0); /* covers the pulses that were acknowledged before */
    r->fresh = true;
    r->bond = bond;
    bond->used = true;
    return true;
}

void raft_bond_confirm(struct raft *r, const struct raft_message *bound,
                       const struct raft_bond *bond)
{
    struct raft_peer *p = raft_peer_find(r, bound->from);
    if (p == NULL || !p->offered || p->bond != bond || bound->term != r->term)
        return;
    p->bound = true;
    p->level |= bound->bound.commit == r->commit && raft_bond_wanted(r, p->id);
}

bool raft_bond_release(struct raft *r, const struct raft_bond *bond)
{
    bool joined = raft_follower_bound(r) && (bond == NULL || r->bond == bond);
    if (joined) {
        raft_bonds_read(r);
        raft_follower_release(r);
    }
    for (unsigned i = 0; i < r->peer_count; i++) {
        struct raft_peer *p = &r->peers[i];
        if (!p->offered || (bond != NULL && p->bond != bond))
            continue;
        peer_heard(r, p);
        raft_peer_release(p);
        joined = true;
    }
    return joined;
}
