/* Gives disk space back after many large rows were deleted. Their tombstones are small, so in an
 * idle engine they would neither fill the table nor cause a compaction. */
#pragma once

#include <stdint.h>

struct engine;

/* So many nodes of trees were just deleted. Once such deletes pause, and are a good part of the
 * tier, the engine flushes them and asks for compactions. */
void engine_reclaim_note(struct engine *e, uint64_t rows);
