/* Digests of a partition's rows: the same in two engines that have the same rows at one index,
 * however these came to their tiers; of that index alone; and others when a row is. And walks
 * through all of its records. */
#include "store/engine_image.h"

#include <stdio.h>

#include "store/engine_fixture.h"

#define SPACE_NAME  "\0\0\0\3" /* of SPACE */
#define AFTER_SPACE "\0\0\0\4"

static unsigned told;

static void moved(void *ctx)
{
    told++;
}

static const struct engine_image_options options = {
    .partition = 'a' % PARTITIONS, .moved = moved, .ctx = &told};

static struct engine_image *image_of(struct fixture *f)
{
    struct engine_image *image;
    assert_int_equal(engine_image_create(f->e, &options, f->lsn, &image), 0);
    return image;
}

/* From `from` on; the name where it ends is put there instead. */
static struct engine_digest page(struct fixture *f, struct engine_image *image, struct buffer *from,
                                 uint64_t bytes_max)
{
    const struct engine_digest_ask ask = {.from = buffer_slice(from),
                                          .to = slice_make(AFTER_SPACE, 4),
                                          .expired_ms = 5000,
                                          .bytes_max = bytes_max};
    work_later_all(&f->later);
    engine_image_read(image, &ask);
    assert_int_equal(engine_image_status(image), ST_AGAIN);
    work_later_all(&f->later);
    assert_int_equal(engine_image_status(image), 0);
    struct engine_digest d = *engine_image_digest(image);
    buffer_clear(from);
    buffer_append_slice(from, d.end);
    return d;
}

static struct engine_digest whole(struct fixture *f, struct engine_image *image)
{
    BUFFER_AUTO struct buffer from = {0};
    buffer_append(&from, SPACE_NAME, 4);
    struct engine_digest d = page(f, image, &from, UINT64_MAX);
    assert_true(slice_equal(buffer_slice(&from), slice_make(AFTER_SPACE, 4)));
    return d;
}

static void put_rows(struct fixture *f, bool flushes)
{
    char name[8];
    for (unsigned i = 0; i < 40; i++) {
        snprintf(name, sizeof(name), "a%02u", i);
        put(f, name, "x");
        if (flushes && i % 7 == 0)
            flush(f);
        put(f, name, i == 20 ? "other" : "same");
    }
    erase(f, "a03");
    put_value(f, "a04", slice_str("dead soon"), 5000);
    put_value(f, "a05", slice_str("lives"), 5001);
}

static bool equal(struct engine_digest a, struct engine_digest b)
{
    return a.rows == b.rows && a.bytes == b.bytes && a.hash == b.hash;
}

static void test_same_rows(void **state)
{
    struct fixture a, b;
    start(&a, false);
    start(&b, false);
    put_rows(&a, false);
    put_rows(&b, true);
    told = 0;
    struct engine_image *of_a = image_of(&a), *of_b = image_of(&b);
    put(&a, "a07", "later"); /* and flushed behind it: not in the image */
    engine_flush(a.e, a.lsn);
    assert_int_equal(engine_image_status(of_a), ST_AGAIN);
    work_later_all(&a.later);
    assert_int_equal(engine_image_status(of_a), 0);
    assert_int_equal(told, 1);
    struct engine_digest d = whole(&a, of_a);
    assert_int_equal(d.rows, 38); /* one is deleted, one has expired */
    assert_true(equal(d, whole(&b, of_b)));
    engine_image_free(of_a);
    of_a = image_of(&a);
    assert_false(equal(whole(&a, of_a), d));
    engine_image_free(of_a);
    engine_image_free(of_b);
    assert_int_equal(tier_model_open(a.model), 0);
    finish(&a);
    finish(&b);
}

/* Pages of any size have the same rows together; freed while one is read. */
static void test_pages(void **state)
{
    struct fixture f;
    start(&f, false);
    put_rows(&f, true);
    struct engine_image *image = image_of(&f);
    uint64_t all = whole(&f, image).bytes;
    for (uint64_t max = 1; max < 400; max += 57) {
        BUFFER_AUTO struct buffer from = {0};
        uint64_t rows = 0, bytes = 0;
        buffer_append(&from, SPACE_NAME, 4);
        while (slice_compare(buffer_slice(&from), slice_make(AFTER_SPACE, 4)) < 0) {
            struct engine_digest d = page(&f, image, &from, max);
            rows += d.rows;
            bytes += d.bytes;
            assert_true(d.rows <= max);
        }
        assert_int_equal(rows, 38);
        assert_int_equal(bytes, all);
    }
    const struct engine_digest_ask ask = {.to = slice_make(AFTER_SPACE, 4), .bytes_max = 1};
    engine_image_read(image, &ask);
    engine_image_free(image);
    finish(&f);
}

/* No room for one more frozen table: nothing is made, and nothing is held. */
static void test_busy(void **state)
{
    struct fixture f;
    struct engine_image *image;
    start(&f, false);
    for (unsigned i = 0; i < ENGINE_FROZEN_MAX; i++) {
        put(&f, "a", "x");
        engine_flush(f.e, f.lsn);
    }
    put(&f, "a", "y");
    assert_int_equal(engine_image_create(f.e, &options, f.lsn, &image), ST_AGAIN);
    work_later_all(&f.later);
    image = image_of(&f);
    engine_image_free(image);
    finish(&f);
}

/* --- walks --- */

/* What a walk has to bring: the rows of the partition by name, each with the counter of its last
 * write. Every third is deleted, every third expires soon. */
#define WALKED 60
struct walked {
    uint64_t counter[2][WALKED]; /* in two keyspaces; 0: none */
};

static void put_walked(struct fixture *f, struct walked *w, unsigned space, unsigned i,
                       uint64_t counter)
{
    char name[8];
    snprintf(name, sizeof(name), "a%02u", i);
    struct key key = key_in(SPACE + space, name);
    struct record r = {.actor = 7, .counter = counter, .stamp = 100 + counter};
    if (i % 3 == 0)
        r.flags = RECORD_TOMBSTONE;
    else
        r.value = slice_str("some value of a record");
    if (i % 3 == 1) {
        r.flags |= RECORD_EXPIRES | RECORD_VERSIONED;
        r.expire_ms = f->now_ms;
        r.versions = slice_str("versions");
    }
    engine_partition(f->e, key.partition)->index++;
    engine_put(f->e, &key, &r);
    w->counter[space][i] = counter;
}

static void check_walked(const struct walked *w, const struct record_op *op)
{
    unsigned i = (unsigned)(op->key.bytes.data[1] - '0') * 10 + op->key.bytes.data[2] - '0';
    const struct record *r = &op->record;
    assert_int_equal(op->key.partition, 'a' % PARTITIONS);
    assert_int_equal(r->counter, w->counter[op->key.keyspace - SPACE][i]);
    assert_int_equal(r->stamp, 100 + r->counter);
    assert_int_equal(r->flags & RECORD_TOMBSTONE, i % 3 == 0);
    assert_int_equal(r->value.len, i % 3 == 0 ? 0 : 22);
    assert_true(slice_equal(r->versions, slice_str(i % 3 == 1 ? "versions" : "")));
}

/* All rows in order, in pages; returns how many pages there were. */
static unsigned walk(struct fixture *f, struct engine_image *image, const struct walked *w,
                     uint64_t bytes_max, uint64_t looked_max, uint64_t *ret_rows)
{
    const struct engine_page *page = engine_image_page(image);
    BUFFER_AUTO struct buffer last = {0}, name = {0};
    unsigned pages = 0;
    *ret_rows = 0;
    for (; !page->last; pages++) {
        engine_image_next(image, bytes_max, looked_max);
        assert_int_equal(engine_image_status(image), ST_AGAIN);
        work_later_all(&f->later);
        assert_int_equal(engine_image_status(image), 0);
        struct slice rows = page->rows;
        struct record_op op;
        uint64_t count = 0;
        for (; record_op_decode(&rows, &op) == 0; count++) {
            buffer_clear(&name);
            row_key_encode(&name, 0, 0, op.key.keyspace, op.key.bytes);
            assert_true(slice_compare(buffer_slice(&last), buffer_slice(&name)) < 0);
            buffer_clear(&last);
            buffer_append_slice(&last, buffer_slice(&name));
            check_walked(w, &op);
        }
        assert_int_equal(rows.len, 0);
        assert_int_equal(count, page->count);
        assert_true(page->rows.len <= bytes_max || count == 1);
        assert_true(page->looked_bytes < 100 || page->looked_bytes - 100 < looked_max);
        *ret_rows += count;
    }
    return pages;
}

static bool odd(const void *ctx, const struct record *record)
{
    return record->counter % 2 == *(const uint64_t *)ctx;
}

static unsigned ended;
static bool in_one_go;

static void wants_end(void *ctx)
{
    ended++;
}

static struct engine_image *walk_of(struct fixture *f, uint64_t *parity)
{
    const struct engine_image_options o = {.partition = 'a' % PARTITIONS,
                                           .moved = moved,
                                           .wants = parity != NULL ? odd : NULL,
                                           .walk_ctx = parity,
                                           .walk_end = wants_end,
                                           .in_one_go = in_one_go};
    struct engine_image *image;
    assert_int_equal(engine_image_create(f->e, &o, f->lsn, &image), 0);
    work_later_all(&f->later);
    return image;
}

/* Deletes and expired records too, flushed or not, as they were when the image was made; pages of
 * any size have the same rows together. */
static void test_walk(void **state)
{
    struct fixture f;
    struct walked w = {0};
    uint64_t counter = 0, rows;
    start(&f, false);
    engine_keep_deleted(f.e, 'a' % PARTITIONS, 0);
    for (unsigned round = 0; round < 3; round++) {
        for (unsigned i = round; i < WALKED; i += 1 + round)
            put_walked(&f, &w, i % 2, i, ++counter);
        if (round < 2)
            flush(&f);
        turns_and_work(&f);
    }
    put(&f, "b", "of another partition");
    struct key own = key_in(ROW_KEYSPACE_REPLICA, "a");
    engine_put(f.e, &own, &(struct record){.value = slice_str("of the replica itself")});
    ended = 0;
    for (uint64_t max = 1; max < 5000; max = in_one_go ? max * 3 + 7 : max) {
        struct walked later = w;
        in_one_go = !in_one_go;
        struct engine_image *image = walk_of(&f, NULL);
        put_walked(&f, &later, 0, 2, ++counter); /* not seen by it */
        flush(&f);
        unsigned pages = walk(&f, image, &w, max, UINT64_MAX, &rows);
        assert_int_equal(rows, WALKED);
        assert_true(max > 1 || pages >= WALKED);
        engine_image_free(image);
        w = later;
    }
    for (uint64_t parity = 0, all = 0; parity < 2; parity++) {
        struct engine_image *image = walk_of(&f, &parity);
        assert_true(walk(&f, image, &w, UINT64_MAX, 200, &rows) > 10);
        assert_in_range(rows, 1, WALKED - 1);
        all += rows;
        assert_int_equal(all, parity == 0 ? rows : WALKED);
        engine_image_free(image);
    }
    assert_int_equal(tier_model_open(f.model), 0);
    finish(&f);
}

/* From its begin again, or freed, while more pages are to come. */
static void test_walk_broken_off(void **state)
{
    struct fixture f;
    struct walked w = {0};
    uint64_t rows;
    start(&f, false);
    engine_keep_deleted(f.e, 'a' % PARTITIONS, 0);
    for (unsigned i = 0; i < 2 * WALKED; i++)
        put_walked(&f, &w, i % 2, i / 2, i + 1);
    in_one_go = true;
    struct engine_image *image = walk_of(&f, NULL);
    for (unsigned n = 0; n < 3; n++) {
        engine_image_next(image, 200, UINT64_MAX);
        work_later_all(&f.later);
    }
    engine_image_again(image);
    walk(&f, image, &w, 200, UINT64_MAX, &rows);
    assert_int_equal(rows, 2 * WALKED);
    engine_image_again(image);
    engine_image_next(image, 200, UINT64_MAX);
    work_later_all(&f.later);
    engine_image_free(image);
    in_one_go = false;
    assert_int_equal(tier_model_open(f.model), 0);
    finish(&f);
}

static int put_odd(void *ctx, struct buffer *out, const struct record_op *op)
{
    if (op->record.counter % 2 == 1)
        buffer_append_u64(out, op->record.counter);
    return op->record.counter == *(const uint64_t *)ctx ? ST_CORRUPT : 0;
}

/* Records as the caller writes them, who may leave some out, or find that one makes no sense. */
static void test_walk_put(void **state)
{
    struct fixture f;
    struct walked w = {0};
    uint64_t bad = 0;
    struct engine_image *image;
    start(&f, false);
    for (unsigned i = 0; i < 9; i++)
        put_walked(&f, &w, 0, 3 * i + 1, i + 1);
    const struct engine_image_options o = {
        .partition = 'a' % PARTITIONS, .moved = moved, .put = put_odd, .walk_ctx = &bad};
    assert_int_equal(engine_image_create(f.e, &o, f.lsn, &image), 0);
    work_later_all(&f.later);
    engine_image_next(image, 3 * sizeof(uint64_t), UINT64_MAX);
    work_later_all(&f.later);
    assert_int_equal(engine_image_page(image)->count, 3);
    assert_int_equal(engine_image_page(image)->rows.len, 3 * sizeof(uint64_t));
    assert_int_equal(bytes_get_u64(engine_image_page(image)->rows.data + 16), 5);
    engine_image_next(image, UINT64_MAX, UINT64_MAX);
    work_later_all(&f.later);
    assert_int_equal(engine_image_page(image)->count, 2);
    assert_true(engine_image_page(image)->last);
    engine_image_again(image);
    bad = 4;
    engine_image_next(image, UINT64_MAX, UINT64_MAX);
    work_later_all(&f.later);
    assert_int_equal(engine_image_status(image), ST_CORRUPT);
    engine_image_free(image);
    assert_int_equal(tier_model_open(f.model), 0);
    finish(&f);
}

/* Freed while a page is read: the filter is asked no more once it was told that this is over. */
static void test_walk_cancelled(void **state)
{
    struct fixture f;
    struct walked w = {0};
    uint64_t parity = 1;
    for (int ran = 0; ran < 2; ran++) {
        start(&f, false);
        put_walked(&f, &w, 0, 1, 1);
        struct engine_image *image = walk_of(&f, &parity);
        engine_image_next(image, 1000, 1000);
        if (ran == 1)
            work_later_run(&f.later, 0);
        ended = told = 0;
        engine_image_free(image);
        assert_int_equal(ended, 0);
        work_later_all(&f.later);
        assert_int_equal(ended, 1);
        assert_int_equal(told, 0);
        assert_int_equal(tier_model_open(f.model), 0);
        finish(&f);
    }
}

/* Of partitions without a put since, one freeze is enough. */
static void test_images_share_a_freeze(void **state)
{
    struct fixture f;
    start(&f, false);
    put(&f, "a", "1");
    engine_image_free(walk_of(&f, NULL));
    uint64_t bulks = tier_model_bulks(f.model);
    put(&f, "b", "1");
    engine_image_free(walk_of(&f, NULL));
    assert_int_equal(tier_model_bulks(f.model), bulks);
    finish(&f);
}

/* What the partition keeps of itself is another walk, and either can be begun again. */
static void test_walk_of_own_rows(void **state)
{
    struct fixture f;
    struct record_op op = {0};
    start(&f, false);
    put(&f, "a", "1");
    for (unsigned i = 0; i < 3; i++) {
        struct key own = key_in(ROW_KEYSPACE_LOCKS - 1 + i, "a");
        engine_put(f.e, &own, &(struct record){.value = slice_str("own")});
    }
    struct engine_image *image = walk_of(&f, NULL);
    const struct engine_page *page = engine_image_page(image);
    for (unsigned round = 0; round < 4; round++) {
        if (round % 2 == 0)
            engine_image_own(image, ROW_KEYSPACE_LOCKS, ROW_KEYSPACE_LOCKS + 1);
        else
            engine_image_again(image);
        engine_image_next(image, UINT64_MAX, UINT64_MAX);
        work_later_all(&f.later);
        struct slice rows = page->rows;
        assert_true(page->last && page->count == 1 && record_op_decode(&rows, &op) == 0);
        assert_int_equal(op.key.keyspace, round % 2 == 0 ? ROW_KEYSPACE_LOCKS : SPACE);
    }
    engine_image_free(image);
    finish(&f);
}

/* Rows of a keyspace that is dropped later stay where the image finds them. */
static void test_dropped_rows_stay(void **state)
{
    for (unsigned keep = 0; keep < 2; keep++) {
        struct fixture f;
        start(&f, false);
        put(&f, "a", "1");
        if (keep == 1)
            engine_keep_dropped(f.e, true);
        engine_drop_keyspace(f.e, SPACE);
        turns_and_work(&f);
        flush(&f);
        turns_and_work(&f);
        assert_int_equal(tier_model_rows(f.model), 1 + keep); /* and the watermark */
        assert_int_equal(list_empty(&f.e->drops), keep == 0);
        if (keep == 1)
            engine_keep_dropped(f.e, false);
        turns_and_work(&f);
        assert_int_equal(tier_model_rows(f.model), 1);
        assert_true(list_empty(&f.e->drops));
        finish(&f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_same_rows),
        cmocka_unit_test(test_pages),
        cmocka_unit_test(test_busy),
        cmocka_unit_test(test_walk),
        cmocka_unit_test(test_walk_broken_off),
        cmocka_unit_test(test_walk_put),
        cmocka_unit_test(test_walk_cancelled),
        cmocka_unit_test(test_images_share_a_freeze),
        cmocka_unit_test(test_walk_of_own_rows),
        cmocka_unit_test(test_dropped_rows_stay),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
