/* Lists. See collection.h for the usage rules and common operations: pops and LTRIM use
 * collection_remove(), and LPOS and LINSERT use collection_search(). */
#pragma once

#include "types/collection.h"

/* Inserts the member at `rank`, which must not exceed the list's length. */
void type_list_insert(struct collection *c, uint64_t rank, struct slice member);
/* Returns false if the rank is out of range. */
bool type_list_set(struct collection *c, uint64_t rank, struct slice member);
/* Removes the first `limit` elements that equal `member`, or the last ones if `reverse`. UINT64_MAX
 * removes all. Returns the number removed. `member` must not point into the list. */
uint64_t type_list_remove(struct collection *c, struct slice member, uint64_t limit, bool reverse);
/* Advances the walk to the next element that equals `member`. *passed counts the elements on the
 * way, including the match. A long list need not fit in the cache. */
bool type_list_find(struct collection_walk *walk, struct slice member, uint64_t *passed);
