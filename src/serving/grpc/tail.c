#include "grpc/tail.h"

#include <stdlib.h>

#include "base/number.h"
#include "command/front_state.h"
#include "wire/reply.h"

#define BLOCK_MS    "1000"
#define OPTIONS_MAX 3
#define TINY_BYTES  1024 /* ring size with debug-tiny-nodes, so that watchers fall behind */

static struct tail_event *events_of(const struct tail *t)
{
    return (struct tail_event *)(void *)t->ring.data;
}

static size_t count_of(const struct tail *t)
{
    return t->ring.len / sizeof(struct tail_event);
}

static size_t bytes_of(const struct tail_event *e)
{
    return sizeof(*e) + e->event.message.len;
}

static void drop_beyond(struct tail *t, size_t bytes)
{
    for (; t->bytes > bytes; t->oldest++) {
        struct tail_event *e = &events_of(t)[t->oldest];
        t->first = e->event.revision + 1;
        t->bytes -= bytes_of(e);
        free(e->block);
    }
    size_t left = count_of(t) - t->oldest;
    if (t->oldest > left) {
        memmove(events_of(t), events_of(t) + t->oldest, left * sizeof(struct tail_event));
        t->ring.len = left * sizeof(struct tail_event);
        t->oldest = 0;
    }
    t->taken = count_of(t);
}

void tail_ask(struct pool *pool, struct pool_asker *asker, const struct user *user, bool local,
              int64_t revision, int64_t position, const struct slice *options, unsigned count)
{
    char first[NUMBER_TEXT_MAX], second[NUMBER_TEXT_MAX];
    struct slice argv[7 + OPTIONS_MAX] = {slice_str("AT"),
                                          slice_str("LOCAL"),
                                          slice_str("ETCD"),
                                          slice_str("EVENTS"),
                                          slice_str(ETCD_STORE_KEY),
                                          slice_make(first, number_format_i64(first, revision)),
                                          slice_make(second, number_format_i64(second, position))};
    CHECK(count <= OPTIONS_MAX);
    for (unsigned i = 0; i < count; i++)
        argv[7 + i] = options[i];
    unsigned skipped = local ? 0 : 2;
    pool_ask(pool, asker, user, argv + skipped, 7 + count - skipped);
}

/* Only a non-blocking read returns the newest revision of an idle store. */
static void read_on(struct tail *t, bool blocks)
{
    const struct slice options[] = {slice_str("BLOCK"), slice_str(BLOCK_MS)};
    tail_ask(&t->pool, &t->asker, NULL, false, t->revision, t->position, options, blocks ? 2 : 0);
}

static void add_events(struct tail *t, struct resp_reply *events)
{
    struct tail_event e = {0};
    size_t before = count_of(t);
    for (struct slice rest = resp_reply_text(events); etcd_event_next(&rest, &e.event);) {
        buffer_append(&t->ring, &e, sizeof(e));
        t->bytes += bytes_of(&e);
    }
    if (count_of(t) > before) {
        events_of(t)[count_of(t) - 1].block = events->data;
        events->data = NULL;
    }
}

bool tail_says_gone(struct slice error)
{
    return reply_begins(error, "ETCD ") || reply_begins(error, "NOKEYSPACE ") ||
           reply_begins(error, "ERR there is no keyspace ") || reply_begins(error, "WRONGTYPE ");
}

static void on_read(struct pool_asker *asker, struct resp_reply *reply)
{
    struct tail *t = container_of(asker, struct tail, asker);
    struct resp_reply *items = reply->items;
    int64_t asked = t->revision;
    bool failed = reply->type == RESP_REPLY_ERROR;
    if (reply->type == RESP_REPLY_NIL) {
        read_on(t, false);
    } else if (failed ? tail_says_gone(resp_reply_text(reply))
                      : items[TAIL_NEWEST].integer < asked - 1) {
        tail_stop(t);
        t->ops->lost(t, failed ? reply : NULL);
    } else if (!failed && asked < items[TAIL_COMPACTED].integer) {
        tail_stop(t);
        tail_start(t, items[TAIL_NEWEST].integer + 1);
        t->ops->skipped(t, asked);
    } else if (!failed) {
        add_events(t, &items[TAIL_EVENTS]);
        t->revision = items[TAIL_REVISION].integer;
        t->position = items[TAIL_POSITION].integer;
        t->has_news = true;
        t->silent_ticks = 0;
    }
}

static size_t bytes_max(const struct tail *t)
{
    const struct node *node = t->pool.set->front->node;
    const struct settings *s = __atomic_load_n(&node->settings, __ATOMIC_ACQUIRE);
    return s->debug_tiny_nodes ? TINY_BYTES : TAIL_BYTES_MAX;
}

const struct etcd_event *tail_next(struct tail *t)
{
    if (t->taken < count_of(t))
        return &events_of(t)[t->taken++].event;
    if (t->has_news) {
        t->has_news = false;
        t->announced = t->revision;
        drop_beyond(t, bytes_max(t));
        read_on(t, true);
    }
    return NULL;
}

const struct tail_event *tail_from(const struct tail *t, int64_t revision, size_t *ret_count)
{
    size_t low = t->oldest, high = count_of(t);
    CHECK(revision >= t->first);
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (events_of(t)[middle].event.revision < revision)
            low = middle + 1;
        else
            high = middle;
    }
    *ret_count = count_of(t) - low;
    return *ret_count > 0 ? events_of(t) + low : NULL;
}

/* The pool has several sessions, because a cancelled read blocks its session for up to BLOCK_MS. */
void tail_init(struct tail *t, struct pool_set *set, const struct tail_ops *ops)
{
    *t = (struct tail){.ops = ops};
    pool_init(&t->pool, set,
              &(struct pool_options){POOL_SESSIONS_MAX, 1, .peer = "etcd-tail:0",
                                     .local = "etcd-port:0"});
    pool_asker_init(&t->asker, on_read);
}

void tail_free(struct tail *t)
{
    tail_stop(t);
    pool_free(&t->pool);
}

void tail_start(struct tail *t, int64_t revision)
{
    CHECK(!t->running);
    t->running = true;
    t->first = t->announced = t->revision = revision;
    t->position = 0;
    read_on(t, true);
}

void tail_stop(struct tail *t)
{
    pool_cancel(&t->asker);
    drop_beyond(t, 0);
    buffer_free(&t->ring);
    t->running = t->has_news = false;
    t->oldest = t->taken = 0;
    t->silent_ticks = 0;
}

void tail_tick(struct tail *t)
{
    t->silent_ticks += t->running;
    if (t->running && !t->has_news && t->asker.count == 0)
        read_on(t, false);
}
