/* Requests that wait for a transaction (txn.h), which a lane's shard coordinates. They are of two
 * kinds:
 *
 * - A request has left a lane (lane.h), as it needs another partition or keyspace.
 * - A request with MACHINE_SPREAD has keys of several partitions, and its connection recently hit
 *   the locks of other transactions. All those of a keyspace go to one partition's leader: that is
 *   the keyspace's lane (relay_spread.c). A connection's next such requests join it.
 *
 * These requests tend to want the same keys. So one transaction of a lane is under way at a time,
 * and those that wait share the next one. Each has its own reply, user and watched keys.
 *
 * - A request that the transaction leaves out is the first of the next one.
 * - If a partition does not answer, the requests with keys there fail, and the others are retried.
 * - If one request may have caused another failure, each is retried in a transaction of its own.
 * - A numbered request runs alone, as a transaction has one number.
 * - So does each request in a keyspace with a history, as a transaction gives a key one event. */
#pragma once

#include <stdint.h>

#define LANE_TXN_REQUESTS_MAX 128

struct reach;
struct serve_item;

/* The place whose leader has the keyspace's lane. */
uint16_t lane_txn_place(const struct reach *r, unsigned db);
/* Queues the item under the lane's name. The item must be its connection's first unfinished one. It
 * ends in a later turn. */
void lane_txn_enter(struct serve_item *i, uint64_t lane);
void lane_txn_free_all(struct reach *r);
