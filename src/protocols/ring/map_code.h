/* The partition map as bytes, for snapshots of the cluster log and for new nodes; numbers are
 * little endian.
 *
 *   u8 format 1 | u8 zero | u16 partitions | u64 zero | u64 epoch | u64 forgotten
 *   u16 n | n x member     ascending by id
 *             u64 id | u64 epoch | u16 weight | u16 client port | u16 peer port | u8 state
 *             | u8 length | zone | u8 length | host
 *   u16 n | n x removed    ascending by epoch:  u64 id | u64 epoch
 *   u8 n  | n x layer      u64 epoch | u8 mode | u8 replicas
 *   u32 n | n x row        those that are placed, ascending by layer and partition
 *             u8 layer | u16 partition | u64 epoch | u8 stage | set | set
 *             stage: + 0x80 when the row never moved
 *             set: u8 n | n x (u64 replica | u64 node)
 *             in RING_REBUILD, which needs WIRE_FEATURE_REBUILD, there follows
 *             u8 reported | u8 best | u64 term | u64 commit | u64 commit term | u64 last index
 *             | u64 last term
 *
 * Decoding trusts nothing: what comes out satisfies the invariants of ring/map.h, or an error
 * does. For one map there is one encoding. */
#pragma once

#include <stdint.h>

#include "base/buffer.h"
#include "base/slice.h"
#include "ring/map.h"

void ring_map_encode(struct buffer *out, const struct ring_map *map);
int ring_map_decode(struct slice bytes, struct ring_map **ret_map); /* ST_VERSION, ST_PROTOCOL */
