#include "sim/cluster/queue/reorder_clients.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "ring/slot.h"

#define WRITERS       3
#define PAIRS         4     /* of a writer; key 2n is the string of pair n, and 2n + 1 its hash */
#define NUMBERS       16384 /* of a writer's writes */
#define STEP_COMMANDS 6     /* at most */
#define LINE_BYTES    64
#define UNKNOWN       UINT32_MAX

enum way { WAY_PLAIN, WAY_MULTI, WAY_SCRIPT, WAYS };

struct client {
    struct queue_client client;
    struct reorder_clients *of;
};

struct writer {
    uint32_t last;
    struct write {
        uint8_t keys; /* a bit each */
        uint8_t outcome;
    } writes[NUMBERS]; /* by number, from 1 */
};

struct reading {
    unsigned writer, pair, count; /* count: of the values; 0 without a reply */
    uint32_t after;               /* the writer's own: its last write before; else UNKNOWN */
    uint32_t values[2];
};

struct reorder_clients {
    struct queue_scene *scene;
    struct client clients[WRITERS + 2]; /* the writers, an observer and a worker */
    struct writer writers[WRITERS];
    struct buffer readings;
    uint32_t jobs, popped; /* popped: the job that the worker has yet to look for, or 0 */
    bool wrote_healed, found_healed;
};

static struct reorder_clients *clients_of(struct queue_client *a)
{
    return container_of(a, struct client, client)->of;
}

/* `line` has the command's only key, and its other arguments. */
static void send_by(struct queue_client *a, enum way way, queue_hear *hear, uint32_t arg,
                    const char *name, const char *line)
{
    if (way == WAY_SCRIPT) {
        queue_send(a, hear, arg, "EVAL \"return redis.call('%s', KEYS[1], unpack(ARGV))\" 1 %s",
                   name, line);
    } else if (way == WAY_MULTI) {
        queue_send(a, NULL, 0, "MULTI");
        queue_send(a, NULL, 0, "%s %s", name, line);
        queue_send(a, hear, arg, "EXEC");
    } else {
        queue_send(a, hear, arg, "%s %s", name, line);
    }
}

/* --- order --- */

static void on_written(struct queue_client *a, uint32_t number, enum queue_outcome outcome,
                       const struct resp_reply *r)
{
    clients_of(a)->writers[a->id].writes[number].outcome = outcome;
    clients_of(a)->wrote_healed |= outcome == QUEUE_DONE && a->scene->phase == QUEUE_DRAIN;
}

static void send_write(struct queue_client *a, struct writer *w)
{
    char line[LINE_BYTES];
    unsigned key = queue_draw(a->scene, 2 * PAIRS);
    uint32_t n = ++w->last;
    w->writes[n].keys = (uint8_t)(1u << key);
    snprintf(line, sizeof(line), key % 2 ? "{%u.%u}h f %u" : "{%u.%u}s %u", a->id, key / 2, n);
    send_by(a, queue_draw(a->scene, WAYS), on_written, n, key % 2 ? "HSET" : "SET", line);
}

static void send_wide_write(struct queue_client *a, struct writer *w)
{
    unsigned one = queue_draw(a->scene, PAIRS), other = (one + 1) % PAIRS;
    uint32_t n = ++w->last;
    w->writes[n].keys = (uint8_t)(1u << 2 * one | 1u << 2 * other);
    if (queue_draw(a->scene, 3) > 0) {
        queue_send(
            a, on_written, n,
            "EVAL \"return redis.call('MSET', KEYS[1], %u, KEYS[2], %u)\" 2 {%u.%u}s {%u.%u}s", n,
            n, a->id, one, a->id, other);
        return;
    }
    queue_send(a, NULL, 0, "MULTI");
    queue_send(a, NULL, 0, "SET {%u.%u}s %u", a->id, one, n);
    queue_send(a, NULL, 0, "SET {%u.%u}s %u", a->id, other, n);
    queue_send(a, on_written, n, "EXEC");
}

static void on_read(struct queue_client *a, uint32_t index, enum queue_outcome outcome,
                    const struct resp_reply *r)
{
    struct reading *reading = (struct reading *)clients_of(a)->readings.data + index;
    if (outcome != QUEUE_DONE)
        return;
    if (r->count == 0 || r->count > ARRAY_SIZE(reading->values)) {
        world_fail(a->scene->sim->world, "reply", "client %u read %zu values", a->id, r->count);
        return;
    }
    for (; reading->count < r->count; reading->count++)
        reading->values[reading->count] = queue_number(&r->items[reading->count]);
}

static void send_read(struct queue_client *a, unsigned writer, uint32_t after)
{
    struct buffer *readings = &clients_of(a)->readings;
    unsigned pair = queue_draw(a->scene, PAIRS), way = queue_draw(a->scene, WAYS);
    const struct reading reading = {.writer = writer, .pair = pair, .after = after};
    uint32_t index = (uint32_t)(readings->len / sizeof(reading));
    buffer_append(readings, &reading, sizeof(reading));
    if (way == WAY_PLAIN) {
        queue_send(a, on_read, index, "MGET {%u.%u}s", writer, pair);
    } else if (way == WAY_SCRIPT) {
        queue_send(a, on_read, index,
                   "EVAL_RO \"return {redis.call('GET', KEYS[1]), redis.call('HGET', KEYS[2], "
                   "'f')}\" 2 {%u.%u}s {%u.%u}h",
                   writer, pair, writer, pair);
    } else {
        queue_send(a, NULL, 0, "MULTI");
        queue_send(a, NULL, 0, "GET {%u.%u}s", writer, pair);
        queue_send(a, NULL, 0, "HGET {%u.%u}h f", writer, pair);
        queue_send(a, on_read, index, "EXEC");
    }
}

static void ask_observer(struct queue_client *a)
{
    if (a->scene->phase < QUEUE_CALM)
        send_read(a, queue_draw(a->scene, WRITERS), UNKNOWN);
}

/* The number up to which all acknowledged writes of the pair must show in the reading. */
static uint32_t horizon_of(const struct writer *w, const struct reading *r)
{
    uint32_t most = 0;
    for (unsigned i = 0; i < r->count; i++)
        if (r->values[i] > most && r->values[i] <= w->last &&
            w->writes[r->values[i]].outcome == QUEUE_DONE)
            most = r->values[i];
    return r->after != UNKNOWN ? r->after : most;
}

static bool has_ended(const struct write *write, unsigned key, enum queue_outcome outcome)
{
    return (write->keys >> key & 1) && write->outcome == outcome;
}

static void judge_reading(const struct reorder_clients *all, const struct reading *r)
{
    const struct writer *w = &all->writers[r->writer];
    uint32_t horizon = horizon_of(w, r);
    for (unsigned i = 0; i < r->count; i++) {
        uint32_t key = 2 * r->pair + i, seen = r->values[i], due = horizon;
        while (due > 0 && !has_ended(&w->writes[due], key, QUEUE_DONE))
            due--;
        bool uncertain = seen <= w->last && seen <= r->after &&
                         has_ended(&w->writes[seen], key, QUEUE_UNCERTAIN);
        if (seen != due && !uncertain)
            world_fail(all->scene->sim->world, "order",
                       "after write %u of client %u, %s read %u in its key %u, and not %u", horizon,
                       r->writer, r->after != UNKNOWN ? "it" : "another", seen, key, due);
    }
}

/* --- jobs --- */

static unsigned partition_of(const struct queue_client *a, const char *key)
{
    const struct node *node = a->conn.host->node;
    return key_make_in(slice_str(key), 0, SLOT_NO_HOME, node->partitions, node->hash_seed)
        .partition;
}

/* In the queue's partition, the leader could refuse the job and run the push. */
static void send_job(struct queue_client *a)
{
    char line[LINE_BYTES];
    uint32_t *job = &clients_of(a)->jobs;
    do
        snprintf(line, sizeof(line), "job:%u", ++*job);
    while (partition_of(a, line) == partition_of(a, "queue"));
    send_by(a, queue_draw(a->scene, WAYS), NULL, 0, "INCR", line);
    snprintf(line, sizeof(line), "queue %u", *job);
    send_by(a, queue_draw(a->scene, WAY_SCRIPT), NULL, 0, "LPUSH", line);
}

static void on_popped(struct queue_client *a, uint32_t arg, enum queue_outcome outcome,
                      const struct resp_reply *r)
{
    if (outcome == QUEUE_DONE)
        clients_of(a)->popped = queue_number(r);
}

static void on_sought(struct queue_client *a, uint32_t job, enum queue_outcome outcome,
                      const struct resp_reply *r)
{
    if (outcome != QUEUE_DONE)
        return;
    if (queue_number(r) != 1)
        world_fail(a->scene->sim->world, "bare", "job %u was popped, and its key has %u", job,
                   queue_number(r));
    clients_of(a)->popped = 0;
    clients_of(a)->found_healed |= a->scene->phase == QUEUE_DRAIN;
}

/* It takes the newest job, whose write is the most likely one to be under way. */
static void ask_worker(struct queue_client *a)
{
    uint32_t job = clients_of(a)->popped;
    if (a->scene->phase >= QUEUE_CALM)
        return;
    if (job != 0)
        queue_send(a, on_sought, job, "GET job:%u", job);
    else
        queue_send(a, on_popped, 0, "LPOP queue");
}

/* --- the run --- */

static void ask_writer(struct queue_client *a)
{
    struct writer *w = &clients_of(a)->writers[a->id];
    while (a->scene->phase < QUEUE_CALM && w->last + 1 < NUMBERS &&
           a->sent + STEP_COMMANDS <= QUEUE_PIPELINE_MAX) {
        unsigned step = queue_draw(a->scene, 12);
        if (step == 0)
            send_job(a);
        else if (step == 1 || (step < 4 && a->id == 0))
            send_wide_write(a, w);
        else if (step < 8)
            send_write(a, w);
        else
            send_read(a, a->id, w->last);
    }
}

struct reorder_clients *reorder_clients_new(struct queue_scene *scene)
{
    struct reorder_clients *all = mem_zalloc(sizeof(*all));
    all->scene = scene;
    CHECK(scene->clients == 0); /* a writer's id is its index */
    for (unsigned i = 0; i < ARRAY_SIZE(all->clients); i++) {
        struct client *c = &all->clients[i];
        c->of = all;
        if (i < WRITERS)
            queue_client_begin(&c->client, scene, ask_writer, 80000);
        else
            queue_client_begin(&c->client, scene, i == WRITERS ? ask_observer : ask_worker, 15000);
    }
    return all;
}

void reorder_clients_free(struct reorder_clients *all)
{
    for (unsigned i = 0; i < ARRAY_SIZE(all->clients); i++)
        queue_client_end(&all->clients[i].client);
    buffer_free(&all->readings);
    free(all);
}

bool reorder_clients_ready(struct reorder_clients *all)
{
    if (all->scene->phase != QUEUE_CALM)
        return all->wrote_healed && all->found_healed;
    if (all->scene->waiting > 0)
        return false;
    for (size_t i = 0; i < all->readings.len / sizeof(struct reading); i++)
        judge_reading(all, (const struct reading *)all->readings.data + i);
    return true;
}
