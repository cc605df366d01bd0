/* Fetches of rows that no command has asked for yet. */
#pragma once

#include "store/engine.h"

/* Returns false while the read threads have enough work, and for a second after a long row was
 * fetched: several of those would evict one another. */
bool engine_reads_ahead(const struct engine *e);
/* Like engine_fetch(), but a long row stays cold, and so do those queued behind it. */
void engine_fetch_ahead(struct engine *e, const struct key *key, struct engine_wait *wait);
