/* Majorities, and the commit index that follows from them (3.5, 3.6.2). While the configuration is
 * joint, each of them is two: of the old voters and of the new (4.3). */
#include "base/planted.h"
#include "raft/raft_private.h"

/* A busy follower sends no answers, and a busy leader reads none. */
static uint64_t excused_us(const struct raft *r, const struct raft_peer *p, uint64_t since_us)
{
    uint64_t own_us = raft_excused_us(r, r->id, since_us);
    uint64_t its_us = raft_excused_us(r, p->id, since_us);
    if (PLANTED(busy_self_unexcused))
        return its_us;
    return own_us > its_us || PLANTED(busy_follower_unexcused) ? own_us : its_us;
}

static uint64_t reached(const struct raft *r, uint64_t id, enum raft_quorum what)
{
    if (id == r->id && what == QUORUM_MATCH && PLANTED(leader_counts_unsynced))
        return r->log.last_index;
    if (id == r->id && (what == QUORUM_LEASE || what == QUORUM_ANSWER_DUE))
        return UINT64_MAX; /* a leader grants no vote */
    if (id == r->id && what == QUORUM_OTHERS_HEARD)
        return 0;
    if (id == r->id)
        return what == QUORUM_MATCH ? r->durable : what == QUORUM_ROUND ? r->round : r->now_us;
    const struct raft_peer *p = raft_peer_find(r, id);
    if (p == NULL)
        return 0;
    if (what == QUORUM_LEASE)
        return raft_peer_lease_us(r, p);
    if (what == QUORUM_EXCUSED)
        return excused_us(r, p, p->heard_us);
    if (what == QUORUM_ANSWER_DUE)
        return excused_us(r, p, p->round != 0 ? raft_peer_lease_us(r, p) : raft_peer_heard_us(p));
    if (what == QUORUM_OTHERS_HEARD)
        return p->round != 0 ? raft_peer_heard_us(p) : 0; /* it begins as the election's time */
    return what == QUORUM_MATCH ? p->match : what == QUORUM_ROUND ? p->round : p->heard_us;
}

/* The highest value that a majority of those with `role` has; UINT64_MAX when there are none. */
static uint64_t majority(const struct raft *r, uint8_t role, enum raft_quorum what)
{
    uint64_t values[RAFT_MEMBERS_MAX];
    unsigned count = 0;
    for (unsigned i = 0; i < r->config->count; i++) {
        if (!(r->config->members[i].role & role))
            continue;
        uint64_t value = reached(r, r->config->members[i].id, what);
        unsigned at = count++;
        for (; at > 0 && values[at - 1] < value; at--)
            values[at] = values[at - 1];
        values[at] = value;
    }
    return count ? values[count / 2] : UINT64_MAX;
}

uint64_t raft_quorum(const struct raft *r, enum raft_quorum what)
{
    uint64_t new = majority(r, RAFT_VOTER, what);
    uint64_t old = majority(r, RAFT_VOTER_OLD, what);
    if (PLANTED(joint_one_majority))
        return new;
    return new < old ? new : old;
}

static bool votes_majority(const struct raft *r, uint8_t role)
{
    unsigned voters = 0, granted = 0;
    for (unsigned i = 0; i < r->config->count; i++) {
        if (!(r->config->members[i].role & role))
            continue;
        voters++;
        granted += (r->votes >> i) & 1;
    }
    return voters == 0 || granted > voters / 2;
}

bool raft_quorum_votes(const struct raft *r)
{
    return votes_majority(r, RAFT_VOTER) && votes_majority(r, RAFT_VOTER_OLD);
}

bool raft_quorum_alone(const struct raft *r)
{
    return raft_config_votes(r->config, r->id) && raft_config_voters(r->config) == 1;
}

void raft_commit_to(struct raft *r, uint64_t index)
{
    if (index <= r->commit)
        return;
    CHECK(index <= r->log.last_index);
    r->commit = index;
    for (unsigned i = 0; i < r->peer_count; i++)
        r->peers[i].level = false;
    raft_act(r, RAFT_ACTION_COMMIT)->index = index;
}

void raft_commit_advance(struct raft *r)
{
    uint64_t index = raft_quorum(r, QUORUM_MATCH);
    /* Only an entry of the own term is committed by counting; those before it are so with it
     * (3.6.2, figure 3.7). All from the no-op on are of the own term. */
    if (index <= r->commit || (index < r->term_start && !PLANTED(commit_old_term)))
        return;
    raft_commit_to(r, index);
    raft_change_advance(r);
    if (r->role == RAFT_LEADER)
        raft_reads_advance(r);
}
