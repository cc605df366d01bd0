/* The floor: a stamp up to which every owner knows every write. Tombstones at or below it may be
 * purged, as no replica can bring back the deleted values.
 *
 * The first owner raises it in rounds, while all owners are reachable:
 *
 *   1. It sends a stamp G to all owners. Each merges G into its clock, so that it never stamps
 *      below G again, and answers with its dots.
 *   2. It sends the union of these dots to all owners. Each confirms once it has synced all of them
 *      and is not in doubt.
 *   3. When all have confirmed, `agreed` becomes G, and `purge` becomes what `agreed` was when
 *      step 2 began.
 *
 * A delete needs two rounds because records have parts: a replica that has not seen the delete may
 * add to the old value with a stamp above the first G. The next round brings those dots to all
 * owners.
 *
 * The floor does not rise while the partition moves: a new owner must still receive the deletes.
 *
 * Each message carries both stamps (`known`), and the receiver adopts them first. Two replicas with
 * different floors would merge the same records differently. */
#include "base/hlc.h"
#include "base/planted.h"
#include "base/status.h"
#include "replica/replica_private.h"

#define ASK_US     1000000 /* resend interval for owners that have not answered */
#define GIVE_UP_US 30000000
/* After this idle time rounds start again, as records may have expired. With the two rounds that
 * makes ten minutes, which is how long other keyspaces keep expired rows. A full disk waits that
 * long for the space. */
#define QUIET_US UINT64_C(480000000)

void floor_free(struct replica *r)
{
    dots_free(&r->round.all);
}

/* --- the round's leader --- */

static bool is_first(const struct replica *r)
{
    for (unsigned i = 0; i < r->slots; i++)
        if (r->owner[i].id != 0 && r->owner[i].id < r->id)
            return false;
    return true;
}

static bool all_there(const struct replica *r)
{
    for (unsigned i = 0; i < r->slots; i++)
        if (r->owner[i].id != 0 && !replica_there(r, i))
            return false;
    return replica_sure(r);
}

static void round_end(struct replica *r)
{
    r->round.on = false;
    dots_free(&r->round.all);
}

void floor_members(struct replica *r)
{
    round_end(r);
    r->awaited = 0;
    r->promise = (struct replica_promise){0};
}

static void round_ask(struct replica *r, uint64_t now_us)
{
    struct replica_round *f = &r->round;
    struct raft_message m = {.code = MESSAGE_Q_FLOOR};
    buffer_clear(&r->out);
    if (f->covers)
        dots_encode(&r->out, &f->all);
    m.q_floor.round = f->id;
    m.q_floor.stamp = f->stamp;
    m.q_floor.dots = buffer_slice(&r->out);
    f->asked_us = now_us;
    for (unsigned i = 0; i < r->slots; i++)
        if (r->owner[i].id != 0 && i != r->self && !f->answered[i])
            replica_send(r, i, &m);
}

static void round_begin(struct replica *r, uint64_t now_us)
{
    struct replica_round *f = &r->round;
    /* The stamp is not ahead of the wall clock, so what expires below it has expired at all
     * owners. */
    uint64_t now = hlc_stamp(r->ops->now_ms(r->ctx), 0);
    if (r->ops->merge(r->ctx, now) != 0 || now <= r->agreed)
        return;
    r->promised = now;
    *f = (struct replica_round){
        .on = true, .id = r->ops->random(r->ctx) | 1, .stamp = now, .begun_us = now_us};
    replica_state_keep(r);
    f->put = r->puts; /* this put also saves the current clock */
    dots_copy(&f->all, &r->seen);
    round_ask(r, now_us);
}

/* Advances the round if all owners have answered its current step. */
static void round_step(struct replica *r, uint64_t now_us)
{
    struct replica_round *f = &r->round;
    unsigned answers = 0, owners = 0;
    for (unsigned i = 0; i < r->slots; i++) {
        owners += r->owner[i].id != 0;
        answers += r->owner[i].id != 0 && f->answered[i];
    }
    if (answers < (PLANTED(quorum_floor_majority) ? owners / 2 + 1 : owners))
        return;
    memset(f->answered, 0, sizeof(f->answered));
    if (!f->covers) {
        f->covers = true;
        f->purge = r->agreed;
        round_ask(r, now_us);
        return;
    }
    floor_rise(r, f->stamp, PLANTED(quorum_floor_one_round) ? f->stamp : f->purge);
    r->purges -= r->purges > 0;
    r->awaited = 0;
    round_end(r);
}

static void round_give_up(struct replica *r)
{
    for (unsigned i = 0; i < r->slots; i++)
        if (r->owner[i].id != 0 && !r->round.answered[i])
            r->awaited = r->owner[i].id;
    round_end(r);
}

uint64_t replica_purge_awaits(const struct replica *r)
{
    uint64_t away = 0;
    for (unsigned i = 0; i < r->slots; i++) {
        uint64_t id = r->owner[i].id;
        if (id != 0 && !replica_there(r, i))
            away = id;
        else if (id != 0 && id < r->id)
            return 0;
    }
    return r->purges == 0 ? 0 : away != 0 ? away : !replica_sure(r) ? r->id : r->awaited;
}

/* Counts the leader's own answer, once its state is synced. */
static void answer_own(struct replica *r, uint64_t now_us)
{
    struct replica_round *f = &r->round;
    if (f->answered[r->self] || r->synced < f->put || r->recall.needed || flushed_awaits(r))
        return;
    if (f->covers && (!dots_cover(&r->seen, &f->all) || !replica_sure(r)))
        return;
    r->covered = f->covers ? r->agreed : r->covered;
    f->answered[r->self] = true;
    f->put = r->puts;
    round_step(r, now_us);
}

/* --- the floor rises --- */

void floor_rise(struct replica *r, uint64_t agreed, uint64_t purge)
{
    if (agreed <= r->agreed && purge <= r->purge)
        return;
    r->agreed = agreed > r->agreed ? agreed : r->agreed;
    r->purge = purge > r->purge ? purge : r->purge;
    buffer_clear(&r->known);
    replica_state_keep(r);
    r->purge_put = r->puts;
    if (PLANTED(quorum_purged_unsynced) && r->ops->purge != NULL)
        r->ops->purge(r->ctx, r->purge);
}

/* --- messages --- */

static void answer(struct replica *r, unsigned to, uint64_t round, bool covers)
{
    struct raft_message m = {.code = MESSAGE_Q_AGREE};
    buffer_clear(&r->out);
    if (!covers)
        dots_encode(&r->out, &r->seen);
    m.q_agree.round = round;
    m.q_agree.covers = covers;
    m.q_agree.dots = buffer_slice(&r->out);
    replica_send(r, to, &m);
}

void floor_asked(struct replica *r, unsigned from, const struct raft_message *m)
{
    const struct message_q_floor *q = &m->q_floor;
    struct dots all = {0};
    bool covers = q->dots.len > 0;
    if (r->recall.needed || flushed_awaits(r) || r->ops->merge(r->ctx, q->stamp) != 0 ||
        (covers && dots_decode(q->dots, &all) != 0))
        return;
    r->promised = q->stamp > r->promised ? q->stamp : r->promised;
    if (r->promise.round != q->round || r->promise.covers != covers) {
        if (!covers || (dots_cover(&r->seen, &all) && replica_sure(r))) {
            r->covered = covers ? r->agreed : r->covered;
            replica_state_keep(r); /* logs the promised stamp and the dots, after all rows */
            r->promise = (struct replica_promise){
                .round = q->round, .covers = covers, .to = from, .put = r->puts};
        }
    } else if (r->synced >= r->promise.put) {
        answer(r, from, q->round, covers); /* the previous answer was lost */
    }
    dots_free(&all);
}

void floor_agreed(struct replica *r, unsigned from, const struct raft_message *m)
{
    const struct message_q_agree *q = &m->q_agree;
    struct replica_round *f = &r->round;
    struct dots theirs = {0};
    if (!f->on || q->round != f->id || q->covers != f->covers || f->answered[from])
        return;
    if (!q->covers && dots_decode(q->dots, &theirs) != 0) {
        r->dropped++;
        return;
    }
    dots_merge(&f->all, &theirs);
    dots_free(&theirs);
    f->answered[from] = true;
    round_step(r, r->ops->now_us(r->ctx));
}

/* --- syncs and timers --- */

uint64_t replica_sync_wanted(const struct replica *r)
{
    uint64_t puts = r->promise.put > r->synced ? r->promise.put : 0;
    if (r->round.on && r->round.put > r->synced && r->round.put > puts)
        puts = r->round.put;
    return r->purge_put > r->synced && r->purge_put > puts ? r->purge_put : puts;
}

void replica_synced(struct replica *r, uint64_t puts)
{
    bool promised = r->promise.put > r->synced && r->promise.put <= puts;
    bool purges = r->purge_put > r->synced && r->purge_put <= puts;
    r->synced = puts;
    if (promised)
        answer(r, r->promise.to, r->promise.round, r->promise.covers);
    if (purges && r->ops->purge != NULL)
        r->ops->purge(r->ctx, r->purge); /* purge only once the floor survives a restart */
    if (r->round.on)
        answer_own(r, r->ops->now_us(r->ctx));
}

void floor_tick(struct replica *r, uint64_t now_us)
{
    struct replica_round *f = &r->round;
    if (f->on && now_us >= f->begun_us + GIVE_UP_US)
        round_give_up(r);
    if (f->on && now_us >= f->asked_us + ASK_US) {
        answer_own(r, now_us);
        if (f->on)
            round_ask(r, now_us);
    }
    if (r->purges == 0 && now_us >= r->round_us + QUIET_US)
        r->purges = PURGE_ROUNDS;
    if (f->on || r->purges == 0 || now_us < r->round_us || !is_first(r) || r->stage != RING_SETTLED)
        return;
    r->round_us = now_us + r->round_gap_us;
    if (all_there(r))
        round_begin(r, now_us);
}

uint64_t floor_due_us(const struct replica *r)
{
    if (r->round.on)
        return r->round.asked_us + ASK_US;
    if (!is_first(r) || r->stage != RING_SETTLED)
        return UINT64_MAX;
    return r->purges > 0 ? r->round_us : r->round_us + QUIET_US;
}
