#include "sim/replica/siblings_clients.h"

#include "base/check.h"
#include "base/number.h"
#include "base/status.h"
#include "replica/siblings.h"

#define CLIENTS        4u
#define PATIENCE_STEPS 25 /* a client's timeout for a reply */
#define STALE_STEPS    300
#define TTL_STEPS      200
#define FLOOD_WRITES   (SIBLINGS_VALUES_MAX + 4)
#define FLOOR_WRITES   128 /* write numbers reserved for carts_move_floor() */

/* What a client has read. */
struct view {
    unsigned key;
    struct slice context;
    struct writes values;
};

struct client {
    const struct call *call; /* the call that the client waits for */
    const struct view *view; /* NULL: the next request is a read */
    uint64_t busy_until;     /* the client sends nothing before this step */
};

struct call {
    struct carts *carts;
    struct client *client; /* NULL: no client waits for the reply */
    struct replica_host *host;
    unsigned need;
    struct replica_read read;
    struct writes promised; /* writes acknowledged at QUORUM before the read began */
    struct replica_write write;
    struct oracle_write what;
    struct siblings_context context;
    uint64_t ttl_ms;
    bool adds;
    int st; /* status of the last on_run() */
};

struct carts {
    struct replica_rig *rig;
    struct carts_plan plan;
    struct oracle *oracle;
    struct prng random;
    struct client clients[CLIENTS];
    unsigned writes;
    struct writes items[SIBLINGS_WRITES_MAX]; /* the cart's items after each write */
    struct writes promised[REPLICA_KEYS];     /* writes that were acknowledged at QUORUM */
    struct writes added[REPLICA_KEYS];        /* items whose addition was acknowledged at QUORUM */
    struct writes removed;                    /* items that a client has tried to remove */
    uint64_t answered;
};

static uint64_t below(struct carts *c, uint64_t n)
{
    return prng_below(&c->random, n);
}

static void on_put(void *ctx, struct replica_host *h, unsigned key, const struct record *record)
{
    struct carts *c = ctx;
    if (key >= REPLICA_KEYS) {
        world_fail(c->rig->world, "record", "replica %u lists a sibling as a conflict", h->i + 1);
        return;
    }
    struct writes values = oracle_put(c->oracle, h, key, record);
    if (writes_count(&values) > 1)
        world_mark(c->rig->world, "siblings");
    if (c->plan.calm && writes_count(&values) > CLIENTS)
        world_fail(c->rig->world, "calm", "%u clients have left %u values", CLIENTS,
                   writes_count(&values));
}

struct carts *carts_new(struct replica_rig *rig, struct carts_plan plan)
{
    struct carts *c = arena_alloc(&rig->arena, sizeof(*c));
    c->rig = rig;
    c->plan = plan;
    c->oracle = oracle_new(rig);
    c->random = world_prng(rig->world, "carts", 0);
    rig->judge = on_put;
    rig->judge_ctx = c;
    return c;
}

uint64_t carts_answered(const struct carts *c)
{
    return c->answered;
}

static struct writes items_of(const struct carts *c, const struct writes *values)
{
    struct writes items = {0};
    for (unsigned id = 0; id < c->writes; id++)
        if (writes_has(values, id))
            writes_join(&items, &c->items[id]);
    return items;
}

static struct call *call_new(struct carts *c, struct client *client, struct replica_host *h)
{
    struct call *call = arena_alloc(&c->rig->arena, sizeof(*call));
    call->carts = c;
    call->client = client;
    call->host = h;
    call->need = c->plan.calm || below(c, 10) < 6 ? c->rig->majority : 1;
    if (client != NULL) {
        client->call = call;
        client->busy_until = c->plan.calm ? UINT64_MAX : c->rig->step + PATIENCE_STEPS;
    }
    return call;
}

/* Returns the client that still waits for the call, or NULL. */
static struct client *call_end(struct call *call, int st)
{
    struct carts *c = call->carts;
    c->answered += st == 0;
    if (st != 0 && c->plan.calm && call->client != NULL)
        world_fail(c->rig->world, "calm", "nothing has gone wrong, and a client gets %s",
                   status_name(st));
    if (call->client == NULL || call->client->call != call)
        return NULL;
    call->client->busy_until = 0;
    return call->client;
}

/* --- reads --- */

static void on_read(struct replica_read *read, int st, const struct record *record)
{
    struct call *call = container_of(read, struct call, read);
    struct carts *c = call->carts;
    struct client *client = call_end(call, st);
    BUFFER_AUTO struct buffer text = {0};
    world_trace(c->rig->world, call->host->i + 1, "shown", {"key", call->what.key},
                {"st", (uint64_t)(int64_t)st});
    if (st != 0)
        return;
    struct view view = {.key = call->what.key};
    view.values = oracle_shown(c->oracle, view.key, record, &call->promised);
    if (client == NULL)
        return;
    if (record != NULL) {
        siblings_context_format(&text, REPLICA_KEYSPACE, read->key.bytes, record);
        view.context = slice_make(arena_dup(&c->rig->arena, text.data, text.len), text.len);
    }
    client->view = arena_dup(&c->rig->arena, &view, sizeof(view));
    if (below(c, 30) == 0)
        client->busy_until = c->rig->step + below(c, STALE_STEPS);
}

static void read_cart(struct carts *c, struct client *client, struct replica_host *h)
{
    struct call *call = call_new(c, client, h);
    unsigned key = call->what.key = (unsigned)below(c, CARTS_KEYS);
    if (call->need >= c->rig->majority)
        call->promised = c->promised[key];
    call->read = (struct replica_read){.key = host_key(key), .need = call->need, .done = on_read};
    world_trace(c->rig->world, h->i + 1, "vget", {"key", key}, {"need", call->need});
    if (replica_read(h->core, &call->read) != 0)
        client->busy_until = 0;
}

/* --- writes --- */

static void on_run(struct replica_write *w, struct version_edit *edit)
{
    struct call *call = container_of(w, struct call, write);
    struct carts *c = call->carts;
    char text[NUMBER_TEXT_MAX];
    call->what.expire_ms = call->ttl_ms != 0 ? edit->now_ms + call->ttl_ms : 0;
    struct sibling value = {slice_make(text, number_format_u64(text, call->what.id)),
                            call->what.expire_ms};
    if (call->st == ST_NOTFOUND)
        world_mark(c->rig->world, "context_asked_for");
    call->st = siblings_edit(edit, &call->context, call->what.deletes ? NULL : &value);
    if (call->st == 0)
        oracle_edited(c->oracle, call->host, &call->what, &edit->write);
    if (call->st == ST_LIMIT && call->what.deletes)
        world_fail(c->rig->world, "reply", "a delete does not fit");
}

static void on_wrote(struct replica_write *w, int st)
{
    struct call *call = container_of(w, struct call, write);
    struct carts *c = call->carts;
    st = st != 0 ? st : call->st;
    call_end(call, st);
    world_trace(c->rig->world, call->host->i + 1, "wrote", {"value", call->what.id},
                {"st", (uint64_t)(int64_t)st});
    if (st == ST_NOTFOUND || st == ST_LIMIT)
        world_mark(c->rig->world, st == ST_LIMIT ? "too_many_siblings" : "context_behind");
    if (st != 0 || call->need < c->rig->majority || !c->plan.promises)
        return;
    writes_add(&c->promised[call->what.key], call->what.id);
    if (call->adds)
        writes_add(&c->added[call->what.key], call->what.id);
}

/* The caller has set call->what.key and call->context. */
static void write_begin(struct carts *c, struct call *call)
{
    CHECK(c->writes < SIBLINGS_WRITES_MAX);
    call->what.id = c->writes++;
    if (c->plan.expires && !call->what.deletes && below(c, 2) == 0)
        call->ttl_ms = (1 + below(c, TTL_STEPS)) * c->rig->step_us / 1000;
    call->write = (struct replica_write){.key = host_key(call->what.key),
                                         .need = call->need,
                                         .looks = true,
                                         .run = on_run,
                                         .done = on_wrote};
    world_trace(c->rig->world, call->host->i + 1, call->what.deletes ? "vdel" : "vset",
                {"key", call->what.key}, {"need", call->need}, {"value", call->what.id});
    if (replica_write(call->host->core, &call->write) != 0 && call->client != NULL)
        call->client->busy_until = 0;
}

/* Empties the cart, takes its oldest item out, or adds one. */
static void change_cart(struct carts *c, struct call *call)
{
    struct writes items = items_of(c, &call->what.read), *kept = &c->items[c->writes];
    uint64_t x = below(c, 10);
    call->what.deletes = x < 3;
    call->adds = x >= 4;
    bool takes_one = x == 3;
    for (unsigned item = 0; item < c->writes; item++) {
        if (!writes_has(&items, item))
            continue;
        writes_add(call->what.deletes || takes_one ? &c->removed : kept, item);
        takes_one = false;
    }
    if (call->adds)
        writes_add(kept, c->writes);
}

/* Sometimes uses the context of the wrong key. If that is accepted, the write counts as blind. */
static void write_cart(struct carts *c, struct client *client, struct replica_host *h)
{
    const struct view *view = client->view;
    bool mixed_up = !c->plan.calm && below(c, 20) == 0;
    unsigned key = mixed_up ? (view->key + 1) % CARTS_KEYS : view->key;
    struct siblings_context context;
    client->view = NULL;
    int st = siblings_context_parse(view->context, REPLICA_KEYSPACE, host_key(key).bytes, &context);
    if (st != 0 && (st != ST_CORRUPT || !mixed_up))
        world_fail(c->rig->world, "reply", "a context is refused: %s", status_name(st));
    if (st != 0)
        return;
    struct call *call = call_new(c, client, h);
    call->context = context;
    call->what.key = key;
    if (!mixed_up)
        call->what.read = view->values;
    change_cart(c, call);
    write_begin(c, call);
}

static bool has_numbers(const struct carts *c, unsigned count)
{
    return c->writes + count + FLOOR_WRITES <= SIBLINGS_WRITES_MAX;
}

void carts_step(struct carts *c, struct replica_host *h)
{
    static const struct view blind[CARTS_KEYS] = {{.key = 0}, {.key = 1}};
    struct client *client = &c->clients[below(c, CLIENTS)];
    if (c->rig->step < client->busy_until || !has_numbers(c, 1))
        return;
    if (client->view == NULL && !c->plan.calm && below(c, 12) == 0)
        client->view = &blind[below(c, CARTS_KEYS)];
    if (client->view == NULL)
        read_cart(c, client, h);
    else
        write_cart(c, client, h);
}

void carts_flood(struct carts *c, struct replica_host *h)
{
    unsigned key = (unsigned)below(c, CARTS_KEYS);
    for (unsigned n = 0; n < FLOOD_WRITES && has_numbers(c, 1); n++) {
        struct call *call = call_new(c, NULL, h);
        call->what.key = key;
        write_begin(c, call);
    }
}

void carts_move_floor(struct carts *c, struct replica_host *h)
{
    if (c->rig->healed ? c->writes == SIBLINGS_WRITES_MAX : !has_numbers(c, 1))
        return;
    struct call *call = call_new(c, NULL, h);
    call->what.key = CARTS_KEYS;
    call->what.deletes = true;
    write_begin(c, call);
}

/* --- final checks --- */

void carts_final(struct carts *c, const struct replica_host *h, unsigned key,
                 const struct record *record)
{
    struct writes values = oracle_final(c->oracle, h, key, record, &c->promised[key]);
    struct writes items = items_of(c, &values);
    for (unsigned item = 0; item < c->writes && !c->plan.expires; item++)
        if (writes_has(&c->added[key], item) && !writes_has(&items, item) &&
            !writes_has(&c->removed, item))
            world_fail(c->rig->world, "cart", "cart %u has lost item %u", key, item);
}
