/* The payloads of DUMP and RESTORE, as Redis writes and reads them:
 *
 *   u8 type | value (rdb_value.h) | u16 RDB version | u64 CRC-64/Jones of all before
 *
 * Torc writes version 10, without compression; a hash with field TTLs has Redis' version 12. */
#pragma once

#include "types/rdb_value.h"

/* The most bytes that a payload adds to a string value. */
#define DUMP_OVERHEAD_BYTES_MAX 20

void dump_encode(struct buffer *out, struct slice value);
/* Returns false if *out would exceed bytes_max. *out is then not a valid payload. */
bool dump_encode_collection(struct buffer *out, struct collection *c, size_t bytes_max);
/* Appends the version and checksum to the payload that begins at offset `start` of *out. */
void dump_seal(struct buffer *out, size_t start);

/* dump_type() and dump_needs_types() do not validate the payload. */
enum head_type dump_type(struct slice payload); /* 0: not a supported collection type */
/* Whether builds without collections reject the payload because of its type or version. */
bool dump_needs_types(struct slice payload);

struct dump_target {
    /* reject the same payloads as builds without collections, with the same status */
    bool as_before_types;
    size_t string_bytes_max;
    struct buffer *string;         /* receives a string value */
    struct collection *collection; /* an empty collection of dump_type(), unless that is 0 */
    bool (*going)(void *ctx);      /* cancellation check, as in struct rdb_in */
    void *ctx;
    char refusal[RDB_REFUSAL_BYTES]; /* after ST_UNSUPPORTED: describes the value */
};

/* Errors: ST_PROTOCOL for a wrong version or checksum; ST_CORRUPT for bad data, including a
 * duplicate or a NaN score; ST_UNSUPPORTED for a value that Torc can't store; ST_LIMIT for a string
 * that is too long; ST_AGAIN if going() returned false or a collection operation failed. After an
 * error the collection must not be saved. */
int dump_decode(struct slice payload, struct dump_target *to);
