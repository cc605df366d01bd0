/* Prefetches what the next step of a replica is likely to touch. It changes nothing.
 *
 * Each depth follows pointers in the memory that the previous depth prefetched. So a caller with
 * several replicas finishes one depth for all of them before the next, and their cache misses
 * overlap. */
#pragma once

struct raft;

#define RAFT_PREFETCH_DEPTHS 3

void raft_prefetch(const struct raft *r, unsigned depth);
