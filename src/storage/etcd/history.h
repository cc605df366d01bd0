/* Events for watchers, and compaction.
 *
 * Compact only moves head.compacted, which new reads obey at once. A grace period later that
 * revision becomes the floor. Upkeep then sweeps the events below the floor once, in small steps,
 * and deletes the versions that they ended. So its work is proportional to the changes, not to the
 * size of the store. The events of the floor's own revision stay, with their previous values. */
#pragma once

#include "etcd/versions.h"

struct etcd_position {
    int64_t revision, position;
};

/* Appends one page of events for `keys`, starting at *at, and advances *at. Each event is field 11
 * of a WatchReply. See commands.h for the page limits. */
void etcd_history_read(struct etcd *e, struct etcd_keys keys, struct etcd_position *at,
                       struct buffer *out);
enum etcd_error etcd_history_compact(struct etcd *e, int64_t revision);
/* Does one step of compaction. Also compacts events older than keep_ms, unless keep_ms is 0.
 * Returns true if work remains. */
bool etcd_history_upkeep(struct etcd *e, int64_t keep_ms);
