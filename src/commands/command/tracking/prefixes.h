/* The prefixes of one client in BCAST mode, sorted. None begins with another one, so a key matches
 * at most one, and a binary search finds it. A zeroed struct is empty. */
#pragma once

#include "base/slice.h"

#define PREFIXES_BYTES_MAX (1u << 20)

struct prefixes {
    struct slice *sorted; /* one block with the prefixes' bytes, for free(3) */
    size_t count, bytes;
};

struct prefixes_overlap {
    struct slice added, other; /* of two added prefixes, `added` was given first */
    bool other_is_old;
};

/* Makes the union of `old` and `added`. ST_EXISTS: two overlap, and *ret_overlap names them.
 * ST_LIMIT: it would take more than PREFIXES_BYTES_MAX. */
int prefixes_join(const struct prefixes *old, const struct slice *added, size_t count,
                  struct prefixes_overlap *ret_overlap, struct prefixes *ret_joined);
/* The prefix that the key begins with, or NULL. */
const struct slice *prefixes_match(const struct prefixes *p, struct slice key);
