/* Confirms the view after a start or a pause.
 *
 * A node that was down or paused has missed decisions of the cluster log: a flush, a dropped
 * keyspace, other numbers for READ and WRITE. In a strong keyspace the partition's leader refuses
 * what such a node sends. A replica of MODE quorum may answer by itself, so the node asks first:
 *
 *   1. A shard distrusts its view when it starts, and after a gap of REACH_CONFIRM_PAUSE_US.
 *   2. Commands that depend on the view wait, and the shard pings the voters of the cluster log.
 *      The frame of each answer has the sender's epoch, which makes this node pull a newer state.
 *   3. The view is confirmed when a majority of the voters has answered a ping sent since step 1,
 *      and the view has the highest epoch received by then.
 *
 * Not guaranteed: a node that gets no such answers goes on with the view that it has, half of
 * cluster-timeout after step 1. So it serves while it is cut off, and while the cluster log has no
 * majority. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* Below CLUSTER_SPREAD_US, the time that a cluster change waits for an unresponsive node. */
#define REACH_CONFIRM_PAUSE_US 700000

struct reach;

struct reach_confirm {
    uint64_t ran_us;   /* when the shard last ran; 0: never */
    uint64_t until_us; /* the view is distrusted until then; 0: it is trusted */
    uint64_t after_id; /* only answers to later rpcs count */
    uint64_t epoch;    /* the highest epoch received with the answers */
    uint64_t pinged_us;
};

/* Records that the shard is running. Call at intervals below REACH_CONFIRM_PAUSE_US. */
void reach_confirm_tick(struct reach *r, uint64_t now_us);
/* Records that `node` has answered rpc `id`. Call while the answer's frame is being read. */
void reach_confirm_answered(struct reach *r, uint64_t node, uint64_t id);
/* Whether a command that was received before now_us has to wait. The caller then asks again. */
bool reach_confirm_waits(struct reach *r, uint64_t now_us);
uint64_t reach_confirm_wait_us_max(const struct reach *r);
