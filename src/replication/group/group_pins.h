/* Inside a group: what a leader does so that its followers can catch up. Included by group*.c only.
 *
 * The log. Flushed entries stay while a follower lacks them. What a group keeps beyond
 * log_keep_bytes comes from the node's pool. When the pool overflows, the group drops that, and
 * the follower later gets a snapshot. But a follower that makes progress **holds** its entries,
 * unless the disk is short. So does one that stalls while it catches up, for a minute and within
 * twice the pool. A follower may be the next leader, so it keeps log_keep_bytes while a member is
 * absent or no leader is known.
 *
 * The writers. While followers catch up, the writes of their groups spend a budget of the pool's
 * size, and half of the entries that a follower takes are given back. Writers get the rate at which
 * the budget lasts until the rows are copied. So the log stays bounded, and from then on the lag
 * shrinks. Writers that come near that rate first lift the default of move-rate-bytes. A follower
 * that makes no progress slows nobody.
 *
 * All amounts are **weights**: an entry counts more than its bytes, so that the entries of a full
 * pool need no more than a sixteenth of the node's memory for their index. */
#pragma once

#include "group/group_copy.h"
#include "group/group_private.h"

/* These two are called at each upkeep, in this order. Each returns the index up to which the log
 * may be dropped: since no follower needs it, and since the pool overflows. */
uint64_t group_pins_look(struct group *g);
uint64_t group_pins_overflow(struct group *g);
uint64_t group_pins_held(const struct group *g); /* entries above it must stay; UINT64_MAX: none */
void group_pins_dropped(struct group *g, uint64_t bytes); /* of entries that have left the log */

/* A snapshot of at least that index begins. */
void group_pins_snapshot(struct group *g, uint64_t follower, uint64_t index);
void group_pins_repair(struct group *g, const struct raft_message *m); /* a report, or its end */
void group_pins_wrote(struct group *g, uint64_t bytes, bool new_entry);
bool group_pins_hurry(const struct group *g); /* writers wait for a copy, or are about to */
void group_pins_end(struct group *g);

/* Of the log's entries after that index, taken to be of its average size. */
uint64_t group_pins_weight_after(const struct group *g, uint64_t index);
/* Changes a share of a counter of the node, such as log_kept. Returns the counter's new value. */
uint64_t group_pins_share(uint64_t *counter, uint64_t *inout_share, uint64_t share);
