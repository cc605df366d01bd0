/* Records which flush wrote each key, in about ten bits per key. A replica that missed a record can
 * then tell that its own row on disk is older, without reading that row.
 *
 * Covers only partitions that keep tombstones (engine_keep_deleted()). The flush thread builds a
 * filter after flushing each generation with such rows, so puts cost nothing extra. The oldest
 * filters are dropped when there are too many. */
#pragma once

#include <stdint.h>

#include "store/engine.h"

/* For a key that is not in memory: an upper bound on the generation in which its row on disk was
 * frozen, as numbered by engine_freezes(). */
uint64_t engine_filter_last(const struct engine *e, const struct key *key);
