/* Fetches: a key is read from the tier on another thread and becomes resident.
 *
 * A fetch is in e->fetches while it may fill. A put to its key takes it out: what it reads may be
 * older than the put, so it does not fill. A later fetch of the same key is a new one.
 *
 * A fetch for a header frees a long string on the read thread. If a reader of the value has joined
 * it meanwhile, the row is read again. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/status.h"
#include "store/engine_ahead.h"
#include "store/engine_limit.h"
#include "store/engine_private.h"
#include "store/tier_damage.h"

#define LONG_ROW_BYTES (64u << 10)
#define AHEAD_PAUSE_MS 1000
#define FETCHED_PART   4 /* of load_bytes_max */

struct fetch {
    struct work work;
    struct engine *engine;
    struct list_node link; /* in fetches_waiting until handed over */
    struct list_head waits;
    struct buffer row;    /* its row key in the tier; from ROW_KEY_PREFIX_BYTES on the key */
    struct buffer value;  /* what was found */
    struct record record; /* `value` decoded, or its header */
    struct key key;       /* bytes are in `row`; header_only if it is so for all waiters */
    bool for_header;      /* key.header_only of the first waiter, for the read thread */
    bool cancelled;       /* not in e->fetches any more: must not fill */
    bool ahead;           /* begun by engine_fetch_ahead() */
    bool is_long;
    bool put_off; /* it has not been read: holds_too_much() */
    bool urged;   /* engine_fetch_urge(); such fetches lead fetches_put_off. Atomic */
    int st;
};

/* What names a key of the shard in e->fetches: its row key without partition and generation. */
static struct slice fetch_name(const struct fetch *f)
{
    return slice_make(f->row.data + 6, f->row.len - 6);
}

static struct slice key_name(struct engine *e, const struct key *key)
{
    buffer_clear(&e->scratch);
    row_key_encode(&e->scratch, 0, 0, key->keyspace, key->bytes);
    return slice_make(e->scratch.data + 6, e->scratch.len - 6);
}

void engine_fetches_init(struct engine *e)
{
    e->fetches = map_create(e->options.hash_seed);
    list_init(&e->fetches_waiting);
    list_init(&e->fetches_put_off);
}

static void fetch_free(struct fetch *f)
{
    if (!f->cancelled)
        map_remove(f->engine->fetches, fetch_name(f));
    f->engine->fetches_open--;
    f->engine->fetches_ahead -= f->ahead;
    buffer_free(&f->row);
    buffer_free(&f->value);
    free(f);
}

void engine_fetches_done(struct engine *e)
{
    list_splice_back(&e->fetches_waiting, &e->fetches_put_off);
    for (struct list_node *node; (node = list_pop_front(&e->fetches_waiting)) != NULL;)
        fetch_free(list_entry(node, struct fetch, link));
    map_free(e->fetches);
}

/* A value that was read can't be evicted before the end of the turn that takes it. Any thread. */
static bool holds_too_much(const struct engine *e)
{
    uint64_t most =
        __atomic_load_n(&e->load_bytes_max, __ATOMIC_RELAXED) / FETCHED_PART / e->options.shards;
    return most != 0 && __atomic_load_n(&e->fetched_bytes, __ATOMIC_RELAXED) > most;
}

static void fetch_run(struct work *work)
{
    struct fetch *f = container_of(work, struct fetch, work);
    struct tier *tier = f->engine->tier;
    f->put_off = !__atomic_load_n(&f->urged, __ATOMIC_RELAXED) && holds_too_much(f->engine);
    if (f->put_off)
        return;
    f->is_long = f->ahead && __atomic_load_n(&f->engine->met_long_row, __ATOMIC_RELAXED);
    if (f->is_long) /* presumably; reading it would only delay the pipeline */
        return;
    f->st = tier->ops->get(tier, buffer_slice(&f->row), false, &f->value);
    if (f->st == 0)
        f->st = record_decode(buffer_slice(&f->value), &f->record);
    if (f->st == 0 && f->for_header && engine_cut_to_header(&f->record))
        buffer_free(&f->value);
    f->is_long = f->value.len > LONG_ROW_BYTES;
    if (f->is_long)
        __atomic_store_n(&f->engine->met_long_row, true, __ATOMIC_RELAXED);
    if (f->is_long && f->ahead)
        buffer_free(&f->value);
    __atomic_add_fetch(&f->engine->fetched_bytes, f->value.len, __ATOMIC_RELAXED);
}

static void fetch_fill(struct fetch *f)
{
    struct engine *e = f->engine;
    if (f->cancelled && !(e->flaws & ENGINE_FLAW_FILL_UNCHECKED)) {
        e->counted.fills_cancelled++;
        f->st = 0;
        return;
    }
    if (f->st == ST_NOTFOUND) {
        engine_fill(e, &f->key, NULL);
        f->st = 0;
        return;
    }
    if (f->st != 0)
        return;
    engine_fill(e, &f->key, &f->record);
    if (record_is_header(&f->record) && !f->key.header_only)
        engine_fetches_cancel(e, &f->key); /* so that fetch_again() reads the value */
}

/* A fetch overtaken by a put normally finds its key resident; if it was flushed and evicted since,
 * the waiters wait for another read. */
static bool fetch_again(struct fetch *f)
{
    struct record record;
    if (!f->cancelled || list_empty(&f->waits) ||
        engine_look(f->engine, &f->key, &record) != ST_COLD)
        return false;
    for (struct list_node *node; (node = list_pop_front(&f->waits)) != NULL;)
        engine_fetch(f->engine, &f->key, list_entry(node, struct engine_wait, link));
    if (f->urged)
        engine_fetch_urge(f->engine, &f->key);
    return true;
}

static void hand_over(struct engine *e)
{
    while (e->fetches_running < ENGINE_FETCHES_MAX) {
        struct list_head *from =
            list_empty(&e->fetches_put_off) ? &e->fetches_waiting : &e->fetches_put_off;
        struct fetch *f =
            list_empty(from) ? NULL : list_entry(list_first(from), struct fetch, link);
        if (f == NULL || (!f->urged && holds_too_much(e)))
            return;
        list_remove(&f->link);
        e->fetches_running++;
        engine_submit(e, &f->work);
    }
}

void engine_fetch_urge(struct engine *e, const struct key *key)
{
    struct fetch *f = map_get(e->fetches, key_name(e, key));
    if (f == NULL)
        return;
    __atomic_store_n(&f->urged, true, __ATOMIC_RELAXED);
    if (!list_linked(&f->link)) /* a read thread has it */
        return;
    list_remove(&f->link);
    list_push_front(&e->fetches_put_off, &f->link);
    hand_over(e);
}

/* A turn may load more than one step evicts. What is left still counts. */
void engine_loads_turn(struct engine *e)
{
    uint64_t excess = table_cache_excess(e->table);
    uint64_t taken = e->taken_bytes < excess ? e->taken_bytes : excess;
    __atomic_sub_fetch(&e->fetched_bytes, e->taken_bytes - taken, __ATOMIC_RELAXED);
    e->taken_bytes = taken;
    engine_loads_set(e, excess < e->loads.bytes ? excess : e->loads.bytes);
    hand_over(e);
}

static void fetch_finished(struct work *work)
{
    struct fetch *f = container_of(work, struct fetch, work);
    struct engine *e = f->engine;
    struct list_head waits;
    e->works--;
    e->fetches_running--;
    if (f->put_off) {
        (f->urged ? list_push_front : list_push_back)(&e->fetches_put_off, &f->link);
        hand_over(e);
        return;
    }
    e->counted.tier_reads_background++;
    e->taken_bytes += f->value.len;
    if (f->is_long)
        e->ahead_from_ms = e->now_ms + AHEAD_PAUSE_MS;
    if (!f->is_long || !f->ahead)
        fetch_fill(f);
    int st = f->st;
    if (st == ST_CORRUPT && !f->cancelled && tier_damage_heals(e->tier->damage))
        tier_damage_mark(e->tier->damage, f->key.partition,
                         engine_part(e, f->key.partition)->pub.generation);
    list_init(&waits);
    if (!fetch_again(f))
        list_splice_back(&waits, &f->waits);
    fetch_free(f);
    hand_over(e);
    for (struct list_node *node; (node = list_pop_front(&waits)) != NULL;) {
        struct engine_wait *wait = list_entry(node, struct engine_wait, link);
        wait->done(wait, st);
    }
}

static void fetch(struct engine *e, const struct key *key, struct engine_wait *wait, bool ahead)
{
    CHECK(e->tier != NULL);
    e->cold_hash = 0; /* who reads the key next has not looked yet */
    struct fetch *f = map_get(e->fetches, key_name(e, key));
    if (f == NULL) {
        f = mem_zalloc(sizeof(*f));
        f->work = (struct work){.run = fetch_run, .done = fetch_finished, .klass = WORK_READ};
        f->engine = e;
        f->ahead = ahead;
        f->for_header = key->header_only;
        list_init(&f->waits);
        list_node_init(&f->link);
        row_key_encode(&f->row, key->partition, engine_part(e, key->partition)->pub.generation,
                       key->keyspace, key->bytes);
        f->key = *key;
        f->key.bytes = slice_make(f->row.data + ROW_KEY_PREFIX_BYTES, key->bytes.len);
        map_put(e->fetches, fetch_name(f), f);
        e->fetches_open++;
        e->fetches_ahead += ahead;
        list_push_back(&e->fetches_waiting, &f->link);
    }
    if (!ahead) /* a long value is not read for a command that has not asked yet */
        f->key.header_only &= key->header_only;
    list_push_back(&f->waits, &wait->link);
    hand_over(e);
}

void engine_fetch(struct engine *e, const struct key *key, struct engine_wait *wait)
{
    fetch(e, key, wait, false);
}

void engine_fetch_ahead(struct engine *e, const struct key *key, struct engine_wait *wait)
{
    __atomic_store_n(&e->met_long_row, false, __ATOMIC_RELAXED);
    fetch(e, key, wait, true);
}

bool engine_reads_ahead(const struct engine *e)
{
    return e->fetches_ahead < ENGINE_FETCHES_MAX && e->now_ms >= e->ahead_from_ms;
}

bool engine_fetches_much(const struct engine *e)
{
    return e->fetches_open >= ENGINE_FETCHES_MAX || e->now_ms < e->ahead_from_ms;
}

void engine_fetch_cancel(struct engine *e, struct engine_wait *wait)
{
    list_remove(&wait->link); /* the read goes on: it fills the cache for others */
}

void engine_fetches_cancel(struct engine *e, const struct key *key)
{
    struct fetch *f = map_remove(e->fetches, key_name(e, key));
    if (f != NULL)
        f->cancelled = true;
}

void engine_fetches_cancel_partition(struct engine *e, uint16_t partition)
{
    size_t at = 0;
    struct slice name;
    void *value;
    while (map_next(e->fetches, &at, &name, &value)) {
        struct fetch *f = value;
        if (f->key.partition != partition)
            continue;
        f->cancelled = true;
        map_remove(e->fetches, fetch_name(f));
    }
}

void engine_fetches_cancel_keyspace(struct engine *e, uint32_t keyspace)
{
    size_t at = 0;
    struct slice name;
    void *value;
    while (map_next(e->fetches, &at, &name, &value)) {
        struct fetch *f = value;
        if (f->key.keyspace != keyspace)
            continue;
        f->cancelled = true;
        map_remove(e->fetches, fetch_name(f));
    }
}
