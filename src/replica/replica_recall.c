/* A start can find that what the replica remembers is older than its records: the log was cut
 * behind a flush, and what there is to remember could not be kept since. Dots of records that are
 * here are missing in `seen` then. Nobody would be told of them, so an owner that lacks such a
 * record would never ask for it, and the floor could pass a delete that only this replica has.
 * The same holds after a start when dots had no room before it, or have none in the replay.
 *
 * So all records are walked through, and their dots are added again. Until that is done this
 * replica takes no part in rounds of the floor. It is remembered over starts (STATE_RECALLS in
 * replica_state.c). */
#include "base/status.h"
#include "replica/replica_private.h"

#define RETRY_US 1000000  /* after an error */
#define LACKS_US 10000000 /* for a catch-up to bring back dots that had no room */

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
    replica_unlist(r); /* it does not have the keys of these dots */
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
    r->tell_gap_us = REPLICA_TELL_US;
    replica_state_keep(r);
}

/* Dots that had no room mostly come back by a catch-up. Behind a hole that stays, as of a write
 * that a power cut took, only a walk can show that none is missing. It waits for room: so a walk
 * that runs out of room again has added ranges, and walks don't repeat without progress. */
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
        .lacks_beyond = &none, .bytes_max = REPLICA_PAGE_BYTES, .page = on_page, .out = &c->ops};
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
