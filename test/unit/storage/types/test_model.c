/* Random commands on each type, checked against an array. Nodes go cold between commands, and a
 * command reruns until it meets no cold node. The whole collection is verified after each
 * command. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <math.h>
#include <stdio.h>

#include "base/number.h"
#include "types/fake_rows.h"
#include "types/sample.h"
#include "types/type_hash.h"
#include "types/type_list.h"
#include "types/type_set.h"
#include "types/type_zset.h"
#include "types/verify.h"

#define WORDS      1500
#define ITEMS_MAX  WORDS
#define ROUNDS_MAX 40

struct item {
    unsigned member, value; /* indexes into words[] */
    double score;
};

struct model { /* hashes and sets: in the order of insertion */
    uint64_t count;
    struct item items[ITEMS_MAX];
};

struct test {
    enum head_type type;
    uint64_t seed, step;
    struct fake fake;
    struct nodes_kept kept; /* in use if it has drafts */
    unsigned undone;        /* failed runs that had changed kept drafts */
    struct collection c;
    struct model model;
    struct prng prng;
    unsigned words;     /* how many words are in use */
    bool growing, flat; /* flat: all scores are equal */
};

static struct buffer words[WORDS];
static struct map *word_numbers;

/* The results of a run that has failed mean nothing. */
#define EXPECT(t, condition)                                                      \
    do {                                                                          \
        if (!(condition) && (t)->fake.rows.status == 0)                           \
            fail_msg("seed %lu, step %lu: %s", (t)->seed, (t)->step, #condition); \
    } while (0)

/* Generates words: empty, integers, short, with long common prefixes, and longer than any node. */
static int words_make(void **state)
{
    word_numbers = map_create(0);
    for (int i = 0; i < WORDS; i++) {
        if (i % 97 == 50)
            buffer_printf(&words[i], "%0*d", i % 2 == 0 ? 2500 : 150, i);
        else if (i % 3 == 1)
            buffer_printf(&words[i], "%d", i * (i % 2 == 0 ? 37 : -37));
        else if (i > 0)
            buffer_printf(&words[i], "w%0*d", i % 23, i);
        assert_null(map_put(word_numbers, buffer_slice(&words[i]), &words[i]));
    }
    return 0;
}

static struct slice word(unsigned number)
{
    return buffer_slice(&words[number]);
}

static uint64_t below(struct test *t, uint64_t bound)
{
    return prng_below(&t->prng, bound);
}

static double any_score(struct test *t)
{
    static const double odd[] = {-INFINITY, INFINITY, 0.0, -0.0, 5e-324, -5e-324, 1e308};
    if (t->flat)
        return 7;
    return below(t, 8) == 0 ? odd[below(t, ARRAY_SIZE(odd))] : (double)below(t, 200) / 4 - 25;
}

/* --- the model --- */

static uint64_t model_find(const struct model *m, unsigned member)
{
    uint64_t i = 0;
    while (i < m->count && m->items[i].member != member)
        i++;
    return i;
}

static uint64_t model_find_element(const struct model *m, const struct element *element)
{
    const struct buffer *found = map_get(word_numbers, element->member);
    return found != NULL ? model_find(m, (unsigned)(found - words)) : m->count;
}

static void model_insert(struct model *m, uint64_t at, struct item item)
{
    memmove(m->items + at + 1, m->items + at, (m->count++ - at) * sizeof(item));
    m->items[at] = item;
}

static void model_remove(struct model *m, uint64_t at, uint64_t count)
{
    if (at >= m->count)
        return;
    count = count < m->count - at ? count : m->count - at;
    m->count -= count;
    memmove(m->items + at, m->items + at + count, (m->count - at) * sizeof(*m->items));
}

static uint64_t model_below(const struct model *m, double score, const struct slice *member,
                            bool or_equal)
{
    uint64_t i = 0;
    for (; i < m->count; i++) {
        int order = (m->items[i].score > score) - (m->items[i].score < score);
        if (order == 0 && member != NULL)
            order = slice_compare(word(m->items[i].member), *member);
        if (order > 0 || (order == 0 && !or_equal))
            break;
    }
    return i;
}

static bool model_has_at(const struct model *m, uint64_t at, const struct element *element)
{
    return at < m->count && slice_equal(element->member, word(m->items[at].member)) &&
           slice_equal(element->value, word(m->items[at].value)) &&
           element->score == m->items[at].score;
}

/* Whether the model's positions are the collection's ranks. */
static bool ranked(const struct test *t)
{
    return t->type == TYPE_LIST || t->type == TYPE_ZSET;
}

/* --- operations --- */

static void hash_or_set_operation(struct test *t, bool adds)
{
    struct item item = {.member = below(t, t->words)};
    struct slice member = word(item.member), value = {0};
    uint64_t at = model_find(&t->model, item.member);
    bool had = at < t->model.count, hash = t->type == TYPE_HASH;
    EXPECT(t, had == (hash ? type_hash_get(&t->c, member, &value) : type_set_has(&t->c, member)));
    EXPECT(t, !had || slice_equal(value, word(t->model.items[at].value)));
    if (!adds) {
        EXPECT(t, had == (hash ? type_hash_remove : type_set_remove)(&t->c, member));
        model_remove(&t->model, at, 1);
        return;
    }
    item.value = hash ? below(t, t->words) : 0;
    EXPECT(t, had != (hash ? type_hash_set(&t->c, member, word(item.value))
                           : type_set_add(&t->c, member)));
    t->model.items[at] = item;
    t->model.count += !had;
}

static void list_remove_equal(struct test *t, unsigned member)
{
    struct model *m = &t->model;
    uint64_t limit = below(t, 3) == 0 ? UINT64_MAX : 1 + below(t, 3), removed = 0;
    bool reverse = below(t, 2);
    for (uint64_t kept = 0; kept < m->count && removed < limit;) {
        uint64_t at = reverse ? m->count - 1 - kept : kept;
        bool equal = m->items[at].member == member;
        model_remove(m, at, equal);
        removed += equal;
        kept += !equal;
    }
    EXPECT(t, type_list_remove(&t->c, word(member), limit, reverse) == removed);
}

static void list_operation(struct test *t, bool adds)
{
    struct model *m = &t->model;
    struct item item = {.member = below(t, below(t, 8) == 0 ? 3 : t->words)};
    uint64_t kind = below(t, 8), at = kind < 2 ? 0 : kind < 4 ? m->count : below(t, m->count + 1);
    struct element element;
    if (kind == 7) {
        EXPECT(t, type_list_set(&t->c, at, word(item.member)) == (at < m->count));
        if (at < m->count)
            m->items[at] = item;
    } else if (adds && m->count < t->words && kind == 6 && collection_at(&t->c, 0, &element)) {
        type_list_insert(&t->c, at, element.member); /* the value points into the list */
        model_insert(m, at, m->items[0]);
    } else if (adds && m->count < t->words) {
        type_list_insert(&t->c, at, word(item.member));
        model_insert(m, at, item);
    } else if (kind == 6) {
        list_remove_equal(t, item.member);
    } else {
        at -= at > 0;
        collection_remove(&t->c, at, 1);
        model_remove(m, at, 1);
    }
}

static void zset_operation(struct test *t, bool adds)
{
    struct model *m = &t->model;
    struct item item = {.member = below(t, t->words), .score = any_score(t)};
    struct slice member = word(item.member);
    struct element element;
    uint64_t at = model_find(m, item.member), rank = 0;
    bool had = at < m->count, or_equal = below(t, 2), own_bytes = below(t, 2);
    double score = 0;
    EXPECT(t, type_zset_rank(&t->c, member, &rank, &score) == had);
    EXPECT(t, !had || (rank == at && score == m->items[at].score));
    EXPECT(t, type_zset_below_score(&t->c, item.score, or_equal) ==
                  model_below(m, item.score, NULL, or_equal));
    EXPECT(t, !t->flat || type_zset_below_member(&t->c, member, or_equal) ==
                              model_below(m, item.score, &member, or_equal));
    model_remove(m, at, 1);
    if (adds)
        model_insert(m, model_below(m, item.score, &member, false), item);
    if (own_bytes && t->fake.rows.status == 0 && collection_at(&t->c, at, &element))
        member = element.member;
    EXPECT(t, adds ? type_zset_set(&t->c, member, item.score) != had
                   : type_zset_remove(&t->c, member) == had);
}

static void range_operation(struct test *t, bool removes)
{
    uint64_t all = t->model.count, first = below(t, 3) == 0 ? 0 : below(t, all + 2), seen = 0;
    uint64_t count = below(t, 8) == 0 ? UINT64_MAX : below(t, all / 2 + 2);
    uint64_t there = first > all ? 0 : count < all - first ? count : all - first;
    bool reverse = below(t, 2);
    struct collection_walk walk;
    struct element element;
    collection_walk(&t->c, first, count, reverse, &walk);
    for (; collection_next(&walk, &element); seen++)
        EXPECT(t, model_has_at(&t->model, first + (reverse ? there - 1 - seen : seen), &element));
    EXPECT(t, seen == there);
    if (removes) {
        collection_remove(&t->c, first, count);
        model_remove(&t->model, first, count);
    }
}

static void pop_random(struct test *t)
{
    SAMPLE_AUTO struct sample sample;
    struct element element;
    uint64_t count = below(t, 12), all = t->model.count;
    uint64_t coming = sample_begin(&sample, &t->c, count, true);
    EXPECT(t, coming == (count < all ? count : all));
    while (sample_next(&sample, &element)) {
        uint64_t at = model_find_element(&t->model, &element);
        EXPECT(t, model_has_at(&t->model, at, &element));
        model_remove(&t->model, at, 1);
    }
    EXPECT(t, t->model.count == all - coming);
    sample_remove(&sample);
}

static void operation(struct test *t)
{
    bool adds = below(t, 10) < (t->growing ? 9 : 1);
    uint64_t kind = below(t, 40);
    if (kind < 2 && ranked(t))
        range_operation(t, !t->growing && kind == 0);
    else if (kind < 8 && !t->growing && t->type != TYPE_LIST)
        pop_random(t);
    else if (t->type == TYPE_LIST)
        list_operation(t, adds);
    else if (t->type == TYPE_ZSET)
        zset_operation(t, adds);
    else
        hash_or_set_operation(t, adds);
    EXPECT(t, collection_count(&t->c) == t->model.count);
}

/* --- commands --- */

/* Ends a run like fake_commit(), but usually keeps its changes for the next one. */
static int commit(struct test *t)
{
    struct nodes *n = &t->c.nodes;
    bool saves = t->fake.rows.status == 0 && n->changed;
    t->undone += !saves && n->shares_drafts && n->drafts->undo.len > 0;
    if (saves && !n->head.is_inline && !n->new_object && below(t, 8) > 0) {
        nodes_keep(n, &t->kept);
        collection_close(&t->c);
        return 0;
    }
    if (saves && t->kept.drafts != NULL)
        nodes_take_over(n, &t->kept);
    return fake_commit(&t->fake, &t->c);
}

static void write_out(struct test *t)
{
    if (t->kept.drafts == NULL)
        return;
    nodes_kept_save(&t->kept, &t->fake.rows, &t->fake);
    buffer_clear(&t->fake.head);
    head_encode(&t->fake.head, &t->kept.head);
}

/* Runs a random command. Returns how often it met cold nodes. */
static unsigned command(struct test *t)
{
    const struct model model = t->model;
    const struct prng prng = t->prng, random = t->fake.prng;
    for (unsigned round = 0; round < ROUNDS_MAX; round++) {
        assert_int_equal(fake_open(&t->fake, t->type, &t->c), 0);
        if (t->kept.drafts != NULL)
            nodes_resume(&t->c.nodes, &t->kept);
        for (uint64_t n = 1 + below(t, t->model.count < 8 ? 2 : 8); n > 0; n--)
            operation(t);
        if (commit(t) == 0)
            return round;
        assert_int_equal(t->fake.rows.status, ST_COLD);
        assert_int_equal(t->fake.puts + t->fake.removes + t->fake.adopts, 0);
        assert_true(fake_fetch(&t->fake) > 0);
        t->model = model;
        t->prng = prng;
        t->fake.prng = random;
    }
    fail_msg("seed %lu, step %lu: too many rounds", t->seed, t->step);
    return 0;
}

/* Compares the collection with the model. Returns whether it is stored as a tree. */
static bool compare_all(struct test *t)
{
    struct collection_walk walk;
    struct element element;
    uint64_t rank = 0;
    fake_chill(&t->fake, NULL, 0);
    assert_int_equal(fake_open(&t->fake, t->type, &t->c), 0);
    const struct head *head = &t->c.nodes.head;
    bool is_tree = !head->is_inline;
    const char *fault = verify_collection(&t->c, map_count(t->fake.nodes));
    if (fault != NULL)
        fail_msg("seed %lu, step %lu: %s", t->seed, t->step, fault);
    collection_walk(&t->c, 0, UINT64_MAX, false, &walk);
    for (; collection_next(&walk, &element); rank++) {
        bool in_order = ranked(t) || (t->type == TYPE_HASH && !is_tree);
        EXPECT(t, model_has_at(&t->model, in_order ? rank : model_find_element(&t->model, &element),
                               &element));
    }
    assert_int_equal(rank, t->model.count);
    assert_int_equal(t->fake.head.len == 0, rank == 0);
    assert_int_equal(fake_commit(&t->fake, &t->c), 0);
    return is_tree;
}

static void sweep(struct test *t)
{
    struct head head;
    bool is_tree = head_decode(buffer_slice(&t->fake.head), &head) == 0 && !head.is_inline;
    fake_sweep(&t->fake, is_tree ? head.object : NULL);
}

/* Grows a collection until it is a large tree, and shrinks it until it is empty, twice. */
static void run(enum head_type type, struct tree_sizes sizes, unsigned words_used, uint64_t seed)
{
    if (seed % 2 == 1) /* the size of leaves changes as the collection grows and shrinks */
        sizes.large_bytes = UINT64_C(8) * sizes.node_bytes;
    MEM_AUTO struct test *t = mem_alloc(sizeof(*t));
    *t = (struct test){.type = type,
                       .seed = seed,
                       .fake = fake_make(sizes, seed),
                       .prng = prng_make(~seed),
                       .words = words_used,
                       .growing = true,
                       .flat = seed % 3 == 0};
    unsigned cold_rounds = 0, tree_steps = 0;
    for (unsigned emptied = 0; emptied < 2; t->step++) {
        fake_chill(&t->fake, &t->prng, below(t, 3) == 0 ? 1 + below(t, 100) : 0);
        do
            cold_rounds += command(t);
        while (t->kept.drafts != NULL && below(t, 4) > 0);
        write_out(t);
        sweep(t);
        tree_steps += compare_all(t);
        if (t->growing ? t->model.count >= words_used / 2 : t->model.count == 0) {
            emptied += !t->growing;
            t->growing = !t->growing;
        }
    }
    assert_true(cold_rounds > 0);
    assert_true(t->undone > 0 || words_used < 600);
    assert_true(tree_steps > 0);
    fake_free(&t->fake);
}

static void run_all(enum head_type type, uint64_t seed)
{
    run(type, TREE_SIZES_TINY, 60, seed);
    run(type, TREE_SIZES_TINY, 600, seed);
    run(type, TREE_SIZES_DEFAULT, WORDS, seed);
}

static void test_hash(void **state)
{
    run_all(TYPE_HASH, 1);
}

static void test_set(void **state)
{
    run_all(TYPE_SET, 1);
}

static void test_list(void **state)
{
    run_all(TYPE_LIST, 1);
}

static void test_zset(void **state)
{
    run_all(TYPE_ZSET, 1);
}

static void test_more_seeds(void **state)
{
    static const enum head_type types[] = {TYPE_HASH, TYPE_SET, TYPE_LIST, TYPE_ZSET};
    const char *text = getenv("TORC_TEST_SEEDS");
    uint64_t seeds = 3;
    assert_true(text == NULL || number_parse_u64(slice_str(text), &seeds) == 0);
    for (uint64_t seed = 2; seed <= seeds; seed++)
        for (size_t i = 0; i < ARRAY_SIZE(types); i++)
            run_all(types[i], seed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_hash), cmocka_unit_test(test_set),        cmocka_unit_test(test_list),
        cmocka_unit_test(test_zset), cmocka_unit_test(test_more_seeds),
    };
    return cmocka_run_group_tests(tests, words_make, NULL);
}
