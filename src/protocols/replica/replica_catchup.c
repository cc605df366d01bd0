/* Catch-up: a replica fetches the writes that it missed through downtime, lost messages, or the
 * loss of its log's tail.
 *
 * Owners announce their dots to one another: once a second while the dots change, then with
 * backoff, and on request (replica_lag.c). A replica that still lacks some of them a second later
 * asks that owner for the records, page by page (replica_give.c). The last page carries the
 * sender's dots as of the first request. They count as seen here only after all pages are applied,
 * because their records may be in any page.
 *
 * While the partition moves, owners announce more often, and at once if a stage waits for that
 * (replica_members.c). */
#include "base/bytes.h"
#include "base/check.h"
#include "base/planted.h"
#include "base/status.h"
#include "replica/replica_private.h"

/* A missing page is requested again. The first one is retried sooner, as the sender may not know
 * this replica yet. After TRIES_MAX requests another owner is asked. */
#define ASK_US       1000000
#define ASK_FIRST_US 50000
#define TRIES_MAX    10
#define WAITS_MAX    300      /* keep-alives per page, one every ASK_US */
#define TELL_GAP_US  60000000 /* longest interval between announcements */
#define REFUSED_US   1000000  /* backoff after a refused record; doubles each time */
#define DOUBT_ASK_US 100000
#define TELL_MOVE_US 50000
#define TELL_SOON_US 5000 /* announcement interval while a move waits for this replica */

enum { DOTS_SURE = 1, DOTS_ASKS = 2 }; /* bits of q_dots.sure */

/* --- announcing dots --- */

/* An owner that is reachable again has missed announcements, so the backoff is reset. */
static void look_who_is_there(struct replica *r)
{
    for (unsigned i = 0; i < r->slots; i++) {
        bool there = r->owner[i].id != 0 && replica_there(r, i);
        if (there && !r->owner[i].there)
            r->tell_gap_us = REPLICA_TELL_US;
        r->owner[i].there = there;
    }
}

/* Sends the pending announcement once it is durable: a replica must not lose announced dots. */
void catchup_durable(struct replica *r)
{
    struct raft_message m = {.code = MESSAGE_Q_DOTS};
    struct dots seen = {0};
    if (r->telling.len == 0 || r->telling_put > r->durable)
        return;
    m.q_dots.sure = (r->telling_sure ? DOTS_SURE : 0) | (r->telling_asks ? DOTS_ASKS : 0);
    m.q_dots.dots = buffer_slice(&r->telling);
    for (unsigned i = 0; i < r->slots; i++)
        replica_send(r, i, &m);
    if (r->stage != RING_SETTLED && dots_decode(m.q_dots.dots, &seen) == 0)
        members_told(r, r->self, r->telling_sure, &seen);
    dots_free(&seen);
    buffer_clear(&r->telling);
}

static uint64_t tell_due_us(const struct replica *r)
{
    return r->told_us + (r->stage == RING_SETTLED ? r->tell_gap_us
                         : members_wait(r)        ? TELL_SOON_US
                                                  : TELL_MOVE_US);
}

static void tell(struct replica *r, uint64_t now_us)
{
    if (now_us < tell_due_us(r) || r->telling.len > 0)
        return;
    r->told_us = now_us;
    /* A leaving replica first finishes its requests: its announcement starts the next stage, in
     * which it gets no answers. The wait is limited, as reads aimed at this replica may keep
     * arriving. */
    r->tells_again = replica_leaves(r) && r->opens_count + r->looks_count > 0 &&
                     now_us < r->hurry_us + r->timeout_us;
    if (r->tells_again)
        return;
    r->tell_gap_us = 2 * r->tell_gap_us < TELL_GAP_US ? 2 * r->tell_gap_us : TELL_GAP_US;
    if (r->unkept)
        replica_state_keep(r);
    r->unkept = false;
    dots_encode(&r->telling, &r->seen);
    r->telling_put = r->puts;
    r->telling_sure = replica_sure(r) && !r->recall.needed;
    r->telling_asks = r->news;
    r->news = false;
    catchup_durable(r);
}

void catchup_ask(struct replica *r)
{
    r->news = true;
    r->told_us = 0;
    r->tell_gap_us = REPLICA_TELL_US; /* with told_us 0, a longer gap could still exceed now_us() */
}

/* Records that this replica has all writes that the owner had at some time during this replica's
 * current incarnation. */
static void caught_up(struct replica *r, struct replica_owner *owner, uint8_t caught)
{
    owner->caught = caught > owner->caught ? caught : owner->caught;
    r->doubtful = !replica_sure(r); /* an ended doubt stays ended, even if the members change */
    r->fresh &= r->doubtful;
    if (!r->doubtful)
        r->told_us = 0; /* announce the end of the doubt at once */
}

void catchup_dots(struct replica *r, unsigned from, const struct raft_message *m, bool knows)
{
    struct replica_owner *owner = &r->owner[from];
    struct dots theirs = {0};
    if (dots_decode(m->q_dots.dots, &theirs) != 0) {
        r->dropped++;
        return;
    }
    if (!replica_actor_check(r, owner, &theirs)) {
        dots_free(&theirs);
        return;
    }
    lost_heard(r, from, m->q_dots.dots);
    dots_merge(&owner->kept, &theirs);
    if (m->term == r->epoch)
        members_told(r, from, (m->q_dots.sure & DOTS_SURE) != 0, &theirs);
    if (m->q_dots.sure & DOTS_ASKS) {
        r->told_us = 0;
        r->tell_gap_us = REPLICA_TELL_US; /* with told_us 0, a longer gap could exceed now_us() */
    }
    if (r->tell_gap_us > REPLICA_TELL_US && !dots_cover(&theirs, &r->seen))
        r->tell_gap_us = REPLICA_TELL_US;
    if (dots_cover(&r->seen, &theirs)) {
        dots_free(&theirs);
        dots_free(&owner->told);
        owner->even_us = r->ops->now_us(r->ctx);
        if (r->doubtful && knows && (m->q_dots.sure & DOTS_SURE) && owner->caught != CAUGHT_SURE) {
            caught_up(r, owner, CAUGHT_SURE); /* a stream would bring nothing new */
            replica_state_keep(r);
        }
    } else if (owner->told.count > 0 && !dots_cover(&r->seen, &owner->told)) {
        dots_free(&theirs); /* earlier dots are still missing: keep them and their told_us */
    } else {
        dots_free(&owner->told);
        owner->told = theirs;
        owner->told_us = r->ops->now_us(r->ctx);
    }
}

/* --- incoming rows --- */

static void stream_end(struct replica *r)
{
    struct replica_stream *s = &r->stream;
    s->on = s->applies = false;
    buffer_free(&s->ops);
    dots_free(&s->dots);
}

static void stream_ask(struct replica *r, uint64_t now_us)
{
    struct replica_stream *s = &r->stream;
    struct raft_message m = {.code = MESSAGE_Q_WANT};
    buffer_clear(&r->out);
    if (s->page == 0)
        dots_encode(&r->out, &r->seen);
    m.q_want.stream = s->id;
    m.q_want.source = s->source;
    m.q_want.page = s->page;
    m.q_want.dots = buffer_slice(&r->out);
    s->asked_us = now_us;
    s->tries++;
    replica_send(r, s->from, &m);
}

/* Sends a keep-alive and returns true while the current page waits for the disk, or another page
 * would not fit in memory. Keep-alives are limited, as the sender serves one owner at a time. */
static bool stream_waits(struct replica *r, uint64_t now_us)
{
    struct replica_stream *s = &r->stream;
    struct raft_message m = {.code = MESSAGE_Q_WANT};
    bool room = r->ops->room == NULL || r->ops->room(r->ctx, REPLICA_PAGE_BYTES);
    if (!s->applies && (room || s->source == 0 || s->waits >= WAITS_MAX))
        return false;
    s->asked_us = now_us;
    m.q_want = (struct message_q_want){.stream = s->id, .source = s->source, .page = PAGE_NONE};
    if (s->waits < WAITS_MAX) {
        s->waits++;
        replica_send(r, s->from, &m);
    }
    return true;
}

static void stream_begin(struct replica *r, unsigned from, uint64_t now_us)
{
    struct replica_stream *s = &r->stream;
    s->on = true;
    s->from = from;
    s->id = r->ops->random(r->ctx) | 1;
    s->source = 0;
    s->page = 0;
    s->tries = s->waits = 0;
    stream_ask(r, now_us);
}

static uint64_t stream_due_us(const struct replica_stream *s)
{
    uint64_t wait_us = s->source == 0 ? (uint64_t)ASK_FIRST_US << s->tries : ASK_US;
    return s->asked_us + (wait_us < ASK_US ? wait_us : ASK_US);
}

/* Called when all pages are applied. */
static void stream_done(struct replica *r)
{
    r->refused_us = 0;
    struct replica_stream *s = &r->stream;
    struct replica_owner *owner = &r->owner[s->from];
    replica_saw_all(r, &s->dots);
    r->tell_gap_us = REPLICA_TELL_US;
    if (r->doubtful)
        caught_up(r, owner,
                  s->sure == Q_ROWS_SURE    ? CAUGHT_SURE
                  : s->sure == Q_ROWS_EMPTY ? CAUGHT_EMPTY
                                            : CAUGHT_DOUBTFUL);
    /* Wait for the other owners' announcements: they may have nothing more to send. */
    r->catchup_us = r->ops->now_us(r->ctx) + DOUBT_ASK_US;
    stream_end(r);
    replica_state_keep(r);
}

static void stream_apply(struct replica *r);

static void on_fetched(struct replica_fetch *fetch, int st)
{
    struct replica *r = container_of(fetch, struct replica, stream.fetch);
    buffer_clear(&r->scratch);
    r->stream.applies = false;
    if (st != 0)
        stream_end(r); /* a new stream starts later */
    else
        stream_apply(r);
    replica_deliver(r);
}

/* Applies the rest of the page. Pauses at a record whose row has to be fetched first. */
static void stream_apply(struct replica *r)
{
    struct replica_stream *s = &r->stream;
    uint64_t now_us = r->ops->now_us(r->ctx);
    while (s->at < s->ops.len) {
        struct slice left = slice_make(s->ops.data + s->at, s->ops.len - s->at);
        struct record_op op;
        if (!replica_op(r, &left, &op)) {
            r->dropped++;
            stream_end(r);
            return;
        }
        buffer_clear(&r->scratch);
        bool skips =
            PLANTED(quorum_catchup_no_tombstones) && (op.record.flags & RECORD_TOMBSTONE) != 0;
        enum taken taken = skips ? TAKEN_KNOWN : replica_take(r, &op.key, &op.record);
        if (taken == TAKEN_COLD) {
            s->applies = true;
            s->fetch.done = on_fetched;
            flushed_follow(r, &op.key, &op.record);
            r->ops->fetch(r->ctx, &op.key, &s->fetch);
            return;
        }
        r->figures.caught_up += taken == TAKEN_NEWER;
        if (taken == TAKEN_REFUSED) {
            stream_end(r); /* a clock is off or needs a new reservation: retry with backoff */
            r->refused_us = r->refused_us == 0                ? REFUSED_US
                            : 2 * r->refused_us < TELL_GAP_US ? 2 * r->refused_us
                                                              : TELL_GAP_US;
            r->catchup_us = now_us + r->refused_us;
            return;
        }
        s->at = s->ops.len - left.len;
    }
    buffer_free(&s->ops); /* the next page may take long */
    if (!s->more) {
        stream_done(r);
        return;
    }
    if (PLANTED(quorum_clock_early))
        dots_merge(&r->seen, &s->dots);
    s->page++;
    s->tries = s->waits = 0;
    stream_ask(r, now_us);
}

void catchup_rows(struct replica *r, unsigned from, const struct raft_message *m)
{
    const struct message_q_rows *q = &m->q_rows;
    struct replica_stream *s = &r->stream;
    if (!s->on || s->applies || from != s->from || q->stream != s->id || q->page != s->page ||
        (s->source != 0 && q->source != s->source && !PLANTED(quorum_streams_mixed)))
        return;
    lost_heard(r, from, q->seen);
    dots_free(&s->dots);
    bool dots = !q->more || PLANTED(quorum_clock_early);
    if (dots && dots_decode(q->dots, &s->dots) != 0) {
        r->dropped++;
        return;
    }
    s->source = q->source;
    s->more = q->more;
    s->sure = q->sure;
    s->at = 0;
    buffer_clear(&s->ops);
    buffer_append_slice(&s->ops, q->ops);
    stream_apply(r);
}

/* --- timers --- */

static void stream_cancel(struct replica *r)
{
    if (r->stream.applies)
        r->ops->fetch_cancel(r->ctx, &r->stream.fetch);
    stream_end(r);
}

void catchup_free(struct replica *r)
{
    stream_cancel(r);
}

void catchup_forget(struct replica *r, unsigned member)
{
    if (r->stream.on && r->stream.from == member)
        stream_cancel(r);
}

/* Returns the slot to catch up from next, or r->slots. That is an owner whose announced writes are
 * overdue. A replica in doubt also asks each owner that counts, until that owner is CAUGHT_SURE. */
static unsigned next_source(struct replica *r, uint64_t now_us)
{
    bool sure = replica_sure(r);
    uint32_t count = r->counts[0] | r->counts[1];
    for (unsigned n = 1; n < r->slots; n++) {
        unsigned i = (r->self + n + r->turns) % r->slots;
        struct replica_owner *owner = &r->owner[i];
        if (i == r->self || owner->id == 0 || !replica_there(r, i))
            continue;
        if (!sure && owner->caught != CAUGHT_SURE && (count >> i & 1) != 0)
            return i;
        if (owner->told.count == 0 || now_us < owner->told_us + MISSED_US)
            continue;
        if (!dots_cover(&r->seen, &owner->told))
            return i;
        dots_free(&owner->told);
    }
    return r->slots;
}

void catchup_tick(struct replica *r, uint64_t now_us)
{
    struct replica_stream *s = &r->stream;
    r->looked_us = now_us;
    look_who_is_there(r);
    tell(r, now_us);
    if (s->on && now_us >= stream_due_us(s) && !stream_waits(r, now_us)) {
        if (s->tries >= TRIES_MAX || !replica_there(r, s->from))
            stream_end(r);
        else
            stream_ask(r, now_us);
    }
    if (s->on || now_us < r->catchup_us)
        return;
    r->catchup_us = now_us + DOUBT_ASK_US;
    r->turns++;
    unsigned from = next_source(r, now_us);
    if (from < r->slots)
        stream_begin(r, from, now_us);
}

uint64_t catchup_due_us(const struct replica *r)
{
    uint64_t due_us = tell_due_us(r);
    if (r->stream.on && stream_due_us(&r->stream) < due_us)
        due_us = stream_due_us(&r->stream);
    bool wants = !replica_sure(r);
    for (unsigned i = 0; i < r->slots; i++) {
        if (r->owner[i].id == 0)
            continue;
        wants |= r->owner[i].told.count > 0;
        if (!r->owner[i].there && i != r->self && r->looked_us + REPLICA_TELL_US < due_us)
            due_us = r->looked_us + REPLICA_TELL_US;
    }
    return wants && !r->stream.on && r->catchup_us < due_us ? r->catchup_us : due_us;
}
