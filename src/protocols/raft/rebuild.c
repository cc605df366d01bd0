/* The two steps by which a group goes on without a majority of its members. They are outside the
 * dissertation, and give up its guarantees for entries that only the lost members have.
 * cluster/state/cluster_rebuild.h has the protocol that makes them safe for all other entries.
 *
 * RAFT_FENCE gives the replica a new id. No configuration names that id, so the replica does not
 * stand for election. No former member knows it, so their messages are dropped. The log therefore
 * stays as it is until a leader of the rebuilt group replicates to it.
 *
 * RAFT_REBUILD appends a configuration without a leader, in a term that no survivor has seen. The
 * replica then wins an ordinary election among the survivors: no other log has an entry of that
 * term. Its first commit commits its whole log, including the tail that was uncommitted. */
#include "base/buffer.h"
#include "base/planted.h"
#include "raft/raft_private.h"

int raft_on_fence(struct raft *r, uint64_t id)
{
    if (r->installing || raft_log_full(r))
        return ST_AGAIN;
    CHECK(id != r->id);
    raft_follow(r, r->term + 1, 0);
    r->id = id;
    r->leader_commit = 0; /* the rebuilt log may be shorter */
    /* A lost leader may only be cut off, and hold a lease that rests on this replica (6.4.1). */
    uint64_t promised_us = r->now_us + raft_ms(raft_promise_ms(r, r->promise_ms));
    if (promised_us > r->voting_from_us)
        r->voting_from_us = promised_us;
    return ST_OK;
}

bool raft_fenced(const struct raft *r, uint64_t now_us)
{
    return !r->state_dirty && r->persisted_seq == r->seq &&
           (now_us >= r->voting_from_us || PLANTED(rebuild_within_lease));
}

int raft_on_rebuild(struct raft *r, const struct raft_config *config, uint64_t term)
{
    BUFFER_AUTO struct buffer bytes = {0};
    if (raft_log_full(r) || term >= RAFT_INDEX_MAX - 2)
        return ST_LIMIT;
    CHECK(raft_config_find(r->config, r->id) == NULL);
    CHECK(raft_config_votes(config, r->id));
    if (PLANTED(rebuild_drops_tail) && r->commit < r->log.last_index)
        raft_log_cut(r, r->commit + 1);
    raft_follow(r, (term > r->term ? term : r->term) + 1, 0);
    raft_config_encode(&bytes, config);
    raft_log_append(r, r->term, RAFT_CONFIG, buffer_slice(&bytes));
    raft_config_push(r, r->log.last_index, config);
    raft_entries_persist(r, r->log.last_index);
    raft_election_reset(r);
    return ST_OK;
}
