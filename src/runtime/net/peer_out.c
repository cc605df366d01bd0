#include "net/peer_out.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

static struct peer_out *alloc(uint64_t node, uint8_t kind, size_t len)
{
    struct peer_out *out = mem_alloc(sizeof(*out) + len);
    *out = (struct peer_out){.node = node, .kind = kind, .len = len};
    return out;
}

static struct peer_out *record(uint64_t node, enum sealed_kind kind, struct slice payload)
{
    struct peer_out *out = alloc(node, (uint8_t)kind, SEALED_OVERHEAD_BYTES + payload.len);
    if (payload.len > 0)
        memcpy(out->bytes + SEALED_HEADER_BYTES, payload.data, payload.len);
    return out;
}

struct peer_out *peer_out_make(uint64_t node, enum sealed_kind kind, struct slice payload)
{
    if (payload.len <= PEER_OUT_PART_BYTES || kind != SEALED_FRAME)
        return record(node, kind, payload);
    struct peer_out *first = NULL, **at = &first;
    for (size_t from = 0; from < payload.len; from += PEER_OUT_PART_BYTES) {
        size_t left = payload.len - from;
        bool last = left <= PEER_OUT_PART_BYTES;
        *at = record(node, last ? SEALED_LAST_PART : SEALED_PART,
                     slice_make(payload.data + from, last ? left : PEER_OUT_PART_BYTES));
        at = &(*at)->behind;
    }
    return first;
}

struct peer_out *peer_out_make_plain(struct slice bytes)
{
    struct peer_out *out = alloc(0, 0, bytes.len);
    memcpy(out->bytes, bytes.data, bytes.len);
    return out;
}

void peer_out_late(struct peer_out *out, atomic_uint_least64_t *bytes)
{
    for (; out != NULL; out = out->behind) {
        out->late = bytes;
        atomic_fetch_add_explicit(bytes, out->len, memory_order_relaxed);
    }
}

void peer_out_due(struct peer_out *out)
{
    for (; out != NULL; out = out->behind) {
        if (out->late != NULL)
            atomic_fetch_sub_explicit(out->late, out->len, memory_order_relaxed);
        out->late = NULL;
    }
}

void peer_out_count(struct peer_out *out, struct peer_backlog *backlog)
{
    atomic_fetch_add_explicit(&backlog->bytes, peer_out_bytes(out), memory_order_relaxed);
    for (; out != NULL; out = out->behind)
        out->backlog = backlog;
}

void peer_out_free_part(struct peer_out *out)
{
    if (out->backlog != NULL)
        atomic_fetch_sub_explicit(&out->backlog->bytes, out->len, memory_order_relaxed);
    free(out);
}

void peer_out_free(struct peer_out *out)
{
    peer_out_due(out);
    while (out != NULL) {
        struct peer_out *next = out->behind;
        peer_out_free_part(out);
        out = next;
    }
}

uint64_t peer_out_bytes(const struct peer_out *out)
{
    uint64_t bytes = 0;
    for (; out != NULL; out = out->behind)
        bytes += out->len;
    return bytes;
}

bool peer_out_long(const struct peer_out *out)
{
    return out->kind == SEALED_PART || out->kind == SEALED_LAST_PART;
}

static bool urgent(uint16_t code)
{
    return code == MESSAGE_HEARTBEAT || code == MESSAGE_HEARTBEAT_RESULT ||
           code == MESSAGE_HEARTBEAT_PROMISE || code == MESSAGE_PULSE || code == MESSAGE_BIND ||
           code == MESSAGE_BOUND || code == MESSAGE_VOTE_REQUEST || code == MESSAGE_VOTE;
}

struct peer_out *peer_out_urgent(const struct peer_out *out, uint64_t cluster)
{
    struct slice bytes =
        slice_make(out->bytes + SEALED_HEADER_BYTES, out->len - SEALED_OVERHEAD_BYTES);
    struct slice message;
    struct frame frame;
    uint32_t group, count = 0;
    if (out->kind != SEALED_FRAME || frame_parse(bytes, cluster, out->node, NULL, &frame) < 0)
        return NULL;
    struct peer_out *copy = alloc(out->node, SEALED_FRAME, out->len);
    uint8_t *to = copy->bytes + SEALED_HEADER_BYTES;
    size_t len = 0;
    while (frame_skip(&frame, NULL, &group, &message) == 0) {
        if (!urgent(message_code(message)))
            continue;
        memcpy(to + FRAME_HEADER_BYTES + len, message.data, message.len);
        len += message.len;
        count++;
    }
    if (count == 0) {
        free(copy);
        return NULL;
    }
    frame_put_header(to, &frame.head, count, len);
    copy->len = SEALED_OVERHEAD_BYTES + FRAME_HEADER_BYTES + len;
    copy->urgent = true;
    return copy;
}
