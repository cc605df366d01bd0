#include "sim/cluster/slow/twins.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "ring/slot.h"
#include "wire/version.h"

#define PARTITIONS  4
#define SETTLE_MS   60000
#define COUNT_MS    10000
#define PATIENCE_MS 90000
#define RETRY_US    100000
#define PERCENT_MIN 80

static const struct shape {
    unsigned nodes, replicas;
    bool mixed;
} SHAPES[] = {{3, 3, false}, {5, 5, false}, {3, 2, false}, {3, 3, true}};

struct client {
    struct run *run;
    struct cluster_conn conn;
    struct world_event event;
    unsigned id, completed;
    bool selected; /* the connection is in the keyspace */
};

struct run {
    struct twin twin;
    const struct twins_case *of;
    struct client clients[TWINS_CLIENTS];
    struct cluster_talk talk;
    const char *lines; /* that `talk` sends */
    bool begun;
};

static struct run *run_of(struct twin *t)
{
    return container_of(t, struct run, twin);
}

/* Returns the n-th node that clients may use, counting in a circle. */
static unsigned usable_node(const struct twin *t, unsigned n)
{
    unsigned node = 1 + n % (t->nodes - (t->avoided != 0));
    return node + (t->avoided != 0 && node >= t->avoided);
}

/* --- the other clients --- */

static bool client_filled(const struct client *c)
{
    return c->completed >= 2 * c->run->of->keys;
}

static void client_reconnect(void *ctx)
{
    struct client *c = ctx;
    cluster_conn_close(&c->conn);
    c->selected = false;
    world_after(c->run->twin.sim.world, &c->event, RETRY_US);
}

static void client_reply(void *ctx, const struct resp_reply *reply)
{
    struct client *c = ctx;
    struct twin *t = &c->run->twin;
    if (reply->type == RESP_REPLY_ERROR) {
        world_note(t->sim.world, 0, "client %u: %s", c->id, (const char *)reply->data);
        client_reconnect(c);
        return;
    }
    c->completed += c->selected;
    t->completed += c->selected;
    c->selected = true;
    world_after(t->sim.world, &c->event,
                client_filled(c) ? c->run->of->think_ms * UINT64_C(1000) : 0);
}

static void client_request(struct client *c)
{
    BUFFER_AUTO struct buffer line = {0};
    const struct twins_case *of = c->run->of;
    unsigned key = c->completed / 2 % of->keys;
    if (c->completed % 2 == 0)
        buffer_printf(&line, "SET {%u}%u %0*u\r\n", c->id, key, (int)of->value_bytes, c->completed);
    else
        buffer_printf(&line, "GET {%u}%u\r\n", c->id, key);
    cluster_conn_send(&c->conn, buffer_slice(&line));
}

static void client_act(struct world_event *event)
{
    struct client *c = container_of(event, struct client, event);
    struct twin *t = &c->run->twin;
    struct cluster_host *h = cluster_sim_life(&t->sim, usable_node(t, c->id));
    if (c->selected) {
        client_request(c);
    } else if (h != NULL) {
        cluster_conn_open(&c->conn, h, c->id % h->shards);
        cluster_conn_say(&c->conn, c->id, "KEYSPACE USE t\r\n");
    } else {
        client_reconnect(c);
    }
}

static void clients_connect(struct run *r)
{
    static const struct cluster_conn_ops ops = {.reply = client_reply, .lost = client_reconnect};
    for (unsigned i = 0; i < TWINS_CLIENTS; i++) {
        struct client *c = &r->clients[i];
        c->run = r;
        c->id = i;
        c->conn.ops = &ops;
        c->conn.ctx = c;
        c->event.fire = client_act;
        client_reconnect(c);
    }
}

/* --- waits --- */

bool twin_wait_ms(struct twin *t, uint64_t ms)
{
    const struct run *r = run_of(t);
    struct world *w = t->sim.world;
    for (uint64_t waited = 0; waited < ms && world_failed(w) == NULL; waited += TWINS_TICK_MS)
        if (world_run_until(w, world_now_us(w) + TWINS_TICK_MS * UINT64_C(1000)) && r->begun &&
            r->of->tick != NULL)
            r->of->tick(t);
    return world_failed(w) == NULL;
}

bool twin_wait_until(struct twin *t, const char *checker, const char *(*lacks)(struct twin *t))
{
    for (unsigned waited = 0; twin_wait_ms(t, TWINS_TICK_MS); waited += TWINS_TICK_MS) {
        const char *why = lacks(t);
        if (why == NULL)
            return true;
        if (waited >= PATIENCE_MS) {
            cluster_sim_note(&t->sim);
            world_fail(t->sim.world, checker, "%s", why);
        }
    }
    return false;
}

static const char *unanswered(struct twin *t)
{
    struct run *r = run_of(t);
    return cluster_talk(&r->talk, usable_node(t, 0), r->lines, true) ? NULL : r->lines;
}

bool twin_order(struct twin *t, const char *lines)
{
    run_of(t)->lines = lines;
    return twin_wait_until(t, "liveness", unanswered);
}

static const char *unsettled(struct twin *t)
{
    return cluster_sim_unsettled(&t->sim, t->nodes);
}

static const char *unfilled(struct twin *t)
{
    for (unsigned i = 0; i < TWINS_CLIENTS; i++)
        if (!client_filled(&run_of(t)->clients[i]))
            return "the keys are not written";
    return unsettled(t);
}

/* --- a run --- */

static void on_death(void *ctx, int st)
{
    world_fail(ctx, "stopped", "a node has ended: %s", status_text(st));
}

static void start_node(struct twin *t, unsigned node)
{
    struct cluster_sim *s = &t->sim;
    s->expect[node] = t->nodes;
    s->in[node] = s->join[node] = true;
    s->unannounced[node] = node == t->older ? WIRE_BIT(WIRE_FEATURE_RELEASE) : 0;
    s->p[node] = process_new(&(struct process_options){.id = node,
                                                       .world = s->world,
                                                       .net = s->net,
                                                       .app = &cluster_app,
                                                       .ctx = s,
                                                       .sync_always = s->sync_always,
                                                       .segment_bytes = s->log_bytes_max / 8});
    process_on_death(s->p[node], on_death, s->world);
    CHECK(process_start(s->p[node]) == 0);
}

static struct run *run_new(struct world *w, const struct twins_case *c, bool slow)
{
    static const struct net_rates rates = {.delay_min_us = 100, .delay_mean_us = 500};
    const struct shape *shape = &SHAPES[world_seed(w) % ARRAY_SIZE(SHAPES)];
    struct run *r = mem_zalloc(sizeof(*r));
    struct twin *t = &r->twin;
    r->of = c;
    *t = (struct twin){.sim = {.world = w,
                               .net = net_new(w, shape->nodes, &rates),
                               .partitions = PARTITIONS,
                               .log_keep_bytes = 4 << 10,
                               .log_bytes_max = 1 << 20,
                               .commands = true},
                       .slow = slow,
                       .nodes = shape->nodes,
                       .replicas = shape->replicas,
                       .random = world_prng(w, "twins", 0)};
    t->sim.shards = 1u << prng_below(&t->random, 3);
    t->older = shape->mixed ? 1 + (unsigned)prng_below(&t->random, t->nodes) : 0;
    if (c->configure != NULL)
        c->configure(t);
    world_trace(w, 0, "twin", {"slow", slow}, {"replicas", t->replicas}, {"shards", t->sim.shards},
                {"older", t->older});
    cluster_sim_begin(&t->sim);
    cluster_talk_init(&r->talk, &t->sim);
    for (unsigned node = 1; node <= t->nodes; node++)
        start_node(t, node);
    return r;
}

static void run_free(struct run *r)
{
    struct twin *t = &r->twin;
    if (r->begun && r->of->end != NULL)
        r->of->end(t);
    for (unsigned i = 0; i < TWINS_CLIENTS; i++) {
        cluster_conn_close(&r->clients[i].conn);
        world_cancel(t->sim.world, &r->clients[i].event);
    }
    cluster_talk_end(&r->talk);
    for (unsigned node = 1; node <= t->nodes; node++)
        process_free(t->sim.p[node]);
    cluster_sim_end(&t->sim);
    net_free(t->sim.net);
    free(r);
}

static bool run_prepare(struct run *r)
{
    struct twin *t = &r->twin;
    BUFFER_AUTO struct buffer create = {0};
    buffer_printf(&create, "KEYSPACE CREATE t REPLICAS %u%s\r\n", t->replicas,
                  r->of->home ? " PARTITIONS 1" : "");
    buffer_append_u8(&create, 0);
    twin_wait_until(t, "liveness", unsettled);
    twin_order(t, (const char *)create.data);
    clients_connect(r);
    if (!twin_wait_until(t, "liveness", unfilled))
        return false;
    const struct cluster_keyspace *k =
        cluster_state_keyspace(cluster_sim_newest(&t->sim), slice_str("t"));
    struct key key = key_make_in(slice_str("{0}"), k->incarnation, k->home, t->sim.partitions, 0);
    t->place = slot_place(k->layer, key.partition, t->sim.partitions);
    return true;
}

/* Returns how many requests the others complete. `with_dead` is that of the first run. */
static uint64_t run_once(struct world *w, const struct twins_case *c, bool slow, uint64_t with_dead)
{
    struct run *r = run_new(w, c, slow);
    struct twin *t = &r->twin;
    if (run_prepare(r)) {
        c->begin(t);
        r->begun = true;
        clients_connect(r);
    }
    twin_wait_ms(t, SETTLE_MS);
    uint64_t before = t->completed;
    twin_wait_ms(t, COUNT_MS);
    uint64_t count = t->completed - before;
    world_trace(w, 0, "completed", {"requests", count}, {"with_dead", with_dead});
    if (count * 100 < with_dead * PERCENT_MIN ||
        (slow && count * 1000 < (uint64_t)c->floor_per_s * COUNT_MS))
        world_fail(w, "held_up",
                   "%u replicas: the others complete %" PRIu64
                   " requests with the party slow, and %" PRIu64 " with it dead",
                   t->replicas, count, with_dead);
    if (count == 0 && (slow || t->replicas > 2))
        world_fail(w, "liveness", "the others complete nothing");
    if (world_failed(w) == NULL && c->verify != NULL)
        c->verify(t);
    run_free(r);
    return count;
}

static void print_dead(void *ctx, const char *text)
{
    world_note(ctx, 0, "dead: %s", text);
}

void twins_run(struct world *w, const struct twins_case *c, struct workload_counts *ret_counts)
{
    CHECK(c->keys > 0);
    struct world *dead = world_new(world_seed(w));
    world_set_sink(dead, world_prints(w) ? print_dead : NULL, w);
    uint64_t with_dead = run_once(dead, c, false, 0);
    world_trace(w, 0, "dead_twin", {"hash", world_hash(dead)});
    if (world_failed(dead) != NULL)
        world_fail(w, world_failed(dead), "with the party dead: %s", world_failure(dead));
    else
        ret_counts->operations = run_once(w, c, true, with_dead);
    world_free(dead);
}
