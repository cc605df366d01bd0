/* The chunks of the active generation wait in three queues. Eviction walks the oldest chunk of one
 * of them, the victim. Each row is either evicted or copied to the end of a queue, so the chunk
 * becomes free as a whole.
 *
 *   put ──> NEW ──(LFU: used, or a ghost)──> MAIN        KEPT: what the policy may not evict
 *
 * LRU is CLOCK in NEW alone: a row that was used since the last lap gets another one. LFU is
 * S3-FIFO as in table_cache.c, but a ghost is recognized when it reaches the end of NEW, so puts do
 * not look for it. TTL evicts the rows that expire no later than the first quartile of a sample. */
#include "store/table_evict.h"

#include <stdlib.h>

#include "store/table_private.h"

#define NEW_PART         10 /* with LFU, NEW gets 1/10 of the evictable memory */
#define HOLES_PART       16 /* if holes exceed 1/16 of the memory, compact before evicting */
#define COMPACT_ROWS     32
#define COPY_ROW_BYTES   512 /* copying this many bytes counts as one more row of work */
#define SPARED_BYTES_MAX (16u << 20)
#define TTL_SAMPLES      16
/* The most index bytes counted per row. The index never shrinks, so eviction can't free more. */
#define INDEX_RECORD_BYTES 16

void table_evict_policy(struct table *t, struct evict_policy policy)
{
    struct evict_policy *now = &t->evict.policy;
    if (now->order == policy.order && now->volatile_only == policy.volatile_only)
        return;
    *now = policy;
    t->evict.expire_ms = EXPIRE_NEVER;
    ghosts_resize(t, 0);
    for (struct list_node *node; (node = list_first(&t->queues[QUEUE_KEPT].chunks)) != NULL;)
        chunk_requeue(t, list_entry(node, struct chunk, queue_link), QUEUE_MAIN);
}

bool row_evictable(const struct table *t, const struct row *r)
{
    return r->keyspace < ROW_KEYSPACE_NODES &&
           (!t->evict.policy.volatile_only || (r->flags & RECORD_EXPIRES));
}

struct table_usage table_usage(const struct table *t)
{
    const struct generation *g = t->active;
    const struct chunk *partial[] = {g->open[QUEUE_NEW], g->open[QUEUE_MAIN], g->open[QUEUE_KEPT],
                                     t->evict.victim};
    uint64_t index = index_bytes(&t->index), index_max = t->index.records * INDEX_RECORD_BYTES;
    struct table_usage u = {
        .bytes = g->bytes + (index < index_max ? index : index_max) + ghosts_bytes(t) +
                 (g->ordered != NULL ? ordered_bytes(g->ordered) : 0),
        .hole_bytes = g->dead,
        .kept_bytes = t->queues[QUEUE_KEPT].bytes,
        .fresh_bytes = t->fresh_bytes,
    };
    for (size_t i = 0; i < ARRAY_SIZE(partial); i++) {
        const struct chunk *c = partial[i];
        if (c == NULL)
            continue;
        u.bytes -= chunk_memory(c) - c->live;
        u.hole_bytes -= c->used - c->live;
        u.kept_bytes -= c->queue == QUEUE_KEPT ? chunk_memory(c) - c->live : 0;
    }
    if (t->evict.policy.order == EVICT_NOTHING)
        u.kept_bytes = u.bytes - u.hole_bytes;
    else if (!t->evict.policy.volatile_only)
        u.kept_bytes = 0; /* tree nodes are freed when their head is evicted */
    return u;
}

/* --- holes --- */

/* If holes exceed 1/HOLES_PART of all chunks, they do so in at least one chunk. Chunks are checked
 * round-robin. */
static unsigned holes_close(struct table *t)
{
    if (!list_empty(&t->garbage)) {
        unsigned rows = COMPACT_ROWS;
        table_compact(t, &rows);
        return COMPACT_ROWS;
    }
    struct table_usage u = table_usage(t);
    if (u.hole_bytes <= u.bytes / HOLES_PART)
        return 0;
    t->evict.holes_number = (t->evict.holes_number + 1) % t->chunk_count;
    struct chunk *c = t->chunks[t->evict.holes_number];
    if (c->used - c->live >= chunk_memory(c) / HOLES_PART && !chunk_busy(t, c))
        list_push_back(&t->garbage, &c->garbage);
    return 1;
}

/* --- the victim --- */

static bool sample_accept(void *ctx, const struct key *key, const struct record *record)
{
    if (key->keyspace >= ROW_KEYSPACE_NODES || !(record->flags & RECORD_EXPIRES))
        return false;
    *(uint64_t *)ctx = record->expire_ms;
    return true;
}

static int ascending(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

static uint64_t expiry_quartile(struct table *t)
{
    uint64_t expire_ms[TTL_SAMPLES];
    struct key key;
    for (unsigned i = 0; i < TTL_SAMPLES; i++)
        if (table_random(t, t->evict.samples++, sample_accept, &expire_ms[i], &key) != 0)
            return EXPIRE_NEVER; /* hardly any row has a TTL */
    qsort(expire_ms, TTL_SAMPLES, sizeof(expire_ms[0]), ascending);
    return expire_ms[TTL_SAMPLES / 4 - 1];
}

static struct chunk *oldest_of(const struct table *t, enum queue queue)
{
    struct list_node *node = list_first(&t->queues[queue].chunks);
    return node != NULL ? list_entry(node, struct chunk, queue_link) : NULL;
}

/* Returns NULL if no chunk is evictable. Except with LFU, MAIN holds only rows that were kept
 * earlier and have become evictable. */
static struct chunk *victim_choose(const struct table *t)
{
    struct chunk *fresh = oldest_of(t, QUEUE_NEW), *main = oldest_of(t, QUEUE_MAIN);
    if (fresh == NULL || main == NULL)
        return fresh != NULL ? fresh : main;
    uint64_t new_bytes = t->queues[QUEUE_NEW].bytes, main_bytes = t->queues[QUEUE_MAIN].bytes;
    bool new_is_full = new_bytes > (new_bytes + main_bytes) / NEW_PART && !chunk_busy(t, fresh);
    return t->evict.policy.order == EVICT_LFU && new_is_full ? fresh : main;
}

static void victim_begin(struct table *t, struct chunk *c, bool urgent)
{
    struct evict *x = &t->evict;
    bool expiry_walks = t->expire_number == c->number && t->expire_offset > 0;
    if (x->policy.volatile_only && c->expire_ms == EXPIRE_NEVER && !expiry_walks &&
        !chunk_busy(t, c)) {
        chunk_requeue(t, c, QUEUE_KEPT); /* no row in the chunk has a TTL */
        return;
    }
    CHECK(!list_linked(&c->garbage));
    if (t->active->open[c->queue] == c)
        t->active->open[c->queue] = NULL;
    x->victim = c;
    x->offset = 0;
    x->spares_none = urgent && x->spared_bytes >= SPARED_BYTES_MAX;
    if (x->policy.order == EVICT_TTL)
        x->expire_ms = expiry_quartile(t);
    uint64_t ghosts = ghosts_count(t), rows = t->index.records;
    if (x->policy.order == EVICT_LFU && (ghosts < rows / 2 || ghosts > 4 * rows))
        ghosts_resize(t, rows / 2);
}

/* --- the victim's rows --- */

/* Decays the row's use count. Returns the queue that the row moves to, or QUEUES to evict it. */
static enum queue row_judge(struct table *t, struct row *r, uint64_t hash)
{
    const struct evict *x = &t->evict;
    unsigned uses = r->meta & ROW_FREQUENCY;
    if (!row_evictable(t, r))
        return QUEUE_KEPT;
    if (x->spares_none || x->policy.order == EVICT_ANY)
        return QUEUES;
    if (x->policy.order == EVICT_TTL)
        return row_expire_ms(r) > x->expire_ms ? QUEUE_NEW : QUEUES;
    r->meta &= (uint8_t)~ROW_FREQUENCY;
    if (x->policy.order == EVICT_LRU) {
        r->meta |= (uint8_t)(uses / 2);
        return uses > 0 ? QUEUE_NEW : QUEUES;
    }
    if (uses > 0) {
        r->meta |= (uint8_t)(uses - 1);
        return QUEUE_MAIN;
    }
    if (x->victim->queue == QUEUE_NEW && cache_ghost_take(t, hash))
        return QUEUE_MAIN;
    ghost_add(t, hash);
    return QUEUES;
}

/* Evicts or moves the row. Returns the number of bytes copied. */
static uint32_t row_take(struct table *t, struct row *r, table_evicted *evicted, void *ctx)
{
    struct evict *x = &t->evict;
    struct key key = row_key_view(t, r);
    enum queue to = row_judge(t, r, key.hash);
    if (to == QUEUES) {
        struct record record;
        row_view(t, r, &record);
        evicted(ctx, &key, &record);
        struct place place = index_find_row(&t->index, key.hash, r);
        CHECK(place.row == r);
        table_forget(t, key.hash, &place);
        x->spared_bytes = 0;
        return 0;
    }
    x->spared_bytes += row_bytes(r);
    if (x->victim->big) {
        chunk_requeue(t, x->victim, to);
        x->victim = NULL;
        return 0;
    }
    return row_bytes(row_move(t, r, t->active, to));
}

unsigned table_evict(struct table *t, bool urgent, table_evicted *evicted, void *ctx)
{
    struct evict *x = &t->evict;
    unsigned work = holes_close(t);
    if (work > 0 || x->policy.order == EVICT_NOTHING)
        return work;
    struct chunk *c = x->victim;
    if (c == NULL) {
        if ((c = victim_choose(t)) == NULL)
            return 0;
        victim_begin(t, c, urgent);
        if (x->victim == NULL)
            return 1;
    }
    work = 1;
    if (c->live > 0) {
        CHECK(x->offset < c->used);
        struct row *r = chunk_row(c, x->offset);
        x->offset += row_bytes(r);
        if (!row_dead(r))
            work += row_take(t, r, evicted, ctx) / COPY_ROW_BYTES;
    }
    if (c->live == 0)
        chunk_free(t, c);
    return work;
}
