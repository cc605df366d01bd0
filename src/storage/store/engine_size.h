/* About how many bytes the rows of partitions have, keys and values, as the tier has them: asked in
 * the background, of all partitions of the shard at once. What is in memory alone is not in it:
 * engine_stats. */
#pragma once

#include <stdint.h>

#include "store/engine.h"

struct engine_size { /* embedded; lives until done */
    /* On the owner's thread, never from inside the call. bytes: of partition shard + i * shards. */
    void (*done)(struct engine_size *size, const uint64_t *bytes, unsigned count);
    /* the engine's */
    struct work work;
    struct engine *e;
    unsigned count;
    uint64_t *bytes;
    uint32_t *generations;
};
void engine_size(struct engine *e, struct engine_size *size);
