/* Leads a comparison of the owners' rows, range by range (replica_scrub.h). */
#include <stdlib.h>

#include "base/mem.h"
#include "base/status.h"
#include "replica/replica_scrub.h"

#define ASK_US    1000000  /* resend interval */
#define ANSWER_US 60000000 /* an owner that takes longer to answer is left out */
#define AGAIN_MAX 20       /* how often a range may restart because the floor rose */

enum phase {
    PHASE_READS, /* the leader reads a page of its own rows */
    PHASE_ASKS,  /* it waits for the other owners' answers for that range */
    PHASE_MENDS,
};

struct peer {
    bool in, answered, same, again, wrong, unread;
    struct buffer rows, end;
    struct dots seen;
    struct buffer mend;
};

struct scrub_lead {
    enum phase phase;
    uint64_t page, begun_us, asked_us, expired_ms;
    unsigned again;
    struct buffer from, to;         /* the current range */
    uint64_t rows, hash;            /* the leader's digest of the range */
    struct buffer until;            /* end of the part of the range that all answers cover */
    struct peer peers[MEMBERS_MAX]; /* by slot; the leader's own slot gets no messages */
    struct replica_compared result;
};

static void peer_clear(struct peer *p)
{
    buffer_free(&p->rows);
    buffer_free(&p->end);
    buffer_free(&p->mend);
    dots_free(&p->seen);
    p->answered = p->same = p->again = false;
}

void scrub_lead_free(struct replica_scrub *x)
{
    struct scrub_lead *l = x->lead;
    if (l == NULL)
        return;
    for (unsigned i = 0; i < MEMBERS_MAX; i++)
        peer_clear(&l->peers[i]);
    buffer_free(&l->from);
    buffer_free(&l->to);
    buffer_free(&l->until);
    free(l);
    x->lead = NULL;
}

static bool is_peer(const struct replica_scrub *x, unsigned i)
{
    return x->lead->peers[i].in && i != x->r->self;
}

/* Sends the step to all owners that have not answered yet. */
static void tell(struct replica_scrub *x, enum q_scrub_step step)
{
    struct scrub_lead *l = x->lead;
    struct raft_message m = {.code = MESSAGE_Q_SCRUB};
    l->asked_us = x->r->ops->now_us(x->r->ctx);
    m.q_scrub.id = x->id;
    m.q_scrub.step = (uint8_t)step;
    m.q_scrub.page = l->page;
    m.q_scrub.from = buffer_slice(&l->from);
    m.q_scrub.purge = x->purge;
    if (step == Q_SCRUB_PAGE) {
        m.q_scrub.expired_ms = l->expired_ms;
        m.q_scrub.to = buffer_slice(&l->to);
        m.q_scrub.rows = l->rows;
        m.q_scrub.hash = l->hash;
    }
    for (unsigned i = 0; i < MEMBERS_MAX; i++) {
        if (!is_peer(x, i) || l->peers[i].answered)
            continue;
        if (step == Q_SCRUB_MEND)
            m.q_scrub.ops = buffer_slice(&l->peers[i].mend);
        replica_send(x->r, i, &m);
    }
}

/* Ends the comparison, reports its result, and frees x. */
static void end(struct replica_scrub *x, bool whole)
{
    struct replica *r = x->r;
    struct scrub_lead *l = x->lead;
    struct replica_compared result = l->result;
    result.whole = result.all = whole;
    for (unsigned i = 0; i < MEMBERS_MAX; i++) {
        l->peers[i].answered = false;
        result.all = result.all && (l->peers[i].in || r->owner[i].id == 0);
        if (l->peers[i].wrong) {
            result.wrong++;
            result.wrong_id = r->owner[i].id;
        }
        if (l->peers[i].unread) {
            result.unread++;
            result.unread_id = r->owner[i].id;
        }
        result.bad += l->peers[i].wrong || l->peers[i].unread;
    }
    tell(x, Q_SCRUB_OVER);
    scrub_end(r);
    if (r->ops->compared != NULL)
        r->ops->compared(r->ctx, &result);
}

void scrub_lead_unreadable(struct replica_scrub *x, bool damaged)
{
    x->lead->peers[x->r->self].unread = damaged;
    end(x, false);
}

static void enter(struct replica_scrub *x, enum phase phase)
{
    x->lead->phase = phase;
    x->lead->begun_us = x->r->ops->now_us(x->r->ctx);
}

/* Restarts the range from a new snapshot. The floor has risen, so purged records could appear
 * lost. */
static void look_again(struct replica_scrub *x)
{
    if (x->lead->again++ >= AGAIN_MAX) {
        end(x, false);
        return;
    }
    enter(x, PHASE_READS);
    scrub_look(x, buffer_slice(&x->lead->from));
}

/* --- one range --- */

static void ask(struct replica_scrub *x)
{
    struct scrub_lead *l = x->lead;
    buffer_clear(&l->to);
    if (!x->last)
        buffer_append_slice(&l->to, buffer_slice(&x->end));
    l->page++;
    l->expired_ms = x->r->ops->now_ms(x->r->ctx);
    scrub_digest(x, buffer_slice(&l->to), l->expired_ms, &l->rows, &l->hash);
    for (unsigned i = 0; i < MEMBERS_MAX; i++)
        peer_clear(&l->peers[i]);
    enter(x, PHASE_ASKS);
    tell(x, Q_SCRUB_PAGE);
}

/* Moves on to the range that starts at `until`. */
static void advance(struct replica_scrub *x)
{
    struct scrub_lead *l = x->lead;
    struct slice until = buffer_slice(&l->until);
    if (slice_equal(until, buffer_slice(&l->to)))
        l->result.rows += l->rows;
    if (until.len == 0) {
        end(x, true);
        return;
    }
    l->again = 0;
    scrub_drop(x, until);
    buffer_clear(&l->from);
    buffer_append_slice(&l->from, until);
    enter(x, PHASE_READS);
    scrub_lead_go(x);
}

/* Sets `until` to the lowest end of the ranges that the owners sent. */
static void set_until(struct scrub_lead *l)
{
    struct slice until = buffer_slice(&l->to);
    for (unsigned i = 0; i < MEMBERS_MAX; i++) {
        struct slice other = buffer_slice(&l->peers[i].end);
        if (l->peers[i].in && l->peers[i].answered && !l->peers[i].same && other.len > 0 &&
            (until.len == 0 || slice_compare(other, until) < 0))
            until = other;
    }
    buffer_clear(&l->until);
    buffer_append_slice(&l->until, until);
}

static void judge(struct replica_scrub *x)
{
    struct replica *r = x->r;
    struct scrub_lead *l = x->lead;
    struct scrub_has has[MEMBERS_MAX] = {0};
    bool any = false;
    for (unsigned i = 0; i < MEMBERS_MAX; i++)
        has[i] = (struct scrub_has){.in = l->peers[i].in,
                                    .same = l->peers[i].same,
                                    .rows = buffer_slice(&l->peers[i].rows),
                                    .seen = &l->peers[i].seen};
    has[r->self] = (struct scrub_has){
        .in = true, .rows = slice_make(x->rows.data, x->checked), .seen = &x->seen};
    l->result.unjudged += scrub_judge(r, has, r->self, buffer_slice(&l->until), l->expired_ms);
    for (unsigned i = 0; i < MEMBERS_MAX; i++) {
        l->peers[i].mend = has[i].mend;
        l->peers[i].answered = has[i].mend.len == 0;
        any |= has[i].mend.len > 0;
    }
    if (!any) {
        advance(x);
        return;
    }
    enter(x, PHASE_MENDS);
    tell(x, Q_SCRUB_MEND);
    if (has[r->self].mend.len > 0)
        scrub_mend(x, l->page, x->purge, buffer_slice(&l->peers[r->self].mend));
}

static void compare(struct replica_scrub *x)
{
    struct scrub_lead *l = x->lead;
    bool same = true;
    for (unsigned i = 0; i < MEMBERS_MAX; i++)
        same = same && (!is_peer(x, i) || l->peers[i].same);
    set_until(l);
    if (same)
        advance(x);
    else if (scrub_is_old(x)) /* the answers carried the other owners' floors */
        look_again(x);
    else
        judge(x);
}

static void mended(struct replica_scrub *x)
{
    bool again = false;
    for (unsigned i = 0; i < MEMBERS_MAX; i++)
        again |= x->lead->peers[i].in && x->lead->peers[i].again;
    if (again)
        look_again(x);
    else
        advance(x);
}

void scrub_lead_go(struct replica_scrub *x)
{
    struct scrub_lead *l = x->lead;
    if (l->phase == PHASE_READS) {
        if (x->reads)
            return;
        if (x->checked == 0 && !x->last)
            scrub_read(x);
        else if (x->put <= x->r->durable)
            ask(x);
        return;
    }
    unsigned peers = 0;
    for (unsigned i = 0; i < MEMBERS_MAX; i++) {
        peers += is_peer(x, i);
        bool asked = is_peer(x, i) || (l->phase == PHASE_MENDS && i == x->r->self);
        if (asked && !l->peers[i].answered)
            return;
    }
    if (peers == 0)
        end(x, false);
    else if (l->phase == PHASE_ASKS)
        compare(x);
    else
        mended(x);
}

/* --- answers --- */

/* Whether all rows are valid records, the first is not before the range, and `end` is past the
 * range's start. */
static bool is_sane(const struct replica_scrub *x, struct slice rows, struct slice end)
{
    struct slice from = buffer_slice(&x->lead->from), first = rows;
    struct record_op op;
    if ((end.len > 0 && slice_compare(end, from) <= 0) ||
        (from.len > 0 && scrub_next(x->r, &first, from, &op)))
        return false;
    while (scrub_next(x->r, &rows, slice_make(NULL, 0), &op))
        ;
    return rows.len == 0;
}

void scrub_lead_mended(struct replica_scrub *x, unsigned owner, enum q_scrub_state state)
{
    struct peer *p = &x->lead->peers[owner];
    p->answered = true;
    p->again = state != Q_SCRUB_MENDED;
    p->wrong |= x->mend.mended > 0;
    x->lead->result.mended += x->mend.mended;
    scrub_lead_go(x);
}

void scrub_lead_answered(struct replica_scrub *x, unsigned from, const struct raft_message *m)
{
    const struct message_q_scrubbed *q = &m->q_scrubbed;
    struct scrub_lead *l = x->lead;
    struct peer *p = &l->peers[from];
    bool mends = q->state == Q_SCRUB_MENDED || q->state == Q_SCRUB_AGAIN;
    if (!is_peer(x, from))
        return;
    if (q->state == Q_SCRUB_AWAY || q->state == Q_SCRUB_UNREAD) {
        p->in = false;
        p->unread |= q->state == Q_SCRUB_UNREAD;
        scrub_lead_go(x);
        return;
    }
    if (q->page != l->page || p->answered || l->phase != (mends ? PHASE_MENDS : PHASE_ASKS))
        return;
    if (mends) {
        p->again = q->state == Q_SCRUB_AGAIN;
        p->wrong |= q->mended > 0;
        l->result.mended += q->mended;
    } else {
        p->same = q->state == Q_SCRUB_SAME;
        p->in = dots_decode(q->dots, &p->seen) == 0 && is_sane(x, q->ops, q->end);
        buffer_append_slice(&p->rows, q->ops);
        buffer_append_slice(&p->end, q->end);
    }
    p->answered = true;
    scrub_lead_go(x);
}

/* --- timers --- */

void scrub_lead_tick(struct replica_scrub *x, uint64_t now_us)
{
    struct scrub_lead *l = x->lead;
    if (l->phase == PHASE_READS || now_us < l->asked_us + ASK_US)
        return;
    for (unsigned i = 0; i < MEMBERS_MAX; i++)
        if (is_peer(x, i) && !l->peers[i].answered &&
            (now_us >= l->begun_us + ANSWER_US || !replica_there(x->r, i)))
            l->peers[i].in = false;
    tell(x, l->phase == PHASE_ASKS ? Q_SCRUB_PAGE : Q_SCRUB_MEND);
    scrub_lead_go(x);
}

uint64_t scrub_lead_due_us(const struct replica_scrub *x)
{
    return x->lead->phase == PHASE_READS ? UINT64_MAX : x->lead->asked_us + ASK_US;
}

/* --- starting --- */

static bool takes_part(const struct replica *r, unsigned i)
{
    return r->owner[i].id != 0 && replica_there(r, i);
}

bool replica_may_compare(const struct replica *r)
{
    unsigned others = 0;
    for (unsigned i = 0; i < r->slots; i++) {
        others += i != r->self && takes_part(r, i);
        if (takes_part(r, i) && r->owner[i].id < r->id)
            return false;
    }
    return others > 0 && r->stage == RING_SETTLED && !r->silent && !replica_is_behind(r) &&
           replica_sure(r) && flushed_compares(r);
}

bool replica_compares(const struct replica *r)
{
    return r->scrub != NULL && r->scrub->lead != NULL;
}

bool replica_compare(struct replica *r)
{
    if (replica_compares(r) || !replica_may_compare(r))
        return false;
    scrub_end(r); /* leave a comparison begun while this replica was unreachable */
    struct replica_scrub *x = scrub_new(r, r->ops->random(r->ctx) | 1, r->self);
    struct scrub_lead *l = x->lead = mem_zalloc(sizeof(*l));
    for (unsigned i = 0; i < r->slots; i++)
        l->peers[i].in = takes_part(r, i);
    enter(x, PHASE_READS);
    tell(x, Q_SCRUB_PAGE); /* page 0: all owners take their snapshots at about the same time */
    scrub_look(x, slice_make(NULL, 0));
    return true;
}
