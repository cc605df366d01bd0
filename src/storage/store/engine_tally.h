/* The tallies of one keyspace in one partition: of its keys, and if the keyspace is weighed, of
 * their weight. Scans count a tally once, page by page, and from then on it follows every put. It
 * becomes unknown at a put over a row that only the tier has, and when the partition's rows are
 * replaced.
 *
 * The tally of keys is exact, so it also ends at the earliest expiry among them. That of the weight
 * outlives expiries, and is never too high (store/weight_sum.h).
 *
 * The pages are forward scans of all types that use one `struct engine_scan`; those with
 * `weigh_head` count the weight. The first has no bounds, each later one starts behind the last row
 * before it, and their times do not go back. While one such series counts for a tally, others are
 * ignored. */
#pragma once

#include "store/engine.h"
#include "store/read_times.h"
#include "store/weight_sum.h"

/* ST_AGAIN: unknown. now_ms is not before the time of any page. */
int engine_tally_keys(struct engine *e, uint32_t keyspace, uint16_t partition, uint64_t now_ms,
                      uint64_t *ret_keys);

/* Call from the scan's judge_ms(), with the time that it returns. */
void engine_tally_page_begin(struct engine *e, const struct engine_scan *scan, uint64_t now_ms);
/* Call when the scan has succeeded. ST_CLOSED: the series does not count, or no longer. ST_AGAIN,
 * only for a weight: too much was put meanwhile, and this page is to be scanned again. */
int engine_tally_page_end(struct engine *e, const struct engine_scan *scan);
/* Call when no further page follows, for whatever reason. */
void engine_tally_release(struct engine *e, const struct engine_scan *scan);

/* --- weighed keyspaces --- */

/* Lets the keyspace's weights be counted. NULL forgets them, and the times of its reads. */
void engine_weigh(struct engine *e, uint32_t keyspace, engine_head_weight *weigh_head);
/* If so, a writer loads the old row's header before a put. */
bool engine_weighs(const struct engine *e, uint32_t keyspace);
/* NULL: unknown. Valid until the next put. */
const struct weight_sum *engine_tally_weight(struct engine *e, uint32_t keyspace,
                                             uint16_t partition, uint64_t now_ms);
/* The lowest that a known weight has been since the fourth call before this one. */
uint64_t engine_tally_lowest(struct engine *e, uint32_t keyspace, uint16_t partition);
/* Notes a read of a weighed keyspace's key, by a time later than the stamps of all earlier puts. */
void engine_note_use(struct engine *e, const struct key *key);
/* Those times. The caller gives the table a size. NULL unless the keyspace is weighed. */
struct read_times *engine_read_times(struct engine *e, uint32_t keyspace);
/* The memory of the weights and times of all keyspaces. */
uint64_t engine_weights_memory(const struct engine *e);
