/* Saves and loads a replica's state.
 *
 * Encoding (little endian, varint = LEB128):
 *
 *   u8 format 1 | u8 flags (1: doubtful, 2: fresh, 4: recalls, 8: keyspace, 16: moved, 32: follows)
 *   | u64 id | u64 actor | u32 life | u64 lost_to | u64 agreed | u64 purge | u64 promised
 *   | u64 epoch | u64 home | u8 n | n x (u64 member | u32 life | u8 caught)
 *   | u32 keyspace, if flagged | u32 moved | u32 to, if flagged | dots (replica/dots.h)
 *
 * For `follows` see struct replica. `moved` and `to` are from struct replica_flushed, and are
 * absent until WIRE_FEATURE_FLUSHES is on.
 *
 * `keyspace` is the latest incarnation that this replica has confirmed to others. So a confirmed
 * flush is not forgotten, even if this node's map is older after a power cut. */
#include "base/bytes.h"
#include "base/status.h"
#include "replica/replica_private.h"

#define STATE_FORMAT     1
#define STATE_HEAD_BYTES (1 + 1 + 8 + 8 + 4 + 8 + 8 + 8 + 8 + 8 + 8 + 1)
#define STATE_DOUBTFUL   1
#define STATE_FRESH      2
#define STATE_RECALLS    4
#define STATE_SPACE      8
#define STATE_MOVED      16
#define STATE_FOLLOWS    32
#define OWNER_BYTES      (8 + 4 + 1)
#define MOVED_BYTES      (4 + 4)

void replica_state_keep(struct replica *r)
{
    struct buffer *out = &r->out;
    uint32_t heard = r->flushed.to != 0 ? r->flushed.to : r->flushed.moved;
    bool moved = heard != 0, recalls = r->recall.needed || !dots_whole(&r->seen);
    r->space = heard > r->space ? heard : r->space;
    buffer_clear(out);
    buffer_append_u8(out, STATE_FORMAT);
    buffer_append_u8(out, (r->doubtful ? STATE_DOUBTFUL : 0) | (r->fresh ? STATE_FRESH : 0) |
                              (recalls ? STATE_RECALLS : 0) | (r->space != 0 ? STATE_SPACE : 0) |
                              (moved ? STATE_MOVED : 0) | (r->follows ? STATE_FOLLOWS : 0));
    buffer_append_u64(out, r->id);
    buffer_append_u64(out, r->actor);
    buffer_append_u32(out, r->life);
    buffer_append_u64(out, r->lost_to);
    buffer_append_u64(out, r->agreed);
    buffer_append_u64(out, r->purge);
    buffer_append_u64(out, r->promised);
    buffer_append_u64(out, r->epoch);
    buffer_append_u64(out, r->home);
    buffer_append_u8(out, (uint8_t)r->members);
    for (unsigned i = 0; i < r->members; i++) {
        const struct replica_owner *owner = &r->owner[r->order[i]];
        buffer_append_u64(out, owner->id);
        buffer_append_u32(out, owner->life);
        buffer_append_u8(out, owner->caught);
    }
    if (r->space != 0)
        buffer_append_u32(out, r->space);
    if (moved) {
        buffer_append_u32(out, r->flushed.moved);
        buffer_append_u32(out, r->flushed.to);
    }
    dots_encode(out, &r->seen);
    r->follows = true;
    r->puts++;
    r->ops->keep(r->ctx, buffer_slice(out));
}

/* The fields after the member list. */
struct state_tail {
    uint32_t space, moved, to;
    struct slice dots;
};

static int tail_read(struct slice state, struct state_tail *ret_tail)
{
    struct state_tail tail = {0};
    if (state.len < STATE_HEAD_BYTES)
        return ST_PROTOCOL;
    const uint8_t *p = state.data;
    if (p[0] != STATE_FORMAT)
        return ST_VERSION;
    size_t space_at = STATE_HEAD_BYTES + (size_t)p[70] * OWNER_BYTES;
    size_t moved_at = space_at + (p[1] & STATE_SPACE ? 4 : 0);
    size_t dots_at = moved_at + (p[1] & STATE_MOVED ? MOVED_BYTES : 0);
    if (state.len < dots_at)
        return ST_PROTOCOL;
    if (p[1] & STATE_SPACE)
        tail.space = bytes_get_u32(p + space_at);
    if (p[1] & STATE_MOVED) {
        tail.moved = bytes_get_u32(p + moved_at);
        tail.to = bytes_get_u32(p + moved_at + 4);
    }
    tail.dots = slice_make(p + dots_at, state.len - dots_at);
    *ret_tail = tail;
    return 0;
}

int replica_state_read(struct replica *r, struct slice state, uint64_t *ret_home)
{
    struct state_tail tail;
    int st = tail_read(state, &tail);
    if (st != 0)
        return st;
    const uint8_t *p = state.data;
    r->doubtful = p[1] & STATE_DOUBTFUL;
    r->fresh = p[1] & STATE_FRESH;
    r->recall.needed = p[1] & STATE_RECALLS;
    if (bytes_get_u64(p + 2) != r->id)
        return ST_PROTOCOL;
    r->actor = bytes_get_u64(p + 10);
    r->life = bytes_get_u32(p + 18);
    r->lost_to = bytes_get_u64(p + 22);
    r->agreed = bytes_get_u64(p + 30);
    r->purge = bytes_get_u64(p + 38);
    r->promised = bytes_get_u64(p + 46);
    uint64_t epoch = bytes_get_u64(p + 54);
    r->behind = epoch > r->epoch;
    r->epoch = r->behind ? epoch : r->epoch;
    *ret_home = bytes_get_u64(p + 62);
    for (size_t n = p[70], at = STATE_HEAD_BYTES; n-- > 0; at += OWNER_BYTES) {
        int i = replica_owner_of(r, bytes_get_u64(p + at));
        if (i < 0)
            continue;
        r->owner[i].life = bytes_get_u32(p + at + 8);
        r->owner[i].caught = p[at + 12];
    }
    r->space = tail.space;
    r->unaware = p[1] & STATE_SPACE;
    r->flushed.moved = tail.moved;
    r->flushed.to = tail.to;
    return dots_decode(tail.dots, &r->seen);
}

int replica_state_look(struct slice state, struct replica_kept *ret_kept)
{
    struct state_tail tail;
    struct dots seen = {0};
    int st = tail_read(state, &tail);
    if (st == 0)
        st = dots_decode(tail.dots, &seen);
    if (st != 0)
        return st;
    *ret_kept = (struct replica_kept){
        .id = replica_state_id(state), .follows = state.data[1] & STATE_FOLLOWS, .seen = seen};
    return 0;
}

uint64_t replica_state_id(struct slice state)
{
    bool sane = state.len >= STATE_HEAD_BYTES && state.data[0] == STATE_FORMAT;
    return sane ? bytes_get_u64(state.data + 2) : 0;
}

void replica_keep(struct replica *r)
{
    replica_state_keep(r);
}
