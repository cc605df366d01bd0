/* Tables with large rows.
 *
 * RocksDB reads and decompresses whole blocks, and a block has whole rows. A seek reads the block
 * after its target, even if that is outside its range. So:
 *
 *   - A large row has a block of its own, which point reads of its neighbours don't touch.
 *   - A table lists the gaps before and after its large rows. An iterator whose range is inside a
 *     gap leaves the table out.
 *
 * The gaps are a table property, which older builds ignore. Their tables have no gaps. */
#pragma once

#include <stddef.h>

#include <rocksdb/c.h>

#ifdef __cplusplus
extern "C" {
#endif

#define ROCKS_LARGE_BYTES_MIN  (256u << 10)
#define ROCKS_GAP_PREFIX_BYTES 10 /* of a row key: partition, generation and keyspace */

/* The prefixes of two row keys, padded with zeros. */
struct rocks_gap {
    char from[ROCKS_GAP_PREFIX_BYTES], to[ROCKS_GAP_PREFIX_BYTES];
};

/* Call it after the table factory is set. */
void rocks_large_options(rocksdb_options_t *options);

/* For an iterator over [start, end). `range` is filled in, and must outlive the iterator. */
void rocks_large_skip(rocksdb_readoptions_t *read, struct rocks_gap *range, const void *start,
                      size_t start_len, const void *end, size_t end_len);

#ifdef __cplusplus
}
#endif
