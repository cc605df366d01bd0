/* Requests that wait for a transaction (txn.h), which a lane's shard coordinates. They are of two
 * kinds:
 *
 * - A request has left a lane (lane.h), as it needs another partition or keyspace.
 * - A request with MACHINE_SPREAD has keys of several partitions, and its connection has lately met
 *   the locks of other transactions. All those of a keyspace go to one partition's leader: that is
 *   the keyspace's lane (relay_spread.c). A connection's next such requests come along.
 *
 * These requests tend to want the same keys. So one transaction of a lane is under way at a time,
 * and those that wait share the next one. Each has its own reply, user and watched keys.
 *
 * - A request that the transaction leaves out is the first of the next one.
 * - If the transaction fails for what may be the fault of one request, each gets its own.
 * - A numbered request has its own, as a transaction has one number.
 * - So has each request in a keyspace with a history, as a transaction gives a key one event. */
#pragma once

#include <stdint.h>

#define LANE_TXN_REQUESTS_MAX 128

struct reach;
struct serve_item;

/* lane: its name. The item is the first unfinished one of its connection, and ends in a later turn.
 */
void lane_txn_enter(struct serve_item *i, uint64_t lane);
void lane_txn_free_all(struct reach *r);
