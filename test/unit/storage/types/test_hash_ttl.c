/* Field TTLs: their stored bytes, and random commands checked against an array while time passes
 * and tree nodes go cold. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "types/dump.h"
#include "types/fake_rows.h"
#include "types/hash_ttl.h"
#include "types/sample.h"
#include "types/type_hash.h"
#include "types/verify.h"

#define FIELDS_MAX  200
#define BYTES(text) slice_make(text, sizeof(text) - 1)

struct field {
    bool stored;
    uint8_t value;
    uint64_t expire_ms;
};

struct model {
    struct field fields[FIELDS_MAX]; /* a field's name is its index, as one byte */
    unsigned count;
    uint64_t now_ms;
    struct prng random;
};

static bool is_live(const struct model *m, unsigned i)
{
    const struct field *f = &m->fields[i];
    return f->stored && (f->expire_ms == 0 || f->expire_ms > m->now_ms);
}

/* Changes the model and the hash alike. Returns whether the hash answered as the model would. */
static bool change(struct model *m, struct collection *c)
{
    const uint8_t i = (uint8_t)(prng_u64(&m->random) % m->count), value = (uint8_t)m->now_ms;
    const uint64_t draw = prng_u64(&m->random) % 20;
    const uint64_t ms = draw < 2 ? 0 : m->now_ms + draw * m->count / 4 + 1;
    const struct slice name = slice_make(&i, 1);
    const bool live = is_live(m, i);
    struct field *f = &m->fields[i];
    switch (prng_u64(&m->random) % 6) {
    case 0:
        f->stored = false;
        return type_hash_remove(c, name) == live;
    case 1:
        *f = (struct field){true, value, live ? f->expire_ms : 0};
        return type_hash_put(c, name, slice_make(&value, 1), HASH_KEEP_TTL) == !live;
    case 2:
        if (live) {
            f->expire_ms = ms;
            type_hash_expire(c, name, ms);
        }
        return true;
    default:
        *f = (struct field){true, value, ms};
        return type_hash_put(c, name, slice_make(&value, 1), ms) == !live;
    }
}

static void compare(const struct model *m, struct collection *c)
{
    SAMPLE_AUTO struct sample sample = {0};
    struct collection_walk walk;
    struct element e;
    unsigned seen[FIELDS_MAX] = {0}, live = 0;
    collection_walk(c, 0, UINT64_MAX, false, &walk);
    while (collection_next(&walk, &e))
        seen[e.member.data[0]]++;
    sample_begin(&sample, c, FIELDS_MAX, true);
    while (sample_next(&sample, &e))
        seen[e.member.data[0]]++;
    for (unsigned i = 0; i < m->count; i++) {
        const uint8_t name = (uint8_t)i;
        assert_int_equal(seen[i], 2 * is_live(m, i));
        assert_int_equal(type_hash_get(c, slice_make(&name, 1), &e.value), is_live(m, i));
        if (!is_live(m, i))
            continue;
        live++;
        assert_int_equal(e.value.data[0], m->fields[i].value);
        assert_int_equal(hash_ttl_get(&c->nodes, slice_make(&name, 1)), m->fields[i].expire_ms);
    }
    assert_int_equal(hash_ttl_live_count(c), live);
    assert_int_equal(c->nodes.rows->status, 0);
}

static void compare_dump(const struct model *m, struct collection *from)
{
    BUFFER_AUTO struct buffer payload = {0};
    struct fake f = fake_make(from->nodes.rows->sizes, 1);
    struct collection c;
    fake_open(&f, TYPE_HASH, &c);
    assert_true(dump_encode_collection(&payload, from, SIZE_MAX));
    assert_int_equal(dump_decode(buffer_slice(&payload), &(struct dump_target){.collection = &c}),
                     0);
    compare(m, &c);
    collection_close(&c);
    fake_free(&f);
}

static void run_command(struct fake *f, struct model *m, bool purges)
{
    const struct model before = *m;
    struct collection c;
    bool agrees = true;
    for (int st = ST_COLD; st != 0; st = fake_commit(f, &c)) {
        assert_int_equal(st, ST_COLD);
        fake_fetch(f);
        *m = before;
        assert_int_equal(fake_open(f, TYPE_HASH, &c), 0);
        f->rows.now_ms = m->now_ms;
        uint64_t expired = collection_count(&c) - hash_ttl_live_count(&c);
        agrees = !purges || hash_ttl_purge(&c) == expired;
        for (int i = 0; i < 3 && !purges; i++)
            agrees &= change(m, &c);
    }
    assert_true(agrees);
}

static void run_model(struct tree_sizes sizes, unsigned fields)
{
    struct model m = {.count = fields, .now_ms = 1, .random = prng_make(fields)};
    struct fake f = fake_make(sizes, fields);
    struct collection c;
    for (unsigned step = 1; step <= 400; step++) {
        fake_chill(&f, &m.random, step % 3 * 30);
        run_command(&f, &m, step % 13 == 0);
        fake_chill(&f, &m.random, 0);
        fake_sweep(&f, head_object(buffer_slice(&f.head)));
        m.now_ms += prng_u64(&m.random) % 12;
        assert_int_equal(fake_open(&f, TYPE_HASH, &c), 0);
        assert_null(verify_collection(&c, map_count(f.nodes)));
        f.rows.now_ms = m.now_ms;
        compare(&m, &c);
        bool empty = hash_ttl_live_count(&c) == 0;
        assert_int_equal(head_has_expired(buffer_slice(&f.head), m.now_ms),
                         empty && f.head.len > 0);
        if (step % 20 == 0 && !empty)
            compare_dump(&m, &c);
        collection_close(&c);
    }
    fake_free(&f);
}

static void test_model(void **state)
{
    run_model(TREE_SIZES_TINY, 2);
    run_model(TREE_SIZES_TINY, 6);
    run_model(TREE_SIZES_TINY, 60);
    run_model(TREE_SIZES_DEFAULT, FIELDS_MAX);
}

/* The field f has the value v, and expires at 0x0102. */
static const char stored[] = "\1\3\x10\x18"
                             "\x0a\0E\0\0\0\0\0\0\1\2f"
                             "\2\10Ff\0\0\0\0\0\0\1\2"
                             "\1\1fv"
                             "\2\1\0\0\0\0\0\0\2\1\0\0\0\0\0\0";

static void test_stored_bytes(void **state)
{
    struct fake f = fake_make(TREE_SIZES_DEFAULT, 1);
    struct collection c;
    fake_open(&f, TYPE_HASH, &c);
    type_hash_put(&c, BYTES("f"), BYTES("v"), 0x0102);
    assert_int_equal(fake_commit(&f, &c), 0);
    assert_true(slice_equal(buffer_slice(&f.head), BYTES(stored)));
    fake_open(&f, TYPE_HASH, &c);
    type_hash_set(&c, BYTES("f"), BYTES("v"));
    assert_int_equal(fake_commit(&f, &c), 0);
    assert_true(slice_equal(buffer_slice(&f.head), BYTES("\1\1\0\0\1\1fv")));
    fake_free(&f);
}

/* Only the value may change without contradicting another byte. */
static void test_damaged_heads_are_refused(void **state)
{
    uint8_t bytes[sizeof(stored)];
    struct head head;
    for (size_t bit = 0; bit < 8 * BYTES(stored).len; bit++) {
        memcpy(bytes, stored, sizeof(stored));
        bytes[bit / 8] ^= 1u << bit % 8;
        assert_int_equal(verify_head(BYTES(bytes), &head), stored[bit / 8] == 'v');
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_model),
        cmocka_unit_test(test_stored_bytes),
        cmocka_unit_test(test_damaged_heads_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
