/* What the handlers of hashes, lists, sets and sorted sets share: arguments, replies of elements,
 * and the commands that differ only in their type.
 *
 * A function that parses returns false after it has replied with the error. The order in which a
 * handler parses arguments and opens keys decides which error a client gets, and is that of Redis
 * 7.0. */
#pragma once

#include "call/call_collection.h"

struct rank_range {
    uint64_t first, count;
};

/* Clamps the inclusive range start..stop to `all` elements. Negative indexes count from the end. */
struct rank_range rank_range_between(int64_t start, int64_t stop, uint64_t all);
/* The first or the last `count` ranks, or all if there are fewer. */
struct rank_range rank_range_at_end(uint64_t count, bool last, uint64_t all);

/* --- arguments --- */

/* Parses a non-negative integer. A NULL `error` selects the default text for a pop's count. */
bool call_arg_count(struct call *c, int i, const char *error, uint64_t *ret_count);
/* Parses one of two words, such as LEFT or RIGHT. */
bool call_arg_either(struct call *c, int i, const char *first, const char *second,
                     bool *ret_second);
/* The timeout of a blocking command, in seconds with a fraction. 0 means no timeout. */
bool call_arg_timeout(struct call *c, int i, uint64_t *ret_ms);

/* --- replies --- */

enum element_shape {
    SHAPE_MEMBER, /* for a hash, the field */
    SHAPE_VALUE,
    SHAPE_FLAT, /* the member, then its value or score */
    SHAPE_PAIR, /* like SHAPE_FLAT, in a nested array */
};

/* For WITHSCORES and WITHVALUES, which give pairs only in RESP3. */
enum element_shape element_shape_with(const struct call *c, bool with);
/* These reply with the elements of a valid range. Only reply_element_array() adds an array
 * header. */
void reply_elements(struct call *c, struct collection *from, struct rank_range range, bool reverse,
                    enum element_shape shape);
void reply_element_array(struct call *c, struct collection *from, struct rank_range range,
                         bool reverse, enum element_shape shape);
void reply_members_as_set(struct call *c, struct collection *from);

/* --- sorting --- */

/* A stable sort of items of `size` bytes. Unlike qsort(), it stops when call_going() returns false,
 * and then leaves the order unspecified. */
void elements_sort(struct call *c, struct buffer *items, size_t size,
                   int (*compare)(const void *a, const void *b, const void *context),
                   const void *context);

/* --- whole commands, on the key at argv[1] --- */

void elements_count(struct call *c, enum head_type type); /* HLEN, LLEN, SCARD and so on */
void elements_scan(struct call *c, enum head_type type);
/* HRANDFIELD, SRANDMEMBER, ZRANDMEMBER. `with` is the option that adds values or scores, or NULL.
 */
void elements_sample(struct call *c, enum head_type type, const char *with);
/* HDEL, SREM, ZREM */
void elements_remove(struct call *c, enum head_type type,
                     bool (*remove)(struct collection *from, struct slice member),
                     enum event event);

/* --- pops from either end of a list or sorted set --- */

/* Replies with the elements, without a header, removes them and saves the key. */
void elements_pop(struct call *c, struct open_key *k, uint64_t count, bool last,
                  enum element_shape shape);
/* One non-blocking attempt of BLPOP, BRPOP, BZPOPMIN or BZPOPMAX. */
void elements_blocking_pop(struct call *c, enum head_type type, bool last);
/* LMPOP, ZMPOP, and one non-blocking attempt of BLMPOP or BZMPOP. */
void elements_multi_pop(struct call *c, enum head_type type);
