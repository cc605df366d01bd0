/* Read-ahead for a pipeline. A connection's commands run in order, so each cold one would wait for
 * the disk by itself. Instead, the first one that waits also requests the rows of those behind it.
 *
 * A command's keys are known from its arguments. Its tree nodes are found by a short dry run, which
 * drops its writes and its reply. That reaches one cold level of a tree, so a pipeline waits once
 * for each level. The dry run does not see the writes of the commands before it, and may request
 * the wrong rows. That costs only time. */
#pragma once

#include "call/call.h"
#include "store/cold_rows.h"

struct read_ahead {
    struct shard *shard;                  /* rows of other shards are skipped */
    struct cold_rows *rows;               /* those that the first command waits for */
    unsigned commands, looks, tier_reads; /* so far; they start as 0 */
};

/* Adds the cold rows of a later command to a->rows. `next` has only its command, arguments,
 * database and keys set. Returns false if no further command should be passed. */
bool read_ahead(struct read_ahead *a, const struct call *next);
