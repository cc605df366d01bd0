/* The commands of sorted sets that name members, and the pops. Ranges are in zset_range.c, and the
 * commands that combine several keys in combine.c. */
#include "handlers/zset.h"

#include <math.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/number.h"
#include "call/handlers.h"
#include "types/type_zset.h"

static bool open_zset(struct call *c, struct open_key *ret_zset)
{
    return call_open(c, call_key(c, 1), TYPE_ZSET, ret_zset);
}

/* --- scores --- */

bool call_arg_score(struct call *c, int i, const char *error, double *ret_score)
{
    if (element_parse_score(call_arg(c, i), ret_score))
        return true;
    reply_error(c, "%s", error != NULL ? error : "ERR value is not a valid float");
    return false;
}

/* --- adding and removing --- */

enum zadd_result zset_add(struct collection *zset, struct slice member, double *score,
                          unsigned flags)
{
    double old;
    if (flags == 0) /* nothing depends on the old score, so one lookup is enough */
        return type_zset_set(zset, member, *score) ? ZADD_ADDED : ZADD_UPDATED;
    if (!type_zset_score(zset, member, &old)) {
        if (flags & ZADD_XX)
            return ZADD_SKIPPED;
        type_zset_set(zset, member, *score);
        return ZADD_ADDED;
    }
    if (flags & ZADD_NX)
        return ZADD_SKIPPED;
    if (flags & ZADD_INCR)
        *score += old;
    if (isnan(*score))
        return ZADD_NAN;
    if (((flags & ZADD_GT) && *score <= old) || ((flags & ZADD_LT) && *score >= old))
        return ZADD_SKIPPED;
    type_zset_set(zset, member, *score);
    return *score == old ? ZADD_UNCHANGED : ZADD_UPDATED;
}

unsigned zadd_flag(const struct call *c, int i)
{
    static const char *const words[] = {"nx", "xx", "gt", "lt", "incr", "ch"}; /* in bit order */
    for (unsigned bit = 0; bit < ARRAY_SIZE(words); bit++)
        if (call_arg_is(c, i, words[bit]))
            return 1u << bit;
    return 0;
}

/* `rest` is the number of arguments after the options. */
static bool check_zadd_options(struct call *c, unsigned flags, int rest)
{
    if (rest == 0 || rest % 2 != 0)
        reply_syntax_error(c);
    else if ((flags & ZADD_NX) && (flags & ZADD_XX))
        reply_error(c, "ERR XX and NX options at the same time are not compatible");
    else if (__builtin_popcount(flags & (ZADD_NX | ZADD_GT | ZADD_LT)) > 1)
        reply_error(c, "ERR GT, LT, and/or NX options at the same time are not compatible");
    else if ((flags & ZADD_INCR) && rest > 2)
        reply_error(c, "ERR INCR option supports a single increment-element pair");
    else
        return true;
    return false;
}

static void zadd(struct call *c, unsigned flags)
{
    OPEN_KEY_AUTO struct open_key zset = {0};
    enum zadd_result result = ZADD_SKIPPED;
    int64_t counted = 0;
    int first = 2;
    for (unsigned flag; first < c->argc && (flag = zadd_flag(c, first)) != 0; first++)
        flags |= flag;
    if (!check_zadd_options(c, flags, c->argc - first))
        return;
    int pairs = (c->argc - first) / 2;
    MEM_AUTO double *scores = mem_alloc((size_t)pairs * sizeof(*scores));
    for (int i = 0; i < pairs; i++)
        if (!call_arg_score(c, first + 2 * i, NULL, &scores[i]))
            return;
    if (!open_zset(c, &zset))
        return;
    for (int i = 0; i < pairs; i++) {
        result = zset_add(&zset.collection, call_arg(c, first + 2 * i + 1), &scores[i], flags);
        counted += result == ZADD_ADDED || (result == ZADD_UPDATED && (flags & ZADD_CH));
    }
    call_save(c, &zset, flags & ZADD_INCR ? EVENT_ZINCR : EVENT_ZADD);
    if (!(flags & ZADD_INCR))
        reply_int(c, counted);
    else if (result == ZADD_NAN)
        reply_error(c, "ERR resulting score is not a number (NaN)");
    else if (result == ZADD_SKIPPED)
        reply_null(c);
    else
        reply_double(c, scores[0]);
}

void cmd_zadd(struct call *c)
{
    zadd(c, 0);
}

void cmd_zincrby(struct call *c)
{
    zadd(c, ZADD_INCR);
}

void cmd_zrem(struct call *c)
{
    elements_remove(c, TYPE_ZSET, type_zset_remove, EVENT_ZREM);
}

/* --- pops --- */

static void pop(struct call *c, bool highest)
{
    OPEN_KEY_AUTO struct open_key zset = {0};
    bool counted = c->argc == 3;
    uint64_t count = 1;
    if (c->argc > 3) {
        reply_syntax_error(c);
        return;
    }
    if ((counted && !call_arg_count(c, 2, NULL, &count)) || !open_zset(c, &zset))
        return;
    enum element_shape shape = counted ? element_shape_with(c, true) : SHAPE_FLAT;
    count = rank_range_at_end(count, highest, collection_count(&zset.collection)).count;
    reply_array(c, shape == SHAPE_FLAT ? 2 * count : count);
    elements_pop(c, &zset, count, highest, shape);
}

void cmd_zpopmin(struct call *c)
{
    pop(c, false);
}

void cmd_zpopmax(struct call *c)
{
    pop(c, true);
}

void cmd_bzpopmin(struct call *c)
{
    elements_blocking_pop(c, TYPE_ZSET, false);
}

void cmd_bzpopmax(struct call *c)
{
    elements_blocking_pop(c, TYPE_ZSET, true);
}

void cmd_zmpop(struct call *c)
{
    elements_multi_pop(c, TYPE_ZSET);
}

void cmd_bzmpop(struct call *c)
{
    elements_multi_pop(c, TYPE_ZSET);
}

/* --- reads --- */

static void reply_score(struct call *c, struct open_key *zset, struct slice member)
{
    double score;
    if (type_zset_score(&zset->collection, member, &score))
        reply_double(c, score);
    else
        reply_null(c);
}

void cmd_zscore(struct call *c)
{
    OPEN_KEY_AUTO struct open_key zset = {0};
    if (open_zset(c, &zset))
        reply_score(c, &zset, call_arg(c, 2));
}

void cmd_zmscore(struct call *c)
{
    OPEN_KEY_AUTO struct open_key zset = {0};
    if (!open_zset(c, &zset))
        return;
    reply_array(c, (uint64_t)c->argc - 2);
    for (int i = 2; i < c->argc; i++)
        reply_score(c, &zset, call_arg(c, i));
}

static void reply_rank(struct call *c, bool reverse)
{
    OPEN_KEY_AUTO struct open_key zset = {0};
    bool with_score = c->argc == 4 && call_arg_is(c, 3, "withscore");
    uint64_t rank;
    double score;
    if (c->argc > 3 && !with_score) {
        (c->argc == 4 && call_redis_74(c) ? reply_syntax_error : reply_arity_error)(c);
        return;
    }
    if (!open_zset(c, &zset))
        return;
    if (!type_zset_rank(&zset.collection, call_arg(c, 2), &rank, &score)) {
        (with_score ? reply_null_array : reply_null)(c);
        return;
    }
    if (with_score)
        reply_array(c, 2);
    reply_int(c, (int64_t)(reverse ? collection_count(&zset.collection) - 1 - rank : rank));
    if (with_score)
        reply_double(c, score);
}

void cmd_zrank(struct call *c)
{
    reply_rank(c, false);
}

void cmd_zrevrank(struct call *c)
{
    reply_rank(c, true);
}

void cmd_zcard(struct call *c)
{
    elements_count(c, TYPE_ZSET);
}

void cmd_zrandmember(struct call *c)
{
    elements_sample(c, TYPE_ZSET, "withscores");
}

void cmd_zscan(struct call *c)
{
    elements_scan(c, TYPE_ZSET);
}
