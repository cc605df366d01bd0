/* A bounded set of key names, in the order of their arrival. All zero is empty. */
#pragma once

#include "base/map.h"

#define NAMES_BYTES_MAX ((size_t)64 << 20) /* with the overhead of each name */

struct names {
    struct map *map;
    size_t bytes;
    bool has_overflowed; /* a name did not fit */
};

void names_add(struct names *n, struct slice name);
void names_remove(struct names *n, struct slice name);
bool names_has(const struct names *n, struct slice name);
size_t names_count(const struct names *n);
/* Like map_next(). */
bool names_next(const struct names *n, size_t *at, struct slice *ret_name);
/* Adds the names of `from` that follow position `at`, and empties `from`. */
void names_move(struct names *n, struct names *from, size_t at);
void names_clear(struct names *n);
