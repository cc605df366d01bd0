/* The waits for one key, kind and group form a queue. A write only marks the key's queues as
 * changed; at the end of the turn each is checked once, however many waiters it has.
 *
 * Invariants: a queue has a waiter. The shard's watcher is installed
 * exactly while there is a queue, so a shard without waits pays nothing for them. */
#include "command/blocking/waits.h"

#include <stdlib.h>

#include "base/map.h"
#include "base/mem.h"
#include "base/planted.h"
#include "command/blocking/wait_look.h"
#include "command/front_state.h"

/* After this many fetches in a row, the waiters are woken to fetch for themselves. */
#define FETCHES_MAX 16

struct wait_queue {
    struct waits *of;
    struct wait_queue *same_hash;
    struct list_node changed; /* waits.changed */
    struct key key;
    enum wait_kind kind;
    struct slice group;
    struct heap waiters; /* struct wait_row, by since_us */

    struct stream_id lowest; /* no waiter's `after` is below it */
    uint64_t elements;       /* the element count at the last check */
    uint64_t promised;       /* elements that woken clients are expected to take */
    uint64_t last_woken;     /* how many waiters the last wake-up woke */
    bool written, overdue;   /* since the last check: the key was written; the timer fired */
    unsigned fetches;
    struct cold_rows cold;
    struct env_timer timer;
    uint8_t bytes[];
};

struct waits {
    struct shard *shard;
    struct shard_watcher watcher;
    struct map64 *queues;     /* by the key's hash */
    struct list_head changed; /* struct wait_queue */
    struct list_head woken;   /* struct wait, whose holder->woken() is still to be called */
};

static struct slice copy_to(uint8_t **to, struct slice bytes)
{
    struct slice copy = slice_make(*to, bytes.len);
    if (bytes.len > 0)
        memcpy(*to, bytes.data, bytes.len);
    *to += bytes.len;
    return copy;
}

struct wait *wait_create(enum wait_kind kind, struct slice group, uint64_t since_us,
                         const struct wait_row *rows, unsigned count)
{
    size_t bytes = group.len;
    for (unsigned i = 0; i < count; i++)
        bytes += rows[i].key.bytes.len;
    struct wait *w = mem_alloc(sizeof(*w) + count * sizeof(*rows) + bytes);
    uint8_t *to = (uint8_t *)&w->rows[count];
    *w = (struct wait){.kind = kind, .since_us = since_us, .count = count};
    w->group = copy_to(&to, group);
    list_node_init(&w->link);
    for (unsigned i = 0; i < count; i++) {
        w->rows[i] = (struct wait_row){.key = rows[i].key, .after = rows[i].after, .wait = w};
        w->rows[i].key.bytes = copy_to(&to, rows[i].key.bytes);
    }
    return w;
}

/* --- queues --- */

static void queue_change(struct wait_queue *q)
{
    if (!list_linked(&q->changed))
        list_push_back(&q->of->changed, &q->changed);
}

/* May run on the thread of a shard that holds this one. */
static void on_put(struct shard_watcher *watcher, const struct key *key)
{
    struct waits *waits = container_of(watcher, struct waits, watcher);
    for (struct wait_queue *q = map64_get(waits->queues, key->hash); q != NULL; q = q->same_hash) {
        q->written = true;
        queue_change(q);
    }
}

static void on_timer(struct env_timer *timer)
{
    struct wait_queue *q = container_of(timer, struct wait_queue, timer);
    q->overdue = true;
    queue_change(q);
}

static void queue_check_in(struct wait_queue *q, uint64_t us)
{
    struct env *env = q->of->shard->env;
    env->ops->timer(env, &q->timer, env->ops->now_mono_us(env) + us);
}

static void queue_stop_timer(struct wait_queue *q)
{
    struct env *env = q->of->shard->env;
    if (q->timer.armed)
        env->ops->timer_cancel(env, &q->timer);
}

static void on_fetched(struct cold_rows *cold, int st);

static struct wait_queue *queue_get(struct waits *waits, const struct wait *w,
                                    const struct key *key)
{
    struct wait_queue *q = map64_get(waits->queues, key->hash);
    for (; q != NULL; q = q->same_hash)
        if (q->kind == w->kind && q->key.keyspace == key->keyspace &&
            slice_equal(q->key.bytes, key->bytes) && slice_equal(q->group, w->group))
            return q;
    q = mem_alloc(sizeof(*q) + key->bytes.len + w->group.len);
    *q = (struct wait_queue){
        .of = waits,
        .key = *key,
        .kind = w->kind,
        .lowest = STREAM_ID_MAX,
        .cold.done = on_fetched,
        .timer.fire = on_timer,
    };
    uint8_t *to = q->bytes;
    q->key.bytes = copy_to(&to, key->bytes);
    q->group = copy_to(&to, w->group);
    list_node_init(&q->changed);
    if (map64_count(waits->queues) == 0)
        shard_watch(waits->shard, &waits->watcher);
    q->same_hash = map64_put(waits->queues, key->hash, q);
    return q;
}

static void queue_free(struct wait_queue *q)
{
    struct waits *waits = q->of;
    CHECK(heap_top(&q->waiters) == NULL);
    struct wait_queue *first = map64_get(waits->queues, q->key.hash), **at = &first;
    while (*at != q)
        at = &(*at)->same_hash;
    *at = q->same_hash;
    if (first != NULL)
        map64_put(waits->queues, q->key.hash, first);
    else
        map64_remove(waits->queues, q->key.hash);
    if (map64_count(waits->queues) == 0)
        shard_unwatch(waits->shard, &waits->watcher);
    queue_stop_timer(q);
    cold_rows_cancel(&q->cold, waits->shard->engine);
    list_remove(&q->changed);
    heap_free(&q->waiters);
    free(q);
}

static struct wait_row *queue_first(const struct wait_queue *q)
{
    struct heap_node *node = heap_top(&q->waiters);
    return node != NULL ? container_of(node, struct wait_row, node) : NULL;
}

static void queue_add(struct wait_queue *q, struct wait_row *row)
{
    row->queue = q;
    heap_insert(&q->waiters, &row->node,
                PLANTED(wait_newest_first) ? ~row->wait->since_us : row->wait->since_us);
    if (stream_id_less(row->after, q->lowest))
        q->lowest = row->after;
}

/* --- waking --- */

/* Returns false if another row has already woken the same wait. */
static bool row_wake(struct waits *waits, struct wait_row *row, enum wait_news news)
{
    heap_remove(&row->queue->waiters, &row->node);
    row->queue = NULL;
    row->news = news;
    if (list_linked(&row->wait->link))
        return false;
    list_push_back(&waits->woken, &row->wait->link);
    return true;
}

static uint64_t wake_first(struct wait_queue *q, uint64_t count, enum wait_news news)
{
    uint64_t woken = 0;
    for (struct wait_row *row; woken < count && (row = queue_first(q)) != NULL;)
        woken += row_wake(q->of, row, news);
    return woken;
}

static void wake_readers(struct wait_queue *q, struct stream_id last)
{
    if (!stream_id_less(q->lowest, last))
        return;
    struct heap before = q->waiters;
    q->waiters = (struct heap){0};
    q->lowest = STREAM_ID_MAX;
    for (struct heap_node *node; (node = heap_pop(&before)) != NULL;) {
        struct wait_row *row = container_of(node, struct wait_row, node);
        if (stream_id_less(row->after, last))
            row_wake(q->of, row, WAIT_READY);
        else
            queue_add(q, row);
    }
    heap_free(&before);
}

static void wake_takers(struct wait_queue *q, uint64_t elements)
{
    uint64_t taken = q->elements > elements ? q->elements - elements : 0;
    q->promised -= taken < q->promised ? taken : q->promised;
    q->elements = elements;
    CHECK(q->promised <= elements);
    if (elements == 0)
        return;
    uint64_t count = elements - q->promised;
    if (count == 0 && taken == 0 && q->overdue && !PLANTED(wait_wakes_once))
        count = 2 * q->last_woken;
    else if (count == 0 && taken == 0 && q->written)
        count = 1; /* one write may have been a pop and a push */
    uint64_t woken = wake_first(q, count, WAIT_READY);
    q->promised = woken < elements - q->promised ? q->promised + woken : elements;
    if (woken > 0)
        q->last_woken = woken;
    if (woken > 0 || taken > 0 || !q->timer.armed)
        queue_check_in(q, WAITS_AGAIN_US);
}

/* Returns false while rows are being fetched. */
static bool queue_look(struct wait_queue *q, struct wait_offer *ret_offer, uint64_t *ret_expire_ms)
{
    struct shard *shard = q->of->shard;
    struct wait_holder *holder = queue_first(q)->wait->holder;
    struct record record;
    int st = holder->read(holder, &q->key, &record);
    if (st == ST_COLD)
        cold_rows_ask(&q->cold, shard->engine, &q->key);
    *ret_expire_ms = st == 0 ? record_expiry(&record) : 0;
    if (st != ST_COLD &&
        wait_look(shard, &q->key, st == 0 ? &record : NULL, q->kind, q->group, &q->cold, ret_offer))
        return true;
    *ret_offer = (struct wait_offer){.all = WAIT_READY};
    return q->cold.left == 0 || ++q->fetches > FETCHES_MAX;
}

static void queue_check(struct wait_queue *q)
{
    struct wait_offer offer;
    uint64_t expire_ms, now_ms = q->of->shard->now_ms;
    if (q->cold.left > 0 || !queue_look(q, &offer, &expire_ms))
        return; /* on_fetched() checks again */
    if (offer.elements == 0)
        queue_stop_timer(q);
    if (offer.all != WAIT_NOTHING)
        wake_first(q, UINT64_MAX, offer.all);
    else if (q->kind == WAIT_FOR_STREAM || q->kind == WAIT_FOR_EVENTS || q->kind == WAIT_FOR_ETCD)
        wake_readers(q, offer.last);
    else
        wake_takers(q, offer.elements);
    if (q->kind == WAIT_FOR_GROUP && offer.elements == 0 && expire_ms != 0) {
        /* An expiry is not a write, so it takes a timer to detect it. */
        uint64_t ms = expire_ms > now_ms ? expire_ms - now_ms : 0;
        queue_check_in(q, (ms < UINT32_MAX ? ms + 1 : UINT32_MAX) * UINT64_C(1000));
    }
    q->written = q->overdue = false;
    q->fetches = 0;
    if (queue_first(q) == NULL)
        queue_free(q);
}

static void tell_woken(struct waits *waits)
{
    for (struct list_node *node; (node = list_first(&waits->woken)) != NULL;) {
        struct wait *w = list_entry(node, struct wait, link);
        struct wait_holder *holder = w->holder;
        waits_remove(w);
        holder->woken(holder);
    }
}

/* Checks at once: the end of the turn may evict the rows again. */
static void on_fetched(struct cold_rows *cold, int st)
{
    struct wait_queue *q = container_of(cold, struct wait_queue, cold);
    struct waits *waits = q->of;
    if (st < 0)
        q->fetches = FETCHES_MAX;
    queue_check(q);
    tell_woken(waits);
}

void waits_turn_end(struct front *f)
{
    struct waits *waits = f->waits;
    while (unlikely(waits != NULL) && !list_empty(&waits->changed)) {
        for (struct list_node *node; (node = list_pop_front(&waits->changed)) != NULL;)
            queue_check(list_entry(node, struct wait_queue, changed));
        tell_woken(waits); /* the callbacks may add waits */
    }
}

/* --- adding and removing --- */

static struct waits *waits_create(struct shard *shard)
{
    struct waits *waits = mem_zalloc(sizeof(*waits));
    waits->shard = shard;
    waits->watcher.put = on_put;
    waits->queues = map64_create(shard->node->hash_seed);
    list_init(&waits->changed);
    list_init(&waits->woken);
    return waits;
}

void waits_add(struct front *f, struct wait *w, struct wait_holder *holder)
{
    CHECK(w->holder == NULL);
    if (f->waits == NULL)
        f->waits = waits_create(f->shard);
    w->holder = holder;
    for (unsigned i = 0; i < w->count; i++) {
        struct wait_queue *q = queue_get(f->waits, w, &w->rows[i].key);
        queue_add(q, &w->rows[i]);
        if (!PLANTED(wait_misses_earlier_push))
            queue_change(q);
    }
}

void waits_remove(struct wait *w)
{
    w->holder = NULL;
    list_remove(&w->link);
    for (unsigned i = 0; i < w->count; i++) {
        struct wait_queue *q = w->rows[i].queue;
        if (q == NULL)
            continue;
        w->rows[i].queue = NULL;
        heap_remove(&q->waiters, &w->rows[i].node);
        if (queue_first(q) == NULL)
            queue_free(q);
    }
}

void waits_free(struct front *f)
{
    struct waits *waits = f->waits;
    uint64_t hash;
    void *queue;
    if (waits == NULL)
        return;
    for (size_t at = 0; map64_next(waits->queues, &at, &hash, &queue); at = 0)
        waits_remove(queue_first(queue)->wait);
    map64_free(waits->queues);
    free(waits);
    f->waits = NULL;
}
