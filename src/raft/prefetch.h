/* Prefetches what the next step of a replica is likely to touch. It changes nothing.
 *
 * Each depth reads what the one before it has asked for. So a caller with several replicas goes
 * through all of them at one depth before the next, and their cache misses overlap. */
#pragma once

struct raft;

#define RAFT_PREFETCH_DEPTHS 3

void raft_prefetch(const struct raft *r, unsigned depth);
