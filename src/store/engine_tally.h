/* A tally of one keyspace in one partition. Scans count its keys once, page by page, and from then
 * on the tally follows every put. It is exact or unknown: it ends at the earliest expiry among its
 * keys, at a put over a row that only the tier has, and when the partition's rows are replaced.
 *
 * The pages are forward scans of all types that use one `struct engine_scan`. The first has no
 * bounds, each later one starts behind the last row before it, and their times do not go back.
 * While one such series counts for a tally, others are ignored. */
#pragma once

#include "store/engine.h"

/* ST_AGAIN: unknown. now_ms is not before the time of any page. */
int engine_tally_keys(struct engine *e, uint32_t keyspace, uint16_t partition, uint64_t now_ms,
                      uint64_t *ret_keys);

/* Call from the scan's judge_ms(), with the time that it returns. */
void engine_tally_page_begin(struct engine *e, const struct engine_scan *scan, uint64_t now_ms);
/* Call when the scan has succeeded. */
void engine_tally_page_end(struct engine *e, const struct engine_scan *scan);
/* Call when no further page follows, for whatever reason. */
void engine_tally_release(struct engine *e, const struct engine_scan *scan);
