/* The follower's side of the log (3.5). An append is looked at whole before any of it is taken.
 *
 * Entries up to commit are the leader's too (leader completeness, 3.6.3), so they are never cut,
 * whatever a message says. A leader that has others was elected by an older copy: the replica has
 * then diverged, and keeps its log. An answer names only what is durable; while it is not, the
 * answer is owed and goes out with RAFT_PERSISTED.
 *
 * A heartbeat names only entries that this replica has acknowledged. A replica that started from an
 * older copy may lack them, and then refuses the heartbeat as it would an append. */
#include "base/planted.h"
#include "raft/raft_private.h"

static uint64_t min_u64(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

bool raft_leader_heard(struct raft *r, const struct raft_message *m, bool *ret_current)
{
    *ret_current = false;
    if (m->term < r->term) {
        /* Tells it the term (3.3): also the way for a candidate whom nobody heeds to come back. */
        struct raft_message answer = raft_message_to(r, m->from, MESSAGE_APPEND_RESULT);
        raft_send(r, raft_node_of(r, m->from), &answer);
        return true;
    }
    if (m->term == r->term && (r->role == RAFT_LEADER || (r->leader != 0 && r->leader != m->from)))
        return false; /* two leaders in a term */
    raft_follow(r, m->term, m->from);
    if (unlikely(r->doubts))
        raft_doubt_leader_heard(r);
    else
        r->fresh_us = raft_fresh_us(r);
    r->heard_us = r->now_us ? r->now_us : 1;
    r->waited_ms = 0;
    r->vote_took = r->campaigns = 0;
    raft_election_reset(r);
    *ret_current = true;
    return true;
}

/* After a message that named this commit index. A new leader knows what is committed only once an
 * entry of its own term is. A message that was overtaken says nothing. */
static void judge_fresh(struct raft *r, uint64_t round, uint64_t commit)
{
    if (round >= r->leader_round)
        r->fresh = commit != 0 && !r->installing && r->commit >= r->leader_commit &&
                   raft_log_term(r, r->commit) == r->term;
}

static bool entry_possible(const struct raft_entry *entry, uint64_t term_low, uint64_t term_high)
{
    struct raft_config config;
    if (entry->term < term_low || entry->term > term_high || entry->term == 0)
        return false;
    if (entry->type >= RAFT_ENTRY_TYPES || entry->data.len > RAFT_ENTRY_BYTES_MAX)
        return false;
    return entry->type != RAFT_CONFIG || raft_config_decode(entry->data, &config) == ST_OK;
}

static bool append_possible(const struct raft_message *m)
{
    const struct message_append *a = &m->append;
    if (a->prev_index > RAFT_INDEX_MAX || (a->prev_index == 0) != (a->prev_term == 0) ||
        a->prev_term > m->term || a->commit > RAFT_INDEX_MAX)
        return false;
    struct message_entries entries = a->entries;
    struct raft_entry entry;
    uint64_t term = a->prev_term, index = a->prev_index;
    int st;
    while ((st = message_entries_next(&entries, index + 1, &entry)) == ST_OK) {
        if (!entry_possible(&entry, term, m->term) || ++index > RAFT_INDEX_MAX)
            return false;
        term = entry.term;
    }
    return st == ST_NOTFOUND && index == a->prev_index + a->entries.count;
}

static void refuse(struct raft *r, uint64_t prev, uint64_t prev_term)
{
    /* All of the conflicting terms at once (3.5): nothing above this can be equal. */
    uint64_t hint = raft_log_find(r, min_u64(prev, r->log.last_index), prev_term);
    if (hint < r->commit)
        hint = r->commit;
    struct raft_message answer = raft_message_to(r, r->leader, MESSAGE_APPEND_RESULT);
    answer.append_result.index = hint;
    answer.append_result.hint_term = raft_log_term(r, hint);
    answer.append_result.prev_index = prev;
    answer.append_result.round = r->leader_round;
    raft_send(r, raft_node_of(r, r->leader), &answer);
}

void raft_append_answer(struct raft *r)
{
    r->ack_owed = r->durable < r->matched;
    struct raft_message answer = raft_message_to(r, r->leader, MESSAGE_APPEND_RESULT);
    answer.append_result.accepted = true;
    answer.append_result.index = min_u64(r->matched, r->durable);
    if (PLANTED(append_acked_before_persisted))
        answer.append_result.index = r->matched;
    answer.append_result.round = r->leader_round;
    raft_send(r, raft_node_of(r, r->leader), &answer);
}

static void entry_take(struct raft *r, const struct raft_entry *entry)
{
    raft_log_append(r, entry->term, entry->type, entry->data);
    struct raft_config config;
    if (entry->type == RAFT_CONFIG && raft_config_decode(entry->data, &config) == ST_OK)
        raft_config_push(r, entry->index, &config); /* in force when it is in the log (4.1) */
}

/* Entries from `entry` on differ from the log, or are not in it. */
static void entries_take(struct raft *r, struct message_entries entries, struct raft_entry entry)
{
    uint64_t first = entry.index;
    if (first <= r->log.last_index)
        raft_log_cut(r, first); /* a conflict: "delete the existing entry and all that follow" */
    int st;
    do {
        entry_take(r, &entry);
        st = message_entries_next(&entries, entry.index + 1, &entry);
    } while (st == ST_OK);
    raft_entries_persist(r, first);
}

/* Too much waits to be applied, and applying it will make room. What is not committed waits for
 * entries that are still to come, the first one of a leader's term (3.6.2): they are never refused
 * for it. Each leader adds no more to it than its own limit. */
static bool apply_lags(const struct raft *r, uint64_t bytes_max)
{
    return r->applied < r->commit && raft_unapplied_bytes(r) >= bytes_max;
}

/* What found no room may come again: as when an append was lost, from behind what is here on. */
void raft_room_again(struct raft *r)
{
    if (!r->room_owed || apply_lags(r, r->limits->uncommitted_bytes_max))
        return;
    r->room_owed = false;
    if (r->role != RAFT_FOLLOWER || r->leader == 0)
        return;
    uint64_t last = r->matched > r->commit ? r->matched : r->commit;
    struct raft_message answer = raft_message_to(r, r->leader, MESSAGE_APPEND_RESULT);
    answer.append_result.index = last;
    answer.append_result.hint_term = raft_log_term(r, last);
    answer.append_result.prev_index = last + 1;
    answer.append_result.round = r->leader_round;
    raft_send(r, raft_node_of(r, r->leader), &answer);
    raft_append_answer(r); /* for a leader who probes by now */
}

/* Whether `entry` and what follows it finds room. */
static bool entries_room(const struct raft *r, struct message_entries entries,
                         struct raft_entry entry)
{
    unsigned configs = r->past_count;
    do {
        configs += entry.type == RAFT_CONFIG;
    } while (message_entries_next(&entries, entry.index + 1, &entry) == ST_OK);
    return configs <= RAFT_CONFIGS_MAX && !raft_writes_full(r) &&
           !apply_lags(r, 2 * r->limits->uncommitted_bytes_max);
}

/* False: an entry differs from one that is committed. *ret_room false: some found none. */
static bool entries_merge(struct raft *r, const struct message_append *a, bool *ret_room)
{
    *ret_room = true;
    struct message_entries entries = a->entries;
    struct raft_entry entry;
    uint64_t index = a->prev_index;
    while (message_entries_next(&entries, index + 1, &entry) == ST_OK) {
        index++;
        if (index < r->log.base_index ||
            (index <= r->log.last_index && raft_log_term(r, index) == entry.term))
            continue; /* there already */
        if (index <= r->commit) {
            r->diverged = true;
            return false;
        }
        if (entries_room(r, entries, entry)) {
            entries_take(r, entries, entry);
            break;
        }
        r->matched = r->matched > index - 1 ? r->matched : index - 1;
        *ret_room = false;
        return true;
    }
    uint64_t last = a->prev_index + a->entries.count;
    if (last < r->commit)
        last = r->commit;
    if (last > r->matched)
        r->matched = last;
    return true;
}

bool raft_recv_append(struct raft *r, const struct raft_message *m)
{
    const struct message_append *a = &m->append;
    bool current;
    if (!append_possible(m) || !raft_leader_heard(r, m, &current))
        return false;
    if (!current || r->installing)
        return true;
    if (a->round > r->leader_round)
        r->leader_round = a->round;
    if (a->commit > r->leader_commit)
        r->leader_commit = a->commit;
    if (a->prev_index > r->log.last_index ||
        (a->prev_index >= r->commit && raft_log_term(r, a->prev_index) != a->prev_term)) {
        r->diverged |= a->prev_index == r->commit;
        judge_fresh(r, a->round, a->commit);
        refuse(r, a->prev_index, a->prev_term);
        return true;
    }
    if (PLANTED(append_acked_unmatched)) {
        r->matched = r->log.last_index;
        raft_append_answer(r);
    }
    if (PLANTED(follower_commit_uncapped))
        raft_commit_to(r, min_u64(a->commit, r->log.last_index));
    bool room;
    if (!entries_merge(r, a, &room))
        return false;
    /* min(leaderCommit, index of last new entry) (3.5): what lies behind may differ */
    raft_commit_to(r, min_u64(a->commit, r->matched));
    judge_fresh(r, a->round, a->commit);
    /* An empty probe is ignored like the entries that would follow it. */
    if (!room || (r->room_owed && apply_lags(r, 2 * r->limits->uncommitted_bytes_max) &&
                  a->entries.count == 0)) {
        r->room_owed = true;
        return true; /* as if it were lost: an answer would call forth the next one at once */
    }
    if (r->durable >= r->matched || PLANTED(append_acked_before_persisted))
        raft_append_answer(r);
    else
        r->ack_owed = true;
    return true;
}

/* Whether the log is known to equal the leader's up to `index`. An entry of the leader's term
 * proves that (3.5). */
static bool matches(const struct raft *r, uint64_t index)
{
    if (index > r->log.last_index)
        return false;
    return index <= r->commit || index <= r->matched || raft_log_term(r, index) == r->term ||
           PLANTED(heartbeat_commit_uncapped);
}

bool raft_recv_heartbeat(struct raft *r, const struct raft_message *m)
{
    const struct message_heartbeat *h = &m->heartbeat;
    bool current;
    if (h->commit > RAFT_INDEX_MAX || !raft_leader_heard(r, m, &current))
        return false;
    if (!current)
        return true;
    if (h->round > r->leader_round)
        r->leader_round = h->round;
    if (r->installing || matches(r, h->commit)) {
        if (!r->installing)
            raft_commit_to(r, h->commit);
        judge_fresh(r, h->round, h->commit);
        raft_promise_answer(r, m);
    } else {
        if (h->commit > r->leader_commit)
            r->leader_commit = h->commit;
        r->fresh = false;
        refuse(r, h->commit, m->term);
    }
    raft_log_rest(r);
    return true;
}
