/* Repairs the streams of a move that is a replica. Redis 8.8 replicates three deletes inexactly:
 *
 *   - MINID ~ with DELREF or ACKED comes as MINID = with too low an id.
 *   - MAXLEN with ACKED may have stopped early, at the end of one of the source's nodes.
 *   - XDELEX with DELREF does not come at all if it has only removed pending entries.
 *
 * The last names no key, and a stream may be renamed or copied later. So all are compared. */
#pragma once

#include "transfer/follow/copier.h"

/* Copies the streams that differ. Call it when all writes are applied, and check afterwards that
 * the source has neither taken another one nor restarted. */
int recheck_streams(struct copier *c, struct failure *failure);
