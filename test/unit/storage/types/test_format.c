/* The on-disk format, which must never change. Expected bytes come from the layouts in the
 * headers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <math.h>

#include "types/fake_rows.h"
#include "types/type_hash.h"
#include "types/type_list.h"
#include "types/type_set.h"
#include "types/type_zset.h"

#define S(text) slice_make(text, sizeof(text) - 1)

/* The object id that the fake random() below produces, and the seed. */
#define OBJECT "\x01\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0"
#define SEED   "\x03\0\0\0\0\0\0\0"
/* XXH3-64 with seed 3, upper half. */
#define HASH_A "\xa5\x98\x1f\xe8"
#define HASH_B "\xf4\x88\x52\x83"

static struct fake fake;
static struct collection c;
static uint64_t drawn;

static uint64_t count_up(struct tree_rows *rows)
{
    return ++drawn;
}

static void begin(enum head_type type, struct tree_sizes sizes)
{
    static struct tree_rows_ops ops;
    fake = fake_make(sizes, 0);
    ops = *fake.rows.ops;
    ops.random = count_up;
    fake.rows.ops = &ops;
    fake.rows.seed = 3;
    drawn = 0;
    assert_int_equal(fake_open(&fake, type, &c), 0);
}

static void assert_bytes(const struct buffer *got, struct slice want)
{
    assert_int_equal(got->len, want.len);
    assert_memory_equal(got->data, want.data, want.len);
}

static void assert_node(uint8_t number, struct slice want)
{
    uint8_t key[] = "N" OBJECT "\0\0\0\0\0\0\0";
    key[sizeof(key) - 1] = number;
    const struct fake_row *row = map_get(fake.nodes, slice_make(key, sizeof(key)));
    assert_non_null(row);
    assert_bytes(&row->value, want);
}

static void assert_saved(struct slice head, size_t nodes)
{
    assert_int_equal(fake_commit(&fake, &c), 0);
    assert_bytes(&fake.head, head);
    assert_int_equal(map_count(fake.nodes), nodes);
    assert_int_equal(fake.adopts, nodes > 0);
}

static void test_inline(void **state)
{
    begin(TYPE_HASH, TREE_SIZES_DEFAULT);
    type_hash_set(&c, S("z"), S("xy"));
    type_hash_set(&c, S("k"), S(""));
    assert_saved(S("\1\1\0\0\1\2zxy\1\0k"), 0);
    fake_free(&fake);

    begin(TYPE_SET, TREE_SIZES_DEFAULT);
    const char *members[] = {"x", "10", "-3", "09", "9"};
    for (size_t i = 0; i < ARRAY_SIZE(members); i++)
        type_set_add(&c, slice_str(members[i]));
    assert_saved(S("\2\1\0\0\2\0-3\1\0009\2\00010\1\0x\2\00009"), 0);
    fake_free(&fake);

    begin(TYPE_LIST, TREE_SIZES_DEFAULT);
    type_list_insert(&c, 0, S("xy"));
    type_list_insert(&c, 0, S(""));
    assert_saved(S("\3\1\0\0\0\0\0\2xy"), 0);
    fake_free(&fake);

    begin(TYPE_ZSET, TREE_SIZES_DEFAULT);
    type_zset_set(&c, S("p"), 1.5);
    type_zset_set(&c, S("q"), -0.0);
    type_zset_set(&c, S("r"), -INFINITY);
    assert_saved(S("\4\1\0\0"
                   "\x09\0\x00\x0f\xff\xff\xff\xff\xff\xffr"
                   "\x09\0\x80\0\0\0\0\0\0\0q"
                   "\x09\0\xbf\xf8\0\0\0\0\0\0p"),
                 0);
    fake_free(&fake);
}

static void test_trees(void **state)
{
    const struct tree_sizes never_inline = {.node_bytes = 12, .zset_node_bytes = 30};
    begin(TYPE_HASH, never_inline);
    type_hash_set(&c, S("a"), S("v"));
    assert_saved(S("\1\2\0" OBJECT SEED "\2\1\1\1\x08\0\0\0"), 1);
    assert_node(1, S("\0\0\5\1" HASH_A "av"));
    fake_free(&fake);

    begin(TYPE_SET, never_inline);
    type_set_add(&c, S("b"));
    assert_saved(S("\2\2\0" OBJECT SEED "\2\1\1\1\7\0\0\0"), 1);
    assert_node(1, S("\0\0\5\0" HASH_B "b"));
    fake_free(&fake);

    begin(TYPE_LIST, never_inline);
    type_list_insert(&c, 0, S("first"));
    type_list_insert(&c, 1, S("second"));
    assert_saved(S("\3\2\0" OBJECT SEED "\4\3\3\2\x0f\0\0\0"), 3);
    assert_node(1, S("\0\0\0\5first"));
    assert_node(2, S("\0\0\0\6second"));
    assert_node(3, S("\0\1\0\3\1\1\7\0\3\2\1\x08"));
    fake_free(&fake);

    begin(TYPE_ZSET, never_inline);
    type_zset_set(&c, S("a"), 2);
    assert_saved(S("\4\2\0" OBJECT SEED "\3\2\2\1\x0b\1\1\x0f"), 2);
    assert_node(1, S("\1\0\5\x08" HASH_A "a\xc0\0\0\0\0\0\0\0"));
    assert_node(2, S("\0\0\x09\0\xc0\0\0\0\0\0\0\0a"));
    fake_free(&fake);
}

static void insert(enum head_tree tree, struct slice key)
{
    struct tree_path path;
    assert_true(tree_seek(&c.nodes, tree, key, &path));
    tree_insert(&path, (struct leaf_entry){.key = key});
}

/* Inline or as a tree, a stream has head fields and a second tree. An empty stream is not
 * deleted. */
static void test_room_for_streams(void **state)
{
    begin(TYPE_STREAM, (struct tree_sizes){.node_bytes = 10});
    insert(TREE_FIRST, S("id"));
    insert(TREE_SECOND, S("g"));
    c.nodes.head.fields_len = 1;
    c.nodes.head.fields[0] = 'F';
    assert_saved(S("\5\1\1\3\1\0g\2\0idF"), 0);

    assert_int_equal(fake_open(&fake, TYPE_STREAM, &c), 0);
    insert(TREE_FIRST, S("j"));
    assert_saved(S("\5\1\1\3\1\0g\2\0id\1\0jF"), 0);

    assert_int_equal(fake_open(&fake, TYPE_STREAM, &c), 0);
    nodes_new_object(&c.nodes);
    insert(TREE_FIRST, S("horse"));
    insert(TREE_FIRST, S("house"));
    assert_saved(S("\5\2\1" OBJECT SEED "\4\3\3\2\x0e\0\0\0F"), 3);
    assert_node(3, S("\0\1\0\3\1\1\7\3\3hou\2\1\7"));

    assert_int_equal(fake_open(&fake, TYPE_STREAM, &c), 0);
    tree_remove_range(&c.nodes, TREE_FIRST, 0, 2);
    assert_saved(S("\5\2\1" OBJECT SEED "\4\0\0\0\0\0\0\0F"), 0);
    assert_int_equal(fake_open(&fake, TYPE_STREAM, &c), 0);
    collection_close(&c);
    fake_free(&fake);
}

static void test_heads_that_are_refused(void **state)
{
    const struct {
        struct slice head;
        int status;
    } cases[] = {
        {S(""), ST_CORRUPT},
        {S("\77\1\0\0\0\1x"), ST_VERSION},
        {S("\6\1\0\0\0\1x"), ST_INVALID},
        {S("\3\3\0\0\0\1x"), ST_VERSION},
        {S("\2\1\0\0\1\0x"), ST_INVALID},
        {S("\3\1\0\0"), ST_CORRUPT},
        {S("\3\1\0\0\0\2x"), ST_CORRUPT},
        {S("\3\1\1\0\0\1xF"), ST_CORRUPT},
        {S("\3\2\0" OBJECT SEED "\2\1\2\1\7\0\0\0"), ST_CORRUPT},
        {S("\3\2\0" OBJECT SEED "\2\1\1\4\7\0\0\0"), ST_CORRUPT},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        fake = fake_make(TREE_SIZES_DEFAULT, 0);
        assert_int_equal(collection_open(&c, &fake.rows, NULL, TYPE_LIST, &cases[i].head),
                         cases[i].status);
        type_list_insert(&c, 0, S("x"));
        assert_int_equal(fake_commit(&fake, &c), cases[i].status);
        assert_int_equal(fake.head.len, 0);
        fake_free(&fake);
    }
}

/* The head says: node 1 is the root, with two elements in six bytes. */
static int read_list(struct slice root, bool reverse)
{
    struct collection_walk walk;
    struct element element;
    uint8_t key[NODES_KEY_BYTES];
    fake = fake_make(TREE_SIZES_DEFAULT, 0);
    buffer_append_slice(&fake.head, S("\3\2\0" OBJECT SEED "\2\1\1\2\6\0\0\0"));
    fake_put(&fake.rows, NULL, nodes_key(key, (const uint8_t *)OBJECT, 1), root);
    assert_int_equal(fake_open(&fake, TYPE_LIST, &c), 0);
    collection_walk(&c, 0, 2, reverse, &walk);
    while (collection_next(&walk, &element))
        continue;
    int st = fake_commit(&fake, &c);
    fake_free(&fake);
    return st;
}

static void test_nodes_that_are_refused(void **state)
{
    const struct slice roots[] = {
        S("\0\0"),
        S("\0\0\0\4wxyz"),     /* one element */
        S("\0\0\0\1x\0\2y"),   /* cut short */
        S("\0\0\0\1x\1\0y"),   /* a key, in a list */
        S("\0\0\0\1x\0\2yz"),  /* seven bytes */
        S("\1\0\0\1x\0\1y"),   /* a node of the other tree */
        S("\0\1\0\3\1\2\6"),   /* its own child */
        S("\0\1\0\3\2\2\6"),   /* an unallocated node number */
        S("\0\xff\0\3\1\2\6"), /* the level is too high */
    };
    for (int reverse = 0; reverse < 2; reverse++) {
        assert_int_equal(read_list(S("\0\0\0\1x\0\1y"), reverse), 0);
        for (size_t i = 0; i < ARRAY_SIZE(roots); i++)
            assert_int_equal(read_list(roots[i], reverse), ST_CORRUPT);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_inline),
        cmocka_unit_test(test_trees),
        cmocka_unit_test(test_room_for_streams),
        cmocka_unit_test(test_heads_that_are_refused),
        cmocka_unit_test(test_nodes_that_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
