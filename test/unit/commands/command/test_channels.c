#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/glob.h"
#include "base/prng.h"
#include "command/pubsub/channels.h"

#define SUBSCRIBERS 8
#define NAMES       400

static struct channels table;
static struct subscriber subscribers[SUBSCRIBERS];
static bool model[TOPIC_KINDS][NAMES][SUBSCRIBERS];
static char names[NAMES][24];

static struct topic *find(enum topic_kind kind, const char *name)
{
    struct slice text = slice_str(name);
    return channels_find(&table, kind, channels_hash(table.seed, text), text);
}

/* Generates names. Half are patterns, which often share a literal prefix. */
static void names_make(struct prng *prng)
{
    static const char *const pieces[] = {"a", "b", "user:", "*", "?", "[ab]", "\\*", "news"};
    for (unsigned i = 0; i < NAMES; i++) {
        names[i][0] = '\0';
        unsigned count = 1 + (unsigned)prng_below(prng, 4);
        for (unsigned j = 0; j < count; j++)
            strcat(names[i], pieces[prng_below(prng, i % 2 == 0 ? 8 : 3)]);
        for (unsigned j = 0; j < i; j++)
            if (strcmp(names[i], names[j]) == 0) /* no duplicates */
                snprintf(names[i], sizeof(names[i]), "%u*%u", i, i % 10);
    }
}

static unsigned model_count(enum topic_kind kind, unsigned name)
{
    unsigned count = 0;
    for (unsigned i = 0; i < SUBSCRIBERS; i++)
        count += model[kind][name][i];
    return count;
}

struct looking {
    struct patterns_look look;
    bool found[NAMES];
    bool hasty;
};

static void on_found(struct patterns_look *look, struct pattern *pattern)
{
    struct looking *l = container_of(look, struct looking, look);
    for (unsigned i = 0; i < NAMES; i++) {
        if (!slice_equal(pattern->text, slice_str(names[i])))
            continue;
        assert_false(l->found[i]);
        l->found[i] = true;
    }
}

static bool always_over(struct patterns_look *look)
{
    return true;
}

/* Checks that exactly the matching patterns are found. With `hasty`, the search keeps yielding and
 * resuming. */
static void check_patterns(const char *name, bool hasty)
{
    struct looking l = {.look = {.name = slice_str(name), .found = on_found}};
    l.look.over = hasty ? always_over : NULL;
    while (!patterns_match(&table.patterns, &l.look))
        assert_true(hasty);
    for (unsigned i = 0; i < NAMES; i++)
        assert_int_equal(l.found[i], model_count(TOPIC_PATTERN, i) > 0 &&
                                         glob_match(slice_str(names[i]), slice_str(name), false));
}

static void change(struct prng *prng, bool grows)
{
    enum topic_kind kind = (enum topic_kind)prng_below(prng, TOPIC_KINDS);
    unsigned name = (unsigned)prng_below(prng, NAMES),
             who = (unsigned)prng_below(prng, SUBSCRIBERS);
    bool *there = &model[kind][name][who];
    struct topic *t = find(kind, names[name]);
    assert_int_equal(topic_subscribers(t), model_count(kind, name));
    struct subscription *s = channels_subscription(&table, &subscribers[who], t);
    assert_int_equal(s != NULL, *there);
    if (grows) {
        s = channels_subscribe(&table, &subscribers[who], kind, slice_str(names[name]));
        assert_int_equal(s == NULL, *there);
        *there = true;
    } else if (s != NULL) {
        channels_unsubscribe(&table, s);
        *there = false;
    }
}

static void run(bool shared)
{
    struct prng prng = prng_make(5);
    names_make(&prng);
    memset(model, 0, sizeof(model));
    channels_init(&table, 77, shared);
    for (unsigned i = 0; i < SUBSCRIBERS; i++)
        subscriber_init(&subscribers[i]);
    for (unsigned round = 0; round < 60000; round++) {
        change(&prng, prng_below(&prng, 10) < (round / 10000 % 2 == 0 ? 8u : 2u));
        if (round % 100 == 0)
            check_patterns(names[prng_below(&prng, NAMES)], round % 200 == 0);
        if (round % 5000 == 0)
            channels_sweep(&table);
    }
    for (unsigned i = 0; i < SUBSCRIBERS; i++)
        for (unsigned kind = 0; kind < TOPIC_KINDS; kind++)
            while (subscribers[i].count[kind] > 0)
                channels_unsubscribe(&table,
                                     list_entry(list_first(&subscribers[i].subscriptions[kind]),
                                                struct subscription, subscriber_link));
    channels_sweep(&table);
    assert_int_equal(channels_waste(&table), 0);
    channels_done(&table);
}

static void test_model(void **state)
{
    run(false);
    run(true);
}

static void test_a_pinned_topic_stays(void **state)
{
    channels_init(&table, 1, false);
    subscriber_init(&subscribers[0]);
    struct subscription *s =
        channels_subscribe(&table, &subscribers[0], TOPIC_CHANNEL, slice_str("news"));
    struct topic *t = s->topic;
    topic_pin(t);
    channels_unsubscribe(&table, s);
    assert_null(find(TOPIC_CHANNEL, "news"));
    channels_sweep(&table);
    assert_int_equal(channels_waste(&table), 1);
    assert_int_equal(topic_subscribers(t), 0);
    topic_unpin(t);
    channels_sweep(&table);
    assert_int_equal(channels_waste(&table), 0);
    channels_done(&table);
}

/* The empty name is valid. A literal prefix beyond the indexed length is found by its start. */
static void test_odd_names(void **state)
{
    char longer[200];
    memset(longer, 'x', sizeof(longer));
    channels_init(&table, 1, false);
    subscriber_init(&subscribers[0]);
    struct slice odd[] = {slice_make(NULL, 0), slice_make("\0", 1), slice_make(longer, 200)};
    for (unsigned i = 0; i < ARRAY_SIZE(odd); i++)
        for (unsigned kind = 0; kind < TOPIC_KINDS; kind++)
            assert_non_null(channels_subscribe(&table, &subscribers[0], kind, odd[i]));
    for (unsigned i = 0; i < ARRAY_SIZE(odd); i++) {
        struct looking l = {.look = {.name = odd[i], .found = on_found}};
        assert_true(patterns_match(&table.patterns, &l.look));
        assert_non_null(
            channels_find(&table, TOPIC_SHARD, channels_hash(table.seed, odd[i]), odd[i]));
    }
    for (unsigned kind = 0; kind < TOPIC_KINDS; kind++)
        while (subscribers[0].count[kind] > 0)
            channels_unsubscribe(&table, list_entry(list_first(&subscribers[0].subscriptions[kind]),
                                                    struct subscription, subscriber_link));
    channels_sweep(&table);
    channels_done(&table);
}

static struct pattern *last_match;

static void note_match(struct patterns_look *look, struct pattern *pattern)
{
    last_match = pattern;
}

static bool suspend(struct patterns_look *look)
{
    return true;
}

static void test_search_resumes_after_its_stem_is_gone(void **state)
{
    struct patterns patterns = {0};
    struct lookup_waste waste = {0};
    struct pattern older = {.text = slice_str("ab*")}, newer = {.text = slice_str("a*")};
    struct patterns_look look = {
        .name = slice_str("abc"), .found = note_match, .over = suspend, .work = UINT32_MAX};
    patterns_add(&patterns, &older, &waste);
    patterns_add(&patterns, &newer, &waste);
    assert_false(patterns_match(&patterns, &look));
    assert_ptr_equal(last_match, &newer);
    patterns_remove(&patterns, &newer, &waste);
    look.over = NULL;
    assert_true(patterns_match(&patterns, &look));
    assert_ptr_equal(last_match, &older);
    patterns_free(&patterns);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_model),
        cmocka_unit_test(test_a_pinned_topic_stays),
        cmocka_unit_test(test_odd_names),
        cmocka_unit_test(test_search_resumes_after_its_stem_is_gone),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
