/* Inside a group: what a leader does so that its followers can catch up. Included by group*.c only.
 *
 * Writers never wait for a follower that the majority does not need. The log is kept instead.
 *
 * Flushed entries stay while a follower lacks them. What a group keeps beyond log_keep_bytes comes
 * from the node's pool. When the pool overflows, the group drops that, and the follower later gets
 * a snapshot. A follower may be the next leader, so it keeps log_keep_bytes while a member is
 * absent or no leader is known.
 *
 * A follower that makes progress **holds** its entries beyond the pool. So does one that stalls
 * while it catches up, for a minute. There are two limits:
 *
 * - The followers on one node hold twice the pool plus the size of their copies. That is enough if
 *   they copy faster than clients write. Slower ones start again.
 * - The kept log takes half of the space that is left before -DISKFULL, and its index an eighth of
 *   the memory, up to 8.4 million entries. Beyond either, the node that holds most loses its
 *   entries. What this node's damaged replicas keep can't be dropped, so they get half of each.
 *
 * All amounts are **weights**: an entry counts more than its bytes, so that the entries of a full
 * pool need no more than a sixteenth of the node's memory for their index. */
#pragma once

#include "group/group_copy.h"
#include "group/group_private.h"
#include "node/log_holds.h"

struct group_kept { /* a share of the node's log_kept and log_kept_entries */
    uint64_t weight, entries;
};

struct group_spilled { /* what a damaged replica keeps for itself; begins zeroed */
    struct group_kept kept;
    struct log_hold hold;
    struct group_span {
        uint64_t base, last, bytes;
    } applied; /* the log's entries that do not wait */
};

/* These two are called at each upkeep, in this order. Each returns the index up to which the log
 * may be dropped: since no follower needs it, and since the pool overflows. */
uint64_t group_pins_look(struct group *g);
uint64_t group_pins_overflow(struct group *g);
uint64_t group_pins_held(const struct group *g); /* entries above it must stay; UINT64_MAX: none */
void group_pins_dropped(struct group *g, uint64_t bytes); /* of entries that have left the log */

/* A snapshot of at least that index begins. */
void group_pins_snapshot(struct group *g, uint64_t follower, uint64_t index);
void group_pins_repair(struct group *g, const struct raft_message *m); /* a report, or its end */
void group_pins_wrote(struct group *g, uint64_t bytes);
bool group_pins_hurry(const struct group *g); /* the default of move-rate-bytes is to be lifted */
void group_pins_end(struct group *g);

uint64_t group_pins_log_weight(const struct group *g); /* of all entries */
/* Counts the last `entries` of the log as waiting for a copy of rows_bytes; two zeros end that.
 * Returns whether more may wait, within the limits of a follower. */
bool group_pins_spill(struct group *g, struct group_spilled *s, uint64_t entries,
                      uint64_t rows_bytes);
