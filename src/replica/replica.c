/* A replica's life, and its messages. What it remembers: replica_state.c.
 *
 * `known`, at the beginning of each message:
 *
 *   u32 life of the sender | u64 agreed | u64 purge | u8 n, 128 more: it is in doubt
 *   | n x u32 life, of the members by id
 *
 * Sender and receiver know the same members when they go by the same epoch. Else only the sender's
 * own life is read.
 *
 * A life ends when its replica may have lost what it answered. What such a life said does not count
 * any more, whenever it arrives; and records get a new actor, so that no dot names two of them. */
#include "replica/replica.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/check.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "replica/lost.h"
#include "replica/replica_private.h"

#define KNOWN_HEAD_BYTES (4 + 8 + 8 + 1)
#define KNOWN_DOUBTFUL   128
#define LIFE_MAX         (UINT32_MAX - 1)
#define LIFE_JUMP_MASK   0xffff
#define ROUND_GAP_US     60000000 /* between rounds of the floor, while there is anything to purge */

bool replica_counts(const struct replica *r, unsigned owner, uint32_t life)
{
    return life != 0 && (life == r->owner[owner].life || PLANTED(quorum_old_life_counts));
}

int replica_owner_of(const struct replica *r, uint64_t id)
{
    for (unsigned i = 0; i < r->slots && id != 0; i++)
        if (r->owner[i].id == id)
            return (int)i;
    return -1;
}

/* --- lives --- */

/* No dot names two records: nobody knows how far the former actor came. */
static void actor_begin(struct replica *r)
{
    uint64_t random = r->ops->random(r->ctx) >> (64 - ACTOR_RANDOM_BITS);
    r->actor = r->id << ACTOR_RANDOM_BITS | random | 2; /* never 0, nor the actor of Raft groups */
    r->count = 0;
}

/* A member has begun a new life: what it said in the former one is void. */
static void life_adopt(struct replica *r, struct replica_owner *owner, uint32_t life)
{
    owner->life = life;
    owner->doubtful = false; /* it says so, if it is */
    dots_free(&owner->heard);
    dots_free(&owner->kept);
    owner->known = false;
    if (r->telling.len > 0) { /* the new life is to hear what is here now, not before */
        buffer_clear(&r->telling);
        r->told_us = 0;
    }
    members_unmark(r);
}

/* What was answered so far may be lost: all that follows is another replica's, as it were. */
static void life_begin(struct replica *r, bool doubtful, uint64_t lost_to)
{
    if (r->actor == 0 || !PLANTED(quorum_actor_reused))
        actor_begin(r);
    /* One that lost its end, or was put in place of it as an older copy, does not know how many
     * lives its former self has had. None of them may be taken for this one. */
    r->life += doubtful ? 1 + (r->actor >> 8 & LIFE_JUMP_MASK) : 1;
    /* A doubt that was there before stays: it was not over when the log lost its end. */
    r->lost_to = r->doubtful && r->lost_to > lost_to ? r->lost_to : lost_to;
    r->doubtful = (r->doubtful || doubtful) && !PLANTED(quorum_doubtful_reads);
    for (unsigned i = 0; i < r->slots; i++)
        r->owner[i].caught = CAUGHT_NOT;
    life_adopt(r, &r->owner[r->self], r->life);
    r->owner[r->self].doubt_us = r->ops->now_us(r->ctx);
    buffer_clear(&r->known);
    list_foreach (node, &r->looks) /* what they found here counts no more */
        list_entry(node, struct replica_look, link)->sure = false;
    r->silent = true;
    scrub_end(r);
    replica_state_keep(r);
}

bool replica_outdated(const struct replica *r)
{
    return r->outdated;
}

bool replica_silent(const struct replica *r)
{
    return r->silent;
}

void replica_begin(struct replica *r)
{
    r->silent = false;
}

/* --- beginning and end --- */

static void lists_init(struct replica *r)
{
    list_init(&r->answers);
    list_init(&r->late);
    r->last_id = r->ops->random(r->ctx) >> 2;
    opens_init(r);
    looks_init(r);
}

/* What the replica had heard of in the former cluster, and its node has forgotten by a power cut,
 * nobody will tell it again. */
static void former_forget(struct replica *r, uint64_t epoch)
{
    r->behind = r->unaware = false;
    r->epoch = epoch;
    r->space = 0;
    flushed_forget(r);
}

int replica_create(const struct replica_start *start, struct replica **ret_replica)
{
    struct replica *r = mem_zalloc(sizeof(*r));
    struct ring_row row = {.stage = start->stage, .owners = start->owners, .other = start->other};
    enum replica_past past = start->past;
    uint64_t home = start->home;
    r->ops = start->ops;
    r->ctx = start->ctx;
    r->place = start->place;
    r->id = start->id;
    r->epoch = start->epoch;
    r->timeout_us = start->timeout_us;
    r->round_gap_us = start->round_gap_us != 0 ? start->round_gap_us : ROUND_GAP_US;
    r->home = start->home;
    r->begun_us = r->ops->now_us(r->ctx);
    latest_init(&r->latest, start->latest);
    lists_init(r);
    members_set(r, &row);
    int st = start->state.len == 0 ? 0 : replica_state_read(r, start->state, &home);
    if (st != 0) {
        replica_free(r);
        return st;
    }
    r->remembers = start->state.len > 0 && !r->fresh;
    if (start->replay != NULL)
        replay_take(r, start->replay);
    if (PLANTED(quorum_replay_takes_actor) && r->seen.count > 0)
        r->actor = r->seen.actors[r->seen.count - 1].actor;
    r->count = dots_highest(&r->seen, r->actor);
    if (PLANTED(quorum_doubt_not_kept))
        r->doubtful = false;
    r->purges = PURGE_ROUNDS; /* nobody knows what was deleted before */
    r->round_us = r->ops->now_us(r->ctx) + REPLICA_TELL_US;
    r->recall.needed |= start->forgets;
    if (home != r->home)
        past = REPLICA_LOST;
    if (start->anew)
        former_forget(r, start->epoch);
    r->fresh |= past == REPLICA_LOST && start->state.len == 0;
    if (past == REPLICA_LOST && start->state.len == 0)
        r->life = (uint32_t)r->ops->random(r->ctx) >> 8; /* none that others may know of */
    if (past != REPLICA_SAFE)
        life_begin(r, past == REPLICA_LOST, start->reserved);
    else if (start->forgets) {
        actor_begin(r);
        replica_state_keep(r); /* stands in the log before the first record */
    } else if (start->anew) {
        replica_state_keep(r);
    }
    r->tell_gap_us = REPLICA_TELL_US;
    *ret_replica = r;
    return 0;
}

void replica_free(struct replica *r)
{
    if (r == NULL)
        return;
    opens_free(r);
    looks_free(r);
    take_free(r);
    catchup_free(r);
    give_end(r);
    latest_clear(&r->latest);
    recall_free(r);
    flushed_free(r);
    floor_free(r);
    scrub_end(r);
    for (unsigned i = 0; i < r->slots; i++) {
        dots_free(&r->owner[i].told);
        dots_free(&r->owner[i].heard);
        dots_free(&r->owner[i].kept);
        dots_free(&r->owner[i].said);
    }
    lost_free(r);
    dots_free(&r->marks);
    dots_free(&r->seen);
    buffer_free(&r->telling);
    buffer_free(&r->known);
    buffer_free(&r->scratch);
    buffer_free(&r->out);
    free(r);
}

/* --- messages --- */

/* All that a replica sends and takes. */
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

/* What others know of lives: of ours too, when this replica came back as it was long ago. */
static bool lives_adopt(struct replica *r, const uint8_t *lives)
{
    bool changed = false, forgot = false;
    for (unsigned i = 0; i < r->members; i++) {
        struct replica_owner *owner = &r->owner[r->order[i]];
        uint32_t life = bytes_get_u32(lives + 4 * i);
        if (life <= owner->life)
            continue;
        life_adopt(r, owner, life);
        changed = true;
        forgot |= r->order[i] == r->self;
    }
    if (forgot) {
        r->life = r->owner[r->self].life;
        life_begin(r, true, r->ops->stamp(r->ctx));
    }
    return changed && !forgot;
}

/* `known` of a message; `same`: of this replica's own epoch. false: malformed. */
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
    /* Who took part in the rounds has agreed to all that is purged. So this is an old copy, with
     * values that were deleted and forgotten since. */
    if (purge > r->agreed && r->remembers && !PLANTED(quorum_copy_taken)) {
        r->outdated = r->silent = true;
        return false;
    }
    if (!PLANTED(quorum_floor_not_first))
        floor_rise(r, agreed, purge);
    if (changed)
        life_adopt(r, from, life);
    if (life == from->life)
        doubt_heard(r, from, (bytes.data[20] & KNOWN_DOUBTFUL) != 0);
    if ((same && lives_adopt(r, lives)) || changed) {
        buffer_clear(&r->known);
        replica_state_keep(r);
    }
    return true;
}

/* Whether a message by this epoch was sent by who has heard of this replica's present life. */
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

/* A write that was sent to a former life can be of any age. Who began with nothing can't tell that
 * it was deleted since; and the floor may yet pass that delete, by what the former life has said.
 * So it takes writes only from who knows of its present life. */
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
    /* Who has begun a new life may have forgotten what the former one says. One that has lost all
     * may have taken a number that is too low: it hears of that soon, and takes a higher one. */
    if (r->silent || life < r->owner[from].life) {
        r->tell_gap_us = REPLICA_TELL_US;
        r->dropped++;
        return;
    }
    r->owner[from].asked_us = 0;
    flushed_look(r); /* before it answers for what it has */
    buffer_clear(&r->scratch);
    message_in(r, (unsigned)from, life, m);
    if (PLANTED(quorum_floor_not_first)) {
        struct slice known = known_of(m);
        floor_rise(r, bytes_get_u64(known.data + 4), bytes_get_u64(known.data + 12));
    }
    replica_deliver(r);
}

/* --- what all parts use --- */

void replica_saw(struct replica *r, const struct key *key, const struct record *record)
{
    latest_add(&r->latest, &r->seen, key, record);
    version_add(record, &r->seen);
    r->tell_gap_us = REPLICA_TELL_US;
}

void replica_unlist(struct replica *r)
{
    latest_clear(&r->latest);
    r->follows = false;
}

/* Their records are here or were beaten, and so are those of dots that had no room before. Of these
 * the latest keys don't tell. */
void replica_saw_all(struct replica *r, const struct dots *dots)
{
    if (r->seen.forgot)
        replica_unlist(r);
    dots_merge(&r->seen, dots);
}

void replica_put(struct replica *r, const struct key *key, const struct record *record)
{
    r->puts++;
    r->ops->put(r->ctx, key, record);
    if (record->flags & (RECORD_TOMBSTONE | RECORD_EXPIRES))
        r->purges = PURGE_ROUNDS;
    replica_saw(r, key, record);
}

int replica_get(struct replica *r, const struct key *key, struct record *ret_record)
{
    struct record record;
    int st = r->ops->get(r->ctx, key, REPLICA_READS, &record);
    if (st != 0)
        return st;
    buffer_clear(&r->scratch);
    if (!version_settle(&record, r->purge, &r->scratch))
        return ST_NOTFOUND;
    *ret_record = record;
    return 0;
}

void replica_deliver(struct replica *r)
{
    do {
        opens_ended(r);
        looks_ended(r); /* may end writes, which read first */
    } while (!list_empty(&r->ended));
}

/* --- time --- */

void replica_written(struct replica *r, uint64_t puts)
{
    CHECK(puts <= r->puts);
    r->written = puts;
    buffer_clear(&r->scratch);
    opens_written(r);
    replica_deliver(r);
}

void replica_durable(struct replica *r, uint64_t puts)
{
    CHECK(puts <= r->written);
    r->durable = puts;
    buffer_clear(&r->scratch);
    answers_durable(r);
    catchup_durable(r);
    give_durable(r);
    scrub_durable(r);
    opens_durable(r);
    replica_deliver(r);
}

uint64_t replica_puts(const struct replica *r)
{
    return r->puts;
}

void replica_set_timeout(struct replica *r, uint64_t timeout_us)
{
    r->timeout_us = timeout_us;
}

void replica_tick(struct replica *r)
{
    uint64_t now_us = r->ops->now_us(r->ctx);
    buffer_clear(&r->scratch);
    r->unaware = r->unaware && replica_is_behind(r);
    opens_tick(r, now_us);
    looks_tick(r, now_us);
    if (!r->silent && !replica_is_behind(r))
        catchup_tick(r, now_us);
    give_tick(r, now_us);
    lost_disk_look(r);
    recall_tick(r, now_us);
    flushed_tick(r, now_us);
    scrub_tick(r, now_us);
    if (!r->silent && !replica_is_behind(r))
        floor_tick(r, now_us);
    replica_deliver(r);
}

uint64_t replica_due_us(const struct replica *r)
{
    const uint64_t all_us[] = {catchup_due_us(r), opens_due_us(r),  recall_due_us(r),
                               scrub_due_us(r),   floor_due_us(r),  looks_due_us(r),
                               give_due_us(r),    flushed_due_us(r)};
    uint64_t due_us = UINT64_MAX;
    for (size_t i = 0; i < sizeof(all_us) / sizeof(all_us[0]); i++)
        due_us = all_us[i] < due_us ? all_us[i] : due_us;
    return due_us;
}

/* --- looking --- */

bool replica_there(const struct replica *r, unsigned owner)
{
    return owner == r->self || r->ops->there == NULL || r->ops->there(r->ctx, r->owner[owner].id);
}

const struct replica_figures *replica_figures(const struct replica *r)
{
    return &r->figures;
}

void replica_told_space(struct replica *r, uint32_t keyspace)
{
    flushed_look(r); /* kept with it */
    if (keyspace <= r->space || PLANTED(quorum_flush_forgotten))
        return;
    r->space = keyspace;
    replica_state_keep(r); /* before it is told */
}

enum replica_space replica_space(const struct replica *r, const struct key *key)
{
    /* What was listed of a keyspace goes with it. */
    uint32_t keyspace =
        key->keyspace == ROW_KEYSPACE_LOST ? lost_incarnation(key->bytes) : key->keyspace;
    return r->ops->space == NULL || PLANTED(quorum_flushed_taken) ? REPLICA_SPACE_THERE
                                                                  : r->ops->space(r->ctx, keyspace);
}

bool replica_settled(const struct replica *r)
{
    return r->durable == r->puts;
}

const struct dots *replica_seen(const struct replica *r)
{
    return &r->seen;
}

void replica_status(const struct replica *r, struct replica_status *ret_status)
{
    *ret_status = (struct replica_status){
        .id = r->id,
        .actor = r->actor,
        .life = r->life,
        .owners = r->members,
        .sure = replica_sure(r),
        .purge = r->purge,
        .open = r->opens_count,
        .reads = r->looks_count,
        .late = r->late_count,
        .catching_up = r->stream.on,
        .recalls = r->recall.needed,
        .dropped = r->dropped,
    };
    for (unsigned i = 0; i < r->members; i++)
        ret_status->there += replica_there(r, r->order[i]);
}
