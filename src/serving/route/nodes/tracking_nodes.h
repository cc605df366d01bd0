/* Brings the changes of all strong partitions to the nodes whose clients cache keys, and tells such
 * a node when it may have missed one (command/tracking/README.md).
 *
 * 1. The first shard of that node, the LISTENER, sends `track_poll` to all members every
 *    TRACKING_TICK_US, itself included. Each passes it to all of its shards.
 * 2. A polled shard keeps a STREAM of numbered messages to the listener. It sends `track_change`
 * for each key that changes in a partition that it leads.
 * 3. It answers each poll with a `track_report` in that stream. The report confirms the partitions
 *    that it leads under a lease: all of their changes from before the poll have been sent.
 *
 * Nothing is sent twice. The listener's node invalidates all keys after a gap in a stream, when
 * another stream or term confirms a partition, and while a partition's last confirmed poll is older
 * than TRACKING_SURE_US. That age is measured on the listener's clock, so delays can't hide it. */
#pragma once

#include "command/tracking/tracking.h"

extern const struct tracking_nodes_ops tracking_nodes_ops;

void tracking_nodes_message(struct front *f, uint64_t from, const struct raft_message *m);
void tracking_nodes_free(struct reach *r);
