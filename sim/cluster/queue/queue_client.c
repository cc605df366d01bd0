#include "sim/cluster/queue/queue_client.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/number.h"

#define PATIENCE_US 15000000 /* longer than cluster-timeout and the timeout of a pop together */
#define LINE_BYTES  8192

static void think(struct queue_client *a)
{
    a->scene->waiting -= a->sent > 0;
    a->sent = a->answered = 0;
    world_after(a->scene->sim->world, &a->event, 1 + queue_draw(a->scene, 2 * a->think_us));
}

static void answer(struct queue_client *a, enum queue_outcome outcome, const struct resp_reply *r)
{
    CHECK(a->answered < a->sent);
    const struct queue_request *q = &a->requests[a->answered++];
    a->scene->done += outcome == QUEUE_DONE;
    if (q->hear != NULL)
        q->hear(a, q->arg, outcome, outcome == QUEUE_DONE || a->hears_all ? r : NULL);
}

static void on_lost(void *ctx)
{
    struct queue_client *a = ctx;
    world_note(a->scene->sim->world, 0, "client %u: lost its connection", a->id);
    while (a->answered < a->sent)
        answer(a, QUEUE_UNCERTAIN, NULL);
    think(a);
}

static bool begins_with(const struct resp_reply *r, const char *word)
{
    return r->data != NULL && strncmp((const char *)r->data, word, strlen(word)) == 0;
}

static enum queue_outcome outcome_of(const struct queue_client *a, const struct resp_reply *r)
{
    static const char *const refusals[] = {"CLUSTERDOWN", "TRYAGAIN", "DISKFULL",
                                           "CLOCKSKEW",   "LOADING",  "EXECABORT"};
    if (r->type != RESP_REPLY_ERROR || begins_with(r, "BUSYGROUP"))
        return QUEUE_DONE;
    for (size_t i = 0; i < ARRAY_SIZE(refusals); i++)
        if (begins_with(r, refusals[i]))
            return QUEUE_REFUSED;
    if (a->selected && a->hears_errors && !begins_with(r, "UNCERTAIN"))
        return QUEUE_DONE;
    if (a->selected && !begins_with(r, "UNCERTAIN"))
        world_fail(a->scene->sim->world, "reply", "client %u got -%s", a->id, r->data);
    return QUEUE_UNCERTAIN;
}

static void on_reply(void *ctx, const struct resp_reply *r)
{
    struct queue_client *a = ctx;
    struct world *w = a->scene->sim->world;
    if (process_dying(a->conn.host->p)) /* a real torcd would have exited before this reply */
        return;
    world_note(w, 0, "client %u: reply %u: '%s' %" PRId64 ", %zu items", a->id, a->answered,
               r->data != NULL ? (const char *)r->data : "", r->integer, r->count);
    for (size_t i = 0; i < r->count && !a->hears_all; i++)
        if (r->items[i].type == RESP_REPLY_ERROR)
            world_fail(w, "reply", "client %u got -%s in an array", a->id, r->items[i].data);
    if (world_failed(w) != NULL)
        return;
    answer(a, outcome_of(a, r), r);
    if (a->answered == a->sent)
        think(a);
}

static void on_selected(struct queue_client *a, uint32_t arg, enum queue_outcome outcome,
                        const struct resp_reply *r)
{
    a->selected = outcome == QUEUE_DONE;
    a->scene->has_keyspace |= a->selected;
}

/* Usually keeps the connection, or else picks a random node. Returns false if that node can't
 * serve. */
static bool connect_any(struct queue_client *a)
{
    struct queue_scene *scene = a->scene;
    struct cluster_sim *s = scene->sim;
    if (a->conn.host != NULL && queue_draw(scene, 16) > 0)
        return true;
    cluster_conn_close(&a->conn);
    struct cluster_host *h = cluster_sim_life(s, 1 + queue_draw(scene, scene->standalone ? 1 : 3));
    if (h == NULL || (!scene->standalone && !cluster_view_clustered(h->shard->view)))
        return false;
    cluster_conn_open(&a->conn, h, queue_draw(scene, h->shards));
    a->selected = !scene->homed;
    return true;
}

static void on_timer(struct world_event *event)
{
    struct queue_client *a = container_of(event, struct queue_client, event);
    struct queue_scene *scene = a->scene;
    if (a->sent > 0) {
        if (scene->phase >= QUEUE_CALM)
            world_fail(scene->sim->world, "liveness", "client %u gets no reply", a->id);
        cluster_conn_close(&a->conn);
        on_lost(a);
        return;
    }
    a->called_us = queue_now_us(scene);
    bool connected = connect_any(a);
    if (connected && a->selected) {
        a->ask(a);
    } else if (connected) {
        if (!scene->has_keyspace)
            queue_send(a, NULL, 0, "KEYSPACE CREATE q PARTITIONS 1");
        queue_send(a, on_selected, 0, "KEYSPACE USE q");
    }
    if (a->sent == 0)
        think(a);
}

void queue_send(struct queue_client *a, queue_hear *hear, uint32_t arg, const char *format, ...)
{
    struct world *w = a->scene->sim->world;
    char line[LINE_BYTES];
    va_list args;
    va_start(args, format);
    int len = vsnprintf(line, sizeof(line), format, args);
    va_end(args);
    CHECK(len > 0 && len < LINE_BYTES);
    CHECK(a->sent < QUEUE_PIPELINE_MAX);
    a->scene->waiting += a->sent == 0;
    a->requests[a->sent++] = (struct queue_request){hear, arg};
    world_note(w, process_id(a->conn.host->p), "client %u: %.200s", a->id, line);
    cluster_conn_send(&a->conn, slice_str(line));
    cluster_conn_send(&a->conn, slice_str("\r\n"));
    world_after(w, &a->event, PATIENCE_US);
}

uint32_t queue_number(const struct resp_reply *r)
{
    int64_t number;
    bool parsed =
        r->type == RESP_REPLY_STRING && number_parse_i64(resp_reply_text(r), &number) == 0;
    return parsed && number > 0 && number <= UINT32_MAX ? (uint32_t)number : 0;
}

void queue_client_begin(struct queue_client *a, struct queue_scene *scene,
                        void (*ask)(struct queue_client *a), unsigned think_us)
{
    static const struct cluster_conn_ops ops = {.reply = on_reply, .lost = on_lost};
    *a = (struct queue_client){.scene = scene,
                               .ask = ask,
                               .id = scene->clients++,
                               .think_us = think_us,
                               .event.fire = on_timer,
                               .conn = {.ops = &ops, .ctx = a}};
    think(a);
}

void queue_client_end(struct queue_client *a)
{
    CHECK(a->conn.host == NULL);
    world_cancel(a->scene->sim->world, &a->event);
}
