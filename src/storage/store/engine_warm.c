/* After a start the tier's rows come back into memory by themselves, in the order in which they lie
 * there: clients that ask for keys one by one would need minutes.
 *
 * A worker reads a batch of one partition's rows while the owner puts the batch before it into the
 * table, a few rows a turn, as a fetch does with one: keys that the table knows are left alone. It
 * ends when all rows were seen, or the cache has no more room: nothing is evicted for it. It passes
 * over the events of histories, which would take the place of keys.
 *
 * What was read may fill as long as memory still has all that is newer. That is so until a flush is
 * visible in the tier, whose rows may be evicted from then on, until a partition's rows are
 * exchanged, or those of a dropped keyspace are gone: then what was read before is read again, see
 * engine_warm_outdated(). Puts have nothing to do.
 *
 * When all rows fitted in, and nothing was ever evicted, the live keys in memory are all there are.
 * They were counted on the way, so that no other count is needed after a start. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/status.h"
#include "store/engine_private.h"

#define BATCH_ROWS  16384
#define BATCH_BYTES (4u << 20)
#define STEP_ROWS   256 /* a turn: some 100 us */
#define STEP_BYTES  (64u << 10)

struct warm_row {
    uint64_t hash;
    uint64_t at; /* of the key in `bytes`; the record is behind it */
    uint32_t key_len, record_len;
    uint32_t keyspace;
};

struct warm_batch {
    struct work work;
    struct engine *engine;
    uint16_t partition;
    uint32_t generation;      /* of the partition, when reading began */
    struct buffer start, end; /* row keys: what is read is in [start, end) */
    struct buffer next;       /* the first that was not; empty: all were */
    struct buffer bytes;
    struct warm_row *rows;
    size_t count, cap, filled;
    bool reading;
    bool outdated; /* while it was read */
    int st;
};

struct engine_warm {
    struct warm_batch batches[2];
    struct warm_batch *front, *back; /* being put into the table; being read */
    unsigned partition;              /* where to read on */
    struct buffer from;              /* ... at this row key; empty: at the partition's first */
    uint32_t generation;             /* that `from` is of */
    unsigned seen_end;               /* all rows of the partitions below it were seen */
    uint64_t begin_ms;               /* the first turn's */
    bool exact;                      /* all that is live in memory was counted */
    bool over;                       /* but for a batch that is still being read */
};

/* --- reading, on the worker --- */

static int batch_add(struct warm_batch *b, struct slice row, struct slice value)
{
    uint32_t generation;
    uint16_t partition;
    struct slice key;
    if (b->count == b->cap) {
        b->cap = b->cap > 0 ? 2 * b->cap : 64;
        b->rows = mem_realloc(b->rows, b->cap * sizeof(*b->rows));
    }
    struct warm_row *r = &b->rows[b->count];
    int st = row_key_decode(row, &partition, &generation, &r->keyspace, &key);
    if (st != 0)
        return st;
    r->hash = key_hash(b->engine->options.hash_seed, r->keyspace, key);
    r->at = b->bytes.len;
    r->key_len = (uint32_t)key.len;
    r->record_len = (uint32_t)value.len;
    buffer_append_slice(&b->bytes, key);
    buffer_append_slice(&b->bytes, value);
    b->count++;
    return 0;
}

/* Events are the only rows in the keyspaces of nodes that expire. */
static bool is_event(const struct warm_row *r, const struct record *record)
{
    return row_keyspace_is_nodes(r->keyspace) && (record->flags & RECORD_EXPIRES);
}

/* If the batch's last row is an event, the next batch begins behind all events of that history.
 * Their names begin with the same byte. */
static bool batch_ends_at_events(struct warm_batch *b, struct slice value)
{
    const struct warm_row *r = &b->rows[b->count - 1];
    struct record record;
    if (!row_keyspace_is_nodes(r->keyspace) || record_decode(value, &record) != 0 ||
        !is_event(r, &record) || r->key_len == 0 || b->bytes.data[r->at] == UINT8_MAX)
        return false;
    const uint8_t behind = b->bytes.data[r->at] + 1;
    row_key_encode(&b->next, b->partition, b->generation, r->keyspace, slice_make(&behind, 1));
    return true;
}

static void batch_run(struct work *work)
{
    struct warm_batch *b = container_of(work, struct warm_batch, work);
    struct tier *tier = b->engine->tier;
    struct slice row, value;
    struct tier_iter *it;
    b->st = tier->ops->iter(tier, NULL, buffer_slice(&b->start), buffer_slice(&b->end),
                            TIER_ITER_ONCE, &it);
    if (b->st != 0)
        return;
    while (b->st == 0 && (b->st = tier->ops->iter_next(it, &row, &value)) == 0) {
        if (b->count == BATCH_ROWS || b->bytes.len >= BATCH_BYTES) {
            buffer_append_slice(&b->next, row);
            break;
        }
        b->st = batch_add(b, row, value);
        if (b->st == 0 && batch_ends_at_events(b, value))
            break;
    }
    b->st = b->st == ST_NOTFOUND ? 0 : b->st;
    tier->ops->iter_close(it);
}

static void warm_free(struct engine *e)
{
    struct engine_warm *w = e->warm;
    for (unsigned i = 0; i < ARRAY_SIZE(w->batches); i++) {
        buffer_free(&w->batches[i].start);
        buffer_free(&w->batches[i].end);
        buffer_free(&w->batches[i].next);
        buffer_free(&w->batches[i].bytes);
        free(w->batches[i].rows);
    }
    buffer_free(&w->from);
    free(w);
    e->warm = NULL;
}

/* --- handing over --- */

/* The next batch begins there; `from` empty: at the first row of the partition. */
static void read_on(struct engine_warm *w, const struct warm_batch *b, struct slice from)
{
    buffer_clear(&w->from);
    buffer_append_slice(&w->from, from);
    w->partition = b->partition;
    w->generation = b->generation;
}

static void batch_finished(struct work *work)
{
    struct warm_batch *b = container_of(work, struct warm_batch, work);
    struct engine *e = b->engine;
    struct engine_warm *w = e->warm;
    e->works--;
    b->reading = false;
    if (w->over) {
        warm_free(e);
    } else if (b->outdated) {
        b->count = 0;
    } else {
        read_on(w, b, buffer_slice(&b->next));
        w->partition += b->next.len == 0 ? e->options.shards : 0;
    }
}

/* False when all was read. */
static bool batch_begin(struct engine *e, struct warm_batch *b)
{
    struct engine_warm *w = e->warm;
    const struct slice none = slice_make(NULL, 0);
    while (w->partition < e->used && !engine_part(e, (uint16_t)w->partition)->tier_rows)
        w->partition += e->options.shards;
    if (w->partition >= e->used)
        return false;
    b->partition = (uint16_t)w->partition;
    b->generation = engine_part(e, b->partition)->pub.generation;
    buffer_clear(&b->start);
    buffer_clear(&b->end);
    buffer_clear(&b->next);
    if (w->from.len > 0 && w->generation == b->generation)
        buffer_append_slice(&b->start, buffer_slice(&w->from));
    else
        row_key_encode(&b->start, b->partition, b->generation, 0, none);
    row_key_encode(&b->end, b->partition, b->generation, ROW_KEYSPACE_META, none);
    b->outdated = false;
    b->reading = true;
    engine_submit(e, &b->work);
    return true;
}

/* The batch's rows are read again, from the first on that has not filled. */
static void read_again(struct engine_warm *w, struct warm_batch *b)
{
    const struct warm_row *r = &b->rows[b->filled];
    buffer_clear(&b->start);
    row_key_encode(&b->start, b->partition, b->generation, r->keyspace,
                   slice_make(b->bytes.data + r->at, r->key_len));
    read_on(w, b, buffer_slice(&b->start));
    b->count = b->filled = 0;
}

void engine_warm_outdated(struct engine *e)
{
    struct engine_warm *w = e->warm;
    if (w == NULL || w->over || e->flaws & ENGINE_FLAW_WARM_OUTDATED)
        return;
    if (w->back->reading) {
        if (!w->back->outdated) /* else reading may go on at an earlier row already */
            read_on(w, w->back, buffer_slice(&w->back->start));
        w->back->outdated = true;
    } else if (w->back->count > 0) {
        read_again(w, w->back);
    }
    if (w->front->filled < w->front->count)
        read_again(w, w->front);
}

/* --- into the table --- */

static void row_fill(struct engine *e, const struct warm_batch *b, const struct warm_row *r)
{
    const uint8_t *at = b->bytes.data + r->at;
    struct key key = {.bytes = slice_make(at, r->key_len),
                      .hash = r->hash,
                      .keyspace = r->keyspace,
                      .partition = b->partition};
    struct record record;
    if (record_decode(slice_make(at + r->key_len, r->record_len), &record) != 0) {
        engine_warm_inexact(e); /* what is wrong is for a fetch to tell */
        hash_filter_add(&e->cold_keys, key.hash);
        return;
    }
    if (unlikely(is_event(r, &record))) { /* rows behind it were passed over */
        engine_warm_inexact(e);
        engine_part(e, b->partition)->unread_events = true;
    }
    if (unlikely(!list_empty(&e->drops)) && engine_drops_has(e, r->keyspace))
        return;
    uint64_t judge_ms = engine_part(e, b->partition)->pub.judge_ms;
    bool expired = record.flags & RECORD_EXPIRES && record.expire_ms <= e->now_ms;
    /* Where expired ones stay for long, each would leave the count unknown. */
    if (expired && (judge_ms == 0 ||
                    (record.expire_ms <= judge_ms && engine_keeps_deleted(e, b->partition)))) {
        hash_filter_add(&e->cold_keys, key.hash);
        return;
    }
    if (table_fill(e->table, &key, &record))
        engine_filled(e, &key, &record);
    e->counted.warmed_records++;
}

/* Whether a step finds room in the cache: nothing is evicted for it. */
static bool next_fits(const struct engine *e)
{
    const struct warm_batch *b = e->warm->front;
    uint64_t bytes = STEP_BYTES + (b->filled < b->count ? b->rows[b->filled].record_len : 0);
    return table_cache_room(e->table, bytes);
}

static void batch_fill(struct engine *e, struct warm_batch *b)
{
    size_t end = b->filled, bytes = 0;
    for (; end < b->count && end - b->filled < STEP_ROWS; end++) {
        bytes += b->rows[end].record_len;
        if (end > b->filled && bytes > STEP_BYTES)
            break;
        engine_prefetch(e, b->rows[end].hash);
    }
    for (; b->filled < end; b->filled++)
        row_fill(e, b, &b->rows[b->filled]);
}

/* The front batch has filled, and with it all rows before the back one. */
static void mark_seen(struct engine *e)
{
    struct engine_warm *w = e->warm;
    bool waits = w->back->count > 0 && !(e->flaws & ENGINE_FLAW_WARM_EARLY);
    unsigned end = waits ? w->back->partition : w->partition;
    for (; w->seen_end < end && w->seen_end < e->used; w->seen_end++)
        engine_part(e, (uint16_t)w->seen_end)->unread = false;
}

static void warm_end(struct engine *e, bool whole)
{
    struct engine_warm *w = e->warm;
    struct table_stats table;
    table_stats(e->table, &table);
    engine_counts_warm(e, w->begin_ms, whole && w->exact && table.evictions == 0);
    w->over = true;
    if (!w->back->reading)
        warm_free(e);
}

bool engine_warm_turn(struct engine *e)
{
    struct engine_warm *w = e->warm;
    if (likely(w == NULL) || w->over)
        return false;
    if (w->begin_ms == 0)
        w->begin_ms = e->now_ms;
    if (__atomic_load_n(&e->stopping, __ATOMIC_RELAXED) || !next_fits(e)) {
        warm_end(e, false);
        return false;
    }
    if (w->front->filled < w->front->count) {
        batch_fill(e, w->front);
        return true;
    }
    if (w->back->reading)
        return false;
    if (w->back->st != 0) {
        warm_end(e, false);
        return false;
    }
    mark_seen(e);
    struct warm_batch *read = w->back;
    w->back = w->front;
    w->front = read;
    w->back->count = w->back->filled = 0;
    buffer_clear(&w->back->bytes);
    bool begun = batch_begin(e, w->back);
    if (w->front->count > 0)
        return true;
    if (!begun)
        warm_end(e, true);
    return false;
}

/* --- the outside --- */

void engine_warm(struct engine *e)
{
    if (e->tier == NULL || e->warm != NULL)
        return;
    struct engine_warm *w = e->warm = mem_zalloc(sizeof(*w));
    for (unsigned i = 0; i < ARRAY_SIZE(w->batches); i++) {
        struct warm_batch *b = &w->batches[i];
        b->engine = e;
        b->work = (struct work){.run = batch_run, .done = batch_finished, .klass = WORK_READ};
    }
    w->front = &w->batches[0];
    w->back = &w->batches[1];
    w->partition = e->options.shard;
    struct tier_stats stats;
    e->tier->ops->stats(e->tier, &stats);
    bool fits = stats.disk_bytes / e->options.shards <= e->options.cache_bytes;
    w->exact = fits && !e->filled_uncounted; /* who asks for a count would wait in vain */
}

bool engine_warming(const struct engine *e)
{
    return e->warm != NULL && !e->warm->over;
}

bool engine_warm_counts(const struct engine *e)
{
    return engine_warming(e) && e->warm->exact;
}

void engine_warm_inexact(struct engine *e)
{
    if (e->warm != NULL)
        e->warm->exact = false;
}

void engine_warm_done(struct engine *e)
{
    if (e->warm != NULL)
        warm_free(e);
}
