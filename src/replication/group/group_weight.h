/* Entries whose commands need more memory than their bytes (call/weight.h).
 *
 * - A leader closes an entry by the weight of its commands, as it does by their bytes. So an entry
 *   weighs at most GROUP_ENTRY_WEIGHT_SOFT, or has only one command that weighs anything.
 *   Consecutive edits of one string count as one command, as they are made in place.
 * - A command is weighed by the rows as they will be when it is applied. So the leader notes how
 *   long its unapplied entries can make a row. A note may outlast its entry by one more commit.
 *
 * The notes know nothing of earlier leaders' entries: see group_knows_growth(). */
#pragma once

#include "group/group.h"

#define GROUP_ENTRY_WEIGHT_SOFT (UINT64_C(4) << 20)

/* As group_propose(). `edits` is the hash of the key if the command only edits one string; else 0.
 */
int group_propose_weighed(struct group *g, struct group_proposal *p, struct slice command,
                          uint64_t weight_bytes, uint64_t edits);

/* The command just proposed leaves the row with at most max(its length, floor) + added bytes. */
void group_note_growth(struct group *g, uint64_t hash, uint64_t floor, uint64_t added);
/* Whether all entries that are not applied yet were proposed here, in this term. */
bool group_knows_growth(const struct group *g);
/* An upper bound on the length that a row of `bytes` has when all that was proposed is applied. */
uint64_t group_grown_bytes(const struct group *g, uint64_t hash, uint64_t bytes);
