/* Slots and partitions: from a key's bytes to where it lives (DESIGN 2).
 *
 * slot = crc16(hash tag or key) & 16383, exactly as Redis Cluster does it, so that clients can
 * route by themselves. The hash tag is what stands between the first '{' and the first '}' after
 * it, unless that is empty. partition = slot * partitions / 16384, partitions being a power of two
 * up to 16384.
 *
 * A keyspace with PARTITIONS 1 has all its keys in one partition, its home, whatever their slots
 * are. Each incarnation has one home, or none, for as long as it exists. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/check.h"
#include "base/slice.h"
#include "store/key.h"

#define SLOT_COUNT     16384u
#define PARTITIONS_MAX 16384u

/* What a partition is called in engines, logs, groups and messages, where each layer of the map
 * (ring/map.h) has rows, and a group, of its own: the partitions of layer 0 by their numbers, as
 * on a node alone; behind them one place for the cluster log; then layer after layer:
 *
 *   0 .. P-1 | P: the cluster log | P+1 .. 2P: layer 1 | 2P+1 .. 3P: layer 2 ...
 *
 * 65534 and above are no partitions. */
#define SLOT_PLACES_MAX 65534u

static inline unsigned slot_place(unsigned layer, unsigned partition, unsigned partitions)
{
    return layer == 0 ? partition : layer * partitions + 1 + partition;
}

/* Of a place that is not the cluster log's. */
static inline unsigned slot_place_layer(unsigned place, unsigned partitions)
{
    CHECK(partitions > 0);
    return place < partitions ? 0 : (place - 1) / partitions;
}

static inline unsigned slot_place_partition(unsigned place, unsigned partitions)
{
    return place < partitions ? place : (place - 1) % partitions;
}

/* How many layers there is room for. */
static inline unsigned slot_layers(unsigned partitions, unsigned most)
{
    unsigned room = (SLOT_PLACES_MAX - 1) / partitions;
    return room < most ? room : most;
}

uint16_t slot_of(struct slice key);
bool slot_partitions_valid(unsigned partitions);

static inline uint16_t slot_partition(uint16_t slot, unsigned partitions)
{
    return (uint16_t)((uint32_t)slot * partitions / SLOT_COUNT);
}

/* A home is kept as its partition plus one, so that a zeroed keyspace has none. */
#define SLOT_NO_HOME 0

static inline uint16_t slot_home(unsigned partition)
{
    return (uint16_t)(partition + 1);
}

static inline uint16_t slot_home_partition(uint16_t home)
{
    return (uint16_t)(home - 1);
}

static inline bool slot_home_valid(uint16_t home, unsigned partitions)
{
    return home <= partitions;
}

/* The partition of the keys with this slot, in a keyspace with this home. */
static inline uint16_t slot_partition_in(uint16_t slot, uint16_t home, unsigned partitions)
{
    return likely(home == SLOT_NO_HOME) ? slot_partition(slot, partitions)
                                        : slot_home_partition(home);
}

/* Derives all of a struct key from the key's bytes (borrowed). hash_seed: the node's, random at
 * each start, so that nobody can prepare keys that collide. */
struct key key_make_in(struct slice bytes, uint32_t keyspace, uint16_t home, unsigned partitions,
                       uint64_t hash_seed);

/* Only for a keyspace that cannot have a home, or where the caller sets the partition itself. */
static inline struct key key_make(struct slice bytes, uint32_t keyspace, unsigned partitions,
                                  uint64_t hash_seed)
{
    return key_make_in(bytes, keyspace, SLOT_NO_HOME, partitions, hash_seed);
}
