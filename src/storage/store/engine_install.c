#include "store/engine_install.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "store/engine_export.h"
#include "store/engine_private.h"
#include "store/tier_damage.h"

#define META_KEY            "installed"
#define RECORD_BYTES_MAX    (VALUE_BYTES_MAX + (1u << 20))
#define GENERATIONS_BY_TIME 0xff000000u /* leaves room to count on */

enum phase {
    FEED,   /* rows into the bulk */
    WAIT,   /* until no flush runs */
    FINISH, /* the bulk */
    FORGET, /* rows in memory */
    OVER,
};

struct engine_install {
    struct engine *e;
    struct engine_install_options options;
    struct list_node link; /* in e->installs from WAIT to FORGET */
    struct work work;
    enum phase phase;
    bool busy, working; /* asked for something; on a worker */
    int st;
    struct tier_bulk *bulk;
    struct buffer bytes;  /* of the stream, not yet taken */
    struct buffer hashes; /* u64 of each key taken, until e->cold_keys has it */
    struct buffer row, last_row, value, meta;
    struct flush_watermark *parts; /* ascending; of a stream there is one */
    size_t count;
    uint64_t rows, cursor;
    uint32_t highest[ENGINE_HALVES]; /* of clients' keyspaces among them */
    uint32_t crc;
    bool headed, ended, field_ttls, undropped;
};

/* --- the stream, on a worker --- */

static void take(struct engine_install *x, size_t *at, size_t len)
{
    x->crc = crc32c(x->crc, x->bytes.data + *at, len);
    *at += len;
}

static int take_head(struct engine_install *x, const uint8_t *head)
{
    if (head[0] != EXPORT_FORMAT && head[0] != EXPORT_FORMAT_UPGRADED)
        return ST_VERSION;
    x->parts->index = bytes_get_u64(head + 1);
    x->parts->actor = bytes_get_u64(head + 9);
    x->parts->counter = bytes_get_u64(head + 17);
    x->parts->stamp = bytes_get_u64(head + 25);
    x->headed = true;
    return x->e->tier->ops->bulk(x->e->tier, &x->bulk);
}

static int add_row(struct engine_install *x, uint32_t keyspace, struct slice key,
                   struct slice record)
{
    struct record decoded;
    int st = record_decode(record, &decoded);
    if (st != 0)
        return st;
    buffer_clear(&x->row);
    row_key_encode(&x->row, x->parts->partition, x->parts->generation, keyspace, key);
    if (x->last_row.len > 0 &&
        slice_compare(buffer_slice(&x->last_row), buffer_slice(&x->row)) >= 0)
        return ST_CORRUPT;
    buffer_clear(&x->last_row);
    buffer_append_slice(&x->last_row, buffer_slice(&x->row));
    if (keyspace < ROW_KEYSPACE_OWN_FIRST)
        x->highest[engine_half_of(keyspace)] = keyspace;
    buffer_append_u64(&x->hashes, key_hash(x->e->options.hash_seed, keyspace, key));
    x->field_ttls |=
        x->options.has_field_ttls != NULL && x->options.has_field_ttls(keyspace, key, &decoded);
    x->rows++;
    return x->e->tier->ops->bulk_add(x->bulk, buffer_slice(&x->row), record);
}

/* The next item of the stream. ST_AGAIN: it is not all there yet. */
static int take_item(struct engine_install *x, size_t *at)
{
    const uint8_t *p = x->bytes.data + *at;
    size_t left = x->bytes.len - *at;
    if (!x->headed) {
        if (left < EXPORT_HEAD_BYTES)
            return ST_AGAIN;
        take(x, at, EXPORT_HEAD_BYTES);
        return take_head(x, p);
    }
    if (x->ended && left > 0)
        return ST_CORRUPT;
    if (left < 8)
        return ST_AGAIN;
    uint32_t keyspace = bytes_get_u32(p), key_len = bytes_get_u32(p + 4);
    if (keyspace == EXPORT_END) {
        if (left < EXPORT_TAIL_BYTES)
            return ST_AGAIN;
        take(x, at, EXPORT_TAIL_BYTES - 4);
        x->ended = true;
        bool good = bytes_get_u64(p + 4) == x->rows && bytes_get_u32(p + 12) == x->crc;
        *at += 4;
        return good ? 0 : ST_CORRUPT;
    }
    if (key_len > KEY_BYTES_MAX)
        return ST_CORRUPT;
    if (left < EXPORT_ROW_BYTES + (size_t)key_len)
        return ST_AGAIN;
    uint32_t record_len = bytes_get_u32(p + 8 + key_len);
    if (record_len > RECORD_BYTES_MAX)
        return ST_CORRUPT;
    size_t all = EXPORT_ROW_BYTES + (size_t)key_len + record_len;
    if (left < all)
        return ST_AGAIN;
    take(x, at, all);
    return add_row(x, keyspace, slice_make(p + 8, key_len),
                   slice_make(p + EXPORT_ROW_BYTES + key_len, record_len));
}

static void feed_run(struct work *work)
{
    struct engine_install *x = container_of(work, struct engine_install, work);
    size_t at = 0;
    int st = 0;
    while (st == 0)
        st = take_item(x, &at);
    memmove(x->bytes.data, x->bytes.data + at, x->bytes.len - at);
    x->bytes.len -= at;
    x->st = st == ST_AGAIN ? 0 : st;
}

static void answer(struct engine_install *x)
{
    x->busy = false;
    x->options.done(x, x->st);
}

static void feed_done(struct work *work)
{
    struct engine_install *x = container_of(work, struct engine_install, work);
    x->e->works--;
    x->working = false;
    for (size_t at = 0; at < x->hashes.len; at += sizeof(uint64_t))
        hash_filter_add(&x->e->cold_keys, bytes_get_u64(x->hashes.data + at));
    buffer_clear(&x->hashes);
    answer(x);
}

/* The generation of unknown rows is unknown too. The time in seconds is one that they don't have,
 * so they need not be dropped before the new watermark is durable. */
static uint32_t next_generation(struct engine *e, uint16_t partition)
{
    const struct engine_partition *p = &engine_part_use(e, partition)->pub;
    const struct tier_damage *d = e->tier->damage;
    uint32_t next = p->generation + 1,
             below = d != NULL ? DAMAGE_GET(d->parts[partition].below) : 0;
    if (p->unknown)
        next = (uint32_t)(e->now_ms / 1000 % GENERATIONS_BY_TIME) + 1;
    return below > next && below <= GENERATIONS_BY_TIME ? below : next;
}

static struct engine_install *create(struct engine *e, const uint16_t *partitions, size_t count,
                                     const struct engine_install_options *options)
{
    CHECK(e->tier != NULL && count > 0);
    struct engine_install *x = mem_zalloc(sizeof(*x));
    x->e = e;
    x->options = *options;
    x->parts = mem_zalloc(count * sizeof(*x->parts));
    x->count = count;
    for (size_t i = 0; i < count; i++) {
        x->parts[i].partition = partitions[i];
        x->parts[i].generation = next_generation(e, partitions[i]);
    }
    list_node_init(&x->link);
    return x;
}

struct engine_install *engine_install_create(struct engine *e,
                                             const struct engine_install_options *options)
{
    struct engine_install *x = create(e, &options->partition, 1, options);
    buffer_reserve(&x->bytes, 1);
    return x;
}

void engine_install_feed(struct engine_install *x, struct slice data)
{
    CHECK(!x->busy);
    CHECK(x->phase == FEED);
    x->busy = true;
    buffer_append_slice(&x->bytes, data);
    /* Writers may wait for the copy, so its chunks don't queue behind background work. */
    x->work = (struct work){.run = feed_run, .done = feed_done, .klass = WORK_READ};
    x->working = true;
    engine_submit(x->e, &x->work);
}

/* --- the last step --- */

static int finish_bulk(struct engine_install *x)
{
    const struct tier_ops *ops = x->e->tier->ops;
    int st = 0;
    if (x->meta.len > 0) {
        buffer_clear(&x->row);
        row_key_encode(&x->row, x->parts->partition, x->parts->generation, ROW_KEYSPACE_META,
                       slice_str(META_KEY));
        st = ops->bulk_add(x->bulk, buffer_slice(&x->row), buffer_slice(&x->meta));
    }
    for (size_t i = 0; i < x->count && st == 0; i++) {
        buffer_clear(&x->row);
        buffer_clear(&x->value);
        flush_watermark_row(&x->row, x->parts[i].partition);
        flush_watermark_encode(&x->value, &x->parts[i]);
        st = ops->bulk_add(x->bulk, buffer_slice(&x->row), buffer_slice(&x->value));
    }
    return st;
}

/* The partitions' rows under the new generation, or under all before it. */
static int drop_rows(struct engine_install *x, bool before)
{
    BUFFER_AUTO struct buffer keys = {0};
    MEM_AUTO struct tier_range *ranges = mem_alloc(x->count * sizeof(*ranges));
    const struct slice none = slice_make(NULL, 0);
    for (size_t i = 0; i < x->count; i++) {
        const struct flush_watermark *w = &x->parts[i];
        row_key_encode(&keys, w->partition, before ? 0 : w->generation, 0, none);
        row_key_encode(&keys, w->partition, before ? w->generation : w->generation + 1, 0, none);
    }
    const size_t len = keys.len / (2 * x->count); /* of each: they are alike but for numbers */
    for (size_t i = 0; i < x->count; i++) {
        ranges[i].start = slice_make(keys.data + 2 * i * len, len);
        ranges[i].end = slice_make(keys.data + (2 * i + 1) * len, len);
    }
    return x->e->tier->ops->drop_ranges(x->e->tier, ranges, x->count);
}

static void finish_run(struct work *work)
{
    struct engine_install *x = container_of(work, struct engine_install, work);
    /* An earlier one that failed, and yet became visible, was of this generation too. */
    x->st = drop_rows(x, false);
    if (x->st == 0 && x->bulk == NULL)
        x->st = x->e->tier->ops->bulk(x->e->tier, &x->bulk);
    if (x->st == 0)
        x->st = finish_bulk(x);
    if (x->st != 0)
        x->e->tier->ops->bulk_abort(x->bulk);
    else
        x->st = x->e->tier->ops->bulk_finish(x->bulk);
    x->bulk = NULL;
    if (x->st == 0)
        x->undropped = drop_rows(x, true) != 0; /* nobody reads them any more */
}

/* Frozen rows of the partition are of its past: they and their watermark are not written. */
static void switch_partition(struct engine *e, const struct flush_watermark *w)
{
    struct engine_part *part = engine_part(e, w->partition);
    list_foreach (node, &e->frozen) {
        struct engine_generation *g = list_entry(node, struct engine_generation, link);
        flush_forget_partition(&g->flush, w->partition);
    }
    part->pub.generation = w->generation;
    part->pub.unknown = false;
    part->pub.index = part->pub.flushed_index = part->frozen_index = w->index;
    part->pub.unflushed_stamp = 0;
    part->pub.actor = w->actor;
    part->pub.counter = w->counter;
    part->pub.stamp = w->stamp;
    part->dirty = false;
    part->forgetting = true;
    part->tier_rows = true;
    part->unread = part->unread_events = false;
    engine_fetches_cancel_partition(e, w->partition);
    engine_sieves_forget(e, w->partition);
}

static void switch_partitions(struct engine_install *x)
{
    struct engine *e = x->e;
    for (size_t i = 0; i < x->count; i++) {
        switch_partition(e, &x->parts[i]);
        engine_part(e, x->parts[i].partition)->pub.undropped = x->undropped;
    }
    for (unsigned i = 0; i < (PLANTED(nodes_unseen_at_install) ? 1 : ENGINE_HALVES); i++)
        engine_keyspace_tiered(e, x->highest[i]);
    engine_warm_outdated(e);
    engine_counts_unknown(e);
}

static void finish_done(struct work *work)
{
    struct engine_install *x = container_of(work, struct engine_install, work);
    struct engine *e = x->e;
    e->works--;
    x->working = false;
    e->installing = false;
    if (x->st == 0) {
        switch_partitions(x);
        x->phase = FORGET;
    } else {
        list_remove(&x->link);
        x->phase = OVER;
        answer(x);
    }
    engine_flushes_start(e);
}

void engine_install_finish(struct engine_install *x, uint64_t index, struct slice meta)
{
    CHECK(!x->busy);
    CHECK(x->phase == FEED);
    x->busy = true;
    buffer_append_slice(&x->meta, meta);
    x->phase = WAIT;
    x->st = x->ended && x->parts->index == index ? 0 : ST_CORRUPT;
    list_push_back(&x->e->installs, &x->link);
}

struct engine_install *engine_install_clear(struct engine *e, const uint16_t *partitions,
                                            size_t count,
                                            const struct engine_install_options *options)
{
    struct engine_install *x = create(e, partitions, count, options);
    for (size_t i = 0; i < count && options->index != NULL; i++)
        x->parts[i].index = options->index(options->ctx, partitions[i]);
    for (size_t i = 0; i < count && options->actor != NULL; i++)
        x->parts[i].actor = options->actor(options->ctx, partitions[i]);
    x->busy = true;
    x->phase = WAIT;
    list_push_back(&e->installs, &x->link);
    engine_installs_start(e);
    return x;
}

/* --- turns --- */

static struct engine_install *first_install(struct engine *e)
{
    struct list_node *node = list_first(&e->installs);
    return node != NULL ? list_entry(node, struct engine_install, link) : NULL;
}

static bool flush_running(struct engine *e)
{
    struct list_node *node = list_first(&e->frozen);
    return node != NULL && list_entry(node, struct engine_generation, link)->running;
}

/* Only those of the installation at work are. */
static bool is_forgetting(void *ctx, uint16_t partition)
{
    return engine_part(ctx, partition)->forgetting;
}

static void forget_step(struct engine_install *x)
{
    struct engine *e = x->e;
    if (!x->options.keep_rows &&
        table_forget_partitions(e->table, &x->cursor, ENGINE_WALK_ROWS, is_forgetting, e))
        return;
    for (size_t i = 0; i < x->count; i++)
        engine_part(e, x->parts[i].partition)->forgetting = false;
    list_remove(&x->link);
    x->phase = OVER;
    answer(x);
}

void engine_installs_start(struct engine *e)
{
    struct engine_install *x = first_install(e);
    if (x == NULL || x->phase != WAIT || x->st != 0 || flush_running(e))
        return;
    x->phase = FINISH;
    e->installing = x->working = true;
    x->work = (struct work){.run = finish_run, .done = finish_done, .klass = WORK_FLUSH};
    engine_submit(e, &x->work);
}

/* One installation at a time. */
bool engine_installs_turn(struct engine *e)
{
    struct engine_install *x = first_install(e);
    if (x == NULL)
        return false;
    engine_installs_start(e);
    if (x->phase == WAIT && x->st != 0) {
        list_remove(&x->link);
        x->phase = OVER;
        answer(x);
    } else if (x->phase == FORGET) {
        forget_step(x);
    }
    x = first_install(e);
    return x != NULL && (x->phase == FORGET || (x->phase == WAIT && !flush_running(e)));
}

bool engine_install_has_field_ttls(const struct engine_install *x)
{
    return x->field_ttls;
}

bool engine_install_busy(const struct engine_install *x)
{
    return x->busy;
}

bool engine_installing(const struct engine *e)
{
    return e->installing;
}

void *engine_install_ctx(const struct engine_install *x)
{
    return x->options.ctx;
}

void engine_install_free(struct engine_install *x)
{
    if (x == NULL)
        return;
    CHECK(!x->working);
    list_remove(&x->link);
    if (x->bulk != NULL)
        x->e->tier->ops->bulk_abort(x->bulk);
    buffer_free(&x->bytes);
    buffer_free(&x->hashes);
    buffer_free(&x->row);
    buffer_free(&x->last_row);
    buffer_free(&x->value);
    buffer_free(&x->meta);
    free(x->parts);
    free(x);
}

int engine_install_meta(struct engine *e, uint16_t partition, struct buffer *out)
{
    BUFFER_AUTO struct buffer row = {0};
    if (e->tier == NULL)
        return ST_NOTFOUND;
    row_key_encode(&row, partition, engine_part(e, partition)->pub.generation, ROW_KEYSPACE_META,
                   slice_str(META_KEY));
    return e->tier->ops->get(e->tier, buffer_slice(&row), false, out);
}
