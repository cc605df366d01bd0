#include "sim/cluster/keys/tracking_clients.h"

#include <stdlib.h>

#include "base/mem.h"
#include "command/client_id.h"
#include "command/front_state.h"
#include "sim/node/cluster_conn.h"

#define CLIENTS    6
#define KEYS       48
#define ANY_KEY    KEYS
#define THINK_US   160000
#define FOCUS_US   400000  /* all use one key for so long; then it rests, and a stale copy stays */
#define STALE_US   3000000 /* the manual's bound */
#define KEPT_US    1500000
#define TTL_MS_MAX 1500
#define NEVER      (UINT64_MAX / 2)

static const char *const modes[CLIENTS] = {"", "", "OPTIN", "BCAST PREFIX k", "NOLOOP", "NOLOOP"};

struct value {
    unsigned key;
    uint64_t ttl_us, known_us, outdated_us; /* each may be NEVER */
};

struct entry {
    uint64_t cached_us; /* 0: the key is not cached */
    uint64_t outdated_us;
    uint32_t value; /* 0: nil */
};

enum step_kind { STEP_OTHER, STEP_TRACK, STEP_READ, STEP_WRITE, STEP_FLUSH };

struct step { /* a command that waits for its reply */
    enum step_kind kind;
    unsigned key;           /* that it reads */
    uint32_t value, values; /* that it writes: the first, and how many */
};

struct receiver { /* a second connection, which gets the invalidations */
    struct cluster_conn conn;
    struct world_event event;
    uint64_t id; /* 0: not known yet */
    uint64_t sent_us, sent_before_us;
};

struct client {
    struct tracking_clients *of;
    unsigned id;
    struct cluster_conn conn;
    struct world_event event;
    struct receiver receiver;
    struct step steps[12];
    unsigned sent, answered;
    uint64_t sent_us, sent_before_us; /* of this pipeline, and of the one before */
    bool tracks, in_multi;
    unsigned queued_key;
    struct entry cache[KEYS];
    uint64_t kept_us; /* when the latest reply that stayed for KEPT_US was cached */
};

struct tracking_clients {
    struct cluster_sim *sim;
    struct prng random;
    unsigned nodes, table_keys;
    bool ttls, redirects;
    struct client clients[CLIENTS];
    struct value *values; /* by number, from 1 */
    uint32_t last_value;
    unsigned focus, resting_node;
    uint64_t focus_us, write_until_us, rest_until_us, done;
};

static uint64_t now_us(const struct tracking_clients *c)
{
    return world_now_us(c->sim->world);
}

static unsigned draw(struct tracking_clients *c, unsigned below)
{
    return (unsigned)prng_below(&c->random, below);
}

static void lower(uint64_t *us, uint64_t to_us)
{
    *us = to_us < *us ? to_us : *us;
}

/* --- the checker --- */

static void note_known(struct tracking_clients *c, uint32_t number)
{
    struct value *v = &c->values[number];
    lower(&v->known_us, now_us(c));
    lower(&v->outdated_us, now_us(c) + v->ttl_us);
}

static void note_replaced(struct tracking_clients *c, unsigned key, uint64_t sent_us)
{
    for (struct value *v = c->values + 1; v <= c->values + c->last_value; v++)
        if ((key == ANY_KEY || v->key == key) && v->known_us < sent_us)
            lower(&v->outdated_us, now_us(c));
    for (struct client *a = c->clients; key != ANY_KEY && a < c->clients + CLIENTS; a++)
        if (a->cache[key].cached_us < sent_us)
            lower(&a->cache[key].outdated_us, now_us(c));
}

/* A paused node can tell nothing. This one has ended a turn since sent_before_us. */
static void check_cache(struct client *a, uint64_t sent_before_us)
{
    for (unsigned key = 0; key < KEYS; key++) {
        struct entry *e = &a->cache[key];
        if (e->cached_us == 0)
            continue;
        if (e->value != 0)
            lower(&e->outdated_us, a->of->values[e->value].outdated_us);
        uint64_t since_us = e->outdated_us > e->cached_us ? e->outdated_us : e->cached_us;
        if (sent_before_us > since_us + STALE_US)
            world_fail(a->of->sim->world, "cache",
                       "client %u has k%u = %u since %" PRIu64 " us, outdated at %" PRIu64, a->id,
                       key, e->value, e->cached_us, e->outdated_us);
        if (sent_before_us > e->cached_us + KEPT_US && e->cached_us > a->kept_us)
            a->kept_us = e->cached_us;
    }
}

/* --- replies --- */

static void think(struct client *a)
{
    a->sent = a->answered = 0;
    world_after(a->of->sim->world, &a->event, 1 + draw(a->of, THINK_US));
}

static void take_invalidation(struct client *a, const struct resp_reply *keys)
{
    const struct cluster_conn *conn = a->of->redirects ? &a->receiver.conn : &a->conn;
    world_mark(a->of->sim->world, keys->count == 0 ? "cache_emptied" : "key_invalidated");
    world_note(a->of->sim->world, process_id(conn->host->p), "client %u drops %s", a->id,
               keys->count == 0 ? "all" : (const char *)keys->items[0].data);
    if (keys->type == RESP_REPLY_NIL)
        memset(a->cache, 0, sizeof(a->cache));
    for (size_t i = 0; i < keys->count; i++)
        a->cache[strtoul((const char *)keys->items[i].data + 1, NULL, 10)].cached_us = 0;
}

static void take_read(struct client *a, unsigned key, const struct resp_reply *r)
{
    if (r->type == RESP_REPLY_ARRAY)
        r = &r->items[r->count - 1];
    if (r->type == RESP_REPLY_ERROR)
        return;
    uint32_t value = r->data != NULL ? (uint32_t)strtoul((const char *)r->data, NULL, 10) : 0;
    a->cache[key] = (struct entry){now_us(a->of), NEVER, value};
    if (value != 0)
        note_known(a->of, value);
}

static void take_write(struct client *a, uint32_t value)
{
    unsigned key = a->of->values[value].key;
    note_replaced(a->of, key, a->sent_us);
    note_known(a->of, value);
    if (strcmp(modes[a->id], "NOLOOP") == 0)
        a->cache[key].cached_us = 0;
}

static void on_reply(void *ctx, const struct resp_reply *r)
{
    struct client *a = ctx;
    if (r->type == RESP_REPLY_PUSH) {
        if (!a->of->redirects) /* else it is tracking-redir-broken */
            take_invalidation(a, &r->items[1]);
        return;
    }
    const struct step *step = &a->steps[a->answered++];
    if (r->type != RESP_REPLY_ERROR) {
        a->of->done++;
        a->tracks |= step->kind == STEP_TRACK;
        if (step->kind == STEP_READ)
            take_read(a, step->key, r);
        if (step->kind == STEP_FLUSH)
            note_replaced(a->of, ANY_KEY, a->sent_us);
        for (uint32_t i = 0; i < step->values; i++)
            take_write(a, step->value + i);
    }
    if (a->answered == a->sent) {
        if (!a->of->redirects)
            check_cache(a, a->sent_before_us);
        think(a);
    }
}

static void on_lost(void *ctx)
{
    struct client *a = ctx;
    if (a->receiver.conn.host == NULL)
        memset(a->cache, 0, sizeof(a->cache));
    a->tracks = a->in_multi = false;
    think(a);
}

static void receiver_think(struct client *a)
{
    world_after(a->of->sim->world, &a->receiver.event, 1 + draw(a->of, THINK_US));
}

static void on_receiver_reply(void *ctx, const struct resp_reply *r)
{
    struct client *a = ctx;
    if (r->type == RESP_REPLY_PUSH) {
        take_invalidation(a, &r->items[1]);
    } else if (r->type != RESP_REPLY_MAP) { /* that of HELLO */
        if (r->type == RESP_REPLY_INTEGER)
            a->receiver.id = (uint64_t)r->integer;
        check_cache(a, a->receiver.sent_before_us);
        receiver_think(a);
    }
}

static void on_receiver_lost(void *ctx)
{
    struct client *a = ctx;
    a->receiver.id = 0;
    cluster_conn_close(&a->conn);
    world_cancel(a->of->sim->world, &a->event);
    world_cancel(a->of->sim->world, &a->receiver.event);
    on_lost(a);
    receiver_think(a);
}

/* --- requests --- */

#define SEND(a, step, ...)                                  \
    do {                                                    \
        (a)->steps[(a)->sent++] = (step);                   \
        cluster_conn_say(&(a)->conn, (a)->id, __VA_ARGS__); \
        cluster_conn_send(&(a)->conn, slice_str("\r\n"));   \
    } while (0)

static const struct step other = {.kind = STEP_OTHER};

static uint32_t value_new(struct tracking_clients *c, unsigned key)
{
    c->values = mem_realloc(c->values, (++c->last_value + 1) * sizeof(*c->values));
    c->values[c->last_value] = (struct value){key, NEVER, NEVER, NEVER};
    return c->last_value;
}

static void ask_write(struct client *a, unsigned key)
{
    struct tracking_clients *c = a->of;
    struct step step = {.kind = STEP_WRITE, .value = value_new(c, key), .values = 1};
    unsigned kind = draw(c, 5), second = (key + 1) % KEYS, ttl_ms = 1 + draw(c, TTL_MS_MAX);
    if (kind == 0) {
        step.values = 2;
        SEND(a, step, "MSET k%u %u k%u %u", key, step.value, second, value_new(c, second));
    } else if (kind == 1) {
        SEND(a, step, "EVAL \"return redis.call('SET', KEYS[1], %u)\" 1 k%u", step.value, key);
    } else if (kind == 2 && c->ttls) {
        c->values[step.value].ttl_us = ttl_ms * UINT64_C(1000);
        SEND(a, step, "SET k%u %u PX %u", key, step.value, ttl_ms);
    } else {
        SEND(a, step, "SET k%u %u", key, step.value);
    }
}

static void ask_read(struct client *a, unsigned key)
{
    const struct step step = {.kind = STEP_READ, .key = key};
    unsigned kind = draw(a->of, 8);
    if (strcmp(modes[a->id], "OPTIN") == 0)
        SEND(a, other, "CLIENT CACHING YES");
    if (kind == 0) {
        SEND(a, other, "MULTI");
        SEND(a, other, "PTTL k%u", key);
        SEND(a, other, "GET k%u", key);
        a->in_multi = true;
        a->queued_key = key;
    } else if (kind == 1) {
        SEND(a, step, "EVAL_RO \"return redis.call('GET', 'k%u')\" %u k%u", key, key % 2, key);
    } else if (kind == 2) {
        SEND(a, step, "AT LOCAL GET k%u", key);
    } else if (kind == 3) {
        SEND(a, step, "MGET k%u k%u", draw(a->of, KEYS), key);
    } else {
        SEND(a, step, "GET k%u", key);
        if (kind == 4)
            ask_write(a, key);
    }
}

static void ask_in_burst(struct client *a)
{
    struct tracking_clients *c = a->of;
    SEND(a, other, "PING");
    if (now_us(c) >= c->write_until_us || process_id(a->conn.host->p) == c->resting_node)
        return;
    while (a->sent < ARRAY_SIZE(a->steps)) {
        unsigned key = draw(c, KEYS);
        const struct step step = {.kind = STEP_WRITE, .value = value_new(c, key), .values = 1};
        SEND(a, step, "SET k%u %u", key, step.value);
    }
}

static void ask(struct client *a)
{
    struct tracking_clients *c = a->of;
    if (now_us(c) > c->focus_us + FOCUS_US) {
        c->focus = draw(c, KEYS);
        c->focus_us = now_us(c);
    }
    unsigned key = draw(c, 4) == 0 ? draw(c, KEYS) : c->focus;
    if (!a->tracks) {
        SEND(a, other, "HELLO 3");
        const struct step step = {.kind = STEP_TRACK};
        if (c->redirects)
            SEND(a, step, "CLIENT TRACKING ON REDIRECT %" PRIu64 " %s", a->receiver.id,
                 modes[a->id]);
        else
            SEND(a, step, "CLIENT TRACKING ON %s", modes[a->id]);
    } else if (a->in_multi) {
        SEND(a, ((struct step){.kind = STEP_READ, .key = a->queued_key}), "EXEC");
        a->in_multi = false;
    } else if (now_us(c) < c->rest_until_us) {
        ask_in_burst(a);
    } else if (draw(c, 2000) == 0) {
        SEND(a, (struct step){.kind = STEP_FLUSH}, "FLUSHDB");
    } else if (draw(c, 10) == 0) {
        ask_write(a, c->focus);
    } else if (a->cache[key].cached_us == 0) {
        ask_read(a, key);
    } else {
        SEND(a, other, "PING");
    }
}

static void act_as_one_redis(struct tracking_clients *c, struct cluster_host *h)
{
    uint64_t *next_id = &h->parts[0].front->group->next_client_id;
    h->settings->redis_mode = REDIS_MODE_STANDALONE;
    if (*next_id < CLIENT_ID_MARK)
        *next_id = client_id_first(h->shard->view->self, draw(c, UINT32_MAX));
}

static bool open_conn(struct tracking_clients *c, struct cluster_conn *conn)
{
    struct cluster_host *h = cluster_sim_host(c->sim, 1 + draw(c, c->nodes));
    if (h == NULL || (c->nodes > 1 && !cluster_view_clustered(h->shard->view)))
        return false;
    h->settings->tracking_table_max_keys = c->table_keys;
    if (c->redirects)
        act_as_one_redis(c, h);
    cluster_conn_open(conn, h, draw(c, h->shards));
    return true;
}

static void on_event(struct world_event *event)
{
    struct client *a = container_of(event, struct client, event);
    if ((a->of->redirects && a->receiver.id == 0) ||
        (a->conn.host == NULL && !open_conn(a->of, &a->conn))) {
        think(a);
        return;
    }
    a->sent_before_us = a->sent_us;
    a->sent_us = now_us(a->of);
    ask(a);
}

static void on_receiver_event(struct world_event *event)
{
    struct client *a = container_of(event, struct client, receiver.event);
    struct receiver *r = &a->receiver;
    if (r->conn.host == NULL && !open_conn(a->of, &r->conn)) {
        receiver_think(a);
        return;
    }
    r->sent_before_us = r->sent_us;
    r->sent_us = now_us(a->of);
    cluster_conn_send(&r->conn, slice_str(r->id == 0 ? "HELLO 3\r\nCLIENT ID\r\n" : "PING\r\n"));
}

/* --- the run --- */

struct tracking_clients *tracking_clients_new(struct cluster_sim *s, unsigned nodes, bool ttls,
                                              bool redirects)
{
    static const struct cluster_conn_ops receiver_ops = {.reply = on_receiver_reply,
                                                         .lost = on_receiver_lost};
    static const struct cluster_conn_ops ops = {.reply = on_reply, .lost = on_lost};
    struct tracking_clients *c = mem_zalloc(sizeof(*c));
    c->sim = s;
    c->random = world_prng(s->world, "tracking clients", 0);
    c->nodes = nodes;
    c->ttls = ttls;
    c->redirects = redirects;
    c->table_keys = draw(c, 4) == 0 ? KEYS - 8 : 0;
    c->values = mem_zalloc(sizeof(*c->values));
    for (unsigned i = 0; i < CLIENTS; i++) {
        struct client *a = &c->clients[i];
        *a = (struct client){
            .of = c, .id = i, .conn = {.ops = &ops, .ctx = a}, .event.fire = on_event};
        a->receiver = (struct receiver){.conn = {.ops = &receiver_ops, .ctx = a},
                                        .event.fire = on_receiver_event};
        think(a);
        if (redirects)
            receiver_think(a);
    }
    return c;
}

void tracking_clients_free(struct tracking_clients *c)
{
    for (unsigned i = 0; i < CLIENTS; i++) {
        cluster_conn_close(&c->clients[i].conn);
        world_cancel(c->sim->world, &c->clients[i].event);
        cluster_conn_close(&c->clients[i].receiver.conn);
        world_cancel(c->sim->world, &c->clients[i].receiver.event);
    }
    free(c->values);
    free(c);
}

void tracking_clients_burst(struct tracking_clients *c, uint64_t us, unsigned except)
{
    c->write_until_us = now_us(c) + us;
    c->rest_until_us = c->write_until_us + STALE_US + 2 * (uint64_t)THINK_US;
    c->resting_node = except;
}

bool tracking_clients_cached_since(const struct tracking_clients *c, uint64_t since_us)
{
    for (unsigned i = 0; i < CLIENTS; i++)
        if (c->clients[i].kept_us < since_us)
            return false;
    return true;
}

uint64_t tracking_clients_done(const struct tracking_clients *c)
{
    return c->done;
}
