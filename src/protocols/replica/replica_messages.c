/* Messages between the replicas of a partition: sending them, checking those that arrive, and
 * passing each to the file that handles it.
 *
 * `known`, at the beginning of each message:
 *
 *   u32 sender's incarnation | u64 agreed | u64 purge | u8 n, plus 128 if the sender is in doubt
 *   | n x u32 incarnation, of the members in id order
 *
 * Sender and receiver have the same members if they have the same epoch. Otherwise only the
 * sender's own incarnation is read. */
#include "base/bytes.h"
#include "base/planted.h"
#include "base/status.h"
#include "replica/replica_private.h"

#define KNOWN_HEAD_BYTES (4 + 8 + 8 + 1)
#define KNOWN_DOUBTFUL   128
#define LIFE_MAX         (UINT32_MAX - 1)

int replica_owner_of(const struct replica *r, uint64_t id)
{
    for (unsigned i = 0; i < r->slots && id != 0; i++)
        if (r->owner[i].id == id)
            return (int)i;
    return -1;
}

/* All message types that a replica sends and receives. */
#define MESSAGES(X)     \
    X(Q_WRITE, q_write) \
    X(Q_WROTE, q_wrote) \
    X(Q_READ, q_read)   \
    X(Q_VALUE, q_value) \
    X(Q_DOTS, q_dots)   \
    X(Q_WANT, q_want)   \
    X(Q_ROWS, q_rows)   \
    X(Q_FLOOR, q_floor) \
    X(Q_AGREE, q_agree) \
    X(Q_SCRUB, q_scrub) \
    X(Q_SCRUBBED, q_scrubbed)

static struct slice known(struct replica *r)
{
    bool sure = replica_answers(r);
    if (r->known.len == 0 || r->known_sure != sure) {
        r->known_sure = sure;
        buffer_clear(&r->known);
        buffer_append_u32(&r->known, r->life);
        buffer_append_u64(&r->known, r->agreed);
        buffer_append_u64(&r->known, r->purge);
        buffer_append_u8(&r->known, (uint8_t)(r->members | (sure ? 0 : KNOWN_DOUBTFUL)));
        for (unsigned i = 0; i < r->members; i++)
            buffer_append_u32(&r->known, r->owner[r->order[i]].life);
    }
    return buffer_slice(&r->known);
}

void replica_send(struct replica *r, unsigned owner, struct raft_message *m)
{
    if (r->silent || replica_is_behind(r) || owner == r->self || r->owner[owner].id == 0)
        return;
    m->group = r->place;
    m->to = r->owner[owner].id;
    m->from = r->id;
    m->term = r->epoch;
    switch (m->code) {
#define X(NAME, name)             \
    case MESSAGE_##NAME:          \
        m->name.known = known(r); \
        break;
        MESSAGES(X)
#undef X
    }
    r->ops->send(r->ctx, m);
}

/* Adopts later incarnations from a message. A later one of this replica means that its data is an
 * old copy. Returns true if the caller must save the state. */
static bool lives_adopt(struct replica *r, const uint8_t *lives)
{
    bool changed = false, forgot = false;
    for (unsigned i = 0; i < r->members; i++) {
        struct replica_owner *owner = &r->owner[r->order[i]];
        uint32_t life = bytes_get_u32(lives + 4 * i);
        if (life <= owner->life)
            continue;
        replica_life_adopt(r, owner, life);
        changed = true;
        forgot |= r->order[i] == r->self;
    }
    if (forgot) {
        r->life = r->owner[r->self].life;
        replica_life_begin(r, true, r->ops->stamp(r->ctx));
    }
    return changed && !forgot;
}

/* Applies a message's `known`. `same`: the sender has this replica's epoch. Returns false if it is
 * malformed or refused. */
static bool known_adopt(struct replica *r, struct replica_owner *from, bool same,
                        struct slice bytes, uint32_t *ret_life)
{
    unsigned count = bytes.len < KNOWN_HEAD_BYTES ? 0 : bytes.data[20] & ~KNOWN_DOUBTFUL;
    if (bytes.len < KNOWN_HEAD_BYTES || bytes.len != KNOWN_HEAD_BYTES + 4u * count)
        return false;
    uint32_t life = bytes_get_u32(bytes.data);
    const uint8_t *lives = bytes.data + KNOWN_HEAD_BYTES;
    bool changed = life > from->life;
    if (life == 0 || life > LIFE_MAX || (same && count != r->members))
        return false;
    for (unsigned i = 0; i < r->members && same; i++) {
        uint32_t other = bytes_get_u32(lives + 4 * i);
        if (other > LIFE_MAX || (&r->owner[r->order[i]] == from && other != life))
            return false;
    }
    *ret_life = life;
    uint64_t agreed = bytes_get_u64(bytes.data + 4), purge = bytes_get_u64(bytes.data + 12);
    if (purge > agreed || r->ops->merge(r->ctx, agreed) != 0)
        return false;
    /* A replica that took part in the floor rounds has agreed to every purge. So this one is an old
     * copy, with values whose tombstones have been purged since. `agreed` itself proves nothing: an
     * old copy adopts it, and a round that was confirmed before the restore may still end. */
    if (purge > r->covered && r->remembers && !PLANTED(quorum_copy_taken)) {
        r->outdated = r->silent = true;
        return false;
    }
    if (!PLANTED(quorum_floor_not_first))
        floor_rise(r, agreed, purge);
    if (changed)
        replica_life_adopt(r, from, life);
    if (life == from->life)
        doubt_heard(r, from, (bytes.data[20] & KNOWN_DOUBTFUL) != 0);
    if ((same && lives_adopt(r, lives)) || changed) {
        buffer_clear(&r->known);
        replica_state_keep(r);
    }
    return true;
}

/* Whether the sender knew this replica's current incarnation. The message must be from this
 * epoch. */
static bool knows_life(const struct replica *r, struct slice known)
{
    for (unsigned i = 0; i < r->members && !PLANTED(quorum_told_before); i++)
        if (r->order[i] == r->self)
            return bytes_get_u32(known.data + KNOWN_HEAD_BYTES + 4 * i) == r->life;
    return PLANTED(quorum_told_before);
}

static struct slice known_of(const struct raft_message *m)
{
    switch (m->code) {
#define X(NAME, name)    \
    case MESSAGE_##NAME: \
        return m->name.known;
        MESSAGES(X)
#undef X
    default:
        return slice_make(NULL, 0);
    }
}

/* A replica that started empty accepts writes only from senders that know its current incarnation.
 * A write sent to a former one can be of any age, and its key may have been deleted since. This
 * replica can't know that, and the floor may pass the delete on the former incarnation's
 * promise. */
static bool is_for_this_life(struct replica *r, const struct raft_message *m)
{
    if (!r->fresh || (m->term == r->epoch && knows_life(r, m->q_write.known)))
        return true;
    r->tell_gap_us = REPLICA_TELL_US;
    r->dropped++;
    return false;
}

static void message_in(struct replica *r, unsigned from, uint32_t life,
                       const struct raft_message *m)
{
    switch (m->code) {
    case MESSAGE_Q_WRITE:
        if (is_for_this_life(r, m))
            take_write(r, from, m);
        break;
    case MESSAGE_Q_WROTE:
        if (m->q_wrote.id >= LOOK_ID_FIRST)
            looks_wrote(r, from, life, m);
        else
            opens_wrote(r, from, life, m);
        break;
    case MESSAGE_Q_READ:
        take_read(r, from, m);
        break;
    case MESSAGE_Q_VALUE:
        looks_value(r, from, life, m);
        break;
    case MESSAGE_Q_DOTS:
        catchup_dots(r, from, m, m->term == r->epoch && knows_life(r, m->q_dots.known));
        break;
    case MESSAGE_Q_WANT:
        give_want(r, from, m);
        break;
    case MESSAGE_Q_ROWS:
        catchup_rows(r, from, m);
        break;
    case MESSAGE_Q_FLOOR:
        floor_asked(r, from, m);
        break;
    case MESSAGE_Q_AGREE:
        floor_agreed(r, from, m);
        break;
    case MESSAGE_Q_SCRUB:
        scrub_asked(r, from, m);
        break;
    case MESSAGE_Q_SCRUBBED:
        scrub_answered(r, from, m);
        break;
    }
}

void replica_message(struct replica *r, const struct raft_message *m)
{
    int from = replica_owner_of(r, m->from);
    uint32_t life = 0;
    bool same = m->term == r->epoch;
    bool answer = m->code == MESSAGE_Q_WROTE || m->code == MESSAGE_Q_VALUE ||
                  m->code == MESSAGE_Q_FLOOR || m->code == MESSAGE_Q_AGREE;
    if (r->silent || replica_is_behind(r) || m->to != r->id || from < 0 ||
        (unsigned)from == r->self || (answer && !same && !PLANTED(quorum_fence_open)) ||
        !known_adopt(r, &r->owner[from], same, known_of(m), &life)) {
        r->dropped++;
        return;
    }
    /* Drop messages from the sender's earlier incarnation, whose data may be lost. A sender that
     * lost everything may have picked too low a number. It soon learns that, and picks a higher
     * one. */
    if (r->silent || life < r->owner[from].life) {
        r->tell_gap_us = REPLICA_TELL_US;
        r->dropped++;
        return;
    }
    r->owner[from].asked_us = 0;
    flushed_look(r); /* notice a keyspace flush before answering from local rows */
    buffer_clear(&r->scratch);
    message_in(r, (unsigned)from, life, m);
    if (PLANTED(quorum_floor_not_first)) {
        struct slice known = known_of(m);
        floor_rise(r, bytes_get_u64(known.data + 4), bytes_get_u64(known.data + 12));
    }
    replica_deliver(r);
}
