#include "sim/cluster/queue/limits_clients.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "sim/world/workload.h"

#define WRITERS          4
#define THINK_US         400000
#define TAGS             3 /* keys begin with {0}, {1} or {2} */
#define REQUESTS_MAX     2000
#define MARKS_MAX        (2 * REQUESTS_MAX) /* request n has the marks 2n and 2n + 1 */
#define LINES_MAX        10                 /* commands per request, including MULTI and EXEC */
#define BULK_MEMBERS_MAX 50
#define UNION_SETS_MAX   30
#define SHORT_US         1500000 /* longest disk shortage; they fill 1/8 of the time */
#define RIVAL_US         10000   /* about as long as a write takes */
#define RESERVE_BYTES    2000
#define SETTLE_US        15000000 /* no uncertain request takes effect later than this */

/* Runs ARGV, in which each command ends with ';'. Returns the number of errors that it has caught.
 * %s is one of `calls`. */
#define SCRIPT                                                                                 \
    "\"local function run(f, c) if c[1] == 'SPIN' then while true do end "                     \
    "elseif c[1] == 'GROW' then return ('x'):rep(2^23) end return f(unpack(c)) end "           \
    "local c, caught = {}, 0 for _, word in ipairs(ARGV) do if word ~= ';' then c[#c + 1] = "  \
    "word else local ok, r = %s c = {} if not ok or type(r) == 'table' and r.err then caught " \
    "= caught + 1 end end end return caught\""

static const char *const calls[] = {"true, run(redis.call, c)", "true, run(redis.pcall, c)",
                                    "pcall(run, redis.call, c)"};

enum limit { LIMIT_VALUE, LIMIT_WRITES, LIMIT_TIME, LIMIT_MEMORY, LIMIT_DISK, LIMIT_NONE };

static const struct {
    const char *name;
    const char *words[2]; /* the limit's errors contain one of these */
} limits[LIMIT_NONE] = {
    [LIMIT_VALUE] = {"refused_value", {"exceeds maximum allowed size", "value-bytes-max"}},
    [LIMIT_WRITES] = {"refused_writes", {"cluster-command-bytes-max"}},
    [LIMIT_TIME] = {"refused_time", {"for longer than"}},
    [LIMIT_MEMORY] = {"refused_memory", {"script-memory-max"}},
    [LIMIT_DISK] = {"refused_disk", {"DISKFULL"}},
};

enum shape { EXEC_OF_STRINGS, EXEC_OF_COLLECTIONS, EXEC_WITH_SCRIPT, SCRIPT_ALONE, SHAPES };

struct mark {
    enum { MARK_KEY, MARK_BIT, MARK_MEMBER, MARK_FORMS } form;
    unsigned tag;
    bool taken;                /* a later request deletes the mark */
    bool stored;               /* the final audit found the mark */
    bool set_event, del_event; /* events seen in the feed; only for MARK_KEY */
};

struct request {
    enum queue_outcome outcome;
    enum shape shape;
    enum limit risk;    /* the limit that it may reach, besides time and disk */
    unsigned script_at; /* EXEC_WITH_SCRIPT: the index of the script's reply */
    uint32_t takes;     /* the mark that it deletes; 0: none */
    bool wide;          /* LIMIT_VALUE: it may reach LIMIT_WRITES, too */
    bool heard;         /* the subscriber got its message */
};

struct client {
    struct queue_client client;
    struct limits_clients *of;
};

struct limits_clients {
    struct queue_scene *scene;
    struct client writers[WRITERS], rival, auditor;
    unsigned rival_tag; /* hash tag of the rival's next write; TAGS: none */
    struct cluster_conn subscriber;
    struct world_event disks_event;
    bool disks_short;
    bool history;
    struct buffer cursor; /* feed cursor; starts before the first request */
    bool reached[LIMIT_NONE], accepted;
    uint64_t uncertain_us; /* when the last uncertain request ended */
    unsigned unread;       /* replies that the audit still needs */
    bool judged;
    uint32_t count; /* requests are numbered from 1 */
    struct request requests[REQUESTS_MAX];
    struct mark marks[MARKS_MAX];
};

static struct limits_clients *clients_of(struct queue_client *a)
{
    return container_of(a, struct client, client)->of;
}

/* --- replies --- */

static enum limit limit_of(const struct resp_reply *error)
{
    for (enum limit i = 0; i < LIMIT_NONE; i++)
        for (size_t k = 0; k < ARRAY_SIZE(limits[i].words) && limits[i].words[k] != NULL; k++)
            if (strstr((const char *)error->data, limits[i].words[k]) != NULL)
                return i;
    return LIMIT_NONE;
}

static void check_accepted(struct limits_clients *l, uint32_t n, const struct resp_reply *r)
{
    struct world *w = l->scene->sim->world;
    const struct request *q = &l->requests[n];
    for (size_t i = 0; i < r->count; i++)
        if (r->items[i].type == RESP_REPLY_ERROR)
            world_fail(w, "whole", "the EXEC of request %u went on after -%s", n, r->items[i].data);
    if (q->shape == EXEC_WITH_SCRIPT) {
        CHECK(q->script_at < r->count);
        r = &r->items[q->script_at];
    }
    if (q->shape >= EXEC_WITH_SCRIPT && r->integer != 0)
        world_fail(w, "whole", "the script of request %u caught a refusal and went on", n);
    l->accepted = true;
    world_mark(w, "accepted");
}

static void on_answered(struct queue_client *a, uint32_t n, enum queue_outcome outcome,
                        const struct resp_reply *r)
{
    struct limits_clients *l = clients_of(a);
    struct world *w = l->scene->sim->world;
    struct request *q = &l->requests[n];
    if (outcome == QUEUE_UNCERTAIN) {
        l->uncertain_us = queue_now_us(l->scene);
        return;
    }
    q->outcome = r->type == RESP_REPLY_ERROR ? QUEUE_REFUSED : QUEUE_DONE;
    if (q->outcome == QUEUE_DONE) {
        check_accepted(l, n, r);
        return;
    }
    enum limit limit = limit_of(r);
    if (limit == LIMIT_NONE) {
        if (outcome != QUEUE_REFUSED)
            world_fail(w, "reply", "request %u got -%s", n, r->data);
        return;
    }
    bool risked = limit == q->risk || (limit == LIMIT_WRITES && q->wide);
    if (!risked && limit != LIMIT_TIME && limit != LIMIT_DISK)
        world_fail(w, "whole", "request %u is within that limit, but got -%s", n, r->data);
    l->reached[limit] = true;
    world_mark(w, limits[limit].name);
}

/* Returns an outcome that the run has not produced yet, or NULL. A standalone node has no
 * LIMIT_WRITES. */
static const char *unreached(const struct limits_clients *l)
{
    for (enum limit i = 0; i < LIMIT_NONE; i++)
        if (!l->reached[i] && !(i == LIMIT_WRITES && l->scene->standalone))
            return limits[i].name;
    return l->accepted ? NULL : "accepted";
}

/* --- requests: each command ends with " ; " --- */

static void write_mark(struct limits_clients *l, uint32_t number, struct buffer *out)
{
    struct mark *m = &l->marks[number];
    bool strings = l->requests[number / 2].shape == EXEC_OF_STRINGS;
    m->form = queue_draw(l->scene, strings ? MARK_MEMBER : MARK_FORMS);
    if (m->form == MARK_KEY)
        buffer_printf(out, "SET {%u}mark:%u 1 ; ", m->tag, number);
    else if (m->form == MARK_BIT)
        buffer_printf(out, "SETBIT {%u}bits %u 1 ; ", m->tag, number);
    else
        buffer_printf(out, "SADD {%u}members %u ; ", m->tag, number);
}

/* Adds a DEL of an earlier mark. A full disk allows the DEL, but refuses the commands after it. */
static void write_take(struct limits_clients *l, uint32_t n, unsigned tag, struct buffer *out)
{
    for (uint32_t number = 2 * n - 1; number >= 2; number--) {
        struct mark *m = &l->marks[number];
        if (m->form != MARK_KEY || m->tag != tag || m->taken ||
            l->requests[number / 2].outcome != QUEUE_DONE)
            continue;
        m->taken = true;
        l->requests[n].takes = number;
        buffer_printf(out, "DEL {%u}mark:%u ; ", tag, number);
        return;
    }
}

/* Whether APPEND is refused depends on what other requests have left. A wide EXEC of strings may be
 * too large for a lane's batch, and is then logged as its commands. */
static void write_long_value(struct queue_scene *scene, struct request *q, unsigned tag,
                             struct buffer *out)
{
    unsigned bytes = scene->sim->limits.value_bytes, kind = queue_draw(scene, 4);
    q->wide = kind == 2;
    for (unsigned i = 0; q->wide && i < 2; i++)
        buffer_printf(out, "SETRANGE {%u}wide%u %u x ; ", tag, i, bytes - 1);
    if (kind == 0)
        buffer_printf(out, "DEL {%u}long ; ", tag);
    if (kind == 1)
        buffer_printf(out, "SETRANGE {%u}long %u x ; ", tag, bytes - 1 + queue_draw(scene, 2));
    else
        buffer_printf(out, "APPEND {%u}long %0*u ; ", tag, (int)bytes / 3, 0u);
}

/* Adds writes that exceed the size limit singly, only together, or not at all. ZUNIONSTORE may also
 * take too long. */
static void write_bulk(struct queue_scene *scene, unsigned tag, struct buffer *out)
{
    unsigned sets = 1 + queue_draw(scene, UNION_SETS_MAX);
    buffer_printf(out, "DEL {%u}bulk ; SADD {%u}bulk", tag, tag);
    for (unsigned i = 1 + queue_draw(scene, BULK_MEMBERS_MAX); i > 0; i--)
        buffer_printf(out, " %0120u", i);
    buffer_printf(out, " ; ZUNIONSTORE {%u}union %u", tag, sets);
    for (unsigned i = 0; i < sets; i++)
        buffer_printf(out, " {%u}bulk", tag);
    buffer_printf(out, " ; ");
}

static void write_risk(struct queue_scene *scene, struct request *q, unsigned tag,
                       struct buffer *out)
{
    static const enum limit last[SHAPES] = {[EXEC_OF_STRINGS] = LIMIT_VALUE,
                                            [EXEC_OF_COLLECTIONS] = LIMIT_WRITES,
                                            [EXEC_WITH_SCRIPT] = LIMIT_MEMORY,
                                            [SCRIPT_ALONE] = LIMIT_MEMORY};
    q->risk = queue_draw(scene, 3) == 0 ? LIMIT_NONE : queue_draw(scene, last[q->shape] + 1);
    if (q->risk == LIMIT_VALUE)
        write_long_value(scene, q, tag, out);
    else if (q->risk == LIMIT_WRITES)
        write_bulk(scene, tag, out);
    else if (q->risk != LIMIT_NONE)
        buffer_printf(out, "%s ; ", q->risk == LIMIT_TIME ? "SPIN" : "GROW");
}

static void send_each(struct queue_client *a, const char *from, const char *to)
{
    for (const char *end; from < to; from = end + strlen(" ; ")) {
        end = strstr(from, " ; ");
        queue_send(a, NULL, 0, "%.*s", (int)(end - from), from);
    }
}

/* Whether the script declares a key of its second partition is random. */
static void send_script(struct queue_client *a, queue_hear *hear, uint32_t n, const char *from,
                        const char *to)
{
    const struct mark *marks = &clients_of(a)->marks[(size_t)2 * n];
    const char *call = calls[queue_draw(a->scene, ARRAY_SIZE(calls))];
    queue_send(a, hear, n, "EVAL " SCRIPT " 2 {%u}bits {%u}bits %.*s", call, marks[0].tag,
               marks[queue_draw(a->scene, 2)].tag, (int)(to - from), from);
}

static void rival_ask(struct queue_client *a)
{
    struct limits_clients *l = clients_of(a);
    if (l->rival_tag < TAGS)
        queue_send(a, NULL, 0, "SETRANGE {%u}long %u x", l->rival_tag,
                   l->scene->sim->limits.value_bytes - 1);
    l->rival_tag = TAGS;
}

/* Deletes the long value, so that the writer's next APPEND fits. The rival client fills it again,
 * perhaps after the request runs in the lane and before its log entry applies. */
static void race_rival(struct queue_client *a, unsigned tag)
{
    struct limits_clients *l = clients_of(a);
    queue_send(a, NULL, 0, "DEL {%u}long", tag);
    l->rival_tag = tag;
    if (l->rival.client.sent == 0)
        world_after(l->scene->sim->world, &l->rival.client.event, queue_draw(l->scene, RIVAL_US));
}

static void send_request(struct queue_client *a, unsigned tag)
{
    struct limits_clients *l = clients_of(a);
    struct queue_scene *scene = l->scene;
    BUFFER_AUTO struct buffer commands = {0};
    uint32_t n = ++l->count, first = 2 * n;
    struct request *q = &l->requests[n];
    *q = (struct request){.outcome = QUEUE_UNCERTAIN, .shape = queue_draw(scene, SHAPES)};
    l->marks[first].tag = tag;
    l->marks[first + 1].tag = queue_draw(scene, 2) == 0 ? tag : queue_draw(scene, TAGS);
    if (queue_draw(scene, 4) == 0)
        write_take(l, n, tag, &commands);
    write_mark(l, first, &commands);
    size_t risk_begin = commands.len;
    if (queue_draw(scene, 3) == 0)
        buffer_printf(&commands, "PUBLISH requests %u ; ", n);
    write_risk(scene, q, l->marks[first + queue_draw(scene, 2)].tag, &commands);
    size_t risk_end = commands.len;
    write_mark(l, first + 1, &commands);
    buffer_append_u8(&commands, 0);

    const char *text = (const char *)commands.data, *end = text + commands.len - 1;
    world_note(scene->sim->world, 0, "client %u: request %u: %s", a->id, n, text);
    if (q->wide)
        race_rival(a, tag);
    if (q->shape == SCRIPT_ALONE) {
        send_script(a, on_answered, n, text, end);
        return;
    }
    queue_send(a, NULL, 0, "MULTI");
    unsigned sent = a->sent;
    send_each(a, text, text + risk_begin);
    q->script_at = a->sent - sent;
    if (q->shape == EXEC_WITH_SCRIPT)
        send_script(a, NULL, n, text + risk_begin, text + risk_end);
    else
        send_each(a, text + risk_begin, text + risk_end);
    send_each(a, text + risk_end, end);
    queue_send(a, on_answered, n, "EXEC");
}

/* The requests of a pipeline begin in one partition, so they can meet in a lane's batch. */
static void writer_ask(struct queue_client *a)
{
    struct limits_clients *l = clients_of(a);
    bool busy = l->scene->phase == QUEUE_BUSY;
    if ((l->history && l->cursor.len == 0) ||
        (busy ? l->count > REQUESTS_MAX / 2 : unreached(l) == NULL))
        return;
    if (l->count + QUEUE_PIPELINE_MAX >= REQUESTS_MAX) {
        world_fail(l->scene->sim->world, "unreached", "no request was %s", unreached(l));
        return;
    }
    unsigned tag = queue_draw(l->scene, TAGS);
    do
        send_request(a, tag);
    while (a->sent + LINES_MAX <= QUEUE_PIPELINE_MAX && queue_draw(l->scene, 3) > 0);
}

/* Toggles a shortage of disk space on most nodes, by the fields that run/server_room.c sets. The
 * fault `disk_full` rarely refuses a request, because the log has spare segments. */
static void on_disks(struct world_event *event)
{
    struct limits_clients *l = container_of(event, struct limits_clients, disks_event);
    bool over = l->scene->phase != QUEUE_BUSY && l->reached[LIMIT_DISK];
    l->disks_short = !l->disks_short && !over;
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        struct cluster_host *h = cluster_sim_life(l->scene->sim, i);
        bool is_short = l->disks_short && queue_draw(l->scene, 8) > 0;
        if (h == NULL)
            continue;
        h->node->grow_bytes = h->node->grow_lsn = is_short ? 0 : UINT64_MAX;
        h->node->reserve_bytes = queue_draw(l->scene, 2) == 0 ? 0 : RESERVE_BYTES;
    }
    if (!over)
        world_after(l->scene->sim->world, event,
                    queue_draw(l->scene, l->disks_short ? SHORT_US : 7 * SHORT_US));
}

/* --- the checker --- */

struct effects { /* one present and one absent effect of a request; NULL: none */
    const char *present, *absent;
};

static void effects_add(struct effects *e, bool present, const char *what)
{
    *(present ? &e->present : &e->absent) = what;
}

static void judge(const struct limits_clients *l, uint32_t n)
{
    struct world *w = l->scene->sim->world;
    const struct request *q = &l->requests[n];
    struct effects e = {0};
    /* A message may be lost, and a power cut may undo an uncertain request that has sent one. */
    if (q->heard && q->outcome == QUEUE_REFUSED)
        e.present = "its message";
    for (unsigned i = 0; i < 2; i++) {
        const struct mark *m = &l->marks[2 * n + i];
        if (l->history && m->form == MARK_KEY)
            effects_add(&e, m->set_event, "the event of a mark");
        if (!m->taken)
            effects_add(&e, m->stored, i == 0 ? "its first mark" : "its second mark");
    }
    if (q->takes != 0 && l->history)
        effects_add(&e, l->marks[q->takes].del_event, "the event of its DEL");
    if (q->takes != 0)
        effects_add(&e, !l->marks[q->takes].stored, "its DEL");

    if (q->outcome == QUEUE_REFUSED && e.present != NULL)
        world_fail(w, "whole", "request %u was refused, but has left %s", n, e.present);
    else if (q->outcome == QUEUE_DONE && e.absent != NULL)
        world_fail(w, "whole", "request %u was accepted, but lacks %s", n, e.absent);
    else if (e.present != NULL && e.absent != NULL)
        world_fail(w, "whole", "request %u has left %s, but not %s", n, e.present, e.absent);
}

/* --- the auditor --- */

/* The mark of a key or a member. Other keys get mark 0, which belongs to no request. */
static struct mark *mark_named(struct limits_clients *l, const struct resp_reply *name)
{
    const char *colon = strchr((const char *)name->data, ':');
    unsigned long number = colon != NULL ? strtoul(colon + 1, NULL, 10) : queue_number(name);
    CHECK(number / 2 <= l->count);
    return &l->marks[number];
}

static bool is_value(const struct resp_reply *r)
{
    return r != NULL && r->type != RESP_REPLY_ERROR;
}

static void on_marks(struct queue_client *a, uint32_t form, enum queue_outcome outcome,
                     const struct resp_reply *r)
{
    struct limits_clients *l = clients_of(a);
    if (!is_value(r))
        return;
    for (size_t i = 0; i < r->count; i++)
        mark_named(l, &r->items[i])->stored = true;
    for (size_t i = 0; form == MARK_BIT && i < ARRAY_SIZE(l->marks) && i / 8 < r->len; i++)
        l->marks[i].stored |= r->data[i / 8] >> (7 - i % 8) & 1;
    l->judged = --l->unread == 0;
    for (uint32_t n = 1; l->judged && n <= l->count; n++)
        judge(l, n);
}

static void on_cursor(struct queue_client *a, uint32_t arg, enum queue_outcome outcome,
                      const struct resp_reply *r)
{
    if (!is_value(r))
        return;
    buffer_clear(&clients_of(a)->cursor);
    buffer_append(&clients_of(a)->cursor, r->data, r->len + 1);
}

/* The reply: cursor, events, partitions that did not answer, whether there are more events. */
static void on_events(struct queue_client *a, uint32_t arg, enum queue_outcome outcome,
                      const struct resp_reply *r)
{
    struct limits_clients *l = clients_of(a);
    if (!is_value(r))
        return;
    on_cursor(a, arg, outcome, &r->items[0]);
    for (size_t i = 0; i < r->items[1].count; i++) {
        const struct resp_reply *event = r->items[1].items[i].items;
        struct mark *m = mark_named(l, &event[1]);
        *(strcmp((const char *)event[0].data, "del") == 0 ? &m->del_event : &m->set_event) = true;
    }
    l->unread -= r->items[2].count == 0 && r->items[3].integer == 0;
}

static void on_message(void *ctx, const struct resp_reply *r)
{
    struct limits_clients *l = ctx;
    uint32_t n = r->count == 3 ? queue_number(&r->items[2]) : 0;
    CHECK(n <= l->count);
    l->requests[n].heard = true;
    if (n > 0)
        world_mark(l->scene->sim->world, "message_heard");
}

static void on_subscriber_lost(void *ctx)
{
    /* auditor_ask() connects again. */
}

static void auditor_ask(struct queue_client *a)
{
    struct limits_clients *l = clients_of(a);
    if (l->subscriber.host == NULL) {
        cluster_conn_open(&l->subscriber, a->conn.host, 0);
        cluster_conn_send(&l->subscriber, slice_str("SUBSCRIBE requests\r\n"));
    }
    if (l->history && l->cursor.len == 0) {
        queue_send(a, NULL, 0, "KEYSPACE ALTER %s HISTORY 2592000", l->scene->homed ? "q" : "0");
        queue_send(a, on_cursor, 0, "CHANGES BEGIN");
    }
    if (l->scene->phase != QUEUE_AUDIT || l->judged)
        return;
    if (l->history)
        queue_send(a, on_events, 0, "CHANGES READ %s COUNT 100000", l->cursor.data);
    queue_send(a, on_marks, MARK_KEY, "KEYS *mark:*");
    for (unsigned tag = 0; tag < TAGS; tag++) {
        queue_send(a, on_marks, MARK_BIT, "GET {%u}bits", tag);
        queue_send(a, on_marks, MARK_MEMBER, "SMEMBERS {%u}members", tag);
    }
    l->unread = a->sent;
}

/* --- public functions --- */

static void client_begin(struct limits_clients *l, struct client *c,
                         void (*ask)(struct queue_client *a))
{
    c->of = l;
    queue_client_begin(&c->client, l->scene, ask, THINK_US);
    c->client.hears_errors = c->client.hears_all = true;
}

struct limits_clients *limits_clients_new(struct queue_scene *scene)
{
    static const struct cluster_conn_ops ops = {.reply = on_message, .lost = on_subscriber_lost};
    struct limits_clients *l = mem_zalloc(sizeof(*l));
    struct cluster_sim_limits *tiny = &scene->sim->limits;
    l->scene = scene;
    l->subscriber = (struct cluster_conn){.ops = &ops, .ctx = l};
    l->history = queue_draw(scene, 2) == 0;
    tiny->value_bytes = MARKS_MAX / 8 + queue_draw(scene, 8000);
    tiny->command_bytes = 10000 + queue_draw(scene, 4000);
    tiny->script_ms = 2 + queue_draw(scene, 6);
    tiny->script_bytes = 4 << 20;
    world_trace(scene->sim->world, 0, "limits", {"history", l->history},
                {"value_bytes", tiny->value_bytes}, {"command_bytes", tiny->command_bytes},
                {"script_ms", tiny->script_ms});
    for (unsigned i = 0; i < WRITERS; i++)
        client_begin(l, &l->writers[i], writer_ask);
    l->rival_tag = TAGS;
    client_begin(l, &l->rival, rival_ask);
    client_begin(l, &l->auditor, auditor_ask);
    l->disks_event.fire = on_disks;
    world_after(scene->sim->world, &l->disks_event, WORKLOAD_QUIET_US);
    return l;
}

void limits_clients_free(struct limits_clients *l)
{
    for (unsigned i = 0; i < WRITERS; i++)
        queue_client_end(&l->writers[i].client);
    queue_client_end(&l->rival.client);
    queue_client_end(&l->auditor.client);
    world_cancel(l->scene->sim->world, &l->disks_event);
    buffer_free(&l->cursor);
    free(l);
}

bool limits_clients_ready(const struct limits_clients *l)
{
    if (l->scene->phase == QUEUE_AUDIT)
        return l->judged;
    return unreached(l) == NULL && l->scene->waiting == 0 &&
           queue_now_us(l->scene) > l->uncertain_us + SETTLE_US;
}
