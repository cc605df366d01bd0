/* Notices that eviction may have spoiled a move. A write such as HINCRBY *builds* on what its key
 * holds. If Torc has evicted that key, the result is a value that the source never had.
 *
 * Torc does not say which keys it has evicted. So a move fails once a keyspace has got such a write
 * and has also been above its limit. The count of evictions lags, but the size shows an excess
 * before the first of them. */
#pragma once

#include "transfer/follow/applier.h"

struct evictions { /* of one keyspace; all zero at first */
    int64_t count; /* at the last check */
    bool is_cache; /* then */
    bool has_exceeded;
    bool has_built; /* the caller sets it */
};

/* Whether the write builds on stored data. `deleted` carries state from one write to the next. */
bool evictions_write_builds(size_t argc, const struct slice *argv, struct buffer *deleted);

enum evictions_moment { EVICTIONS_BEGIN, EVICTIONS_DURING, EVICTIONS_END };

/* ST_LIMIT: keys of the database may be wrong. If its policy lets any key go, it is flushed. */
int evictions_check(struct evictions *e, struct applier *applier, int database,
                    enum evictions_moment moment, struct failure *failure);
