/* Unions, intersections and differences of sets and of sorted sets: SUNION, ZINTERSTORE and so on.
 *
 * The result is built as a collection: the target of a STORE, or else one that is never saved. So
 * it has the order of its type, and the limits of a write bound its size. Only the reply to a small
 * union of integers is merged instead. A source of a sorted set's command may be a set, whose
 * members have the score 1. */
#include <math.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/number.h"
#include "call/handlers.h"
#include "call/refusal.h"
#include "handlers/zset.h"
#include "types/collection_load.h"
#include "types/type_set.h"
#include "types/type_zset.h"

#define LOOK_AHEAD_MIN   256 /* members; see filter() */
#define LOOK_AHEAD_TIMES 8
#define MERGED_MAX       512 /* members; Redis keeps as many integers sorted */

enum operation { UNION, INTER, DIFF };
enum output { TO_REPLY, TO_KEY, TO_COUNT };
enum aggregate { AGGREGATE_SUM, AGGREGATE_MIN, AGGREGATE_MAX };

struct source {
    struct open_key key;
    double weight;
};

struct combination {
    enum head_type type;
    enum operation operation;
    enum output output;
    enum aggregate aggregate;
    bool with_scores;
    uint64_t limit; /* LIMIT with TO_COUNT; 0: none */

    int first_arg, count;
    struct source *sources; /* in argument order */
    struct source **order;  /* in processing order */

    struct collection_load result; /* it has no collection with TO_COUNT */
    uint64_t matches;
};

static void combination_free(struct combination *all)
{
    for (int i = 0; all->sources != NULL && i < all->count; i++)
        open_key_close(&all->sources[i].key);
    free(all->sources);
    free(all->order);
}

/* --- arguments --- */

/* Sets first_arg and count. */
static bool parse_keys(struct call *c, struct combination *all)
{
    bool sets = all->type == TYPE_SET, counted = (c->command->flags & CMD_MOVABLE) != 0;
    all->first_arg = 1 + (all->output == TO_KEY) + counted;
    int64_t rest = c->argc - all->first_arg, count = rest;
    if (counted && !call_arg_range(c, all->first_arg - 1, sets ? 1 : INT64_MIN, INT64_MAX,
                                   sets ? "ERR numkeys should be greater than 0" : NULL, &count))
        return false;
    if (count < 1)
        reply_error(c, "ERR at least 1 input key is needed for '%s' command", call_name(c));
    else if (count > rest && sets)
        reply_error(c, "ERR Number of keys can't be greater than number of args");
    else if (count > rest)
        reply_syntax_error(c);
    else if (count > OPEN_KEYS_MAX)
        call_refuse(c, REFUSAL_OPEN_KEYS,
                    "ERR more than %d input keys: combine them in several steps", OPEN_KEYS_MAX);
    else
        all->count = (int)count;
    return all->count > 0;
}

static bool parse_aggregate(const struct call *c, int i, enum aggregate *ret_aggregate)
{
    static const char *const words[] = {"sum", "min", "max"};
    for (unsigned n = 0; n < ARRAY_SIZE(words); n++) {
        if (call_arg_is(c, i, words[n])) {
            *ret_aggregate = (enum aggregate)n;
            return true;
        }
    }
    return false;
}

static bool parse_options(struct call *c, struct combination *all)
{
    bool weighs = all->operation != DIFF && all->output != TO_COUNT;
    for (int i = all->first_arg + all->count; i < c->argc; i++) {
        int values = c->argc - i - 1;
        if (weighs && values >= all->count && call_arg_is(c, i, "weights")) {
            for (int n = 0; n < all->count; n++)
                if (!call_arg_score(c, ++i, "ERR weight value is not a float",
                                    &all->sources[n].weight))
                    return false;
        } else if (weighs && values > 0 && call_arg_is(c, i, "aggregate") &&
                   parse_aggregate(c, i + 1, &all->aggregate)) {
            i++;
        } else if (all->output == TO_REPLY && call_arg_is(c, i, "withscores")) {
            all->with_scores = true;
        } else if (all->output == TO_COUNT && values > 0 && call_arg_is(c, i, "limit")) {
            if (!call_arg_count(c, ++i, "ERR LIMIT can't be negative", &all->limit))
                return false;
        } else {
            reply_syntax_error(c);
            return false;
        }
    }
    return true;
}

/* --- sources --- */

static int smaller_first(const void *a, const void *b)
{
    const struct source *x = *(struct source *const *)a, *y = *(struct source *const *)b;
    uint64_t x_count = collection_count(&x->key.collection);
    uint64_t y_count = collection_count(&y->key.collection);
    return x_count != y_count ? (x_count > y_count) - (x_count < y_count) : (x > y) - (x < y);
}

/* An intersection walks the smallest source. A union of sorted sets takes the same order, because
 * Redis does, and the rounding of a sum depends on it. */
static bool open_sources(struct call *c, struct combination *all)
{
    size_t count = (size_t)all->count;
    all->sources = mem_zalloc(count * sizeof(*all->sources));
    all->order = mem_alloc(count * sizeof(struct source *));
    for (int i = 0; i < all->count; i++) {
        const struct key *key = call_key(c, all->first_arg + i);
        enum head_type type = all->type;
        int st = type == TYPE_ZSET ? call_type(c, key, &type) : 0;
        if ((st != 0 && st != ST_NOTFOUND) ||
            !call_open(c, key, type == TYPE_SET ? TYPE_SET : all->type, &all->sources[i].key))
            return false;
        call_source_read(c, key, all->sources[i].key.found);
        all->sources[i].weight = 1;
        all->order[i] = &all->sources[i];
    }
    if (all->operation != DIFF)
        qsort(all->order, count, sizeof(struct source *), smaller_first);
    return true;
}

static bool is_set(const struct source *source)
{
    return source->key.collection.nodes.head.type == TYPE_SET;
}

static double zero_if_nan(double score)
{
    return isnan(score) ? 0 : score;
}

/* The next element, with its weighted score. */
static bool source_next(const struct source *source, struct collection_walk *walk,
                        struct element *ret_element)
{
    if (!collection_next(walk, ret_element))
        return false;
    ret_element->score = zero_if_nan(source->weight * (is_set(source) ? 1 : ret_element->score));
    return true;
}

/* The weighted score is NaN for 0 times infinity. */
static bool source_find(struct source *source, struct slice member, double *ret_score)
{
    double score = 1;
    if (is_set(source) ? !type_set_has(&source->key.collection, member)
                       : !type_zset_score(&source->key.collection, member, &score))
        return false;
    *ret_score = source->weight * score;
    return true;
}

/* --- combining --- */

static double aggregate(const void *ctx, double so_far, double score)
{
    const struct combination *all = ctx;
    if (all->aggregate == AGGREGATE_SUM)
        return zero_if_nan(so_far + score);
    return (all->aggregate == AGGREGATE_MIN ? score < so_far : score > so_far) ? score : so_far;
}

static bool run_failed(const struct combination *all)
{
    return all->sources[0].key.collection.nodes.rows->status != 0;
}

static void add_to_result(struct combination *all, struct element element)
{
    all->matches++;
    if (all->output != TO_COUNT)
        collection_load_add(&all->result, &element);
}

struct integer_member {
    int64_t value;
    struct slice name;
};

/* Merges a set into the ascending `from`, and appends the result to `to`. Returns false unless the
 * set is inline, and has only ascending integers. */
static bool merge_integers(struct collection *set, const struct buffer *from, struct buffer *to)
{
    const struct integer_member *old = (const struct integer_member *)from->data;
    size_t taken = 0, count = from->len / sizeof(*old);
    struct collection_walk walk;
    struct element element;
    int64_t last = INT64_MIN;
    if (!set->nodes.head.is_inline)
        return false;
    collection_walk(set, 0, UINT64_MAX, false, &walk);
    while (collection_next(&walk, &element)) {
        struct integer_member m = {.name = element.member};
        if (number_parse_i64(m.name, &m.value) != 0 || m.value <= last)
            return false;
        for (last = m.value; taken < count && old[taken].value <= m.value; taken++)
            if (old[taken].value < m.value)
                buffer_append(to, &old[taken], sizeof(m));
        buffer_append(to, &m, sizeof(m));
    }
    for (; taken < count; taken++)
        buffer_append(to, &old[taken], sizeof(*old));
    return true;
}

/* Small sets of integers are sorted, so their union needs no collection. Returns false, without a
 * reply, for other sets and for a large result. */
static bool reply_integer_union(struct call *c, struct combination *all)
{
    BUFFER_AUTO struct buffer merged = {0};
    for (int i = 0; i < all->count; i++) {
        BUFFER_AUTO struct buffer before = merged;
        merged = (struct buffer){0};
        if (!merge_integers(&all->sources[i].key.collection, &before, &merged) ||
            merged.len > MERGED_MAX * sizeof(struct integer_member) || !call_going(c))
            return false;
    }
    const struct integer_member *members = (const struct integer_member *)merged.data;
    reply_set(c, merged.len / sizeof(*members));
    for (size_t i = 0; i < merged.len / sizeof(*members); i++)
        reply_bulk(c, members[i].name);
    return true;
}

static void unite(struct combination *all)
{
    struct collection_walk walk;
    struct element element;
    all->result.combine = aggregate;
    all->result.ctx = all;
    for (int i = 0; i < all->count; i++) {
        collection_walk(&all->order[i]->key.collection, 0, UINT64_MAX, false, &walk);
        while (source_next(all->order[i], &walk, &element))
            add_to_result(all, element);
    }
}

/* Whether all other sources have the member, or for a difference none. After a cold node the answer
 * is unknown, and the remaining lookups only collect more cold nodes to fetch. */
static bool passes(struct combination *all, struct element *element)
{
    for (int i = 1; i < all->count && !all->order[i]->key.collection.nodes.rows->stopped; i++) {
        double score;
        bool found = source_find(all->order[i], element->member, &score);
        if (found != (all->operation == INTER) && !run_failed(all))
            return false;
        if (found)
            element->score = aggregate(all, element->score, score);
    }
    return !run_failed(all);
}

/* Keeps the members of the first source that pass. With a limit, a run that has hit a cold node
 * looks ahead only a few times as far as it had checked: the rest may not be needed. */
static void filter(struct combination *all)
{
    struct source *first = all->order[0];
    struct collection_walk walk;
    struct element element;
    uint64_t checked = 0, unknown = 0;
    (all->limit > 0 ? collection_search : collection_walk)(&first->key.collection, 0, UINT64_MAX,
                                                           false, &walk);
    while (source_next(first, &walk, &element)) {
        if (passes(all, &element))
            add_to_result(all, element);
        ++*(run_failed(all) ? &unknown : &checked);
        if (all->limit > 0 &&
            (all->matches == all->limit || unknown > LOOK_AHEAD_MIN + checked * LOOK_AHEAD_TIMES))
            return;
    }
}

static uint64_t count_alone(const struct combination *all)
{
    uint64_t count = collection_count(&all->sources[0].key.collection);
    return all->limit > 0 && all->limit < count ? all->limit : count;
}

/* `event` is used only with TO_KEY. */
static void combine(struct call *c, enum head_type type, enum operation operation,
                    enum output output, enum event event)
{
    __attribute__((cleanup(combination_free))) struct combination all = {
        .type = type, .operation = operation, .output = output};
    OPEN_KEY_AUTO struct open_key target = {0};
    COLLECTION_AUTO struct collection unsaved = {0};
    /* A wrong option is reported before a wrong type for sets, and after it for sorted sets. */
    if (!parse_keys(c, &all) || (type == TYPE_SET && !parse_options(c, &all)) ||
        !open_sources(c, &all) || (type == TYPE_ZSET && !parse_options(c, &all)))
        return;
    if (output == TO_KEY) {
        if (!call_open_anew(c, call_key(c, 1), type, &target))
            return;
        all.result.to = &target.collection;
    } else if (output == TO_REPLY) {
        if (type == TYPE_SET && operation == UNION && reply_integer_union(c, &all))
            return;
        const struct nodes *any = &all.sources[0].key.collection.nodes;
        collection_open(&unsaved, any->rows, any->owner, type, NULL);
        all.result.to = &unsaved;
    }
    if (operation == UNION)
        unite(&all);
    else if (output == TO_COUNT && all.count == 1)
        all.matches = count_alone(&all);
    else
        filter(&all);
    collection_load_flush(&all.result);

    uint64_t count = output != TO_COUNT ? collection_count(all.result.to) : all.matches;
    if (output == TO_KEY)
        call_save(c, &target, event);
    if (output != TO_REPLY)
        reply_int(c, (int64_t)count);
    else if (type == TYPE_SET)
        reply_members_as_set(c, &unsaved);
    else
        reply_element_array(c, &unsaved, (struct rank_range){0, count}, false,
                            element_shape_with(c, all.with_scores));
}

#define COMBINE(name, type, operation, output, event) \
    void cmd_##name(struct call *c)                   \
    {                                                 \
        combine(c, type, operation, output, event);   \
    }

COMBINE(sunion, TYPE_SET, UNION, TO_REPLY, EVENT_NONE)
COMBINE(sinter, TYPE_SET, INTER, TO_REPLY, EVENT_NONE)
COMBINE(sdiff, TYPE_SET, DIFF, TO_REPLY, EVENT_NONE)
COMBINE(sunionstore, TYPE_SET, UNION, TO_KEY, EVENT_SUNIONSTORE)
COMBINE(sinterstore, TYPE_SET, INTER, TO_KEY, EVENT_SINTERSTORE)
COMBINE(sdiffstore, TYPE_SET, DIFF, TO_KEY, EVENT_SDIFFSTORE)
COMBINE(sintercard, TYPE_SET, INTER, TO_COUNT, EVENT_NONE)
COMBINE(zunion, TYPE_ZSET, UNION, TO_REPLY, EVENT_NONE)
COMBINE(zinter, TYPE_ZSET, INTER, TO_REPLY, EVENT_NONE)
COMBINE(zdiff, TYPE_ZSET, DIFF, TO_REPLY, EVENT_NONE)
COMBINE(zunionstore, TYPE_ZSET, UNION, TO_KEY, EVENT_ZUNIONSTORE)
COMBINE(zinterstore, TYPE_ZSET, INTER, TO_KEY, EVENT_ZINTERSTORE)
COMBINE(zdiffstore, TYPE_ZSET, DIFF, TO_KEY, EVENT_ZDIFFSTORE)
COMBINE(zintercard, TYPE_ZSET, INTER, TO_COUNT, EVENT_NONE)
