/* What a shard does for its histories (history.h) besides writing them. Five times a second it
 * visits each of its partitions:
 *
 *   - It adds up the size of the histories.
 *   - Where it leads, it proposes history settings that are in its view but not in the gate. So a
 *     change reaches all partitions, even if the node that received the command fails.
 *   - Where it leads and a key may be due, it scans the due rows and proposes them. They become
 *     `expired` events, also for keys that are on disk only.
 *
 * A standalone node leads all its partitions, and writes the rows itself. A node that never had a
 * history does nothing. */
#pragma once

#include <stdint.h>

struct front;

/* Called with the sweep (sweep.h). */
void history_upkeep_turn_end(struct front *f);
void history_upkeep_free(struct front *f);
/* The estimated size of the database's history on this shard. */
uint64_t history_upkeep_bytes(const struct front *f, unsigned db);
