/* How many keys of a keyspace are live, and how many bytes they have with their values.
 *
 * A tally per keyspace follows every put as long as the state before it is known. It is not when a
 * key is written without having been read whose record, if any, is in the tier only; nor once a
 * record in the tier may have expired unseen. Then the next engine_count() counts anew: it freezes
 * the table, waits until that generation is in the tier, and counts the tier's rows in a snapshot
 * taken right then, which is the keyspace as it was at the freeze. Changes since the freeze are
 * tallied beside it, so that afterwards the number may be known again.
 *
 * A keyspace that was counted before notes some thousand of those blind puts. Until the next freeze
 * the tier still has what they replaced, so a count reads only these rows, and subtracts them.
 *
 * Counting goes in steps of some rows, between which other counts run. What asks often and
 * has no need of the last digit (INFO) asks with engine_count_soon(), which counts anew only after
 * a pause, and takes the tally for an estimate meanwhile, with about as many more as the tier had
 * at the start. After a start the warm-up counts, see engine_warm.c, and others wait for its end.
 *
 * "Live" is judged at the time of the freeze. A number that is known may for a short while still
 * contain keys that have expired since table_expire() last came by. */
#include <stdlib.h>

#include "base/codec.h"
#include "base/mem.h"
#include "base/status.h"
#include "store/engine_keyspaces.h"
#include "store/engine_private.h"

#define STEP_BYTES      (8u << 20)   /* of rows that a step reads, also within one partition */
#define ROW_BYTES       128          /* what a row counts beside its own bytes */
#define BLIND_BYTES_MAX (256u << 10) /* of noted row keys, for each keyspace */

struct count_wait {
    struct list_node link;
    struct engine_count *count;
};

struct engine_recount {
    struct engine *engine;
    struct engine_keyspace *keyspace; /* NULL: dropped meanwhile */
    uint32_t id;
    struct engine_generation *after; /* its flush must be visible first; NULL: counting */
    struct engine_tally since;       /* changes since the freeze */
    struct list_head counts;         /* those that asked before the freeze */
    struct tier_snapshot *snapshot;
    struct tier_iter *it; /* in `partition`, if a step has ended there */
    uint64_t step_bytes;
    struct work work;
    unsigned partition; /* the next to count */
    unsigned end;       /* of those in use when the tier was pinned */
    unsigned flags;     /* of its iterators */
    uint64_t begin_ms;
    uint64_t rows, live, expiring, bytes, expire_ms; /* found */
    __int128 expire_sum_ms;
    int st;
    /* A resolve finds the rows of `blind` instead. `since` is then the whole tally. */
    struct buffer blind;
    int64_t base_live, base_expiring; /* the tally at its start */
};

/* --- the tally --- */

struct engine_keyspace *engine_keyspace_find(const struct engine *e, uint32_t id)
{
    list_foreach (node, &e->keyspaces) {
        struct engine_keyspace *k = list_entry(node, struct engine_keyspace, link);
        if (k->id == id)
            return k;
    }
    return NULL;
}

/* Of this shard, in the tier, when only one keyspace has rows there; else nobody knows whose they
 * are. A partition's watermark is a row too. */
static uint64_t cold_rows(const struct engine *e, uint32_t id)
{
    int64_t highest = e->halves[1].highest >= 0 ? e->halves[1].highest : e->halves[0].highest;
    if (id > e->halves[engine_half_of(id)].counted_after || id != highest ||
        id != e->keyspace_lowest || e->tier_rows_estimate < e->used)
        return 0;
    return (e->tier_rows_estimate - e->used) / e->options.shards;
}

struct engine_keyspace *engine_keyspace(struct engine *e, uint32_t id)
{
    struct engine_keyspace *k = engine_keyspace_find(e, id);
    if (k == NULL) {
        k = mem_zalloc(sizeof(*k));
        k->id = id;
        k->cold_expire_ms = ENGINE_NEVER_MS;
        k->tally.unknown = id <= e->halves[engine_half_of(id)].counted_after;
        k->cold_rows = cold_rows(e, id);
        list_init(&k->counts);
        list_push_back(&e->keyspaces, &k->link);
    }
    e->keyspace_last = k;
    return k;
}

uint32_t engine_keyspace_next(const struct engine *e, uint32_t behind)
{
    uint32_t next = 0;
    list_foreach (node, &e->keyspaces) {
        uint32_t id = list_entry(node, struct engine_keyspace, link)->id;
        if (id > behind && (next == 0 || id < next))
            next = id;
    }
    return next;
}

static void tally_change(struct engine_tally *t, size_t key_bytes,
                         const struct table_before *before, const struct record *after)
{
    if (before->known == TABLE_UNKNOWN)
        t->unknown = true;
    bool expires = before->expire_ms != 0;
    if (before->known == TABLE_LIVE && !before->expiry_told &&
        (!expires || before->expire_ms > t->as_of_ms)) {
        t->live--;
        t->bytes -= (int64_t)(key_bytes + before->value_bytes);
        t->expiring -= expires;
        t->expire_ms -= expires ? before->expire_ms : 0;
    }
    expires = after->flags & RECORD_EXPIRES;
    if (!(after->flags & RECORD_TOMBSTONE) && (!expires || after->expire_ms > t->as_of_ms)) {
        t->live++;
        t->bytes += (int64_t)(key_bytes + after->value.len);
        t->expiring += expires;
        t->expire_ms += expires ? after->expire_ms : 0;
    }
}

void engine_keyspace_change(struct engine_keyspace *k, size_t key_bytes,
                            const struct table_before *before, const struct record *after)
{
    tally_change(&k->tally, key_bytes, before, after);
    if (unlikely(k->recount != NULL))
        tally_change(&k->recount->since, key_bytes, before, after);
}

bool engine_keyspace_blind(struct engine *e, struct engine_keyspace *k, const struct key *key)
{
    const struct engine_tally *t = k->recount != NULL ? &k->recount->since : &k->tally;
    size_t row_bytes = ROW_KEY_PREFIX_BYTES + key->bytes.len;
    if (k->blind.len == 0)
        k->blind_sequence = e->sequence;
    if (t->unknown || e->warm != NULL || k->blind_sequence != e->sequence ||
        k->blind.len + row_bytes > BLIND_BYTES_MAX)
        return false;
    buffer_append_u32(&k->blind, (uint32_t)row_bytes);
    row_key_encode(&k->blind, key->partition, engine_part(e, key->partition)->pub.generation,
                   key->keyspace, key->bytes);
    return true;
}

static void tally_expired(struct engine_tally *t, uint64_t expire_ms, size_t bytes)
{
    if (expire_ms <= t->as_of_ms)
        return;
    t->live--;
    t->bytes -= (int64_t)bytes;
    t->expiring--;
    t->expire_ms -= expire_ms;
}

void engine_keyspace_expired(struct engine *e, const struct key *key, const struct record *record,
                             bool clean)
{
    struct engine_keyspace *k = engine_keyspace_find(e, key->keyspace);
    size_t bytes = key->bytes.len + record->value.len;
    /* One that was live when it was flushed has made the tally untrusted, see cold_expire_ms.
     * Others are still in it: they expired between the last look at them and their flush. */
    if (k == NULL || (clean && e->now_ms >= k->cold_expire_ms))
        return;
    tally_expired(&k->tally, record->expire_ms, bytes);
    if (k->recount != NULL)
        tally_expired(&k->recount->since, record->expire_ms, bytes);
}

void engine_keyspace_filled(struct engine *e, const struct key *key, const struct record *record)
{
    struct engine_keyspace *k = e->keyspace_last;
    if (unlikely(k == NULL || k->id != key->keyspace))
        k = engine_keyspace(e, key->keyspace);
    if (record->flags & RECORD_TOMBSTONE)
        return;
    k->filled++;
    k->filled_bytes += (int64_t)(key->bytes.len + record->value.len);
    if (!(record->flags & RECORD_EXPIRES))
        return;
    k->filled_expiring++;
    k->filled_expire_ms += record->expire_ms;
    if (record->expire_ms < k->cold_expire_ms)
        k->cold_expire_ms = record->expire_ms;
}

void engine_counts_unknown(struct engine *e)
{
    engine_warm_inexact(e);
    e->halves[0].counted_after = e->halves[1].counted_after = UINT32_MAX;
    list_foreach (node, &e->keyspaces) {
        struct engine_keyspace *k = list_entry(node, struct engine_keyspace, link);
        k->tally.unknown = true;
        k->moved_ms = e->now_ms;
        if (k->recount != NULL)
            k->recount->since.unknown = true;
    }
}

/* Whether the tally is exact, apart from the noted blind puts. */
static bool trusted(const struct engine *e, const struct engine_keyspace *k)
{
    return !k->tally.unknown && e->now_ms < k->cold_expire_ms && k->tally.live >= 0 &&
           k->tally.expiring >= 0;
}

static bool known(const struct engine *e, const struct engine_keyspace *k)
{
    return trusted(e, k) && k->blind.len == 0;
}

int engine_count_known(struct engine *e, uint32_t keyspace, uint64_t *ret_keys,
                       uint64_t *ret_expiring)
{
    const struct engine_keyspace *k = engine_keyspace_find(e, keyspace);
    if (k == NULL)
        k = engine_keyspace(e, keyspace);
    if (!known(e, k))
        return ST_AGAIN;
    *ret_keys = (uint64_t)k->tally.live;
    *ret_expiring = (uint64_t)k->tally.expiring;
    return 0;
}

/* --- asking --- */

static void answer(struct list_head *counts, int st, uint64_t keys, uint64_t expiring)
{
    for (struct list_node *node; (node = list_pop_front(counts)) != NULL;) {
        struct count_wait *wait = list_entry(node, struct count_wait, link);
        struct engine_count *count = wait->count;
        free(wait);
        count->impl = NULL;
        count->keys = keys;
        count->keys_expiring = expiring;
        count->done(count, st);
    }
}

void engine_count(struct engine *e, struct engine_count *count)
{
    uint64_t keys, expiring;
    count->impl = NULL;
    engine_keyspace(e, count->keyspace)->asked = true;
    if (engine_count_known(e, count->keyspace, &keys, &expiring) == 0) {
        count->keys = keys;
        count->keys_expiring = expiring;
        count->done(count, 0);
        return;
    }
    struct count_wait *wait = mem_zalloc(sizeof(*wait));
    wait->count = count;
    count->impl = wait;
    list_push_back(&engine_keyspace_find(e, count->keyspace)->counts, &wait->link);
    e->counts_asked = true;
}

void engine_count_cancel(struct engine *e, struct engine_count *count)
{
    struct count_wait *wait = count->impl;
    if (wait == NULL)
        return;
    list_remove(&wait->link);
    free(wait);
    count->impl = NULL;
}

/* --- asking now and then --- */

/* The tally may be far off after a partition has come or gone. So the pause between counts ends
 * early once there was no such move for as long as a count takes. */
static bool has_rested(const struct engine *e, const struct engine_keyspace *k)
{
    return e->now_ms >= k->recount_from_ms ||
           (k->moved_ms != 0 &&
            e->now_ms >= k->moved_ms + k->recount_took_ms + ENGINE_COUNT_PAUSE_MS_MIN);
}

void engine_count_soon(struct engine *e, uint32_t keyspace)
{
    struct engine_keyspace *k = engine_keyspace(e, keyspace);
    if (e->tier != NULL && !known(e, k) && k->recount == NULL && has_rested(e, k))
        k->recount_wanted = e->counts_asked = true;
}

void engine_count_estimate(struct engine *e, uint32_t keyspace, uint64_t *ret_keys,
                           uint64_t *ret_expiring)
{
    const struct engine_keyspace *k = engine_keyspace(e, keyspace);
    const struct engine_tally *t = &k->tally;
    *ret_keys = k->cold_rows + (t->live > 0 ? (uint64_t)t->live : 0);
    *ret_expiring = t->expiring > 0 ? (uint64_t)t->expiring : 0;
}

double engine_expiries_ms(struct engine *e, uint32_t keyspace)
{
    return (double)engine_keyspace(e, keyspace)->tally.expire_ms;
}

uint64_t engine_keyspace_bytes(struct engine *e, uint32_t keyspace)
{
    const struct engine_keyspace *k = engine_keyspace_find(e, keyspace);
    return k != NULL && k->tally.bytes > 0 ? (uint64_t)k->tally.bytes : 0;
}

uint64_t engine_keyspace_tree_bytes(struct engine *e, uint32_t keyspace)
{
    CHECK(keyspace < ROW_KEYSPACE_IDS);
    uint32_t id = keyspace + ROW_KEYSPACE_NODES;
    if (id <= e->halves[engine_half_of(id)].tiered) {
        const struct engine_keyspace *k = engine_keyspace(e, id);
        if (!k->recounted || e->now_ms >= k->recount_from_ms + ENGINE_COUNT_NODES_MS)
            engine_count_soon(e, id);
    }
    return engine_keyspace_bytes(e, id);
}

/* --- counting anew --- */

static void range_end(struct engine_recount *r)
{
    r->engine->tier->ops->iter_close(r->it);
    r->it = NULL;
}

/* Reads to the end of the step, or to that of the range, which it then ends. */
static int count_rows(struct engine_recount *r)
{
    const struct tier_ops *ops = r->engine->tier->ops;
    while (r->step_bytes < STEP_BYTES) {
        struct slice row, value;
        struct record record;
        int st = ops->iter_next(r->it, &row, &value);
        if (st == ST_NOTFOUND) {
            range_end(r);
            return 0;
        }
        if (st == 0)
            st = record_decode(value, &record);
        if (st != 0)
            return st;
        r->rows++;
        r->step_bytes += row.len + value.len + ROW_BYTES;
        if (unlikely(__atomic_load_n(&r->engine->stopping, __ATOMIC_RELAXED)))
            return ST_CLOSED;
        if (!record_live(&record, r->since.as_of_ms))
            continue;
        r->live++;
        r->bytes += row.len - ROW_KEY_PREFIX_BYTES + record.value.len;
        if (!(record.flags & RECORD_EXPIRES))
            continue;
        r->expiring++;
        r->expire_sum_ms += record.expire_ms;
        if (record.expire_ms < r->expire_ms)
            r->expire_ms = record.expire_ms;
    }
    return 0;
}

static int partition_begin(struct engine_recount *r, uint16_t partition)
{
    const struct tier_ops *ops = r->engine->tier->ops;
    const struct engine_part *part = engine_part(r->engine, partition);
    BUFFER_AUTO struct buffer start = {0}, end = {0};
    row_key_encode(&start, partition, part->pub.generation, r->id, slice_make(NULL, 0));
    row_key_encode(&end, partition, part->pub.generation, r->id + 1, slice_make(NULL, 0));
    return ops->iter(r->engine->tier, r->snapshot, buffer_slice(&start), buffer_slice(&end),
                     r->flags, &r->it);
}

/* A home has all rows in one partition, and other counts must not wait until that is counted. */
static void recount_run(struct work *work)
{
    struct engine_recount *r = container_of(work, struct engine_recount, work);
    uint64_t rows_end = r->rows + r->engine->count_step_rows;
    r->step_bytes = 0;
    while (r->st == 0 && r->partition < r->end && r->rows < rows_end &&
           r->step_bytes < STEP_BYTES) {
        if (r->it == NULL)
            r->st = partition_begin(r, (uint16_t)r->partition);
        if (r->st == 0)
            r->st = count_rows(r);
        if (r->it == NULL)
            r->partition += r->engine->options.shards;
    }
}

/* A count takes no more than a small part of the time. */
static void rest_from_recount(struct engine_keyspace *k, uint64_t begin_ms, uint64_t now_ms)
{
    k->recount_took_ms = now_ms - begin_ms;
    uint64_t pause_ms = k->recount_took_ms * ENGINE_COUNT_PAUSE_TIMES;
    k->recount_from_ms =
        now_ms + (pause_ms > ENGINE_COUNT_PAUSE_MS_MIN ? pause_ms : ENGINE_COUNT_PAUSE_MS_MIN);
}

static void recount_finished(struct work *work)
{
    struct engine_recount *r = container_of(work, struct engine_recount, work);
    struct engine *e = r->engine;
    struct engine_keyspace *k = r->keyspace;
    e->works--;
    if (r->st == 0 && r->partition < r->end && k != NULL) {
        engine_submit(e, &r->work);
        return;
    }
    if (r->it != NULL)
        range_end(r);
    e->tier->ops->snapshot_release(e->tier, r->snapshot);
    if (k != NULL) {
        k->recount = NULL;
        rest_from_recount(k, r->begin_ms, e->now_ms);
        if (r->st == 0) {
            k->tally = r->since;
            k->cold_rows = 0;
            k->tally.live += (int64_t)r->live;
            k->tally.bytes += (int64_t)r->bytes;
            k->tally.expiring += (int64_t)r->expiring;
            k->tally.expire_ms += r->expire_sum_ms;
            if (r->expire_ms < k->cold_expire_ms)
                k->cold_expire_ms = r->expire_ms;
        }
    }
    answer(&r->counts, r->st, r->live, r->expiring);
    free(r);
}

static void recount_submit(struct engine_recount *r)
{
    r->after = NULL;
    if (r->keyspace != NULL)
        r->keyspace->tally.unknown = true; /* until it has been counted */
    r->snapshot = r->engine->tier->ops->snapshot(r->engine->tier);
    r->end = r->engine->used;
    /* The first time, as a rule after a start, the tier's cache is empty: what is read stays there,
     * where clients find it. */
    bool first = r->keyspace != NULL && !r->keyspace->recounted;
    r->flags = first ? 0 : TIER_ITER_ONCE;
    if (first)
        r->keyspace->recounted = true;
    /* What is flushed from here on is noted anew: flush expiries, see engine_counts_visible(). */
    if (r->keyspace != NULL)
        r->keyspace->cold_expire_ms = ENGINE_NEVER_MS;
    r->work = (struct work){.run = recount_run, .done = recount_finished, .klass = WORK_COUNT};
    engine_submit(r->engine, &r->work);
}

/* No count can be had now: who asked hears why. */
static void recount_fail(struct engine *e, struct engine_keyspace *k, int st)
{
    struct engine_recount *r = k->recount;
    k->recount = NULL;
    k->recount_wanted = false;
    rest_from_recount(k, r != NULL ? r->begin_ms : e->now_ms, e->now_ms);
    if (r != NULL)
        answer(&r->counts, st, 0, 0);
    free(r);
    answer(&k->counts, st, 0, 0);
}

/* The counts that wait now get its result. */
static struct engine_recount *recount_create(struct engine *e, struct engine_keyspace *k)
{
    struct engine_recount *r = mem_zalloc(sizeof(*r));
    r->engine = e;
    r->keyspace = k;
    r->id = k->id;
    r->begin_ms = e->now_ms;
    r->expire_ms = ENGINE_NEVER_MS;
    list_init(&r->counts);
    list_splice_back(&r->counts, &k->counts);
    k->recount = r;
    k->moved_ms = 0;
    k->recount_wanted = false;
    return r;
}

static void resolve_run(struct work *work)
{
    struct engine_recount *r = container_of(work, struct engine_recount, work);
    BUFFER_AUTO struct buffer end = {0};
    for (struct slice left = buffer_slice(&r->blind), row; r->st == 0 && take_sized(&left, &row);) {
        buffer_clear(&end);
        buffer_append_slice(&end, row);
        buffer_append_u8(&end, 0);
        r->st = r->engine->tier->ops->iter(r->engine->tier, r->snapshot, row, buffer_slice(&end),
                                           r->flags, &r->it);
        while (r->st == 0 && r->it != NULL) {
            r->step_bytes = 0;
            r->st = count_rows(r);
        }
        if (r->it != NULL)
            range_end(r);
    }
}

/* The tally may or may not have a row that had expired. Then, as after an error, all is counted. */
static void resolve_finished(struct work *work)
{
    struct engine_recount *r = container_of(work, struct engine_recount, work);
    struct engine *e = r->engine;
    struct engine_keyspace *k = r->keyspace;
    e->works--;
    e->tier->ops->snapshot_release(e->tier, r->snapshot);
    if (k != NULL) {
        k->recount = NULL;
        k->resolves = false;
        if (r->st == 0 && r->expire_ms > r->begin_ms) {
            k->tally = r->since;
            k->tally.live -= (int64_t)r->live;
            k->tally.bytes -= (int64_t)r->bytes;
            k->tally.expiring -= (int64_t)r->expiring;
            k->tally.expire_ms -= r->expire_sum_ms;
            answer(&r->counts, 0, (uint64_t)r->base_live - r->live,
                   (uint64_t)r->base_expiring - r->expiring);
        } else {
            list_splice_back(&k->counts, &r->counts);
            e->counts_asked = true;
        }
    }
    buffer_free(&r->blind);
    free(r);
}

static void resolve_begin(struct engine *e, struct engine_keyspace *k)
{
    struct engine_recount *r = recount_create(e, k);
    r->since = k->tally;
    r->base_live = k->tally.live;
    r->base_expiring = k->tally.expiring;
    r->blind = k->blind;
    k->blind = (struct buffer){0};
    k->resolves = k->tally.unknown = true;
    r->snapshot = e->tier->ops->snapshot(e->tier);
    r->work = (struct work){.run = resolve_run, .done = resolve_finished, .klass = WORK_COUNT};
    engine_submit(e, &r->work);
}

static void recount_begin(struct engine *e, struct engine_keyspace *k)
{
    if (e->flush_error < 0 && !status_passes(e->flush_error)) {
        recount_fail(e, k, e->flush_error); /* what it would wait for never comes */
        return;
    }
    bool frozen = engine_freeze(e);
    if (!frozen && e->wrote)
        return; /* no room for another generation: at a later turn */
    struct engine_recount *r = recount_create(e, k);
    r->partition = e->options.shard;
    r->since.as_of_ms = e->now_ms;
    k->tally.unknown |= k->blind.len > 0;
    buffer_free(&k->blind);
    r->after = engine_newest(e);
    if (r->after == NULL)
        recount_submit(r);
    else
        engine_flushes_hurry(e);
}

void engine_counts_turn(struct engine *e)
{
    if (likely(!e->counts_asked) || engine_warm_counts(e))
        return;
    e->counts_asked = false;
    list_foreach (node, &e->keyspaces) {
        struct engine_keyspace *k = list_entry(node, struct engine_keyspace, link);
        bool soon = k->recount_wanted && e->warm == NULL;
        e->counts_asked |= k->recount_wanted || !list_empty(&k->counts);
        if (k->recount != NULL || (!soon && list_empty(&k->counts)))
            continue;
        if (known(e, k)) {
            k->recount_wanted = false;
            answer(&k->counts, 0, (uint64_t)k->tally.live, (uint64_t)k->tally.expiring);
        } else if (trusted(e, k) && k->blind_sequence == e->sequence) {
            resolve_begin(e, k);
        } else {
            recount_begin(e, k);
        }
    }
}

/* The tally has counted a key that was put blindly as a new one: together with those that only the
 * tier had before, that makes all. */
void engine_counts_warm(struct engine *e, uint64_t begin_ms, bool whole)
{
    list_foreach (node, &e->keyspaces) {
        struct engine_keyspace *k = list_entry(node, struct engine_keyspace, link);
        k->recount_wanted = false;
        rest_from_recount(k, begin_ms, e->now_ms);
        if (!whole)
            continue;
        k->tally.unknown = false;
        buffer_free(&k->blind);
        k->tally.live += k->filled;
        k->tally.bytes += k->filled_bytes;
        k->tally.expiring += k->filled_expiring;
        k->tally.expire_ms += k->filled_expire_ms;
        k->cold_rows = 0;
    }
    if (whole)
        e->halves[0].counted_after = e->halves[1].counted_after = -1;
}

void engine_counts_stop(struct engine *e)
{
    __atomic_store_n(&e->stopping, true, __ATOMIC_RELAXED);
}

void engine_counts_visible(struct engine *e, struct engine_generation *g)
{
    for (size_t i = 0; i < g->flush.expiries_count; i++) {
        struct engine_keyspace *k = engine_keyspace_find(e, g->flush.expiries[i].keyspace);
        if (k != NULL && g->flush.expiries[i].expire_ms < k->cold_expire_ms)
            k->cold_expire_ms = g->flush.expiries[i].expire_ms;
    }
    list_foreach (node, &e->keyspaces) {
        struct engine_keyspace *k = list_entry(node, struct engine_keyspace, link);
        if (k->recount != NULL && k->recount->after == g)
            recount_submit(k->recount);
    }
}

void engine_counts_failed(struct engine *e, int st)
{
    list_foreach_safe (node, spare, &e->keyspaces) {
        struct engine_keyspace *k = list_entry(node, struct engine_keyspace, link);
        bool asked = k->recount != NULL ? k->recount->after != NULL : !list_empty(&k->counts);
        if (asked)
            recount_fail(e, k, st);
    }
}

/* --- ends --- */

void engine_keyspace_drop(struct engine *e, uint32_t id)
{
    struct engine_keyspace *k = engine_keyspace_find(e, id);
    if (k == NULL)
        return;
    struct engine_recount *r = k->recount;
    if (r != NULL) {
        list_splice_back(&k->counts, &r->counts);
        r->keyspace = NULL;
        if (r->after != NULL)
            free(r); /* not yet begun */
    }
    answer(&k->counts, 0, 0, 0);
    if (e->keyspace_last == k)
        e->keyspace_last = NULL;
    list_remove(&k->link);
    buffer_free(&k->blind);
    engine_tallies_free(k);
    free(k);
}

void engine_counts_done(struct engine *e)
{
    for (struct list_node *node; (node = list_pop_front(&e->keyspaces)) != NULL;) {
        struct engine_keyspace *k = list_entry(node, struct engine_keyspace, link);
        if (k->recount != NULL)
            list_splice_back(&k->counts, &k->recount->counts);
        for (struct list_node *wait; (wait = list_pop_front(&k->counts)) != NULL;)
            free(list_entry(wait, struct count_wait, link));
        free(k->recount);
        buffer_free(&k->blind);
        engine_tallies_free(k);
        free(k);
    }
}
