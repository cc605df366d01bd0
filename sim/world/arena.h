/* Memory of one run that is given back all at once: for worlds that make thousands of small things
 * a second. What arena_alloc() gives is zeroed. */
#pragma once

#include <stddef.h>

struct arena {
    struct arena_chunk *chunks; /* the one in use first */
};

void *arena_alloc(struct arena *a, size_t bytes);
void *arena_dup(struct arena *a, const void *from, size_t bytes);
void arena_free(struct arena *a);
