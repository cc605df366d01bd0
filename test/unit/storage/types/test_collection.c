/* What collections promise besides their contents: costs, limits, cursors, samples, errors. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>

#include "base/number.h"
#include "base/splice.h"
#include "types/fake_rows.h"
#include "types/sample.h"
#include "types/type_hash.h"
#include "types/type_list.h"
#include "types/type_set.h"
#include "types/type_zset.h"
#include "types/verify.h"

static struct fake fake;
static struct collection c;
static struct collection_walk walk;
static struct element element;

static struct slice text(uint64_t number)
{
    static char digits[NUMBER_TEXT_MAX];
    return slice_make(digits, number_format_u64(digits, number));
}

static uint64_t number_of(struct slice digits)
{
    uint64_t number = 0;
    assert_int_equal(number_parse_u64(digits, &number), 0);
    return number;
}

static void add(uint64_t number)
{
    if (c.nodes.head.type == TYPE_LIST)
        type_list_insert(&c, collection_count(&c), text(number));
    else if (c.nodes.head.type == TYPE_ZSET)
        type_zset_set(&c, text(number), (double)number);
    else if (c.nodes.head.type == TYPE_HASH)
        type_hash_set(&c, text(number), slice_str("v"));
    else
        type_set_add(&c, text(number));
}

static void fill(enum head_type type, struct tree_sizes sizes, uint64_t count)
{
    fake = fake_make(sizes, 1);
    fake_open(&fake, type, &c);
    for (uint64_t i = 0; i < count; i++)
        add(i);
    assert_int_equal(fake_commit(&fake, &c), 0);
    assert_int_equal(fake.puts, map_count(fake.nodes)); /* each node is written once */
}

static const char *verify(enum head_type type)
{
    fake_chill(&fake, NULL, 0);
    fake_open(&fake, type, &c);
    const char *fault = verify_collection(&c, map_count(fake.nodes));
    collection_close(&c);
    return fault;
}

static uint64_t levels(enum head_type type)
{
    fake_open(&fake, type, &c);
    assert_true(collection_at(&c, 0, &element));
    collection_close(&c);
    return fake.gets;
}

static int end(void **state)
{
    fake_free(&fake);
    return 0;
}

/* Runs `command` with all nodes cold until it succeeds. Returns the number of fetches. */
static unsigned run_cold(enum head_type type, void (*command)(void), uint64_t *ret_fetched)
{
    const struct prng random = fake.prng;
    fake_chill(&fake, &fake.prng, 100);
    *ret_fetched = 0;
    for (unsigned rounds = 0;; rounds++) {
        fake.prng = random;
        fake_open(&fake, type, &c);
        command();
        if (fake_commit(&fake, &c) == 0)
            return rounds;
        assert_int_equal(fake.rows.status, ST_COLD);
        *ret_fetched += fake_fetch(&fake);
    }
}

static void read_most(void)
{
    collection_walk(&c, 100, 15000, true, &walk);
    while (collection_next(&walk, &element))
        continue;
}

static void add_many(void)
{
    for (uint64_t i = 0; i < 500; i++)
        add(1000000 + i);
}

static void pop_many(void)
{
    SAMPLE_AUTO struct sample sample;
    sample_begin(&sample, &c, 500, true);
    while (sample_next(&sample, &element))
        continue;
    sample_remove(&sample);
}

static void test_one_fetch_for_each_level(void **state)
{
    uint64_t fetched;
    fill(TYPE_SET, (struct tree_sizes){.node_bytes = 256}, 20000);
    uint64_t height = levels(TYPE_SET);
    assert_true(height >= 3);
    assert_int_equal(run_cold(TYPE_SET, read_most, &fetched), height);
    assert_true(fetched < map_count(fake.nodes) * 4 / 5);
    assert_int_equal(run_cold(TYPE_SET, add_many, &fetched), height);
    /* +1 for siblings */
    assert_in_range(run_cold(TYPE_SET, pop_many, &fetched), height, height + 1);
    assert_null(verify(TYPE_SET));
}

static void remove_middle(void)
{
    collection_remove(&c, 1000, collection_count(&c) - 2000);
}

static void remove_early_match(void)
{
    uint64_t removed = type_list_remove(&c, slice_str("700"), 1, false);
    assert_true(removed == 1 || fake.rows.status != 0);
}

static void test_a_cold_list_is_not_loaded_whole(void **state)
{
    uint64_t fetched;
    fill(TYPE_LIST, TREE_SIZES_DEFAULT, 100000);
    assert_true(map_count(fake.nodes) > 300);
    run_cold(TYPE_LIST, remove_early_match, &fetched);
    assert_in_range(fetched, 3, 20);
    run_cold(TYPE_LIST, remove_middle, &fetched);
    assert_in_range(fetched, 3, 10);
    assert_true(fake.removes > 300);
    assert_null(verify(TYPE_LIST));
}

static void test_a_large_range_of_a_cold_sorted_set(void **state)
{
    uint64_t fetched;
    fill(TYPE_ZSET, TREE_SIZES_DEFAULT, 7000);
    uint64_t height = levels(TYPE_ZSET);
    assert_in_range(run_cold(TYPE_ZSET, remove_middle, &fetched), height, 2 * height + 2);
    assert_null(verify(TYPE_ZSET));

    fake_open(&fake, TYPE_ZSET, &c);
    collection_remove(&c, 0, UINT64_MAX);
    assert_int_equal(fake_commit(&fake, &c), 0);
    assert_int_equal(fake.gets + fake.removes + fake.head.len, 0);
}

static struct head saved_head(void)
{
    struct head head;
    assert_int_equal(head_decode(buffer_slice(&fake.head), &head), 0);
    return head;
}

static void test_removing_most_of_a_sorted_set_reads_only_the_rest(void **state)
{
    uint64_t fetched;
    fill(TYPE_ZSET, TREE_SIZES_DEFAULT, 20000);
    const struct head old = saved_head();
    run_cold(TYPE_ZSET, remove_middle, &fetched);
    assert_true(fetched < old.nodes / 10);
    const struct head head = saved_head();
    assert_int_equal(head.seed, old.seed);
    fake_sweep(&fake, head.object);
    assert_null(verify(TYPE_ZSET));
    fake_open(&fake, TYPE_ZSET, &c);
    assert_int_equal(collection_count(&c), 2000);
    for (uint64_t rank = 0; collection_at(&c, rank, &element); rank++) {
        assert_int_equal(number_of(element.member), rank < 1000 ? rank : rank + 18000);
        assert_true(element.score == (double)number_of(element.member));
    }
    collection_close(&c);
}

static void test_long_members_that_stay_are_not_rewritten(void **state)
{
    static const uint8_t member[100000];
    fill(TYPE_ZSET, TREE_SIZES_DEFAULT, 2000);
    fake_open(&fake, TYPE_ZSET, &c);
    type_zset_set(&c, slice_make(member, sizeof(member)), -1);
    assert_int_equal(fake_commit(&fake, &c), 0);
    fake_open(&fake, TYPE_ZSET, &c);
    collection_remove(&c, 1, UINT64_MAX);
    assert_int_equal(fake_commit(&fake, &c), 0);
    assert_int_equal(fake.adopts, 0);
    assert_null(verify(TYPE_ZSET));
}

/* Returns the bytes of leaf entries as a percentage of all nodes' capacity. */
static uint64_t fullness(void)
{
    struct head head;
    assert_int_equal(head_decode(buffer_slice(&fake.head), &head), 0);
    return head.roots[TREE_FIRST].bytes * 100 / (head.nodes * fake.rows.sizes.node_bytes);
}

static void test_pushes_fill_leaves(void **state)
{
    fill(TYPE_LIST, TREE_SIZES_DEFAULT, 30000);
    assert_true(fullness() >= 95);
}

static void test_sparse_nodes_merge(void **state)
{
    fill(TYPE_SET, TREE_SIZES_DEFAULT, 30000);
    assert_true(fullness() >= 50);
    fake_open(&fake, TYPE_SET, &c);
    for (uint64_t i = 0; i < 29000; i++)
        assert_true(type_set_remove(&c, text(i)));
    assert_int_equal(fake_commit(&fake, &c), 0);
    assert_true(fullness() >= 25);
}

static uint64_t mean_node_bytes(enum head_type type, uint64_t count)
{
    struct tree_sizes sizes = TREE_SIZES_DEFAULT;
    sizes.large_bytes = 100000;
    fill(type, sizes, count);
    struct head head;
    assert_int_equal(head_decode(buffer_slice(&fake.head), &head), 0);
    fake_free(&fake);
    return head_node_bytes(&head) / head.nodes;
}

static void test_large_sets_get_small_leaves(void **state)
{
    assert_in_range(mean_node_bytes(TYPE_SET, 5000), 1024, 2048);
    assert_in_range(mean_node_bytes(TYPE_SET, 30000), 256, 512);
    assert_in_range(mean_node_bytes(TYPE_LIST, 30000), 1024, 2048);
}

static void test_an_inline_change_is_a_short_splice(void **state)
{
    BUFFER_AUTO struct buffer old = {0};
    struct splice splice;
    fill(TYPE_LIST, TREE_SIZES_DEFAULT, 500);
    for (uint64_t rank = 0; rank <= 500; rank += 250) {
        buffer_clear(&old);
        buffer_append_slice(&old, buffer_slice(&fake.head));
        fake_open(&fake, TYPE_LIST, &c);
        type_list_insert(&c, rank, slice_str("job"));
        assert_int_equal(fake_commit(&fake, &c), 0);
        assert_true(splice_compute(0, buffer_slice(&old), buffer_slice(&fake.head), &splice));
        assert_int_equal(splice.added.len, 5);
    }
}

static void test_long_elements(void **state)
{
    MEM_AUTO uint8_t *bytes = mem_zalloc(ELEMENT_BYTES_MAX + 1);
    fill(TYPE_LIST, TREE_SIZES_DEFAULT, 0);
    fake_open(&fake, TYPE_LIST, &c);
    type_list_insert(&c, 0, slice_make(bytes, ELEMENT_BYTES_MAX));
    assert_int_equal(fake_commit(&fake, &c), 0);

    fake_open(&fake, TYPE_LIST, &c);
    type_list_insert(&c, 0, text(1));
    type_list_insert(&c, 2, text(2));
    assert_true(fake.rows.unsaved_bytes < 100); /* the long element is not rewritten */
    assert_int_equal(fake_commit(&fake, &c), 0);

    fake_open(&fake, TYPE_LIST, &c);
    type_list_insert(&c, 0, slice_make(bytes, ELEMENT_BYTES_MAX + 1));
    assert_int_equal(fake_commit(&fake, &c), ST_RANGE);
    assert_null(verify(TYPE_LIST));
}

static void test_check_stops_a_run(void **state)
{
    fill(TYPE_ZSET, TREE_SIZES_TINY, 3000);
    fake.checks_max = 2;
    fake_open(&fake, TYPE_ZSET, &c);
    remove_middle();
    add_many();
    assert_int_equal(fake_commit(&fake, &c), ST_LIMIT);
    assert_int_equal(fake.checks, 3);
    assert_in_range(fake.gets, 1, 3 * TREE_ROWS_CHECK_NODES);
    assert_int_equal(fake.puts + fake.removes, 0);
}

static void test_check_stops_an_endless_sample(void **state)
{
    SAMPLE_AUTO struct sample sample;
    uint64_t came = 0;
    fill(TYPE_SET, TREE_SIZES_DEFAULT, 3);
    fake.checks_max = 0;
    fake_open(&fake, TYPE_SET, &c);
    sample_begin(&sample, &c, UINT64_MAX, false);
    while (sample_next(&sample, &element))
        came++;
    assert_int_equal(came, TREE_ROWS_CHECK_NODES - 1);
    assert_int_equal(fake_commit(&fake, &c), ST_LIMIT);
}

static void test_samples_are_even(void **state)
{
    unsigned seen[2][10] = {0};
    fill(TYPE_LIST, (struct tree_sizes){.node_bytes = 12}, 10);
    fake_open(&fake, TYPE_LIST, &c);
    for (unsigned i = 0; i < 4000; i++) {
        SAMPLE_AUTO struct sample sample;
        assert_int_equal(sample_begin(&sample, &c, 5, i % 2), 5);
        while (sample_next(&sample, &element))
            seen[i % 2][number_of(element.member)]++;
    }
    for (unsigned i = 0; i < 20; i++)
        assert_in_range(seen[i % 2][i / 2], 880, 1120);
    collection_close(&c);
}

/* Elements below 300 stay, and others come and go between the steps. */
static void scan_with_changes(enum head_type type)
{
    unsigned seen[300] = {0}, steps = 0;
    uint64_t cursor = 0, next = 1000;
    fill(type, TREE_SIZES_TINY, next);
    do {
        fake_open(&fake, type, &c);
        cursor = collection_scan(&c, cursor, 10, &walk);
        while (collection_next(&walk, &element)) {
            uint64_t number = number_of(element.member);
            assert_true(type != TYPE_ZSET || element.score == (double)number);
            if (number < ARRAY_SIZE(seen))
                seen[number]++;
        }
        for (int i = 0; i < 10; i++, next++) {
            add(next);
            (type == TYPE_ZSET ? type_zset_remove : type_hash_remove)(&c, text(next - 700));
        }
        assert_int_equal(fake_commit(&fake, &c), 0);
        steps++;
    } while (cursor != 0);
    assert_in_range(steps, 80, 120);
    for (size_t i = 0; i < ARRAY_SIZE(seen); i++)
        assert_int_equal(seen[i], 1);
}

static void test_a_scan_survives_changes(void **state)
{
    scan_with_changes(TYPE_HASH);
    fake_free(&fake);
    scan_with_changes(TYPE_ZSET);
}

static void test_a_scan_takes_equal_hashes_together(void **state)
{
    struct map64 *hashes = map64_create(0);
    uint64_t second = 100, hash;
    void *first;
    fill(TYPE_SET, TREE_SIZES_TINY, second);
    fake_open(&fake, TYPE_SET, &c);
    do {
        hash = element_hash(&c.nodes.head, text(++second));
        first = map64_put(hashes, hash, (void *)(uintptr_t)second);
    } while (first == NULL);
    map64_free(hashes);
    assert_true(type_set_add(&c, text((uintptr_t)first)));
    assert_true(type_set_add(&c, text(second)));

    uint64_t sum = 0;
    assert_int_equal(collection_scan(&c, hash, 1, &walk), hash + 1);
    while (collection_next(&walk, &element))
        sum += number_of(element.member);
    assert_int_equal(sum, (uintptr_t)first + second);
    assert_int_equal(collection_scan(&c, UINT64_MAX, UINT64_MAX, &walk), 0);
    assert_false(collection_next(&walk, &element));
    assert_int_equal(fake_commit(&fake, &c), 0);
}

static void test_a_copy_has_its_own_nodes(void **state)
{
    struct collection copy;
    struct head head;
    double score = 0;
    fill(TYPE_ZSET, TREE_SIZES_TINY, 500);
    fake_open(&fake, TYPE_ZSET, &c);
    collection_open(&copy, &fake.rows, NULL, TYPE_ZSET, NULL);
    collection_copy(&copy, &c);
    collection_close(&c);
    assert_int_equal(fake_commit(&fake, &copy), 0);
    assert_string_equal(verify(TYPE_ZSET), "a row belongs to no tree");
    assert_int_equal(head_decode(buffer_slice(&fake.head), &head), 0);
    fake_sweep(&fake, head.object);
    assert_null(verify(TYPE_ZSET));
    fake_open(&fake, TYPE_ZSET, &c);
    assert_int_equal(collection_count(&c), 500);
    assert_true(type_zset_score(&c, text(321), &score) && score == 321);
    collection_close(&c);
}

static void test_a_node_with_two_parents_is_not_copied(void **state)
{
    uint8_t key[NODES_KEY_BYTES];
    struct collection copy;
    struct tree_node root;
    BUFFER_AUTO struct buffer twice = {0};
    fill(TYPE_LIST, TREE_SIZES_TINY, 200);
    fake_open(&fake, TYPE_LIST, &c);
    assert_true(nodes_read_root(&c.nodes, TREE_FIRST, &root));
    buffer_append(&twice, (uint8_t[]){TREE_FIRST, root.level}, NODES_HEADER_BYTES);
    buffer_append_slice(&twice, root.entries);
    buffer_append_slice(&twice, root.entries);
    fake_put(&fake.rows, NULL, nodes_key(key, c.nodes.head.object, root.number),
             buffer_slice(&twice));
    fake.puts = 0;
    c.nodes.head.roots[TREE_FIRST].count *= 2;
    c.nodes.head.roots[TREE_FIRST].bytes *= 2;
    collection_open(&copy, &fake.rows, NULL, TYPE_LIST, NULL);
    collection_copy(&copy, &c);
    collection_close(&c);
    assert_int_equal(fake_commit(&fake, &copy), ST_CORRUPT);
}

static void test_a_missing_node_is_named(void **state)
{
    uint8_t key[NODES_KEY_BYTES];
    struct head head;
    fill(TYPE_LIST, TREE_SIZES_TINY, 200);
    assert_int_equal(head_decode(buffer_slice(&fake.head), &head), 0);
    fake_remove(&fake.rows, NULL, nodes_key(key, head.object, 2));
    fake_open(&fake, TYPE_LIST, &c);
    type_list_remove(&c, text(199), 1, false);
    assert_int_equal(fake_commit(&fake, &c), ST_CORRUPT);
    assert_int_equal(fake.rows.failed_node, 2);
    assert_ptr_equal(fake.rows.failed_owner, &fake);
    assert_string_equal(verify(TYPE_LIST), "a node is missing or malformed");
}

/* A sorted set stores all leaf data twice, so verification detects any change to a leaf. */
static void test_verify_finds_each_changed_byte_of_a_leaf(void **state)
{
    struct fake_row *row;
    struct slice key;
    fill(TYPE_ZSET, TREE_SIZES_TINY, 30);
    for (size_t at = 0; (row = fake_next(&fake, &at, &key)) != NULL;) {
        for (size_t i = 0; row->value.data[1] == 0 && i < row->value.len; i++) {
            row->value.data[i] ^= 1;
            assert_non_null(verify(TYPE_ZSET));
            row->value.data[i] ^= 1;
        }
    }
    assert_null(verify(TYPE_ZSET));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_one_fetch_for_each_level, end),
        cmocka_unit_test_teardown(test_a_cold_list_is_not_loaded_whole, end),
        cmocka_unit_test_teardown(test_a_large_range_of_a_cold_sorted_set, end),
        cmocka_unit_test_teardown(test_removing_most_of_a_sorted_set_reads_only_the_rest, end),
        cmocka_unit_test_teardown(test_long_members_that_stay_are_not_rewritten, end),
        cmocka_unit_test_teardown(test_pushes_fill_leaves, end),
        cmocka_unit_test_teardown(test_sparse_nodes_merge, end),
        cmocka_unit_test(test_large_sets_get_small_leaves),
        cmocka_unit_test_teardown(test_an_inline_change_is_a_short_splice, end),
        cmocka_unit_test_teardown(test_long_elements, end),
        cmocka_unit_test_teardown(test_check_stops_a_run, end),
        cmocka_unit_test_teardown(test_check_stops_an_endless_sample, end),
        cmocka_unit_test_teardown(test_samples_are_even, end),
        cmocka_unit_test_teardown(test_a_scan_survives_changes, end),
        cmocka_unit_test_teardown(test_a_scan_takes_equal_hashes_together, end),
        cmocka_unit_test_teardown(test_a_copy_has_its_own_nodes, end),
        cmocka_unit_test_teardown(test_a_node_with_two_parents_is_not_copied, end),
        cmocka_unit_test_teardown(test_a_missing_node_is_named, end),
        cmocka_unit_test_teardown(test_verify_finds_each_changed_byte_of_a_leaf, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
