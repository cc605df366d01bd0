/* Detects an unfinished upgrade: members that run different builds. This does not affect health,
 * since all of them may be working. Nodes report their builds to each other (node/load.h). */
#pragma once

#include "cluster/status/cluster_health.h"

/* Appends text like "n1 and 1 more: 20261222.085907; older: n3 (20261221.101010)", or nothing if
 * all known builds are equal. */
void cluster_builds_say(const struct cluster_facts *f, struct buffer *out);
/* Writes the advice to restart a node that runs an older build. Returns that node, or 0 if none. */
uint64_t cluster_builds_step(const struct cluster_facts *f, char text[CLUSTER_REASON_BYTES]);
