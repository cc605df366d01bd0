/* The id of a stream's entry. As text it is "ms-seq". Stored it is be64 ms | be64 seq, so ids sort
 * as bytes. */
#pragma once

#include "base/codec.h"
#include "base/number.h"

#define STREAM_ID_BYTES    16
#define STREAM_ID_TEXT_MAX (2 * NUMBER_TEXT_MAX + 1)

struct stream_id {
    uint64_t ms, seq;
};

#define STREAM_ID_MIN ((struct stream_id){0, 0}) /* never the id of an entry */
#define STREAM_ID_MAX ((struct stream_id){UINT64_MAX, UINT64_MAX})

struct stream_range { /* both ends included */
    struct stream_id start, end;
};

#define STREAM_RANGE_ALL ((struct stream_range){STREAM_ID_MIN, STREAM_ID_MAX})

static inline bool stream_id_equal(struct stream_id a, struct stream_id b)
{
    return a.ms == b.ms && a.seq == b.seq;
}

static inline bool stream_id_less(struct stream_id a, struct stream_id b)
{
    return a.ms != b.ms ? a.ms < b.ms : a.seq < b.seq;
}

static inline struct stream_id stream_id_max(struct stream_id a, struct stream_id b)
{
    return stream_id_less(a, b) ? b : a;
}

/* Both return false on overflow, and leave *id unchanged. */
bool stream_id_next(struct stream_id *id);
bool stream_id_previous(struct stream_id *id);
/* The range of all ids above `id`. Empty for STREAM_ID_MAX. */
struct stream_range stream_range_after(struct stream_id id);

/* "ms-seq", or "ms" with `default_seq`. */
bool stream_id_parse(struct slice text, uint64_t default_seq, struct stream_id *ret_id);
struct slice stream_id_format(char to[STREAM_ID_TEXT_MAX], struct stream_id id);

struct slice stream_id_put(uint8_t to[STREAM_ID_BYTES], struct stream_id id);
void stream_id_append(struct buffer *out, struct stream_id id);
bool stream_id_take(struct slice *in, struct stream_id *ret_id);
