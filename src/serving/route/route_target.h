/* Where a partition's leader may be found; see route_target.c. */
#pragma once

#include "route/route.h"

#define ROUTE_AT_ONCE 3 /* attempts without delay when redirected to another node */

/* The leader that was last named by this node's replica, or by another node; 0: none. */
uint64_t route_leader_hint(const struct reach *reach, uint16_t partition);
/* Whether the partition has a leader other than `node`, as far as any shard of this node knows. */
bool route_other_leads(struct reach *reach, uint16_t partition, uint64_t node);
/* Returns the node to ask, or 0 if there is none yet. told: the leader hint from the node asked
 * last, or 0. *ret_pass: the presumed leader is unreachable from here, so the returned node is to
 * forward the request. */
uint64_t route_target(struct reach *reach, uint16_t partition, unsigned tries, uint64_t told,
                      bool *ret_pass);
/* The node's bit in a mask of the partition's owners, or 0 if it is not an owner. */
uint8_t route_owner_bit(const struct reach *reach, uint16_t partition, uint64_t node);
/* A responsive owner that is not in the mask `asked`, or 0. */
uint64_t route_owner_left(struct reach *reach, uint16_t partition, uint8_t asked);
/* Whether this node considers a majority of the partition's replicas dead. No leader can be elected
 * until one returns, so requests do not wait. In a quorum keyspace: whether all replicas are
 * unreachable. */
bool route_lost(const struct reach *reach, uint16_t partition);
/* Whether the place belongs to a quorum keyspace, and so has no leader. */
bool route_is_quorum(const struct reach *reach, uint16_t partition);
/* Appends the error for a request that timed out behind other clients' commands. */
void route_error_waited(const struct reach *reach, uint16_t partition, enum serve_lack lacked,
                        struct reply *reply);
void route_error(const struct reach *reach, uint16_t partition, enum route_outcome outcome,
                 struct reply *reply);
