#include "base/prng.h"
#include "script/blocks.h"
#include "script/tables.h"
#include "script/world.h"

static bool refuse(void *context, size_t bytes, bool full)
{
    return full;
}

/* Blocks keep their contents while others are allocated, resized and freed. All memory is
 * counted. */
static void test_blocks(void **state)
{
    static const size_t sizes[] = {1, 16, 17, 100, 512, 513, 4000, 100000};
    struct script_memory memory = {.bytes_max = 16 << 20};
    struct blocks *b = blocks_create(&memory);
    b->limited = true;
    b->refuse = refuse;
    struct {
        uint8_t *data;
        size_t len;
        uint8_t fill;
    } held[200] = {0};
    struct prng random = prng_make(1);
    for (int i = 0; i < 200000; i++) {
        size_t at = prng_below(&random, 200);
        size_t len = prng_below(&random, 4) == 0 ? 0 : sizes[prng_below(&random, 8)];
        uint8_t *data = blocks_alloc(b, held[at].data, held[at].len, len);
        if (data == NULL && len > 0) { /* out of memory: the old block stays valid */
            assert_true(len > held[at].len);
            continue;
        }
        size_t kept = len < held[at].len ? len : held[at].len;
        for (size_t n = 0; data != NULL && n < kept; n += 1 + kept / 16)
            assert_int_equal(data[n], held[at].fill);
        held[at].data = data;
        held[at].len = len;
        held[at].fill = (uint8_t)i;
        if (len > 0)
            memset(data, held[at].fill, len);
        assert_true(memory.used_bytes <= memory.bytes_max);
    }
    blocks_free(b);
    assert_int_equal(memory.used_bytes, 0);
}

struct node { /* as in tables.c */
    uint64_t value;
    int32_t value_type;
    double key;
    int32_t key_type;
    void *next;
};

/* Rehashing is fast for well-spread keys, and quadratic for keys in one collision chain. */
static void test_moves(void **state)
{
    struct node *nodes = mem_zalloc(sizeof(*nodes) * 65536);
    for (int i = 0; i < 65536; i++)
        nodes[i] = (struct node){.value_type = 3, .key = i * 1.5, .key_type = 3};
    assert_true(tables_move_ns(nodes, 65536, 131072, 1) < 10000000);
    for (uint32_t i = 0; i < 65536; i++) {
        uint32_t words[2] = {5 - (0x40000000 + i), 0x40000000 + i}; /* equal sums collide */
        memcpy(&nodes[i].key, words, sizeof(words));
    }
    uint64_t ns = tables_move_ns(nodes, 65536, 131072, 1);
    assert_in_range(ns, 3000000000u, 6000000000u);
    for (int i = 0; i < 65536; i++)
        nodes[i].value_type = 0; /* nil entries are not moved */
    assert_int_equal(tables_move_ns(nodes, 65536, 131072, 1), 0);
    free(nodes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_blocks), cmocka_unit_test(test_moves)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
