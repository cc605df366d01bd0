/* Streams in RDB. Numbers use the length encoding (rdb_bytes.h), an id is two numbers, a raw id is
 * encoded as in stream_id.h, and a time is u64. `n * (x)` is a count followed by that many x. [2]
 * marks a field added in RDB_STREAM_2, and so on.
 *
 *   stream:    n * (raw base id as a string | listpack) | length | last id
 *              | [2] first id | [2] highest deleted id | [2] entries added | n * (group)
 *              | [4] producers
 *   listpack:  entries | deleted entries | n * (common field) | 0 | each entry
 *   entry:     flags | id minus base id | n * (field | value), or the common fields' values
 *              | the number of items before this one
 *   group:     name | last id | [2] entries read | n * (raw id | time | deliveries)
 *              | n * (name | time seen | [3] time active | n * (raw id))
 *              | [5] n * (raw id without a consumer)
 *   producers: two settings | n * (name | n * (name | id)) | two counters */
#pragma once

#include "types/rdb_value.h"

#define RDB_STREAM_LISTPACK_ENTRIES 100 /* when writing */

void rdb_stream_read(struct rdb_value *v, uint8_t rdb_type);
/* Appends the stream as RDB_STREAM_2. Stops early once *out exceeds bytes_max. */
void rdb_stream_append(struct buffer *out, struct collection *stream, size_t bytes_max);

typedef void (*listpack_word_writer)(struct buffer *items, struct slice word); /* of rdb_pack.h */

/* For a stream that is not a collection here: an id, and a base id with its listpack. */
void rdb_stream_append_id(struct buffer *out, struct stream_id id);
void rdb_stream_append_entries(struct buffer *out, const struct stream_entry *entries, size_t count,
                               listpack_word_writer append_word);
