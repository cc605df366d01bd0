/* Estimates how long a Lua table takes to rehash.
 *
 * Growing moves all keys to a larger vector of nodes, without a hook on the way. Lua's hash of
 * numbers has no seed, so keys can be chosen that are apart in the old vector and in one chain in
 * the new one: 65,536 of them take seconds, and a million take hours. The allocator sees the new
 * vector before the keys are moved. It samples the keys of each large vector, and estimates how
 * long the worst would take. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define TABLES_NODE_BYTES 40   /* size of a Lua 5.1 hash node with 64-bit pointers */
#define TABLES_NODES_MIN  8192 /* smaller tables rehash in at most 50 ms */

/* Returns the node count if a block of this size could be the node vector of a large table, else
 * 0. */
static inline size_t tables_nodes(size_t bytes)
{
    size_t nodes = bytes / TABLES_NODE_BYTES;
    return bytes % TABLES_NODE_BYTES == 0 && nodes >= TABLES_NODES_MIN && (nodes & (nodes - 1)) == 0
               ? nodes
               : 0;
}

/* Estimates the time to rehash the keys of `vector` into `new_nodes` nodes. `seed` selects the
 * sampled keys. */
uint64_t tables_move_ns(const void *vector, size_t nodes, size_t new_nodes, uint64_t seed);
