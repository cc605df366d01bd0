/* Reads and writes of single keys, the state of partitions, and the engine's turn.
 * engine_private.h lists the other parts. */
#include "base/status.h"
#include "store/engine_limit.h"
#include "store/engine_private.h"

struct engine_partition *engine_partition(struct engine *e, uint16_t partition)
{
    CHECK(partition < e->options.partitions);
    return &engine_part_use(e, partition)->pub;
}

void engine_keep_deleted(struct engine *e, uint16_t partition, uint64_t purge_stamp)
{
    CHECK(partition < e->options.partitions);
    if (e->tier != NULL)
        tier_keep_set(&e->tier->keep, partition, purge_stamp);
    else
        CHECK(purge_stamp == TIER_PURGE_ALL);
}

bool engine_keeps_deleted(const struct engine *e, uint16_t partition)
{
    return e->tier != NULL && tier_keeps(&e->tier->keep, partition);
}

void engine_submit(struct engine *e, struct work *work)
{
    e->works++;
    e->options.work->submit(e->options.work, work);
}

bool engine_idle(const struct engine *e)
{
    return e->works == 0;
}

/* --- points --- */

void engine_prefetch(struct engine *e, uint64_t hash)
{
    table_prefetch(e->table, hash);
}

void engine_prefetch_record(struct engine *e, uint64_t hash)
{
    table_prefetch_record(e->table, hash);
}

void engine_watch_loads(struct engine *e, void (*changed)(void *ctx, int64_t bytes), void *ctx)
{
    e->loads = (struct engine_loads){.changed = changed, .ctx = ctx};
}

void engine_loads_set(struct engine *e, uint64_t bytes)
{
    struct engine_loads *l = &e->loads;
    uint64_t told_bytes = bytes >> LOADS_STEP_BITS << LOADS_STEP_BITS;
    if (told_bytes != l->told_bytes && l->changed != NULL)
        l->changed(l->ctx, (int64_t)(told_bytes - l->told_bytes));
    if (told_bytes != l->told_bytes && e->all_loaded != NULL)
        __atomic_add_fetch(e->all_loaded, told_bytes - l->told_bytes, __ATOMIC_RELAXED);
    l->bytes = bytes;
    l->told_bytes = told_bytes;
}

void engine_fill(struct engine *e, const struct key *key, const struct record *record)
{
    if (record != NULL && record_is_header(record))
        hash_filter_add(&e->cold_keys, key->hash);
    else if (record != NULL)
        engine_loads_set(e, e->loads.bytes + record->value.len);
    if (table_fill_read(e->table, key, record) && record != NULL)
        engine_filled(e, key, record);
}

void engine_filled(struct engine *e, const struct key *key, const struct record *record)
{
    if ((record->flags & RECORD_EXPIRES) && record->expire_ms <= e->expire_ms)
        e->counted.expired += !row_keyspace_is_nodes(key->keyspace); /* no upkeep will find it */
    if (e->warm != NULL)
        engine_keyspace_filled(e, key, record);
    else
        e->filled_uncounted = true;
}

static bool is_unread(const struct engine *e, const struct engine_part *part, uint32_t keyspace)
{
    if (keyspace >= ROW_KEYSPACE_OWN_FIRST)
        return part->unread;
    return (part->unread || (part->unread_events && row_keyspace_is_nodes(keyspace))) &&
           keyspace <= e->halves[engine_half_of(keyspace)].highest;
}

/* For a key that the table does not know. false: it is absent, see engine.cold_keys. */
static inline bool tier_may_have(struct engine *e, const struct key *key)
{
    const struct engine_part *part = engine_part(e, key->partition);
    if (!engine_tiered(e, part, key->keyspace))
        return false;
    return is_unread(e, part, key->keyspace) ||
           (hash_filter_has(&e->cold_keys, key->hash) && !(e->flaws & ENGINE_FLAW_EVICTED_ABSENT));
}

/* Reads the row into e->value. */
static int tier_get(struct engine *e, const struct key *key, bool cached_only)
{
    buffer_clear(&e->scratch);
    row_key_encode(&e->scratch, key->partition, engine_part(e, key->partition)->pub.generation,
                   key->keyspace, key->bytes);
    size_t row_len = e->scratch.len;
    struct buffer *value = &e->value;
    if (value->cap > ENGINE_SCRATCH_BYTES)
        buffer_free(value);
    buffer_clear(value);
    return e->tier->ops->get(e->tier, slice_make(e->scratch.data, row_len), cached_only, value);
}

/* The tier's answer as far as it needs no disk. Errors are left to the fetch, which can tell them.
 *
 * Who gets ST_COLD asks for the same key once more, to see whether it is still to be fetched. That
 * look would find no answer either, and take as long. */
static int get_cold(struct engine *e, const struct key *key)
{
    bool again = e->cold_hash == key->hash;
    e->cold_hash = 0;
    if (again || (e->all_loaded != NULL &&
                  __atomic_load_n(e->all_loaded, __ATOMIC_RELAXED) > e->load_bytes_max))
        return ST_COLD;
    int st = tier_get(e, key, true);
    if (st == ST_NOTFOUND) {
        e->counted.tier_reads_inline++;
        engine_fill(e, key, NULL);
        return ST_NOTFOUND;
    }
    struct record record;
    if (st != 0 || record_decode(buffer_slice(&e->value), &record) != 0) {
        e->cold_hash = key->hash;
        return ST_COLD;
    }
    e->counted.tier_reads_inline++;
    if (key->header_only)
        engine_cut_to_header(&record);
    engine_fill(e, key, &record);
    if (e->value.cap > ENGINE_SCRATCH_BYTES)
        buffer_free(&e->value);
    return 0;
}

int engine_peek(struct engine *e, const struct key *key, struct record *ret_record)
{
    int st = table_find(e->table, key, ret_record);
    if (st == ST_COLD && !tier_may_have(e, key))
        return ST_NOTFOUND;
    return st;
}

int engine_get(struct engine *e, const struct key *key, struct record *ret_record)
{
    int st = table_read(e->table, key, ret_record);
    if (likely(st != ST_COLD))
        return st;
    if (!tier_may_have(e, key)) {
        e->counted.hits++; /* nothing is missing from memory */
        return ST_NOTFOUND;
    }
    return get_cold(e, key) == ST_COLD ? ST_COLD : table_read(e->table, key, ret_record);
}

struct shared_bytes *engine_value_block(struct engine *e, const struct key *key, struct slice value)
{
    return table_value_block(e->table, key, value);
}

int engine_look(struct engine *e, const struct key *key, struct record *ret_record)
{
    int st = engine_peek(e, key, ret_record);
    if (likely(st != ST_COLD) || get_cold(e, key) == ST_COLD)
        return st;
    return table_find(e->table, key, ret_record);
}

int engine_look_bounded(struct engine *e, const struct key *key, unsigned *tier_reads,
                        struct record *ret_record)
{
    int st = engine_peek(e, key, ret_record);
    if (likely(st != ST_COLD) || *tier_reads >= ENGINE_INLINE_READS_MAX)
        return st;
    ++*tier_reads;
    return engine_look(e, key, ret_record);
}

uint64_t engine_inline_reads(const struct engine *e)
{
    return e->counted.tier_reads_inline;
}

uint64_t engine_ahead_bytes_max(const struct engine *e)
{
    return e->options.cache_bytes / 4;
}

int engine_peek_base(struct engine *e, const struct key *key, struct record *ret_record)
{
    if (table_find_active(e->table, key, ret_record) == 0)
        return 0;
    struct record old;
    if (!row_keyspace_is_nodes(key->keyspace) ||
        e->old_bases >= ENGINE_OLD_BASES_MAX / e->options.shards ||
        table_find(e->table, key, &old) != 0 || old.flags != 0)
        return ST_NOTFOUND;
    e->old_bases++;
    *ret_record = old;
    return 0;
}

uint64_t engine_active_bytes(struct engine *e, const struct key *key)
{
    struct record record;
    return table_find_active(e->table, key, &record) == 0 ? record.value.len : 0;
}

int engine_load(struct engine *e, const struct key *key, struct record *ret_record)
{
    int st = engine_peek(e, key, ret_record);
    if (st != ST_COLD)
        return st;
    st = tier_get(e, key, false);
    return st != 0 ? st : record_decode(buffer_slice(&e->value), ret_record);
}

static void on_replaced(void *ctx, const struct key *key, struct slice head,
                        const struct record *next)
{
    struct engine_heads *h = ctx;
    h->replaced(h, key, head, next);
}

static void on_replaced_weighed(void *ctx, const struct key *key, struct slice head,
                                const struct record *next)
{
    struct engine *e = ctx;
    engine_tally_replaced(e, key, head);
    if (e->heads != NULL)
        on_replaced(e->heads, key, head, next);
}

void engine_heads_watch(struct engine *e, struct engine_heads *h)
{
    e->heads = h;
    if (e->weighed != 0)
        table_watch_typed(e->table, on_replaced_weighed, e);
    else
        table_watch_typed(e->table, h != NULL ? on_replaced : NULL, h);
}

static inline void before_put(struct engine *e, const struct key *key, uint64_t value_bytes)
{
    if (unlikely(value_bytes > e->limit.longest_bytes))
        e->limit.longest_bytes = value_bytes;
    if (unlikely((e->fetches_open | e->sieve_bytes) != 0)) {
        engine_fetches_cancel(e, key);
        engine_sieves_put(e, key);
    }
}

static inline __attribute__((always_inline)) void after_put(struct engine *e, const struct key *key,
                                                            struct table_before *before,
                                                            const struct record *record)
{
    struct engine_part *part = engine_part_use(e, key->partition);
    part->dirty = true;
    e->wrote = true;
    if (before->known == TABLE_UNKNOWN &&
        (!tier_may_have(e, key) || unlikely(e->flaws & ENGINE_FLAW_COUNT_BLIND)))
        before->known = TABLE_DEAD;
    struct engine_keyspace *k = e->keyspace_last;
    if (unlikely(k == NULL || k->id != key->keyspace))
        k = engine_keyspace(e, key->keyspace);
    static const struct table_before absent = {.known = TABLE_DEAD};
    bool noted =
        unlikely(k->asked) && before->known == TABLE_UNKNOWN && engine_keyspace_blind(e, k, key);
    engine_keyspace_change(k, key->bytes.len, noted ? &absent : before, record);
    if (unlikely(key->partition < k->parts_count))
        engine_tally_put(k->parts[key->partition], key->bytes, before, record);
    if (row_keyspace_is_nodes(key->keyspace) && e->tier != NULL)
        engine_reclaim_note(e, &k->tally, before, record);
    if (unlikely(e->expiry != NULL) && before->known == TABLE_LIVE && before->expire_ms != 0 &&
        !before->expiry_told)
        e->expiry->over(e->expiry, key, before->expire_ms, record->stamp);
}

void engine_put(struct engine *e, const struct key *key, const struct record *record)
{
    struct table_before before;
    before_put(e, key, record->value.len);
    e->shed.deaths += (record->flags & RECORD_TOMBSTONE) != 0;
    if (e->tier == NULL && (record->flags & RECORD_TOMBSTONE))
        table_remove(e->table, key, &before);
    else
        table_put(e->table, key, record, &before);
    after_put(e, key, &before, record);
}

void engine_edit(struct engine *e, const struct key *key, struct record *record,
                 const struct edit *edit)
{
    struct table_before before;
    before_put(e, key, edit_length(edit, record->value.len));
    table_edit(e->table, key, record, edit, &before);
    after_put(e, key, &before, record);
}

void engine_partition_moved(struct engine *e, uint16_t partition, uint64_t index, uint64_t stamp)
{
    struct engine_partition *p = &engine_part_use(e, partition)->pub;
    p->index = index;
    p->stamp = stamp;
    e->wrote = true; /* rows or not: the watermark moves with the next flush */
}

/* --- time --- */

bool engine_turn(struct engine *e, uint64_t lsn, uint64_t now_ms)
{
    CHECK(lsn >= e->lsn);
    e->lsn = lsn;
    if (now_ms > e->now_ms)
        e->now_ms = now_ms;
    engine_memory_turn(e);
    bool more = table_step(e->table, ENGINE_STEP_ROWS);
    if (unlikely((e->loads.bytes | e->taken_bytes) != 0))
        engine_loads_turn(e);
    engine_memory_ahead(e);
    engine_expire_turn(e);
    if (unlikely(!list_empty(&e->drops)))
        engine_drops_turn(e);
    if (unlikely(e->limit.strict || e->limit.watcher != NULL))
        more |= engine_limit_turn(e);
    engine_reclaim_turn(e);
    if (unlikely(e->now_ms >= e->shed.due_ms))
        engine_shed_turn(e);
    if (unlikely(e->counts_asked))
        engine_counts_turn(e);
    engine_scans_turn(e);
    if (unlikely(e->sieve_bytes != 0))
        engine_sieves_turn(e);
    engine_flushes_turn(e);
    more |= engine_installs_turn(e);
    if (unlikely(e->warm != NULL))
        more |= engine_warm_turn(e);
    e->freezes = e->sequence;
    return more || e->drop_walking || !list_empty(&e->scans_waiting);
}
