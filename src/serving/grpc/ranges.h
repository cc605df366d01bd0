/* The set of distinct watched key ranges. Single keys and prefixes are found by hash, and other
 * ranges in a list. `key` and `end` are as in the Range message. */
#pragma once

#include "base/list.h"
#include "base/map.h"

#define RANGES_PREFIX_BYTES_MAX 255 /* longer prefixes go in the list `others` */

struct range {
    struct slice key, end;
    struct list_head idle; /* idle watchers; watch.c maintains this and `last` (initially 0) */
    int64_t last;          /* upper bound on the revisions of the range's announced events */

    struct list_node link; /* in `others` */
    unsigned refs;
    struct map *map;
    struct slice name; /* this range's key in `map` */
    uint8_t bytes[];
};

struct ranges {
    struct map *keys, *prefixes, *named_others;
    struct list_head others;
    unsigned lengths[RANGES_PREFIX_BYTES_MAX + 1]; /* number of prefixes of each length */
};

void ranges_init(struct ranges *r, uint64_t seed);
void ranges_free(struct ranges *r); /* `r` must be empty */

struct range *ranges_ref(struct ranges *r, struct slice key, struct slice end);
void ranges_unref(struct ranges *r, struct range *range);

bool ranges_is_empty(struct slice key, struct slice end);
bool ranges_has(const struct range *range, struct slice key);
/* Calls found() for each range that contains the key. found() must not add or remove ranges. */
void ranges_find(const struct ranges *r, struct slice key,
                 void (*found)(struct range *range, int64_t revision), int64_t revision);
