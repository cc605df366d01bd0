#include "sim/cluster/queue/queue_bulk.h"

#include <stdio.h>

#define THINK_US     150000
#define STEP_MAX     40 /* elements that a write adds or removes */
#define ELEMENTS_MAX 200
#define NAME_BYTES   32

enum type { HASH, SET, LIST, ZSET, TYPES };

static const struct {
    const char *add, *remove, *read, *range;
    bool pairs, ordered;
} types[TYPES] = {
    [HASH] = {"HSET", "HDEL", "HVALS", "", .pairs = true},
    [SET] = {"SADD", "SREM", "SMEMBERS", "", .pairs = false},
    [LIST] = {"RPUSH", NULL, "LRANGE", " 0 -1", .ordered = true},
    [ZSET] = {"ZADD", "ZREM", "ZRANGE", " 0 -1", .pairs = true, .ordered = true},
};

static struct queue_bulk_key fresh_key(struct queue_bulk *b)
{
    return (struct queue_bulk_key){b->names++, queue_draw(b->client.scene, TYPES), 1, 1};
}

static void on_written(struct queue_client *a, uint32_t arg, enum queue_outcome outcome,
                       const struct resp_reply *r)
{
    struct queue_bulk *b = container_of(a, struct queue_bulk, client);
    for (int i = 1; i >= 0 && outcome != QUEUE_REFUSED; i--)
        b->keys[b->changed[i]] = outcome == QUEUE_DONE ? b->after[i] : fresh_key(b);
}

static void on_read(struct queue_client *a, uint32_t index, enum queue_outcome outcome,
                    const struct resp_reply *r)
{
    const struct queue_bulk_key *k = &container_of(a, struct queue_bulk, client)->keys[index];
    bool seen[ELEMENTS_MAX + STEP_MAX] = {false};
    if (outcome != QUEUE_DONE)
        return;
    bool right = r->count == k->end - k->first;
    for (size_t i = 0; right && i < r->count; i++) {
        uint32_t at = queue_number(&r->items[i]) - k->first;
        right = at < r->count && !seen[at] && (at == i || !types[k->type].ordered);
        seen[right ? at : 0] = true;
    }
    if (!right)
        world_fail(a->scene->sim->world, "elements",
                   "big:%u:%u shows %zu elements, which are not the numbers from %u to %u", a->id,
                   k->name, r->count, k->first, k->end - 1);
}

static void send_numbers(struct queue_client *a, const char *command, const char *name,
                         uint32_t first, uint32_t end, bool pairs)
{
    BUFFER_AUTO struct buffer words = {0};
    for (uint32_t n = first; n < end; n++)
        for (int i = 0; i <= pairs; i++)
            buffer_printf(&words, " %u", n);
    queue_send(a, on_written, 0, "%s %s%.*s", command, name, (int)words.len, words.data);
}

/* The script ends at its first cold node, so its reruns read ahead. It also looks at up to seven
 * absent keys: these make it a transaction, or a lane's command with MACHINE_LARGE. */
static void remove_singly(struct queue_client *a, const char *name, const struct queue_bulk_key *k,
                          uint32_t count)
{
    queue_send(a, on_written, 0,
               "EVAL \"for i = 1, %u do redis.call('EXISTS', 'none:' .. i) end for n = %u, %u do "
               "if redis.call('%s', KEYS[1], %s) ~= 1 then return 0 end end return 1\" 1 %s",
               queue_draw(a->scene, 8), k->first, k->first + count - 1,
               k->type == LIST ? "LREM" : types[k->type].remove, k->type == LIST ? "1, n" : "n",
               name);
}

static void resize(struct queue_client *a, const char *name, struct queue_bulk_key *k, bool grows)
{
    uint32_t step = 1 + queue_draw(a->scene, STEP_MAX), count = k->end - k->first;
    if (grows && count < ELEMENTS_MAX) {
        send_numbers(a, types[k->type].add, name, k->end, k->end + step, types[k->type].pairs);
        k->end += step;
        return;
    }
    step = step < count ? step : count;
    if (queue_draw(a->scene, 2) == 0)
        remove_singly(a, name, k, step);
    else if (k->type == LIST)
        queue_send(a, on_written, 0, "LTRIM %s %u -1", name, step);
    else
        send_numbers(a, types[k->type].remove, name, k->first, k->first + step, false);
    k->first += step;
}

static void ask(struct queue_client *a)
{
    struct queue_bulk *b = container_of(a, struct queue_bulk, client);
    struct queue_bulk_key *k = &b->after[0];
    char name[NAME_BYTES], target[NAME_BYTES];
    if (a->scene->phase != QUEUE_BUSY || a->scene->serial_only)
        return;
    unsigned index = queue_draw(a->scene, QUEUE_BULK_KEYS), what = queue_draw(a->scene, 20);
    unsigned other = (index + 1 + queue_draw(a->scene, QUEUE_BULK_KEYS - 1)) % QUEUE_BULK_KEYS;
    b->changed[0] = b->changed[1] = index;
    b->after[0] = b->after[1] = b->keys[index];
    snprintf(name, sizeof(name), "big:%u:%u", a->id, k->name);
    snprintf(target, sizeof(target), "big:%u:%u", a->id, b->keys[other].name);
    if (what < 5) {
        queue_send(a, on_read, index, "%s %s%s", types[k->type].read, name, types[k->type].range);
    } else if (what < 13 || k->first == k->end) {
        resize(a, name, k, what < 11 || k->first == k->end);
    } else if (what < 16) {
        bool copies = what == 13;
        if (copies && k->type == ZSET && queue_draw(a->scene, 2) == 0)
            queue_send(a, on_written, 0, "ZUNIONSTORE %s 2 %s %s AGGREGATE MAX", target, name,
                       name);
        else
            queue_send(a, on_written, 0, "%s %s %s%s", copies ? "COPY" : "RENAME", name, target,
                       copies ? " REPLACE" : "");
        b->changed[1] = other;
        b->after[1].name = b->keys[other].name;
        k->first = copies ? k->first : k->end;
    } else if (what == 16) {
        queue_send(a, on_written, 0, "DEL %s", name);
        k->first = k->end;
    } else if (what == 17) { /* a TTL longer than the sum of all clock jumps */
        queue_send(a, on_written, 0, "EXPIRE %s %u", name, 1000000 + queue_draw(a->scene, 1000));
    } else {
        queue_send(a, on_written, 0, what == 18 ? "PEXPIRE %s 300" : "SET %s string", name);
        *k = fresh_key(b);
    }
}

void queue_bulk_begin(struct queue_bulk *b, struct queue_scene *scene)
{
    queue_client_begin(&b->client, scene, ask, THINK_US);
    for (unsigned i = 0; i < QUEUE_BULK_KEYS; i++)
        b->keys[i] = fresh_key(b);
}
