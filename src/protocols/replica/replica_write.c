/* The coordinator of writes.
 *
 * Each key has one record in flight at a time. Further writes to the key wait, and together become
 * the next record, under one dot. So a hot key costs one record per round trip, and writes to one
 * key take effect in order.
 *
 *   stamp: run() makes the record ─▶ put ─▶ written: to the other owners ─▶ `need` have it: done
 *
 * A write can lose against an earlier one, if this node's clock is behind and it has missed that
 * write. Owners that have the earlier write report it. When `need` owners have answered, their
 * records are merged here. So the next stamp is above each write that a majority acknowledged
 * before this one began. The commands then run again, once. Any write that still wins is
 * concurrent, and its holder counts as having this write. Siblings are never restamped: they can't
 * lose, and a second run would add the value twice.
 *
 * A record with too few answers blocks all writes to its key, even those that need fewer replicas.
 * So it gives way to them after a while: see open_give_way(). */
#include <stdlib.h>

#include "base/check.h"
#include "base/hlc.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "replica/replica_private.h"
#include "replica/siblings.h"

#define CHAINS_MIN    8u
#define GIVE_WAY_PART 5 /* a record gives way after the timeout divided by this */

/* --- the table of keys in flight --- */

void opens_init(struct replica *r)
{
    list_init(&r->opens);
    list_init(&r->unwritten);
    list_init(&r->undurable);
    list_init(&r->ended);
}

static struct replica_open **key_chain(const struct replica *r, const struct key *key)
{
    return &r->by_key[key->hash >> 16 & r->opens_mask];
}

static struct replica_open **id_chain(const struct replica *r, uint64_t id)
{
    return &r->by_id[id & r->opens_mask];
}

static struct replica_open *open_find(const struct replica *r, const struct key *key)
{
    if (r->opens_count == 0)
        return NULL;
    struct replica_open *o = *key_chain(r, key);
    while (o != NULL && (o->key.hash != key->hash || o->key.keyspace != key->keyspace ||
                         !slice_equal(o->key.bytes, key->bytes)))
        o = o->next_key;
    return o;
}

static struct replica_open *open_by_id(const struct replica *r, uint64_t id)
{
    struct replica_open *o = r->opens_count > 0 ? *id_chain(r, id) : NULL;
    while (o != NULL && o->id != id)
        o = o->next_id;
    return o;
}

static void id_add(struct replica_open *o, uint64_t id)
{
    struct replica_open **chain = id_chain(o->r, id);
    o->id = id;
    o->next_id = *chain;
    *chain = o;
}

static void id_remove(struct replica_open *o)
{
    if (o->id == 0)
        return;
    struct replica_open **at = id_chain(o->r, o->id);
    while (*at != o)
        at = &(*at)->next_id;
    *at = o->next_id;
    o->id = 0;
}

static void chains_grow(struct replica *r)
{
    unsigned chains = r->by_key != NULL ? 2 * (r->opens_mask + 1) : CHAINS_MIN;
    free(r->by_key);
    free(r->by_id);
    r->by_key = mem_zalloc(chains * sizeof(*r->by_key));
    r->by_id = mem_zalloc(chains * sizeof(*r->by_id));
    r->opens_mask = chains - 1;
    list_foreach (node, &r->opens) {
        struct replica_open *o = list_entry(node, struct replica_open, link);
        struct replica_open **chain = key_chain(r, &o->key);
        o->next_key = *chain;
        *chain = o;
        if (o->id != 0)
            id_add(o, o->id);
    }
}

static struct replica_open *open_new(struct replica *r, const struct key *key)
{
    if (r->by_key == NULL || r->opens_count > r->opens_mask)
        chains_grow(r);
    struct replica_open *o = mem_zalloc(sizeof(*o));
    uint8_t *bytes = key->bytes.len <= sizeof(o->bytes) ? o->bytes : mem_alloc(key->bytes.len);
    if (key->bytes.len > 0)
        memcpy(bytes, key->bytes.data, key->bytes.len);
    o->r = r;
    o->key = *key;
    o->key.bytes = slice_make(bytes, key->bytes.len);
    list_node_init(&o->stage);
    list_init(&o->writes);
    list_init(&o->waiting);
    struct replica_open **chain = key_chain(r, key);
    o->next_key = *chain;
    *chain = o;
    list_push_back(&r->opens, &o->link);
    r->opens_count++;
    return o;
}

/* Cancels a pending read from disk or from other owners. */
static void open_stop(struct replica_open *o)
{
    if (o->read.look != NULL)
        replica_read_cancel(o->r, &o->read);
    else if (o->fetching)
        o->r->ops->fetch_cancel(o->r->ctx, &o->fetch);
    o->fetching = false;
}

static void open_free(struct replica_open *o)
{
    struct replica *r = o->r;
    struct replica_open **at = key_chain(r, &o->key);
    while (*at != o)
        at = &(*at)->next_key;
    *at = o->next_key;
    id_remove(o);
    open_stop(o);
    list_remove(&o->link);
    list_remove(&o->stage);
    r->opens_count--;
    if (o->key.bytes.data != o->bytes)
        free((void *)(uintptr_t)o->key.bytes.data);
    free(o);
}

static void forget(struct list_head *writes)
{
    for (struct list_node *node; (node = list_pop_front(writes)) != NULL;)
        list_entry(node, struct replica_write, link)->open = NULL;
}

void opens_free(struct replica *r)
{
    for (struct list_node *node; (node = list_first(&r->opens)) != NULL;) {
        struct replica_open *o = list_entry(node, struct replica_open, link);
        forget(&o->writes);
        forget(&o->waiting);
        open_free(o);
    }
    free(r->by_key);
    free(r->by_id);
}

/* --- a record begins --- */

static void open_end(struct replica_open *o, int st)
{
    o->st = st;
    o->ended = true;
    list_remove(&o->stage);
    list_push_back(&o->r->ended, &o->stage);
}

static void open_stamp(struct replica_open *o);
static void open_send(struct replica_open *o, bool all);

/* Returns the status for a write whose keyspace is gone. ST_CLOSED makes the caller retry. But an
 * INCR that survives the flush would then count twice. */
static int open_gone(const struct replica_open *o)
{
    bool stays = o->builds && o->id != 0 && flushed_keeps(o->r, &o->key, o->base.stamp);
    return stays ? ST_UNCERTAIN : ST_CLOSED;
}

static void open_fetch(struct replica_open *o, void (*done)(struct replica_fetch *fetch, int st))
{
    o->fetching = true;
    o->fetch.done = done;
    o->r->ops->fetch(o->r->ctx, &o->key, &o->fetch);
}

static void on_fetched(struct replica_fetch *fetch, int st)
{
    struct replica_open *o = container_of(fetch, struct replica_open, fetch);
    struct replica *r = o->r;
    o->fetching = false;
    if (st != 0)
        open_end(o, o->id != 0 ? ST_UNCERTAIN : st);
    else
        open_stamp(o);
    replica_deliver(r);
}

static void on_read(struct replica_read *read, int st, const struct record *record)
{
    struct replica_open *o = container_of(read, struct replica_open, read);
    o->fetching = false;
    if (st != 0)
        open_end(o, o->id != 0 ? ST_UNCERTAIN : ST_AGAIN);
    else
        open_stamp(o); /* the read has stored its result locally */
}

/* Reads the key from other owners, and then runs the commands again. Returns false if the key was
 * already read for this record. */
static bool open_read(struct replica_open *o, unsigned need, const struct shown *after)
{
    if (o->asked)
        return false;
    o->asked = true;
    o->read = (struct replica_read){.key = o->key, .need = need, .after = after, .done = on_read};
    o->fetching = replica_read(o->r, &o->read) == 0;
    o->read.after = NULL; /* replica_read() has copied it */
    if (!o->fetching)
        open_end(o, o->id != 0 ? ST_UNCERTAIN : ST_AGAIN);
    return true;
}

/* For an INCR or EXPIRE that finds no live local value: reads the key from `need` replicas, which
 * may have one. Returns false if no read is needed. */
static bool open_ask(struct replica_open *o)
{
    return o->builds && o->need > 1 && !PLANTED(quorum_builds_unasked) &&
           open_read(o, o->need, NULL);
}

/* Runs the commands on the local record, and puts the result under the next dot and stamp. */
static void open_stamp(struct replica_open *o)
{
    struct replica *r = o->r;
    struct record held;
    bool present = false;
    buffer_clear(&r->scratch);
    if (replica_space(r, &o->key) == REPLICA_SPACE_GONE) {
        open_end(o, open_gone(o));
        return;
    }
    if (o->looks) {
        int st = r->ops->get(r->ctx, &o->key, REPLICA_READS, &held);
        if (st == ST_COLD) {
            open_fetch(o, on_fetched);
            return;
        }
        if (st != 0 && st != ST_NOTFOUND) {
            open_end(o, o->id != 0 ? ST_UNCERTAIN : st);
            return;
        }
        present = st == 0 && version_settle(&held, r->purge, &r->scratch);
    }
    struct version_edit edit;
    struct dot next = replica_next_dot(r);
    struct version_base write = {
        .stamp = r->ops->stamp(r->ctx), .actor = next.actor, .counter = next.counter};
    uint64_t now_ms = r->ops->now_ms(r->ctx), promised_ms = hlc_wall_ms(r->promised);
    version_edit_begin(&edit, present ? &held : NULL, write,
                       now_ms > promised_ms ? now_ms : promised_ms, &r->scratch);
    edit.seen = &r->seen;
    bool expired = present && !(held.flags & RECORD_TOMBSTONE) && !version_edit_live(&edit);
    if (expired && open_ask(o))
        return;
    list_foreach (node, &o->writes) {
        struct replica_write *w = list_entry(node, struct replica_write, link);
        w->late = w->due_us != 0 && r->ops->now_us(r->ctx) >= w->due_us;
        if (!w->late)
            w->run(w, &edit);
    }
    /* A context names writes that have not arrived here: any owner that has them will do. */
    if (shown_any(&edit.lacks) && open_read(o, 1, &edit.lacks))
        return;
    if (!edit.changed && open_ask(o))
        return;
    if (!edit.changed) {
        o->version = (struct version_base){0};
        open_end(o, 0);
        return;
    }
    o->again |= siblings_record(&edit.record) && !PLANTED(siblings_restamped);
    r->count++;
    replica_put(r, &o->key, &edit.record);
    o->version = write;
    o->base = version_base(&edit.record);
    o->put = r->puts;
    o->sent_us = r->ops->now_us(r->ctx);
    memset(o->life, 0, sizeof(o->life));
    id_remove(o);
    id_add(o, ++r->last_id);
    list_remove(&o->stage);
    list_push_back(&r->unwritten, &o->stage);
    if (PLANTED(quorum_sent_before_log))
        open_send(o, true);
}

/* Starts a record for the writes in o->writes, none of which has run yet. */
static void open_begin(struct replica_open *o)
{
    struct replica *r = o->r;
    o->need = 0;
    o->looks = o->builds = o->asked = o->beaten = o->again = o->ended = false;
    list_foreach (node, &o->writes) {
        const struct replica_write *w = list_entry(node, struct replica_write, link);
        o->need = replica_need_both(o->need, w->need);
        o->looks |= w->looks;
        o->builds |= w->builds;
    }
    o->begun_us = o->sent_us = r->ops->now_us(r->ctx);
    list_remove(&o->link);
    list_push_back(&r->opens, &o->link);
    if (o->builds && !replica_answers(r))
        open_end(o, ST_AGAIN);
    else
        open_stamp(o);
}

int replica_write(struct replica *r, struct replica_write *w)
{
    if (r->silent || replica_is_behind(r) || r->writes_count >= REPLICA_OPEN_MAX ||
        (w->builds && !replica_answers(r)))
        return ST_AGAIN;
    /* The new stamp must be above all writes that this replica may have lost. If this node's clock
     * is too far off for that, another owner has to coordinate. */
    if (w->need > 1 && !replica_sure(r) && r->ops->merge(r->ctx, doubt_lost_to(r)) != 0)
        return ST_AGAIN;
    struct replica_open *o = PLANTED(quorum_key_not_queued) ? NULL : open_find(r, &w->key);
    r->writes_count++;
    w->has = 0;
    w->late = w->gave_way = false;
    w->version = (struct version_base){0};
    if (o != NULL) {
        w->open = o;
        list_push_back(&o->waiting, &w->link);
        return 0;
    }
    o = open_new(r, &w->key);
    w->open = o;
    list_push_back(&o->writes, &w->link);
    open_begin(o);
    return 0;
}

void replica_write_cancel(struct replica *r, struct replica_write *w)
{
    if (w->open == NULL)
        return;
    list_remove(&w->link);
    w->open = NULL;
    r->writes_count--;
}

/* --- sending the record, and counting answers --- */

static void open_count(struct replica_open *o);

static void open_resend(struct replica_open *o)
{
    open_count(o); /* after a membership change or a fetch, no further answer may be needed */
    if (!o->ended && !o->fetching && o->put <= o->r->written)
        open_send(o, false);
}

/* Sends at once: by the next tick, other fetches may have evicted the row again. */
static void on_fetched_to_send(struct replica_fetch *fetch, int st)
{
    struct replica_open *o = container_of(fetch, struct replica_open, fetch);
    struct replica *r = o->r;
    o->fetching = false;
    if (st == 0)
        open_resend(o);
    replica_deliver(r);
}

static void open_send(struct replica_open *o, bool all)
{
    struct replica *r = o->r;
    struct record held;
    int st = r->ops->get(r->ctx, &o->key, REPLICA_LOOKS, &held);
    if (st == ST_COLD)
        open_fetch(o, on_fetched_to_send);
    if (st != 0)
        return;
    /* Another write may have superseded ours here, and is then sent instead. A lower base is still
     * ours: a DEL that the floor has passed since. */
    struct version_base base = version_base(&held);
    if (version_compare(&base, &o->base) > 0)
        o->beaten = true;
    buffer_clear(&r->out);
    struct record_op op = {.key = o->key, .record = held};
    record_op_encode(&r->out, &op);
    struct raft_message m = {.code = MESSAGE_Q_WRITE};
    m.q_write.id = o->id;
    m.q_write.builds = o->builds;
    m.q_write.op = buffer_slice(&r->out);
    m.q_write.seen = lost_say(r, !all);
    for (unsigned i = 0; i < r->slots; i++)
        if (all || !replica_counts(r, i, o->life[i]))
            replica_send(r, i, &m);
}

/* Returns the bit set of the replicas that have the record. */
static uint32_t open_has(const struct replica_open *o)
{
    const struct replica *r = o->r;
    uint32_t has = (uint32_t)(o->put <= r->durable) << r->self;
    for (unsigned i = 0; i < r->slots; i++)
        has |= (uint32_t)replica_counts(r, i, o->life[i]) << i;
    for (unsigned i = 0; i < r->slots && PLANTED(quorum_handoff_counts); i++) {
        struct dot dot = {o->version.actor, o->version.counter};
        has |= (uint32_t)dots_has(&r->owner[i].heard, dot) << i;
    }
    return has;
}

static void open_count(struct replica_open *o)
{
    struct replica *r = o->r;
    if (o->ended || o->fetching || o->put > r->durable)
        return;
    uint32_t has = open_has(o);
    if (!replica_enough(r, has, o->need) && !(o->beaten && PLANTED(quorum_restamped_early)))
        return;
    if (o->beaten && !o->again && !PLANTED(quorum_not_restamped)) {
        o->beaten = false;
        o->again = true;
        open_stamp(o);
        return;
    }
    list_foreach (node, &o->writes)
        list_entry(node, struct replica_write, link)->has = replica_has(r, has);
    open_end(o, 0);
}

void opens_written(struct replica *r)
{
    while (!list_empty(&r->unwritten)) {
        struct replica_open *o = list_entry(list_first(&r->unwritten), struct replica_open, stage);
        if (o->put > r->written)
            return;
        list_remove(&o->stage);
        list_push_back(&r->undurable, &o->stage);
        open_send(o, true);
    }
}

void opens_durable(struct replica *r)
{
    while (!list_empty(&r->undurable)) {
        struct replica_open *o = list_entry(list_first(&r->undurable), struct replica_open, stage);
        if (o->put > r->durable)
            return;
        list_remove(&o->stage);
        open_count(o);
    }
}

void opens_wrote(struct replica *r, unsigned from, uint32_t life, const struct raft_message *m)
{
    struct replica_open *o = open_by_id(r, m->q_wrote.id);
    if (o == NULL || o->ended || (o->fetching && m->q_wrote.beaten && !o->again))
        return;
    if (m->q_wrote.beaten && !o->again) {
        struct slice ops = m->q_wrote.op;
        struct record_op op;
        if (r->ops->merge(r->ctx, m->q_wrote.stamp) != 0)
            return; /* the write is resent; the clock's reservation may be extended by then */
        if (ops.len > 0 && !replica_op(r, &ops, &op))
            return;
        lost_heard(r, from, m->q_wrote.seen);
        if (m->q_wrote.op.len > 0) {
            enum taken taken = replica_take(r, &op.key, &op.record);
            if (taken == TAKEN_COLD)
                take_late(r, m->q_wrote.op);
            if (taken == TAKEN_COLD || taken == TAKEN_REFUSED)
                return;
        }
        o->beaten = true;
    }
    o->life[from] = life;
    open_count(o);
}

/* --- completion and timers --- */

/* Starts one record for all writes queued on the key, or frees `o` if there are none. */
static void open_next(struct replica_open *o)
{
    if (list_empty(&o->waiting)) {
        open_free(o);
        return;
    }
    list_splice_back(&o->writes, &o->waiting);
    id_remove(o);
    open_begin(o);
}

void opens_ended(struct replica *r)
{
    for (struct list_node *node; (node = list_pop_front(&r->ended)) != NULL;) {
        struct replica_open *o = list_entry(node, struct replica_open, stage);
        struct list_head told;
        struct version_base version = o->version;
        int st = o->st;
        list_init(&told);
        list_splice_back(&told, &o->writes);
        open_next(o); /* before the callbacks, whose new writes must follow the queued ones */
        for (struct list_node *at; (at = list_pop_front(&told)) != NULL;) {
            struct replica_write *w = list_entry(at, struct replica_write, link);
            w->open = NULL;
            w->version = version;
            r->writes_count--;
            w->done(w, (w->late || w->gave_way) && st == 0 ? ST_UNCERTAIN : st);
        }
    }
}

void opens_members(struct replica *r)
{
    list_foreach (node, &r->opens) {
        struct replica_open *o = list_entry(node, struct replica_open, link);
        memset(o->life, 0, sizeof(o->life));
        if (o->id != 0 && !o->ended && !o->fetching && o->put <= r->written)
            open_send(o, true);
        o->sent_us = r->ops->now_us(r->ctx);
    }
}

/* Ends the record and returns true if it has timed out or its keyspace is gone. That unblocks the
 * key. */
static bool open_late(struct replica_open *o, uint64_t now_us)
{
    struct replica *r = o->r;
    bool gone = replica_space(r, &o->key) == REPLICA_SPACE_GONE;
    if (o->ended || (!gone && now_us < o->begun_us + r->timeout_us))
        return false;
    open_stop(o);
    unsigned has = replica_has(r, open_has(o));
    list_foreach (node, &o->writes)
        list_entry(node, struct replica_write, link)->has = has;
    open_end(o, gone ? open_gone(o) : o->id == 0 ? ST_AGAIN : ST_UNCERTAIN);
    return true;
}

/* Returns the highest `need` of these writes that the replicas in `has` satisfy, or 0. */
static unsigned need_met(const struct replica *r, const struct list_head *writes, uint32_t has)
{
    unsigned need = 0;
    list_foreach (node, writes) {
        const struct replica_write *w = list_entry(node, struct replica_write, link);
        if (replica_enough(r, has, w->need))
            need = replica_need_both(need, w->need);
    }
    return need;
}

/* Lowers a slow record's `need` if the answers so far would satisfy one of its writes, or a queued
 * write. Its writes that need more replicas end with ST_UNCERTAIN. */
static void open_give_way(struct replica_open *o, uint64_t now_us)
{
    struct replica *r = o->r;
    uint32_t has = open_has(o);
    if (now_us < o->begun_us + r->timeout_us / GIVE_WAY_PART || replica_enough(r, has, o->need))
        return;
    unsigned need = replica_need_both(need_met(r, &o->writes, has), need_met(r, &o->waiting, has));
    if (need == 0 || PLANTED(level_never_gives_way))
        return;
    o->need = need;
    list_foreach (node, &o->writes) {
        struct replica_write *w = list_entry(node, struct replica_write, link);
        w->gave_way |= !replica_enough(r, has, w->need);
        w->has = replica_has(r, has);
    }
}

void opens_tick(struct replica *r, uint64_t now_us)
{
    unsigned count = r->opens_count;
    while (count-- > 0) {
        struct replica_open *o = list_entry(list_first(&r->opens), struct replica_open, link);
        if (now_us < o->sent_us + replica_resend_us(r, now_us))
            return;
        o->sent_us = now_us;
        list_remove(&o->link);
        list_push_back(&r->opens, &o->link);
        if (open_late(o, now_us) || o->id == 0 || o->fetching || o->put > r->written)
            continue;
        open_give_way(o, now_us);
        open_resend(o);
    }
}

uint64_t opens_due_us(const struct replica *r)
{
    const struct list_node *first = list_first(&r->opens);
    return first == NULL ? UINT64_MAX
                         : list_entry(first, struct replica_open, link)->sent_us +
                               replica_resend_us(r, r->ops->now_us(r->ctx));
}
