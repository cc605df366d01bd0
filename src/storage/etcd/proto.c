#include "etcd/proto.h"

#include <stdalign.h>
#include <stdlib.h>

#include "base/codec.h"
#include "base/mem.h"

#define BLOCK_BYTES 2000

enum { WIRE_VARINT = 0, WIRE_LENGTH = 2 };

struct proto_block {
    struct proto_block *next;
    size_t used, size;
    alignas(16) uint8_t data[];
};

static void *arena_alloc(void *data, size_t bytes)
{
    struct proto_arena *arena = data;
    struct proto_block *block = arena->blocks;
    if (bytes > PROTO_ARENA_BYTES_MAX || arena->bytes + bytes > PROTO_ARENA_BYTES_MAX) {
        arena->full = true;
        return NULL;
    }
    bytes = (bytes + 15) & ~(size_t)15;
    if (block == NULL || block->size - block->used < bytes) {
        size_t size = bytes > BLOCK_BYTES ? bytes : BLOCK_BYTES;
        block = mem_alloc(sizeof(*block) + size);
        *block = (struct proto_block){.next = arena->blocks, .size = size};
        arena->blocks = block;
        arena->bytes += size;
    }
    block->used += bytes;
    return block->data + block->used - bytes;
}

static void arena_keep(void *data, void *pointer)
{
}

void proto_arena_free(struct proto_arena *arena)
{
    while (arena->blocks != NULL) {
        struct proto_block *block = arena->blocks;
        arena->blocks = block->next;
        free(block);
    }
    *arena = (struct proto_arena){0};
}

void *proto_unpack(struct proto_arena *arena, const ProtobufCMessageDescriptor *type,
                   struct slice bytes)
{
    ProtobufCAllocator allocator = {arena_alloc, arena_keep, arena};
    return protobuf_c_message_unpack(type, &allocator, bytes.len, bytes.data);
}

void proto_pack(struct buffer *out, const ProtobufCMessage *message)
{
    uint8_t *to = buffer_reserve(out, protobuf_c_message_get_packed_size(message) + 1);
    out->len += protobuf_c_message_pack(message, to);
}

void proto_put_number(struct buffer *out, unsigned field, int64_t value)
{
    if (value == 0)
        return;
    buffer_append_varint(out, field << 3 | WIRE_VARINT);
    buffer_append_varint(out, (uint64_t)value);
}

void proto_put_bytes(struct buffer *out, unsigned field, struct slice bytes)
{
    buffer_append_varint(out, field << 3 | WIRE_LENGTH);
    buffer_append_varint(out, bytes.len);
    buffer_append_slice(out, bytes);
}

void proto_put_message(struct buffer *out, unsigned field, const ProtobufCMessage *message)
{
    size_t begun = proto_begin(out, field);
    proto_pack(out, message);
    proto_end(out, begun);
}

size_t proto_begin(struct buffer *out, unsigned field)
{
    buffer_append_varint(out, field << 3 | WIRE_LENGTH);
    buffer_append_u8(out, 0); /* placeholder for a one-byte length */
    return out->len;
}

void proto_end(struct buffer *out, size_t begun)
{
    uint8_t length[VARINT_BYTES_MAX];
    size_t bytes = out->len - begun, more = varint_put(length, bytes) - 1;
    if (more > 0) {
        buffer_reserve(out, more);
        memmove(out->data + begun + more, out->data + begun, bytes);
        out->len += more;
    }
    memcpy(out->data + begun - 1, length, more + 1);
}

bool proto_next(struct slice *rest, struct proto_field *ret_field)
{
    struct slice in = *rest;
    uint64_t tag, value;
    if (!take_varint(&in, &tag) || tag > UINT32_MAX || !take_varint(&in, &value))
        return false;
    bool has_bytes = (tag & 7) == WIRE_LENGTH;
    if (has_bytes ? value > in.len : (tag & 7) != WIRE_VARINT)
        return false;
    size_t len = has_bytes ? value : 0;
    *ret_field = (struct proto_field){.number = (unsigned)(tag >> 3),
                                      .value = has_bytes ? 0 : (int64_t)value,
                                      .bytes = slice_make(in.data, len)};
    *rest = slice_make(in.data + len, in.len - len);
    return true;
}

struct proto_field proto_find(struct slice message, unsigned number)
{
    struct proto_field field, found = {.bytes = slice_str("")};
    while (proto_next(&message, &field))
        if (field.number == number)
            found = field;
    return found;
}
