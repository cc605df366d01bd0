/* Samples the requests of a shard's clients for TOP. A sampler exists from one top_report() until
 * TOP_LEASE_US after the last, so viewers need no state, and share it.
 *
 * Requests are picked when they are parsed, at random distances, and counted when they are
 * admitted. So each counts once, at its client's node, however often and wherever it runs. The mean
 * distance begins at 1 and grows with the recent requests, so a quiet shard counts exactly.
 *
 * Each kind of row has a table of fixed size, kept by Unbiased Space Saving (Ting, 2018) within
 * small buckets. A row counts only from when it got its slot, so rare keys never seem hot.
 *
 * Reports cover the current period and the one before. */
#pragma once

#include "command/session_state.h"

#define TOP_LEASE_US      5000000
#define TOP_PERIOD_US     5000000
#define TOP_KEY_BYTES_MAX 256 /* of a key's text; longer keys are still told apart */

/* Gives some requests of the session's new batch a weight. Needs s->front->top. */
void top_pick(struct session *s);
/* Counts a request that has a weight. `c` is its call, or the one inside AT, RECEIPT or REQ. */
void top_count(struct session *s, struct request *q, const struct call *c);

/* Appends the shard's rows (top_rows.h) as those of `node`, and starts or prolongs the sampling.
 * Rows below 0.1 % of their table are left out. Call it with the shard held. */
void top_report(struct front *f, uint64_t node, uint64_t now_us, struct buffer *out);
void top_stop(struct front *f);
