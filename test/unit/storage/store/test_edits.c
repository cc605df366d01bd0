/* Random edits of a string in the table and in an overlay, compared with an array of bytes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/prng.h"
#include "store/overlay.h"
#include "store/table.h"

#define BYTES_MAX (2 * (size_t)TABLE_SHARED_BYTES)
#define RUNS_MAX  4
#define RUN_BYTES 150

struct model {
    size_t len;
    uint8_t bytes[BYTES_MAX];
};

static struct prng prng;
static uint8_t noise[BYTES_MAX];
static struct key key;

static size_t draw(size_t below)
{
    return prng_below(&prng, below);
}

static int setup(void **state)
{
    prng = prng_make(1);
    for (size_t i = 0; i < BYTES_MAX; i++)
        noise[i] = (uint8_t)(1 + draw(255));
    key = (struct key){.bytes = slice_str("key"), .hash = key_hash(0, 0, slice_str("key"))};
    return 0;
}

static struct slice model_set(struct model *m, struct slice value)
{
    memcpy(m->bytes, value.data, value.len);
    m->len = value.len;
    return value;
}

static void expect(const struct model *m, struct slice value)
{
    assert_true(slice_equal(value, slice_make(m->bytes, m->len)));
}

/* Applies a random edit to the model. The edit is valid until the next one. */
static struct edit model_edit(struct model *m)
{
    static struct edit_run runs[RUNS_MAX];
    size_t count = 1 + draw(RUNS_MAX), at = draw(4) == 0 ? m->len : 1 + draw(m->len);
    for (size_t i = 0; i < count; i++) {
        at += draw(2) * draw(RUN_BYTES);
        runs[i] = (struct edit_run){at, slice_make(noise + draw(1000), draw(RUN_BYTES))};
        assert_true(at + RUN_BYTES <= BYTES_MAX);
        while (m->len < at + runs[i].bytes.len)
            m->bytes[m->len++] = 0;
        memcpy(m->bytes + at, runs[i].bytes.data, runs[i].bytes.len);
        at += runs[i].bytes.len;
    }
    return (struct edit){runs, count};
}

/* --- the table --- */

struct holder { /* a reader of an earlier value */
    struct slice value;
    struct model model;
};

static struct record stored(struct table *t)
{
    struct record record;
    assert_int_equal(table_find(t, &key, &record), 0);
    return record;
}

static void hold(struct holder *h, struct table *t)
{
    h->value = model_set(&h->model, stored(t).value);
}

/* Returns whether it was made in place. Some edits change the size of the row's header. */
static bool edit_table(struct table *t, struct model *m, uint64_t stamp)
{
    struct table_before before;
    const struct slice base = stored(t).value;
    const struct edit edit = model_edit(m);
    uint64_t counter = stamp | (uint64_t)(draw(50) == 0) << 60, expire_ms = draw(50) == 0 ? 9 : 0;
    struct record record = record_make(base, expire_ms, false);
    record.stamp = stamp;
    record.counter = counter;
    table_edit(t, &key, &record, &edit, &before);
    assert_int_equal(before.value_bytes, base.len);
    assert_ptr_equal(record.value.data, stored(t).value.data);
    record = stored(t);
    assert_int_equal(record.stamp, stamp);
    assert_int_equal(record.counter, counter);
    assert_int_equal(record_expiry(&record), expire_ms);
    return record.value.data == base.data;
}

static void test_table(void **state)
{
    enum { STEPS = 10000 };
    static struct model m;
    static struct holder flush, scan, reply;
    struct table *t = table_create(&(struct table_options){.cache_bytes = 1 << 30});
    struct table_frozen *frozen = NULL;
    struct shared_bytes *block = NULL;
    struct table_before before;
    unsigned in_place = 0;
    bool pinned = false;
    for (unsigned step = 0; step < STEPS; step++) {
        if (step % 50 == 0) { /* rows with and without a block of their own */
            const struct slice value = slice_make(noise, TABLE_SHARED_BYTES - 8000 + draw(16000));
            table_put(t, &key, &(struct record){.value = model_set(&m, value)}, &before);
        }
        in_place += edit_table(t, &m, step);
        size_t what = draw(40);
        if (what == 0 && frozen == NULL) {
            hold(&flush, t);
            frozen = table_freeze(t);
        } else if (what == 1 && !pinned) {
            hold(&scan, t);
            table_pin(t);
            pinned = true;
        } else if (what == 1) {
            expect(&scan.model, scan.value);
            table_unpin(t);
            pinned = false;
        } else if (what == 2 && block == NULL) {
            hold(&reply, t);
            block = table_value_block(t, &key, reply.value);
            if (block != NULL)
                shared_ref(block);
        } else if (what == 2) {
            expect(&reply.model, reply.value);
            shared_unref(block);
            block = NULL;
        }
        if (frozen != NULL && draw(4) == 0) {
            expect(&flush.model, flush.value);
            table_frozen_release(t, frozen);
            frozen = NULL;
        }
        table_step(t, 100);
        expect(&m, stored(t).value);
    }
    assert_in_range(in_place, STEPS * 3 / 4, STEPS); /* also while a pin lasts */
    shared_unref(block);
    table_free(t);
}

/* --- an overlay --- */

static void expect_patch(struct overlay *o, struct slice base, const struct model *m)
{
    static uint8_t found[BYTES_MAX];
    BUFFER_AUTO struct buffer memory = {0};
    const struct edit edit = overlay_patch_edit(o, &key, &memory);
    const struct overlay_patch patch = overlay_patch_of(o, &key);
    edit_apply(found, base, &edit);
    expect(m, slice_make(found, edit_length(&edit, base.len)));

    assert_in_range(patch.begin, 0, base.len);
    memcpy(found, base.data, base.len);
    overlay_patch_read(o, &key, base, patch.begin, patch.end - patch.begin, found + patch.begin);
    expect(m, slice_make(found, patch.end > base.len ? patch.end : base.len));

    size_t offset = draw(m->len + RUN_BYTES), len = draw(RUN_BYTES);
    overlay_patch_read(o, &key, base, offset, len, found);
    for (size_t i = 0; i < len; i++)
        assert_int_equal(found[i], offset + i < m->len ? m->bytes[offset + i] : 0);
    if (draw(8) == 0)
        expect(m, overlay_patch_whole(o, &key, base));
}

static void edit_overlay(struct overlay *o, struct slice base, struct model *m)
{
    struct record record = {.value = base};
    const struct edit edit = model_edit(m);
    if (draw(30) > 0 && overlay_patch(o, &key, &record, &edit))
        return;
    if (overlay_get(o, &key, &record) && record_is_header(&record))
        record.value = overlay_patch_whole(o, &key, base);
    overlay_edit(o, &key, &record, &edit);
}

static void test_overlay(void **state)
{
    static struct model m, saved[OVERLAY_SAVEPOINTS_MAX];
    const struct slice base = slice_make(noise + 5000, 3000);
    struct overlay *o = overlay_create();
    unsigned depth = 0;
    for (unsigned step = 0; step < 100000; step++) {
        size_t what = draw(40);
        if (step % 60 == 0) {
            overlay_clear(o);
            model_set(&m, base);
            depth = 0;
        } else if (what == 0) {
            overlay_put(o, &key, &(struct record){.value = model_set(&m, slice_make(noise, 900))});
        } else if (what < 8 && depth < OVERLAY_SAVEPOINTS_MAX) {
            (what == 1 ? overlay_save : overlay_push)(o);
            depth = what == 1 ? 1 : depth + 1;
            model_set(&saved[depth - 1], slice_make(m.bytes, m.len));
        } else if (what < 14 && depth > 0) {
            overlay_undo(o);
            model_set(&m, slice_make(saved[depth - 1].bytes, saved[depth - 1].len));
        } else if (what < 20 && depth > 0) {
            overlay_pop(o);
            depth--;
        } else {
            edit_overlay(o, base, &m);
        }
        struct record record = {.value = base};
        bool written = overlay_get(o, &key, &record);
        assert_int_equal(overlay_bytes(o), written ? key.bytes.len + m.len : 0);
        if (record_is_header(&record))
            expect_patch(o, base, &m);
        else
            expect(&m, record.value);
    }
    overlay_free(o);
}

static void test_pieces_are_limited(void **state)
{
    const struct record base = {.value = slice_make(noise, 1)};
    struct edit_run run = {.bytes = base.value};
    struct overlay *o = overlay_create();
    while (run.offset < VALUE_BYTES_MAX && overlay_patch(o, &key, &base, &(struct edit){&run, 1}))
        run.offset += OVERLAY_PIECE_BYTES;
    assert_in_range(overlay_patch_of(o, &key).pieces, OVERLAY_PIECES_MAX - 1, OVERLAY_PIECES_MAX);
    overlay_free(o);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_table, setup),
        cmocka_unit_test_setup(test_overlay, setup),
        cmocka_unit_test_setup(test_pieces_are_limited, setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
