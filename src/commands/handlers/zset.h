/* Parts of the sorted sets' handlers that other commands build on. As in elements.h, a function
 * that parses returns false after it has replied with the error. */
#pragma once

#include "handlers/elements.h"

/* Parses a double that is not NaN. A NULL `error` selects the default text. */
bool call_arg_score(struct call *c, int i, const char *error, double *ret_score);

enum zadd_flags {
    ZADD_NX = 1 << 0,
    ZADD_XX = 1 << 1,
    ZADD_GT = 1 << 2,
    ZADD_LT = 1 << 3,
    ZADD_INCR = 1 << 4,
    ZADD_CH = 1 << 5, /* only the reply depends on it */
};

unsigned zadd_flag(const struct call *c, int i); /* 0 if argv[i] is not a ZADD option */

enum zadd_result { ZADD_SKIPPED, ZADD_UNCHANGED, ZADD_UPDATED, ZADD_ADDED, ZADD_NAN };

/* One member of a ZADD. With ZADD_INCR, *score becomes the sum. Without flags, an unchanged score
 * counts as ZADD_UPDATED. */
enum zadd_result zset_add(struct collection *zset, struct slice member, double *score,
                          unsigned flags);
