/* Gives disk space back after many large rows were deleted. Their tombstones are small, so in an
 * idle engine they would neither fill the table nor cause a compaction. */
#pragma once

#include <stdint.h>

struct engine;

/* Reports that `rows` tree nodes were just deleted. Once such deletes pause, and cover a large part
 * of the tier, the engine flushes them and requests compactions. */
void engine_reclaim_note(struct engine *e, uint64_t rows);
