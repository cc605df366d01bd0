/* The keyspaces that an engine knows, and their sizes. */
#pragma once

#include <stdint.h>

struct engine;

/* Returns the lowest keyspace id above `behind` that has had records in memory since the engine was
 * created, or 0 if there is none. */
uint32_t engine_keyspace_next(const struct engine *e, uint32_t behind);

/* The bytes of the keyspace's live keys and their values. It is exact while engine_count_known()
 * knows their number, and otherwise an estimate. */
uint64_t engine_keyspace_bytes(struct engine *e, uint32_t keyspace);
/* The bytes of the tree nodes of the keyspace's collections. No other code counts these nodes, so
 * this starts a background count when needed, with long pauses. */
uint64_t engine_keyspace_tree_bytes(struct engine *e, uint32_t keyspace);
