/* The commands on a range of a sorted set. A range by position, score or member is parsed, turned
 * into ranks, and then counted, returned, stored or removed. */
#include <math.h>
#include <stdlib.h>

#include "call/handlers.h"
#include "handlers/elements.h"
#include "types/collection_load.h"
#include "types/type_zset.h"

enum range_by { BY_RANK, BY_SCORE, BY_MEMBER };

struct bound {
    int64_t index;
    double score;
    struct slice member;
    int endless; /* by member: -1 for "-", 1 for "+" */
    bool exclusive;
};

struct range {
    enum range_by by;
    bool reverse, with_scores;
    int64_t offset, limit; /* a negative limit means no limit */
    struct bound min, max;
};

static struct range range_by(enum range_by by, bool reverse)
{
    return (struct range){.by = by, .reverse = reverse, .limit = -1};
}

/* --- parsing --- */

/* Redis is more lenient here than with a score: a bound may be empty, begin with a space, or
 * overflow. */
static bool parse_score_bound(struct call *c, struct slice text, struct bound *bound)
{
    struct buffer *copy = call_scratch(c);
    char *end;
    buffer_append_slice(copy, text);
    buffer_append_u8(copy, '\0');
    bound->exclusive = copy->data[0] == '(';
    bound->score = strtod((char *)copy->data + bound->exclusive, &end);
    return *end == '\0' && !isnan(bound->score);
}

static bool parse_member_bound(struct slice text, struct bound *bound)
{
    if (text.len == 0)
        return false;
    uint8_t kind = text.data[0];
    bound->member = slice_make(text.data + 1, text.len - 1);
    bound->endless = (kind == '+') - (kind == '-');
    bound->exclusive = kind == '(';
    return bound->endless != 0 ? text.len == 1 : kind == '(' || kind == '[';
}

static bool parse_bound(struct call *c, int i, enum range_by by, struct bound *bound)
{
    if (by == BY_RANK)
        return call_arg_i64(c, i, &bound->index);
    if (by == BY_SCORE ? parse_score_bound(c, call_arg(c, i), bound)
                       : parse_member_bound(call_arg(c, i), bound))
        return true;
    reply_error(c, by == BY_SCORE ? "ERR min or max is not a float"
                                  : "ERR min or max not valid string range item");
    return false;
}

/* The options after the bounds. Only ZRANGE and ZRANGESTORE take REV, BYSCORE and BYLEX. */
static bool parse_options(struct call *c, int first, struct range *range)
{
    bool stores = c->command->does == DO_zrangestore;
    bool general = stores || c->command->does == DO_zrange;
    for (int i = first; i < c->argc; i++) {
        if (!stores && call_arg_is(c, i, "withscores")) {
            range->with_scores = true;
        } else if (i + 2 < c->argc && call_arg_is(c, i, "limit")) {
            if (!call_arg_i64(c, i + 1, &range->offset) || !call_arg_i64(c, i + 2, &range->limit))
                return false;
            i += 2;
        } else if (general && !range->reverse && call_arg_is(c, i, "rev")) {
            range->reverse = true;
        } else if (general && range->by == BY_RANK && call_arg_is(c, i, "byscore")) {
            range->by = BY_SCORE;
        } else if (general && range->by == BY_RANK && call_arg_is(c, i, "bylex")) {
            range->by = BY_MEMBER;
        } else {
            reply_syntax_error(c);
            return false;
        }
    }
    if (range->by == BY_RANK && range->limit != -1)
        reply_error(c, "ERR syntax error, LIMIT is only supported in combination with either "
                       "BYSCORE or BYLEX");
    else if (range->by == BY_MEMBER && range->with_scores)
        reply_error(c, "ERR syntax error, WITHSCORES not supported in combination with BYLEX");
    else
        return true;
    return false;
}

/* --- from bounds to ranks --- */

/* The number of elements before the range if `bound` is its minimum, else up to its end. */
static uint64_t rank_at(struct collection *zset, enum range_by by, const struct bound *bound,
                        bool is_max)
{
    bool or_equal = is_max != bound->exclusive;
    if (by == BY_SCORE)
        return type_zset_below_score(zset, bound->score, or_equal);
    if (bound->endless != 0)
        return bound->endless < 0 ? 0 : collection_count(zset);
    return type_zset_below_member(zset, bound->member, or_equal);
}

static struct rank_range ranks_of(struct collection *zset, const struct range *range)
{
    uint64_t all = collection_count(zset);
    if (range->by == BY_RANK) {
        struct rank_range ranks = rank_range_between(range->min.index, range->max.index, all);
        if (range->reverse)
            ranks.first = all - ranks.first - ranks.count;
        return ranks;
    }
    uint64_t first = rank_at(zset, range->by, &range->min, false);
    uint64_t end = rank_at(zset, range->by, &range->max, true);
    uint64_t offset = (uint64_t)range->offset; /* a negative offset skips everything */
    /* After a cold node a rank is unknown. A guess would ask for nodes outside the range. */
    if (zset->nodes.rows->status != 0 || end <= first || offset >= end - first)
        return (struct rank_range){0, 0};
    struct rank_range ranks =
        rank_range_at_end((uint64_t)range->limit, range->reverse, end - first - offset);
    ranks.first += range->reverse ? first : first + offset;
    return ranks;
}

/* Parses "key min max [options]" from argv[key] on, and opens the key. On entry `range` has the
 * options that the command's name implies. */
static bool open_range(struct call *c, int key, struct range *range, struct open_key *ret_zset,
                       struct rank_range *ret_ranks)
{
    if (!parse_options(c, key + 3, range))
        return false;
    bool max_first = range->reverse && range->by != BY_RANK;
    if (!parse_bound(c, key + 1, range->by, max_first ? &range->max : &range->min) ||
        !parse_bound(c, key + 2, range->by, max_first ? &range->min : &range->max) ||
        !call_open(c, call_key(c, key), TYPE_ZSET, ret_zset))
        return false;
    *ret_ranks = ranks_of(&ret_zset->collection, range);
    return true;
}

/* --- commands --- */

static void reply_range(struct call *c, struct range range)
{
    OPEN_KEY_AUTO struct open_key zset = {0};
    struct rank_range ranks;
    if (open_range(c, 1, &range, &zset, &ranks))
        reply_element_array(c, &zset.collection, ranks, range.reverse,
                            element_shape_with(c, range.with_scores));
}

void cmd_zrange(struct call *c)
{
    reply_range(c, range_by(BY_RANK, false));
}

void cmd_zrevrange(struct call *c)
{
    reply_range(c, range_by(BY_RANK, true));
}

void cmd_zrangebyscore(struct call *c)
{
    reply_range(c, range_by(BY_SCORE, false));
}

void cmd_zrevrangebyscore(struct call *c)
{
    reply_range(c, range_by(BY_SCORE, true));
}

void cmd_zrangebylex(struct call *c)
{
    reply_range(c, range_by(BY_MEMBER, false));
}

void cmd_zrevrangebylex(struct call *c)
{
    reply_range(c, range_by(BY_MEMBER, true));
}

void cmd_zrangestore(struct call *c)
{
    OPEN_KEY_AUTO struct open_key source = {0}, target = {0};
    struct range range = range_by(BY_RANK, false);
    struct collection_walk walk;
    struct rank_range ranks;
    struct element element;
    if (!open_range(c, 2, &range, &source, &ranks) ||
        !call_open_anew(c, call_key(c, 1), TYPE_ZSET, &target))
        return;
    call_source_read(c, source.key, source.found);
    collection_walk(&source.collection, ranks.first, ranks.count, false, &walk);
    struct collection_load load = {.to = &target.collection};
    while (collection_next(&walk, &element))
        collection_load_add(&load, &element);
    collection_load_flush(&load);
    call_save(c, &target, EVENT_ZRANGESTORE);
    reply_int(c, (int64_t)ranks.count);
}

static void count_range(struct call *c, struct range range)
{
    OPEN_KEY_AUTO struct open_key zset = {0};
    struct rank_range ranks;
    if (open_range(c, 1, &range, &zset, &ranks))
        reply_int(c, (int64_t)ranks.count);
}

void cmd_zcount(struct call *c)
{
    count_range(c, range_by(BY_SCORE, false));
}

void cmd_zlexcount(struct call *c)
{
    count_range(c, range_by(BY_MEMBER, false));
}

static void remove_range(struct call *c, struct range range, enum event event)
{
    OPEN_KEY_AUTO struct open_key zset = {0};
    struct rank_range ranks;
    if (!open_range(c, 1, &range, &zset, &ranks))
        return;
    collection_remove(&zset.collection, ranks.first, ranks.count);
    call_save(c, &zset, event);
    reply_int(c, (int64_t)ranks.count);
}

void cmd_zremrangebyrank(struct call *c)
{
    remove_range(c, range_by(BY_RANK, false), EVENT_ZREMRANGEBYRANK);
}

void cmd_zremrangebyscore(struct call *c)
{
    remove_range(c, range_by(BY_SCORE, false), EVENT_ZREMRANGEBYSCORE);
}

void cmd_zremrangebylex(struct call *c)
{
    remove_range(c, range_by(BY_MEMBER, false), EVENT_ZREMRANGEBYLEX);
}
