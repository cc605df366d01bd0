/* Bytes as backups store them: compressed by zstd, in one frame that says how long they are. */
#pragma once

#include "base/buffer.h"
#include "client/failure.h"

/* Appends them to *out. level: zstd's; 1 is as fast as rows come. */
int packed_put(struct slice bytes, int level, struct failure *failure, struct buffer *out);
/* The same with a checksum, which packed_open() compares. Pages need none: their ids are hashes. */
int packed_put_checked(struct slice bytes, int level, struct failure *failure, struct buffer *out);
/* Anything may be in it: ST_CORRUPT, also for more than bytes_max. *out is empty before. */
int packed_open(struct slice packed, uint64_t bytes_max, struct buffer *out);
