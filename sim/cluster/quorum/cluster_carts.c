#include "sim/cluster/quorum/cluster_carts.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/number.h"
#include "sim/node/cluster_conn.h"

#define CLIENTS       3u
#define FIRST_CLIENT  70u /* the first client's id in the trace */
#define CARTS         2u
#define WRITES_MAX    2048u
#define AUDIT_WRITES  256u /* part of WRITES_MAX that is reserved for the audit */
#define THINK_MEAN_US 80000
#define PATIENCE_US   12000000 /* longer than cluster-timeout */
#define FLOOR_GAP_US  10000000 /* interval of the deletes that advance the floor */
#define AUDIT_US      UINT64_C(400000000)
#define USE           "KEYSPACE USE " CLUSTER_CARTS_SPACE "\r\n"

/* A time is 0 until its event happens. */
struct write {
    unsigned cart;
    bool deletes, adds;
    bool removed;         /* a client has tried to remove this write's item */
    uint64_t promised_us; /* when the write was acknowledged at quorum */
    bool named;           /* the context of a later write covers this one */
    uint64_t replaced_us; /* when a covering write was acknowledged at quorum */
    uint64_t items[WRITES_MAX / 64];
};

enum ask { ASK_CREATE, ASK_READ, ASK_WRITE, ASK_FLOOR };

struct client {
    struct cluster_carts *of;
    unsigned id;
    struct world_event event;
    struct cluster_conn conn;
    /* the request in flight */
    enum ask ask;
    unsigned replies; /* outstanding replies; 0: the client is idle */
    bool quorum, audits, failed;
    unsigned cart, write;
    uint64_t sent_us;
    /* the result of the last read */
    struct buffer context;
    bool values[WRITES_MAX];
    uint64_t items[WRITES_MAX / 64];
};

struct cluster_carts {
    struct cluster_sim *sim;
    const struct cluster_values *values;
    struct prng random;
    struct client clients[CLIENTS];
    struct write writes[WRITES_MAX];
    unsigned count;
    uint64_t done;
    bool awaits_floor;
    uint64_t audit_us; /* when the audit began; 0: not yet */
    unsigned audited;  /* number of carts audited */
};

static uint64_t below(struct cluster_carts *carts, uint64_t n)
{
    return prng_below(&carts->random, n);
}

static uint64_t now_us(const struct cluster_carts *carts)
{
    return world_now_us(carts->sim->world);
}

static bool has_item(const uint64_t *items, unsigned item)
{
    return items[item / 64] >> item % 64 & 1;
}

static bool has_keyspace(const struct cluster_carts *carts, const char *name)
{
    const struct cluster_state *state = cluster_sim_newest(carts->sim);
    return state != NULL && cluster_state_keyspace(state, slice_str(name)) != NULL;
}

/* --- requests --- */

static void next(struct client *c, enum ask ask, uint64_t after_us)
{
    c->ask = ask;
    c->replies = 0;
    world_after(c->of->sim->world, &c->event, after_us);
}

static void think(struct client *c, enum ask ask)
{
    next(c, ask, 1 + below(c->of, 2 * THINK_MEAN_US));
}

/* Empties the cart, removes its oldest item, or adds one. An audit write only merges siblings. */
static void write_new(struct client *c)
{
    struct cluster_carts *carts = c->of;
    CHECK(carts->count < WRITES_MAX);
    uint64_t x = below(carts, 10);
    struct write *w = &carts->writes[c->write = carts->count++];
    *w = (struct write){
        .cart = c->cart, .deletes = !c->audits && x < 1, .adds = !c->audits && x > 1};
    bool takes_one = !c->audits && x == 1;
    for (unsigned i = 0; i < c->write; i++) {
        carts->writes[i].named |= c->values[i];
        if (!has_item(c->items, i))
            continue;
        if (w->deletes || takes_one)
            carts->writes[i].removed = true;
        else
            w->items[i / 64] |= UINT64_C(1) << i % 64;
        takes_one = false;
    }
    w->items[c->write / 64] |= (uint64_t)w->adds << c->write % 64;
}

static void ask(struct client *c)
{
    struct cluster_carts *carts = c->of;
    BUFFER_AUTO struct buffer text = {0};
    c->quorum = c->audits || below(carts, 10) < 7;
    c->replies = c->ask == ASK_CREATE ? 1 : 2;
    c->failed = false;
    c->sent_us = now_us(carts);
    if (c->ask != ASK_CREATE)
        buffer_printf(&text, USE "AT %s ", c->quorum ? "quorum" : "one");
    if (c->ask == ASK_CREATE) {
        buffer_append_str(&text, "KEYSPACE CREATE " CLUSTER_CARTS_SPACE
                                 " MODE QUORUM REPLICAS 3 SIBLINGS");
    } else if (c->ask == ASK_READ) {
        c->cart = c->audits ? carts->audited : (unsigned)below(carts, CARTS);
        buffer_printf(&text, "VGET {%u}cart", c->cart);
    } else if (c->ask == ASK_FLOOR) {
        buffer_printf(&text, "VDEL {%u}floor \"\"", c->cart);
    } else {
        write_new(c);
        bool deletes = carts->writes[c->write].deletes;
        buffer_printf(&text, "%s {%u}cart \"", deletes ? "VDEL" : "VSET", c->cart);
        buffer_append_slice(&text, buffer_slice(&c->context));
        buffer_append_u8(&text, '"');
        if (!deletes)
            buffer_printf(&text, " %u", c->write);
    }
    buffer_append_str(&text, "\r\n");
    world_note(carts->sim->world, process_id(c->conn.host->p), "client %u: %.*s", c->id,
               (int)text.len, (const char *)text.data);
    cluster_conn_send(&c->conn, buffer_slice(&text));
}

static void fire(struct world_event *event)
{
    struct client *c = container_of(event, struct client, event);
    struct cluster_carts *carts = c->of;
    if (c->replies > 0) { /* timed out */
        cluster_conn_close(&c->conn);
        think(c, ASK_READ);
        return;
    }
    if (carts->audit_us != 0 && (c != carts->clients || carts->audited == CARTS))
        return;
    if (!c->audits && (carts->audit_us != 0 || carts->count + AUDIT_WRITES >= WRITES_MAX))
        c->ask = ASK_READ;
    c->audits = carts->audit_us != 0;
    if (!has_keyspace(carts, CLUSTER_CARTS_SPACE))
        c->ask = ASK_CREATE;
    if (!has_keyspace(carts, CLUSTER_VALUES_SPACE) ||
        !cluster_conn_any(&c->conn, carts->sim, &carts->random)) {
        think(c, c->ask);
        return;
    }
    ask(c);
    world_after(carts->sim->world, &c->event, PATIENCE_US);
}

/* --- replies --- */

/* Parses a VGET reply (context, values, expiries). Returns false if it is invalid. */
static bool take_cart(struct client *c, const struct resp_reply *r)
{
    struct cluster_carts *carts = c->of;
    if (r->type != RESP_REPLY_ARRAY || r->count != 3)
        return false;
    buffer_clear(&c->context);
    buffer_append_slice(&c->context, resp_reply_text(&r->items[0]));
    memset(c->values, 0, sizeof(c->values));
    memset(c->items, 0, sizeof(c->items));
    for (size_t i = 0; i < r->items[1].count; i++) {
        uint64_t id;
        if (number_parse_u64(resp_reply_text(&r->items[1].items[i]), &id) != 0 ||
            id >= carts->count || carts->writes[id].cart != c->cart || carts->writes[id].deletes)
            return false;
        c->values[id] = true;
        for (unsigned n = 0; n < ARRAY_SIZE(c->items); n++)
            c->items[n] |= carts->writes[id].items[n];
    }
    return true;
}

static void judge_read(const struct client *c)
{
    struct world *world = c->of->sim->world;
    for (unsigned id = 0; id < c->of->count; id++) {
        const struct write *w = &c->of->writes[id];
        if (c->values[id] && w->replaced_us != 0 && w->replaced_us < c->sent_us)
            world_fail(world, "read", "cart %u shows value %u, which was replaced", c->cart, id);
        if (w->cart != c->cart || w->promised_us == 0 || w->promised_us >= c->sent_us)
            continue;
        if (!c->values[id] && !w->deletes && !w->named)
            world_fail(world, "read", "cart %u lacks value %u, which nobody replaced", c->cart, id);
        if (w->adds && !w->removed && !has_item(c->items, id))
            world_fail(world, "cart", "cart %u has lost item %u", c->cart, id);
    }
}

/* Merges siblings. With awaits_floor, then waits until the context has no more actors than
 * values. */
static void audit_next(struct client *c, size_t values)
{
    struct cluster_carts *carts = c->of;
    size_t actors = c->context.len > 0;
    for (size_t i = 0; i < c->context.len; i++)
        actors += c->context.data[i] == ',';
    if (values > 1) {
        think(c, ASK_WRITE);
    } else if (carts->awaits_floor && actors > values) {
        if (now_us(carts) > carts->audit_us + AUDIT_US)
            world_fail(carts->sim->world, "leftover", "cart %u keeps %zu parts for %zu values",
                       c->cart, actors, values);
        next(c, ASK_FLOOR, FLOOR_GAP_US);
    } else {
        world_mark(carts->sim->world, carts->awaits_floor ? "cart_purged" : "cart_audited");
        carts->audited++;
        think(c, ASK_READ);
    }
}

static void on_cart(struct client *c, const struct resp_reply *r)
{
    if (!take_cart(c, r)) {
        world_fail(c->of->sim->world, "read", "cart %u shows what nobody wrote", c->cart);
        return;
    }
    if (r->items[1].count > 1)
        world_mark(c->of->sim->world, "cart_has_siblings");
    if (c->quorum)
        judge_read(c);
    if (c->audits)
        audit_next(c, r->items[1].count);
    else
        think(c, ASK_WRITE);
}

static void on_written(struct client *c)
{
    struct cluster_carts *carts = c->of;
    carts->writes[c->write].promised_us = now_us(carts);
    for (unsigned id = 0; id < c->write; id++)
        if (c->values[id] && carts->writes[id].replaced_us == 0)
            carts->writes[id].replaced_us = now_us(carts);
}

static void on_error(struct client *c, const char *error)
{
    static const char *const known[] = {
        "CLUSTERDOWN", "TRYAGAIN", "CLOCKSKEW", "UNCERTAIN", "LOADING",
        "MOVED",       "DISKFULL", "BEHIND",    "SIBLINGS",  "ERR there is no keyspace"};
    bool fine = c->ask == ASK_CREATE;
    for (size_t i = 0; i < ARRAY_SIZE(known); i++)
        fine |= strncmp(error, known[i], strlen(known[i])) == 0;
    if (!fine)
        world_fail(c->of->sim->world, "reply", "client %u: an error that none should get: %s",
                   c->id, error);
    c->failed = true;
}

static void on_reply(void *ctx, const struct resp_reply *r)
{
    struct client *c = ctx;
    CHECK(c->replies > 0);
    const char *text = r->data != NULL ? (const char *)r->data : "";
    world_note(c->of->sim->world, process_id(c->conn.host->p), "client %u gets type %d, %.*s",
               c->id, r->type, (int)r->len, text);
    if (r->type == RESP_REPLY_ERROR && !c->failed)
        on_error(c, text);
    if (--c->replies > 0)
        return;
    c->of->done += !c->failed;
    if (c->failed)
        cluster_conn_close(&c->conn); /* try another node */
    else if (c->ask == ASK_WRITE && c->quorum)
        on_written(c);
    if (!c->failed && c->ask == ASK_READ)
        on_cart(c, r);
    else
        think(c, ASK_READ);
}

static void on_lost(void *ctx)
{
    struct client *c = ctx;
    if (c->replies > 0)
        think(c, ASK_READ);
}

/* --- public functions --- */

struct cluster_carts *cluster_carts_new(struct cluster_sim *s, const struct cluster_values *values)
{
    static const struct cluster_conn_ops ops = {.reply = on_reply, .lost = on_lost};
    struct cluster_carts *carts = mem_zalloc(sizeof(*carts));
    carts->sim = s;
    carts->values = values;
    carts->random = world_prng(s->world, "cluster carts", 0);
    carts->awaits_floor = world_seed(s->world) % 4 == 0;
    for (unsigned i = 0; i < CLIENTS; i++) {
        struct client *c = &carts->clients[i];
        c->of = carts;
        c->id = FIRST_CLIENT + i;
        c->event.fire = fire;
        c->conn = (struct cluster_conn){.ops = &ops, .ctx = c};
        think(c, ASK_READ);
    }
    return carts;
}

void cluster_carts_free(struct cluster_carts *carts)
{
    for (struct client *c = carts->clients; c < carts->clients + CLIENTS; c++) {
        cluster_conn_close(&c->conn);
        world_cancel(carts->sim->world, &c->event);
        buffer_free(&c->context);
    }
    free(carts);
}

bool cluster_carts_audit(struct cluster_carts *carts)
{
    if (carts->audit_us == 0)
        carts->audit_us = now_us(carts);
    if (carts->audited < CARTS && now_us(carts) > carts->audit_us + AUDIT_US + 2 * PATIENCE_US)
        world_fail(carts->sim->world, "liveness", "cart %u can't be read and resolved",
                   carts->audited);
    return carts->audited < CARTS;
}

const char *cluster_carts_apart(const struct cluster_carts *carts)
{
    const char *why = cluster_values_seen_apart(carts->values, CLUSTER_CARTS_SPACE);
    for (unsigned cart = 0; why == NULL && cart < CARTS; cart++) {
        char name[16];
        snprintf(name, sizeof(name), "{%u}cart", cart);
        why = cluster_values_key_apart(carts->values, CLUSTER_CARTS_SPACE, name);
    }
    return why;
}

uint64_t cluster_carts_done(const struct cluster_carts *carts)
{
    return carts->done;
}
