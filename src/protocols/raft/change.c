/* Membership (4.3): from one configuration through the joint one to the next. Each is in force on a
 * replica as soon as it is in its log (4.1), and goes when it is cut off.
 *
 * One change at a time: a new one begins when the last configuration is committed and not joint,
 * and, as a leader of an older term may have appended one that it could not commit, when an entry
 * of the own term is committed (Ongaro's note to raft-dev, 2015-07-10, on 4.1).
 *
 * And back, when the new voters don't answer: one of them may have lost its disk, and without it
 * nothing would ever be committed again, not even who replaces it. A leader takes back what it
 * appended itself and has not committed, so nobody else has, and nothing rests on it:
 * - the joint configuration, at any time: whoever has it in his log needs a majority of the old
 *   voters too, and nobody has the one behind it yet;
 * - the one behind it, when all majorities of the old and the new voters meet (three to two, one
 *   to two): then who is elected by the new ones alone has asked one who knows better.
 * Who is elected meanwhile without having heard of the way back goes on with the change. */
#include "base/buffer.h"
#include "base/planted.h"
#include "raft/raft_private.h"

void raft_config_append(struct raft *r, const struct raft_config *config)
{
    BUFFER_AUTO struct buffer bytes = {0};
    raft_config_encode(&bytes, config);
    raft_log_append(r, r->term, RAFT_CONFIG, buffer_slice(&bytes));
    raft_config_push(r, r->log.last_index, config);
    raft_entries_persist(r, r->log.last_index);
    raft_peers_update(r);
    raft_replicate_all(r);
}

static bool config_valid(const struct raft_config *config)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct raft_config decoded;
    if (config->count > RAFT_MEMBERS_MAX)
        return false;
    raft_config_encode(&bytes, config);
    return raft_config_decode(buffer_slice(&bytes), &decoded) == ST_OK;
}

int raft_on_change(struct raft *r, const struct raft_config *to)
{
    if (r->role != RAFT_LEADER)
        return ST_CLOSED;
    if (!config_valid(to) || raft_config_joint(to) || raft_config_equal(to, r->config))
        return ST_INVALID;
    if (!raft_term_committed(r) && !PLANTED(change_before_own_term_commit))
        return ST_AGAIN;
    if (raft_writes_full(r) || raft_log_full(r) || r->transfer != NULL ||
        r->past_count + 2 > RAFT_CONFIGS_MAX || r->config_index > r->commit ||
        raft_config_joint(r->config))
        return ST_AGAIN;
    if (raft_config_same_voters(r->config, to)) {
        raft_config_append(r, to); /* majorities stay what they are */
        return ST_OK;
    }
    struct raft_config joint = raft_config_join(r->config, to);
    if (joint.count == 0)
        return ST_INVALID;
    raft_config_append(r, &joint);
    return ST_OK;
}

bool raft_change_back(struct raft *r)
{
    const struct raft_config *joint = r->config;
    if (r->config_index <= r->commit || r->config_index < r->term_start || raft_writes_full(r) ||
        raft_log_full(r) || r->past_count + 1 > RAFT_CONFIGS_MAX)
        return false;
    if (!raft_config_joint(joint)) {
        joint = r->past_count > 0 ? r->past[r->past_count - 1].config : joint;
        if (!raft_config_joint(joint) || !raft_config_meets(joint))
            return false;
    }
    struct raft_config back = raft_config_back(joint);
    if (raft_config_equal(&back, r->config))
        return false; /* it was taken back already */
    back.epoch = r->config->epoch;
    raft_config_append(r, &back);
    return true;
}

void raft_change_advance(struct raft *r)
{
    if (r->config_index > r->commit)
        return;
    if (raft_config_joint(r->config)) {
        struct raft_config config = raft_config_leave(r->config);
        raft_config_append(r, &config);
    } else if (!raft_config_votes(r->config, r->id)) {
        /* It led without a vote until this was committed (4.2.2). The others learn of that now: so
         * whoever is elected next needs not find out. */
        raft_heartbeats(r);
        raft_transfer_last(r);
        raft_follow(r, r->term, 0);
    }
}
