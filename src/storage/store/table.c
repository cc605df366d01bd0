/* The table: points and generations. Memory is table_chunk.c, upkeep table_cache.c. */
#include "store/table.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "store/table_private.h"

#define SLACK_PART   8 /* a value that grew gets room to grow by an eighth in place */
#define SHRINK_PART  4 /* one that leaves a quarter of its row unused moves out */
#define SHRINK_BYTES 64

static struct generation *generation_new(struct table *t, enum generation_state state)
{
    struct table_frozen *f = mem_alloc(sizeof(*f));
    generation_init(t, &f->generation, state);
    return &f->generation;
}

struct table *table_create(const struct table_options *options)
{
    struct table *t = mem_zalloc(sizeof(*t));
    list_init(&t->frozen);
    list_init(&t->releasing);
    chunks_init(t);
    index_init(&t->index, options->hash_seed);
    t->active = generation_new(t, GENERATION_ACTIVE);
    generation_init(t, &t->small, GENERATION_CACHE);
    generation_init(t, &t->main, GENERATION_CACHE);
    t->cache_bytes = options->cache_bytes;
    t->evicted = options->evicted;
    t->expire_wait_max_ms = TABLE_EXPIRE_WITHIN_MS;
    cache_init(t);
    return t;
}

static void generation_free(struct table *t, struct generation *g)
{
    generation_order_drop(t, g);
    free(container_of(g, struct table_frozen, generation));
}

static void generation_sorted_drop(struct table *t, struct generation *g)
{
    if (g->sorted == NULL)
        return;
    struct dying *d = mem_alloc(sizeof(*d));
    *d = (struct dying){.at = (uint8_t *)g->sorted, .bytes = g->sorted_bytes};
    list_push_back(&t->dying, &d->link);
    g->sorted = NULL;
}

void table_free(struct table *t)
{
    if (t == NULL)
        return;
    struct list_head *lists[] = {&t->frozen, &t->releasing};
    for (size_t i = 0; i < ARRAY_SIZE(lists); i++) {
        list_foreach_safe (node, spare, lists[i]) {
            struct generation *g = list_entry(node, struct generation, link);
            generation_sorted_drop(t, g);
            generation_free(t, g);
        }
    }
    generation_free(t, t->active);
    while (t->ordered_dying != NULL)
        ordered_reclaim(&t->ordered_dying, SIZE_MAX);
    chunks_done(t);
    index_done(&t->index);
    free(t->ghosts);
    free(t);
}

/* --- points --- */

void table_prefetch(const struct table *t, uint64_t hash)
{
    index_prefetch(&t->index, hash);
}

void table_prefetch_record(const struct table *t, uint64_t hash)
{
    index_prefetch_rows(&t->index, hash);
}

static void row_used(struct row *r)
{
    if ((r->meta & ROW_FREQUENCY) < ROW_FREQUENCY)
        r->meta++;
}

static inline bool row_answers(const struct row *r, const struct key *key)
{
    return r != NULL && (likely(!row_is_header(r)) || key->header_only);
}

int table_find(struct table *t, const struct key *key, struct record *ret_record)
{
    struct row *r = index_find(&t->index, key).row;
    if (!row_answers(r, key))
        return ST_COLD;
    row_used(r);
    if (unlikely(row_is_marker(r)))
        return ST_NOTFOUND;
    row_view(t, r, ret_record);
    return 0;
}

int table_read(struct table *t, const struct key *key, struct record *ret_record)
{
    struct row *r = index_find(&t->index, key).row;
    if (!row_answers(r, key))
        return ST_COLD;
    row_used(r);
    if (unlikely(r->meta & ROW_CAME)) {
        t->counted.misses++;
        r->meta &= (uint8_t)~ROW_CAME;
    } else {
        t->counted.hits++;
    }
    if (unlikely(row_is_marker(r)))
        return ST_NOTFOUND;
    row_view(t, r, ret_record);
    return 0;
}

int table_find_active(struct table *t, const struct key *key, struct record *ret_record)
{
    const struct row *r = index_find(&t->index, key).row;
    if (r == NULL || chunk_of(r)->generation != t->active)
        return ST_NOTFOUND;
    row_view(t, r, ret_record);
    return 0;
}

void table_watch_typed(struct table *t, table_replaced *replaced, void *ctx)
{
    t->replaced = replaced;
    t->replaced_ctx = ctx;
}

static inline void tell_replaced(const struct table *t, const struct key *key, const struct row *r,
                                 const struct record *next)
{
    if (likely(!(r->flags & RECORD_TYPED)) || t->replaced == NULL)
        return;
    struct record old;
    row_view(t, r, &old);
    t->replaced(t->replaced_ctx, key, old.value, next);
}

static struct table_before row_before(const struct row *r)
{
    if (r == NULL)
        return (struct table_before){.known = TABLE_UNKNOWN};
    if ((r->flags & (ROW_ABSENT | RECORD_TOMBSTONE)) && !row_is_header(r))
        return (struct table_before){.known = TABLE_DEAD};
    return (struct table_before){
        .known = TABLE_LIVE,
        .expiry_told = (r->meta & ROW_TOLD) != 0,
        .typed = (r->flags & RECORD_TYPED) != 0,
        .stamp = r->stamp,
        .value_bytes = r->value_len,
        .expire_ms = row_expire_ms(r),
    };
}

static bool slice_within(struct slice s, const struct row *r, size_t bytes)
{
    return s.len > 0 && (uintptr_t)s.data - (uintptr_t)r < bytes;
}

struct shared_bytes *table_value_block(struct table *t, const struct key *key, struct slice value)
{
    const struct row *r = index_find(&t->index, key).row;
    bool has = r != NULL && chunk_of(r)->big && slice_within(value, r, row_bytes(r));
    return has ? chunk_block(chunk_of(r)) : NULL;
}

/* Whether the record can be written over the row: its memory is the active generation's, nobody
 * holds on to it, and it is neither too small nor much too big. */
static bool row_overwritable(const struct table *t, const struct row *r,
                             const struct record *record, size_t need)
{
    size_t bytes = row_bytes(r);
    if (unlikely(bytes > ROW_SMALL_MAX) && !shared_is_exclusive(chunk_block(chunk_of(r))))
        return false;
    return t->pins == 0 && chunk_of(r)->generation == t->active && need <= bytes &&
           bytes - need <= bytes / SHRINK_PART + SHRINK_BYTES &&
           !slice_within(record->value, r, bytes) && !slice_within(record->versions, r, bytes);
}

static size_t row_slack(size_t need)
{
    return (need / SLACK_PART + ROW_UNIT - 1) & ~(size_t)(ROW_UNIT - 1);
}

void table_put(struct table *t, const struct key *key, const struct record *record,
               struct table_before *ret_before)
{
    CHECK(key->bytes.len <= KEY_BYTES_MAX);
    CHECK(record->value.len <= VALUE_BYTES_MAX);
    size_t need = row_need(t, key, record);
    struct place place = index_find(&t->index, key);
    struct row *old = place.row;
    *ret_before = row_before(old);
    if (old == NULL) {
        struct row *r = row_append(t, t->active, need);
        row_write(t, r, key, record);
        index_insert(&t->index, key->hash, r);
        if (t->active->ordered != NULL)
            generation_order_insert(t->active, r);
        return;
    }
    tell_replaced(t, key, old, record);
    uint8_t frequency = old->meta & ROW_FREQUENCY;
    if (row_overwritable(t, old, record, need)) {
        row_write(t, old, key, record);
        old->meta = frequency;
        row_used(old);
        return;
    }
    if (chunk_of(old)->generation == t->active && need > row_bytes(old))
        need += row_slack(need);
    struct row *r = row_append(t, t->active, need);
    row_write(t, r, key, record);
    r->meta = frequency;
    row_used(r);
    index_replace(&place, r);
    if (t->active->ordered != NULL)
        generation_order_insert(t->active, r);
    row_retire(t, old);
}

/* Whether nobody else can see the row's bytes. A pin does not hold rows that were made after it. */
static bool row_is_private(const struct table *t, const struct row *r)
{
    struct chunk *c = chunk_of(r);
    bool active = c->generation == t->active ||
                  (PLANTED(edits_frozen_row) && c->generation->state == GENERATION_FROZEN);
    return active && (t->pins == 0 || c->serial >= t->pin_serial) &&
           (!c->big || shared_is_exclusive(chunk_block(c)));
}

/* Whether the row holds `value` where it would be behind `header`. Headers differ by whole units.
 */
static bool row_keeps_value(const struct table *t, const struct row *r, const struct key *key,
                            const struct record *header, struct slice value)
{
    uintptr_t offset = (uintptr_t)value.data - (uintptr_t)r;
    return row_need(t, key, header) - offset < ROW_UNIT && !(r->flags & RECORD_VERSIONED);
}

void table_edit(struct table *t, const struct key *key, struct record *record,
                const struct edit *edit, struct table_before *ret_before)
{
    const struct slice base = record->value;
    struct record header = *record;
    uint64_t len = edit_length(edit, base.len);
    CHECK((record->flags & ~RECORD_EXPIRES) == 0);
    CHECK(len <= VALUE_BYTES_MAX);
    header.value.len = len;
    size_t need = row_need(t, key, &header);
    header.value.len = 0;
    struct place place = index_find(&t->index, key);
    struct row *old = place.row, *r = old;
    *ret_before = row_before(old);
    if (old == NULL || need > row_bytes(old) || !row_is_private(t, old) ||
        !row_keeps_value(t, old, key, &header, base))
        r = row_append(t, t->active, need + (len > base.len ? row_slack(need) : 0));
    row_write(t, r, key, &header);
    r->value_len = (uint32_t)len;
    r->meta = old != NULL ? old->meta & ROW_FREQUENCY : 0;
    row_used(r);
    row_view(t, r, record);
    edit_apply((uint8_t *)record->value.data, base, edit);
    if (r == old)
        return;
    if (old != NULL)
        index_replace(&place, r);
    else
        index_insert(&t->index, key->hash, r);
    if (t->active->ordered != NULL)
        generation_order_insert(t->active, r);
    if (old != NULL)
        row_retire(t, old);
}

/* A new row in the cache, which is not in the index yet. */
static struct row *row_cache(struct table *t, const struct key *key, const struct record *record)
{
    struct generation *queue = cache_ghost_take(t, key->hash) ? &t->main : &t->small;
    struct record bare;
    const struct record *stored = record;
    if (record != NULL && record_is_header(record)) {
        bare = *record;
        bare.value.len = 0;
        stored = &bare;
    }
    struct row *r = row_append(t, queue, row_need(t, key, stored));
    row_write(t, r, key, stored);
    if (stored != record) {
        r->flags |= ROW_ABSENT;
        r->value_len = (uint32_t)record->value.len;
    }
    return r;
}

static bool fill(struct table *t, const struct key *key, const struct record *record, uint8_t meta)
{
    struct place place = index_find(&t->index, key);
    struct row *old = place.row;
    if (old != NULL && (!row_is_header(old) || (record != NULL && record_is_header(record))))
        return false;
    struct row *r = row_cache(t, key, record);
    if (old != NULL) {
        r->meta = old->meta | meta;
        index_replace(&place, r);
        row_retire(t, old);
        return false;
    }
    r->meta = meta;
    if (record != NULL && (record->flags & RECORD_EXPIRES) && record->expire_ms <= t->expire_now_ms)
        r->meta |= ROW_TOLD;
    index_insert(&t->index, key->hash, r);
    return true;
}

bool table_fill(struct table *t, const struct key *key, const struct record *record)
{
    return fill(t, key, record, 0);
}

bool table_fill_read(struct table *t, const struct key *key, const struct record *record)
{
    return fill(t, key, record, ROW_CAME);
}

void table_forget(struct table *t, uint64_t hash, struct place *p)
{
    struct row *r = p->row;
    struct generation *g = chunk_of(r)->generation;
    if (g->state == GENERATION_ACTIVE && g->ordered != NULL)
        generation_order_remove(g, r);
    index_remove(&t->index, hash, p);
    row_retire(t, r);
}

void table_remove(struct table *t, const struct key *key, struct table_before *ret_before)
{
    struct place place = index_find(&t->index, key);
    *ret_before = row_before(place.row);
    if (place.row == NULL)
        return;
    tell_replaced(t, key, place.row, NULL);
    table_forget(t, key->hash, &place);
}

/* --- generations --- */

struct table_frozen *table_freeze(struct table *t)
{
    struct generation *g = t->active;
    if (list_empty(&g->chunks))
        return NULL;
    chunk_close(t, g, QUEUE_NEW);
    /* Compacting is for the active and the cache: its chunks leave the list. */
    list_foreach_safe (node, spare, &t->garbage) {
        if (list_entry(node, struct chunk, garbage)->generation == g)
            list_remove(node);
    }
    if (t->compacting != NULL && t->compacting->generation == g)
        t->compacting = NULL;
    g->state = GENERATION_FROZEN;
    t->frozen_bytes += g->bytes;
    list_push_front(&t->frozen, &g->link);
    t->active = generation_new(t, GENERATION_ACTIVE);
    if (t->ordered_wanted)
        table_ordered_want(t);
    t->change++;
    return container_of(g, struct table_frozen, generation);
}

void table_frozen_release(struct table *t, struct table_frozen *f)
{
    struct generation *g = &f->generation;
    CHECK(g->state == GENERATION_FROZEN);
    CHECK(list_last(&t->frozen) == &g->link);
    list_remove(&g->link);
    list_push_back(&t->releasing, &g->link);
    g->state = GENERATION_RELEASING;
    generation_order_drop(t, g);
    generation_sorted_drop(t, g);
    t->change++;
}

void table_pin(struct table *t)
{
    t->pins++;
    t->pin_serial = t->chunk_serial;
}

void table_unpin(struct table *t)
{
    CHECK(t->pins > 0);
    if (--t->pins == 0)
        chunks_unpin(t);
}

uint64_t table_active_bytes(const struct table *t)
{
    return t->active->bytes;
}

void table_stats(const struct table *t, struct table_stats *ret_stats)
{
    struct table_stats s = t->counted;
    s.records = t->index.records;
    s.active_bytes = t->active->bytes;
    s.active_dead_bytes = t->active->dead;
    s.frozen_bytes = t->frozen_bytes;
    s.clean_bytes = t->small.bytes + t->main.bytes;
    s.index_bytes = index_bytes(&t->index);
    s.ordered_bytes = t->active->ordered != NULL ? ordered_bytes(t->active->ordered) : 0;
    list_foreach (node, &t->frozen) {
        const struct generation *g = list_entry(node, struct generation, link);
        s.ordered_bytes += g->ordered != NULL ? ordered_bytes(g->ordered) : 0;
    }
    s.ghost_bytes = ghosts_bytes(t);
    s.spare_bytes = (uint64_t)t->spare_count * CHUNK_BYTES;
    s.split_buckets_max = t->index.splits_max;
    *ret_stats = s;
}
