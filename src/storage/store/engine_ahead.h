/* Fetches of rows that no command has asked for yet. */
#pragma once

#include "store/engine.h"

/* Returns false while enough rows are being read ahead, and for a second after a long row was
 * fetched: several of those would evict one another. Other fetches do not count, or a pipeline
 * would wait behind all of them once for each of its keys. */
bool engine_reads_ahead(const struct engine *e);
/* Whether the rows that come from disk are long or many. */
bool engine_fetches_much(const struct engine *e);
/* Like engine_fetch(), but a long row stays cold, and so do those queued behind it. */
void engine_fetch_ahead(struct engine *e, const struct key *key, struct engine_wait *wait);
