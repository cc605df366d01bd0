/* Deadlines for the writes of an ASK. The receiver never starts a write after the asker has given
 * up, however long the message was delayed, and whatever happens to wall clocks.
 *
 * Each process has a deadline clock: its monotonic clock plus a random offset.
 *
 *   1. Every ANSWER carries a reading of its sender's deadline clock.
 *   2. The asker adds the time from that answer's arrival until its own timeout, minus an allowance
 *      for clock drift. The sum is the deadline. A delayed answer makes it earlier.
 *   3. The receiver compares the deadline with its own clock. A deadline that is too far ahead was
 *      meant for an earlier process with another offset, and counts as passed.
 *
 * An asker sends an expired deadline if it has no reading, or one so old that the drift allowance
 * would use much of the write's time. Its writes come back as SERVE_BUSY with a reading, and are
 * resent. Idle members are pinged in turn, which avoids this round trip in clusters of up to about
 * 50 nodes. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct raft_message;
struct reach;

void rpc_deadline_init(struct reach *r);

/* --- the asker --- */

/* Writes the deadline into an ASK for `node`. due_us is on this node's monotonic clock. */
void rpc_deadline_put(struct reach *r, uint64_t node, uint64_t due_us, struct raft_message *ask);
/* Records the clock reading in an ANSWER from `node`. */
void rpc_deadline_heard(struct reach *r, uint64_t node, uint64_t clock);
/* Several times a second: pings the next member whose reading is old. Each shard of each node does
 * this, so the rate must not grow with the cluster, or when answers are slow. */
void rpc_deadline_refresh(struct reach *r);

/* --- the receiver --- */

uint64_t rpc_deadline_clock(const struct reach *r); /* for an ANSWER; never 0 */

struct rpc_deadline { /* by this node's monotonic clock, as in struct serve_batch */
    uint64_t due_us;  /* no write is begun from then on; at most cluster-timeout from now */
    uint64_t last_us; /* replaces due_us for a queued script that arrived in time */
};
struct rpc_deadline rpc_deadline_take(struct reach *r, const struct raft_message *ask);
