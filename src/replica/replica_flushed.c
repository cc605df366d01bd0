/* What outlives a flush: records of the former incarnation whose base has a later stamp than the
 * flush. They were written where nobody had heard of it yet (relay/flush.c), and stand in the new
 * incarnation under the dots and stamps that they have.
 *
 * A replica that has heard of the flush takes such a record there when it arrives, but does not
 * answer its coordinator, as ever when a keyspace is gone. One that hears of the flush late walks
 * through its rows of former incarnations, and merges what outlives it into the new one, as if it
 * had just arrived. Until that is done
 *
 *   - these rows stay, and a stream that gives them to others ends with it: whoever asks anew finds
 *     each record where it stands then. So nobody counts one as seen that it was not given
 *   - the replica takes no part in rounds of the floor: a delete in the new incarnation that all
 *     have forgotten could not beat what comes there late. For the same reason none does that holds
 *     records of an incarnation which its node has not heard of
 *   - its rows are not compared, unless some can't be read: then a comparison reports that
 *   - the replica answers as if in doubt (replica_answers()): it can't tell yet what a key holds.
 *     To a plain write it says that a record has beaten it which is as late as any here can be. So
 *     the write is stamped anew, above what is moved there afterwards.
 *
 * What is moved is let in as deletes are, also while the disk is short: the rows from which it was
 * moved go afterwards. A flush that is heard of meanwhile waits until the walk has come to its end,
 * and begins another one only if something here outlives it.
 *
 * What is to be moved is remembered (replica_state.c), and begun anew after a crash: what was moved
 * before is merged once more, and changes nothing.
 *
 * The rows from which it was moved can stay on disk for long. Later nobody may look at them: what
 * stood in them may have been deleted since, and the delete forgotten. So neither the next flush
 * moves them again, nor are they given to others. A node may forget by a power cut that it has
 * heard of a flush. What was moved by then could not be told from what it would write into the
 * former incarnation: its replica takes no part until the node hears of the flush again
 * (replica_is_behind()). */
#include <string.h>

#include "base/bytes.h"
#include "base/planted.h"
#include "base/status.h"
#include "replica/replica_private.h"

#define RETRY_US 1000000 /* after an error */

/* --- where a record stands --- */

bool flushed_keeps(const struct replica *r, const struct key *key, uint64_t stamp)
{
    return r->ops->outlived != NULL && key->keyspace < ROW_KEYSPACE_OWN_FIRST &&
           r->ops->outlived(r->ctx, key->keyspace, stamp) != 0;
}

bool flushed_follow(const struct replica *r, struct key *key, const struct record *record)
{
    uint64_t stamp = version_base(record).stamp;
    if (replica_space(r, key) != REPLICA_SPACE_GONE || !flushed_keeps(r, key, stamp) ||
        PLANTED(quorum_outlived_lost))
        return false;
    key->keyspace = r->ops->outlived(r->ctx, key->keyspace, stamp);
    key->hash = 0; /* another one: the caller derives it */
    return true;
}

/* --- the rows here --- */

static void walk_end(struct replica *r)
{
    struct replica_flushed *f = &r->flushed;
    if (f->walks)
        r->ops->walk_end(r->ctx, &f->walk);
    if (f->fetches)
        r->ops->fetch_cancel(r->ctx, &f->fetch);
    f->walks = f->fetches = false;
    f->at = 0;
    buffer_free(&f->ops);
}

/* The next walk begins there. */
static void from_set(struct replica *r, uint32_t keyspace, struct slice key)
{
    uint8_t start[4];
    bytes_put_be32(start, keyspace);
    buffer_clear(&r->flushed.from);
    buffer_append(&r->flushed.from, start, sizeof(start));
    buffer_append_slice(&r->flushed.from, key);
}

static void begin(struct replica *r, uint32_t to)
{
    r->flushed.to = to;
    r->flushed.most = r->ops->stamp(r->ctx); /* above all that is here */
    r->flushed.at_us = 0;
    r->owner[r->self].doubt_us = r->ops->now_us(r->ctx);
}

static void moved(struct replica *r)
{
    struct replica_flushed *f = &r->flushed;
    walk_end(r);
    buffer_free(&f->from);
    f->moved = f->again || f->next == 0 ? f->to : f->next;
    f->to = 0;
    if (f->again)
        begin(r, f->next);
    f->next = 0;
    f->again = false;
    replica_unlist(r); /* it has the keys by which they stood before */
    give_end(r);
    replica_state_keep(r); /* behind all that was moved */
    r->flushed.put = r->puts;
}

/* From the record on that it has come to. */
static void again_later(struct replica *r, int st)
{
    struct replica_flushed *f = &r->flushed;
    f->damaged = st == ST_CORRUPT || st == ST_VERSION || st == ST_IO;
    struct slice left = slice_make(f->ops.data + f->at, f->ops.len - f->at);
    struct record_op op;
    if (left.len > 0 && replica_op(r, &left, &op))
        from_set(r, op.key.keyspace, op.key.bytes);
    walk_end(r);
    f->at_us = r->ops->now_us(r->ctx) + RETRY_US;
}

/* `last`: of the page, NULL: it was empty. Nothing is to be moved of an incarnation that is there:
 * the rest of it is left out. */
static void page_next(struct replica *r, const struct key *last)
{
    struct replica_flushed *f = &r->flushed;
    bool skips = last != NULL && replica_space(r, last) == REPLICA_SPACE_THERE;
    if (last != NULL)
        from_set(r, last->keyspace + skips, skips ? slice_make(NULL, 0) : last->bytes);
    if (skips) {
        walk_end(r);
        f->at_us = 0;
        return;
    }
    buffer_clear(&f->ops);
    f->at = 0;
    r->ops->walk(r->ctx, &f->walk);
}

static void page_go(struct replica *r);

static void on_fetched(struct replica_fetch *fetch, int st)
{
    struct replica *r = container_of(fetch, struct replica, flushed.fetch);
    r->flushed.fetches = false;
    if (st != 0)
        again_later(r, st);
    else
        page_go(r);
    replica_deliver(r);
}

/* The rest of the page, up to a record beside which a row has to be fetched first. */
static void page_go(struct replica *r)
{
    struct replica_flushed *f = &r->flushed;
    struct key last = {0};
    while (f->at < f->ops.len) {
        struct slice left = slice_make(f->ops.data + f->at, f->ops.len - f->at);
        struct record_op op;
        enum taken taken = TAKEN_KNOWN;
        buffer_clear(&r->scratch);
        if (!replica_op(r, &left, &op)) {
            again_later(r, ST_CORRUPT);
            return;
        }
        if (op.key.keyspace >= f->to) { /* rows come in this order */
            moved(r);
            return;
        }
        last = op.key;
        if (flushed_follow(r, &op.key, &op.record) && op.key.keyspace > f->moved)
            taken = r->ops->room == NULL || r->ops->room(r->ctx, f->ops.len - left.len - f->at)
                        ? take_merge(r, &op.key, &op.record)
                        : TAKEN_REFUSED;
        if (taken == TAKEN_COLD) {
            f->fetches = true;
            f->fetch.done = on_fetched;
            r->ops->fetch(r->ctx, &op.key, &f->fetch);
            return;
        }
        if (taken == TAKEN_REFUSED) {
            again_later(r, ST_AGAIN);
            return;
        }
        f->at = f->ops.len - left.len;
    }
    if (f->more)
        page_next(r, f->ops.len > 0 ? &last : NULL);
    else
        moved(r);
}

static void on_page(struct replica_walk *walk, int st, bool more)
{
    struct replica *r = container_of(walk, struct replica, flushed.walk);
    r->flushed.more = more;
    r->flushed.damaged = false;
    if (st != 0)
        again_later(r, st);
    else
        page_go(r);
}

/* --- rows for others --- */

static bool is_left(const struct replica *r, const struct record_op *op)
{
    if (op->key.keyspace >= ROW_KEYSPACE_OWN_FIRST ||
        replica_space(r, &op->key) != REPLICA_SPACE_GONE)
        return false;
    uint64_t stamp = version_base(&op->record).stamp;
    return r->ops->outlived(r->ctx, op->key.keyspace, stamp) <= r->flushed.moved;
}

bool flushed_sift(const struct replica *r, struct buffer *ops)
{
    struct slice left = buffer_slice(ops);
    struct record_op op;
    size_t kept = 0;
    if (r->flushed.moved == 0)
        return true;
    while (left.len > 0) {
        const uint8_t *at = left.data;
        if (!replica_op(r, &left, &op))
            return false;
        if (is_left(r, &op))
            continue;
        memmove(ops->data + kept, at, (size_t)(left.data - at));
        kept += (size_t)(left.data - at);
    }
    ops->len = kept;
    return true;
}

/* --- when --- */

void flushed_look(struct replica *r)
{
    struct replica_flushed *f = &r->flushed;
    uint32_t outlived = 0, last = r->ops->flushed != NULL ? r->ops->flushed(r->ctx, &outlived) : 0;
    if (unlikely(f->to != 0 && f->most == 0)) /* it goes on with that since the start */
        f->most = r->ops->stamp(r->ctx);
    if (likely(last <= f->moved) || last <= f->to || last <= f->next)
        return;
    if (f->to != 0) {
        f->next = last;
        f->again |= outlived > f->to;
        return;
    }
    if (outlived <= f->moved) {
        f->moved = last; /* remembered with what is kept next, before the flush is confirmed */
        return;
    }
    begin(r, last);
    scrub_end(r);
    replica_state_keep(r);
}

bool replica_moves(struct replica *r)
{
    flushed_look(r);
    return r->flushed.to != 0 || r->flushed.put > r->written;
}

void flushed_forget(struct replica *r)
{
    struct replica_flushed *f = &r->flushed;
    uint32_t outlived, last = r->ops->flushed != NULL ? r->ops->flushed(r->ctx, &outlived) : 0;
    f->moved = f->moved < last ? f->moved : last;
    f->to = f->to <= last ? f->to : 0;
}

bool flushed_awaits(const struct replica *r)
{
    return r->flushed.to != 0 || (r->space != 0 && r->ops->space != NULL &&
                                  r->ops->space(r->ctx, r->space) == REPLICA_SPACE_NEW);
}

bool flushed_compares(const struct replica *r)
{
    return r->flushed.to == 0 || r->flushed.damaged;
}

void flushed_tick(struct replica *r, uint64_t now_us)
{
    static const struct dots none;
    struct replica_flushed *f = &r->flushed;
    flushed_look(r);
    if (f->to == 0 || f->walks || now_us < f->at_us)
        return;
    if (replica_is_behind(r)) {
        f->at_us = now_us + REPLICA_TELL_US;
        return;
    }
    f->walks = true;
    f->at = 0;
    f->walk = (struct replica_walk){.lacks_beyond = &none,
                                    .from = buffer_slice(&f->from),
                                    .bytes_max = REPLICA_PAGE_BYTES,
                                    .page = on_page,
                                    .out = &f->ops};
    r->ops->walk(r->ctx, &f->walk);
}

uint64_t flushed_due_us(const struct replica *r)
{
    const struct replica_flushed *f = &r->flushed;
    return f->to != 0 && !f->walks ? f->at_us : UINT64_MAX;
}

void flushed_free(struct replica *r)
{
    walk_end(r);
    buffer_free(&r->flushed.from);
}
