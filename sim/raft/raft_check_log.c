/* The checkers that look at logs, each turn's end: at how a replica's log moved since its last
 * turn, at what it called durable meanwhile, and at what a leader took for committed.
 *
 * What a watcher can know of a disk is an upper bound: an entry that was appended in a turn stands
 * behind where the commit log ended before it, so it is surely not durable while the log is not
 * synced beyond that. What a replica told its leader is known exactly. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/status.h"
#include "sim/raft/raft_check_private.h"

void check_log_done(struct check_replica *r)
{
    free(r->touched);
    free(r->log.runs);
    free(r->writes);
}

/* --- terms --- */

/* 0: not known. */
static uint64_t log_term(const struct check_log *log, uint64_t index)
{
    if (log->count == 0 || index < log->runs[0].first || index > log->last)
        return 0;
    size_t low = 0, high = log->count - 1;
    while (low < high) {
        size_t middle = high - (high - low) / 2;
        if (log->runs[middle].first <= index)
            low = middle;
        else
            high = middle - 1;
    }
    return log->runs[low].term;
}

static void log_add(struct check_log *log, uint64_t index, uint64_t term)
{
    log->last = index;
    if (log->count > 0 && log->runs[log->count - 1].term == term)
        return;
    if (log->count == log->cap) {
        log->cap = log->cap == 0 ? 8 : 2 * log->cap;
        log->runs = mem_realloc(log->runs, log->cap * sizeof(*log->runs));
    }
    log->runs[log->count++] = (struct check_run){.first = index, .term = term};
}

static void log_cut(struct check_log *log, uint64_t last)
{
    while (log->count > 0 && log->runs[log->count - 1].first > last)
        log->count--;
    log->last = last;
}

/* The last index at which the log is what it was; at least base. */
static uint64_t log_same(const struct check_log *log, const struct raft *raft,
                         const struct raft_status *s)
{
    uint64_t base = s->first_index - 1;
    uint64_t same = log->last < s->last_index ? log->last : s->last_index;
    while (same > base && log_term(log, same) != raft_term_at(raft, same))
        same--;
    return same > base ? same : base;
}

/* --- configurations --- */

static void check_config(struct raft_check *c, unsigned node, const struct check_replica *r,
                         const struct raft *raft, const struct raft_status *s, uint64_t last_config)
{
    struct raft_entry e;
    struct raft_config config;
    uint64_t index = s->config_index > last_config ? s->config_index : last_config;
    if (index < s->first_index)
        return;
    bool good = index <= s->last_index;
    if (good && raft_entry(raft, index, &e) == 0)
        good = e.type == RAFT_CONFIG && raft_config_decode(e.data, &config) == 0 &&
               raft_config_equal(&config, raft_config(raft));
    if (!good)
        world_fail(c->world, "config_wrong",
                   "group %" PRIu32 ": node %u has the configuration of index %" PRIu64
                   " in force, its log's last one is another; the log ends at %" PRIu64,
                   r->group, node, s->config_index, s->last_index);
}

/* --- what leaves a log, and what comes in --- */

/* What was committed, and was in the log, stays there: a snapshot replaces only what has not its
 * last entry (5.1). */
static void check_kept(struct raft_check *c, unsigned node, const struct check_replica *r,
                       uint64_t same)
{
    for (uint64_t index = r->log.last; index > same; index--) {
        const struct check_slot *slot = check_slot(c, r->group, index);
        if (slot == NULL || !slot->committed || slot->term != log_term(&r->log, index))
            continue;
        world_fail(c->world, "committed_lost",
                   "group %" PRIu32 ": node %u has lost entry %" PRIu64 " of term %" PRIu64
                   ", which is committed; its log is the same up to %" PRIu64,
                   r->group, node, index, slot->term, same);
        return;
    }
}

static void writes_add(struct check_replica *r, uint64_t last, uint64_t lsn)
{
    if (r->writes_count == r->writes_cap) {
        r->writes_cap = r->writes_cap == 0 ? 8 : 2 * r->writes_cap;
        r->writes = mem_realloc(r->writes, r->writes_cap * sizeof(*r->writes));
    }
    r->writes[r->writes_count++] = (struct check_write){.last = last, .lsn = lsn};
}

static void writes_follow(struct check_replica *r, const struct raft_check_turn *turn,
                          const struct raft_status *s, uint64_t same, bool fresh)
{
    while (r->writes_count > 0 && r->writes[r->writes_count - 1].last > same) {
        r->writes_count--;
        if (r->writes_count == 0 || r->writes[r->writes_count - 1].last < same) {
            r->writes[r->writes_count++].last = same;
            break;
        }
    }
    if (r->durable_most > same)
        r->durable_most = same;
    if (fresh) {
        r->writes_count = 0;
        r->durable_most = s->last_index;
    } else if (s->last_index > same) {
        writes_add(r, s->last_index, r->end_lsn);
    }
    if (r->durable_most < s->first_index - 1) /* a snapshot is durable when it is installed */
        r->durable_most = s->first_index - 1;
    size_t done = 0;
    for (; done < r->writes_count && r->writes[done].lsn < turn->synced_lsn; done++)
        if (r->writes[done].last > r->durable_most)
            r->durable_most = r->writes[done].last;
    r->writes_count -= done;
    if (done > 0)
        memmove(r->writes, r->writes + done, r->writes_count * sizeof(*r->writes));
    r->end_lsn = turn->end_lsn;
}

/* Returns where the log has its last configuration of those that came now; 0: none did. */
static uint64_t log_follow(struct check_replica *r, const struct raft *raft,
                           const struct raft_status *s, uint64_t same)
{
    struct check_log *log = &r->log;
    uint64_t config = 0;
    struct raft_entry e;
    if (log->last < same || log_term(log, same) != raft_term_at(raft, same))
        log->count = 0; /* a snapshot */
    log_cut(log, same);
    if (log->count == 0 && same > 0)
        log_add(log, same, raft_term_at(raft, same));
    for (uint64_t index = same + 1; index <= s->last_index; index++) {
        log_add(log, index, raft_term_at(raft, index));
        if (raft_entry(raft, index, &e) == 0 && e.type == RAFT_CONFIG)
            config = index;
    }
    return config;
}

/* --- what is called durable --- */

void check_log_acked(struct check_replica *r, uint64_t term, uint64_t index)
{
    struct check_ack *a = r->acks;
    if (term < a->term)
        return; /* check_term() says so */
    if (term > a->term) {
        memmove(a + 1, a, (CHECK_ACKS_MAX - 1) * sizeof(*a));
        *a = (struct check_ack){.term = term};
    }
    if (index > a->index)
        a->index = index;
}

/* Within a term a follower's log only grows, and up to what it called durable it is the leader's
 * (3.5). What a later leader cut off was called durable in an older one. */
static void check_acks(struct raft_check *c, unsigned node, const struct check_replica *r,
                       const struct raft_status *s)
{
    const struct check_ack *a = &r->acks[0];
    if (a->term != s->term || a->index < s->first_index)
        return;
    if (s->last_index < a->index || r->durable_most < a->index) {
        world_fail(c->world, "ack_lost",
                   "group %" PRIu32 ": node %u called index %" PRIu64 " durable in term %" PRIu64
                   ", has a log up to %" PRIu64 ", and of that not more than %" PRIu64
                   " is durable",
                   r->group, node, a->index, a->term, s->last_index, r->durable_most);
        return;
    }
    const struct check_leader *leader = map64_get(c->groups[r->group].leaders, a->term);
    const struct check_replica *l = leader == NULL ? NULL : map64_get(c->replicas, leader->id);
    if (l == NULL || l->led_term != a->term)
        return; /* as it was when it led */
    uint64_t here = log_term(&r->log, a->index), there = log_term(&l->log, a->index);
    if (there != 0 && here != there)
        world_fail(c->world, "ack_unmatched",
                   "group %" PRIu32 ": node %u calls index %" PRIu64 " durable in term %" PRIu64
                   ", an entry of term %" PRIu64 " where its leader's is of term %" PRIu64,
                   r->group, node, a->index, a->term, here, there);
}

/* --- what is committed --- */

/* It may be durable up to the index there, as far as the leader of the term can know. */
static bool may_count(struct raft_check *c, const struct check_replica *leader, uint64_t term,
                      uint64_t id, uint64_t index)
{
    if (id == leader->id)
        return leader->durable_most >= index;
    const struct check_replica *r = map64_get(c->replicas, id);
    if (r == NULL)
        return false;
    for (unsigned i = 0; i < CHECK_ACKS_MAX; i++)
        if (r->acks[i].term == term)
            return r->acks[i].index >= index;
    return r->acks[CHECK_ACKS_MAX - 1].term > term; /* so long ago that it is forgotten */
}

static bool majority_has(struct raft_check *c, const struct check_replica *leader, uint64_t term,
                         const struct raft_config *config, uint8_t role, uint64_t index)
{
    unsigned voters = 0, have = 0;
    for (unsigned i = 0; i < config->count; i++) {
        if (!(config->members[i].role & role))
            continue;
        voters++;
        have += may_count(c, leader, term, config->members[i].id, index);
    }
    return voters == 0 || have > voters / 2;
}

static bool commit_sound(struct raft_check *c, const struct check_replica *leader, uint64_t term,
                         const struct raft_config *config, uint64_t index)
{
    if (raft_config_voters(config) == 1)
        return true; /* as durable as the policy says */
    return majority_has(c, leader, term, config, RAFT_VOTER, index) &&
           majority_has(c, leader, term, config, RAFT_VOTER_OLD, index);
}

/* `now` gives the votes back to who had them, so that whoever is elected or commits by the one
 * before has asked one who is asked by this one: `before` is joint and needs all that `now` needs,
 * or all majorities of the two meet. */
bool check_taken_back(const struct raft_config *before, const struct raft_config *now)
{
    unsigned old = 0, kept = 0, voters = raft_config_voters(now), all = voters;
    if (raft_config_joint(now))
        return false;
    for (unsigned i = 0; i < before->count; i++) {
        const struct raft_member *m = &before->members[i], *n = raft_config_find(now, m->id);
        bool votes = n != NULL && (n->role & RAFT_VOTER);
        old += (m->role & RAFT_VOTER_OLD) != 0;
        kept += (m->role & RAFT_VOTER_OLD) && votes;
        all += (m->role & RAFT_VOTER) && !votes;
    }
    if (raft_config_joint(before))
        return old == voters && kept == voters;
    return raft_config_voters(before) / 2 + 1 + voters / 2 + 1 > all;
}

/* A leader, who led at its last turn's end too, commits what majorities have of the configuration
 * in force, which may have changed in this turn; and the next configuration after a joint one comes
 * only when that is committed, by both majorities (4.3). */
static void check_commit(struct raft_check *c, unsigned node, const struct check_replica *r,
                         const struct raft *raft, const struct raft_status *s)
{
    const struct raft_config *config = raft_config(raft);
    bool changed = s->config_index != r->config_index;
    bool sound = true;
    if (s->commit > r->commit && s->commit >= s->first_index)
        sound = raft_term_at(raft, s->commit) == s->term && /* 3.6.2 */
                (commit_sound(c, r, s->term, config, s->commit) ||
                 (changed && commit_sound(c, r, s->term, &r->config, s->commit)));
    uint64_t index = s->commit;
    if (sound && changed && raft_config_joint(&r->config) && !raft_config_joint(config) &&
        !check_taken_back(&r->config, config)) {
        index = r->config_index;
        sound = commit_sound(c, r, s->term, &r->config, index);
    }
    if (!sound)
        world_fail(c->world, "commit_unsound",
                   "group %" PRIu32 ": node %u leads term %" PRIu64 " and commits index %" PRIu64
                   ", which is of an old term or not durable on a majority",
                   r->group, node, s->term, index);
}

void check_log_turn(struct raft_check *c, const struct raft_check_turn *turn,
                    struct check_replica *r, const struct group *g, const struct raft_status *s,
                    bool fresh)
{
    const struct raft *raft = group_raft(g);
    uint64_t same = log_same(&r->log, raft, s);
    if (!fresh)
        check_kept(c, turn->node, r, same);
    uint64_t last_config = log_follow(r, raft, s, same);
    writes_follow(r, turn, s, same, fresh);
    check_config(c, turn->node, r, raft, s, last_config);
    check_acks(c, turn->node, r, s);
    bool leads = s->role == RAFT_LEADER;
    if (leads && !fresh && r->led_term == s->term)
        check_commit(c, turn->node, r, raft, s);
    r->led_term = leads ? s->term : 0;
    r->commit = s->commit;
    if (fresh || s->config_index != r->config_index)
        r->config = raft_config_copy(raft_config(raft));
    r->config_index = s->config_index;
}
