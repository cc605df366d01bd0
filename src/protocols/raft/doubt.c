/* A replica that has started may be an older copy of itself, and can't tell that from its own log.
 * Its vote could then elect a leader that lacks committed entries. So until a leader has brought it
 * up to date, it votes only for a log that no rival's is ahead of. Rivals are the voters that are
 * linked and can lead (raft_links.rivals).
 *
 * The replica asks its rivals by ordinary pre-votes, which name the best log that it knows of. A
 * rival that grants one is not ahead of that log. Neither is one that asks for a vote itself, once
 * its log has been counted. So a vote takes one more round trip, and none if the candidate is the
 * only rival. A rival that is ahead refuses, stands when its timeout ends, and gets the vote.
 *
 * No rival is awaited for longer than that takes. A leader that the replica has followed, and that
 * fell silent, is awaited only if the candidate lacks what it had named as committed: failover must
 * not wait for it.
 *
 * A voter that has not answered may have entries of a term that the copy has forgotten. If that
 * term had a second leader, different entries would look the same, and replicas would differ
 * unnoticed. So a campaign without such a voter skips a random number of terms. So does that of a
 * replica that was cut off: it may have missed that term, and get the copy's vote. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/prng.h"
#include "raft/raft_private.h"

#define WAIT_TIMEOUTS 3    /* a rival's promise ends within one, and it stands within two more */
#define WAIT_LINK_MS  1000 /* for the rival's link to this replica */
#define SKIP_TERMS    4096 /* at least so many, and at most twice as many */

struct position {
    uint64_t term, index; /* of a log's last entry */
};

struct probe {
    uint64_t at_us;
    struct position log;
};

struct raft_doubt {
    struct probe last;           /* the last round of pre-votes to the rivals */
    uint64_t until_us;           /* the end of the wait; 0: no vote was withheld yet */
    uint64_t asked_us;           /* when a vote was last wanted */
    uint64_t best_id;            /* the candidate with the best log so far; 0: none */
    struct position best;        /* ... and that log */
    struct raft_message waiting; /* a request with that log; from 0: none */
    unsigned cleared_count;
    uint64_t cleared[RAFT_MEMBERS_MAX]; /* replicas that are not ahead of it, or of the own log */
};

void raft_doubt_begin(struct raft *r)
{
    CHECK(r->limits->links != NULL && r->limits->links->rivals != NULL);
    r->doubt = mem_zalloc(sizeof(*r->doubt));
}

void raft_doubt_end(struct raft *r)
{
    free(r->doubt);
    r->doubts = false;
    r->fresh_us = 0;
}

void raft_doubt_leader_heard(struct raft *r)
{
    *r->doubt = (struct raft_doubt){.cleared_count = 1, .cleared = {r->leader}};
}

static bool is_ahead(struct position a, struct position b)
{
    return a.term != b.term ? a.term > b.term : a.index > b.index;
}

static bool is_cleared(const struct raft_doubt *d, uint64_t id)
{
    for (unsigned i = 0; i < d->cleared_count; i++)
        if (d->cleared[i] == id)
            return true;
    return false;
}

static void clear(struct raft_doubt *d, uint64_t id)
{
    if (!is_cleared(d, id) && d->cleared_count < RAFT_MEMBERS_MAX)
        d->cleared[d->cleared_count++] = id;
}

/* Returns whether the candidate has to wait. *ret_rivals gets those that are not cleared. */
static bool waits(struct raft *r, uint64_t candidate, struct position log,
                  struct raft_config *ret_rivals)
{
    struct raft_doubt *d = r->doubt;
    struct raft_config all = {0};
    r->limits->links->rivals(r->limits->links, r->group, &all);
    uint64_t wait_us = raft_ms(WAIT_LINK_MS + WAIT_TIMEOUTS * (uint64_t)raft_leader_timeout_ms(r));
    if (r->now_us > d->asked_us + wait_us)
        d->until_us = 0; /* that election has ended without a leader */
    /* Forget a best log that can't lead any more. */
    if (d->best_id != 0 && d->best_id != candidate && raft_config_find(&all, d->best_id) == NULL)
        *d = (struct raft_doubt){.last = d->last, .until_us = d->until_us};
    d->asked_us = r->now_us;
    if (candidate != r->id)
        clear(d, candidate);
    if (candidate != r->id && is_ahead(log, d->best)) {
        d->best_id = candidate;
        d->best = log;
        d->waiting.from = 0;
    }
    if (d->until_us != 0 && r->now_us >= d->until_us)
        return false;
    for (unsigned i = 0; i < all.count; i++)
        if (!is_cleared(d, all.members[i].id))
            ret_rivals->members[ret_rivals->count++] = all.members[i];
    bool must = ret_rivals->count > 0 || is_ahead(d->best, log) || log.index < r->leader_commit;
    if (must && d->until_us == 0)
        d->until_us = r->now_us + wait_us;
    return must;
}

/* A rival that doubts asks in turn, so each log is asked about once in a heartbeat at most. */
static void ask(struct raft *r, const struct raft_config *rivals, uint64_t term)
{
    struct raft_doubt *d = r->doubt;
    bool is_recent =
        d->last.at_us != 0 && r->now_us < d->last.at_us + raft_ms(r->limits->heartbeat_ms);
    if (is_recent && !is_ahead(d->best, d->last.log))
        return;
    d->last = (struct probe){r->now_us, d->best};
    for (const struct raft_member *m = rivals->members; m < rivals->members + rivals->count; m++) {
        struct raft_message request = raft_message_to(r, m->id, MESSAGE_VOTE_REQUEST);
        request.term = term;
        request.vote_request = (struct message_vote_request){
            .flags = VOTE_PRE, .last_index = d->best.index, .last_term = d->best.term};
        raft_send_now(r, m->node, &request);
    }
}

bool raft_doubt_withholds(struct raft *r, const struct raft_message *request)
{
    struct raft_doubt *d = r->doubt;
    struct position log = {request->vote_request.last_term, request->vote_request.last_index};
    struct raft_config rivals = {0};
    if (d->waiting.from == request->from)
        d->waiting.from = 0;
    if (!waits(r, request->from, log, &rivals))
        return false;
    if (d->waiting.from == 0 && !is_ahead(d->best, log)) {
        d->waiting = *request;
        ask(r, &rivals, request->term + !(request->vote_request.flags & VOTE_PRE));
    }
    return true;
}

/* The replica's own pre-votes have asked the rivals. */
bool raft_doubt_delays_campaign(struct raft *r)
{
    struct raft_config rivals = {0};
    return waits(r, r->id, (struct position){r->log.last_term, r->log.last_index}, &rivals);
}

static bool was_cut_off(const struct raft *r)
{
    uint64_t failover_us = raft_ms(WAIT_TIMEOUTS * (uint64_t)raft_leader_timeout_ms(r));
    return r->term != 0 && r->now_us - r->heard_us > failover_us;
}

uint64_t raft_doubt_skipped_terms(const struct raft *r)
{
    const struct raft_links *links = r->limits->links;
    struct raft_config linked = {0};
    struct prng p = prng_make(r->random);
    if (!r->doubts && (!was_cut_off(r) || links == NULL || links->rivals == NULL))
        return 0;
    if (!r->doubts)
        links->rivals(links, r->group, &linked);
    for (unsigned i = 0; i < r->config->count; i++) {
        uint64_t id = r->config->members[i].id;
        bool is_heard =
            r->doubts ? is_cleared(r->doubt, id) : raft_config_find(&linked, id) != NULL;
        if (id != r->id && raft_config_votes(r->config, id) && !is_heard)
            return SKIP_TERMS + prng_below(&p, SKIP_TERMS);
    }
    return 0;
}

void raft_doubt_granted(struct raft *r, uint64_t by)
{
    struct raft_doubt *d = r->doubt;
    struct raft_config rivals = {0};
    clear(d, by);
    if (d->waiting.from == 0 || waits(r, d->waiting.from, d->best, &rivals))
        return;
    const struct raft_message request = d->waiting;
    d->waiting.from = 0;
    raft_recv_vote_request(r, &request);
}
