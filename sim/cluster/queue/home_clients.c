#include "sim/cluster/queue/home_clients.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "sim/node/reshard_watch.h"

#define WRITERS   3
#define MAKERS    2
#define NUMBERS   16384 /* of a writer's writes, of created keys, and of epochs */
#define STEPS_MAX 5     /* in a pipeline; each has up to three commands */
#define UNKNOWN   UINT32_MAX

#define READ_ALL                                                          \
    "EVAL_RO \"local w = ARGV[1] return {redis.call('GET', 's0:' .. w), " \
    "redis.call('GET', 's1:' .. w), redis.call('HGET', 'h:' .. w, 'f'), " \
    "redis.call('ZSCORE', 'z:' .. w, 'm')}\" "
#define SWEEP                                                                     \
    "EVAL \"local found = {} for i, key in ipairs(%s) do redis.call('DEL', key) " \
    "found[i] = key:sub(3) end return {redis.call('INCR', 'epoch'), found}\" %s"

enum { KEY_STRING, KEY_OTHER_STRING, KEY_HASH, KEY_ZSET, KEYS };

struct writer {
    struct queue_client client;
    struct home_clients *of;
    uint32_t last;
    struct write {
        uint8_t key, outcome;
        bool numbered;
    } writes[NUMBERS]; /* by number, from 1 */
};

struct other {
    struct queue_client client;
    struct home_clients *of;
};

struct reading {
    unsigned writer, first, count; /* count: of the keys from `first` on; 0 without a reply */
    uint32_t after;                /* the writer's own: its last write before; else UNKNOWN */
    uint32_t values[KEYS];
};

struct home_clients {
    struct queue_scene *scene;
    struct writer writers[WRITERS];
    struct other observer, sweeper, makers[MAKERS];
    struct buffer readings;
    uint32_t made;
    struct {
        uint32_t due, found; /* the next epoch, and that whose script found it; 0: unknown */
        uint32_t sweeps;     /* the scripts that were sent before it was acknowledged */
    } keys[NUMBERS];
    uint32_t sweeps;         /* scripts sent, which are numbered from 1 */
    uint32_t swept[NUMBERS]; /* by epoch: the script's number; 0 without a reply */
    uint32_t home_epoch;     /* the last epoch whose reply arrived before a spread */
    bool wrote_healed, swept_healed;
};

static struct home_clients *clients_of(struct queue_client *a)
{
    return a->id < WRITERS ? container_of(a, struct writer, client)->of
                           : container_of(a, struct other, client)->of;
}

static bool has_spread(const struct queue_client *a)
{
    return a->scene->sim->reshard != NULL && a->scene->sim->reshard->switches > 0;
}

/* --- order --- */

/* With wrong clocks a partition may refuse a session. */
static void on_written(struct queue_client *a, uint32_t number, enum queue_outcome outcome,
                       const struct resp_reply *r)
{
    struct write *write = &container_of(a, struct writer, client)->writes[number];
    bool error = r != NULL && r->type == RESP_REPLY_ERROR;
    if (error && !write->numbered)
        world_fail(a->scene->sim->world, "reply", "client %u got -%s", a->id, r->data);
    write->outcome = error ? QUEUE_UNCERTAIN : outcome;
    clients_of(a)->wrote_healed |= write->outcome == QUEUE_DONE && a->scene->phase == QUEUE_DRAIN;
}

static void on_read(struct queue_client *a, uint32_t index, enum queue_outcome outcome,
                    const struct resp_reply *r)
{
    struct reading *reading = (struct reading *)clients_of(a)->readings.data + index;
    if (outcome != QUEUE_DONE || (reading->after == UNKNOWN && has_spread(a)))
        return;
    if (r->count == 0 || reading->first + r->count > KEYS) {
        world_fail(a->scene->sim->world, "reply", "client %u read %zu values", a->id, r->count);
        return;
    }
    for (; reading->count < r->count; reading->count++)
        reading->values[reading->count] = queue_number(&r->items[reading->count]);
}

static void send_read(struct queue_client *a, unsigned writer, uint32_t after, unsigned kinds)
{
    struct buffer *all = &clients_of(a)->readings;
    unsigned kind = queue_draw(a->scene, kinds);
    const struct reading reading = {
        .writer = writer, .first = kind < KEY_HASH ? 0 : kind, .after = after};
    uint32_t index = (uint32_t)(all->len / sizeof(reading));
    buffer_append(all, &reading, sizeof(reading));
    if (kind == KEY_STRING)
        queue_send(a, on_read, index, "MGET s0:%u s1:%u", writer, writer);
    else if (kind == KEY_HASH)
        queue_send(a, on_read, index, "HMGET h:%u f", writer);
    else if (kind == KEY_ZSET)
        queue_send(a, on_read, index, "ZMSCORE z:%u m", writer);
    else if (world_reshards(a->scene->sim->world))
        queue_send(a, on_read, index, READ_ALL "4 s0:%u s1:%u h:%u z:%u %u", writer, writer, writer,
                   writer, writer);
    else
        queue_send(a, on_read, index, READ_ALL "1 s0:%u %u", writer, writer);
}

static void send_write(struct writer *w, bool plain, bool numbered)
{
    struct queue_client *a = &w->client;
    unsigned key = queue_draw(a->scene, plain ? KEY_HASH : KEYS);
    unsigned way = plain && numbered ? 0 : queue_draw(a->scene, plain ? 2 : 4);
    uint32_t n = ++w->last;
    w->writes[n] = (struct write){.key = (uint8_t)key, .numbered = numbered};
    if (way == 1) {
        static const char *const writes[KEYS] = {"SET s0", "SET s1", "HSET h", "ZADD z"};
        queue_send(a, NULL, 0, "MULTI");
        queue_send(a, NULL, 0, "%s:%u %s%u%s", writes[key], a->id, key == KEY_HASH ? "f " : "", n,
                   key == KEY_ZSET ? " m" : "");
        queue_send(a, on_written, n, "EXEC");
    } else if (key == KEY_HASH) {
        queue_send(a, on_written, n, "HSET h:%u f %u", a->id, n);
    } else if (key == KEY_ZSET) {
        queue_send(a, on_written, n, "ZADD z:%u %u m", a->id, n);
    } else if (numbered) {
        queue_send(a, on_written, n, "REQ %u SET s%u:%u %u", n, key, a->id, n);
    } else if (way == 0) {
        queue_send(a, on_written, n, "SET s%u:%u %u", key, a->id, n);
    } else if (world_reshards(a->scene->sim->world)) {
        queue_send(a, on_written, n, "EVAL \"return redis.call('SET', KEYS[1], %u)\" 1 s%u:%u", n,
                   key, a->id);
    } else {
        queue_send(a, on_written, n, "EVAL \"return redis.call('SET', unpack(ARGV))\" %s s%u:%u %u",
                   way == 2 ? "0" : "1 unused", key, a->id, n);
    }
}

/* A plain pipeline has only strings, and so stays outside the lane. The first writer is the
 * busiest, and numbers all writes: its pipelines are repeated whole after a failover. */
static void ask_writer(struct queue_client *a)
{
    struct writer *w = container_of(a, struct writer, client);
    if (a->scene->phase >= QUEUE_CALM || w->last + STEPS_MAX >= NUMBERS)
        return;
    bool plain = a->id == 0 || queue_draw(a->scene, 3) == 0;
    bool numbered = a->id == 0 || queue_draw(a->scene, 8) == 0;
    if (numbered)
        queue_send(a, NULL, 0, "SESSION NEW");
    for (unsigned n = 0; n < STEPS_MAX; n++) {
        if (queue_draw(a->scene, 3) == 0)
            send_read(a, a->id, w->last, plain ? 1 : KEYS);
        else
            send_write(w, plain, numbered);
    }
}

static void ask_observer(struct queue_client *a)
{
    if (a->scene->phase < QUEUE_CALM)
        send_read(a, queue_draw(a->scene, WRITERS), UNKNOWN, 2);
}

/* The number up to which all acknowledged writes must show in the reading. */
static uint32_t horizon_of(const struct writer *w, const struct reading *r)
{
    uint32_t most = 0;
    for (unsigned i = 0; i < r->count; i++)
        if (r->values[i] > most && r->values[i] <= w->last &&
            w->writes[r->values[i]].outcome == QUEUE_DONE)
            most = r->values[i];
    return r->after != UNKNOWN ? r->after : most;
}

static void judge_reading(const struct home_clients *h, const struct reading *r)
{
    const struct writer *w = &h->writers[r->writer];
    uint32_t horizon = horizon_of(w, r);
    for (unsigned i = 0; i < r->count; i++) {
        uint32_t key = r->first + i, seen = r->values[i], due = horizon;
        while (due > 0 && (w->writes[due].key != key || w->writes[due].outcome != QUEUE_DONE))
            due--;
        bool uncertain = seen <= w->last && seen <= r->after && w->writes[seen].key == key &&
                         w->writes[seen].outcome == QUEUE_UNCERTAIN;
        if (seen != due && !uncertain)
            world_fail(h->scene->sim->world, "order",
                       "after write %u of client %u, %s read %u in its key %u, and not %u", horizon,
                       r->writer, r->after != UNKNOWN ? "it" : "another", seen, key, due);
    }
}

/* --- phantoms --- */

static void on_made(struct queue_client *a, uint32_t key, enum queue_outcome outcome,
                    const struct resp_reply *r)
{
    struct home_clients *h = clients_of(a);
    h->keys[key].sweeps = h->sweeps;
    if (outcome == QUEUE_DONE && r->count > 0)
        h->keys[key].due = queue_number(&r->items[0]) + 1;
}

/* COPY to another database makes it a transaction with locks. */
static void ask_maker(struct queue_client *a)
{
    struct home_clients *h = clients_of(a);
    if (a->scene->phase != QUEUE_BUSY || h->made + 1 == NUMBERS)
        return;
    queue_send(a, NULL, 0, "MULTI");
    queue_send(a, NULL, 0, "GET epoch");
    queue_send(a, NULL, 0, "SET t:%u 1", ++h->made);
    if (queue_draw(a->scene, 8) == 0)
        queue_send(a, NULL, 0, "COPY t:%u copy DB 0 REPLACE", h->made);
    queue_send(a, on_made, h->made, "EXEC");
}

static void on_swept(struct queue_client *a, uint32_t number, enum queue_outcome outcome,
                     const struct resp_reply *r)
{
    struct home_clients *h = clients_of(a);
    if (outcome != QUEUE_DONE)
        return;
    h->swept_healed |= a->scene->phase == QUEUE_DRAIN;
    if (r->type == RESP_REPLY_ERROR) {
        if (!has_spread(a) || strstr((const char *)r->data, "PARTITIONS 1") == NULL)
            world_fail(a->scene->sim->world, "reply", "client %u got -%s", a->id, r->data);
        return;
    }
    CHECK(r->count == 2 && r->items[0].integer < NUMBERS);
    h->swept[r->items[0].integer] = number;
    if (!has_spread(a))
        h->home_epoch = (uint32_t)r->items[0].integer;
    for (size_t i = 0; i < r->items[1].count; i++) {
        uint32_t key = queue_number(&r->items[1].items[i]);
        if (key > h->made || h->keys[key].found != 0)
            world_fail(a->scene->sim->world, "phantom", "a script found t:%u, which is not there",
                       key);
        else
            h->keys[key].found = (uint32_t)r->items[0].integer;
    }
}

static void ask_sweeper(struct queue_client *a)
{
    static const char *const lists[] = {
        "redis.call('KEYS', 't:*')", "redis.call('SCAN', 0, 'MATCH', '[t]:*', 'COUNT', 100000)[2]"};
    const char *list = lists[queue_draw(a->scene, ARRAY_SIZE(lists))];
    if (a->scene->phase < QUEUE_CALM)
        queue_send(a, on_swept, ++clients_of(a)->sweeps, SWEEP, list,
                   queue_draw(a->scene, 2) == 0 ? "0" : "1 epoch");
}

/* On spread keys, scripts that overlap the key's creation are passed over. */
static void judge_key(const struct home_clients *h, uint32_t key)
{
    uint32_t due = h->keys[key].due, found = h->keys[key].found;
    CHECK(due < NUMBERS);
    if (due == 0)
        return;
    while (due < NUMBERS - 1 && due > h->home_epoch && has_spread(&h->sweeper.client) &&
           (found != 0 ? due < found : h->swept[due] != 0) && h->swept[due] <= h->keys[key].sweeps)
        due++;
    if (found != due && (found != 0 || h->swept[due] != 0))
        world_fail(h->scene->sim->world, "phantom",
                   "t:%u was created before epoch %u, whose script did not find it", key, due);
}

/* --- the run --- */

static void other_begin(struct home_clients *h, struct other *o,
                        void (*ask)(struct queue_client *a), unsigned think_us)
{
    o->of = h;
    queue_client_begin(&o->client, h->scene, ask, think_us);
}

struct home_clients *home_clients_new(struct queue_scene *scene)
{
    struct home_clients *h = mem_zalloc(sizeof(*h));
    h->scene = scene;
    CHECK(scene->clients == 0); /* a writer's id is its index */
    for (struct writer *w = h->writers; w < h->writers + WRITERS; w++) {
        w->of = h;
        queue_client_begin(&w->client, scene, ask_writer, w == h->writers ? 20000 : 80000);
        w->client.hears_errors = true;
    }
    for (unsigned i = 0; i < MAKERS; i++)
        other_begin(h, &h->makers[i], ask_maker, 80000);
    other_begin(h, &h->observer, ask_observer, 20000);
    other_begin(h, &h->sweeper, ask_sweeper, 150000);
    h->sweeper.client.hears_errors = true;
    return h;
}

void home_clients_free(struct home_clients *h)
{
    for (unsigned i = 0; i < WRITERS; i++)
        queue_client_end(&h->writers[i].client);
    for (unsigned i = 0; i < MAKERS; i++)
        queue_client_end(&h->makers[i].client);
    queue_client_end(&h->observer.client);
    queue_client_end(&h->sweeper.client);
    buffer_free(&h->readings);
    free(h);
}

bool home_clients_ready(struct home_clients *h)
{
    if (h->scene->phase != QUEUE_CALM)
        return h->wrote_healed && h->swept_healed;
    if (h->scene->waiting > 0)
        return false;
    for (size_t i = 0; i < h->readings.len / sizeof(struct reading); i++)
        judge_reading(h, (const struct reading *)h->readings.data + i);
    for (uint32_t key = 1; key <= h->made; key++)
        judge_key(h, key);
    return true;
}
