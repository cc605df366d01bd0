/* Records that survive a keyspace flush: those of the former incarnation whose base has a later
 * stamp than the flush. They were written on nodes that did not know of the flush yet
 * (relay/flush.c). They move to the new incarnation with their dots and stamps.
 *
 * A replica that knows of the flush moves such a record on arrival. It does not answer the
 * coordinator, as always when a keyspace is gone. A replica that learns of the flush late scans its
 * rows of former incarnations, and merges the survivors into the new one. Until that is done:
 *
 *   - The old rows stay. An outgoing catch-up stream ends with the move, and the next stream finds
 *     each record at its new key. So no owner counts a record as seen without receiving it.
 *   - The replica takes no part in floor rounds: a purged tombstone in the new incarnation could
 *     not supersede a record that is moved there later. That also applies to a replica with records
 *     of an incarnation that its node does not know yet.
 *   - Its rows are not compared, unless some are unreadable: then a comparison reports that.
 *   - It answers as if in doubt (replica_answers()), since it does not know yet what a key holds.
 *     It reports a plain write as superseded, with the highest stamp that a local record can have.
 *     So the write is restamped above all records that are moved later.
 *
 * Like deletes, moved records are admitted even when disk space is low, since the old rows are
 * dropped afterwards. A further flush waits for the end of the scan, and starts another scan only
 * if local records survive it.
 *
 * A pending move is saved (replica_state.c), and restarts after a crash. Merging a record twice
 * changes nothing.
 *
 * The old rows can stay on disk for a long time, but must not be used again: their keys may have
 * been deleted since, and the tombstones purged. So they are neither moved by the next flush nor
 * sent to other owners. A node may forget a flush in a power cut. Its new writes to the former
 * incarnation would then be indistinguishable from rows already moved. So its replica takes no part
 * until the node learns of the flush again (replica_is_behind()). */
#include <string.h>

#include "base/bytes.h"
#include "base/planted.h"
#include "base/status.h"
#include "replica/replica_private.h"

#define RETRY_US 1000000 /* after an error */

/* --- a record's new incarnation --- */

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
    key->hash = 0; /* the hash depends on the keyspace; replica_ops recompute it */
    return true;
}

/* --- moving the local rows --- */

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

/* Sets the position where the next scan starts. */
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
    r->flushed.most = r->ops->stamp(r->ctx); /* above all local stamps */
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
    replica_unlist(r); /* `latest` has the keys under their old incarnation */
    give_end(r);
    replica_state_keep(r); /* logged after all moved records */
    r->flushed.put = r->puts;
}

/* Stops the scan, and schedules a retry from the current record. */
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

/* Requests the next page. `last` is this page's last key, or NULL if it was empty. Skips the rest
 * of a live incarnation, which has nothing to move. */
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

/* Moves the rest of the page. Pauses at a record whose target row has to be fetched first. */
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
        if (op.key.keyspace >= f->to) { /* rows are sorted by incarnation */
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

/* --- scheduling --- */

void flushed_look(struct replica *r)
{
    struct replica_flushed *f = &r->flushed;
    uint32_t outlived = 0, last = r->ops->flushed != NULL ? r->ops->flushed(r->ctx, &outlived) : 0;
    if (unlikely(f->to != 0 && f->most == 0)) /* a move was resumed after a restart */
        f->most = r->ops->stamp(r->ctx);
    if (likely(last <= f->moved) || last <= f->to || last <= f->next)
        return;
    if (f->to != 0) {
        f->next = last;
        f->again |= outlived > f->to;
        return;
    }
    if (outlived <= f->moved) {
        f->moved = last; /* saved with the next state, before the flush is confirmed */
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
                                    .bytes_max = replica_page_bytes(r),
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
