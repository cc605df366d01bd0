/* Incremental images: the rows changed since an earlier image, applied to that image, give all
 * current rows. */
#include <stdio.h>

#include "base/prng.h"
#include "store/engine_fixture.h"
#include "store/engine_image.h"

#define KEYS   50
#define ROUNDS 40
#define PLACE  ('a' % PARTITIONS)

struct rows { /* each record's counter as read from images; 0: no row */
    uint64_t counter[2][KEYS];
};

static void moved(void *ctx)
{
}

static const struct engine_image_options options = {.partition = PLACE, .moved = moved};

static struct engine_image *image_of(struct fixture *f)
{
    struct engine_image *image;
    assert_int_equal(engine_image_create(f->e, &options, f->lsn, &image), 0);
    work_later_all(&f->later);
    return image;
}

/* Applies the image's rows to `rows`, and returns how many there were. */
static uint64_t take(struct fixture *f, struct engine_image *image, struct rows *rows,
                     uint64_t bytes_max)
{
    const struct engine_page *page = engine_image_page(image);
    uint64_t count = 0;
    while (!page->last) {
        engine_image_next(image, bytes_max, UINT64_MAX);
        work_later_all(&f->later);
        assert_int_equal(engine_image_status(image), 0);
        struct slice left = page->rows;
        struct record_op op;
        for (; record_op_decode(&left, &op) == 0; count++) {
            assert_int_equal(op.key.partition, PLACE);
            unsigned i = (unsigned)(op.key.bytes.data[1] - '0') * 10 + op.key.bytes.data[2] - '0';
            rows->counter[op.key.keyspace - SPACE][i] =
                op.record.flags & RECORD_TOMBSTONE ? 0 : op.record.counter;
        }
    }
    return count;
}

static void change(struct fixture *f, struct prng *prng, uint64_t counter)
{
    char name[8];
    snprintf(name, sizeof(name), "%c%02u", prng_below(prng, 4) == 0 ? 'b' : 'a',
             (unsigned)prng_below(prng, KEYS));
    struct key key = key_in(SPACE + (uint32_t)prng_below(prng, 2), name);
    struct record r = {.value = slice_str("value"), .actor = 1, .counter = counter};
    if (prng_below(prng, 3) == 0)
        r = (struct record){.flags = RECORD_TOMBSTONE, .actor = 1, .counter = counter};
    engine_partition(f->e, key.partition)->index++;
    engine_put(f->e, &key, &r);
    f->lsn += 50;
}

static void test_difference(void **state)
{
    struct fixture f;
    struct rows copy = {0}, all;
    struct prng prng = prng_make(11);
    uint64_t counter = 0, sequence = 0, since = 0, whole = 0;
    start(&f, false);
    engine_note_changed(f.e, true, 0);
    for (unsigned round = 0; round < ROUNDS; round++) {
        for (uint64_t n = prng_below(&prng, 30); n > 0; n--) {
            change(&f, &prng, ++counter);
            if (prng_below(&prng, 12) == 0)
                flush(&f);
        }
        struct engine_image *image = image_of(&f);
        change(&f, &prng, ++counter); /* after this image, so it belongs to the next */
        uint64_t bytes_max = round % 2 == 0 ? 1 : 300;
        if (round > 0)
            assert_int_equal(engine_image_since(image, sequence), 0);
        since += take(&f, image, &copy, bytes_max);
        sequence = engine_image_sequence(image);
        all = (struct rows){0};
        engine_image_again(image);
        whole += take(&f, image, &all, bytes_max);
        assert_memory_equal(&copy, &all, sizeof(all));
        engine_image_free(image);
    }
    assert_true(since < whole / 2);
    assert_int_equal(tier_model_open(f.model), 0);
    finish(&f);
}

/* If the list of changed keys is incomplete, an incremental image fails instead of omitting
 * rows. */
static void test_unknown(void **state)
{
    struct fixture f;
    struct rows rows = {0};
    char name[1000];
    start(&f, false);
    put(&f, "a01", "before anybody wanted names");
    struct engine_image *image = image_of(&f);
    assert_int_equal(engine_image_since(image, 0), ST_NOTFOUND);
    engine_note_changed(f.e, true, 0);
    assert_int_equal(engine_image_since(image, 0), ST_NOTFOUND);
    uint64_t sequence = engine_image_sequence(image);
    assert_int_equal(engine_image_since(image, sequence), 0);
    assert_int_equal(take(&f, image, &rows, 1000), 0);
    engine_image_free(image);

    memset(name, 'a', sizeof(name) - 1);
    name[sizeof(name) - 1] = '\0';
    for (unsigned i = 0; i < 3000; i++) { /* more than an eighth of 16 MiB, in three generations */
        snprintf(name + 1, 8, "%06u", i);
        name[7] = 'a';
        put(&f, name, "");
        if (i % 1000 == 999)
            flush(&f);
    }
    image = image_of(&f);
    assert_int_equal(engine_image_since(image, sequence), ST_NOTFOUND);
    assert_int_equal(engine_image_since(image, sequence + 1), 0);
    assert_true(f.e->changed_bytes <= f.e->options.table_bytes / 8);
    engine_note_changed(f.e, false, 0);
    assert_int_equal(engine_image_since(image, sequence + 1), ST_NOTFOUND);
    assert_int_equal(f.e->changed_bytes, 0);
    engine_image_free(image);
    finish(&f);
}

/* Lists of changed keys are freed if they are empty or predate the oldest image still of
 * interest. */
static void test_dropped(void **state)
{
    struct fixture f;
    uint64_t sequences[3];
    start(&f, false);
    engine_note_changed(f.e, true, 0);
    for (unsigned i = 0; i < 3; i++) {
        put(&f, "a01", "1");
        struct engine_image *image = image_of(&f);
        sequences[i] = engine_image_sequence(image);
        engine_image_free(image);
    }
    uint64_t bytes = f.e->changed_bytes;
    engine_note_changed(f.e, true, sequences[1]);
    assert_true(f.e->changed_bytes > 0 && f.e->changed_bytes < bytes);
    struct engine_image *image = image_of(&f);
    assert_int_equal(engine_image_since(image, sequences[0]), ST_NOTFOUND);
    assert_int_equal(engine_image_since(image, sequences[1]), 0);
    engine_image_free(image);
    engine_note_changed(f.e, true, UINT64_MAX);
    assert_int_equal(f.e->changed_bytes, 0);
    finish(&f);
}

/* A key list that arrives late and is dropped must not hide that a later generation has no list. */
static void test_generation_without_names(void **state)
{
    struct fixture f;
    start(&f, false);
    engine_note_changed(f.e, true, 0);
    put(&f, "a01", "1");
    engine_flush(f.e, f.lsn);
    uint64_t first = f.e->sequence;
    engine_note_changed(f.e, false, 0);
    put(&f, "a02", "1");
    engine_flush(f.e, f.lsn);
    engine_note_changed(f.e, true, 0);
    work_later_all(&f.later);
    engine_note_changed(f.e, true, first);
    struct engine_image *image = image_of(&f);
    assert_int_equal(engine_image_since(image, first), ST_NOTFOUND);
    engine_image_free(image);
    finish(&f);
}

/* Frees an image during a page read, and the engine while it holds key lists. */
static void test_ends(void **state)
{
    struct fixture f;
    start(&f, false);
    engine_note_changed(f.e, true, 0);
    struct engine_image *image = image_of(&f);
    uint64_t sequence = engine_image_sequence(image);
    engine_image_free(image);
    put(&f, "a01", "1");
    image = image_of(&f);
    assert_int_equal(engine_image_since(image, sequence), 0);
    engine_image_next(image, 1000, 1000);
    engine_image_free(image);
    put(&f, "a02", "1");
    engine_flush(f.e, f.lsn);
    finish(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_difference), cmocka_unit_test(test_unknown),
        cmocka_unit_test(test_dropped),    cmocka_unit_test(test_generation_without_names),
        cmocka_unit_test(test_ends),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
