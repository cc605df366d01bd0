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
 * absent until a flush has had a stamp.
 *
 * `keyspace` is the latest incarnation that this replica has confirmed to others. So a confirmed
 * flush is not forgotten, even if this node's map is older after a power cut. */
#include "base/reader.h"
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

struct saved {
    uint8_t flags;
    uint64_t id, actor, lost_to, agreed, purge, promised, epoch, home;
    uint32_t life, space, moved, to;
    struct slice owners, dots;
};

static int saved_decode(struct slice state, struct saved *ret_saved)
{
    struct reader in = {.left = state};
    struct saved s = {0};
    if (state.len < STATE_HEAD_BYTES)
        return ST_PROTOCOL;
    if (reader_u8(&in) != STATE_FORMAT)
        return ST_VERSION;
    s.flags = reader_u8(&in);
    s.id = reader_u64(&in);
    s.actor = reader_u64(&in);
    s.life = reader_u32(&in);
    s.lost_to = reader_u64(&in);
    s.agreed = reader_u64(&in);
    s.purge = reader_u64(&in);
    s.promised = reader_u64(&in);
    s.epoch = reader_u64(&in);
    s.home = reader_u64(&in);
    s.owners = reader_take(&in, (size_t)reader_u8(&in) * OWNER_BYTES);
    if (s.flags & STATE_SPACE)
        s.space = reader_u32(&in);
    if (s.flags & STATE_MOVED) {
        s.moved = reader_u32(&in);
        s.to = reader_u32(&in);
    }
    if (in.failed)
        return ST_PROTOCOL;
    s.dots = in.left;
    *ret_saved = s;
    return 0;
}

int replica_state_read(struct replica *r, struct slice state, uint64_t *ret_home)
{
    struct saved s;
    int st = saved_decode(state, &s);
    if (st != 0)
        return st;
    r->doubtful = s.flags & STATE_DOUBTFUL;
    r->fresh = s.flags & STATE_FRESH;
    r->recall.needed = s.flags & STATE_RECALLS;
    r->actor = s.actor;
    r->life = s.life;
    r->lost_to = s.lost_to;
    r->agreed = r->covered = s.agreed;
    r->purge = s.purge;
    r->promised = s.promised;
    r->behind = s.epoch > r->epoch;
    r->epoch = r->behind ? s.epoch : r->epoch;
    *ret_home = s.home;
    for (struct reader in = {.left = s.owners}; in.left.len > 0;) {
        int i = replica_owner_of(r, reader_u64(&in));
        uint32_t life = reader_u32(&in);
        uint8_t caught = reader_u8(&in);
        if (i < 0)
            continue;
        r->owner[i].life = life;
        r->owner[i].caught = caught;
    }
    r->space = s.space;
    r->unaware = s.flags & STATE_SPACE;
    r->flushed.moved = s.moved;
    r->flushed.to = s.to;
    return dots_decode(s.dots, &r->seen);
}

int replica_state_look(struct slice state, struct replica_kept *ret_kept)
{
    struct saved s;
    struct dots seen = {0};
    int st = saved_decode(state, &s);
    if (st == 0)
        st = dots_decode(s.dots, &seen);
    if (st != 0)
        return st;
    *ret_kept = (struct replica_kept){.id = s.id, .follows = s.flags & STATE_FOLLOWS, .seen = seen};
    return 0;
}

uint64_t replica_state_id(struct slice state)
{
    struct reader in = {.left = state};
    if (state.len < STATE_HEAD_BYTES || reader_u8(&in) != STATE_FORMAT)
        return 0;
    reader_u8(&in); /* the flags */
    return reader_u64(&in);
}

void replica_keep(struct replica *r)
{
    replica_state_keep(r);
}
