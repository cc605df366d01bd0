/* Streams. Random changes are checked against a model, on tiny nodes that go cold between commands.
 * Other cases count the rows that commands read and write in a large stream. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "types/fake_rows.h"
#include "types/type_stream_groups.h"
#include "types/verify.h"

#define IDS        150 /* model id n is the stream id with ms n / 3 and sequence n % 3 */
#define NAMES      3
#define STEPS      700
#define SEEDS      4
#define ROUNDS_MAX 40
#define LARGE      20000

struct model_group {
    bool exists;
    unsigned last;
    uint64_t seen_ms[NAMES]; /* 0: there is no such consumer */
    struct {
        uint64_t deliveries; /* 0: it is not pending */
        unsigned owner;
    } pending[IDS];
};

struct model {
    unsigned last, max_deleted;
    uint64_t added;
    uint8_t value_len[IDS]; /* 0: there is no such entry */
    struct model_group groups[NAMES];
};

static struct fake fake;
static struct collection c;
static uint64_t seed, step;
static const char filler[UINT8_MAX];
static const struct slice names[NAMES] = {/* ascending; a prefix of 0xff has no simple successor */
                                          {(const uint8_t *)"", 0},
                                          {(const uint8_t *)"\xff", 1},
                                          {(const uint8_t *)"\xff\xff", 2}};

/* The results of a run that has failed mean nothing. */
#define EXPECT(condition)                                               \
    do {                                                                \
        if (!(condition) && fake.rows.status == 0)                      \
            fail_msg("seed %lu, step %lu: %s", seed, step, #condition); \
    } while (0)

static struct stream_id id_of(unsigned n)
{
    return (struct stream_id){n / 3, n % 3};
}

static void append(unsigned n, size_t value_len)
{
    type_stream_append(&c, id_of(n),
                       (struct slice[]){slice_str("f"), slice_make(filler, value_len)}, 2);
}

/* --- against the model --- */

static void trim(struct model *m, uint64_t count, bool whole_leaves)
{
    uint64_t all = collection_count(&c), removed = type_stream_trim(&c, count, whole_leaves);
    uint64_t wanted = count < all ? count : all;
    EXPECT(removed == wanted || (whole_leaves && removed < wanted && wanted - removed < 3));
    for (unsigned n = 0; n < IDS && removed > 0; m->value_len[n++] = 0)
        removed -= m->value_len[n] > 0;
}

static void change_entries(struct model *m, struct prng *prng)
{
    unsigned kind = prng_below(prng, 20), n = prng_below(prng, m->last + 2);
    if (kind == 0) {
        trim(m, prng_below(prng, step % 8 == 0 ? IDS : 8), n % 2);
    } else if (kind < 5 && n < IDS) {
        EXPECT(type_stream_delete(&c, id_of(n)) == (m->value_len[n] > 0));
        if (m->value_len[n] > 0 && n > m->max_deleted)
            m->max_deleted = n;
        m->value_len[n] = 0;
    } else if (m->last + 1 < IDS) {
        m->value_len[++m->last] = kind == 5 ? 200 : 1 + n % 8;
        m->added++;
        append(m->last, m->value_len[m->last]);
    }
}

static void remove_consumer(struct model_group *g, struct slice group, unsigned who)
{
    uint64_t owned = 0;
    for (unsigned n = 0; n < IDS; n++) {
        if (g->pending[n].owner == who && g->pending[n].deliveries > 0) {
            g->pending[n].deliveries = 0;
            owned++;
        }
    }
    g->seen_ms[who] = 0;
    EXPECT(stream_consumer_remove(&c, group, names[who]) == owned);
}

static void change_group(struct model *m, struct prng *prng)
{
    unsigned kind = prng_below(prng, 60), which = prng_below(prng, NAMES);
    unsigned who = prng_below(prng, NAMES), n = prng_below(prng, IDS / 4);
    struct model_group *g = &m->groups[which];
    struct slice group = names[which];
    if (kind == 0) {
        EXPECT(stream_group_remove(&c, group) == g->exists);
        *g = (struct model_group){0};
    } else if (kind < 4 || !g->exists) {
        EXPECT(stream_group_put(&c, (struct stream_group){group, id_of(n), n}) == !g->exists);
        g->exists = true;
        g->last = n;
    } else if (kind < 7) {
        remove_consumer(g, group, who);
    } else if (kind < 10 || g->seen_ms[who] == 0) {
        EXPECT(stream_consumer_put(&c, group, (struct stream_consumer){names[who], step}) ==
               (g->seen_ms[who] == 0));
        g->seen_ms[who] = step;
    } else if (kind < 22) {
        EXPECT(stream_pending_remove(&c, group, id_of(n)) == (g->pending[n].deliveries > 0));
        g->pending[n].deliveries = 0;
    } else {
        struct stream_pending pending = {id_of(n), names[who], n, ++g->pending[n].deliveries};
        EXPECT(stream_pending_put(&c, group, pending) == (pending.deliveries == 1));
        g->pending[n].owner = who;
    }
}

static void compare_entries(const struct model *m, unsigned start, unsigned end)
{
    struct stream_counters counters = type_stream_counters(&c);
    struct stream_span span = type_stream_span(&c, (struct stream_range){id_of(start), id_of(end)});
    struct collection_walk walk;
    struct stream_entry entry = {0};
    struct slice word;
    EXPECT(counters.added == m->added && stream_id_equal(counters.last, id_of(m->last)));
    EXPECT(stream_id_equal(counters.max_deleted, id_of(m->max_deleted)));
    collection_walk(&c, span.first, span.count, false, &walk);
    for (unsigned n = start; n <= end; n++) {
        if (m->value_len[n] == 0)
            continue;
        EXPECT(type_stream_next(&walk, &entry) && stream_id_equal(entry.id, id_of(n)));
        EXPECT(stream_entry_take(&entry, &word) && slice_equal(word, slice_str("f")));
        EXPECT(stream_entry_take(&entry, &word) && word.len == m->value_len[n]);
    }
    EXPECT(!type_stream_next(&walk, &entry));
}

/* `who` indexes a consumer; the value NAMES selects all consumers. */
static void compare_pending(const struct model *m, unsigned which, unsigned who, unsigned start,
                            unsigned end)
{
    const struct model_group *g = &m->groups[which];
    struct stream_pending_query query =
        stream_pending_all(names[which], who < NAMES ? &names[who] : NULL);
    struct stream_pending pending;
    struct stream_walk walk;
    query.range = (struct stream_range){id_of(start), id_of(end)};
    query.reverse = step % 2;
    uint64_t left = stream_pending_walk(&c, query, &walk);
    for (unsigned i = start; i <= end; i++) {
        unsigned n = query.reverse ? start + end - i : i;
        if (g->pending[n].deliveries == 0 || (who < NAMES && g->pending[n].owner != who))
            continue;
        EXPECT(stream_pending_next(&walk, &pending) && stream_id_equal(pending.id, id_of(n)) &&
               pending.deliveries == g->pending[n].deliveries && pending.delivered_ms == n &&
               slice_equal(pending.consumer, names[g->pending[n].owner]));
        left--;
    }
    EXPECT(left == 0 && !stream_pending_next(&walk, &pending));
}

static void compare_groups(const struct model *m)
{
    struct stream_walk groups, consumers;
    struct stream_group group;
    struct stream_consumer consumer;
    stream_group_walk(&c, &groups);
    for (unsigned which = 0; which < NAMES; which++) {
        const struct model_group *g = &m->groups[which];
        EXPECT(!g->exists ||
               (stream_group_next(&groups, &group) && slice_equal(group.name, names[which]) &&
                stream_id_equal(group.last, id_of(g->last)) && group.read == g->last));
        stream_consumer_walk(&c, names[which], &consumers);
        for (unsigned who = 0; who < NAMES; who++)
            EXPECT(g->seen_ms[who] == 0 ||
                   (stream_consumer_next(&consumers, &consumer) &&
                    slice_equal(consumer.name, names[who]) && consumer.seen_ms == g->seen_ms[who]));
        EXPECT(!stream_consumer_next(&consumers, &consumer));
        compare_pending(m, which, NAMES, 0, IDS - 1);
    }
    EXPECT(!stream_group_next(&groups, &group));
}

static void verify(const struct model *m)
{
    fake_chill(&fake, NULL, 0);
    assert_int_equal(fake_open(&fake, TYPE_STREAM, &c), 0);
    compare_entries(m, 0, IDS - 1);
    compare_groups(m);
    const struct head head = c.nodes.head;
    assert_int_equal(fake_commit(&fake, &c), 0);
    fake_sweep(&fake, head.is_inline ? NULL : head.object);
    fake_open(&fake, TYPE_STREAM, &c);
    const char *fault = verify_collection(&c, map_count(fake.nodes));
    if (fault != NULL)
        fail_msg("seed %lu, step %lu: %s", seed, step, fault);
    collection_close(&c);
}

/* One command, run again until it meets no cold node. */
static void command(struct model *m, struct prng *prng)
{
    for (unsigned round = 0; round < ROUNDS_MAX; round++) {
        struct model next = *m;
        struct prng draws = *prng;
        unsigned start = prng_below(&draws, IDS / 4), end = prng_below(&draws, IDS);
        fake_open(&fake, TYPE_STREAM, &c);
        for (unsigned i = 0; i <= step % 3; i++)
            (prng_below(&draws, 8) == 0 || step < 8 * seed ? change_entries : change_group)(&next,
                                                                                            &draws);
        compare_entries(&next, start, end);
        compare_pending(&next, start % NAMES, end % (NAMES + 1), start, end);
        int st = fake_commit(&fake, &c);
        if (st == 0) {
            *m = next;
            *prng = draws;
            return;
        }
        assert_int_equal(st, ST_COLD);
        assert_int_equal(fake.puts + fake.removes, 0);
        assert_true(fake_fetch(&fake) > 0);
    }
    fail_msg("seed %lu, step %lu: too many rounds", seed, step);
}

static void replace_by_copy(void)
{
    struct collection copy;
    fake_open(&fake, TYPE_STREAM, &c);
    collection_open(&copy, &fake.rows, &fake, TYPE_STREAM, NULL);
    collection_copy(&copy, &c);
    collection_close(&c);
    assert_int_equal(fake_commit(&fake, &copy), 0);
}

static void test_model(void **state)
{
    for (seed = 0; seed < SEEDS; seed++) {
        struct model model = {0};
        struct prng prng = prng_make(seed);
        fake = fake_make(TREE_SIZES_TINY, seed);
        for (step = 1; step <= STEPS; step++) {
            fake_chill(&fake, &prng, step % 4 == 0 ? 30 : 0);
            command(&model, &prng);
            if (step % 100 == 0) {
                fake_chill(&fake, NULL, 0);
                replace_by_copy();
            }
            verify(&model);
        }
        fake_free(&fake);
    }
}

/* --- costs --- */

static void begin_large(bool pending)
{
    fake = fake_make(TREE_SIZES_DEFAULT, 1);
    fake_open(&fake, TYPE_STREAM, &c);
    stream_group_put(&c, (struct stream_group){.name = names[1]});
    stream_consumer_put(&c, names[1], (struct stream_consumer){names[2], 1});
    for (unsigned n = 1; n <= LARGE; n++) {
        append(n, 60);
        if (pending)
            stream_pending_put(&c, names[1], (struct stream_pending){id_of(n), names[2], 1, 1});
    }
    assert_int_equal(fake_commit(&fake, &c), 0);
}

static void test_capped_append_writes_one_path(void **state)
{
    const unsigned appends = 1000, levels = 3, leaf_entries = 2048 / 60;
    uint64_t rows = 0;
    begin_large(false);
    for (unsigned n = LARGE + 1; n <= LARGE + appends; n++) {
        fake_open(&fake, TYPE_STREAM, &c);
        append(n, 60);
        type_stream_trim(&c, collection_count(&c) - LARGE, true);
        assert_in_range(collection_count(&c), LARGE, LARGE + leaf_entries);
        assert_int_equal(fake_commit(&fake, &c), 0);
        rows += fake.puts + fake.removes;
    }
    assert_in_range(rows, appends, appends * levels + appends / 8);
    fake_free(&fake);
}

static void test_large_reads_few_nodes(void **state)
{
    struct stream_pending_query query = stream_pending_all(names[1], NULL);
    struct stream_pending pending;
    struct stream_walk walk;
    begin_large(true);

    fake_open(&fake, TYPE_STREAM, &c);
    struct stream_id last = type_stream_counters(&c).last;
    assert_true(stream_id_equal(last, id_of(LARGE)));
    assert_int_equal(type_stream_span(&c, stream_range_after(last)).count, 0);
    assert_int_equal(fake.gets, 0);
    assert_int_equal(stream_pending_count(&c, names[1], &names[2]), LARGE);
    assert_in_range(fake.gets, 1, 8);

    query.search = true; /* at a cold node, a search fetches only a few leaves */
    stream_pending_walk(&c, query, &walk);
    fake_chill(&fake, &fake.prng, 50);
    while (stream_pending_next(&walk, &pending))
        continue;
    assert_int_equal(fake_commit(&fake, &c), ST_COLD);
    assert_in_range(fake_fetch(&fake), 1, 30);

    fake_chill(&fake, NULL, 0);
    fake_open(&fake, TYPE_STREAM, &c);
    assert_int_equal(stream_consumer_remove(&c, names[1], names[2]), LARGE);
    assert_in_range(fake.gets, 1, 100);
    assert_int_equal(fake_commit(&fake, &c), 0);
    fake_free(&fake);
}

/* XACK and XREADGROUP build a key with the same names for each of their ids. */
static void test_long_names_count_as_work(void **state)
{
    static uint8_t zeros[ELEMENT_BYTES_MAX + 1];
    const struct slice name = slice_make(zeros, 1 << 20);
    fake = fake_make(TREE_SIZES_DEFAULT, 1);
    fake.checks_max = 2;
    fake_open(&fake, TYPE_STREAM, &c);
    for (unsigned n = 1; n <= 3; n++)
        stream_pending_remove(&c, name, id_of(n));
    assert_int_equal(fake.rows.status, ST_LIMIT);
    buffer_clear(&c.key);
    stream_group_remove(&c, name);
    stream_pending_put(&c, name, (struct stream_pending){id_of(1), name, 1, 1});
    assert_int_equal(c.key.len, 0); /* a run that has stopped copies no name */
    collection_close(&c);

    fake_open(&fake, TYPE_STREAM, &c);
    stream_pending_put(&c, names[1],
                       (struct stream_pending){id_of(1), slice_make(zeros, sizeof(zeros)), 1, 1});
    assert_int_equal(fake_commit(&fake, &c), ST_RANGE);
    fake_free(&fake);
}

static void test_verify_finds_broken_groups(void **state)
{
    fake = fake_make(TREE_SIZES_DEFAULT, 1);
    fake_open(&fake, TYPE_STREAM, &c);
    stream_consumer_put(&c, names[1], (struct stream_consumer){names[1], 1});
    assert_string_equal(verify_collection(&c, 0),
                        "a consumer or pending entry belongs to no group");
    stream_group_put(&c, (struct stream_group){.name = names[1]});
    append(5, 1);
    assert_null(verify_collection(&c, 0));
    stream_pending_put(&c, names[1], (struct stream_pending){id_of(5), names[2], 1, 1});
    assert_string_equal(verify_collection(&c, 0), "a pending entry has no owner");
    type_stream_set_counters(&c, (struct stream_counters){.last = id_of(4)});
    assert_string_equal(verify_collection(&c, 0), "an entry is above the stream's last id");
    collection_close(&c);
    fake_free(&fake);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_model),
        cmocka_unit_test(test_capped_append_writes_one_path),
        cmocka_unit_test(test_large_reads_few_nodes),
        cmocka_unit_test(test_long_names_count_as_work),
        cmocka_unit_test(test_verify_finds_broken_groups),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
