/* One replica of a quorum partition: its creation, its records, its timers and its status.
 * replica_private.h lists the other parts. */
#include "replica/replica.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "replica/lost.h"
#include "replica/replica_private.h"

#define ROUND_GAP_US 60000000 /* between floor rounds, while there is anything to purge */

static void lists_init(struct replica *r)
{
    list_init(&r->answers);
    list_init(&r->late);
    r->last_id = r->ops->random(r->ctx) >> 2;
    opens_init(r);
    looks_init(r);
}

/* Forgets the former cluster's epoch and flushes. If the node lost them in a power cut, the new
 * cluster would never send them again. */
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
    if (st == 0 && start->state.len > 0 && replica_state_id(start->state) != r->id && !start->anew)
        st = ST_PROTOCOL;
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
    r->resumed = true; /* unless a new actor begins below */
    if (PLANTED(quorum_doubt_not_kept))
        r->doubtful = false;
    r->purges = PURGE_ROUNDS; /* there may be tombstones from before the start */
    r->round_us = r->ops->now_us(r->ctx) + REPLICA_TELL_US;
    r->recall.needed |= start->forgets;
    if (home != r->home)
        past = REPLICA_LOST;
    if (start->anew)
        former_forget(r, start->epoch);
    r->fresh |= past == REPLICA_LOST && start->state.len == 0;
    if (past == REPLICA_LOST && start->state.len == 0)
        r->life = (uint32_t)r->ops->random(r->ctx) >> 8; /* avoid reusing a known incarnation */
    if (past != REPLICA_SAFE)
        replica_life_begin(r, past == REPLICA_LOST, start->reserved);
    else if (start->forgets) {
        replica_actor_begin(r);
        replica_state_keep(r); /* log the new actor before its first record */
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

/* --- shared helpers --- */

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

/* Adds dots whose records are stored here or superseded. They may include dots that `seen` dropped
 * earlier, which the latest keys don't cover. */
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

/* --- log progress and timers --- */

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

/* --- status --- */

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
    flushed_look(r); /* so that the saved state includes the flush */
    if (keyspace <= r->space || PLANTED(quorum_flush_forgotten))
        return;
    r->space = keyspace;
    replica_state_keep(r); /* save it before it is confirmed to other owners */
}

enum replica_space replica_space(const struct replica *r, const struct key *key)
{
    /* Ledger rows are flushed or dropped with the keyspace that they refer to. */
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
        .recalls = r->recall.needed,
        .dropped = r->dropped,
    };
    for (unsigned i = 0; i < r->members; i++)
        ret_status->there += replica_there(r, r->order[i]);
}
