/* The table's memory: chunks, generations as lists of them, and rows in them. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/pages.h"
#include "store/table_pins.h"
#include "store/table_private.h"

#define SPARE_PART        8 /* of all chunks, so many parts are kept free at most */
#define TRIM_CHUNKS       4 /* a step */
#define GARBAGE_NUM       2 /* a chunk with less than 2/3 of its room alive is compacted */
#define GARBAGE_DEN       3
#define SHRINK_DEAD_BYTES (CHUNK_BYTES / 16) /* table_shrink() compacts a chunk that has more, */
#define SHRINK_CHUNKS     128                /* at most so many, */
#define SHRINK_LOOKS      1024               /* looks at no more than these, */
#define SHRINK_SPARE      2                  /* and leaves so many free ones */
#define ACTOR_MAP_SLOTS   (2 * ROW_ACTORS_MAX)
#define ACTORS_BYTES      (ROW_ACTORS_MAX * sizeof(uint64_t))
#define ACTOR_MAP_BYTES   (ACTOR_MAP_SLOTS * sizeof(uint32_t))
#define AHEAD_BYTES       (2 * PAGES_HUGE_BYTES) /* made ready before they are needed */
#define AHEAD_FROM_BYTES  (8u << 20)

/* A slab gets no new huge pages while it has cold chunks: they would take their memory again. */
struct slab {
    void *at;
    uint32_t cold; /* a bit for each free chunk whose memory was given back */
};
_Static_assert(SLAB_BYTES / CHUNK_BYTES <= 32, "slab.cold has a bit for each chunk");

void chunks_init(struct table *t)
{
    list_init(&t->spare);
    list_init(&t->garbage);
    list_init(&t->limbo);
    list_init(&t->dying);
    for (unsigned i = 0; i < QUEUES; i++)
        list_init(&t->queues[i].chunks);
    t->spare_limit_bytes = UINT64_MAX;
    t->actors = pages_map(ACTORS_BYTES, 0);
    t->actor_map = pages_map(ACTOR_MAP_BYTES, 0);
}

void chunks_done(struct table *t)
{
    for (uint32_t i = 0; i < t->chunk_count; i++)
        if (t->chunks[i]->big)
            shared_unref(chunk_block(t->chunks[i]));
    for (struct list_node *node; (node = list_pop_front(&t->limbo)) != NULL;) {
        struct chunk *c = list_entry(node, struct chunk, link);
        if (c->big)
            shared_unref(chunk_block(c));
    }
    for (struct list_node *node; (node = list_pop_front(&t->dying)) != NULL;) {
        struct dying *d = list_entry(node, struct dying, link);
        pages_unmap(d->at, d->bytes);
        free(d);
    }
    for (uint32_t i = 0; i < t->slab_count; i++)
        pages_unmap(t->slabs[i].at, SLAB_BYTES);
    if (t->slab_next != NULL)
        pages_unmap(t->slab_next, SLAB_BYTES);
    free(t->slabs);
    free(t->chunks);
    pages_unmap(t->actors, ACTORS_BYTES);
    pages_unmap(t->actor_map, ACTOR_MAP_BYTES);
}

/* --- chunks --- */

static uintptr_t chunk_base(const struct chunk *c)
{
    return (uintptr_t)c & ~(uintptr_t)(CHUNK_BYTES - 1);
}

static struct chunk *chunk_at(uintptr_t base)
{
    return (struct chunk *)(base + ((base / CHUNK_BYTES) % CHUNK_COLOURS) * CHUNK_COLOUR_BYTES);
}

static void slab_map(struct table *t)
{
    t->slabs = mem_realloc(t->slabs, (t->slab_count + 1) * sizeof(*t->slabs));
    if (t->slab_next == NULL)
        t->slab_next = pages_map(SLAB_BYTES, SLAB_BYTES);
    t->slabs[t->slab_count++] = (struct slab){.at = t->slab_next};
    t->slab_next = NULL;
    t->slab_used = 0;
    t->slab_shown -= t->slab_shown < SLAB_BYTES ? t->slab_shown : SLAB_BYTES;
}

void *table_memory_coming(struct table *t, size_t *ret_bytes)
{
    if (t->slab_count == 0 || (t->slab_count == 1 && t->slab_used < AHEAD_FROM_BYTES))
        return NULL; /* small ones stay small */
    if (t->slab_shown >= t->slab_used + AHEAD_BYTES)
        return NULL;
    if ((uint64_t)(t->slab_count - 1) * SLAB_BYTES + t->slab_used + t->big_bytes + AHEAD_BYTES >
        t->spare_limit_bytes)
        return NULL;                  /* it would stay resident and unused */
    if (t->slab_shown < t->slab_used) /* the owner was there first */
        t->slab_shown = (t->slab_used + PAGES_HUGE_BYTES - 1) & ~(PAGES_HUGE_BYTES - 1);
    uint64_t at = t->slab_shown;
    t->slab_shown += PAGES_HUGE_BYTES;
    *ret_bytes = PAGES_HUGE_BYTES;
    if (at < SLAB_BYTES)
        return (uint8_t *)t->slabs[t->slab_count - 1].at + at;
    if (t->slab_next == NULL)
        t->slab_next = pages_map(SLAB_BYTES, SLAB_BYTES);
    return (uint8_t *)t->slab_next + (at - SLAB_BYTES);
}

static struct chunk *chunk_take_cold(struct table *t)
{
    struct slab *s = t->slabs;
    while (s->cold == 0)
        s++;
    uintptr_t base = (uintptr_t)s->at + (uintptr_t)__builtin_ctz(s->cold) * CHUNK_BYTES;
    s->cold &= s->cold - 1;
    t->cold_count--;
    if (s->cold == 0)
        pages_allow_huge(s->at, SLAB_BYTES, true);
    return chunk_at(base);
}

static struct chunk *chunk_take(struct table *t)
{
    struct list_node *node = list_pop_front(&t->spare);
    if (node != NULL) {
        t->spare_count--;
        return list_entry(node, struct chunk, link);
    }
    t->fresh_bytes += CHUNK_BYTES;
    if (t->cold_count > 0)
        return chunk_take_cold(t);
    if (t->slab_count == 0 || t->slab_used == SLAB_BYTES)
        slab_map(t);
    uintptr_t base = (uintptr_t)t->slabs[t->slab_count - 1].at + t->slab_used;
    t->slab_used += CHUNK_BYTES;
    return chunk_at(base);
}

static void generation_bytes(struct generation *g, int64_t bytes)
{
    g->bytes += (uint64_t)bytes;
    if (g->state == GENERATION_FROZEN || g->state == GENERATION_RELEASING)
        g->table->frozen_bytes += (uint64_t)bytes;
}

static void queue_enter(struct table *t, struct chunk *c, enum queue queue)
{
    c->queue = (uint8_t)queue;
    list_push_back(&t->queues[queue].chunks, &c->queue_link);
    t->queues[queue].bytes += chunk_memory(c);
}

static void queue_leave(struct table *t, struct chunk *c)
{
    if (c->generation->open[c->queue] == c)
        c->generation->open[c->queue] = NULL;
    list_remove(&c->queue_link);
    t->queues[c->queue].bytes -= chunk_memory(c);
}

void chunk_requeue(struct table *t, struct chunk *c, enum queue to)
{
    queue_leave(t, c);
    queue_enter(t, c, to);
    chunk_judge_garbage(t, c);
}

static struct chunk *chunk_new(struct table *t, struct generation *g, enum queue queue,
                               size_t big_bytes)
{
    struct chunk *c;
    if (big_bytes > 0) {
        c = (struct chunk *)shared_make(CHUNK_COLOUR_BYTES + big_bytes)->data;
        t->big_bytes += CHUNK_COLOUR_BYTES + big_bytes;
        t->fresh_bytes += big_bytes;
    } else {
        c = chunk_take(t);
    }
    *c = (struct chunk){.generation = g, .expire_ms = EXPIRE_NEVER, .big = big_bytes > 0};
    c->first = (struct row *)((uint8_t *)c + CHUNK_COLOUR_BYTES);
    c->room = big_bytes > 0
                  ? (uint32_t)big_bytes
                  : (uint32_t)(chunk_base(c) + CHUNK_BYTES - (uintptr_t)c->first) & ~(ROW_UNIT - 1);
    c->serial = t->chunk_serial++;
    c->only_cached = g == &t->small || g == &t->main;
    list_node_init(&c->garbage);
    list_node_init(&c->queue_link);
    queue_enter(t, c, queue);
    list_push_back(&g->chunks, &c->link);
    generation_bytes(g, (int64_t)chunk_memory(c));
    if (t->chunk_count == t->chunk_room) {
        t->chunk_room = t->chunk_room == 0 ? 64 : 2 * t->chunk_room;
        t->chunks = mem_realloc(t->chunks, t->chunk_room * sizeof(*t->chunks));
    }
    c->number = t->chunk_count;
    t->chunks[t->chunk_count++] = c;
    return c;
}

/* Gives back its memory, including the header. */
static void chunk_forget(struct table *t, struct chunk *c)
{
    struct slab *s = t->slabs;
    while ((uintptr_t)c - (uintptr_t)s->at >= SLAB_BYTES)
        s++;
    if (s->cold == 0)
        pages_allow_huge(s->at, SLAB_BYTES, false);
    s->cold |= 1u << ((uintptr_t)c - (uintptr_t)s->at) / CHUNK_BYTES;
    t->cold_count++;
    pages_forget((void *)chunk_base(c), CHUNK_BYTES);
}

static void spare_forget(struct table *t)
{
    t->spare_count--;
    chunk_forget(t, list_entry(list_pop_front(&t->spare), struct chunk, link));
}

void table_spare_limit(struct table *t, uint64_t bytes)
{
    t->spare_limit_bytes = bytes;
}

bool chunks_trim(struct table *t)
{
    uint64_t used = t->active->bytes + t->frozen_bytes + t->small.bytes + t->main.bytes;
    for (unsigned i = 0; i < TRIM_CHUNKS; i++) {
        if (t->spare_count <= 1 ||
            used + (uint64_t)t->spare_count * CHUNK_BYTES <= t->spare_limit_bytes)
            return false;
        spare_forget(t);
    }
    return true;
}

static void chunk_recycle(struct table *t, struct chunk *c)
{
    if (c->big) {
        t->big_bytes -= chunk_memory(c);
        shared_unref(chunk_block(c));
        return;
    }
    if (t->spare_count < SPARE_CHUNKS_MIN || t->spare_count < t->chunk_count / SPARE_PART) {
        list_push_front(&t->spare, &c->link);
        t->spare_count++;
        return;
    }
    chunk_forget(t, c);
}

void chunk_free(struct table *t, struct chunk *c)
{
    struct generation *g = c->generation;
    queue_leave(t, c);
    generation_order_skip(g, c);
    if (t->evict.victim == c)
        t->evict.victim = NULL;
    if (t->compacting == c)
        t->compacting = NULL;
    if (t->evicting == c)
        t->evicting = NULL;
    if (t->expire_number == c->number)
        t->expire_offset = 0;
    g->dead -= g->state == GENERATION_ACTIVE ? c->used - c->live : 0;
    g->used -= c->used;
    generation_bytes(g, -(int64_t)chunk_memory(c));
    list_remove(&c->link);
    list_remove(&c->garbage);
    struct chunk *moved = t->chunks[--t->chunk_count];
    t->chunks[c->number] = moved;
    if (t->expire_number == moved->number)
        t->expire_offset = 0;
    moved->number = c->number;
    bool pinned = t->pins > 0 && c->serial < t->pin_serial && !c->only_cached;
    t->limbo_entered += pinned;
    if (pinned)
        list_push_back(&t->limbo, &c->link);
    else
        chunk_recycle(t, c);
}

uint64_t table_pins_mark(const struct table *t)
{
    return t->limbo_entered;
}

void table_pins_advance(struct table *t, uint64_t mark)
{
    for (; t->limbo_left < mark; t->limbo_left++)
        chunk_recycle(t, list_entry(list_pop_front(&t->limbo), struct chunk, link));
}

void chunks_unpin(struct table *t)
{
    table_pins_advance(t, t->limbo_entered);
}

void chunk_move(struct table *t, struct chunk *c, struct generation *to)
{
    struct generation *from = c->generation;
    generation_bytes(from, -(int64_t)chunk_memory(c));
    from->used -= c->used;
    list_remove(&c->link);
    list_push_back(&to->chunks, &c->link);
    c->generation = to;
    generation_bytes(to, (int64_t)chunk_memory(c));
    to->used += c->used;
    chunk_judge_garbage(t, c);
}

static bool chunk_compactable(const struct table *t, const struct chunk *c)
{
    enum generation_state state = c->generation->state;
    return (state == GENERATION_ACTIVE || state == GENERATION_CACHE) && !chunk_busy(t, c) &&
           !list_linked(&c->garbage);
}

void chunk_judge_garbage(struct table *t, struct chunk *c)
{
    if (!chunk_compactable(t, c))
        return;
    uint64_t worth = c->big ? 0 : (uint64_t)c->room * GARBAGE_NUM / GARBAGE_DEN;
    if (c->live == 0 || c->live < worth)
        list_push_back(&t->garbage, &c->garbage);
}

void table_shrink(struct table *t)
{
    if (t->pins > 0 || t->shrinking) /* while pinned, compaction only takes more memory */
        return;
    t->shrinking = true;
    for (unsigned i = 0, found = 0; i < t->chunk_count && i < SHRINK_LOOKS && found < SHRINK_CHUNKS;
         i++) {
        struct chunk *c = t->chunks[t->shrink_number++ % t->chunk_count];
        if (c->used - c->live <= SHRINK_DEAD_BYTES || !chunk_compactable(t, c))
            continue;
        list_push_back(&t->garbage, &c->garbage);
        found++;
    }
}

bool chunks_shrink(struct table *t)
{
    if (!list_empty(&t->garbage))
        return true;
    t->shrinking = t->spare_count > SHRINK_SPARE;
    if (t->shrinking)
        spare_forget(t);
    return t->shrinking;
}

void chunk_close(struct table *t, struct generation *g, enum queue queue)
{
    struct chunk *c = g->open[queue];
    g->open[queue] = NULL;
    if (c != NULL)
        chunk_judge_garbage(t, c);
}

void generation_init(struct table *t, struct generation *g, enum generation_state state)
{
    *g = (struct generation){.state = state, .table = t};
    list_init(&g->chunks);
    list_node_init(&g->link);
}

/* --- rows --- */

/* The actor's number, or ROW_ACTORS_MAX when there is none left. */
static uint32_t actor_number(struct table *t, uint64_t actor)
{
    if (t->actor_count > 0 && t->actors[t->actor_last] == actor)
        return t->actor_last;
    uint32_t slot = (uint32_t)((actor * 0x9e3779b97f4a7c15ull) >> 32) % ACTOR_MAP_SLOTS;
    while (t->actor_map[slot] != 0) {
        uint32_t number = t->actor_map[slot] - 1;
        if (t->actors[number] == actor)
            return t->actor_last = number;
        slot = (slot + 1) % ACTOR_MAP_SLOTS;
    }
    if (t->actor_count == ROW_ACTORS_MAX)
        return ROW_ACTORS_MAX;
    t->actors[t->actor_count] = actor;
    t->actor_map[slot] = ++t->actor_count;
    return t->actor_last = t->actor_count - 1;
}

/* Room is kept for a wide dot only when the counter needs it or the actors ran out. */
static bool record_wide(const struct table *t, const struct record *record)
{
    return record->counter >> ROW_COUNTER_BITS != 0 || t->actor_count == ROW_ACTORS_MAX;
}

size_t row_need(const struct table *t, const struct key *key, const struct record *record)
{
    size_t bytes = sizeof(struct row) + key->bytes.len;
    if (record != NULL) {
        bytes += record->value.len;
        bytes += record->flags & RECORD_EXPIRES ? ROW_EXPIRES_BYTES : 0;
        bytes += record->flags & RECORD_VERSIONED ? ROW_VERSIONS_BYTES + record->versions.len : 0;
        bytes += record_wide(t, record) ? ROW_WIDE_BYTES : 0;
    }
    return (bytes + ROW_UNIT - 1) & ~(size_t)(ROW_UNIT - 1);
}

static inline __attribute__((always_inline)) struct row *append(struct table *t,
                                                                struct generation *g,
                                                                enum queue queue, size_t bytes)
{
    bool big = bytes > ROW_SMALL_MAX;
    struct chunk *c = g->open[queue];
    if (big) {
        c = chunk_new(t, g, queue, bytes);
    } else if (c == NULL || c->room - c->used < bytes) {
        chunk_close(t, g, queue);
        c = g->open[queue] = chunk_new(t, g, queue, 0);
    }
    struct row *r = chunk_row(c, c->used);
    c->used += (uint32_t)bytes;
    c->live += (uint32_t)bytes;
    g->used += bytes;
    r->units = big ? 0 : (uint16_t)(bytes / ROW_UNIT);
    r->flags = 0;
    r->meta = 0;
    t->debt_rows++;
    return r;
}

struct row *row_append(struct table *t, struct generation *g, size_t bytes)
{
    return append(t, g, QUEUE_NEW, bytes);
}

void row_expires(struct table *t, struct row *r)
{
    struct chunk *c = chunk_of(r);
    uint64_t expire_ms = row_expire_ms(r);
    if (likely(expire_ms >= c->expire_ms))
        return;
    c->expire_ms = expire_ms;
    if (c->queue == QUEUE_KEPT && row_evictable(t, r)) /* it was overwritten with a TTL */
        chunk_requeue(t, c, QUEUE_MAIN);
}

void row_write(struct table *t, struct row *r, const struct key *key, const struct record *record)
{
    uint8_t *p = r->bytes;
    r->keyspace = key->keyspace;
    r->partition = key->partition;
    r->key_len = (uint16_t)key->bytes.len;
    r->flags = key->bytes.len == KEY_BYTES_MAX ? ROW_KEY_MAX : 0;
    if (key->bytes.len > 0)
        memmove(p, key->bytes.data, key->bytes.len); /* the key may be the row's own */
    p += key->bytes.len;
    if (record == NULL) {
        r->stamp = r->dot = r->value_len = 0;
        r->flags |= ROW_ABSENT;
        return;
    }
    r->flags |= record->flags & RECORD_FLAGS_KNOWN;
    r->stamp = record->stamp;
    r->value_len = (uint32_t)record->value.len;
    if (record->flags & RECORD_EXPIRES) {
        bytes_put_u64(p, record->expire_ms);
        p += ROW_EXPIRES_BYTES;
    }
    if (record_wide(t, record)) {
        r->flags |= ROW_WIDE;
        r->dot = 0;
        bytes_put_u64(p, record->actor);
        bytes_put_u64(p + 8, record->counter);
        p += ROW_WIDE_BYTES;
    } else {
        r->dot = (uint64_t)actor_number(t, record->actor) << ROW_COUNTER_BITS | record->counter;
    }
    if (record->flags & RECORD_VERSIONED) {
        bytes_put_u32(p, (uint32_t)record->versions.len);
        p += ROW_VERSIONS_BYTES;
        if (record->versions.len > 0)
            memcpy(p, record->versions.data, record->versions.len);
        p += record->versions.len;
    }
    if (record->value.len > 0)
        memcpy(p, record->value.data, record->value.len);
    if (record->flags & RECORD_EXPIRES)
        row_expires(t, r);
}

void row_view(const struct table *t, const struct row *r, struct record *ret_record)
{
    const uint8_t *p = r->bytes + row_key(r).len;
    struct record v = {
        .flags = r->flags & RECORD_FLAGS_KNOWN,
        .stamp = r->stamp,
        .actor = t->actors[r->dot >> ROW_COUNTER_BITS],
        .counter = r->dot & ((1ull << ROW_COUNTER_BITS) - 1),
    };
    if (unlikely(r->flags & (RECORD_EXPIRES | ROW_WIDE | RECORD_VERSIONED | ROW_ABSENT))) {
        if (r->flags & RECORD_EXPIRES) {
            v.expire_ms = bytes_get_u64(p);
            p += ROW_EXPIRES_BYTES;
        }
        if (r->flags & ROW_WIDE) {
            v.actor = bytes_get_u64(p);
            v.counter = bytes_get_u64(p + 8);
            p += ROW_WIDE_BYTES;
        }
        if (r->flags & RECORD_VERSIONED) {
            v.versions = slice_make(p + ROW_VERSIONS_BYTES, bytes_get_u32(p));
            p += ROW_VERSIONS_BYTES + v.versions.len;
        }
        if (r->flags & ROW_ABSENT)
            p = NULL;
    }
    v.value = slice_make(p, r->value_len);
    *ret_record = v;
}

struct key row_key_view(const struct table *t, const struct row *r)
{
    struct slice bytes = row_key(r);
    return (struct key){
        .bytes = bytes,
        .hash = key_hash(t->index.hash_seed, r->keyspace, bytes),
        .keyspace = r->keyspace,
        .partition = r->partition,
    };
}

void row_retire(struct table *t, struct row *r)
{
    struct chunk *c = chunk_of(r);
    uint32_t bytes = row_bytes(r);
    c->live -= bytes;
    if (c->generation->state == GENERATION_FROZEN) {
        r->meta |= ROW_HIDDEN;
        return;
    }
    r->flags |= ROW_DEAD;
    if (c->generation->state == GENERATION_ACTIVE)
        c->generation->dead += bytes;
    chunk_judge_garbage(t, c);
}

struct row *row_move(struct table *t, struct row *r, struct generation *g, enum queue queue)
{
    struct key key = row_key_view(t, r);
    struct place place = index_find_row(&t->index, key.hash, r);
    CHECK(place.row == r);
    struct row *to = append(t, g, queue, row_bytes(r));
    uint16_t units = to->units;
    memcpy(to, r, row_bytes(r));
    to->units = units;
    if (r->flags & RECORD_EXPIRES)
        row_expires(t, to);
    index_replace(&place, to);
    if (g->ordered != NULL)
        generation_order_insert(g, to);
    row_retire(t, r);
    t->debt_rows--;
    return to;
}
