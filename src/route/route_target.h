/* Where a partition's leader may be found; see route_target.c. */
#pragma once

#include "route/route.h"

#define ROUTE_AT_ONCE 3 /* tries without waiting, where somebody else is said to lead */

/* Whether the partition has a leader other than `node`, as far as any shard of this node knows. */
bool route_other_leads(struct reach *reach, uint16_t partition, uint64_t node);
/* Whom to ask; 0: nobody, for now. told: who was named by the one asked last, 0: nobody.
 * *ret_pass: somebody else seems to lead, whom this node does not reach: that one is to pass it on.
 */
uint64_t route_target(struct reach *reach, uint16_t partition, unsigned tries, uint64_t told,
                      bool *ret_pass);
/* The node's bit in a set of the partition's owners; 0: it is no owner. */
uint8_t route_owner_bit(const struct reach *reach, uint16_t partition, uint64_t node);
/* An owner that answers and is not in the set `asked`; 0: there is none. */
uint64_t route_owner_left(struct reach *reach, uint16_t partition, uint8_t asked);
/* Whether a majority of the partition's replicas is on nodes that are taken for dead here: then no
 * leader is to come before one of them is back, and nobody waits for that. Of a quorum keyspace:
 * whether none of them can be reached. */
bool route_lost(const struct reach *reach, uint16_t partition);
/* The place is of a quorum keyspace: nobody leads it. */
bool route_is_quorum(const struct reach *reach, uint16_t partition);
/* Others' commands were in its way until time was over. */
void route_error_waited(const struct reach *reach, uint16_t partition, struct reply *reply);
void route_error(const struct reach *reach, uint16_t partition, enum route_outcome outcome,
                 struct reply *reply);
