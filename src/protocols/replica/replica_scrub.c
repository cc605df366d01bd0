/* Each owner's part in a comparison (replica_scrub.h): it reads its rows, answers for a range, and
 * restores the records that it has lost. */
#include "replica/replica_scrub.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"

#define KEYSPACE_BYTES 4
#define CUT_BYTES      (4 * SCRUB_PAGE_BYTES) /* an answer is cut at about this size */
#define IDLE_US        90000000               /* timeout for a leader that sends no requests */
#define HASH_STEP      UINT64_C(0x9e3779b97f4a7c15)

/* --- local rows --- */

struct replica_scrub *scrub_new(struct replica *r, uint64_t id, unsigned leader)
{
    struct replica_scrub *x = r->scrub = mem_zalloc(sizeof(*x));
    x->r = r;
    x->id = id;
    x->leader = leader;
    x->used_us = r->ops->now_us(r->ctx);
    return x;
}

static void walk_end(struct replica_scrub *x)
{
    if (x->walks)
        x->r->ops->walk_end(x->r->ctx, &x->walk);
    x->walks = x->reads = false;
}

static void mend_end(struct replica_scrub *x)
{
    if (x->mend.fetching)
        x->r->ops->fetch_cancel(x->r->ctx, &x->mend.fetch);
    buffer_free(&x->mend.ops);
    x->mend = (struct scrub_mend){0};
}

void scrub_end(struct replica *r)
{
    struct replica_scrub *x = r->scrub;
    if (x == NULL)
        return;
    r->scrub = NULL;
    scrub_lead_free(x);
    walk_end(x);
    mend_end(x);
    dots_free(&x->seen);
    buffer_free(&x->start);
    buffer_free(&x->rows);
    buffer_free(&x->end);
    buffer_free(&x->from);
    buffer_free(&x->to);
    free(x);
}

static void set(struct buffer *to, struct slice bytes)
{
    buffer_clear(to);
    buffer_append_slice(to, bytes);
}

/* Sets `to` to the position right after the key. */
static void set_behind(struct buffer *to, const struct key *key)
{
    uint8_t keyspace[KEYSPACE_BYTES];
    bytes_put_be32(keyspace, key->keyspace);
    set(to, slice_make(keyspace, sizeof(keyspace)));
    buffer_append_slice(to, key->bytes);
    buffer_append_u8(to, 0);
}

static bool is_before(const struct key *key, struct slice to)
{
    uint8_t keyspace[KEYSPACE_BYTES];
    if (to.len < KEYSPACE_BYTES)
        return true;
    bytes_put_be32(keyspace, key->keyspace);
    int order = memcmp(keyspace, to.data, KEYSPACE_BYTES);
    struct slice rest = slice_make(to.data + KEYSPACE_BYTES, to.len - KEYSPACE_BYTES);
    return order < 0 || (order == 0 && slice_compare(key->bytes, rest) < 0);
}

bool scrub_next(const struct replica *r, struct slice *left, struct slice to,
                struct record_op *ret_op)
{
    struct slice rest = *left;
    if (left->len == 0 || !replica_op(r, &rest, ret_op) || !is_before(&ret_op->key, to))
        return false;
    *left = rest;
    return true;
}

/* Validates newly read rows. Returns false if one is not a record of the partition. The first
 * ledger row ends the scan. */
static bool check_rows(struct replica_scrub *x)
{
    if (x->checked == x->rows.len)
        return true;
    struct slice left = slice_make(x->rows.data + x->checked, x->rows.len - x->checked);
    struct record_op op;
    struct key last = {0};
    while (scrub_next(x->r, &left, slice_make(NULL, 0), &op) &&
           op.key.keyspace < ROW_KEYSPACE_OWN_FIRST) {
        last = op.key;
        x->checked = x->rows.len - left.len;
    }
    if (last.bytes.data != NULL)
        set_behind(&x->end, &last);
    if (x->checked == x->rows.len)
        return true;
    left = slice_make(x->rows.data + x->checked, x->rows.len - x->checked);
    x->rows.len = x->checked;
    x->last = true;
    return scrub_next(x->r, &left, slice_make(NULL, 0), &op);
}

static void answer(struct replica *r, unsigned to, uint64_t id, uint64_t page,
                   enum q_scrub_state state)
{
    struct raft_message m = {.code = MESSAGE_Q_SCRUBBED};
    m.q_scrubbed.id = id;
    m.q_scrubbed.page = page;
    m.q_scrubbed.state = (uint8_t)state;
    if (state == Q_SCRUB_MENDED)
        m.q_scrubbed.mended = r->scrub->mend.mended;
    replica_send(r, to, &m);
}

static void part_go(struct replica_scrub *x);

static void go(struct replica_scrub *x)
{
    if (x->lead != NULL)
        scrub_lead_go(x);
    else
        part_go(x);
}

/* Leaves the comparison after a read error. The error is transient unless `damaged`. */
static void unreadable(struct replica_scrub *x, bool damaged)
{
    struct replica *r = x->r;
    unsigned leader = x->leader;
    uint64_t id = x->id, page = x->page;
    if (x->lead != NULL) {
        scrub_lead_unreadable(x, damaged);
        return;
    }
    scrub_end(r);
    answer(r, leader, id, page, damaged ? Q_SCRUB_UNREAD : Q_SCRUB_AWAY);
}

static void on_page(struct replica_walk *walk, int st, bool more)
{
    struct replica_scrub *x = container_of(walk, struct replica_scrub, walk);
    struct replica *r = x->r;
    x->reads = false;
    x->last = !more;
    x->put = r->puts; /* the rows may have been put since the walk began */
    if (st == 0 && !check_rows(x))
        st = ST_CORRUPT;
    if (st != 0) {
        unreadable(x, st == ST_CORRUPT || st == ST_VERSION || st == ST_IO);
        return;
    }
    go(x);
}

void scrub_look(struct replica_scrub *x, struct slice from)
{
    static const struct dots none;
    struct replica *r = x->r;
    BUFFER_AUTO struct buffer start = {0}; /* a copy, as `from` may point into x */
    buffer_append_slice(&start, from);
    walk_end(x);
    set(&x->start, buffer_slice(&start));
    buffer_clear(&x->rows);
    buffer_clear(&x->end);
    x->checked = 0;
    x->last = false;
    x->purge = r->purge;
    dots_copy(&x->seen, &r->seen);
    x->walk = (struct replica_walk){.lacks_beyond = &none,
                                    .from = buffer_slice(&x->start),
                                    .compares = true,
                                    .bytes_max = SCRUB_PAGE_BYTES,
                                    .page = on_page,
                                    .out = &x->rows};
    x->walks = true;
    scrub_read(x);
}

bool scrub_is_old(const struct replica_scrub *x)
{
    return x->purge != x->r->purge && !PLANTED(quorum_scrub_floor);
}

void scrub_read(struct replica_scrub *x)
{
    x->reads = true;
    x->r->ops->walk(x->r->ctx, &x->walk);
}

void scrub_drop(struct replica_scrub *x, struct slice to)
{
    struct slice left = slice_make(x->rows.data, x->checked);
    struct record_op op;
    while (to.len > 0 && scrub_next(x->r, &left, to, &op))
        ;
    size_t dropped = x->checked - left.len;
    if (dropped == 0)
        return;
    x->rows.len -= dropped;
    x->checked -= dropped;
    memmove(x->rows.data, x->rows.data + dropped, x->rows.len);
}

/* Counts and hashes the live rows, settled by the floor. These must be equal at all owners. */
void scrub_digest(const struct replica_scrub *x, struct slice to, uint64_t expired_ms,
                  uint64_t *ret_rows, uint64_t *ret_hash)
{
    BUFFER_AUTO struct buffer scratch = {0}, bytes = {0};
    struct slice left = slice_make(x->rows.data, x->checked), before = left;
    struct record_op op;
    uint64_t rows = 0, hash = 0;
    for (; scrub_next(x->r, &left, to, &op); before = left) {
        struct slice row = slice_make(before.data, before.len - left.len);
        buffer_clear(&scratch);
        bool plain = version_plain(&op.record);
        if (!version_settle(&op.record, x->purge, &scratch) || !record_live(&op.record, expired_ms))
            continue;
        if (!plain) {
            buffer_clear(&bytes);
            record_op_encode(&bytes, &op);
            row = buffer_slice(&bytes);
        }
        hash = hash * HASH_STEP + hash_murmur3((uint32_t)row.len, row.data, row.len);
        rows++;
    }
    *ret_rows = rows;
    *ret_hash = hash;
}

/* --- answers --- */

/* Answers for the part of the range that was read. `whole`: all of it was read. */
static void answer_page(struct replica_scrub *x, bool whole)
{
    struct replica *r = x->r;
    struct slice to = whole ? buffer_slice(&x->to) : buffer_slice(&x->end);
    struct slice left = slice_make(x->rows.data, x->checked);
    struct record_op op;
    uint64_t rows = 0, hash = 0;
    if (whole)
        scrub_digest(x, to, x->expired_ms, &rows, &hash);
    bool same = whole && rows == x->same_rows && hash == x->same_hash;
    if (!same && scrub_is_old(x)) {
        scrub_look(x, buffer_slice(&x->from));
        return;
    }
    while (scrub_next(r, &left, to, &op))
        ;
    struct raft_message m = {.code = MESSAGE_Q_SCRUBBED};
    buffer_clear(&r->out);
    dots_encode(&r->out, &x->seen);
    m.q_scrubbed.id = x->id;
    m.q_scrubbed.page = x->page;
    m.q_scrubbed.state = same ? Q_SCRUB_SAME : Q_SCRUB_ROWS;
    m.q_scrubbed.dots = buffer_slice(&r->out);
    m.q_scrubbed.end = to;
    if (!same)
        m.q_scrubbed.ops = slice_make(x->rows.data, x->checked - left.len);
    x->page = 0;
    replica_send(r, x->leader, &m);
}

static void part_go(struct replica_scrub *x)
{
    struct slice to = buffer_slice(&x->to), end = buffer_slice(&x->end);
    if (x->page == 0 || x->reads)
        return;
    scrub_drop(x, buffer_slice(&x->from)); /* drop rows left from an earlier range */
    bool whole = x->last || (to.len > 0 && slice_compare(end, to) >= 0);
    if (!whole && x->rows.len < CUT_BYTES)
        scrub_read(x);
    else if (x->put <= x->r->durable)
        answer_page(x, whole);
}

void scrub_durable(struct replica *r)
{
    if (r->scrub != NULL)
        go(r->scrub);
}

/* --- records that were lost here --- */

static void mend_done(struct replica_scrub *x, enum q_scrub_state state)
{
    x->mend.on = false;
    x->mend.state = state;
    if (x->lead != NULL)
        scrub_lead_mended(x, x->r->self, state);
    else
        answer(x->r, x->leader, x->id, x->mend.page, state);
}

/* Merges a repair record. It is put even if the local version is equal, as the bytes on disk may
 * differ. */
static void mend_put(struct replica_scrub *x, const struct record_op *op, const struct record *held)
{
    struct replica *r = x->r;
    struct record best;
    buffer_clear(&r->scratch);
    enum version_merged merged = version_merge(held, &op->record, r->purge, &r->scratch, &best);
    bool again = merged == VERSION_FIRST && version_same(held, &op->record);
    if (merged != VERSION_OTHER && merged != VERSION_MIXED && !again)
        return;
    replica_put(r, &op->key, again ? &op->record : &best);
    x->mend.mended++;
}

static void mend_go(struct replica_scrub *x);

static void on_fetched(struct replica_fetch *fetch, int st)
{
    struct replica_scrub *x = container_of(fetch, struct replica_scrub, mend.fetch);
    struct replica *r = x->r;
    x->mend.fetching = false;
    if (st == 0)
        mend_go(x);
    else
        mend_done(x, Q_SCRUB_AGAIN);
    replica_deliver(r);
}

static void mend_go(struct replica_scrub *x)
{
    struct replica *r = x->r;
    struct scrub_mend *mend = &x->mend;
    while (mend->at < mend->ops.len) {
        struct slice left = slice_make(mend->ops.data + mend->at, mend->ops.len - mend->at);
        struct record_op op;
        struct record held;
        bool sane = scrub_next(r, &left, slice_make(NULL, 0), &op);
        /* If the floor has risen, the missing record may have been deleted and purged since.
         * Messages may be late, so this holds even after a new snapshot. */
        bool old = mend->purge != r->purge && !PLANTED(quorum_scrub_floor);
        if (!sane || old || r->ops->merge(r->ctx, op.record.stamp) != 0) {
            mend_done(x, Q_SCRUB_AGAIN);
            return;
        }
        if (replica_space(r, &op.key) == REPLICA_SPACE_THERE) {
            int st = r->ops->get(r->ctx, &op.key, REPLICA_LOOKS, &held);
            if (st == ST_COLD) {
                mend->fetching = true;
                mend->fetch.done = on_fetched;
                r->ops->fetch(r->ctx, &op.key, &mend->fetch);
                return;
            }
            if (st == 0 || st == ST_NOTFOUND)
                mend_put(x, &op, st == 0 ? &held : NULL);
        }
        mend->at = mend->ops.len - left.len;
    }
    mend_done(x, Q_SCRUB_MENDED);
}

void scrub_mend(struct replica_scrub *x, uint64_t page, uint64_t purge, struct slice ops)
{
    mend_end(x);
    x->mend.on = true;
    x->mend.page = page;
    x->mend.purge = purge;
    buffer_append_slice(&x->mend.ops, ops);
    mend_go(x);
}

static void mend_asked(struct replica_scrub *x, const struct message_q_scrub *q)
{
    if (x->mend.page != q->page)
        scrub_mend(x, q->page, q->purge, q->ops);
    else if (!x->mend.on)
        answer(x->r, x->leader, x->id, q->page, x->mend.state); /* resend a lost answer */
}

/* --- messages --- */

/* Whether this replica may join a comparison that `from` leads. Of two leaders, the one with the
 * lower id wins. */
static bool may_follow(const struct replica *r, unsigned from)
{
    const struct replica_scrub *x = r->scrub;
    if (r->stage != RING_SETTLED || !replica_sure(r) || !flushed_compares(r))
        return false;
    return x == NULL || r->owner[from].id <= r->owner[x->leader].id ||
           (x->lead == NULL && r->ops->now_us(r->ctx) >= x->used_us + IDLE_US);
}

void scrub_asked(struct replica *r, unsigned from, const struct raft_message *m)
{
    const struct message_q_scrub *q = &m->q_scrub;
    struct replica_scrub *x = r->scrub;
    bool known = x != NULL && x->lead == NULL && x->leader == from && x->id == q->id;
    if (m->term != r->epoch)
        return;
    if (q->step == Q_SCRUB_OVER || !may_follow(r, from)) {
        if (known)
            scrub_end(r);
        if (q->step != Q_SCRUB_OVER)
            answer(r, from, q->id, q->page, Q_SCRUB_AWAY);
        return;
    }
    if (q->step == Q_SCRUB_MEND && !known) {
        answer(r, from, q->id, q->page, Q_SCRUB_AGAIN);
        return;
    }
    if (!known) {
        scrub_end(r);
        x = scrub_new(r, q->id, from);
        scrub_look(x, q->from);
    }
    x->used_us = r->ops->now_us(r->ctx);
    if (q->step == Q_SCRUB_MEND) {
        mend_asked(x, q);
        return;
    }
    if (q->page == 0 || q->page < x->asked)
        return;
    x->page = x->asked = q->page;
    x->expired_ms = q->expired_ms;
    x->same_rows = q->rows;
    x->same_hash = q->hash;
    set(&x->from, q->from);
    set(&x->to, q->to);
    part_go(x);
}

void scrub_answered(struct replica *r, unsigned from, const struct raft_message *m)
{
    struct replica_scrub *x = r->scrub;
    if (m->term == r->epoch && x != NULL && x->lead != NULL && x->id == m->q_scrubbed.id)
        scrub_lead_answered(x, from, m);
}

/* --- timers --- */

void scrub_tick(struct replica *r, uint64_t now_us)
{
    struct replica_scrub *x = r->scrub;
    if (x == NULL)
        return;
    if (r->silent || replica_is_behind(r) || (x->lead == NULL && now_us >= x->used_us + IDLE_US))
        scrub_end(r);
    else if (x->lead != NULL)
        scrub_lead_tick(x, now_us);
}

uint64_t scrub_due_us(const struct replica *r)
{
    const struct replica_scrub *x = r->scrub;
    return x == NULL ? UINT64_MAX : x->lead != NULL ? scrub_lead_due_us(x) : x->used_us + IDLE_US;
}
