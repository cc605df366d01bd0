/* Splices (base/splice.h) in the commit log of a standalone node. A head or node of a collection is
 * logged as its difference from the row's previous value, with the flag RECORD_SPLICE. So is each
 * run of an edited string.
 *
 * A replay may have to read the base from the cold tier. A tree node's base may be older than the
 * last flush; engine_peek_base() limits how many are. The base of a head or string is in the log
 * too, but a replay flushes at other points, and may itself be interrupted. */
#pragma once

#include "node/shard.h"

/* Turns op->record into a splice if that is possible and worth it. `e` has the row's previous
 * value. The splice's bytes are in *scratch. */
void log_splice_make(struct shard *s, struct engine *e, struct record_op *op,
                     struct buffer *scratch);

/* An upper bound on the edit's splices in the log. 0: they have no base, or would save less than
 * half, so the string is logged whole. */
uint64_t log_splice_edit_bytes(struct engine *e, const struct key *key, const struct edit *edit,
                               struct record *ret_base);
/* Turns op->record, which is `base` after the run, into a splice. The base's bytes are not read. */
void log_splice_make_run(struct shard *s, const struct record *base, const struct edit_run *run,
                         struct record_op *op, struct buffer *scratch);

/* Puts the row that a logged splice describes; it may wait for the disk. The base may be gone: it
 * has expired, a later record drops its keyspace, or a gap in the log was accepted. That does not
 * stop the start, but leaves an empty typed row, which commands report as damaged or as
 * of the wrong type; a string that has not expired by `now_ms` is also logged as lost. Fails if the
 * splice is malformed or the disk cannot be read. With `accepts_loss`, a base in a damaged file
 * counts as gone. */
int log_splice_replay(struct engine *e, const struct record_op *op, uint64_t now_ms,
                      bool accepts_loss);
