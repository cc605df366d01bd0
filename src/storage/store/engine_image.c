#include "store/engine_image.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/status.h"
#include "store/engine_private.h"
#include "store/engine_unflushed.h"

/* Partition and generation, before the keyspace. */
#define PREFIX_BYTES (ROW_KEY_PREFIX_BYTES - 4)
#define HASH_STEP    UINT64_C(0x9e3779b97f4a7c15)

/* A page gets its memory at once, with room for the row that is one too many. */
#define ROOM_BYTES_MAX (1u << 20)
#define ROW_ROOM_BYTES 4096

struct engine_image {
    struct engine *e;
    struct engine_image_options options; /* moved is NULL: freed while it was read */
    struct list_node link;               /* in e->images, until the tier has all of it */
    struct list_node told;               /* about to hear that it has moved */
    uint32_t generation;
    uint64_t index, sequence; /* of the newest frozen generation that it is of */
    struct tier *tier;
    struct tier_snapshot *snapshot; /* NULL: it does not stand yet */
    struct engine_unflushed above;  /* the rows that the snapshot may lack, while they are read */
    bool waits_tier;                /* it is of no use before the tier has all */
    bool waits_read, reads_frozen;  /* the read is to begin; is counted in e->image_reads */
    int st;
    /* a read */
    struct work work;
    bool busy;
    atomic_bool cancelled;
    struct buffer from, to, end; /* whole keys of rows */
    struct engine_digest_ask ask;
    struct engine_digest digest;
    /* the walk */
    struct buffer next;    /* where the next page begins, a whole key; empty: at the first row */
    struct buffer rows;    /* of the page */
    uint32_t end_keyspace; /* it ends before that */
    uint64_t bytes_max, looked_max;
    struct engine_page page;
    struct tier_iter *it; /* between pages only with options.in_one_go */
    bool rewound;         /* the walk begins elsewhere since */
    bool ended;           /* the iterator has no more rows */
    bool held;            /* it has given these, which are not in a page yet: */
    struct slice row, value;
    /* the walk through changed keys; else changed is NULL */
    struct buffer names;   /* of engine_changed_names() */
    struct slice *changed; /* in `names`, each once, ascending from the first page on */
    size_t changed_count, changed_at;
};

/* --- made --- */

static void page_close(struct engine_image *image)
{
    if (image->it != NULL)
        image->tier->ops->iter_close(image->it);
    image->it = NULL;
    image->held = image->ended = image->rewound = false;
}

static void take_snapshot(struct engine_image *image)
{
    page_close(image);
    if (image->snapshot != NULL)
        image->tier->ops->snapshot_release(image->tier, image->snapshot);
    image->snapshot = image->tier->ops->snapshot(image->tier);
}

static void stand(struct engine_image *image, bool is_there)
{
    image->st = is_there ? 0 : ST_CLOSED;
    if (is_there)
        take_snapshot(image);
}

/* All of it is in the tier, and nothing later. */
static void stand_alone(struct engine_image *image)
{
    const struct engine_partition *p = &engine_part(image->e, image->options.partition)->pub;
    list_remove(&image->link);
    image->waits_tier = false;
    if (image->st == 0 || image->st == ST_AGAIN) /* else a read has failed */
        stand(image, p->generation == image->generation && p->flushed_index == image->index);
}

/* The tier has more of it than before, or frozen rows were sorted. */
static void stand_above(struct engine_image *image, bool flushed)
{
    const struct engine_partition *p = &engine_part(image->e, image->options.partition)->pub;
    bool due = image->st == ST_AGAIN || (image->st == 0 && flushed);
    if (image->options.unflushed && due && engine_flushes_sorted(image->e, image->sequence))
        stand(image, p->generation == image->generation);
}

/* Whether all that was put is frozen. */
static bool all_frozen(const struct engine_part *part)
{
    return !part->dirty && !part->forgetting && part->pub.index == part->frozen_index;
}

int engine_image_create(struct engine *e, const struct engine_image_options *options, uint64_t lsn,
                        struct engine_image **ret_image)
{
    const struct engine_part *part = engine_part(e, options->partition);
    CHECK(e->tier != NULL && lsn >= e->lsn);
    e->lsn = lsn;
    if (!all_frozen(part))
        engine_freeze(e);
    if (!options->unflushed)
        engine_flushes_hurry(e);
    if (!all_frozen(part)) {
        engine_flushes_start(e);
        return ST_AGAIN;
    }
    struct engine_image *image = mem_zalloc(sizeof(*image));
    *image = (struct engine_image){
        .e = e,
        .options = *options,
        .generation = part->pub.generation,
        .index = part->pub.index,
        .sequence = e->sequence,
        .tier = e->tier,
        .end_keyspace = ROW_KEYSPACE_LOST + 1,
        .st = ST_AGAIN,
    };
    list_node_init(&image->link);
    list_node_init(&image->told);
    list_push_back(&e->images, &image->link);
    engine_part(e, options->partition)->images++;
    if (options->unflushed) /* as a flush would leave them out that began at this moment */
        image->above.dropped = engine_drops_set(e);
    if (e->frozen_count == 0)
        stand_alone(image);
    else
        stand_above(image, false);
    *ret_image = image;
    return 0;
}

static void read_submit(struct engine_image *image);

/* Whether it stands is known, and what was asked of it can begin. */
static bool is_settled(const struct engine_image *image)
{
    return image->st != ST_AGAIN && !image->waits_tier &&
           !(image->waits_read && engine_flushes_landed(image->e));
}

/* What is told may free any image, or ask for its next page. */
static void tell(struct list_head *told)
{
    for (struct list_node *node; (node = list_pop_front(told)) != NULL;) {
        struct engine_image *image = list_entry(node, struct engine_image, told);
        if (image->waits_read && image->st == 0) {
            read_submit(image);
        } else if (image->waits_read || !image->busy) { /* else somebody has asked already */
            image->busy = image->waits_read = false;
            image->options.moved(image->options.ctx);
        }
    }
}

void engine_images_visible(struct engine *e)
{
    bool flushed = e->images_flushed != e->flushed_sequence;
    struct list_head told;
    list_init(&told);
    e->images_flushed = e->flushed_sequence;
    list_foreach_safe (node, spare, &e->images) {
        struct engine_image *image = list_entry(node, struct engine_image, link);
        bool waited = image->waits_read;
        if (image->busy && !waited) /* it is read: no flush becomes visible before that is over */
            continue;
        bool settled = is_settled(image) && !waited;
        if (image->sequence <= e->flushed_sequence)
            stand_alone(image);
        else
            stand_above(image, flushed);
        if (!settled && is_settled(image))
            list_push_back(&told, &image->told);
    }
    tell(&told);
}

static void changed_end(struct engine_image *image)
{
    buffer_free(&image->names);
    free(image->changed);
    image->changed = NULL;
}

static void destroy(struct engine_image *image)
{
    engine_part(image->e, image->options.partition)->images--;
    changed_end(image);
    page_close(image);
    list_remove(&image->link);
    list_remove(&image->told);
    engine_unflushed_done(&image->above);
    if (image->snapshot != NULL)
        image->tier->ops->snapshot_release(image->tier, image->snapshot);
    buffer_free(&image->from);
    buffer_free(&image->to);
    buffer_free(&image->end);
    buffer_free(&image->next);
    buffer_free(&image->rows);
    if (image->options.walk_end != NULL)
        image->options.walk_end(image->options.walk_ctx);
    free(image);
}

void engine_image_free(struct engine_image *image)
{
    if (image != NULL && image->busy && !image->waits_read) {
        image->options.moved = NULL; /* done() frees it */
        atomic_store(&image->cancelled, true);
    } else if (image != NULL) {
        destroy(image);
    }
}

bool engine_has_image(struct engine *e, uint16_t partition)
{
    return engine_part(e, partition)->images > 0;
}

int engine_image_status(const struct engine_image *image)
{
    return image->busy || image->waits_tier ? ST_AGAIN : image->st;
}

static void whole_key(const struct engine_image *image, struct slice name, struct buffer *out)
{
    buffer_clear(out);
    row_key_encode(out, image->options.partition, image->generation, 0, slice_make(NULL, 0));
    out->len = PREFIX_BYTES;
    buffer_append_slice(out, name);
}

/* --- read, on another thread --- */

/* Of all that a row is: name and record, their lengths by where the one ends. */
static uint64_t row_hash(struct slice name, struct slice value)
{
    uint64_t of_name = hash_murmur3((uint32_t)value.len, name.data, name.len);
    uint64_t of_value = hash_murmur3((uint32_t)of_name, value.data, value.len);
    return of_value ^ (of_name << 32 | of_name >> 32);
}

static int digest_row(struct engine_image *image, struct slice row, struct slice value)
{
    struct engine_digest *d = &image->digest;
    struct record record;
    int st = row.len >= ROW_KEY_PREFIX_BYTES ? record_decode(value, &record) : ST_CORRUPT;
    if (st != 0 || !record_live(&record, image->ask.expired_ms))
        return st;
    struct slice name = slice_make(row.data + PREFIX_BYTES, row.len - PREFIX_BYTES);
    d->hash = d->hash * HASH_STEP + row_hash(name, value);
    d->bytes += name.len + value.len;
    d->rows++;
    return 0;
}

static void set_behind(struct buffer *at, struct slice row)
{
    buffer_clear(at);
    buffer_append_slice(at, row);
    buffer_append_u8(at, 0);
}

static int digest(struct engine_image *image)
{
    const struct tier_ops *ops = image->tier->ops;
    const struct engine_digest_ask *ask = &image->ask;
    struct tier_iter *it;
    struct slice row, value;
    int st = ops->iter(image->tier, image->snapshot, buffer_slice(&image->from),
                       buffer_slice(&image->to), TIER_ITER_ONCE | TIER_ITER_PAGE, &it);
    if (st != 0)
        return st;
    bool full = false;
    for (uint64_t looked = 1; !full && (st = ops->iter_next(it, &row, &value)) == 0; looked++) {
        st = digest_row(image, row, value);
        if (st != 0)
            break;
        full = image->digest.bytes >= ask->bytes_max || looked == ask->looked_max;
        if (full)
            set_behind(&image->end, row);
    }
    ops->iter_close(it);
    return st == ST_NOTFOUND ? 0 : st;
}

static void digest_run(struct work *work)
{
    struct engine_image *image = container_of(work, struct engine_image, work);
    buffer_clear(&image->end);
    buffer_append_slice(&image->end, buffer_slice(&image->to));
    image->st = digest(image);
    image->digest.end = slice_make(image->end.data + PREFIX_BYTES, image->end.len - PREFIX_BYTES);
}

/* ST_LIMIT: the page has no room for it. */
static int page_add(struct engine_image *image, const struct record_op *op)
{
    const struct engine_image_options *o = &image->options;
    size_t before = image->rows.len;
    int st = 0;
    if (o->put != NULL)
        st = o->put(o->walk_ctx, &image->rows, op);
    else
        record_op_encode(&image->rows, op);
    if (st == 0 && before > 0 && image->rows.len > image->bytes_max) {
        image->rows.len = before;
        return ST_LIMIT;
    }
    image->page.count += image->rows.len > before;
    return st;
}

/* Takes one row. *ret_full: the page ends, and image->next says where the next one begins.
 * ST_LIMIT: it has no room for the row. */
static int page_row(struct engine_image *image, struct slice row, const struct record_op *op,
                    bool *ret_full)
{
    const struct engine_image_options *o = &image->options;
    struct engine_page *page = &image->page;
    int st = 0;
    if (o->wants == NULL || o->wants(o->walk_ctx, &op->record))
        st = page_add(image, op);
    *ret_full = st == ST_LIMIT || image->rows.len >= image->bytes_max ||
                page->looked_bytes >= image->looked_max;
    if (st == ST_LIMIT) {
        buffer_clear(&image->next);
        buffer_append_slice(&image->next, row);
    } else if (st == 0 && *ret_full) {
        set_behind(&image->next, row);
    }
    return st;
}

static int page_open(struct engine_image *image)
{
    const struct tier_ops *ops = image->tier->ops;
    BUFFER_AUTO struct buffer end = {0};
    if (image->it != NULL && !image->rewound)
        return 0;
    page_close(image);
    row_key_encode(&end, image->options.partition, image->generation, image->end_keyspace,
                   slice_make(NULL, 0));
    return ops->iter(image->tier, image->snapshot, buffer_slice(&image->next), buffer_slice(&end),
                     TIER_ITER_ONCE | (image->options.in_one_go ? 0 : TIER_ITER_PAGE), &image->it);
}

static int decode_row(const struct engine_image *image, struct record_op *op)
{
    uint32_t generation;
    int st = row_key_decode(image->row, &op->key.partition, &generation, &op->key.keyspace,
                            &op->key.bytes);
    return st == 0 ? record_decode(image->value, &op->record) : st;
}

/* The next row of the tier and of what is above it, whose rows hide the tier's. *ret_above: it is
 * of these. Either is still to be taken off. */
static int next_row(struct engine_image *image, struct slice *ret_row, struct record_op *op,
                    bool *ret_above)
{
    if (!image->held && !image->ended) {
        int st = image->tier->ops->iter_next(image->it, &image->row, &image->value);
        image->held = st == 0;
        image->ended = st == ST_NOTFOUND;
        if (st != 0 && st != ST_NOTFOUND)
            return st;
    }
    *ret_above =
        engine_unflushed_row(&image->above, ret_row, op) && op->key.keyspace < image->end_keyspace;
    int order = !image->held ? -1 : *ret_above ? slice_compare(*ret_row, image->row) : 1;
    if (*ret_above && order == 0)
        image->held = false;
    if (*ret_above && order <= 0)
        return 0;
    *ret_above = false;
    *ret_row = image->row;
    return image->held ? decode_row(image, op) : ST_NOTFOUND;
}

static int page(struct engine_image *image)
{
    int st = page_open(image);
    if (st != 0)
        return st;
    engine_unflushed_seek(&image->above, buffer_slice(&image->next));
    for (bool full = false; st == 0 && !full;) {
        struct record_op op = {0};
        struct slice row;
        bool above;
        st = atomic_load(&image->cancelled) ? ST_CLOSED : next_row(image, &row, &op, &above);
        if (st != 0)
            break;
        image->page.looked_bytes += row.len + (above ? op.record.value.len : image->value.len);
        st = page_row(image, row, &op, &full);
        if (st == 0 && above)
            engine_unflushed_next(&image->above);
        else if (st == 0)
            image->held = false;
    }
    image->page.last = st == ST_NOTFOUND;
    if (st == ST_LIMIT || st == ST_NOTFOUND)
        st = 0;
    if (st != 0 || image->page.last || !image->options.in_one_go)
        page_close(image);
    return st;
}

/* What the image has under the name: the row, or that there is none. */
static int changed_op(struct engine_image *image, struct tier_iter *it, struct slice name,
                      struct record_op *op)
{
    const struct tier_ops *ops = image->tier->ops;
    struct slice row, value;
    whole_key(image, name, &image->next);
    int st = ops->iter_seek(it, buffer_slice(&image->next));
    if (st == 0)
        st = ops->iter_next(it, &row, &value);
    op->record = (struct record){.flags = RECORD_TOMBSTONE};
    if (st == 0 && slice_equal(row, buffer_slice(&image->next)))
        st = record_decode(value, &op->record);
    op->key = (struct key){.bytes = slice_make(name.data + 4, name.len - 4),
                           .keyspace = bytes_get_be32(name.data),
                           .partition = image->options.partition};
    return st == ST_NOTFOUND ? 0 : st;
}

static int page_changed(struct engine_image *image)
{
    const struct tier_ops *ops = image->tier->ops;
    struct engine_page *page = &image->page;
    BUFFER_AUTO struct buffer from = {0}, end = {0};
    struct tier_iter *it;
    if (image->changed_at == 0)
        image->changed_count = engine_changed_sort(image->changed, image->changed_count);
    whole_key(image, slice_make(NULL, 0), &from);
    row_key_encode(&end, image->options.partition, image->generation, ROW_KEYSPACE_OWN_FIRST,
                   slice_make(NULL, 0));
    int st =
        ops->iter(image->tier, image->snapshot, buffer_slice(&from), buffer_slice(&end), 0, &it);
    if (st != 0)
        return st;
    bool full = false;
    for (; st == 0 && !full && image->changed_at < image->changed_count; image->changed_at++) {
        struct record_op op = {0};
        st = atomic_load(&image->cancelled)
                 ? ST_CLOSED
                 : changed_op(image, it, image->changed[image->changed_at], &op);
        if (st == 0)
            st = page_add(image, &op);
        if (st != 0)
            break;
        page->looked_bytes += op.key.bytes.len + op.record.value.len;
        full = image->rows.len >= image->bytes_max || page->looked_bytes >= image->looked_max;
    }
    ops->iter_close(it);
    page->last = image->changed_at == image->changed_count;
    return st == ST_LIMIT ? 0 : st;
}

static void page_run(struct work *work)
{
    struct engine_image *image = container_of(work, struct engine_image, work);
    buffer_clear(&image->rows);
    if (image->bytes_max < ROOM_BYTES_MAX)
        buffer_reserve(&image->rows, image->bytes_max + ROW_ROOM_BYTES);
    image->st = image->changed != NULL ? page_changed(image) : page(image);
    image->page.rows = buffer_slice(&image->rows);
}

static void done(struct work *work)
{
    struct engine_image *image = container_of(work, struct engine_image, work);
    struct engine *e = image->e;
    e->works--;
    image->busy = false;
    e->image_reads -= image->reads_frozen;
    image->reads_frozen = false;
    if (image->options.moved == NULL)
        destroy(image);
    else
        image->options.moved(image->options.ctx);
    if (e->image_reads == 0)
        engine_flushes_read(e);
}

static void read_submit(struct engine_image *image)
{
    struct engine *e = image->e;
    image->waits_read = false;
    image->reads_frozen = list_linked(&image->link);
    image->above.count = 0;
    if (image->reads_frozen) {
        image->work.klass = WORK_READ; /* not behind flushes: memory is held until it is over */
        engine_unflushed_open(&image->above, e, image->options.partition, image->sequence);
        e->image_reads++;
    }
    engine_submit(e, &image->work);
}

static void read_begin(struct engine_image *image, void (*run)(struct work *))
{
    image->busy = true;
    image->work = (struct work){.run = run, .done = done, .klass = WORK_FLUSH};
    if (list_linked(&image->link) && engine_flushes_landed(image->e))
        image->waits_read = true; /* engine_images_visible() begins it */
    else
        read_submit(image);
}

void engine_image_read(struct engine_image *image, const struct engine_digest_ask *ask)
{
    CHECK(engine_image_status(image) == 0 && !image->options.unflushed);
    whole_key(image, ask->from, &image->from);
    whole_key(image, ask->to, &image->to);
    image->ask = *ask;
    image->digest = (struct engine_digest){0};
    read_begin(image, digest_run);
}

const struct engine_digest *engine_image_digest(const struct engine_image *image)
{
    return &image->digest;
}

void engine_image_own(struct engine_image *image, uint32_t first, uint32_t end)
{
    CHECK(engine_image_status(image) == 0 && first >= ROW_KEYSPACE_OWN_FIRST && first < end);
    changed_end(image);
    buffer_clear(&image->next);
    row_key_encode(&image->next, image->options.partition, image->generation, first,
                   slice_make(NULL, 0));
    image->end_keyspace = end;
    image->page.last = false;
    image->rewound = true;
}

uint64_t engine_image_sequence(const struct engine_image *image)
{
    return image->sequence;
}

int engine_image_since(struct engine_image *image, uint64_t sequence)
{
    BUFFER_AUTO struct buffer names = {0};
    CHECK(engine_image_status(image) == 0);
    if (!engine_changed_names(image->e, image->options.partition, sequence, image->sequence,
                              &names))
        return ST_NOTFOUND;
    if (list_linked(&image->link)) { /* names are noted by flushes */
        image->waits_tier = true;
        engine_flushes_hurry(image->e);
        return ST_AGAIN;
    }
    engine_image_again(image);
    image->names = names;
    names = (struct buffer){0};
    image->changed = engine_changed_split(buffer_slice(&image->names), &image->changed_count);
    image->changed_at = 0;
    return 0;
}

void engine_image_again(struct engine_image *image)
{
    CHECK(engine_image_status(image) == 0);
    changed_end(image);
    buffer_clear(&image->next);
    image->end_keyspace = ROW_KEYSPACE_LOST + 1;
    image->page.last = false;
    image->rewound = true;
}

void engine_image_from(struct engine_image *image, struct slice name)
{
    engine_image_again(image);
    whole_key(image, name, &image->next);
}

void engine_image_next(struct engine_image *image, uint64_t bytes_max, uint64_t looked_max)
{
    CHECK(engine_image_status(image) == 0);
    CHECK(!image->page.last);
    if (image->next.len == 0)
        whole_key(image, slice_make(NULL, 0), &image->next);
    image->bytes_max = bytes_max;
    image->looked_max = looked_max;
    image->page = (struct engine_page){0};
    read_begin(image, page_run);
}

const struct engine_page *engine_image_page(const struct engine_image *image)
{
    return &image->page;
}

void engine_image_take_rows(struct engine_image *image, struct buffer *ret_rows)
{
    CHECK(ret_rows->data == NULL);
    *ret_rows = image->rows;
    image->rows = (struct buffer){0};
}
