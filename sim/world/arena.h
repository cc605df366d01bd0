/* An arena allocator whose memory is freed all at once, for simulations that make thousands of
 * small objects a second. arena_alloc() returns zeroed memory. */
#pragma once

#include <stddef.h>

struct arena {
    struct arena_chunk *chunks; /* a list; its head is the chunk in use */
};

void *arena_alloc(struct arena *a, size_t bytes);
void *arena_dup(struct arena *a, const void *from, size_t bytes);
void arena_free(struct arena *a);
