#include "sim/cluster/atomic_clients.h"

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
