#include "sim/cluster/queue/feed_clients.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

#define WRITERS     3
#define READERS     2
#define VALUES      10 /* keys k0 to k9; one counter key per writer follows */
#define KEYS        (VALUES + WRITERS)
#define ALL_KEYS    "k0 k1 k2 k3 k4 k5 k6 k7 k8 k9 k10 k11 k12"
#define WRITES_MAX  20000
#define INCR_SCRIPT "\"return redis.call('INCR', KEYS[1])\""

struct write {     /* a write stores its own index as the value */
    uint16_t keys; /* a bit for each key written */
    enum queue_outcome outcome;
    uint16_t seen[READERS];
    unsigned life; /* of the first node, when the write was sent */
    bool expired;  /* a reader has had that event */
};

struct writer {
    struct queue_client client;
    struct feed_clients *of;
};

struct mirrored {
    uint32_t value;  /* 0: the key is absent */
    bool from_event; /* set by an event, not by the snapshot */
    int64_t expire_ms, cancelled_ms;
};

struct reader {
    struct queue_client client;
    struct feed_clients *of;
    unsigned index;
    enum { STARTS, BEGINS, SCANS, FOLLOWS } state;
    struct buffer cursor;
    uint32_t first_write;                 /* the first write sent after the cursor was created */
    int64_t next[CLUSTER_SIM_PARTITIONS]; /* number of the next event; -1: not known */
    struct mirrored keys[KEYS];
    bool at_head, equal;
};

struct feed_clients {
    struct queue_scene *scene;
    struct feed_terms terms;
    struct writer writers[WRITERS];
    struct reader readers[READERS];
    uint32_t write_count;
    struct write writes[WRITES_MAX];
};

/* --- writers --- */

static void on_written(struct queue_client *a, uint32_t number, enum queue_outcome outcome,
                       const struct resp_reply *r)
{
    container_of(a, struct writer, client)->of->writes[number].outcome = outcome;
}

static uint32_t write_add(struct feed_clients *f, unsigned key, unsigned other)
{
    f->writes[++f->write_count] = (struct write){.keys = (uint16_t)(1u << key | 1u << other),
                                                 .outcome = QUEUE_UNCERTAIN,
                                                 .life = process_life(f->scene->sim->p[1])};
    return f->write_count;
}

static void writer_ask(struct queue_client *a)
{
    struct writer *w = container_of(a, struct writer, client);
    struct feed_clients *f = w->of;
    unsigned key = queue_draw(f->scene, VALUES), other = queue_draw(f->scene, VALUES);
    unsigned counter = VALUES + (unsigned)(w - f->writers), kind = queue_draw(f->scene, 100);
    if (f->scene->phase != QUEUE_BUSY || f->write_count + 2 >= WRITES_MAX)
        return;
    if (kind < 15) {
        uint32_t n = write_add(f, key, key);
        queue_send(a, on_written, n, "SET k%u %u", key, n);
    } else if (kind < 30) {
        uint32_t n = write_add(f, key, key);
        queue_send(a, on_written, n, "SET k%u %u PX %u", key, n, 100 + queue_draw(f->scene, 1500));
    } else if (kind < 45) {
        uint32_t n = write_add(f, key, other);
        queue_send(a, on_written, n, "MSET k%u %u k%u %u", key, n, other, n);
    } else if (kind < 55) {
        queue_send(a, NULL, 0, "DEL k%u", key);
    } else if (kind < 65) { /* a lock that times out, is taken again and is released */
        uint32_t n = write_add(f, key, key), brief = write_add(f, other, other);
        queue_send(a, on_written, n, "SET k%u %u", key, n);
        queue_send(a, NULL, 0, "DEL k%u", key);
        queue_send(a, on_written, brief, "SET k%u %u PX 5", other, brief);
    } else if (kind < 85) {
        queue_send(a, NULL, 0, "INCR k%u", counter);
    } else if (kind < 93 || !f->terms.flushes) {
        for (unsigned i = 0; i < 3; i++)
            queue_send(a, NULL, 0, "EVAL " INCR_SCRIPT " 1 k%u", counter);
    } else {
        queue_send(a, NULL, 0, "FLUSHDB");
    }
}

/* --- readers --- */

static struct reader *reader_of(struct queue_client *a)
{
    return container_of(a, struct reader, client);
}

static bool is_word(const struct resp_reply *r, const char *word)
{
    return r->data != NULL && strncmp((const char *)r->data, word, strlen(word)) == 0;
}

static void cursor_keep(struct reader *x, const struct resp_reply *cursor)
{
    buffer_clear(&x->cursor);
    buffer_append(&x->cursor, cursor->data, cursor->len + 1);
}

static void on_started(struct queue_client *a, uint32_t arg, enum queue_outcome outcome,
                       const struct resp_reply *r)
{
    reader_of(a)->state = BEGINS;
}

static void on_begun(struct queue_client *a, uint32_t arg, enum queue_outcome outcome,
                     const struct resp_reply *r)
{
    struct reader *x = reader_of(a);
    if (r != NULL && r->type == RESP_REPLY_ERROR && !is_word(r, "NOHISTORY"))
        world_fail(a->scene->sim->world, "reply", "CHANGES BEGIN got -%s", r->data);
    if (r == NULL || r->type == RESP_REPLY_ERROR) {
        x->state = r != NULL ? STARTS : BEGINS;
        return;
    }
    cursor_keep(x, r);
    x->state = SCANS;
    x->first_write = x->of->write_count + 1;
    for (size_t p = 0; p < ARRAY_SIZE(x->next); p++)
        x->next[p] = -1;
    for (uint32_t n = 1; n <= x->of->write_count; n++)
        x->of->writes[n].seen[x->index] = 0;
}

/* A single node that restarts while its clock is behind may serve an expired key again for some
 * seconds, and reports no second expiry. A mirror drops such a key by its TTL. */
static bool is_revived(const struct feed_clients *f, unsigned key, uint32_t value)
{
    return f->scene->standalone && key < VALUES && value <= f->write_count &&
           f->writes[value].expired && f->writes[value].life < process_life(f->scene->sim->p[1]);
}

static void on_scanned(struct queue_client *a, uint32_t arg, enum queue_outcome outcome,
                       const struct resp_reply *r)
{
    struct reader *x = reader_of(a);
    if (r == NULL || r->count != KEYS)
        return;
    for (unsigned k = 0; k < KEYS; k++) {
        uint32_t value = queue_number(&r->items[k]);
        x->keys[k] = (struct mirrored){.value = is_revived(x->of, k, value) ? 0 : value};
    }
    x->state = FOLLOWS;
}

static void take_value(struct reader *x, unsigned key, uint32_t value)
{
    struct world *w = x->of->scene->sim->world;
    const struct mirrored *m = &x->keys[key];
    struct write *write = &x->of->writes[value <= x->of->write_count ? value : 0];
    if (key >= VALUES && m->from_event && value != m->value + 1)
        world_fail(w, "missed", "the counter k%u goes from %u to %u", key, m->value, value);
    if (key >= VALUES)
        return;
    if (!(write->keys >> key & 1) || write->outcome == QUEUE_REFUSED ||
        (write->seen[x->index] >> key & 1))
        world_fail(w, "event", "k%u = %u was not written, or comes twice", key, value);
    write->seen[x->index] |= (uint16_t)(1u << key);
}

/* The fields of `e`: kind, key, value, expiry, time, partition, number. */
static void take_event(struct reader *x, const struct resp_reply *e)
{
    struct world *w = x->of->scene->sim->world;
    const uint8_t *kind = e[0].data;
    CHECK(kind != NULL);
    if (is_word(&e[0], "flush")) {
        for (unsigned k = 0; k < KEYS; k++)
            x->keys[k] = (struct mirrored){.from_event = true};
        return;
    }
    unsigned key = (unsigned)strtoul((const char *)e[1].data + 1, NULL, 10);
    int64_t *next = &x->next[e[5].integer];
    struct mirrored *m = &x->keys[key];
    bool set = is_word(&e[0], "set"), expired = is_word(&e[0], "expired");
    world_note(w, 0, "reader %u: %s k%u %u, number %" PRId64, x->index, kind, key,
               queue_number(&e[2]), e[6].integer);
    if (*next >= 0 && e[6].integer != *next)
        world_fail(w, "event",
                   "partition %" PRId64 " has event %" PRId64 " where %" PRId64 " is due",
                   e[5].integer, e[6].integer, *next);
    /* With a short retention, the events that mark a scheduled expiry as outdated may be gone. */
    if (expired && m->from_event && e[3].integer != m->expire_ms && !x->of->terms.brief)
        world_fail(w, "event", "k%u expires by a time that its last event does not have", key);
    if (expired && e[3].integer == m->cancelled_ms)
        world_fail(w, "event", "k%u expires by a time that was replaced before it came", key);
    *next = e[6].integer + 1;
    if (expired && m->from_event && key < VALUES && m->value <= x->of->write_count)
        x->of->writes[m->value].expired = true;
    if (set)
        take_value(x, key, queue_number(&e[2]));
    if (!expired && m->expire_ms > e[4].integer)
        m->cancelled_ms = m->expire_ms;
    m->expire_ms = set ? e[3].integer : 0;
    m->cancelled_ms = m->cancelled_ms == m->expire_ms ? 0 : m->cancelled_ms;
    m->value = queue_number(&e[2]);
    m->from_event = true;
}

/* `first` marks the read that directly follows the snapshot. A power cut between the two could
 * silently roll back the snapshot's data. So where that is possible, the reader starts over if this
 * read fails. */
static void on_read(struct queue_client *a, uint32_t first, enum queue_outcome outcome,
                    const struct resp_reply *r)
{
    struct reader *x = reader_of(a);
    const struct feed_terms *terms = &x->of->terms;
    bool error = r != NULL && r->type == RESP_REPLY_ERROR;
    x->at_head = false;
    if (error && !(is_word(r, "HISTORYGONE") && (terms->brief || terms->rolls_back)))
        world_fail(a->scene->sim->world, "gap", "CHANGES READ got -%s", r->data);
    if (error || (r == NULL && first && terms->rolls_back))
        x->state = BEGINS;
    if (r == NULL || x->state != FOLLOWS)
        return;
    cursor_keep(x, &r->items[0]);
    for (size_t i = 0; i < r->items[1].count; i++)
        take_event(x, r->items[1].items[i].items);
    x->at_head = r->items[2].count == 0 && r->items[3].integer == 0;
}

static void on_compared(struct queue_client *a, uint32_t arg, enum queue_outcome outcome,
                        const struct resp_reply *r)
{
    struct reader *x = reader_of(a);
    x->equal = x->at_head && r != NULL && r->count == KEYS;
    for (unsigned k = 0; x->equal && k < KEYS; k++) {
        uint32_t value = queue_number(&r->items[k]);
        x->equal = x->keys[k].value == value;
        if (!x->equal)
            world_note(a->scene->sim->world, 0, "reader %u: k%u is %u, but %u in the mirror",
                       x->index, k, value, x->keys[k].value);
    }
}

static void reader_ask(struct queue_client *a)
{
    struct reader *x = reader_of(a);
    struct queue_scene *scene = a->scene;
    const char *cursor = (const char *)x->cursor.data;
    if (x->state == STARTS) {
        queue_send(a, on_started, 0, "KEYSPACE ALTER %s HISTORY %u", scene->homed ? "q" : "0",
                   x->of->terms.brief ? 1 : 30 * 86400);
    } else if (x->state == BEGINS) {
        queue_send(a, on_begun, 0, "CHANGES BEGIN");
    } else if (x->state == SCANS) {
        queue_send(a, on_scanned, 0, "MGET " ALL_KEYS);
        queue_send(a, on_read, 1, "CHANGES READ %s COUNT 100000", cursor);
    } else if (scene->phase == QUEUE_AUDIT) {
        a->think_us = 20000; /* each flush takes a call, so the slow reader may be far behind */
        queue_send(a, on_read, 0, "CHANGES READ %s", cursor);
        queue_send(a, on_compared, 0, "MGET " ALL_KEYS);
    } else {
        queue_send(a, on_read, 0, "CHANGES READ %s COUNT %u BLOCK 500", cursor,
                   1 + queue_draw(scene, x->index == 0 ? 8 : 200));
    }
}

/* --- public functions --- */

struct feed_clients *feed_clients_new(struct queue_scene *scene, struct feed_terms terms)
{
    struct feed_clients *f = mem_zalloc(sizeof(*f));
    f->scene = scene;
    f->terms = terms;
    for (unsigned i = 0; i < WRITERS; i++) {
        f->writers[i].of = f;
        queue_client_begin(&f->writers[i].client, scene, writer_ask, 40000);
    }
    for (unsigned i = 0; i < READERS; i++) {
        struct reader *x = &f->readers[i];
        *x = (struct reader){.of = f, .index = i};
        queue_client_begin(&x->client, scene, reader_ask, i == 0 ? 20000 : 1500000);
        x->client.hears_errors = true;
    }
    return f;
}

void feed_clients_free(struct feed_clients *f)
{
    for (unsigned i = 0; i < WRITERS; i++)
        queue_client_end(&f->writers[i].client);
    for (unsigned i = 0; i < READERS; i++) {
        queue_client_end(&f->readers[i].client);
        buffer_free(&f->readers[i].cursor);
    }
    free(f);
}

static void check_complete(const struct feed_clients *f, const struct reader *x)
{
    for (uint32_t n = x->first_write; n <= f->write_count && !f->terms.rolls_back; n++) {
        const struct write *w = &f->writes[n];
        if (w->outcome == QUEUE_DONE && w->seen[x->index] != w->keys)
            world_fail(f->scene->sim->world, "missed", "reader %u has no event of write %u",
                       x->index, n);
    }
}

bool feed_clients_agree(struct feed_clients *f)
{
    for (unsigned i = 0; i < READERS; i++)
        if (!f->readers[i].equal)
            return false;
    for (unsigned i = 0; i < READERS; i++)
        check_complete(f, &f->readers[i]);
    return true;
}
