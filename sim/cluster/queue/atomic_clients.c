#include "sim/cluster/queue/atomic_clients.h"

#include <stdlib.h>

#include "base/mem.h"

#define CLIENTS    6
#define TRIPLES    2
#define THINK_US   60000
#define TTL_MS_MAX 200
#define HEALED_MIN 20 /* replies that are checked after the faults */
#define TRIPLE     "a%u b%u c%u"
#define TOKENS     "t0 t1 t2"

struct client {
    struct queue_client client;
    struct atomic_clients *of;
    uint32_t pair;  /* names its own keys; 0: it needs new ones, as a write was uncertain */
    uint32_t value; /* that they have; 0: none */
};

struct atomic_clients {
    struct queue_scene *scene;
    struct client clients[CLIENTS];
    uint32_t last; /* value that was written */
    unsigned healed;
    bool has_token;
};

static struct atomic_clients *clients_of(struct queue_client *a)
{
    return container_of(a, struct client, client)->of;
}

/* --- replies --- */

/* `later`: a value that the pipeline writes after this read. */
static void on_values(struct queue_client *a, uint32_t later, enum queue_outcome outcome,
                      const struct resp_reply *r)
{
    if (outcome != QUEUE_DONE)
        return;
    CHECK(r->count == 3);
    uint32_t x = queue_number(&r->items[0]), y = queue_number(&r->items[1]),
             z = queue_number(&r->items[2]);
    if (x != y || x != z)
        world_fail(a->scene->sim->world, "torn", "client %u read %u, %u and %u", a->id, x, y, z);
    else if (x == later)
        world_fail(a->scene->sim->world, "order", "client %u read its later write %u", a->id, x);
    clients_of(a)->healed += a->scene->phase == QUEUE_DRAIN;
}

/* `allowed` has a bit for each count. */
static void on_count(struct queue_client *a, uint32_t allowed, enum queue_outcome outcome,
                     const struct resp_reply *r)
{
    if (outcome == QUEUE_DONE && (r->integer > 3 || !(allowed >> r->integer & 1)))
        world_fail(a->scene->sim->world, "torn", "client %u counted %" PRId64 " of three keys",
                   a->id, r->integer);
}

static void on_token(struct queue_client *a, uint32_t arg, enum queue_outcome outcome,
                     const struct resp_reply *r)
{
    clients_of(a)->has_token |= outcome == QUEUE_DONE;
}

static void on_own_write(struct queue_client *a, uint32_t value, enum queue_outcome outcome,
                         const struct resp_reply *r)
{
    struct client *c = container_of(a, struct client, client);
    if (outcome == QUEUE_DONE)
        c->value = value;
    else if (outcome == QUEUE_UNCERTAIN)
        c->pair = 0;
}

static void on_own_read(struct queue_client *a, uint32_t arg, enum queue_outcome outcome,
                        const struct resp_reply *r)
{
    const struct client *c = container_of(a, struct client, client);
    if (outcome != QUEUE_DONE || c->pair == 0)
        return;
    uint32_t value = queue_number(r->count > 0 ? &r->items[1] : r);
    if (value != c->value)
        world_fail(a->scene->sim->world, "order", "client %u read %u after its write of %u", a->id,
                   value, c->value);
}

static void on_created(struct queue_client *a, uint32_t name, enum queue_outcome outcome,
                       const struct resp_reply *r)
{
    if (outcome == QUEUE_DONE && r->integer != 1)
        world_fail(a->scene->sim->world, "order", "client %u: MSETNX of n%u ran twice", a->id,
                   name);
}

/* --- requests --- */

static void ask_token(struct queue_client *a)
{
    unsigned from = queue_draw(a->scene, 3);
    if (!clients_of(a)->has_token) {
        queue_send(a, on_token, 0, "MSETNX t0 1 created 1");
    } else if (queue_draw(a->scene, 2) == 0) {
        queue_send(a, on_count, 1u << 1, "EXISTS " TOKENS);
    } else {
        a->hears_errors = true; /* the token may be elsewhere */
        queue_send(a, NULL, 0, "RENAME t%u t%u", from, (from + 1) % 3);
    }
}

static void ask_triple(struct queue_client *a)
{
    static const char *const counts[] = {"EXISTS", "TOUCH", "DEL", "UNLINK"};
    unsigned t = queue_draw(a->scene, TRIPLES), kind = queue_draw(a->scene, 10);
    uint32_t value = ++clients_of(a)->last;
    if (kind < ARRAY_SIZE(counts)) {
        queue_send(a, on_count, 1u << 0 | 1u << 3, "%s " TRIPLE, counts[kind], t, t, t);
        return;
    }
    queue_send(a, on_values, value, "MGET " TRIPLE, t, t, t);
    if (kind % 3 == 0) {
        queue_send(a, NULL, 0, "MSET a%u %u b%u %u c%u %u", t, value, t, value, t, value);
    } else if (kind % 3 == 1) {
        unsigned ttl_ms = 1 + queue_draw(a->scene, TTL_MS_MAX);
        queue_send(a, NULL, 0, "MULTI");
        for (const char *key = "abc"; *key != '\0'; key++)
            queue_send(a, NULL, 0, "SET %c%u %u PX %u", *key, t, value, ttl_ms);
        queue_send(a, NULL, 0, "EXEC");
    }
}

static void ask_pipeline(struct queue_client *a)
{
    struct client *c = container_of(a, struct client, client);
    if (c->pair == 0) {
        c->pair = ++c->of->last;
        c->value = 0;
    }
    for (unsigned left = 2 + queue_draw(a->scene, QUEUE_PIPELINE_MAX - 4); a->sent < left;) {
        unsigned kind = queue_draw(a->scene, 10), t = queue_draw(a->scene, TRIPLES);
        uint32_t value = ++c->of->last, p = c->pair;
        if (kind == 0) {
            queue_send(a, on_own_read, 0, "GET x%u", p);
        } else if (kind == 1) {
            queue_send(a, on_own_read, 0, "MGET x%u y%u", p, p);
            queue_send(a, on_values, value, "MGET " TRIPLE, t, t, t);
        } else if (kind == 2) {
            queue_send(a, on_own_write, 0, "DEL x%u y%u", p, p);
        } else if (kind <= 4) {
            queue_send(a, on_created, value, "MSETNX n%u 1 m%u 1", value, value);
        } else {
            queue_send(a, on_own_write, value, "MSET x%u %u y%u %u%s", p, value, p, value,
                       kind == 5 ? " common 1" : "");
        }
    }
}

static bool is_atomic_at(const struct cluster_host *h)
{
    for (unsigned i = 0; i < h->shards; i++) {
        const struct cluster_view *view = h->parts[i].shard->view;
        const struct cluster_keyspace *k =
            cluster_view_clustered(view) ? cluster_view_db(view, 0) : NULL;
        if (k == NULL || (!k->atomic && k->home == SLOT_NO_HOME))
            return false;
    }
    return true;
}

static void ask(struct queue_client *a)
{
    if (a->scene->phase >= QUEUE_CALM)
        return;
    a->hears_errors = !is_atomic_at(a->conn.host);
    if (a->hears_errors)
        queue_send(a, NULL, 0, "KEYSPACE ALTER 0 ATOMIC yes");
    else if (queue_draw(a->scene, 4) == 0)
        ask_token(a);
    else if (queue_draw(a->scene, 4) == 0)
        ask_pipeline(a);
    else
        ask_triple(a);
}

/* --- the run --- */

struct atomic_clients *atomic_clients_new(struct queue_scene *scene)
{
    struct atomic_clients *c = mem_zalloc(sizeof(*c));
    c->scene = scene;
    for (unsigned i = 0; i < CLIENTS; i++) {
        c->clients[i].of = c;
        queue_client_begin(&c->clients[i].client, scene, ask, THINK_US);
    }
    return c;
}

void atomic_clients_free(struct atomic_clients *c)
{
    for (unsigned i = 0; i < CLIENTS; i++)
        queue_client_end(&c->clients[i].client);
    free(c);
}

bool atomic_clients_ready(const struct atomic_clients *c)
{
    return c->scene->phase == QUEUE_DRAIN ? c->healed >= HEALED_MIN : c->scene->waiting == 0;
}
