/* SORT and SORT_RO.
 *
 * The patterns of BY and GET build keys from elements, so no argument names these keys. A run
 * requests each with call_reach(). It continues past a key that is not available yet, so that many
 * are fetched at once. The result comes from a run that had all keys, so it shows one point in
 * time. */
#include <errno.h>
#include <math.h>
#include <stdlib.h>

#include "call/handlers.h"
#include "handlers/elements.h"
#include "handlers/keywords.h"
#include "types/collection_load.h"
#include "types/type_hash.h"

#define ROUND_BYTES 4096 /* one call_going() for each chunk of this size in a weight */

/* "prefix*suffix" names a string, and "prefix*suffix->field" a field of a hash. */
struct pattern {
    struct slice prefix, suffix, field;
    bool has_star; /* without `*` the pattern names no key */
    bool itself;   /* the pattern is "#": the element itself */
};

struct item {
    struct slice member;
    union {
        double number;
        struct { /* for ALPHA with BY: a range in sort.texts */
            uint32_t at, len;
            bool found;
        } text;
    };
};

struct sort {
    struct pattern by;
    struct buffer gets; /* struct pattern */
    int64_t offset, count;
    bool unsorted, descending, alpha;
    int target_arg; /* argv index of the STORE key, or 0 */

    struct open_key source, target;
    struct buffer items; /* struct item */
    struct buffer texts;
    struct buffer key, value; /* set by the last look_up() */
};

static void sort_free(struct sort *s)
{
    open_key_close(&s->source);
    open_key_close(&s->target);
    buffer_free(&s->gets);
    buffer_free(&s->items);
    buffer_free(&s->texts);
    buffer_free(&s->key);
    buffer_free(&s->value);
}

/* --- arguments --- */

static struct pattern pattern_of(struct slice text)
{
    const uint8_t *star = text.len > 0 ? memchr(text.data, '*', text.len) : NULL;
    if (star == NULL)
        return (struct pattern){.itself = slice_equal(text, slice_str("#"))};
    const uint8_t *rest = star + 1, *end = text.data + text.len;
    const uint8_t *arrow = memmem(rest, (size_t)(end - rest), "->", 2);
    bool has_field = arrow != NULL && arrow + 2 < end;
    return (struct pattern){
        .prefix = slice_make(text.data, (size_t)(star - text.data)),
        .suffix = slice_make(rest, (size_t)((has_field ? arrow : end) - rest)),
        .field = has_field ? slice_make(arrow + 2, (size_t)(end - arrow - 2)) : (struct slice){0},
        .has_star = true,
    };
}

static bool take_by(struct call *c, int i, void *ctx)
{
    struct sort *s = ctx;
    s->by = pattern_of(call_arg(c, i));
    s->unsorted |= !s->by.has_star;
    return true;
}

static bool take_limit(struct call *c, int i, void *ctx)
{
    struct sort *s = ctx;
    return call_arg_i64(c, i, &s->offset) && call_arg_i64(c, i + 1, &s->count);
}

static bool take_get(struct call *c, int i, void *ctx)
{
    struct sort *s = ctx;
    const struct pattern get = pattern_of(call_arg(c, i));
    buffer_append(&s->gets, &get, sizeof(get));
    return true;
}

static bool parse_options(struct call *c, struct sort *s)
{
    enum { BY, LIMIT, GET, ASC, DESC, ALPHA, STORE, KEYWORDS };
    static const struct keyword keywords[KEYWORDS + 1] = {
        [BY] = {.name = "by", .values = 1, .take = take_by},
        [LIMIT] = {.name = "limit", .values = 2, .take = take_limit},
        [GET] = {.name = "get", .values = 1, .take = take_get},
        [ASC] = {.name = "asc"},
        [DESC] = {.name = "desc"},
        [ALPHA] = {.name = "alpha"},
        [STORE] = {.name = "store", .values = 1},
    };
    int at[KEYWORDS] = {0};
    if (!keywords_parse(c, 2, keywords, c->command->does == DO_sort ? 0 : KEYWORD_BIT(STORE), s,
                        at))
        return false;
    s->descending = at[DESC] > at[ASC];
    s->alpha = at[ALPHA] != 0;
    s->target_arg = at[STORE] != 0 ? at[STORE] + 1 : 0;
    if (s->gets.len == 0)
        buffer_append(&s->gets, &(struct pattern){.itself = true}, sizeof(struct pattern));
    return true;
}

static struct rank_range limit_range(const struct sort *s)
{
    uint64_t all = collection_count(&s->source.collection);
    uint64_t first = s->offset < 0 ? 0 : (uint64_t)s->offset < all ? (uint64_t)s->offset : all;
    bool to_end = s->count < 0 || (uint64_t)s->count > all - first;
    return (struct rank_range){first, to_end ? all - first : (uint64_t)s->count};
}

/* --- keys --- */

/* Like call_going(), but stays true after a cold key or node while more of them can be
 * collected. */
static bool goes_on(struct call *c)
{
    return call_going(c) || !c->trees->stopped;
}

static bool read_field(struct call *c, const struct key *key, struct slice field,
                       struct buffer *out)
{
    OPEN_KEY_AUTO struct open_key hash = {0};
    struct slice value;
    if (!call_open(c, key, TYPE_HASH, &hash) || !type_hash_get(&hash.collection, field, &value))
        return false;
    buffer_append_slice(out, value);
    return true;
}

/* Puts the pattern's value for this member in s->value. Returns false, leaving s->value empty, if
 * there is none. */
static bool look_up(struct call *c, struct sort *s, const struct pattern *p, struct slice member)
{
    enum head_type type = 0;
    struct record record;
    struct key key;
    buffer_clear(&s->value);
    if (p->itself)
        buffer_append_slice(&s->value, member);
    if (!p->has_star || p->prefix.len + member.len + p->suffix.len > KEY_BYTES_MAX)
        return p->itself;
    buffer_clear(&s->key);
    buffer_reserve(&s->key, 1); /* avoids a NULL pointer for an empty key */
    buffer_append_slice(&s->key, p->prefix);
    buffer_append_slice(&s->key, member);
    buffer_append_slice(&s->key, p->suffix);
    if (!call_reach(c, buffer_slice(&s->key), &key))
        return false;
    if (p->field.len > 0 && call_type(c, &key, &type) == 0 && type == TYPE_HASH)
        return read_field(c, &key, p->field, &s->value);
    int st = call_read(c, &key, &record);
    if (!call_ends(st))
        call_source_read(c, &key, st == 0);
    if (st != 0 || p->field.len > 0 || record_typed(&record))
        return false;
    buffer_append_slice(&s->value, record.value);
    return true;
}

static bool open_source(struct call *c, struct sort *s)
{
    const struct key *key = call_key(c, 1);
    enum head_type type = TYPE_LIST;
    if (call_ends(call_type(c, key, &type)) ||
        !call_open(c, key, type == TYPE_SET || type == TYPE_ZSET ? type : TYPE_LIST, &s->source))
        return false;
    call_source_read(c, key, s->source.found);
    /* The order of a set is arbitrary, so neither a stored list nor a script may depend on it. */
    if (s->unsorted && type == TYPE_SET && (s->target_arg != 0 || c->in_script)) {
        s->unsorted = false;
        s->alpha = true;
        s->by.has_star = false;
    }
    s->descending &= !(s->unsorted && type == TYPE_SET);
    if (!s->by.has_star)
        s->by = (struct pattern){.itself = true};
    return true;
}

/* --- sorting --- */

/* Unlike a score, a weight may be empty or begin with spaces. */
static bool parse_weight(struct buffer *text, double *ret_number)
{
    char *end;
    buffer_append_u8(text, '\0');
    errno = 0;
    *ret_number = strtod((const char *)text->data, &end);
    return *end == '\0' && errno != ERANGE && !isnan(*ret_number);
}

/* Returns false if the weight is not a number. A missing weight counts as 0, or with ALPHA as less
 * than any text. */
static bool weigh(struct call *c, struct sort *s, struct item *item)
{
    if (s->unsorted || (s->alpha && s->by.itself))
        return true;
    bool found = look_up(c, s, &s->by, item->member);
    for (size_t rounds = s->value.len / ROUND_BYTES; rounds > 0 && call_going(c);)
        rounds--;
    if (!s->alpha)
        return parse_weight(&s->value, &item->number);
    item->text.found = found;
    item->text.at = (uint32_t)s->texts.len; /* call_may_hold() keeps it small */
    item->text.len = (uint32_t)s->value.len;
    buffer_append_slice(&s->texts, buffer_slice(&s->value));
    return true;
}

/* Without sorting, reads only the range of LIMIT. Returns false after an error reply. */
static bool load_items(struct call *c, struct sort *s, struct rank_range range)
{
    uint64_t all = collection_count(&s->source.collection);
    bool reverse = s->unsorted && s->descending, numbers = true;
    struct collection_walk walk;
    struct element element;
    if (!s->unsorted)
        range = (struct rank_range){0, all};
    if (!call_may_hold(c, range.count * sizeof(struct item)))
        return true;
    buffer_reserve(&s->texts, 1);
    collection_walk(&s->source.collection, reverse ? all - range.first - range.count : range.first,
                    range.count, reverse, &walk);
    while (goes_on(c) && collection_next(&walk, &element)) {
        struct item item = {.member = element.member};
        numbers &= weigh(c, s, &item);
        if (call_may_hold(c, s->items.len + s->texts.len))
            buffer_append(&s->items, &item, sizeof(item));
    }
    if (!numbers)
        reply_error(c, "ERR One or more scores can't be converted into double");
    return numbers;
}

static struct slice text_of(const struct sort *s, const struct item *item)
{
    return slice_make(s->texts.data + item->text.at, item->text.len);
}

static int by_weight(const void *a, const void *b, const void *context)
{
    const struct sort *s = context;
    const struct item *x = s->descending ? b : a, *y = s->descending ? a : b;
    if (s->alpha && !s->by.itself)
        return x->text.found != y->text.found ? x->text.found - y->text.found
                                              : slice_compare(text_of(s, x), text_of(s, y));
    if (!s->alpha && x->number != y->number)
        return x->number < y->number ? -1 : 1;
    return slice_compare(x->member, y->member);
}

/* --- the result --- */

static void deliver(struct call *c, struct sort *s, struct rank_range range)
{
    const struct item *items = (const struct item *)(const void *)s->items.data;
    const struct pattern *gets = (const struct pattern *)(const void *)s->gets.data;
    uint64_t each = s->gets.len / sizeof(*gets), total = range.count * each;
    struct collection_load load = {.to = &s->target.collection};
    CHECK((range.first + range.count) * sizeof(*items) <= s->items.len);
    if (s->target_arg == 0)
        reply_array(c, total);
    for (uint64_t n = 0; n < total && goes_on(c); n++) {
        bool found = look_up(c, s, &gets[n % each], items[range.first + n / each].member);
        if (c->trees->status != 0)
            continue;
        if (s->target_arg != 0)
            collection_load_add(&load, &(struct element){.member = buffer_slice(&s->value)});
        else if (found)
            reply_bulk(c, buffer_slice(&s->value));
        else
            reply_null(c);
    }
    if (s->target_arg != 0) {
        collection_load_flush(&load);
        call_save(c, &s->target, EVENT_SORTSTORE);
        reply_int(c, (int64_t)total);
    }
}

void cmd_sort(struct call *c)
{
    __attribute__((cleanup(sort_free))) struct sort s = {.count = -1};
    if (!parse_options(c, &s) || !open_source(c, &s) ||
        (s.target_arg != 0 && !call_open_anew(c, call_key(c, s.target_arg), TYPE_LIST, &s.target)))
        return;
    struct rank_range range = limit_range(&s);
    if (!load_items(c, &s, range))
        return;
    if (s.unsorted)
        range.first = 0;
    else
        elements_sort(c, &s.items, sizeof(struct item), by_weight, &s);
    if (call_going(c))
        deliver(c, &s, range);
}

void cmd_sort_ro(struct call *c)
{
    cmd_sort(c);
}
