/* Serves another owner's catch-up: given its dots, sends the rows that it lacks, page by page.
 *
 * After a short absence the rows are found by the latest keys (latest.h), and are mostly in memory.
 * A page has each key's current record, which is the missed one or supersedes it. If the list does
 * not reach back far enough, all rows are scanned, as of the first request. That also serves an
 * owner that starts empty.
 *
 * The last page carries this replica's dots as of the first request.
 *
 * A page can take arbitrarily long: it waits for other partitions and the rate limit, and a scan
 * may read many rows before it finds a wanted one. Without an answer the receiver would restart the
 * stream, and never finish. So it gets an empty page meanwhile, and the pending page takes the next
 * number. */
#include <limits.h>

#include "base/planted.h"
#include "base/status.h"
#include "replica/replica_private.h"

#define GIVEN_US   15000000 /* idle timeout of a stream */
#define EMPTY_US   2000000  /* after this time without a page, an empty one is sent */
#define COLD_LOOKS 4        /* cost of a row from disk, in in-memory lookups */

void give_end(struct replica *r)
{
    struct replica_giving *g = &r->giving;
    if (g->on && !g->listed)
        r->ops->walk_end(r->ctx, &g->walk);
    if (g->fetches)
        r->ops->fetch_cancel(r->ctx, &g->fetch);
    g->on = g->ready = g->sent = g->listed = g->looks = g->fetches = false;
    buffer_free(&g->keys);
    buffer_free(&g->ops);
    buffer_free(&g->now);
    dots_free(&g->lacks_beyond);
    dots_free(&g->seen);
}

static void give_send(struct replica *r)
{
    struct replica_giving *g = &r->giving;
    struct raft_message m = {.code = MESSAGE_Q_ROWS};
    buffer_clear(&r->out);
    if (!g->more || PLANTED(quorum_clock_early))
        dots_encode(&r->out, PLANTED(quorum_clock_late) ? &r->seen : &g->seen);
    m.q_rows.stream = g->stream;
    m.q_rows.source = g->source;
    m.q_rows.page = g->page;
    m.q_rows.more = g->more;
    m.q_rows.sure = g->sure;
    m.q_rows.ops = buffer_slice(&g->ops);
    m.q_rows.dots = buffer_slice(&r->out);
    m.q_rows.seen = buffer_slice(&g->now);
    replica_send(r, g->to, &m);
}

static void empty_send(struct replica *r, uint32_t page)
{
    struct replica_giving *g = &r->giving;
    struct raft_message m = {.code = MESSAGE_Q_ROWS};
    m.q_rows = (struct message_q_rows){
        .stream = g->stream, .source = g->source, .page = page, .more = true, .sure = g->sure};
    replica_send(r, g->to, &m);
}

void give_durable(struct replica *r)
{
    struct replica_giving *g = &r->giving;
    if (!g->on || !g->ready || g->sent || g->place_us != 0 || g->put > r->durable)
        return;
    g->sent = true;
    give_send(r);
}

static void page_made(struct replica *r, bool more)
{
    struct replica_giving *g = &r->giving;
    if (!flushed_sift(r, &g->ops)) {
        give_end(r);
        return;
    }
    g->ready = true;
    g->put = r->puts; /* the rows may have been put since the stream began */
    buffer_clear(&g->now);
    dots_encode(&g->now, &r->seen);
    g->more = more;
    give_durable(r);
}

/* --- rows from a full scan --- */

static void on_page(struct replica_walk *walk, int st, bool more)
{
    struct replica *r = container_of(walk, struct replica, giving.walk);
    if (st != 0)
        give_end(r);
    else
        page_made(r, more);
}

/* --- rows of the latest keys --- */

/* Whether to send `held` for this entry. A row that was overwritten since is sent for its later
 * entry instead. */
static bool is_lacking(const struct replica_giving *g, const struct latest_key *key,
                       const struct record *held)
{
    struct dot dot = {held->actor, held->counter};
    bool again = key->dot.counter != 0 && version_plain(held) &&
                 (dot.actor != key->dot.actor || dot.counter != key->dot.counter) &&
                 dots_has(&g->seen, dot);
    return !again && !version_known(held, &g->lacks_beyond);
}

static void keys_go_on(struct replica *r)
{
    r->giving.looks = true;
    if (r->ops->gives != NULL)
        r->ops->gives(r->ctx);
    else
        replica_give(r, UINT_MAX);
}

static void on_fetched(struct replica_fetch *fetch, int st)
{
    struct replica *r = container_of(fetch, struct replica, giving.fetch);
    r->giving.fetches = false;
    if (st != 0)
        give_end(r);
    else
        keys_go_on(r);
}

/* Adds the next key's row to the page. Returns false if it must be fetched first, or is
 * unreadable. */
static bool key_give(struct replica *r, unsigned *looks)
{
    struct replica_giving *g = &r->giving;
    size_t next = g->at;
    struct latest_key latest = latest_next(buffer_slice(&g->keys), &next);
    struct record_op op = {.key = {.bytes = latest.bytes,
                                   .keyspace = latest.keyspace,
                                   .partition = (uint16_t)r->place}};
    int st = r->ops->get(r->ctx, &op.key, REPLICA_PEEKS, &op.record);
    *looks += st == ST_COLD ? COLD_LOOKS : 1;
    if (st == ST_COLD)
        st = r->ops->get(r->ctx, &op.key, REPLICA_LOOKS, &op.record);
    if (st == ST_COLD) {
        g->fetches = true;
        g->fetch.done = on_fetched;
        r->ops->fetch(r->ctx, &op.key, &g->fetch);
        return false;
    }
    if (st != 0 && st != ST_NOTFOUND) {
        give_end(r);
        return false;
    }
    if (st == 0 && is_lacking(g, &latest, &op.record))
        record_op_encode(&g->ops, &op);
    g->at = next;
    return true;
}

/* A page covers at most one block of keys, because the receiver applies it in one go. */
unsigned replica_give(struct replica *r, unsigned looks_max)
{
    struct replica_giving *g = &r->giving;
    unsigned looks = 0;
    if (!g->looks)
        return 0;
    g->looks = false;
    size_t end = g->page_at + r->latest.pool->block_bytes;
    size_t page_bytes = replica_page_bytes(r);
    while (g->at < g->keys.len && g->at < end && g->ops.len < page_bytes) {
        if (looks >= looks_max) {
            keys_go_on(r);
            return looks;
        }
        if (!key_give(r, &looks))
            return looks;
    }
    if (r->ops->pace_us != NULL)
        g->place_us = r->ops->pace_us(r->ctx, g->ops.len);
    if (g->place_us <= r->ops->now_us(r->ctx))
        g->place_us = 0;
    page_made(r, g->at < g->keys.len);
    return looks;
}

/* --- requests --- */

static void page_begin(struct replica *r, uint64_t now_us)
{
    struct replica_giving *g = &r->giving;
    g->ready = g->sent = false;
    buffer_clear(&g->ops);
    g->page_at = g->at;
    g->page_us = now_us;
    if (!g->listed)
        r->ops->walk(r->ctx, &g->walk);
    else if (g->at < g->keys.len)
        keys_go_on(r);
    else
        page_made(r, false); /* the receiver lacks nothing: answer without queueing */
}

static void give_begin(struct replica *r, unsigned from, const struct message_q_want *q,
                       uint64_t now_us)
{
    struct replica_giving *g = &r->giving;
    if (dots_decode(q->dots, &g->lacks_beyond) != 0) {
        r->dropped++;
        return;
    }
    g->on = true;
    g->to = from;
    g->stream = q->stream;
    g->source = r->ops->random(r->ctx) | 1;
    g->page = 0;
    g->used_us = now_us;
    g->place_us = 0;
    g->sure = replica_sure(r) ? Q_ROWS_SURE : r->fresh ? Q_ROWS_EMPTY : Q_ROWS_DOUBTFUL;
    dots_copy(&g->seen, &r->seen);
    g->at = 0;
    g->listed = latest_lacking(&r->latest, &g->lacks_beyond, &g->seen, &g->keys);
    g->walk = (struct replica_walk){.lacks_beyond = &g->lacks_beyond,
                                    .gives = true,
                                    .bytes_max = replica_page_bytes(r),
                                    .page = on_page,
                                    .out = &g->ops};
    page_begin(r, now_us);
}

/* Handles a request on the current stream. An earlier page can be resent as empty: it either was
 * empty, or has arrived, since a later one was requested. */
static void want_again(struct replica *r, const struct message_q_want *q, uint64_t now_us)
{
    struct replica_giving *g = &r->giving;
    bool of_this = q->source == g->source || PLANTED(quorum_streams_mixed);
    g->used_us = now_us;
    if (q->page < g->page || (PLANTED(quorum_lost_page_empty) && q->page == g->page && g->sent)) {
        empty_send(r, q->page);
    } else if (q->page == g->page && g->sent) {
        give_send(r); /* the page was lost */
    } else if (q->page == g->page && now_us >= g->page_us + EMPTY_US) {
        empty_send(r, g->page++);
        g->page_us = now_us;
    } else if (q->page == g->page + 1 && of_this && g->sent && g->more) {
        g->page++;
        page_begin(r, now_us);
    }
}

void give_want(struct replica *r, unsigned from, const struct raft_message *m)
{
    const struct message_q_want *q = &m->q_want;
    struct replica_giving *g = &r->giving;
    uint64_t now_us = r->ops->now_us(r->ctx);
    if (g->on && g->to == from && g->stream == q->stream) {
        want_again(r, q, now_us);
        return;
    }
    bool gives = g->on && !(g->sent && !g->more) && now_us < g->used_us + GIVEN_US;
    if (q->page != 0 || (gives && g->to != from))
        return; /* the requester retries later */
    give_end(r);
    give_begin(r, from, q, now_us);
}

void give_forget(struct replica *r, unsigned member)
{
    if (r->giving.on && r->giving.to == member)
        give_end(r);
}

/* --- timers --- */

/* Drops the latest keys that all other owners have seen. They need these again only if they lose
 * data in a restart. */
static void trim(struct replica *r)
{
    const struct dots *owners[MEMBERS_MAX];
    unsigned count = 0;
    for (unsigned i = 0; i < r->slots; i++)
        if (i != r->self && r->owner[i].id != 0)
            owners[count++] = &r->owner[i].kept;
    latest_trim(&r->latest, owners, count);
}

void give_tick(struct replica *r, uint64_t now_us)
{
    struct replica_giving *g = &r->giving;
    trim(r);
    if (g->on && now_us >= g->used_us + GIVEN_US)
        give_end(r);
    if (g->place_us != 0 && now_us >= g->place_us) {
        g->place_us = 0;
        give_durable(r);
    }
}

uint64_t give_due_us(const struct replica *r)
{
    return r->giving.on && r->giving.place_us != 0 ? r->giving.place_us : UINT64_MAX;
}
