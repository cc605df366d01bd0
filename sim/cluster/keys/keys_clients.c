#include "sim/cluster/keys/keys_clients.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/number.h"
#include "sim/cluster/keys/versions.h"
#include "sim/node/cluster_conn.h"

#define CLIENTS         4
#define KEYS            40 /* "k00" ...; client i writes those that are i modulo CLIENTS */
#define PAIRS           8  /* on a standalone node the first keys have a twin, "t00" ... */
#define EXPIRING        4  /* on a standalone node: keys with a TTL, after the PAIRS */
#define PIPELINE_MAX    5
#define THINK_MEAN_US   20000
#define PATIENCE_US     12000000 /* longer than cluster-timeout */
#define TTL_MS          200
#define TTL_US_MAX      235000 /* a clock drifts by 5 %, and is 5 % slower after it was set back */
#define MAXSTALE_MS     200
#define STALE_US_MAX    1500000 /* includes a second for an isolated leader to step down */
#define UNSYNCED_US_MAX 1300000 /* the oldest write that fsync everysec may lose */
#define TOKEN_BYTES     200

enum kind {
    KIND_WRITE,
    KIND_GET,
    KIND_KEYS,  /* KEYS or LIST */
    KIND_RANGE, /* RANGE or PREFIX */
    KIND_DBSIZE,
    KIND_SCAN,
    KIND_PAIR,
    KIND_AUDIT, /* MGET of all keys, before anything else after a restart */
    KIND_TOKEN_GET,
    KIND_TOKEN_SET,
    KIND_AFTER_TOKEN,
    KIND_STALE,
};

struct request {
    enum kind kind;
    unsigned key;
    size_t version; /* write: its version; read: the first version sent after it */
};

struct client {
    struct keys_clients *of;
    unsigned id;
    struct world_event event;
    struct cluster_conn conn;
    struct request requests[PIPELINE_MAX];
    unsigned sent, answered;
    bool failed; /* a request of the pipeline got an error */
    uint64_t called_us;
    size_t floors[KEYS]; /* each key's oldest readable version when the call or SCAN began */
    bool scanned[KEYS];
    struct request written; /* the last acknowledged write on this connection */
};

struct keys_clients {
    struct cluster_sim *sim;
    struct prng random;
    bool standalone, timely;
    struct versions keys[KEYS];
    struct client clients[CLIENTS];
    unsigned life, boot; /* the standalone node's start and boot counts at the last audit */
    uint64_t audited_us, acked_us;
    uint32_t kinds; /* a bit for each kind answered since the mark */
    uint64_t done;
};

static uint64_t now_us(const struct keys_clients *c)
{
    return world_now_us(c->sim->world);
}

static unsigned draw(struct keys_clients *c, unsigned below)
{
    return (unsigned)prng_below(&c->random, below);
}

static bool has_twin(const struct keys_clients *c, unsigned key)
{
    return c->standalone && key < PAIRS;
}

static bool has_ttl(const struct keys_clients *c, unsigned key)
{
    return c->standalone && key >= PAIRS && key < PAIRS + EXPIRING;
}

/* --- checks --- */

/* Returns the version number in a reply, or INT64_MAX for a text that no client wrote. */
static int64_t version_in(const struct resp_reply *r)
{
    int64_t number;
    if (r->type == RESP_REPLY_NIL)
        return VERSION_ABSENT;
    return number_parse_i64(resp_reply_text(r), &number) == 0 && number > 0 ? number : INT64_MAX;
}

/* Only TTLs of the current process count: a restart may set the node's clock back. */
static void check_ttl(struct client *a, unsigned key, int64_t shown)
{
    struct keys_clients *c = a->of;
    const struct versions *v = &c->keys[key];
    if (!c->timely || shown <= 0 || (size_t)shown >= v->count ||
        c->life != process_life(c->sim->p[1]))
        return;
    const struct version *version = &v->all[shown];
    if (version->state == VERSION_ACKED && version->sent_us > c->audited_us &&
        a->called_us > version->acked_us + TTL_US_MAX)
        world_fail(c->sim->world, "expired", "k%02u is shown %" PRIu64 " ms after SET PX %d", key,
                   (a->called_us - version->acked_us) / 1000, TTL_MS);
}

/* Versions from `end` on were sent after the read. Returns false if the run has failed. */
static bool check_shown(struct client *a, const char *checker, unsigned key, size_t end,
                        int64_t shown)
{
    struct keys_clients *c = a->of;
    if (has_ttl(c, key))
        check_ttl(a, key, shown);
    else if (!versions_may_show(&c->keys[key], a->floors[key], end, shown))
        world_fail(c->sim->world, checker,
                   "client %u is shown version %" PRId64 " of k%02u (0: absent, -1: present); it "
                   "may see %zu to %zu",
                   a->id, shown, key, a->floors[key], end - 1);
    else if (shown > 0)
        versions_shown(&c->keys[key], (size_t)shown);
    return world_failed(c->sim->world) == NULL;
}

/* Returns the key's index, or -1 for a twin. */
static int key_named(struct client *a, const struct resp_reply *name)
{
    int64_t key = name->len == 3 ? 10 * (name->data[1] - '0') + name->data[2] - '0' : -1;
    if (key < 0 || key >= KEYS)
        world_fail(a->of->sim->world, "listing", "a key is listed that nobody wrote");
    return key >= 0 && key < KEYS && name->data[0] == 'k' ? (int)key : -1;
}

static void check_listing(struct client *a, const struct resp_reply *r, bool with_values)
{
    int64_t shown[KEYS] = {VERSION_ABSENT};
    size_t step = with_values ? 2 : 1;
    for (size_t i = 0; i + step <= r->count; i += step) {
        int key = key_named(a, &r->items[i]);
        if (key >= 0)
            shown[key] = with_values ? version_in(&r->items[i + 1]) : VERSION_PRESENT;
        if (i > 0 &&
            slice_compare(resp_reply_text(&r->items[i - step]), resp_reply_text(&r->items[i])) >= 0)
            world_fail(a->of->sim->world, "listing", "keys are listed out of order");
    }
    for (unsigned key = 0; key < KEYS; key++)
        check_shown(a, "listing", key, a->of->keys[key].count, shown[key]);
}

static void check_dbsize(struct client *a, int64_t size)
{
    int64_t least = 0, most = 0;
    for (unsigned key = 0; key < KEYS; key++) {
        const struct versions *v = &a->of->keys[key];
        int64_t names = has_twin(a->of, key) ? 2 : 1;
        bool either = has_ttl(a->of, key);
        if (!either && !versions_may_show(v, a->floors[key], v->count, VERSION_ABSENT))
            least += names;
        if (either || versions_may_show(v, a->floors[key], v->count, VERSION_PRESENT))
            most += names;
    }
    if (size < least || size > most)
        world_fail(a->of->sim->world, "listing",
                   "DBSIZE is %" PRId64 ", and not %" PRId64 " to %" PRId64, size, least, most);
}

static void check_twins(struct client *a, unsigned key, const struct resp_reply *first,
                        const struct resp_reply *second)
{
    if (version_in(first) != version_in(second))
        world_fail(a->of->sim->world, "torn", "k%02u is at %" PRId64 " and its twin at %" PRId64,
                   key, version_in(first), version_in(second));
}

/* The reply has all keys, then the twins. */
static void check_restart(struct client *a, const struct resp_reply *r)
{
    struct keys_clients *c = a->of;
    struct process *p = c->sim->p[1];
    bool may_lose = !c->sim->sync_always && process_boot(p) != c->boot;
    uint64_t kept_us =
        c->timely && c->acked_us > UNSYNCED_US_MAX ? c->acked_us - UNSYNCED_US_MAX : 0;
    uint64_t newest_us = 0; /* when the last write that survived was sent */
    CHECK(r->count == KEYS + PAIRS);
    for (unsigned key = 0; key < KEYS; key++) {
        struct versions *v = &c->keys[key];
        a->floors[key] = may_lose ? versions_acked_before(v, kept_us) : v->floor;
        int64_t shown = version_in(&r->items[key]);
        if (!check_shown(a, "durable", key, v->count, shown))
            return;
        if (shown > 0 && !has_ttl(c, key) && v->all[shown].sent_us > newest_us)
            newest_us = v->all[shown].sent_us;
    }
    for (unsigned key = 0; key < KEYS; key++) {
        struct versions *v = &c->keys[key];
        int64_t shown = version_in(&r->items[key]);
        a->floors[key] = versions_acked_before(v, newest_us);
        if (has_ttl(c, key) || !check_shown(a, "gap", key, v->count, shown))
            continue;
        /* It is unknown which delete took effect, so record a new one in its place. */
        const struct version absent = {.deletes = true};
        versions_settle(v, shown == VERSION_ABSENT ? versions_send(v, absent) : (size_t)shown);
    }
    for (unsigned key = 0; key < PAIRS; key++)
        check_twins(a, key, &r->items[key], &r->items[KEYS + key]);
    c->life = process_life(p);
    c->boot = process_boot(p);
    c->audited_us = now_us(c);
}

/* --- requests --- */

static void expect(struct client *a, enum kind kind, unsigned key, size_t version)
{
    CHECK(a->sent < PIPELINE_MAX);
    a->requests[a->sent++] = (struct request){kind, key, version};
    world_after(a->of->sim->world, &a->event, PATIENCE_US);
}

static void ask_write(struct client *a, unsigned key)
{
    struct keys_clients *c = a->of;
    bool twins = has_twin(c, key), stays = key >= KEYS / 2;
    bool deletes = !stays && !has_ttl(c, key) && draw(c, 3) == 0;
    size_t n =
        versions_send(&c->keys[key], (struct version){.deletes = deletes, .sent_us = now_us(c)});
    expect(a, KIND_WRITE, key, n);
    if (twins && deletes)
        cluster_conn_say(&a->conn, a->id, "DEL k%02u t%02u\r\n", key, key);
    else if (twins)
        cluster_conn_say(&a->conn, a->id, "MSET k%02u %zu t%02u %zu\r\n", key, n, key, n);
    else if (deletes)
        cluster_conn_say(&a->conn, a->id, "DEL k%02u\r\n", key);
    else if (has_ttl(c, key))
        cluster_conn_say(&a->conn, a->id, "SET k%02u %zu PX %d\r\n", key, n, TTL_MS);
    else
        cluster_conn_say(&a->conn, a->id, "SET k%02u %zu\r\n", key, n);
}

/* Writes and reads of one of the client's own keys, sent at once. */
static void ask_pipeline(struct client *a)
{
    struct keys_clients *c = a->of;
    unsigned key = a->id + CLIENTS * draw(c, KEYS / CLIENTS);
    for (unsigned left = 1 + draw(c, PIPELINE_MAX); left > 0; left--) {
        if (draw(c, 3) > 0) {
            ask_write(a, key);
            continue;
        }
        expect(a, KIND_GET, key, c->keys[key].count);
        cluster_conn_say(&a->conn, a->id, "GET k%02u\r\n", key);
    }
}

static void ask_listing(struct client *a)
{
    static const struct {
        enum kind kind;
        const char *line;
    } listings[] = {{KIND_KEYS, "KEYS *"},     {KIND_KEYS, "LIST"},
                    {KIND_RANGE, "RANGE - +"}, {KIND_RANGE, "PREFIX k"},
                    {KIND_DBSIZE, "DBSIZE"},   {KIND_SCAN, "SCAN 0 COUNT 7"}};
    unsigned i = draw(a->of, ARRAY_SIZE(listings));
    memset(a->scanned, 0, sizeof(a->scanned));
    expect(a, listings[i].kind, 0, 0);
    cluster_conn_say(&a->conn, a->id, "%s\r\n", listings[i].line);
}

static void ask_audit(struct client *a)
{
    BUFFER_AUTO struct buffer line = {0};
    buffer_append_str(&line, "MGET");
    for (unsigned i = 0; i < KEYS + PAIRS; i++)
        buffer_printf(&line, " %c%02u", i < KEYS ? 'k' : 't', i % KEYS);
    expect(a, KIND_AUDIT, 0, 0);
    cluster_conn_say(&a->conn, a->id, "%.*s\r\n", (int)line.len, (const char *)line.data);
}

static void ask_any(struct client *a)
{
    struct keys_clients *c = a->of;
    unsigned what = draw(c, 10), key = draw(c, KEYS);
    if (what == 0) {
        ask_listing(a);
    } else if (what == 1) {
        expect(a, KIND_GET, key, SIZE_MAX);
        cluster_conn_say(&a->conn, a->id, "GET k%02u\r\n", key);
    } else if (what == 2 && c->standalone) {
        expect(a, KIND_PAIR, key % PAIRS, SIZE_MAX);
        cluster_conn_say(&a->conn, a->id, "MGET k%02u t%02u\r\n", key % PAIRS, key % PAIRS);
    } else if (what == 2 && c->timely) {
        uint64_t bound_us = MAXSTALE_MS * UINT64_C(1000) + STALE_US_MAX;
        a->floors[key] =
            versions_acked_before(&c->keys[key], now_us(c) > bound_us ? now_us(c) - bound_us : 0);
        expect(a, KIND_STALE, key, SIZE_MAX);
        cluster_conn_say(&a->conn, a->id, "AT LOCAL MAXSTALE %d GET k%02u\r\n", MAXSTALE_MS, key);
    } else if (what == 3 && !c->standalone && a->written.version > 0) {
        expect(a, KIND_TOKEN_GET, a->written.key, a->written.version);
        cluster_conn_say(&a->conn, a->id, "SESSION TOKEN\r\n");
    } else {
        ask_pipeline(a);
    }
}

/* Usually keeps the connection. Returns false if it finds no serving node. */
static bool connect_any(struct client *a, bool another)
{
    struct keys_clients *c = a->of;
    if (another || draw(c, 16) == 0)
        cluster_conn_close(&a->conn);
    if (a->conn.host != NULL)
        return true;
    a->written.version = 0;
    if (!c->standalone)
        return cluster_conn_any(&a->conn, c->sim, &c->random);
    struct cluster_host *h = cluster_sim_life(c->sim, 1);
    if (h != NULL)
        cluster_conn_open(&a->conn, h, draw(c, h->shards));
    return h != NULL;
}

static void think(struct client *a)
{
    a->sent = a->answered = 0;
    a->failed = false;
    world_after(a->of->sim->world, &a->event, 1 + draw(a->of, 2 * THINK_MEAN_US));
}

/* The connection is closed, and the outcome of its writes unknown. */
static void on_lost(void *ctx)
{
    struct client *a = ctx;
    for (unsigned i = a->answered; i < a->sent; i++)
        if (a->requests[i].kind == KIND_WRITE)
            versions_end(&a->of->keys[a->requests[i].key], a->requests[i].version,
                         VERSION_UNCERTAIN, now_us(a->of));
    think(a);
}

static void on_timer(struct world_event *event)
{
    struct client *a = container_of(event, struct client, event);
    struct keys_clients *c = a->of;
    bool restarted = c->standalone && c->life != process_life(c->sim->p[1]);
    if (a->sent > 0) {
        cluster_conn_close(&a->conn);
        on_lost(a);
        return;
    }
    if ((restarted && a->id > 0) || !connect_any(a, false)) {
        think(a);
        return;
    }
    a->called_us = now_us(c);
    for (unsigned key = 0; key < KEYS; key++)
        a->floors[key] = c->keys[key].floor;
    if (restarted)
        ask_audit(a);
    else
        ask_any(a);
}

/* --- replies --- */

static bool begins_with(const struct resp_reply *r, const char *word)
{
    return r->len >= strlen(word) && memcmp(r->data, word, strlen(word)) == 0;
}

static void on_error(struct client *a, const struct request *q, const struct resp_reply *r)
{
    static const char *const refusals[] = {"CLUSTERDOWN", "TRYAGAIN", "DISKFULL", "CLOCKSKEW",
                                           "LOADING",     "BEHIND",   "STALE",    "NOREPLICA"};
    struct keys_clients *c = a->of;
    bool refused = false;
    for (size_t i = 0; i < ARRAY_SIZE(refusals); i++)
        refused = refused || begins_with(r, refusals[i]);
    if (q->kind == KIND_DBSIZE) /* a count may need a flush, and so free space */
        refused = refused || begins_with(r, "ERR the keys could not be read: no space");
    if (!refused && !begins_with(r, "UNCERTAIN"))
        world_fail(c->sim->world, "reply", "client %u got -%.*s", a->id, (int)r->len, r->data);
    a->failed = true;
    if (q->kind != KIND_WRITE)
        return;
    if (refused && c->keys[q->key].all[q->version].shown)
        world_fail(c->sim->world, "read", "version %zu of k%02u was shown, and is refused",
                   q->version, q->key);
    versions_end(&c->keys[q->key], q->version, refused ? VERSION_GONE : VERSION_UNCERTAIN,
                 now_us(c));
}

static void on_scanned(struct client *a, const struct resp_reply *r)
{
    CHECK(r->count == 2);
    for (size_t i = 0; i < r->items[1].count; i++) {
        int key = key_named(a, &r->items[1].items[i]);
        if (key >= 0)
            a->scanned[key] = true;
    }
    struct slice cursor = resp_reply_text(&r->items[0]);
    if (slice_equal(cursor, slice_str("0"))) {
        for (unsigned key = 0; key < KEYS; key++)
            if (!a->scanned[key])
                check_shown(a, "listing", key, a->of->keys[key].count, VERSION_ABSENT);
    } else if (connect_any(a, !a->of->standalone && draw(a->of, 2) == 0)) {
        a->sent = a->answered = 0;
        expect(a, KIND_SCAN, 0, 0);
        cluster_conn_say(&a->conn, a->id, "SCAN %.*s COUNT 7\r\n", (int)cursor.len, cursor.data);
    }
}

static void on_token(struct client *a, const struct request *q, const struct resp_reply *r)
{
    if (r->len > TOKEN_BYTES || !connect_any(a, true))
        return;
    a->floors[q->key] = q->version;
    expect(a, KIND_TOKEN_SET, 0, 0);
    expect(a, KIND_AFTER_TOKEN, q->key, SIZE_MAX);
    cluster_conn_say(&a->conn, a->id, "SESSION TOKEN %.*s\r\nAT LOCAL GET k%02u\r\n", (int)r->len,
                     r->data, q->key);
}

static void on_result(struct client *a, const struct request *q, const struct resp_reply *r)
{
    struct keys_clients *c = a->of;
    struct versions *v = &c->keys[q->key];
    size_t end = q->version < v->count ? q->version : v->count;
    switch (q->kind) {
    case KIND_WRITE:
        versions_end(v, q->version, VERSION_ACKED, now_us(c));
        a->floors[q->key] = q->version;
        a->written = *q;
        c->acked_us = now_us(c);
        break;
    case KIND_GET:
        check_shown(a, "read", q->key, end, version_in(r));
        break;
    case KIND_KEYS:
    case KIND_RANGE:
        check_listing(a, r, q->kind == KIND_RANGE);
        break;
    case KIND_DBSIZE:
        check_dbsize(a, r->integer);
        break;
    case KIND_SCAN:
        on_scanned(a, r);
        break;
    case KIND_PAIR:
        CHECK(r->count == 2);
        check_twins(a, q->key, &r->items[0], &r->items[1]);
        check_shown(a, "read", q->key, end, version_in(&r->items[0]));
        break;
    case KIND_AUDIT:
        check_restart(a, r);
        break;
    case KIND_TOKEN_GET:
        on_token(a, q, r);
        break;
    case KIND_TOKEN_SET:
        break;
    case KIND_AFTER_TOKEN:
        if (!a->failed)
            check_shown(a, "token", q->key, end, version_in(r));
        break;
    case KIND_STALE:
        check_shown(a, "stale", q->key, end, version_in(r));
        break;
    }
    c->kinds |= 1u << q->kind;
    c->done++;
}

static void on_reply(void *ctx, const struct resp_reply *r)
{
    struct client *a = ctx;
    CHECK(a->answered < a->sent);
    if (process_dying(a->conn.host->p)) /* a real torcd would have exited before this reply */
        return;
    const struct request q = a->requests[a->answered++];
    if (r->type == RESP_REPLY_ERROR)
        on_error(a, &q, r);
    else
        on_result(a, &q, r);
    if (a->answered == a->sent)
        think(a);
}

/* --- public functions --- */

struct keys_clients *keys_clients_new(struct cluster_sim *s, bool standalone, bool timely)
{
    static const struct cluster_conn_ops ops = {.reply = on_reply, .lost = on_lost};
    struct keys_clients *c = mem_zalloc(sizeof(*c));
    c->sim = s;
    c->random = world_prng(s->world, "keys clients", 0);
    c->standalone = standalone;
    c->timely = timely;
    for (unsigned key = 0; key < KEYS; key++)
        versions_init(&c->keys[key]);
    for (unsigned i = 0; i < CLIENTS; i++) {
        struct client *a = &c->clients[i];
        *a = (struct client){
            .of = c, .id = i, .event.fire = on_timer, .conn = {.ops = &ops, .ctx = a}};
        think(a);
    }
    return c;
}

void keys_clients_free(struct keys_clients *c)
{
    for (unsigned i = 0; i < CLIENTS; i++) {
        CHECK(c->clients[i].conn.host == NULL);
        world_cancel(c->sim->world, &c->clients[i].event);
    }
    for (unsigned key = 0; key < KEYS; key++)
        versions_free(&c->keys[key]);
    free(c);
}

void keys_clients_mark(struct keys_clients *c)
{
    c->kinds = 0;
}

bool keys_clients_served(const struct keys_clients *c)
{
    uint32_t wanted = (1u << KIND_PAIR) - 1;
    wanted |= c->standalone ? 1u << KIND_PAIR : 1u << KIND_AFTER_TOKEN;
    wanted |= !c->standalone && c->timely ? 1u << KIND_STALE : 0;
    return (c->kinds & wanted) == wanted;
}

uint64_t keys_clients_done(const struct keys_clients *c)
{
    return c->done;
}
