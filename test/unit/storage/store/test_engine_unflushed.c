/* Images that are ready before their rows are flushed. A walk returns the rows as of the image's
 * creation, under any interleaving of writes, flushes, reads and background work. An image by
 * itself starts no flush. */
#include <inttypes.h>
#include <stdio.h>

#include "base/prng.h"
#include "store/engine_fixture.h"
#include "store/engine_image.h"
#include "store/engine_install.h"

#define SEEDS  300
#define STEPS  600
#define KEYS   24
#define IMAGES 3

struct walk {
    struct engine_image *image; /* NULL: none */
    unsigned rows[KEYS];        /* expected value number of each key; 0: absent */
    unsigned next;              /* the next expected key */
    bool reading;
    uint32_t generation; /* the partition's; once that changes, no rows are guaranteed */
    uint16_t partition;
};

struct world {
    struct fixture f;
    struct prng prng;
    unsigned rows[KEYS], written;
    struct walk walks[IMAGES];
    struct engine_install *clearing; /* NULL: no partition is being emptied */
    uint16_t cleared;                /* the partition being emptied; writes pause meanwhile */
    unsigned above, ended; /* counts of images: ready before their flush; read to the end */
    unsigned replaced;     /* count of images whose partition was emptied meanwhile */
};

static void moved(void *ctx)
{
}

static uint16_t partition_of(unsigned key)
{
    return (key % 2 == 0 ? 'a' : 'b') % PARTITIONS;
}

static void name_of(unsigned key, char name[8])
{
    snprintf(name, 8, "%c%02u", key % 2 == 0 ? 'a' : 'b', key);
}

static void change(struct world *w)
{
    unsigned key = (unsigned)prng_below(&w->prng, KEYS);
    char name[8], value[16];
    name_of(key, name);
    snprintf(value, sizeof(value), "%u", ++w->written);
    w->rows[key] = 0;
    if (prng_below(&w->prng, 4) == 0) {
        erase(&w->f, name);
    } else if (prng_below(&w->prng, 4) == 0) {
        put_value(&w->f, name, slice_str(value), 1); /* already expired */
    } else {
        put(&w->f, name, value);
        w->rows[key] = w->written;
    }
}

static void begin(struct world *w, struct walk *walk)
{
    const struct engine_image_options options = {
        .partition = partition_of((unsigned)prng_below(&w->prng, 2)),
        .moved = moved,
        .in_one_go = prng_below(&w->prng, 2) == 0,
        .unflushed = true};
    *walk = (struct walk){.partition = options.partition,
                          .generation = engine_partition(w->f.e, options.partition)->generation};
    if (engine_image_create(w->f.e, &options, w->f.lsn, &walk->image) != 0)
        return;
    for (unsigned key = 0; key < KEYS; key++)
        if (partition_of(key) == options.partition)
            walk->rows[key] = w->rows[key];
}

/* Checks that the keys that the walk skipped, up to `key`, had no value. */
static void pass(struct walk *walk, unsigned key)
{
    for (; walk->next < key; walk->next++)
        assert_int_equal(walk->rows[walk->next], 0);
}

static void take_page(struct world *w, struct walk *walk)
{
    const struct engine_page *page = engine_image_page(walk->image);
    struct slice rows = page->rows;
    struct record_op op;
    while (record_op_decode(&rows, &op) == 0) {
        char name[8] = "", value[16] = "";
        memcpy(name, op.key.bytes.data, op.key.bytes.len);
        unsigned key = (unsigned)atoi(name + 1);
        assert_true(key >= walk->next);
        pass(walk, key);
        walk->next = key + 1;
        memcpy(value, op.record.value.data, op.record.value.len);
        bool live = record_live(&op.record, w->f.now_ms);
        assert_int_equal(live ? (unsigned)atoi(value) : 0, walk->rows[key]);
    }
    if (!page->last)
        return;
    pass(walk, KEYS);
    engine_image_free(walk->image);
    walk->image = NULL;
    w->ended++;
}

static void read_on(struct world *w, struct walk *walk)
{
    int st = engine_image_status(walk->image);
    if (engine_partition(w->f.e, walk->partition)->generation != walk->generation) {
        engine_image_free(walk->image);
        walk->image = NULL;
        w->replaced++;
        return;
    }
    if (st == ST_AGAIN)
        return;
    assert_int_equal(st, 0);
    if (walk->reading) {
        walk->reading = false;
        take_page(w, walk);
        return;
    }
    w->above += !engine_flushed(w->f.e);
    engine_image_next(walk->image, 1 + prng_below(&w->prng, 200), 1 + prng_below(&w->prng, 400));
    walk->reading = true;
}

static void cleared(struct engine_install *x, int st)
{
    struct world *w = engine_install_ctx(x);
    assert_true(st == 0 || st == ST_NOSPACE);
    for (unsigned key = 0; key < KEYS && st == 0; key++)
        if (partition_of(key) == w->cleared)
            w->rows[key] = 0;
    engine_install_free(x);
    w->clearing = NULL;
}

/* The disk is full for a moment, or a partition is emptied. */
static void disturb(struct world *w)
{
    const struct engine_install_options options = {.done = cleared, .ctx = w};
    if (prng_below(&w->prng, 2) == 0) {
        tier_model_fail(w->f.model, TIER_MODEL_BULK, ST_NOSPACE, 1);
    } else if (w->clearing == NULL && prng_below(&w->prng, 4) == 0) {
        w->cleared = partition_of((unsigned)prng_below(&w->prng, 2));
        w->clearing = engine_install_clear(w->f.e, &w->cleared, 1, &options);
    }
}

static void work(struct world *w)
{
    struct work_later *l = &w->f.later;
    if (l->submitted_count > 0 && prng_below(&w->prng, 2) == 0)
        work_later_run(l, prng_below(&w->prng, l->submitted_count));
    else if (l->ran_count > 0)
        work_later_finish(l, prng_below(&w->prng, l->ran_count));
}

static void step(struct world *w)
{
    struct walk *walk = &w->walks[prng_below(&w->prng, IMAGES)];
    switch (prng_below(&w->prng, 17)) {
    case 0:
        engine_flush(w->f.e, w->f.lsn);
        break;
    case 1:
        if (walk->image == NULL && w->clearing == NULL)
            begin(w, walk);
        break;
    case 2:
        if (walk->image != NULL && prng_below(&w->prng, 8) == 0) {
            engine_image_free(walk->image);
            walk->image = NULL;
        }
        break;
    case 3:
        turn(&w->f);
        break;
    case 4:
    case 5:
    case 6:
        if (w->clearing == NULL)
            change(w);
        break;
    case 7:
    case 8:
    case 9:
    case 10:
        if (walk->image != NULL)
            read_on(w, walk);
        break;
    case 11:
        disturb(w);
        break;
    default:
        work(w);
    }
}

static void test_random(void **state)
{
    unsigned above = 0, ended = 0, replaced = 0;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct world w = {.prng = prng_make(seed)};
        start(&w.f, false);
        for (unsigned i = 0; i < STEPS; i++)
            step(&w);
        for (unsigned i = 0; i < IMAGES; i++)
            engine_image_free(w.walks[i].image);
        above += w.above;
        ended += w.ended;
        replaced += w.replaced;
        turns_and_work(&w.f);
        assert_int_equal(tier_model_open(w.f.model), 0);
        finish(&w.f);
    }
    assert_true(above > SEEDS);
    assert_true(ended > SEEDS);
    assert_true(replaced > 0);
}

static struct engine_image *image_of(struct fixture *f)
{
    const struct engine_image_options options = {
        .partition = 'a' % PARTITIONS, .moved = moved, .unflushed = true};
    struct engine_image *image;
    assert_int_equal(engine_image_create(f->e, &options, f->lsn, &image), 0);
    turns_and_work(f);
    assert_int_equal(engine_image_status(image), 0);
    return image;
}

/* An image by itself causes no write to the tier, while it exists or soon after. */
static void test_flush_waits(void **state)
{
    for (unsigned end = 0; end < 4; end++) {
        struct fixture f;
        struct engine_image *image;
        start(&f, false);
        put(&f, "a", "1");
        image = image_of(&f);
        assert_int_equal(tier_model_bulks(f.model), 0);
        if (end == 0) {
            engine_image_free(image);
            turns_and_work(&f);
            assert_int_equal(tier_model_bulks(f.model), 0);
            put(&f, "a", "2");
            image = image_of(&f); /* forces a flush: two generations at most */
        } else if (end == 1) {
            engine_flush(f.e, f.lsn);
        } else if (end == 2) {
            f.now_ms += ENGINE_FLUSH_WAIT_MS;
        } else {
            assert_int_equal(engine_image_since(image, 0), ST_NOTFOUND); /* changes are untracked */
            engine_note_changed(f.e, true, 0);
            put(&f, "a", "2");
            struct engine_image *later = image_of(&f);
            assert_int_equal(engine_image_since(later, engine_image_sequence(image)), ST_AGAIN);
            turns_and_work(&f);
            assert_int_equal(engine_image_since(later, engine_image_sequence(image)), 0);
            engine_image_free(later);
        }
        turns_and_work(&f);
        assert_true(tier_model_bulks(f.model) > 0);
        assert_true(end == 0 || engine_flushed(f.e));
        engine_image_free(image);
        finish(&f);
    }
}

/* A waiting generation counts as unflushed. It is flushed once it and later writes fill half the
 * table. */
static void test_waits_for_no_more_memory(void **state)
{
    struct fixture f;
    start(&f, false);
    size_t third = options_for(&f, NULL).table_bytes / 2 / 3;
    uint8_t *value = mem_zalloc(2 * third);
    put_value(&f, "a", slice_make(value, 2 * third), 0);
    struct engine_image *image = image_of(&f);
    turns_and_work(&f);
    assert_int_equal(tier_model_bulks(f.model), 0);
    put_value(&f, "b", slice_make(value, third), 0);
    turns_and_work(&f);
    assert_int_equal(tier_model_bulks(f.model), 1);
    assert_false(engine_flushed(f.e));
    engine_image_free(image);
    free(value);
    finish(&f);
}

/* A waiting generation pins the node's shared log, which grows even if this shard is idle. */
static void test_waits_for_no_more_log(void **state)
{
    struct fixture f;
    start(&f, false);
    uint64_t log_bytes = options_for(&f, NULL).log_bytes;
    put(&f, "a", "1");
    struct engine_image *image = image_of(&f);
    f.lsn += log_bytes / 2;
    turns_and_work(&f);
    assert_int_equal(tier_model_bulks(f.model), 0);
    f.lsn += log_bytes / 2;
    turns_and_work(&f);
    assert_int_equal(tier_model_bulks(f.model), 1);
    assert_int_equal(engine_flushed_lsn(f.e), f.lsn);
    engine_image_free(image);
    finish(&f);
}

/* The sort index of many small rows counts as memory, too. */
static void test_order_counts(void **state)
{
    struct fixture f;
    struct engine_stats before, after;
    start(&f, false);
    uint64_t half = options_for(&f, NULL).table_bytes / 2, count = 0;
    for (; engine_unflushed_bytes(f.e) < half / 16 * 13; count++) {
        char name[16];
        snprintf(name, sizeof(name), "a%" PRIu64, count);
        put(&f, name, "1");
    }
    engine_stats(f.e, &before);
    const struct engine_image_options options = {
        .partition = 'a' % PARTITIONS, .moved = moved, .unflushed = true};
    struct engine_image *image;
    assert_int_equal(engine_image_create(f.e, &options, f.lsn, &image), 0);
    work_later_run(&f.later, 0);
    work_later_finish(&f.later, 0);
    engine_stats(f.e, &after);
    assert_true(engine_unflushed_bytes(f.e) < half);
    assert_true(after.index_bytes >= before.index_bytes + 8 * count);
    turns_and_work(&f);
    assert_int_equal(tier_model_bulks(f.model), 1);
    engine_stats(f.e, &after);
    assert_true(after.index_bytes < before.index_bytes + 8 * count);
    engine_image_free(image);
    finish(&f);
}

/* Page reads don't queue behind other shards' flushes, since they pin memory until they finish. */
static void test_pages_are_read_soon(void **state)
{
    struct fixture f;
    start(&f, false);
    put(&f, "a", "1");
    struct engine_image *image = image_of(&f);
    engine_image_next(image, UINT64_MAX, UINT64_MAX);
    assert_int_equal(f.later.submitted_count, 1);
    assert_int_equal(f.later.submitted[0]->klass, WORK_READ);
    work_later_all(&f.later);
    assert_int_equal(engine_image_page(image)->count, 1);
    engine_image_free(image);
    finish(&f);
}

/* A dropped keyspace's rows are freed in steps. An image made meanwhile omits the remaining
 * ones. */
static void test_dropped_before(void **state)
{
    struct fixture f;
    struct record_op op = {0};
    start(&f, false);
    for (unsigned i = 0; i < 4 * ENGINE_WALK_ROWS; i++) {
        char name[16];
        snprintf(name, sizeof(name), "a%u", i);
        put(&f, name, "1");
    }
    struct key key = key_in(SPACE + 1, "a");
    engine_put(f.e, &key, &(struct record){.value = slice_str("2")});
    engine_drop_keyspace(f.e, SPACE);
    turn(&f);
    engine_keep_dropped(f.e, true);
    struct engine_image *image = image_of(&f);
    assert_true(table_frozen_count(engine_newest(f.e)->table) > 1);
    engine_image_next(image, UINT64_MAX, UINT64_MAX);
    work_later_all(&f.later);
    const struct engine_page *page = engine_image_page(image);
    struct slice rows = page->rows;
    assert_int_equal(tier_model_bulks(f.model), 0);
    assert_int_equal(page->count, 1);
    assert_int_equal(record_op_decode(&rows, &op), 0);
    assert_int_equal(op.key.keyspace, SPACE + 1);
    engine_image_free(image);
    engine_keep_dropped(f.e, false);
    finish(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_random),
        cmocka_unit_test(test_flush_waits),
        cmocka_unit_test(test_waits_for_no_more_memory),
        cmocka_unit_test(test_waits_for_no_more_log),
        cmocka_unit_test(test_order_counts),
        cmocka_unit_test(test_pages_are_read_soon),
        cmocka_unit_test(test_dropped_before),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
