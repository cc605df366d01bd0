/* How a lane's batch logs its patches of long strings (store/overlay.h).
 *
 * - A batch that writes only strings is a MACHINE_EXEC, with a SETRANGE for each changed run.
 * - Collections and numbered requests need MACHINE_ROWS, which has one splice for a key. That spans
 *   all from the first changed byte to the last. */
#pragma once

#include "base/buffer.h"
#include "store/overlay.h"

struct lane_batch;

struct lane_patches {      /* all zero if the batch has none */
    uint64_t whole_bytes;  /* the lengths of the strings, which each replica loads and may copy */
    uint64_t copied_bytes; /* the part of that which is not in the leader's active table yet */
    uint64_t logged_bytes; /* an upper bound on what they add to the command */
    uint64_t wasted_bytes; /* how much of that a MACHINE_EXEC would save */
    bool as_commands;      /* the batch is a MACHINE_EXEC */
};

/* `numbered`: a numbered request is about to be added to b->requests. */
struct lane_patches lane_patches_measure(const struct lane_batch *b, bool numbered);
/* Appends the key's SETRANGE commands, and returns their number. */
uint32_t lane_patch_write_commands(const struct lane_batch *b, const struct key *key,
                                   struct buffer *out);
/* Appends the key's row of MACHINE_ROWS. */
void lane_patch_write_row(const struct lane_batch *b, const struct key *key, struct buffer *out);
