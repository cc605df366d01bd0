#include "sim/cluster/queue/deferred_client.h"

#include <inttypes.h>

#define THINK_US 100000
#define MEMBERS  64
#define COMMANDS 12

static void on_written(struct queue_client *a, uint32_t index, enum queue_outcome outcome,
                       const struct resp_reply *r)
{
    const struct deferred_write *w =
        &container_of(a, struct deferred_client, client)->writes[index];
    if (outcome == QUEUE_UNCERTAIN)
        w->set->uncertain |= w->members;
    else if (outcome == QUEUE_DONE)
        w->set->members = w->adds ? w->set->members | w->members : w->set->members & ~w->members;
}

static void on_read(struct queue_client *a, uint32_t index, enum queue_outcome outcome,
                    const struct resp_reply *r)
{
    struct deferred_set *set = &container_of(a, struct deferred_client, client)->sets[index];
    uint64_t found = 0;
    if (outcome != QUEUE_DONE)
        return;
    for (size_t i = 0; i < r->count; i++)
        found ^= UINT64_C(1) << queue_number(&r->items[i]) % MEMBERS;
    if (((found ^ set->members) & ~set->uncertain) != 0)
        world_fail(a->scene->sim->world, "elements",
                   "piped:%u:%u has the members %" PRIx64 ", not %" PRIx64, a->id, set->name, found,
                   set->members);
    set->retired = set->uncertain != 0;
}

static void send_write(struct deferred_client *d, unsigned index, struct deferred_set *set)
{
    BUFFER_AUTO struct buffer words = {0};
    struct queue_client *a = &d->client;
    struct deferred_write *w = &d->writes[index];
    if (queue_draw(a->scene, 100) == 0) {
        *w = (struct deferred_write){set, UINT64_MAX, false};
        queue_send(a, on_written, index, "DEL piped:%u:%u", a->id, set->name);
        return;
    }
    *w = (struct deferred_write){set, 0, queue_draw(a->scene, 3) > 0};
    for (unsigned left = 1 + queue_draw(a->scene, 3); left > 0; left--) {
        unsigned member = queue_draw(a->scene, MEMBERS);
        w->members |= UINT64_C(1) << member;
        if (w->adds)
            buffer_printf(&words, " %u", queue_draw(a->scene, 1000));
        buffer_printf(&words, " %u", member);
    }
    const char *script =
        queue_draw(a->scene, 20) == 0 ? "EVAL \"return redis.call(unpack(ARGV))\" 0 " : "";
    queue_send(a, on_written, index, "%s%s piped:%u:%u%.*s", script, w->adds ? "ZADD" : "ZREM",
               a->id, set->name, (int)words.len, words.data);
}

static void ask(struct queue_client *a)
{
    struct deferred_client *d = container_of(a, struct deferred_client, client);
    if (a->scene->phase != QUEUE_BUSY)
        return;
    for (unsigned i = 0; i < DEFERRED_KEYS; i++)
        if (d->sets[i].retired)
            d->sets[i] = (struct deferred_set){.name = d->names++};
    for (unsigned i = queue_draw(a->scene, COMMANDS); i < COMMANDS; i++) {
        unsigned key = queue_draw(a->scene, DEFERRED_KEYS);
        if (queue_draw(a->scene, 8) == 0)
            queue_send(a, on_read, key, "ZRANGE piped:%u:%u 0 -1", a->id, d->sets[key].name);
        else
            send_write(d, i, &d->sets[key]);
    }
}

void deferred_client_begin(struct deferred_client *d, struct queue_scene *scene)
{
    queue_client_begin(&d->client, scene, ask, THINK_US);
    for (unsigned i = 0; i < DEFERRED_KEYS; i++)
        d->sets[i].name = d->names++;
}
