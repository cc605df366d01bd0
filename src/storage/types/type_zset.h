/* Sorted sets. See collection.h for the usage rules and common operations. A range by score or by
 * member is converted to two ranks here, and is then counted, walked or removed by rank. Callers
 * must not pass NaN scores. */
#pragma once

#include "types/collection.h"

/* These three return false if the member is absent. */
bool type_zset_score(struct collection *c, struct slice member, double *ret_score);
bool type_zset_rank(struct collection *c, struct slice member, uint64_t *ret_rank,
                    double *ret_score);
bool type_zset_remove(struct collection *c, struct slice member);
/* Returns true if the member is new. Setting an unchanged score writes nothing. */
bool type_zset_set(struct collection *c, struct slice member, double score);

/* Counts the elements with a score < `score`, or <= if `or_equal`. */
uint64_t type_zset_below_score(struct collection *c, double score, bool or_equal);
/* Like type_zset_below_score(), but compares members. They must ascend with their ranks, as they do
 * when all scores are equal. Otherwise the result is unspecified, but at most the count. */
uint64_t type_zset_below_member(struct collection *c, struct slice member, bool or_equal);
