/* The upkeep of a simulated node's storage. It flushes and compacts at random moments, and cuts its
 * log. What may be discarded is decided by cluster/driver/retention.h, as in torcd; only the limits
 * are smaller. A compaction reads all rows, and forgets all that it may. */
#pragma once

#include "sim/node/cluster_app.h"

#define CLUSTER_META_KEYSPACES "keyspaces" /* as in run/server_recover.c */
#define CLUSTER_PURGE_LAG_MS   3000

void cluster_upkeep_begin(struct cluster_host *h);    /* once its shards have their groups */
void cluster_upkeep_end(struct cluster_host *h);      /* also after a start that failed */
void cluster_upkeep_turn(struct cluster_host *h);     /* the work of torcd's other threads */
void cluster_upkeep_shard(struct cluster_part *part); /* in each turn, before groups_turn() */
