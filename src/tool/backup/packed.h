/* Compression for backups: one zstd frame that records the uncompressed length. */
#pragma once

#include "base/buffer.h"
#include "client/failure.h"

/* Appends the compressed bytes to *out. zstd level 1 is fast enough to keep up with the rows. */
int packed_put(struct slice bytes, int level, struct failure *failure, struct buffer *out);
/* Like packed_put(), with a checksum for packed_open(). Pages need none: their ids are hashes. */
int packed_put_checked(struct slice bytes, int level, struct failure *failure, struct buffer *out);
/* Decompresses untrusted input into the empty *out. Returns ST_CORRUPT if the input is damaged or
 * expands beyond bytes_max. */
int packed_open(struct slice packed, uint64_t bytes_max, struct buffer *out);
