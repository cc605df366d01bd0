/* The worker's part of a scan: one iterator over a snapshot of the tier.
 *
 * Over several partitions their rows are merged by key. The tier has them partition by partition,
 * so a bounded chunk of each is read at a time, and read on when it is used up: memory is bounded
 * by partitions x chunk, whatever the range holds. A value that exceeds a chunk is left out, and
 * read again if the merge takes its row. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/status.h"
#include "store/engine_merge.h"
#include "store/engine_scan.h"

#define CHUNK_ROWS_MAX   256u
#define CHUNK_BYTES_MAX  (64u << 10) /* a chunk ends unless one more such row would fit */
#define CHUNKS_BYTES_MIN (1u << 20)  /* all chunks may have this, or a quarter of limit_bytes */
#define LOW_LIMIT_BYTES  (4u << 20)
#define CANCEL_ROWS_MASK 1023u  /* how often a long run of dead rows looks for a cancel */
#define TIDY_PAUSE_MS    500u   /* between two times that compaction is sent for, and ... */
#define TIDY_BYTES_MS    10000u /* ... more the more it may have to write: 10 MB a second */

struct cold_row {
    size_t key_at, key_len, value_len; /* in bytes; the value follows the key */
    uint64_t expire_ms;
    uint8_t type;
    bool lacks_value;
};

struct cold_part {
    struct merge_source source;
    struct scan_part where;
    struct buffer bytes;   /* of the chunk's rows */
    struct cold_row *rows; /* `want` of them */
    unsigned want;         /* rows of a chunk; twice as many each time, as more are needed */
    unsigned count, next;
    bool ended; /* nothing behind this chunk */
};

struct cold {
    struct scan_impl *s;
    uint64_t dead; /* rows read that nobody can see, and that may go */
    struct tier_iter *it;
    uint64_t part_bytes; /* what each part may hold */
    struct buffer from;  /* of the latest seek: forward row >= from, reverse row < from */
    struct cold_part *parts;
    unsigned parts_count;
    struct merge merge;
};

/* The row's key when it belongs to the part's range. */
static bool row_in_part(const struct cold *c, const struct cold_part *p, struct slice row,
                        struct slice *ret_key)
{
    const struct engine_scan *ask = &c->s->ask;
    uint16_t partition;
    uint32_t generation, keyspace;
    if (row_key_decode(row, &partition, &generation, &keyspace, ret_key) != 0)
        return false;
    if (partition != p->where.partition || generation != p->where.generation ||
        keyspace != ask->keyspace)
        return false;
    if (!ask->reverse)
        return !ask->has_end || slice_compare(*ret_key, ask->end) < 0;
    if (!ask->has_start)
        return true;
    int order = slice_compare(*ret_key, ask->start);
    return ask->start_exclusive ? order > 0 : order >= 0;
}

static void chunk_push(struct cold *c, struct cold_part *p, struct slice key,
                       const struct record *record)
{
    struct slice value = c->s->ask.keys_only ? slice_make(NULL, 0) : record->value;
    bool lacks_value = value.len > c->part_bytes;
    value.len = lacks_value ? 0 : value.len;
    p->rows[p->count++] = (struct cold_row){
        .key_at = p->bytes.len,
        .key_len = key.len,
        .value_len = value.len,
        .expire_ms = record_expiry(record),
        .type = record_type(record),
        .lacks_value = lacks_value,
    };
    buffer_append_slice(&p->bytes, key);
    buffer_append_slice(&p->bytes, value);
}

/* Seeks to the range's beginning, or past the last row of the part's chunk. No row is between a key
 * and that key with a zero byte appended. */
static int chunk_seek(struct cold *c, const struct cold_part *p)
{
    const struct engine_scan *ask = &c->s->ask;
    uint32_t keyspace = ask->keyspace;
    struct slice from = slice_make(NULL, 0);
    bool exclusive = false;
    if (p->count > 0) {
        const struct cold_row *last = &p->rows[p->count - 1];
        from = slice_make(p->bytes.data + last->key_at, last->key_len);
        exclusive = !ask->reverse;
    } else if (!ask->reverse && ask->has_start) {
        from = ask->start;
        exclusive = ask->start_exclusive;
    } else if (ask->reverse && ask->has_end) {
        from = ask->end;
    } else if (ask->reverse) {
        keyspace++; /* never the last: that one is reserved */
    }
    buffer_clear(&c->from);
    row_key_encode(&c->from, p->where.partition, p->where.generation, keyspace, from);
    if (exclusive)
        buffer_append_u8(&c->from, 0);
    return c->s->e->tier->ops->iter_seek(c->it, buffer_slice(&c->from));
}

/* Reads the part's next chunk of live rows. */
static int chunk_read(struct cold *c, struct cold_part *p)
{
    const struct tier_ops *ops = c->s->e->tier->ops;
    int st = chunk_seek(c, p);
    buffer_clear(&p->bytes);
    p->count = p->next = 0;
    p->want = p->want * 2 < CHUNK_ROWS_MAX ? p->want * 2 : CHUNK_ROWS_MAX;
    p->rows = mem_realloc(p->rows, p->want * sizeof(*p->rows));
    for (unsigned seen = 1; st == 0; seen++) {
        struct slice row, value, key;
        struct record record;
        if ((seen & CANCEL_ROWS_MASK) == 0 && atomic_load(&c->s->cancelled))
            return ST_CLOSED;
        st = ops->iter_next(c->it, &row, &value);
        if (st == ST_NOTFOUND || (st == 0 && !row_in_part(c, p, row, &key))) {
            p->ended = true;
            return 0;
        }
        if (st == 0)
            st = record_decode(value, &record);
        if (st != 0)
            return st;
        if (!record_live(&record, c->s->ask.now_ms)) {
            c->dead += !p->where.keeps;
            continue;
        }
        if (c->s->ask.strings_only && record_typed(&record))
            continue;
        size_t row_at = p->bytes.len;
        chunk_push(c, p, key, &record);
        size_t bytes = p->bytes.len + (p->bytes.len - row_at);
        if (p->count == p->want || p->rows[p->count - 1].lacks_value || bytes > CHUNK_BYTES_MAX ||
            bytes > c->part_bytes)
            return 0;
    }
    return st;
}

/* Makes the part's next row its current one. ST_NOTFOUND at its end. */
static int part_next(struct cold *c, struct cold_part *p)
{
    while (p->next == p->count) {
        if (p->ended)
            return ST_NOTFOUND;
        int st = chunk_read(c, p);
        if (st != 0)
            return st;
    }
    const struct cold_row *row = &p->rows[p->next++];
    p->source.key = slice_make(p->bytes.data + row->key_at, row->key_len);
    return 0;
}

/* The value of the part's current row. It is valid until the iterator moves. */
static int value_read(struct cold *c, const struct cold_part *p, struct slice *ret_value)
{
    const struct tier_ops *ops = c->s->e->tier->ops;
    struct slice row, value, key;
    struct record record;
    buffer_clear(&c->from);
    row_key_encode(&c->from, p->where.partition, p->where.generation, c->s->ask.keyspace,
                   p->source.key);
    if (c->s->ask.reverse)
        buffer_append_u8(&c->from, 0);
    int st = ops->iter_seek(c->it, buffer_slice(&c->from));
    if (st == 0)
        st = ops->iter_next(c->it, &row, &value);
    if (st == ST_NOTFOUND ||
        (st == 0 && !(row_in_part(c, p, row, &key) && slice_equal(key, p->source.key))))
        return ST_IO;
    if (st == 0)
        st = record_decode(value, &record);
    if (st == 0)
        *ret_value = record.value;
    return st;
}

static int add_cold(struct cold *c, const struct cold_part *p)
{
    const struct cold_row *row = &p->rows[p->next - 1];
    struct slice value = slice_make(p->source.key.data + row->key_len, row->value_len);
    int st = row->lacks_value ? value_read(c, p, &value) : 0;
    if (st != 0)
        return st;
    return scan_add(c->s, &(struct engine_row){p->source.key, value, row->expire_ms, row->type});
}

static int advance_cold(struct cold *c, struct cold_part *p)
{
    int st = part_next(c, p);
    if (st == 0)
        merge_sift(&c->merge);
    else if (st == ST_NOTFOUND)
        merge_drop_top(&c->merge);
    return st == ST_NOTFOUND ? 0 : st;
}

/* One step of the merge of hot and cold rows. ST_NOTFOUND at the end. */
static int merge_step(struct cold *c, size_t *hot_at)
{
    struct scan_impl *s = c->s;
    const struct scan_hot *hot = *hot_at < s->hot_count ? &s->hot[*hot_at] : NULL;
    struct merge_source *top = merge_top(&c->merge);
    struct cold_part *p = top != NULL ? container_of(top, struct cold_part, source) : NULL;
    int order; /* < 0: the hot row comes first; 0: it hides the cold one */
    if (hot == NULL && p == NULL)
        return ST_NOTFOUND;
    if (hot == NULL || p == NULL)
        order = hot == NULL ? 1 : -1;
    else
        order = slice_compare(hot->row.key, p->source.key) * (s->ask.reverse ? -1 : 1);
    int st = 0;
    if (order > 0)
        st = add_cold(c, p);
    else if (hot->live)
        st = scan_add(s, &hot->row);
    if (order <= 0)
        ++*hot_at;
    if (st == 0 && order >= 0)
        st = advance_cold(c, p);
    return st;
}

/* About what the part's share of the result will be; its first chunk has twice as many rows. */
static unsigned share_rows(const struct scan_impl *s)
{
    uint64_t rows = s->ask.limit_rows / s->parts_count; /* the limit may be UINT64_MAX */
    return rows < CHUNK_ROWS_MAX ? (unsigned)rows + 1 : CHUNK_ROWS_MAX;
}

/* The merge holds a key of each part, so long keys count against a low limit before they are taken.
 * Its caller then asks again, with a higher limit or for fewer rows than parts. */
static bool keys_exceed(const struct scan_impl *s, uint64_t key_bytes)
{
    return key_bytes > CHUNKS_BYTES_MIN && key_bytes > s->ask.limit_bytes &&
           s->ask.limit_bytes < LOW_LIMIT_BYTES && s->ask.limit_rows >= s->parts_count;
}

static int cold_open(struct cold *c)
{
    struct scan_impl *s = c->s;
    const struct scan_part *parts = s->parts;
    BUFFER_AUTO struct buffer low = {0}, high = {0};
    const struct slice none = slice_make(NULL, 0);
    row_key_encode(&low, parts[0].partition, 0, 0, none);
    row_key_encode(&high, (uint16_t)(parts[s->parts_count - 1].partition + 1), 0, 0, none);
    unsigned flags = (s->ask.reverse ? TIER_ITER_REVERSE : 0) |
                     (s->ask.limit_rows > SCAN_ONCE_ROWS ? TIER_ITER_ONCE : 0);
    int st = s->e->tier->ops->iter(s->e->tier, s->snapshot, buffer_slice(&low), buffer_slice(&high),
                                   flags, &c->it);
    if (st != 0)
        return st;
    uint64_t bytes = s->ask.limit_bytes / 4;
    bytes = bytes > CHUNKS_BYTES_MIN ? bytes : CHUNKS_BYTES_MIN;
    c->part_bytes = s->parts_count > 1 ? bytes / s->parts_count : UINT64_MAX;
    c->parts = mem_zalloc(s->parts_count * sizeof(*c->parts));
    uint64_t key_bytes = 0;
    for (size_t i = 0; st == 0 && i < s->parts_count; i++) {
        if (keys_exceed(s, key_bytes)) {
            s->bytes = key_bytes;
            return ST_LIMIT;
        }
        struct cold_part *part = &c->parts[c->parts_count++];
        part->where = parts[i];
        part->want = share_rows(s);
        st = part_next(c, part);
        key_bytes += part->source.key.len;
        if (st == 0)
            merge_push(&c->merge, &part->source);
        else if (st == ST_NOTFOUND)
            st = 0;
    }
    return st;
}

static void cold_close(struct cold *c)
{
    for (unsigned i = 0; i < c->parts_count; i++) {
        buffer_free(&c->parts[i].bytes);
        free(c->parts[i].rows);
    }
    free(c->parts);
    buffer_free(&c->from);
    merge_done(&c->merge);
    c->s->e->tier->ops->iter_close(c->it);
}

/* Whoever takes the first key and deletes it again and again leaves a run of dead rows, and each
 * scan reads it all. Not every time: they may have to stay for some minutes (tier_policy). */
bool scan_tidy_due(const struct scan_impl *s, uint64_t dead, unsigned shares)
{
    uint64_t now_ms = s->ask.now_ms;
    struct tier_stats stats;
    if (dead < SCAN_DEAD_ROWS || now_ms < __atomic_load_n(&s->e->tidy_ms, __ATOMIC_RELAXED))
        return false;
    s->e->tier->ops->stats(s->e->tier, &stats);
    if (!scan_dead_many(dead, s->count, stats.disk_bytes / shares))
        return false;
    uint64_t pause_ms = TIDY_PAUSE_MS + stats.disk_bytes / TIDY_BYTES_MS;
    __atomic_store_n(&s->e->tidy_ms, now_ms + pause_ms, __ATOMIC_RELAXED);
    return true;
}

static void tidy(const struct cold *c)
{
    const struct scan_impl *s = c->s;
    if (!scan_tidy_due(s, c->dead, 1))
        return;
    BUFFER_AUTO struct buffer low = {0}, high = {0};
    const struct slice none = slice_make(NULL, 0);
    row_key_encode(&low, s->parts[0].partition, 0, 0, none);
    row_key_encode(&high, (uint16_t)(s->parts[s->parts_count - 1].partition + 1), 0, 0, none);
    s->e->tier->ops->tidy(s->e->tier,
                          &(struct tier_range){buffer_slice(&low), buffer_slice(&high)});
}

int scan_cold(struct scan_impl *s)
{
    struct cold c = {
        .s = s,
        .merge = {.reverse = s->ask.reverse},
    };
    size_t hot_at = 0;
    int st = cold_open(&c);
    while (st == 0)
        st = atomic_load(&s->cancelled) ? ST_CLOSED : merge_step(&c, &hot_at);
    tidy(&c);
    cold_close(&c);
    return st == ST_NOTFOUND ? 0 : st;
}
