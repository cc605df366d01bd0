/* Splices (base/splice.h) in the commit log of a standalone node. A head or node of a collection is
 * logged as its difference from the row's previous value, with the flag RECORD_SPLICE.
 *
 * A replay may have to read the base from the cold tier. A tree node's base may be older than the
 * last flush; engine_peek_base() limits how many are. A head's base is in the log too, but a
 * replay flushes at other points, and may itself be interrupted. */
#pragma once

#include "node/shard.h"

/* Turns op->record into a splice if that is possible and worth it. `e` has the row's previous
 * value. The splice's bytes are in *scratch. */
void log_splice_make(struct shard *s, struct engine *e, struct record_op *op,
                     struct buffer *scratch);

/* Puts the row that a logged splice describes; it may wait for the disk. The base may be gone: it
 * has expired, a later record drops its keyspace, or a gap in the log was accepted. That does not
 * stop the start, but leaves an empty typed row, which commands report as damaged. Fails if the
 * splice is malformed or the disk cannot be read. With `accepts_loss`, a base in a damaged file
 * counts as gone. */
int log_splice_replay(struct engine *e, const struct record_op *op, bool accepts_loss);
