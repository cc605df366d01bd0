/* Events for watchers, and compaction.
 *
 * Compact only moves head.compacted, which new reads obey at once. A grace period later that
 * revision becomes the floor. Upkeep then passes the events below the floor once, in small steps,
 * and deletes the versions that they ended. So its work follows the changes, not the size of the
 * store. The events of the floor's own revision stay, with their previous values. */
#pragma once

#include "etcd/versions.h"

struct etcd_position {
    int64_t revision, position;
};

/* Appends the events of these keys from *at on, each as field 11 of a WatchReply, and moves *at.
 * commands.h says where it ends. */
void etcd_history_read(struct etcd *e, struct etcd_keys keys, struct etcd_position *at,
                       struct buffer *out);
enum etcd_error etcd_history_compact(struct etcd *e, int64_t revision);
/* One step. It also compacts what is older than keep_ms, unless that is 0. true: more is left. */
bool etcd_history_upkeep(struct etcd *e, int64_t keep_ms);
