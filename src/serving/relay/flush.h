/* Changes that the cluster log decides and every group then applies: FLUSHDB, FLUSHALL, HISTORY,
 * and ending all sessions before a restore; see flush.c. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct call;
struct cluster_keyspace;

/* A handler, for dispatch_pending(). */
void route_flush(struct call *c);
/* Whether the command is a flush that needs a stamp, and this node has yet to compare its clock. */
bool route_flush_awaits_time(const struct call *c);
/* KEYSPACE ALTER ... PARTITIONS, for a pending call: flushes the strong keyspace, whose next
 * incarnation has this home (ring/slot.h). */
void route_flush_rehome(struct call *c, const struct cluster_keyspace *k, uint16_t home);
/* KEYSPACE ... HISTORY, for a pending call. Replies once all partitions have applied the change. */
void route_flush_history(struct call *c, const struct cluster_keyspace *k, uint32_t seconds);
