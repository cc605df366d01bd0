/* The payloads of DUMP and RESTORE, as Redis writes and reads them:
 *
 *   u8 type | value (rdb_value.h) | u16 RDB version | u64 CRC-64/Jones of all before
 *
 * What is written has version 10, and no compression. */
#pragma once

#include "types/rdb_value.h"

/* What a payload has around the bytes of a string, at most. */
#define DUMP_OVERHEAD_BYTES_MAX 20

void dump_encode(struct buffer *out, struct slice value);
/* false: *out would be longer than bytes_max, and holds no payload. */
bool dump_encode_collection(struct buffer *out, struct collection *c, size_t bytes_max);
/* Appends version and checksum to what stands in *out from `start` on. */
void dump_seal(struct buffer *out, size_t start);

/* These two check nothing. */
enum head_type dump_type(struct slice payload); /* 0: it is no collection that Torc stores */
/* Whether builds without collections refuse it for its type or version. */
bool dump_needs_types(struct slice payload);

struct dump_target {
    bool as_before_types; /* refuses what builds without collections refuse, with their status */
    size_t string_bytes_max;
    struct buffer *string;         /* is replaced by a string */
    struct collection *collection; /* if there is a dump_type(): empty, and of that type */
    bool (*going)(void *ctx);      /* as in struct rdb_in */
    void *ctx;
    char refusal[RDB_REFUSAL_BYTES]; /* of ST_UNSUPPORTED: what the value is */
};

/* ST_PROTOCOL: version or checksum are wrong. ST_CORRUPT: bad data, a duplicate or a NaN score
 * included. ST_UNSUPPORTED. ST_LIMIT: a string is too long. ST_AGAIN: going() was false, or the
 * collection's run has failed. After a failure the collection must not be saved. */
int dump_decode(struct slice payload, struct dump_target *to);
