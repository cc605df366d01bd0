/* A scan whose work is bounded by the rows that it reads, live or not. */
#pragma once

#include "store/engine.h"

#define ENGINE_ROW_DEAD 0xff /* a `type` that no live row has */

/* As engine_scan(), but it also ends at the dead_max-th deleted or expired row. That row is then
 * the last of the result, with the type ENGINE_ROW_DEAD, and `more` is set. dead_max applies to
 * forward scans of all types up to the end of one partition; 0: no limit. */
void engine_scan_page(struct engine *e, struct engine_scan *scan, uint64_t dead_max);
