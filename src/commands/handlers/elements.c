#include "handlers/elements.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/double_text.h"
#include "base/glob.h"
#include "base/hash.h"
#include "base/number.h"
#include "call/args.h"
#include "call/refusal.h"
#include "types/hash_ttl.h"
#include "types/sample.h"

#define MATCH_STEPS          (1 << 23) /* base budget for matching a scan's pattern */
#define MATCH_STEPS_PER_BYTE 4         /* extra budget for each byte of a member */
#define SCAN_COUNT_DEFAULT   10

struct rank_range rank_range_between(int64_t start, int64_t stop, uint64_t all)
{
    int64_t len = (int64_t)all;
    if (start < 0)
        start = start < -len ? 0 : start + len;
    if (stop < 0)
        stop += len;
    else if (stop >= len)
        stop = len - 1;
    if (start > stop)
        return (struct rank_range){0, 0};
    return (struct rank_range){(uint64_t)start, (uint64_t)(stop - start) + 1};
}

struct rank_range rank_range_at_end(uint64_t count, bool last, uint64_t all)
{
    if (count > all)
        count = all;
    return (struct rank_range){last ? all - count : 0, count};
}

static struct rank_range all_ranks(const struct collection *of)
{
    return (struct rank_range){0, collection_count(of)};
}

/* --- arguments --- */

bool call_arg_count(struct call *c, int i, const char *error, uint64_t *ret_count)
{
    int64_t count;
    if (error == NULL)
        error = "ERR value is out of range, must be positive";
    if (!call_arg_range(c, i, 0, INT64_MAX, error, &count))
        return false;
    *ret_count = (uint64_t)count;
    return true;
}

bool call_arg_either(struct call *c, int i, const char *first, const char *second, bool *ret_second)
{
    if (!call_arg_is(c, i, first) && !call_arg_is(c, i, second)) {
        reply_syntax_error(c);
        return false;
    }
    *ret_second = call_arg_is(c, i, second);
    return true;
}

bool call_arg_timeout(struct call *c, int i, uint64_t *ret_ms)
{
    const char *error = call_parse_timeout(call_arg(c, i), c->now_ms, ret_ms);
    if (error != NULL)
        reply_error(c, "%s", error);
    return error == NULL;
}

/* --- replies --- */

enum element_shape element_shape_with(const struct call *c, bool with)
{
    return !with ? SHAPE_MEMBER : c->reply->version == 3 ? SHAPE_PAIR : SHAPE_FLAT;
}

static void reply_element(struct call *c, const struct collection *from,
                          const struct element *element, enum element_shape shape)
{
    if (shape == SHAPE_PAIR)
        reply_array(c, 2);
    if (shape != SHAPE_VALUE)
        reply_bulk(c, element->member);
    if (shape == SHAPE_MEMBER)
        return;
    if (from->nodes.head.type == TYPE_ZSET)
        reply_double(c, element->score);
    else
        reply_bulk(c, element->value);
}

static void reply_array_of(struct call *c, uint64_t elements, enum element_shape shape)
{
    reply_array(c, shape == SHAPE_FLAT ? 2 * elements : elements);
}

void reply_elements(struct call *c, struct collection *from, struct rank_range range, bool reverse,
                    enum element_shape shape)
{
    struct collection_walk walk;
    struct element element;
    collection_walk(from, range.first, range.count, reverse, &walk);
    uint64_t replied = 0;
    for (; collection_next(&walk, &element); replied++)
        reply_element(c, from, &element, shape);
    if (hash_ttl_is_due(&from->nodes) && replied != hash_ttl_live_count(from))
        nodes_corrupt(&from->nodes, 0); /* a hash is replied whole, after that count */
}

void reply_element_array(struct call *c, struct collection *from, struct rank_range range,
                         bool reverse, enum element_shape shape)
{
    reply_array_of(c, range.count, shape);
    reply_elements(c, from, range, reverse, shape);
}

void reply_members_as_set(struct call *c, struct collection *from)
{
    reply_set(c, collection_count(from));
    reply_elements(c, from, all_ranks(from), false, SHAPE_MEMBER);
}

/* --- counting and removing --- */

void elements_count(struct call *c, enum head_type type)
{
    OPEN_KEY_AUTO struct open_key k = {0};
    if (call_open(c, call_key(c, 1), type, &k))
        reply_int(c, (int64_t)hash_ttl_live_count(&k.collection));
}

void elements_remove(struct call *c, enum head_type type,
                     bool (*remove)(struct collection *from, struct slice member), enum event event)
{
    OPEN_KEY_AUTO struct open_key k = {0};
    int64_t removed = 0;
    if (!call_open(c, call_key(c, 1), type, &k))
        return;
    for (int i = 2; i < c->argc; i++)
        removed += remove(&k.collection, call_arg(c, i));
    call_save(c, &k, event);
    reply_int(c, removed);
}

/* --- scans --- */

struct scan_options {
    struct slice pattern;
    int64_t count;
    bool members_only;
    int64_t steps;   /* remaining budget for matching */
    bool persistent; /* a hash with field TTLs is refused */
    bool with_tree;
};

static bool parse_scan_options(struct call *c, enum head_type type, struct scan_options *options)
{
    for (int i = 3; i < c->argc; i++) {
        bool valid = true, has_value = i + 1 < c->argc;
        if (has_value && call_arg_is(c, i, "count")) {
            if (!call_arg_i64(c, ++i, &options->count))
                return false;
            valid = options->count > 0;
        } else if (has_value && call_arg_is(c, i, "match")) {
            options->pattern = call_arg(c, ++i);
        } else if (type == TYPE_HASH && call_arg_is(c, i, "persistent")) {
            options->persistent = true;
        } else if (call_arg_is(c, i, "withtree")) {
            options->with_tree = true;
        } else if (type != TYPE_HASH && call_arg_is(c, i, "novalues") && call_redis_74(c)) {
            reply_error(c, "ERR NOVALUES option can only be used in HSCAN");
            return false;
        } else {
            valid = options->members_only = type == TYPE_HASH && call_arg_is(c, i, "novalues");
        }
        if (!valid) {
            reply_syntax_error(c);
            return false;
        }
    }
    return true;
}

/* Matching has a step budget: one match can take pattern length times member length steps, and no
 * timeout interrupts it. */
static bool next_match(struct call *c, struct collection_walk *walk, struct scan_options *options,
                       struct element *ret_element)
{
    while (options->steps >= 0 && collection_next(walk, ret_element) && call_going(c)) {
        options->steps += MATCH_STEPS_PER_BYTE * (int64_t)ret_element->member.len;
        if (glob_is_all(options->pattern) ||
            glob_match_within(options->pattern, ret_element->member, false, &options->steps))
            return true;
    }
    return false;
}

/* Two numbers: one changes with the order of the elements, the other with the tree. */
static void reply_tree(struct call *c, const struct head *head)
{
    reply_int(c, element_hash(head, slice_str("order")));
    reply_int(c, crc32c(0, head->object, HEAD_OBJECT_BYTES));
}

void elements_scan(struct call *c, enum head_type type)
{
    OPEN_KEY_AUTO struct open_key k = {0};
    struct scan_options options = {.pattern = slice_str("*"),
                                   .count = SCAN_COUNT_DEFAULT,
                                   .members_only = type == TYPE_SET,
                                   .steps = MATCH_STEPS};
    struct collection_walk walk, counting;
    struct element element;
    uint64_t cursor, matches = 0;
    if (!call_arg_cursor(c, 2, &cursor) || !call_open(c, call_key(c, 1), type, &k) ||
        (k.found && !parse_scan_options(c, type, &options)))
        return;
    if (options.persistent && head_has_ttls(&k.collection.nodes.head)) {
        reply_error(
            c,
            "ERR fields of this hash have TTLs: omit PERSISTENT, and read them with HPEXPIRETIME");
        return;
    }
    cursor = collection_scan(&k.collection, cursor, (uint64_t)options.count, &walk);
    for (counting = walk; next_match(c, &counting, &options, &element);)
        matches++;
    if (options.steps < 0) {
        call_refuse(c, REFUSAL_PATTERN_STEPS,
                    "ERR matching the pattern takes too long: use a shorter one");
        return;
    }
    options.steps = MATCH_STEPS;
    char text[NUMBER_TEXT_MAX];
    bool with_tree = options.with_tree && !k.collection.nodes.head.is_inline;
    reply_array(c, with_tree ? 4 : 2);
    reply_bulk(c, slice_make(text, number_format_u64(text, cursor)));
    reply_array(c, options.members_only ? matches : 2 * matches);
    for (; matches > 0 && next_match(c, &walk, &options, &element); matches--) {
        char score[DOUBLE_TEXT_BYTES]; /* a string in RESP3, too */
        if (type == TYPE_ZSET)
            element.value = double_text(score, element.score, call_redis_74(c));
        reply_bulk(c, element.member);
        if (!options.members_only)
            reply_bulk(c, element.value);
    }
    if (with_tree)
        reply_tree(c, &k.collection.nodes.head);
}

/* --- samples --- */

/* A negative count allows repeats. */
static bool parse_sample(struct call *c, const char *with, int64_t *ret_count)
{
    bool takes_option = with != NULL;
    if ((takes_option || c->argc == 3) &&
        !call_arg_range(c, 2, -INT64_MAX, INT64_MAX, NULL, ret_count))
        return false;
    if (c->argc == 3)
        return true;
    if (!takes_option || c->argc > 4 || !call_arg_is(c, 3, with))
        reply_syntax_error(c);
    else if (*ret_count < -INT64_MAX / 2 || *ret_count > INT64_MAX / 2)
        reply_error(c, "ERR value is out of range");
    else
        return true;
    return false;
}

void elements_sample(struct call *c, enum head_type type, const char *with)
{
    OPEN_KEY_AUTO struct open_key k = {0};
    SAMPLE_AUTO struct sample sample = {0};
    enum element_shape shape = element_shape_with(c, c->argc == 4);
    struct element element;
    int64_t count = -1;
    if ((c->argc > 2 && !parse_sample(c, with, &count)) || !call_open(c, call_key(c, 1), type, &k))
        return;
    uint64_t live = hash_ttl_live_count(&k.collection);
    if (count >= (int64_t)live) {
        reply_array_of(c, live, shape);
        reply_elements(c, &k.collection, all_ranks(&k.collection), false, shape);
        return;
    }
    uint64_t size = sample_begin(&sample, &k.collection, (uint64_t)llabs(count), count > 0);
    if (c->argc > 2)
        reply_array_of(c, size, shape);
    else if (size == 0)
        reply_null(c);
    while (sample_next(&sample, &element)) /* stops at the limit on reply size or time */
        reply_element(c, &k.collection, &element, shape);
}

/* --- pops --- */

void elements_pop(struct call *c, struct open_key *k, uint64_t count, bool last,
                  enum element_shape shape)
{
    struct rank_range range = rank_range_at_end(count, last, collection_count(&k->collection));
    struct tree_path path;
    struct element element;
    if (range.count != 1) {
        reply_elements(c, &k->collection, range, last, shape);
        collection_remove(&k->collection, range.first, range.count);
    } else if (collection_seek(&k->collection, range.first, &path, &element)) {
        reply_element(c, &k->collection, &element, shape);
        collection_remove_at(&k->collection, &path, element.member);
    }
    if (k->collection.nodes.head.type == TYPE_LIST)
        call_save(c, k, last ? EVENT_RPOP : EVENT_LPOP);
    else
        call_save(c, k, last ? EVENT_ZPOPMAX : EVENT_ZPOPMIN);
}

/* Opens the first of the command's keys that exists. Returns false if the handler has nothing more
 * to do. */
static bool open_first_found(struct call *c, enum head_type type, struct open_key *k, int *ret_arg)
{
    command_foreach_key (key, c->command, c->argv, c->argc) {
        if (!call_open(c, call_key(c, key.at), type, k))
            return false;
        if (k->found) {
            *ret_arg = key.at;
            return true;
        }
        open_key_close(k);
        *k = (struct open_key){0};
    }
    reply_null_array(c);
    return false;
}

void elements_blocking_pop(struct call *c, enum head_type type, bool last)
{
    OPEN_KEY_AUTO struct open_key k = {0};
    uint64_t timeout_ms;
    int arg;
    if (!call_arg_timeout(c, c->argc - 1, &timeout_ms) || !open_first_found(c, type, &k, &arg))
        return;
    reply_array(c, type == TYPE_LIST ? 2 : 3);
    reply_bulk(c, call_arg(c, arg));
    elements_pop(c, &k, 1, last, type == TYPE_LIST ? SHAPE_MEMBER : SHAPE_FLAT);
}

/* numkeys key [key ...] end [COUNT count] */
static bool parse_multi_pop(struct call *c, enum head_type type, bool *ret_last, int64_t *ret_count)
{
    int first_key = c->command->first;
    bool list = type == TYPE_LIST;
    int64_t keys;
    if (!call_arg_range(c, first_key - 1, 1, INT64_MAX, "ERR numkeys should be greater than 0",
                        &keys))
        return false;
    if (keys >= c->argc - first_key) {
        reply_syntax_error(c);
        return false;
    }
    int i = first_key + (int)keys;
    if (!call_arg_either(c, i++, list ? "left" : "min", list ? "right" : "max", ret_last))
        return false;
    if (i + 1 < c->argc && call_arg_is(c, i, "count")) {
        if (!call_arg_range(c, i + 1, 1, INT64_MAX, "ERR count should be greater than 0",
                            ret_count))
            return false;
        i += 2;
    }
    if (i < c->argc)
        reply_syntax_error(c);
    return i == c->argc;
}

void elements_multi_pop(struct call *c, enum head_type type)
{
    OPEN_KEY_AUTO struct open_key k = {0};
    uint64_t timeout_ms;
    int64_t count = 1;
    bool last;
    int arg;
    if (!parse_multi_pop(c, type, &last, &count) ||
        ((c->command->flags & CMD_BLOCKING) && !call_arg_timeout(c, 1, &timeout_ms)) ||
        !open_first_found(c, type, &k, &arg))
        return;
    reply_array(c, 2);
    reply_bulk(c, call_arg(c, arg));
    reply_array(c, rank_range_at_end((uint64_t)count, last, collection_count(&k.collection)).count);
    elements_pop(c, &k, (uint64_t)count, last, type == TYPE_LIST ? SHAPE_MEMBER : SHAPE_PAIR);
}

/* --- sorting --- */

/* A bottom-up merge sort. Positions are in bytes. */
void elements_sort(struct call *c, struct buffer *items, size_t size,
                   int (*compare)(const void *a, const void *b, const void *context),
                   const void *context)
{
    BUFFER_AUTO struct buffer merged = {0};
    const size_t len = items->len;
    for (size_t width = size; width < len; width *= 2) {
        buffer_clear(&merged);
        buffer_reserve(&merged, len);
        while (merged.len < len) {
            size_t left = merged.len, middle = left + width < len ? left + width : len;
            size_t right = middle, end = middle + width < len ? middle + width : len;
            while (left < middle && right < end) {
                if (!call_going(c))
                    return;
                bool in_order = compare(items->data + left, items->data + right, context) <= 0;
                size_t *next = in_order ? &left : &right;
                buffer_append(&merged, items->data + *next, size);
                *next += size;
            }
            buffer_append(&merged, items->data + left, middle - left);
            buffer_append(&merged, items->data + right, end - right);
        }
        const struct buffer spare = *items;
        *items = merged;
        merged = spare;
    }
}
