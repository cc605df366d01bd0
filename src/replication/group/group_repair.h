/* Inside a group: a replica with damaged rows copies those of another one, the **donor**. It keeps
 * its id, log, term and vote, so the group loses no voter. Included by group*.c only.
 *
 * A Raft snapshot can't do this: it replaces the log, and with it entries that were acknowledged.
 * A repair is only another way to apply committed entries.
 *
 *   damaged replica                            donor
 *   stops applying, at index A
 *   WANT A, offset ──────────────────────────▶ flushes, and exports at an index S >= A
 *                  ◀────────── ROWS ... LAST   (WAIT meanwhile, or REFUSED)
 *   waits until S is committed and logged here, and it follows
 *   swaps the rows in one step, and does not stand for election meanwhile
 *   applies from S + 1
 *
 * A crash leaves the old rows or the new ones, and the log fits both. After a failure the replica
 * goes on applying as far as it can. A snapshot from the leader cancels the repair.
 *
 * A replica that applies nothing goes on acknowledging. Its committed entries leave memory, and are
 * read back later. They have the limits of a follower's entries (group/group_pins.h). Beyond those
 * it takes no more, so writers wait for the copy if the majority needs this replica. It always
 * takes the entries of earlier terms, since a new leader may commit nothing until it has them. */
#pragma once

#include "group/group_heal.h"
#include "group/group_private.h"

/* The next entry needs a damaged row, or the rows are unknown. */
void group_repair_block(struct group *g);
bool group_repair_pauses(const struct group *g); /* it is blocked, or copies */
bool group_repair_holds(const struct group *g);  /* and is not to try the next entry again now */
bool group_repair_swaps(const struct group *g);
int group_repair_error(const struct group *g);
/* Ends the copy, for a snapshot or a rebuild. Returns false if that takes a while: ask again. */
bool group_repair_yields(struct group *g);
void group_repair_replaced(struct group *g); /* the rows were, by a repair or a snapshot */

void group_repair_message(struct group *g, uint64_t node, const struct raft_message *m);
void group_repair_send(struct group *g, uint64_t to, uint64_t node, const struct message_repair *r);

void group_repair_pass(struct group *g);
void group_repair_upkeep(struct group *g);
bool group_repair_busy(const struct group *g); /* work is under way */
void group_repair_free(struct group *g);
