/* Records of siblings and their contexts: examples for each rule of siblings.h. The workload
 * `siblings` of the simulator tries the rules together. */
#include "replica/siblings.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/check.h"
#include "base/hlc.h"
#include "base/mem.h"
#include "base/status.h"

#define KEYSPACE 7
#define KEY      slice_str("cart")
#define A        (UINT64_C(2) << DOTS_ACTOR_RANDOM_BITS | 0x9c41d07a3e)
#define B        (UINT64_C(3) << DOTS_ACTOR_RANDOM_BITS | 0x05be77c1d2)
#define C        (UINT64_C(4) << DOTS_ACTOR_RANDOM_BITS | 2)

/* A replica with one row. */
struct node {
    uint64_t actor, count;
    struct dots seen;
    struct buffer bytes, scratch, context;
    struct record row;
    bool present;
    struct version_edit edit; /* the replica's last write */
};

#define NODE_AUTO __attribute__((cleanup(node_free)))

static void node_free(struct node *n)
{
    dots_free(&n->seen);
    buffer_free(&n->bytes);
    buffer_free(&n->scratch);
    buffer_free(&n->context);
}

static void put(struct node *n, const struct record *r)
{
    struct buffer bytes = {0};
    assert_int_equal(version_check(r), 0);
    record_encode(&bytes, r);
    buffer_free(&n->bytes);
    n->bytes = bytes;
    assert_int_equal(record_decode(buffer_slice(&bytes), &n->row), 0);
    n->present = true;
    version_add(&n->row, &n->seen);
}

/* The returned context is valid until the next call for this node. */
static struct siblings_context context_of(struct node *n)
{
    struct siblings_context context;
    buffer_clear(&n->context);
    siblings_context_format(&n->context, KEYSPACE, KEY, &n->row);
    assert_int_equal(siblings_context_parse(buffer_slice(&n->context), KEYSPACE, KEY, &context), 0);
    return context;
}

static const struct siblings_context blind;

static void begin(struct node *n, uint64_t now_ms)
{
    struct version_base write = {hlc_stamp(now_ms, 0), n->actor, n->count + 1};
    version_edit_begin(&n->edit, n->present ? &n->row : NULL, write, now_ms, &n->scratch);
    n->edit.seen = &n->seen;
}

static void end(struct node *n)
{
    if (!n->edit.changed)
        return;
    n->count++;
    put(n, &n->edit.record);
}

static int write_value(struct node *n, uint64_t now_ms, struct siblings_context context,
                       const struct sibling *value)
{
    begin(n, now_ms);
    int st = siblings_edit(&n->edit, &context, value);
    assert_int_equal(n->edit.changed, st == 0);
    end(n);
    return st;
}

/* A NULL `value` deletes. */
static void set(struct node *n, uint64_t now_ms, struct siblings_context context, const char *value,
                uint64_t expire_ms)
{
    struct sibling sibling = {slice_str(value != NULL ? value : ""), expire_ms};
    assert_int_equal(write_value(n, now_ms, context, value != NULL ? &sibling : NULL), 0);
}

static enum version_merged take(struct node *n, const struct node *from, uint64_t floor_ms)
{
    struct record merged;
    enum version_merged how = version_merge(n->present ? &n->row : NULL, &from->row,
                                            hlc_stamp(floor_ms, 0), &n->scratch, &merged);
    if (how == VERSION_OTHER || how == VERSION_MIXED)
        put(n, &merged);
    return how;
}

/* `wanted` lists the values, each as "value " or "value@expiry ". */
static void expect(const struct record *r, uint64_t now_ms, const char *wanted)
{
    BUFFER_AUTO struct buffer live = {0}, text = {0};
    int count = siblings_live(r->value, now_ms, &live);
    assert_int_equal(count > 0, record_live(r, now_ms));
    for (int i = 0; i < count; i++) {
        const struct sibling *s = (const struct sibling *)(void *)live.data + i;
        buffer_append_slice(&text, s->value);
        if (s->expire_ms != 0)
            buffer_printf(&text, "@%u", (unsigned)s->expire_ms);
        buffer_append_u8(&text, ' ');
    }
    buffer_append_u8(&text, 0);
    assert_string_equal((const char *)text.data, wanted);
}

static void test_concurrent_writes_stay(void **state)
{
    NODE_AUTO struct node a = {.actor = A}, b = {.actor = B}, c = {.actor = C};
    set(&a, 1, blind, "old", 0);
    assert_int_equal(take(&b, &a, 0), VERSION_OTHER);
    assert_int_equal(take(&c, &a, 0), VERSION_OTHER);
    set(&a, 2, context_of(&a), "milk", 0);
    set(&b, 3, context_of(&b), "eggs", 0);
    assert_int_equal(take(&c, &b, 0), VERSION_OTHER);
    assert_int_equal(take(&b, &a, 0), VERSION_MIXED);
    assert_int_equal(take(&a, &c, 0), VERSION_MIXED);
    assert_true(slice_equal(buffer_slice(&a.bytes), buffer_slice(&b.bytes)));
    assert_int_equal(take(&a, &b, 0), VERSION_FIRST);
    expect(&a.row, 4, "eggs milk ");

    set(&a, 4, context_of(&a), "both", 0);
    assert_int_equal(take(&a, &c, 0), VERSION_FIRST); /* a late copy */
    assert_int_equal(take(&b, &a, 0), VERSION_OTHER);
    expect(&b.row, 4, "both ");
}

/* With a plain version vector the second client's write would replace the first one's. */
static void test_stale_context_at_one_replica(void **state)
{
    NODE_AUTO struct node a = {.actor = A};
    set(&a, 1, blind, "old", 0);
    struct siblings_context read = context_of(&a);
    set(&a, 2, read, "milk", 0);
    set(&a, 3, read, "eggs", 0);
    expect(&a.row, 4, "eggs milk ");
    set(&a, 4, read, NULL, 0);
    expect(&a.row, 4, "eggs milk ");
    set(&a, 5, context_of(&a), NULL, 0);
    assert_true(a.row.flags & RECORD_TOMBSTONE);
}

static void test_writes_share_a_dot(void **state)
{
    NODE_AUTO struct node a = {.actor = A};
    const struct siblings_context guessed = {slice_str("2-9c41d07a3e:1")};
    begin(&a, 1);
    assert_int_equal(siblings_edit(&a.edit, &blind, &(struct sibling){slice_str("x"), 0}), 0);
    assert_int_equal(siblings_edit(&a.edit, &guessed, NULL), ST_NOTFOUND);
    assert_int_equal(siblings_edit(&a.edit, &blind, &(struct sibling){slice_str("y"), 9}), 0);
    assert_int_equal(a.scratch.len, a.edit.record.versions.len + a.edit.record.value.len);
    end(&a);
    expect(&a.row, 1, "x y@9 ");
    set(&a, 2, context_of(&a), "z", 0);
    expect(&a.row, 2, "z ");
}

static void test_context_of_unknown_writes(void **state)
{
    NODE_AUTO struct node a = {.actor = A}, b = {.actor = B};
    set(&a, 1, blind, "x", 0);
    assert_int_equal(write_value(&b, 2, context_of(&a), NULL), ST_NOTFOUND);
    assert_false(shown_within(&b.edit.lacks, &b.seen));
    assert_true(shown_within(&b.edit.lacks, &a.seen));

    /* b has seen the dot and since purged it, so the context's dot is not added to the record. */
    dots_add(&b.seen, (struct dot){A, 1});
    set(&b, 2, context_of(&a), "y", 0);
    assert_true(slice_equal(context_of(&b).vector, slice_str("3-05be77c1d2:1")));
}

static void test_expiry(void **state)
{
    NODE_AUTO struct node a = {.actor = A};
    set(&a, 1, blind, "x", 20);
    set(&a, 2, blind, "y", 10);
    set(&a, 3, blind, "x", 15);
    set(&a, 4, blind, "over", 4);
    assert_int_equal(record_expiry(&a.row), 20);
    expect(&a.row, 0, "x@20 y@10 ");
    expect(&a.row, 10, "x@20 ");
    expect(&a.row, 20, "");

    struct record r = a.row;
    assert_false(version_settle(&r, hlc_stamp(20, 0), &a.scratch));
    assert_true(version_settle(&r, hlc_stamp(10, 0), &a.scratch));
    expect(&r, 0, "x@20 ");
    set(&a, 5, blind, "x", 0);
    expect(&a.row, 0, "x y@10 ");
    assert_int_equal(record_expiry(&a.row), 0);
}

static void test_floor(void **state)
{
    NODE_AUTO struct node a = {.actor = A}, b = {.actor = B};
    set(&b, 1, blind, "old", 0);
    take(&a, &b, 0);
    set(&a, 5, context_of(&a), "new", 0);
    /* b's part has the stamp of the write that emptied it. */
    assert_int_equal(take(&a, &b, 4), VERSION_FIRST);
    struct record r = a.row;
    assert_true(version_settle(&r, hlc_stamp(5, 0), &a.scratch));
    put(&a, &r);
    assert_true(slice_equal(context_of(&a).vector, slice_str("2-9c41d07a3e:1")));
    expect(&a.row, 5, "new ");

    set(&a, 6, context_of(&a), NULL, 0);
    r = a.row;
    assert_true(version_settle(&r, hlc_stamp(5, 0), &a.scratch));
    assert_false(version_settle(&r, hlc_stamp(6, 0), &a.scratch));
}

static void test_limit_of_values(void **state)
{
    NODE_AUTO struct node a = {.actor = A}, b = {.actor = B};
    const struct sibling x = {slice_str("x"), 0};
    for (unsigned i = 1; i <= SIBLINGS_VALUES_MAX; i++) {
        set(&a, i, blind, "a", 0);
        set(&b, i, blind, "b", 0);
    }
    assert_int_equal(write_value(&a, 100, blind, &x), ST_LIMIT);
    assert_int_equal(take(&a, &b, 0), VERSION_MIXED);
    expect(&a.row, 100, "a b ");
    assert_int_equal(write_value(&a, 100, context_of(&b), &x), ST_LIMIT);
    assert_int_equal(write_value(&a, 100, blind, NULL), 0);
    assert_int_equal(write_value(&a, 101, context_of(&a), &x), 0);
    expect(&a.row, 101, "x ");
}

static void test_limit_of_bytes(void **state)
{
    NODE_AUTO struct node a = {.actor = A};
    uint8_t *bytes = mem_zalloc(SIBLINGS_BYTES_MAX + 1);
    const struct sibling most = {slice_make(bytes, SIBLINGS_BYTES_MAX), 0};
    const struct sibling more = {slice_make(bytes, SIBLINGS_BYTES_MAX + 1), 0};
    assert_int_equal(write_value(&a, 1, blind, &more), ST_LIMIT);
    assert_int_equal(write_value(&a, 1, blind, &most), 0);
    assert_int_equal(write_value(&a, 2, blind, &(struct sibling){slice_str("x"), 0}), ST_LIMIT);
    assert_int_equal(write_value(&a, 2, context_of(&a), &most), 0);
    free(bytes);
}

/* Doubles the number of parts by merging, up to the limit. */
static void fill(struct node *n, uint64_t first_actor, unsigned parts)
{
    if (parts == 1) {
        n->actor = first_actor;
        set(n, 1, blind, "x", 0);
        return;
    }
    NODE_AUTO struct node other = {0};
    fill(n, first_actor, parts / 2);
    fill(&other, first_actor + parts / 2, parts / 2);
    assert_int_equal(take(n, &other, 0), VERSION_MIXED);
}

static void test_merge_too_large(void **state)
{
    NODE_AUTO struct node a = {0}, b = {.actor = B};
    fill(&a, A, VERSION_MERGED_MAX);
    set(&b, 1, blind, "y", 0);
    assert_int_equal(take(&a, &b, 0), VERSION_TOO_LARGE);
    set(&a, 2, context_of(&a), "z", 0);
    assert_int_equal(take(&a, &b, 2), VERSION_MIXED);
    expect(&a.row, 2, "y z ");
}

/* The stored format must not change. */
static void test_bytes(void **state)
{
    static const uint8_t versions[] = {
        2, 1, 0x3e, 0x7a, 0xd0, 0x41, 0x9c, 2, 0, 0, 1, /* the dot of A */
        0, 0, 2,    0,    0,    0,    0,    0, 1, 0,    /* A: stamp, gone, no values */
        0, 0, 2,    0,    0,    0,    0,    0, 0, 1, 1, /* B: stamp, gone, one value */
    };
    NODE_AUTO struct node a = {.actor = A}, b = {.actor = B};
    set(&a, 1, blind, "x", 0);
    take(&b, &a, 0);
    set(&b, 2, context_of(&b), "yz", 9);
    assert_true(slice_equal(b.row.versions, slice_make(versions, sizeof(versions))));
    assert_true(slice_equal(b.row.value, slice_str("\x09\x02yz")));
    assert_int_equal(b.row.actor, B);

    const struct record sound = b.row;
    struct record bad[] = {sound, sound, sound, sound, sound, sound, sound, sound};
    bad[0].versions.len--;
    bad[1].value.len--;
    bad[2].stamp++;
    bad[3].expire_ms++;
    bad[4].actor = A;
    bad[5].actor = 1;
    bad[6].flags &= (uint8_t)~RECORD_EXPIRES;
    bad[7].value = slice_str("\x09\x02yz\x09\x01z");
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++)
        assert_int_equal(version_check(&bad[i]), ST_PROTOCOL);
    assert_int_equal(siblings_live(bad[1].value, 0, &a.scratch), ST_CORRUPT);
}

static void test_other_kinds(void **state)
{
    NODE_AUTO struct node a = {.actor = A}, b = {.actor = B};
    int64_t total;
    set(&a, 1, blind, "1", 0);
    begin(&b, 2);
    version_edit_set(&b.edit, slice_str("plain"), 0);
    end(&b);
    assert_int_equal(take(&a, &b, 0), VERSION_FIRST);
    assert_int_equal(take(&b, &a, 0), VERSION_OTHER);
    begin(&b, 3);
    assert_int_equal(version_edit_add(&b.edit, 1, &total), ST_INVALID);
    assert_int_equal(version_edit_expire(&b.edit, 9), ST_NOTFOUND);
}

static int parse(const char *text)
{
    struct siblings_context context;
    return siblings_context_parse(slice_str(text), KEYSPACE, KEY, &context);
}

static void test_context_text(void **state)
{
    NODE_AUTO struct node a = {.actor = A, .count = 16}, b = {.actor = B, .count = 3};
    struct siblings_context context;
    set(&a, 2, blind, "x", 0);
    set(&b, 1, blind, "y", 0);
    take(&a, &b, 0);
    context_of(&a);
    struct slice text = buffer_slice(&a.context);
    assert_true(slice_equal(text, slice_str("82fe9aff/2-9c41d07a3e:17,3-05be77c1d2:4")));
    assert_int_equal(siblings_context_parse(text, KEYSPACE + 1, KEY, &context), ST_CORRUPT);
    assert_int_equal(siblings_context_parse(text, KEYSPACE, slice_str("car"), &context),
                     ST_CORRUPT);
    for (size_t i = 0; i < text.len; i++) {
        a.context.data[i] ^= 1;
        assert_int_not_equal(siblings_context_parse(text, KEYSPACE, KEY, &context), 0);
        a.context.data[i] ^= 1;
        if (i > 0)
            assert_int_not_equal(
                siblings_context_parse(slice_make(text.data, i), KEYSPACE, KEY, &context), 0);
    }
}

static void test_context_garbled(void **state)
{
    static const char *const garbled[] = {
        "x",
        "/",
        "00000000",
        "00000000/",
        "0000000/2-9c41d07a3e:17",
        "00000000/2-9c41d07a3e",
        "00000000/2-9c41d07a3e:",
        "00000000/2-9c41d07a3e:0",
        "00000000/2-9c41d07a3e:-1",
        "00000000/2-9c41d07a3e:017",
        "00000000/2-9c41d07a3e:17,",
        "00000000/2-9C41D07A3E:17",
        "00000000/2-9c41d07a3:17",
        "00000000/2-9c41d07a3e:4611686018427387905",
        "00000000/16777216-9c41d07a3e:17",
        "00000000/2-9c41d07a3e:17,2-9c41d07a3e:18",
        "00000000/3-05be77c1d2:4,2-9c41d07a3e:17",
    };
    struct siblings_context context;
    assert_int_equal(parse(""), 0);
    assert_int_equal(parse("00000000/2-9c41d07a3e:17"), ST_CORRUPT);
    for (size_t i = 0; i < ARRAY_SIZE(garbled); i++)
        assert_int_equal(parse(garbled[i]), ST_INVALID);
    uint8_t *huge = mem_zalloc(1 << 20);
    assert_int_equal(siblings_context_parse(slice_make(huge, 1 << 20), KEYSPACE, KEY, &context),
                     ST_LIMIT);
    free(huge);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_concurrent_writes_stay),
        cmocka_unit_test(test_stale_context_at_one_replica),
        cmocka_unit_test(test_writes_share_a_dot),
        cmocka_unit_test(test_context_of_unknown_writes),
        cmocka_unit_test(test_expiry),
        cmocka_unit_test(test_floor),
        cmocka_unit_test(test_limit_of_values),
        cmocka_unit_test(test_limit_of_bytes),
        cmocka_unit_test(test_merge_too_large),
        cmocka_unit_test(test_bytes),
        cmocka_unit_test(test_other_kinds),
        cmocka_unit_test(test_context_text),
        cmocka_unit_test(test_context_garbled),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
