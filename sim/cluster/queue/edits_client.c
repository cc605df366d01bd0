#include "sim/cluster/queue/edits_client.h"

#include <stdio.h>

#define THINK_US      100000
#define COMMANDS      8
#define RUN_BYTES_MAX 80
#define FIRST_BYTES   1500
#define GAP_BYTES_MAX 100
#define RETIRED_BYTES (EDITS_STRING_BYTES / 2)

static struct edits_client *edits_of(struct queue_client *a)
{
    return container_of(a, struct edits_client, client);
}

static void on_read(struct queue_client *a, uint32_t index, enum queue_outcome outcome,
                    const struct resp_reply *r)
{
    struct edits_model *m = &edits_of(a)->model;
    unsigned at = 0;
    if (outcome != QUEUE_DONE)
        return;
    while (at < EDITS_STRING_BYTES &&
           (m->uncertain[at] || m->bytes[at] == (at < r->len ? r->data[at] : 0)))
        at++;
    if (r->type == RESP_REPLY_ERROR || at < EDITS_STRING_BYTES || (!m->doubted && r->len != m->len))
        world_fail(a->scene->sim->world, "string",
                   "the string of client %u has %zu bytes for %u, and is right up to byte %u",
                   a->id, r->len, m->len, at);
    m->retired = m->doubted;
}

static void model_doubt(struct edits_model *m, const struct edits_write *w)
{
    m->doubted = true;
    if (w->kind != EDITS_WRITES)
        memset(m->uncertain, true, sizeof(m->uncertain));
    for (unsigned i = 0; i < w->count; i++)
        memset(m->uncertain + w->offsets[i], true, w->len);
}

static void model_write(struct edits_model *m, const struct edits_write *w)
{
    if (w->kind == EDITS_CUTS) {
        m->len = w->offsets[0] < m->len ? w->offsets[0] : m->len;
        memset(m->bytes + m->len, 0, EDITS_STRING_BYTES - m->len);
        return;
    }
    for (unsigned i = 0; i < w->count; i++) {
        unsigned offset = w->kind == EDITS_APPENDS ? m->len : w->offsets[i];
        memset(m->bytes + offset, w->letter, w->len);
        m->len = offset + w->len > m->len ? offset + w->len : m->len;
    }
}

static void on_answered(struct queue_client *a, uint32_t fails, enum queue_outcome outcome,
                        const struct resp_reply *r)
{
    if (outcome == QUEUE_DONE && (r->type == RESP_REPLY_ERROR) != (fails != 0))
        world_fail(a->scene->sim->world, "reply", "client %u got %s", a->id,
                   fails ? "no error" : (const char *)r->data);
}

static void on_written(struct queue_client *a, uint32_t index, enum queue_outcome outcome,
                       const struct resp_reply *r)
{
    struct edits_model *m = &edits_of(a)->model;
    const struct edits_write *w = &edits_of(a)->writes[index];
    on_answered(a, w->kind == EDITS_UNDONE, outcome, r);
    if (outcome == QUEUE_REFUSED || w->kind == EDITS_UNDONE)
        return;
    if (outcome == QUEUE_UNCERTAIN || (m->doubted && w->kind == EDITS_APPENDS))
        model_doubt(m, w);
    else
        model_write(m, w);
    if (outcome == QUEUE_DONE && r->type == RESP_REPLY_STRING)
        on_read(a, 0, outcome, r);
}

static void send_script(struct queue_client *a, unsigned index, const char *key, const char *text)
{
    static const char *const ends[] = {
        "w(3) c('SETBIT', k, 2^31, 1)", /* beyond the longest value */
        "w(3)",
        "w(3) return c('GETRANGE', k, 0, -1)",
        "c('BITCOUNT', k) w(3) return c('GET', k)",
        "w(3) c('HINCRBY', '{e}hash', 'n', 1)",
        "w(3) c('INCR', 'elsewhere')",
        "c('EXPIRE', k, 100000) w(3)",
    };
    struct edits_write *w = &edits_of(a)->writes[index];
    unsigned end = queue_draw(a->scene, ARRAY_SIZE(ends));
    w->kind = end == 0 ? EDITS_UNDONE : EDITS_WRITES;
    w->count = EDITS_RUNS;
    queue_send(a, on_written, index,
               "EVAL \"local c, k = redis.call, KEYS[1] local function w(i) "
               "c('SETRANGE', k, ARGV[i], ARGV[4]) end w(1) w(2) %s\" 1 %s %u %u %u %s",
               ends[end], key, w->offsets[0], w->offsets[1], w->offsets[2], text);
}

static void send_write(struct queue_client *a, unsigned index, const char *key)
{
    struct edits_write *w = &edits_of(a)->writes[index];
    unsigned len = edits_of(a)->model.len > FIRST_BYTES ? edits_of(a)->model.len : FIRST_BYTES;
    unsigned kind = queue_draw(a->scene, 16);
    char text[RUN_BYTES_MAX + 1] = "";
    *w = (struct edits_write){.count = 1, .len = 1 + queue_draw(a->scene, RUN_BYTES_MAX)};
    w->letter = (char)('a' + queue_draw(a->scene, 26));
    memset(text, w->letter, w->len);
    for (unsigned i = 0; i < EDITS_RUNS; i++)
        w->offsets[i] = queue_draw(a->scene, len + GAP_BYTES_MAX);
    if (kind == 0) { /* leaves old bytes behind the string's end */
        w->kind = EDITS_CUTS;
        w->offsets[0] = len - len / 10;
        queue_send(
            a, on_written, index,
            "EVAL \"redis.call('SET', KEYS[1], redis.call('GETRANGE', KEYS[1], 0, ARGV[1]))\" "
            "1 %s %u",
            key, w->offsets[0] - 1);
    } else if (kind < 3) {
        w->kind = EDITS_APPENDS;
        queue_send(a, on_written, index, "APPEND %s %s", key, text);
    } else if (kind < 6) {
        queue_send(a, on_written, index, "SETRANGE %s %u %s", key, w->offsets[0], text);
    } else if (kind < 9) {
        w->count = 2;
        w->len = 1;
        queue_send(a, on_written, index, "BITFIELD %s SET u8 #%u %d SET u8 #%u %d", key,
                   w->offsets[0], w->letter, w->offsets[1], w->letter);
    } else {
        send_script(a, index, key, text);
    }
}

static void ask(struct queue_client *a)
{
    struct edits_client *e = edits_of(a);
    char key[32];
    if (a->scene->phase != QUEUE_BUSY)
        return;
    if (e->model.retired || e->model.len > RETIRED_BYTES) {
        e->model = (struct edits_model){0};
        e->name++;
    }
    snprintf(key, sizeof(key), "{e}%u:%u", a->id, e->name);
    for (unsigned i = queue_draw(a->scene, COMMANDS); i < COMMANDS; i++) {
        if (e->model.doubted || queue_draw(a->scene, 8) == 0)
            queue_send(a, on_read, 0, "GET %s", key);
        else
            send_write(a, i, key);
    }
    if (queue_draw(a->scene, 4) == 0) /* a string that expires among its edits */
        queue_send(a, on_answered, false,
                   "EVAL \"redis.call('SETRANGE', KEYS[1], 999, 'x') "
                   "redis.call('PEXPIRE', KEYS[1], 500, 'NX')\" 1 {e}brief");
}

void edits_client_begin(struct edits_client *e, struct queue_scene *scene)
{
    queue_client_begin(&e->client, scene, ask, THINK_US);
    e->client.hears_errors = true;
}
