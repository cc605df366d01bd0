#include "sim/cluster/queue/queue_serial.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "sim/check/serial.h"

#define CLIENTS  3
#define THINK_US 400000
#define TXNS_MAX 2000
#define ALL      ((1u << SERIAL_LISTS) - 1)

struct appender {
    struct queue_client client;
    struct queue_serial *of;
};

struct queue_serial {
    struct appender clients[CLIENTS];
    struct serial_txn txns[TXNS_MAX];
    uint32_t count;
    uint32_t numbers[SERIAL_LISTS][TXNS_MAX]; /* each list's elements, as last read */
    bool judged;
};

static struct serial_list read_list(struct queue_serial *s, unsigned l, const struct resp_reply *r)
{
    CHECK(r->count <= TXNS_MAX);
    for (size_t i = 0; i < r->count; i++)
        s->numbers[l][i] = queue_number(&r->items[i]);
    return (struct serial_list){s->numbers[l], r->count};
}

static void on_exec(struct queue_client *a, uint32_t index, enum queue_outcome outcome,
                    const struct resp_reply *r)
{
    struct queue_serial *s = container_of(a, struct appender, client)->of;
    struct serial_txn *t = &s->txns[index];
    t->refused = outcome == QUEUE_REFUSED;
    if (outcome != QUEUE_DONE)
        return;
    t->ret = queue_now_us(a->scene);
    CHECK(r->count == (size_t)__builtin_popcount(t->reads));
    const struct resp_reply *item = r->items;
    for (unsigned l = 0; l < SERIAL_LISTS; l++) {
        if (t->appends >> l & 1) {
            t->seen[l] = (uint32_t)item++->integer - 1;
        } else if (t->reads >> l & 1) {
            struct serial_list list = read_list(s, l, item++);
            t->seen[l] = (uint32_t)list.count;
            t->hash[l] = serial_hash(list.numbers, list.count);
        }
    }
}

static void on_audit(struct queue_client *a, uint32_t arg, enum queue_outcome outcome,
                     const struct resp_reply *r)
{
    struct queue_serial *s = container_of(a, struct appender, client)->of;
    struct serial_list lists[SERIAL_LISTS];
    BUFFER_AUTO struct buffer report = {0};
    if (outcome != QUEUE_DONE)
        return;
    CHECK(r->count == SERIAL_LISTS);
    for (unsigned l = 0; l < SERIAL_LISTS; l++)
        lists[l] = read_list(s, l, &r->items[l]);
    if (serial_check(s->txns, s->count, lists, &report) != 0)
        world_fail(a->scene->sim->world, "serial", "%.*s", (int)report.len, report.data);
    s->judged = true;
}

static void send_txn(struct queue_client *a, const struct serial_txn *t, queue_hear *hear,
                     uint32_t index)
{
    queue_send(a, NULL, 0, "MULTI");
    for (unsigned l = 0; l < SERIAL_LISTS; l++) {
        if (t->appends >> l & 1)
            queue_send(a, NULL, 0, "RPUSH serial:%u %u", l, index + 1);
        else if (t->reads >> l & 1)
            queue_send(a, NULL, 0, "LRANGE serial:%u 0 -1", l);
    }
    queue_send(a, hear, index, "EXEC");
}

static bool is_idle(const struct queue_serial *s)
{
    for (unsigned i = 0; i < CLIENTS; i++)
        if (s->clients[i].client.sent > 0)
            return false;
    return true;
}

static void ask(struct queue_client *a)
{
    struct queue_serial *s = container_of(a, struct appender, client)->of;
    struct queue_scene *scene = a->scene;
    if (scene->phase == QUEUE_DRAIN && !s->judged && is_idle(s))
        send_txn(a, &(struct serial_txn){.reads = ALL}, on_audit, 0);
    if (scene->phase != QUEUE_BUSY || s->count == TXNS_MAX)
        return;
    struct serial_txn *t = &s->txns[s->count];
    *t = (struct serial_txn){.call = a->called_us, .ret = SERIAL_NEVER};
    t->reads = (uint8_t)(1 + queue_draw(scene, ALL));
    t->appends = (uint8_t)(t->reads & queue_draw(scene, ALL + 1));
    send_txn(a, t, on_exec, s->count++);
}

struct queue_serial *queue_serial_new(struct queue_scene *scene)
{
    struct queue_serial *s = mem_zalloc(sizeof(*s));
    for (unsigned i = 0; i < CLIENTS; i++) {
        s->clients[i].of = s;
        queue_client_begin(&s->clients[i].client, scene, ask,
                           THINK_US / (scene->serial_only ? 4 : 1));
    }
    return s;
}

void queue_serial_free(struct queue_serial *s)
{
    for (unsigned i = 0; i < CLIENTS; i++)
        queue_client_end(&s->clients[i].client);
    free(s);
}

bool queue_serial_judged(const struct queue_serial *s)
{
    return s->judged;
}
