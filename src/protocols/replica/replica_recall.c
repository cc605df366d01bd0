/* Rebuilds the partition clock from the local records.
 *
 * After a start, the saved state can be older than the records: the log was truncated after a table
 * flush, and the state could not be saved since. Then `seen` lacks dots of local records. These
 * would never be announced, so no owner would ask for the records, and the floor could pass a
 * delete that only this replica has. Dots are also missing if they were dropped at a limit, before
 * the start or during the replay.
 *
 * So all records are scanned, and their dots are added again. Until then this replica takes no part
 * in floor rounds. A pending scan survives restarts (STATE_RECALLS in replica_state.c). */
#include "base/status.h"
#include "replica/replica_private.h"

#define RETRY_US 1000000  /* after an error */
#define LACKS_US 10000000 /* how long to wait for a catch-up to restore dropped dots */

static void recall_end(struct replica *r)
{
    struct replica_recall *c = &r->recall;
    if (c->walks)
        r->ops->walk_end(r->ctx, &c->walk);
    c->walks = false;
    buffer_free(&c->ops);
}

static void on_page(struct replica_walk *walk, int st, bool more)
{
    struct replica *r = container_of(walk, struct replica, recall.walk);
    struct replica_recall *c = &r->recall;
    struct slice ops = buffer_slice(&c->ops);
    struct record_op op;
    while (st == 0 && ops.len > 0) {
        if (replica_op(r, &ops, &op))
            version_add(&op.record, &r->seen);
        else
            st = ST_CORRUPT;
    }
    buffer_clear(&c->ops);
    replica_unlist(r); /* `latest` lacks the keys of these dots */
    if (st == 0 && more) {
        r->ops->walk(r->ctx, walk);
        return;
    }
    recall_end(r);
    c->at_us = r->ops->now_us(r->ctx) + RETRY_US;
    if (st != 0)
        return;
    c->needed = false;
    c->lacks_us = 0;
    dots_copy(&r->disk, &r->seen); /* the scanned records may be on disk only */
    r->tell_gap_us = REPLICA_TELL_US;
    replica_state_keep(r);
}

/* Schedules a scan if dropped dots stay missing. A catch-up usually restores them. But above a
 * permanent gap, such as a write lost in a power cut, only a scan can show that none is missing.
 * The scan waits until `seen` has free capacity, so it makes progress even if it hits the limit
 * again. */
static void look_for_forgotten(struct replica *r, uint64_t now_us)
{
    struct replica_recall *c = &r->recall;
    if (c->needed || dots_whole(&r->seen) || r->stream.on || !dots_roomy(&r->seen))
        c->lacks_us = 0;
    else if (c->lacks_us == 0)
        c->lacks_us = now_us + LACKS_US;
    else
        c->needed = now_us >= c->lacks_us;
}

void recall_tick(struct replica *r, uint64_t now_us)
{
    static const struct dots none;
    struct replica_recall *c = &r->recall;
    look_for_forgotten(r, now_us);
    if (!c->needed || c->walks || now_us < c->at_us)
        return;
    c->walks = true;
    dots_recall(&r->seen);
    c->walk = (struct replica_walk){
        .lacks_beyond = &none, .bytes_max = replica_page_bytes(r), .page = on_page, .out = &c->ops};
    r->ops->walk(r->ctx, &c->walk);
}

uint64_t recall_due_us(const struct replica *r)
{
    const struct replica_recall *c = &r->recall;
    if (!c->needed)
        return c->lacks_us != 0 ? c->lacks_us : UINT64_MAX;
    return c->walks ? UINT64_MAX : c->at_us;
}

void recall_free(struct replica *r)
{
    recall_end(r);
}
