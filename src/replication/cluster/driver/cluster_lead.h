/* The progress of leader balancing (cluster_lead.c). */
#pragma once

struct cluster_shard;

/* Counts the partitions that this shard leads although their planned leader is another node. Pinned
 * leaderships, moving partitions and those planned for a slow node do not count. The caller runs on
 * the shard or holds it. `cs` may be NULL. */
unsigned cluster_lead_pending(const struct cluster_shard *cs);
