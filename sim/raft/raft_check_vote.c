/* The checkers of what a vote promises and breaks, by what came to the voter and what it said.
 *
 * A round of a leader that a replica answered is a promise: it gives no vote for election_ms from
 * the moment at which the round came (6.4.1), whatever happens to it meanwhile, not even to itself.
 * A HEARTBEAT_PROMISE is one for the time that it names. Judged by the world's time, in which its
 * clock may run as fast as clocks do. A transfer's votes are exempt (3.10). A pulse is such a
 * round, and such an answer, for each replica that is bound under its epoch. */
#include "sim/raft/raft_check_private.h"
#include "sim/world/clock.h"
#include "wire/frame.h"

#define PPM 1000000

static struct check_asked *asked_find(struct check_replica *r, uint64_t term, uint64_t candidate)
{
    for (unsigned i = 0; i < CHECK_ASKED; i++)
        if (r->asked[i].term == term && r->asked[i].candidate == candidate)
            return &r->asked[i];
    return NULL;
}

/* (3.6.1) */
static bool log_better(uint64_t term, uint64_t index, uint64_t other_term, uint64_t other_index)
{
    return term > other_term || (term == other_term && index > other_index);
}

static void note_asked(struct check_replica *r, const struct raft_message *m,
                       const struct raft_status *s, uint64_t now_us)
{
    struct check_asked *asked = asked_find(r, m->term, m->from);
    if (asked == NULL) {
        asked = &r->asked[r->asked_next++ % CHECK_ASKED];
        *asked = (struct check_asked){
            .term = m->term,
            .candidate = m->from,
            .last_index = m->vote_request.last_index,
            .last_term = m->vote_request.last_term,
            .own_index = s->last_index,
            .own_term = s->last_term,
        };
    }
    asked->at_us = now_us;
    if (log_better(asked->own_term, asked->own_index, s->last_term, s->last_index)) {
        asked->own_index = s->last_index;
        asked->own_term = s->last_term;
    }
}

static void note_round(struct check_replica *r, uint64_t term, uint64_t round, uint64_t now_us)
{
    for (unsigned i = 0; i < CHECK_ROUNDS; i++)
        if (r->rounds[i].term == term && r->rounds[i].round == round)
            return;
    r->rounds[r->rounds_next++ % CHECK_ROUNDS] = (struct check_round){term, round, now_us};
}

void check_received(struct raft_check *c, const struct raft_message *m, const struct raft_status *s)
{
    struct check_replica *r = check_replica(c, m->group, m->to);
    uint64_t now_us = world_now_us(c->world);
    switch (m->code) {
    case MESSAGE_VOTE_REQUEST:
        if (!(m->vote_request.flags & VOTE_PRE))
            note_asked(r, m, s, now_us);
        break;
    case MESSAGE_APPEND:
        note_round(r, m->term, m->append.round, now_us);
        break;
    case MESSAGE_HEARTBEAT:
        note_round(r, m->term, m->heartbeat.round, now_us);
        break;
    default:
        break;
    }
}

/* The next replica that is bound under that epoch; NULL at the end. */
static struct check_replica *next_bound(struct raft_check *c, uint64_t epoch, size_t *at)
{
    uint64_t id;
    void *found;
    while (epoch != 0 && map64_next(c->replicas, at, &id, &found))
        if (((struct check_replica *)found)->bound_epoch == epoch)
            return found;
    return NULL;
}

static void pulse_received(struct raft_check *c, const struct raft_message *m)
{
    size_t at = 0;
    for (struct check_replica *r; (r = next_bound(c, m->to, &at)) != NULL;)
        note_round(r, r->bound_term, m->term, world_now_us(c->world));
}

void check_pulse_sent(struct raft_check *c, const struct raft_message *m)
{
    size_t at = 0;
    for (struct check_replica *r; (r = next_bound(c, m->from, &at)) != NULL;) {
        if (r->term > r->bound_term)
            world_fail(c->world, "vote_in_lease",
                       "group %" PRIu32 " replica %016" PRIx64 " is in term %" PRIu64
                       ", and pulses still support its leader of term %" PRIu64,
                       r->group, r->id, r->term, r->bound_term);
        struct raft_message answer = {
            .term = r->bound_term, .heartbeat_promise = {m->pulse.answered, m->pulse.promise_ms}};
        check_promise_given(r, &answer);
    }
}

void raft_check_received(struct raft_check *c, unsigned node, struct groups *groups,
                         struct slice bytes)
{
    struct frame frame;
    struct raft_message m;
    if (frame_parse(bytes, RAFT_PLAN_CLUSTER, node, NULL, &frame) < 0)
        return;
    while (frame_next(&frame, NULL, &m) == 0) {
        if (m.code == MESSAGE_PULSE) {
            pulse_received(c, &m);
            continue;
        }
        struct group *g = m.group < c->plan->groups ? groups_find(groups, m.group) : NULL;
        struct group_status status;
        if (g == NULL)
            continue;
        group_status(g, &status);
        if (status.state == GROUP_RUNNING && status.id == m.to)
            check_received(c, &m, &status.raft);
    }
}

void check_round_answered(struct check_replica *r, uint64_t term, uint64_t round)
{
    for (unsigned i = 0; i < CHECK_ROUNDS; i++) {
        const struct check_round *x = &r->rounds[i];
        if (x->term == term && x->round == round && x->at_us >= r->promise_us) {
            r->promise_us = x->at_us;
            r->promise_term = term;
        }
    }
}

/* The shortest that promise_ms of a clock can last. */
static uint64_t promise_lasts_us(uint32_t promise_ms)
{
    return promise_ms * UINT64_C(1000) * PPM / (PPM + SIM_CLOCK_DRIFT_PPM_MAX);
}

void check_promise_given(struct check_replica *r, const struct raft_message *m)
{
    const struct message_heartbeat_promise *p = &m->heartbeat_promise;
    check_round_answered(r, m->term, p->round);
    for (unsigned i = 0; i < CHECK_ROUNDS; i++) {
        const struct check_round *x = &r->rounds[i];
        uint64_t end_us = x->at_us + promise_lasts_us(p->promise_ms);
        if (x->term == m->term && x->round == p->round && end_us > r->long_end_us) {
            r->long_us = x->at_us;
            r->long_end_us = end_us;
            r->long_term = m->term;
        }
    }
}

void check_promises_kept(struct raft_check *c, const struct check_replica *r, uint64_t term,
                         uint8_t flags, uint64_t at_us)
{
    if (flags & VOTE_TRANSFER)
        return;
    bool promised = r->promise_us != 0 && r->promise_term < term;
    if (promised && at_us >= r->promise_us &&
        at_us + 1 < r->promise_us + promise_lasts_us(c->plan->limits.election_ms))
        world_fail(c->world, "vote_in_lease",
                   "group %" PRIu32 " replica %016" PRIx64 " votes in term %" PRIu64 ", %" PRIu64
                   " us after the round of term %" PRIu64 " that it answered",
                   r->group, r->id, term, at_us - r->promise_us, r->promise_term);
    if (r->long_term < term && at_us >= r->long_us && at_us + 1 < r->long_end_us)
        world_fail(c->world, "vote_in_lease",
                   "group %" PRIu32 " replica %016" PRIx64 " votes in term %" PRIu64 ", %" PRIu64
                   " us before its promise of term %" PRIu64 " ends",
                   r->group, r->id, term, r->long_end_us - at_us, r->long_term);
}

void check_vote_given(struct raft_check *c, struct check_replica *r, const struct raft_message *m)
{
    const struct check_asked *asked = asked_find(r, m->term, m->to);
    if (asked == NULL)
        return; /* long ago */
    if (log_better(asked->own_term, asked->own_index, asked->last_term, asked->last_index))
        world_fail(c->world, "vote_behind",
                   "group %" PRIu32 " replica %016" PRIx64 ", whose log ends with %" PRIu64
                   " of term %" PRIu64 ", votes in term %" PRIu64
                   " for a log that ends with %" PRIu64 " of term %" PRIu64,
                   r->group, r->id, asked->own_index, asked->own_term, m->term, asked->last_index,
                   asked->last_term);
    check_promises_kept(c, r, m->term, m->vote.flags, asked->at_us);
}
