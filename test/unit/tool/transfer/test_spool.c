/* A spool gives each key once, in order and with its last value, however the runs were cut. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/prng.h"
#include "transfer/spool.h"

#define FIELDS 2000

static const struct head hash = {.type = TYPE_HASH};
static const uint8_t filler[100000];

struct model {
    size_t lengths[FIELDS]; /* of each field's last value; 0: none, or already visited */
    struct buffer last_key;
};

static int visit(void *ctx, struct leaf_entry entry)
{
    struct model *m = ctx;
    size_t *length = &m->lengths[bytes_get_u16(entry.key.data + ELEMENT_HASH_BYTES)];
    assert_true(slice_compare(buffer_slice(&m->last_key), entry.key) < 0);
    assert_int_equal(entry.value.len, *length);
    *length = 0;
    buffer_clear(&m->last_key);
    buffer_append_slice(&m->last_key, entry.key);
    return 0;
}

static void add(struct spool *s, uint16_t number, size_t length)
{
    uint8_t field[2];
    bytes_put_u16(field, number);
    const struct element e = {.member = slice_make(field, 2), .value = slice_make(filler, length)};
    entry_list_add(&s->run, &hash, TREE_FIRST, &e);
}

static void test_merges_runs(void **state)
{
    for (size_t run_bytes = 1000; run_bytes < SPOOL_RUN_BYTES; run_bytes *= 10) {
        struct prng prng = prng_make(run_bytes);
        struct model m = {0};
        struct spool s = {0};
        struct failure failure;
        assert_int_equal(spool_open(&s, &failure), 0);
        for (unsigned i = 0; i < 2 * FIELDS; i++) {
            uint16_t field = (uint16_t)prng_below(&prng, FIELDS);
            m.lengths[field] = 1 + prng_below(&prng, i % 500 ? 200 : sizeof(filler));
            add(&s, field, m.lengths[field]);
            assert_int_equal(spool_spill(&s, run_bytes, &failure), 0);
            assert_true(entry_list_bytes(&s.run) <= run_bytes);
        }
        assert_int_equal(spool_merge(&s, visit, &m, &failure), 0);
        assert_memory_equal(m.lengths, filler, sizeof(m.lengths));
        buffer_free(&m.last_key);
        spool_free(&s);
    }
}

static void test_a_full_disk_is_an_error(void **state)
{
    struct spool s = {.file = {.is_open = true, .fd = open("/dev/full", O_RDWR)}};
    struct failure failure;
    add(&s, 1, 100);
    assert_int_equal(spool_merge(&s, visit, NULL, &failure), ST_IO);
    assert_non_null(strstr(failure.text, "Set TMPDIR"));
    spool_free(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_merges_runs),
        cmocka_unit_test(test_a_full_disk_is_an_error),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
