/* The merge of scans, their rounds and limits, over a transport that answers from sorted lists. */
#include "command/scan/scatter.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "base/prng.h"
#include "command/pending.h"
#include "command/relay_ops.h"
#include "ring/slot.h"

#define PARTS      7
#define KEYS       600
#define KEY_BYTES  8
#define TEXT_BYTES 16

/* --- a transport: key n is in part part_of[n]; its value is its name twice --- */

static unsigned part_of[KEYS];
static unsigned rounds, released;
static bool silent;                               /* the transport never answers */
static unsigned long_from = KEYS, long_to = KEYS; /* rows in this range exceed the byte limit */

struct round {
    struct engine_row rows[KEYS];
    struct scatter_part parts[PARTS];
    char text[KEYS][TEXT_BYTES];
};

static void key_text(unsigned n, char text[TEXT_BYTES])
{
    snprintf(text, TEXT_BYTES, "%04u%04u", n * 3, n * 3);
}

static bool is_within(const struct call_scan *ask, struct slice key)
{
    int low = ask->has_start ? slice_compare(key, ask->start) : 1;
    return (low > 0 || (low == 0 && !ask->start_exclusive)) &&
           (!ask->has_end || slice_compare(key, ask->end) < 0);
}

/* Returns false if the byte limit is exceeded. */
static bool part_answer(const struct call_scan *ask, unsigned part, struct round *r, unsigned *at)
{
    uint64_t bytes = 0;
    struct scatter_part *found = &r->parts[part];
    found->rows = &r->rows[*at];
    for (unsigned i = 0; i < KEYS; i++) {
        unsigned n = ask->reverse ? KEYS - 1 - i : i;
        char *text = r->text[n];
        key_text(n, text);
        struct slice key = slice_make(text, 4);
        if (part_of[n] != part || !is_within(ask, key))
            continue;
        if (found->row_count == ask->limit_rows) {
            found->more = true;
            return true;
        }
        bytes += n < long_from || n >= long_to ? KEY_BYTES : ask->limit_bytes;
        found->exceeds = bytes > ask->limit_bytes && found->row_count > 0;
        if (found->exceeds)
            return false;
        found->rows[found->row_count++] =
            (struct engine_row){.key = key, .value = slice_make(text + 4, 4)};
        ++*at;
    }
    return true;
}

static void part_ask(struct scatter *s)
{
    unsigned at = 0;
    bool fits = true;
    if (s->asked == NULL)
        s->asked = mem_alloc(sizeof(struct round));
    if (silent)
        return;
    struct round *r = s->asked;
    memset(r, 0xdd, sizeof(*r)); /* poison: the previous round's rows are invalid */
    memset(r->parts, 0, sizeof(r->parts));
    s->part_count = s->ask.partition < 0 ? PARTS : s->ask.partitions > 1 ? s->ask.partitions : 1;
    s->parts = r->parts + (s->ask.partition < 0 ? 0 : s->ask.partition);
    for (unsigned i = 0; i < s->part_count; i++)
        fits &= part_answer(&s->ask, (unsigned)(s->parts - r->parts) + i, r, &at);
    rounds++;
    scatter_answered(s, fits ? 0 : ST_LIMIT);
}

static void part_release(struct scatter *s)
{
    released++;
    free(s->asked);
    scatter_free(s);
}

static const struct scatter_ops shards = {.ask = part_ask, .release = part_release};
static const struct scatter_ops cluster = {
    .rounds = true, .ask = part_ask, .release = part_release};

/* --- a call --- */

static struct node node = {
    .partitions = PARTS, .shards = 1, .large.budget.small_bytes = UINT64_MAX};
static const struct command command;
static struct command_stats stats;
static struct session session;
static struct front_group group;
static struct front front = {.group = &group, .node = &node};
static const struct relay_ops relay = {.scatter = &cluster};
static struct call_pending pending;

struct result {
    int st;
    unsigned calls, count, partition;
    unsigned keys[KEYS];
    bool more;
};
static struct result result;

static void on_rows(struct call *c, int st, const struct call_rows *rows)
{
    result = (struct result){.st = st,
                             .calls = result.calls + 1,
                             .count = (unsigned)rows->count,
                             .partition = rows->partition,
                             .more = rows->more};
    for (unsigned i = 0; i < rows->count; i++) {
        const struct engine_row *row = &rows->rows[i];
        char text[5] = "";
        assert_true(slice_equal(row->key, row->value));
        memcpy(text, row->key.data, 4);
        result.keys[i] = (unsigned)atoi(text) / 3;
    }
}

static void scan(bool clustered, const struct call_scan *what)
{
    group.scatter = &shards;
    group.relay = &relay;
    session.front = &front;
    front.stats = &stats;
    stats = (struct command_stats){0};
    front.clustered = clustered;
    front.homes = node.keyspaces.home;
    pending = (struct call_pending){.session = &session};
    pending.call = (struct call){.command = &command,
                                 .front = &front,
                                 .node = &node,
                                 .session = &session,
                                 .pending = &pending};
    result = (struct result){0};
    rounds = released = 0;
    call_scan(&pending.call, what, on_rows);
}

static void expect_over(void)
{
    assert_int_equal(result.calls, 1);
    assert_int_equal(released, 1);
    assert_false(pending.call.suspended);
    assert_null(pending.cancel);
}

static void scatter_keys(struct prng *p)
{
    unsigned parts = 1 + (unsigned)prng_below(p, PARTS);
    for (unsigned n = 0; n < KEYS; n++)
        part_of[n] = (unsigned)prng_below(p, parts);
}

/* Checks a scan's rows against the list of all keys. */
static void expect_rows(const struct call_scan *what)
{
    unsigned count = 0, left = 0;
    for (unsigned i = 0; i < KEYS; i++) {
        unsigned n = what->reverse ? KEYS - 1 - i : i;
        char text[TEXT_BYTES];
        key_text(n, text);
        if (!is_within(what, slice_make(text, 4)))
            continue;
        if (count == what->limit_rows) {
            left++;
            continue;
        }
        assert_int_equal(result.keys[count], n);
        count++;
    }
    assert_int_equal(result.st, 0);
    assert_int_equal(result.count, count);
    assert_int_equal(result.more, left > 0);
}

static void test_merged_by_key(void **state)
{
    uint64_t seed = 7;
    struct prng p = prng_make(seed);
    for (unsigned i = 0; i < 2000; i++) {
        char start[8], end[8];
        snprintf(start, sizeof(start), "%04u", (unsigned)prng_below(&p, KEYS * 3));
        snprintf(end, sizeof(end), "%04u", (unsigned)prng_below(&p, KEYS * 3));
        scatter_keys(&p);
        struct call_scan what = {
            .start = slice_str(start),
            .end = slice_str(end),
            .has_start = prng_below(&p, 2),
            .has_end = prng_below(&p, 3) == 0,
            .start_exclusive = prng_below(&p, 2),
            .reverse = prng_below(&p, 2),
            .limit_rows = 1 + prng_below(&p, KEYS + 9),
            .limit_bytes = UINT64_MAX,
            .partition = -1,
        };
        bool clustered = prng_below(&p, 2);
        scan(clustered, &what);
        expect_over();
        expect_rows(&what);
        assert_true(clustered || rounds == 1);
    }
}

/* A scan of given partitions returns them in order, and the result says where it stopped. */
static void test_partitions_in_order(void **state)
{
    for (unsigned n = 0; n < KEYS; n++)
        part_of[n] = n % PARTS;
    for (unsigned clustered = 0; clustered < 2; clustered++) {
        struct call_scan what = {
            .limit_rows = 100, .limit_bytes = UINT64_MAX, .partition = 2, .partitions = 3};
        scan(clustered, &what);
        expect_over();
        assert_int_equal(result.count, 100);
        assert_int_equal(result.keys[0], 2);
        assert_int_equal(result.keys[85], 2 + 85 * PARTS);
        assert_int_equal(result.keys[86], 3);
        assert_int_equal(result.partition, 3);
        assert_true(result.more);
        assert_int_equal(rounds, 1);
    }
}

/* In a cluster, parts with long rows are asked for fewer rows. The byte limit also applies to the
 * merged result. */
static void test_limit_of_bytes(void **state)
{
    for (unsigned n = 0; n < KEYS; n++)
        part_of[n] = n % PARTS;
    struct call_scan what = {.limit_rows = 8, .limit_bytes = 20 * KEY_BYTES, .partition = -1};
    long_from = 10;
    scan(false, &what);
    expect_over();
    assert_int_equal(result.st, ST_LIMIT);
    assert_int_equal(rounds, 1);
    scan(true, &what);
    expect_over();
    expect_rows(&what);
    assert_true(rounds > 3);
    long_from = KEYS;
    what.limit_rows = 30;
    scan(true, &what);
    expect_over();
    assert_int_equal(result.st, ST_LIMIT);
}

/* One long row in a home does not cost a round for each row behind it. */
static void test_rounds_grow_again(void **state)
{
    const struct call_scan what = {.limit_rows = KEYS, .limit_bytes = 1 << 20, .partition = -1};
    memset(part_of, 0, sizeof(part_of));
    node.keyspaces.home[0] = slot_home(0);
    long_from = 10;
    long_to = 11;
    scan(true, &what);
    long_from = long_to = KEYS;
    node.keyspaces.home[0] = SLOT_NO_HOME;
    expect_over();
    expect_rows(&what);
    assert_in_range(rounds, 3, 30);
}

static void test_client_gone(void **state)
{
    struct call_scan what = {.limit_rows = 1, .limit_bytes = 1, .partition = -1};
    silent = true;
    scan(true, &what);
    silent = false;
    assert_true(pending.call.suspended);
    assert_int_equal(released, 0);
    pending.cancel(&pending.call);
    assert_int_equal(released, 1);
    assert_int_equal(result.calls, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_merged_by_key),  cmocka_unit_test(test_partitions_in_order),
        cmocka_unit_test(test_limit_of_bytes), cmocka_unit_test(test_rounds_grow_again),
        cmocka_unit_test(test_client_gone),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
