/* The list commands. A blocking command's handler makes one non-blocking attempt, as inside
 * MULTI. */
#include "call/handlers.h"
#include "handlers/elements.h"
#include "types/type_list.h"

enum end { LEFT, RIGHT };
enum if_missing { SKIP, CREATE };

static bool open_list(struct call *c, int i, struct open_key *ret_list)
{
    return call_open(c, call_key(c, i), TYPE_LIST, ret_list);
}

static uint64_t length(const struct open_key *list)
{
    return collection_count(&list->collection);
}

/* A negative index counts from the end. An index outside the list gives a rank beyond its end. */
static uint64_t rank_of(const struct open_key *list, int64_t index)
{
    return (uint64_t)index + (index < 0 ? length(list) : 0);
}

static uint64_t magnitude(int64_t value)
{
    return value < 0 ? -(uint64_t)value : (uint64_t)value;
}

/* --- pushes and pops --- */

static void push(struct call *c, enum end end, enum if_missing if_missing)
{
    bool right = end == RIGHT, creates = if_missing == CREATE;
    OPEN_KEY_AUTO struct open_key list = {0};
    if (!open_list(c, 1, &list))
        return;
    for (int i = 2; i < c->argc && (creates || list.found); i++)
        type_list_insert(&list.collection, right ? length(&list) : 0, call_arg(c, i));
    reply_int(c, (int64_t)length(&list));
    call_save(c, &list, right ? EVENT_RPUSH : EVENT_LPUSH);
}

void cmd_lpush(struct call *c)
{
    push(c, LEFT, CREATE);
}

void cmd_rpush(struct call *c)
{
    push(c, RIGHT, CREATE);
}

void cmd_lpushx(struct call *c)
{
    push(c, LEFT, SKIP);
}

void cmd_rpushx(struct call *c)
{
    push(c, RIGHT, SKIP);
}

static void pop(struct call *c, enum end end)
{
    bool right = end == RIGHT;
    OPEN_KEY_AUTO struct open_key list = {0};
    bool counted = c->argc == 3;
    uint64_t count = 1;
    if (c->argc > 3) {
        reply_arity_error(c);
        return;
    }
    if ((counted && !call_arg_count(c, 2, NULL, &count)) || !open_list(c, 1, &list))
        return;
    if (!list.found) {
        (counted ? reply_null_array : reply_null)(c);
        return;
    }
    if (counted)
        reply_array(c, rank_range_at_end(count, right, length(&list)).count);
    elements_pop(c, &list, count, right, SHAPE_MEMBER);
}

void cmd_lpop(struct call *c)
{
    pop(c, LEFT);
}

void cmd_rpop(struct call *c)
{
    pop(c, RIGHT);
}

void cmd_blpop(struct call *c)
{
    elements_blocking_pop(c, TYPE_LIST, false);
}

void cmd_brpop(struct call *c)
{
    elements_blocking_pop(c, TYPE_LIST, true);
}

void cmd_lmpop(struct call *c)
{
    elements_multi_pop(c, TYPE_LIST);
}

void cmd_blmpop(struct call *c)
{
    elements_multi_pop(c, TYPE_LIST);
}

/* --- moves --- */

static void move(struct call *c, enum end from, enum end to)
{
    bool from_right = from == RIGHT, to_right = to == RIGHT;
    OPEN_KEY_AUTO struct open_key source = {0}, other = {0};
    bool rotates = slice_equal(call_arg(c, 1), call_arg(c, 2));
    struct open_key *target = rotates ? &source : &other;
    enum event popped = from_right ? EVENT_RPOP : EVENT_LPOP;
    struct element element = {0}; /* stays empty if cold; the push still finds its cold nodes */
    uint64_t timeout_ms;
    if (((c->command->flags & CMD_BLOCKING) && !call_arg_timeout(c, c->argc - 1, &timeout_ms)) ||
        !open_list(c, 1, &source))
        return;
    if (!source.found) {
        reply_null(c);
        return;
    }
    if (!rotates && !open_list(c, 2, target))
        return;
    collection_at(&source.collection, from_right ? length(&source) - 1 : 0, &element);
    reply_bulk(c, element.member);
    type_list_insert(&target->collection, to_right ? length(target) : 0, element.member);
    collection_remove(&source.collection, from_right ? length(&source) - 1 : 0, 1);
    call_save(c, target, to_right ? EVENT_RPUSH : EVENT_LPUSH);
    if (rotates)
        call_event(c, popped, source.key);
    else
        call_save(c, &source, popped);
}

void cmd_lmove(struct call *c)
{
    bool from_right, to_right;
    if (call_arg_either(c, 3, "left", "right", &from_right) &&
        call_arg_either(c, 4, "left", "right", &to_right))
        move(c, from_right ? RIGHT : LEFT, to_right ? RIGHT : LEFT);
}

void cmd_blmove(struct call *c)
{
    cmd_lmove(c);
}

void cmd_rpoplpush(struct call *c)
{
    move(c, RIGHT, LEFT);
}

void cmd_brpoplpush(struct call *c)
{
    move(c, RIGHT, LEFT);
}

/* --- by position --- */

void cmd_llen(struct call *c)
{
    elements_count(c, TYPE_LIST);
}

void cmd_lindex(struct call *c)
{
    OPEN_KEY_AUTO struct open_key list = {0};
    struct element element;
    int64_t index = 0;
    if (!open_list(c, 1, &list) || (list.found && !call_arg_i64(c, 2, &index)))
        return;
    if (collection_at(&list.collection, rank_of(&list, index), &element))
        reply_bulk(c, element.member);
    else
        reply_null(c);
}

void cmd_lset(struct call *c)
{
    OPEN_KEY_AUTO struct open_key list = {0};
    int64_t index = 0;
    if (!open_list(c, 1, &list) || (list.found && !call_arg_i64(c, 2, &index)))
        return;
    if (rank_of(&list, index) >= length(&list)) {
        reply_error(c, list.found ? "ERR index out of range" : "ERR no such key");
        return;
    }
    type_list_set(&list.collection, rank_of(&list, index), call_arg(c, 3));
    call_save(c, &list, EVENT_LSET);
    reply_ok(c);
}

/* Parses "key start stop", and opens the list. */
static bool open_range(struct call *c, struct open_key *ret_list, struct rank_range *ret_range)
{
    int64_t start, stop;
    if (!call_arg_i64(c, 2, &start) || !call_arg_i64(c, 3, &stop) || !open_list(c, 1, ret_list))
        return false;
    *ret_range = rank_range_between(start, stop, length(ret_list));
    return true;
}

void cmd_lrange(struct call *c)
{
    OPEN_KEY_AUTO struct open_key list = {0};
    struct rank_range range;
    if (open_range(c, &list, &range))
        reply_element_array(c, &list.collection, range, false, SHAPE_MEMBER);
}

void cmd_ltrim(struct call *c)
{
    OPEN_KEY_AUTO struct open_key list = {0};
    struct rank_range kept;
    if (!open_range(c, &list, &kept))
        return;
    collection_remove(&list.collection, kept.first + kept.count, UINT64_MAX);
    collection_remove(&list.collection, 0, kept.first);
    if (!call_save(c, &list, EVENT_LTRIM) && list.found)
        call_event(c, EVENT_LTRIM, list.key); /* also when nothing was removed, as in Redis */
    reply_ok(c);
}

/* --- by value --- */

void cmd_linsert(struct call *c)
{
    OPEN_KEY_AUTO struct open_key list = {0};
    struct collection_walk walk;
    uint64_t passed = 0;
    bool after;
    if (!call_arg_either(c, 2, "before", "after", &after) || !open_list(c, 1, &list))
        return;
    collection_search(&list.collection, 0, UINT64_MAX, false, &walk);
    if (!type_list_find(&walk, call_arg(c, 3), &passed)) {
        reply_int(c, list.found ? -1 : 0);
        return;
    }
    type_list_insert(&list.collection, after ? passed : passed - 1, call_arg(c, 4));
    reply_int(c, (int64_t)length(&list));
    call_save(c, &list, EVENT_LINSERT);
}

void cmd_lrem(struct call *c)
{
    OPEN_KEY_AUTO struct open_key list = {0};
    int64_t count;
    if (!call_arg_i64(c, 2, &count) || !open_list(c, 1, &list))
        return;
    uint64_t limit = count == 0 ? UINT64_MAX : magnitude(count);
    reply_int(c, (int64_t)type_list_remove(&list.collection, call_arg(c, 3), limit, count < 0));
    call_save(c, &list, EVENT_LREM);
}

struct lpos_options {
    int64_t rank;           /* which match to return first; negative counts from the end */
    uint64_t count, maxlen; /* 0: no limit */
    bool counted;
};

static bool parse_lpos_option(struct call *c, int i, struct lpos_options *options)
{
    bool has_value = i + 1 < c->argc;
    if (has_value && call_arg_is(c, i, "count")) {
        options->counted = true;
        return call_arg_count(c, i + 1, "ERR COUNT can't be negative", &options->count);
    }
    if (has_value && call_arg_is(c, i, "maxlen"))
        return call_arg_count(c, i + 1, "ERR MAXLEN can't be negative", &options->maxlen);
    if (!has_value || !call_arg_is(c, i, "rank")) {
        reply_syntax_error(c);
        return false;
    }
    if (!call_arg_range(c, i + 1, -INT64_MAX, INT64_MAX, NULL, &options->rank))
        return false;
    if (options->rank == 0)
        reply_error(c, "ERR RANK can't be zero: use 1 to start from the first match, 2 from the "
                       "second ... or use negative to start from the end of the list");
    return options->rank != 0;
}

void cmd_lpos(struct call *c)
{
    OPEN_KEY_AUTO struct open_key list = {0};
    struct lpos_options options = {.rank = 1, .count = 1};
    struct buffer *positions = call_scratch(c); /* 64 bits each */
    struct collection_walk walk;
    uint64_t passed = 0, matches = 0, found = 0;
    for (int i = 3; i < c->argc; i += 2)
        if (!parse_lpos_option(c, i, &options))
            return;
    if (!open_list(c, 1, &list))
        return;
    bool reverse = options.rank < 0;
    struct rank_range range =
        rank_range_at_end(options.maxlen > 0 ? options.maxlen : UINT64_MAX, reverse, length(&list));
    collection_search(&list.collection, range.first, range.count, reverse, &walk);
    while ((options.count == 0 || found < options.count) &&
           type_list_find(&walk, call_arg(c, 2), &passed)) {
        if (++matches < magnitude(options.rank))
            continue;
        buffer_append_u64(positions, reverse ? length(&list) - passed : passed - 1);
        found++;
    }
    if (options.counted)
        reply_array(c, found);
    else if (found == 0)
        reply_null(c);
    for (size_t at = 0; at < positions->len && call_going(c); at += sizeof(uint64_t))
        reply_int(c, (int64_t)bytes_get_u64(positions->data + at));
}
