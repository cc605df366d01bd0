/* A scan whose work is bounded by the rows that it reads, live or not. */
#pragma once

#include "store/engine.h"

#define ENGINE_ROW_DEAD 0xff /* a `type` that no live row has */

/* As engine_scan(), but it also ends at the dead_max-th deleted or expired row. That row is then
 * the last of the result, with the type ENGINE_ROW_DEAD, and `more` is set. dead_max applies to
 * forward scans of all types up to the end of one partition; 0: no limit. */
void engine_scan_page(struct engine *e, struct engine_scan *scan, uint64_t dead_max);

/* --- pages with `weigh_head`; these also end after some megabytes of the tier's values --- */

#define ENGINE_KEY_WEIGHT_BYTES 48

static inline uint64_t engine_key_weight(struct slice key, uint64_t value_bytes)
{
    return ENGINE_KEY_WEIGHT_BYTES + key.len + value_bytes;
}

struct engine_row_weight {
    uint64_t stamp, bytes;
};

/* What such a page has in place of a row's value. All zero for a dead row. */
static inline struct engine_row_weight engine_row_weight(const struct engine_row *row)
{
    struct engine_row_weight w = {0};
    if (row->value.len == sizeof(w))
        memcpy(&w, row->value.data, sizeof(w));
    return w;
}
