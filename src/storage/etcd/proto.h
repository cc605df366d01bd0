/* Protobuf for etcd's API. The messages of schema.proto are decoded by protobuf-c into an arena of
 * bounded size. Replies that are mostly stored bytes are written field by field instead. */
#pragma once

#include <etcd/schema.pb-c.h>
#include <protobuf-c/protobuf-c.h>

#include "base/buffer.h"

#define PROTO_ARENA_BYTES_MAX (8u << 20)

struct proto_arena { /* all zero: empty */
    struct proto_block *blocks;
    size_t bytes;
    bool full; /* decoding hit the size limit; the message may be well-formed */
};

#define PROTO_ARENA_AUTO __attribute__((cleanup(proto_arena_free)))
void proto_arena_free(struct proto_arena *arena);

/* Decodes into the arena; the result does not point into `bytes`. Returns NULL if the message is
 * malformed or the arena is full. */
void *proto_unpack(struct proto_arena *arena, const ProtobufCMessageDescriptor *type,
                   struct slice bytes);
void proto_pack(struct buffer *out, const ProtobufCMessage *message); /* appends */

static inline struct slice proto_slice(ProtobufCBinaryData bytes)
{
    return slice_make(bytes.len > 0 ? bytes.data : (const uint8_t *)"", bytes.len);
}

static inline ProtobufCBinaryData proto_binary(struct slice bytes)
{
    return (ProtobufCBinaryData){.len = bytes.len, .data = (uint8_t *)bytes.data};
}

/* Each appends one field. A number that is 0 is left out, as proto3 does; empty bytes are not. */
void proto_put_number(struct buffer *out, unsigned field, int64_t value);
void proto_put_bytes(struct buffer *out, unsigned field, struct slice bytes);
void proto_put_message(struct buffer *out, unsigned field, const ProtobufCMessage *message);
/* What is appended between these two becomes one field. They nest. */
size_t proto_begin(struct buffer *out, unsigned field);
void proto_end(struct buffer *out, size_t begun);

struct proto_field {
    unsigned number;
    int64_t value;      /* value of a varint field */
    struct slice bytes; /* value of a length-delimited field; borrowed */
};

/* Consumes the next field, which must be a varint or length-delimited. Returns false at the end, or
 * at malformed bytes, which stay in *rest. */
bool proto_next(struct slice *rest, struct proto_field *ret_field);
/* Returns the last field with that number. Without one, the value is 0 and the bytes are empty. */
struct proto_field proto_find(struct slice message, unsigned number);
