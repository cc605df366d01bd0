/* The ranges of keys that are watched, each once. Keys and prefixes are found by hash, and other
 * ranges in a list. `key` and `end` are as in the message Range. */
#pragma once

#include "base/list.h"
#include "base/map.h"

#define RANGES_PREFIX_BYTES_MAX 255 /* a longer prefix is in the list */

struct range {
    struct slice key, end;
    struct list_head idle; /* these two are the owner's; empty and 0 at first */
    int64_t last;          /* no announced event of a later revision is in the range */

    struct list_node link; /* in `others` */
    unsigned refs;
    struct map *map;
    struct slice name; /* in the map */
    uint8_t bytes[];
};

struct ranges {
    struct map *keys, *prefixes, *named_others;
    struct list_head others;
    unsigned lengths[RANGES_PREFIX_BYTES_MAX + 1]; /* how many prefixes have each */
};

void ranges_init(struct ranges *r, uint64_t seed);
void ranges_free(struct ranges *r); /* it is empty */

struct range *ranges_ref(struct ranges *r, struct slice key, struct slice end);
void ranges_unref(struct ranges *r, struct range *range);

bool ranges_is_empty(struct slice key, struct slice end);
bool ranges_has(const struct range *range, struct slice key);
/* Calls `found` for each range that has the key. It adds and removes none. */
void ranges_find(const struct ranges *r, struct slice key,
                 void (*found)(struct range *range, int64_t revision), int64_t revision);
