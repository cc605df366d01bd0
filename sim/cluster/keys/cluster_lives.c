#include "sim/cluster/keys/cluster_lives.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "sim/node/cluster_conn.h"

#define THINK_MEAN_US 20000
#define PATIENCE_US   12000000 /* longer than cluster-timeout */
#define KEYS          8        /* keys that a client tracks at a time */
#define LOOKS_MAX     4        /* reads of an expired key before it is dropped */
#define SCRIPT_EVERY  3
#define HOUR_MS       UINT64_C(3600000)
#define SECONDS_MS    12000
#define SLACK_US      ((SIM_CLOCK_SKEW_MS + CLUSTER_LIVES_APART_MS) * UINT64_C(1000))

struct life {      /* a key with a TTL; times are simulated true time */
    uint64_t name; /* the number in the key's name; 0: unused slot */
    uint64_t there_until_us, gone_from_us;
    unsigned looks; /* how often the key was found expired */
};

enum ask { ASK_SET, ASK_SET_TWO, ASK_EXPIRE, ASK_GET, ASK_TTL };

struct client {
    struct cluster_lives *of;
    unsigned id;
    struct world_event event;
    struct cluster_conn conn;
    struct life keys[KEYS];
    /* the request in flight */
    bool busy, refused;
    enum ask ask;
    unsigned replies; /* outstanding replies */
    struct life *key, *other;
    uint64_t sent_us, life_ms;
};

struct cluster_lives {
    struct cluster_sim *sim;
    struct prng random, script_random;
    struct client clients[CLUSTER_LIVES_CLIENTS];
    uint64_t names, done;
    uint32_t wrote, read; /* a bit for each node that served a write or read since the mark */
    bool died;
};

/* --- requests --- */

static void again(struct client *c)
{
    c->busy = false;
    world_after(c->of->sim->world, &c->event, 1 + prng_below(&c->of->random, 2 * THINK_MEAN_US));
}

/* Starts a request that expects `replies` replies. Returns the connection to send it on. */
static struct cluster_conn *asks(struct client *c, unsigned replies)
{
    c->busy = true;
    c->refused = false;
    c->replies = replies;
    c->sent_us = world_now_us(c->of->sim->world);
    return &c->conn;
}

/* Returns a TTL of some seconds, biased to short ones, or of an hour, which outlasts any run. */
static uint64_t draw_life_ms(struct prng *random)
{
    if (prng_below(random, 3) == 0)
        return HOUR_MS;
    return 1000 + prng_below(random, prng_below(random, 2) == 0 ? 3000 : SECONDS_MS);
}

static struct life *free_key(struct client *c, const struct life *but)
{
    for (unsigned i = 0; i < KEYS; i++) {
        if (c->keys[i].name == 0 && &c->keys[i] != but)
            return &c->keys[i];
    }
    return NULL;
}

/* Decides at random whether to send the request as a script. */
static bool is_script(struct client *c)
{
    if (prng_below(&c->of->script_random, SCRIPT_EVERY) != 0)
        return false;
    world_mark(c->of->sim->world, "by_script");
    return true;
}

/* The script sets a relative TTL, or an absolute expiry that it computes from TIME. */
static void script_set(struct client *c)
{
    if (c->other != NULL)
        cluster_conn_say(
            asks(c, 1), c->id,
            "EVAL \"for _, k in ipairs(KEYS) do redis.call('SET', k, 'v', 'PX', ARGV[1]) "
            "end\" 2 t%" PRIu64 " t%" PRIu64 " %" PRIu64 "\r\n",
            c->key->name, c->other->name, c->life_ms);
    else if (prng_below(&c->of->script_random, 2) == 0)
        cluster_conn_say(
            asks(c, 1), c->id,
            "EVAL \"return redis.call('SET', KEYS[1], 'v', 'PX', ARGV[1])\" 1 t%" PRIu64 " %" PRIu64
            "\r\n",
            c->key->name, c->life_ms);
    else
        cluster_conn_say(
            asks(c, 1), c->id,
            "EVAL \"local t = redis.call('TIME') return redis.call('SET', KEYS[1], 'v', "
            "'PXAT', t[1] * 1000 + math.floor(t[2] / 1000) + ARGV[1])\" 1 t%" PRIu64 " %" PRIu64
            "\r\n",
            c->key->name, c->life_ms);
}

static void ask_set(struct client *c, struct life *key)
{
    struct life *other = prng_below(&c->of->random, 3) == 0 ? free_key(c, key) : NULL;
    c->ask = other != NULL ? ASK_SET_TWO : ASK_SET;
    c->key = key;
    c->other = other;
    c->life_ms = draw_life_ms(&c->of->random);
    key->name = ++c->of->names;
    if (other != NULL)
        other->name = ++c->of->names;
    if (is_script(c)) {
        script_set(c);
        return;
    }
    if (other == NULL) {
        cluster_conn_say(asks(c, 1), c->id, "SET t%" PRIu64 " v PX %" PRIu64 "\r\n", key->name,
                         c->life_ms);
        return;
    }
    cluster_conn_say(asks(c, 4), c->id,
                     "MULTI\r\nSET t%" PRIu64 " v PX %" PRIu64 "\r\nSET t%" PRIu64 " v PX %" PRIu64
                     "\r\nEXEC\r\n",
                     key->name, c->life_ms, other->name, c->life_ms);
}

/* Half of the scripts do not declare the key. */
static void say_about(struct client *c, const char *command, const char *argument)
{
    uint64_t name = c->key->name;
    if (!is_script(c))
        cluster_conn_say(asks(c, 1), c->id, "%s t%" PRIu64 " %s\r\n", command, name, argument);
    else if (prng_below(&c->of->script_random, 2) == 0)
        cluster_conn_say(asks(c, 1), c->id,
                         "EVAL \"return redis.call('%s', KEYS[1], unpack(ARGV))\" 1 t%" PRIu64
                         " %s\r\n",
                         command, name, argument);
    else
        cluster_conn_say(asks(c, 1), c->id,
                         "EVAL \"return redis.call('%s', unpack(ARGV))\" 0 t%" PRIu64 " %s\r\n",
                         command, name, argument);
}

static void ask_about(struct client *c, struct life *key)
{
    uint64_t what = prng_below(&c->of->random, 12);
    char life[24];
    c->key = key;
    if (what == 0 && key->looks == 0) {
        c->ask = ASK_EXPIRE;
        c->life_ms = draw_life_ms(&c->of->random);
        snprintf(life, sizeof(life), "%" PRIu64, c->life_ms);
        say_about(c, "PEXPIRE", life);
    } else if (what <= 4) {
        c->ask = ASK_TTL;
        say_about(c, "PTTL", "");
    } else {
        c->ask = ASK_GET;
        say_about(c, "GET", "");
    }
}

/* Ends a request that failed or has an unknown outcome. Stops tracking the keys of a write. */
static void forget(struct client *c)
{
    if (c->ask == ASK_SET_TWO)
        *c->other = (struct life){0};
    if (c->ask <= ASK_EXPIRE)
        *c->key = (struct life){0};
    again(c);
}

static void fire(struct world_event *event)
{
    struct client *c = container_of(event, struct client, event);
    if (c->busy) { /* timed out */
        cluster_conn_close(&c->conn);
        forget(c);
        return;
    }
    if (!cluster_conn_any(&c->conn, c->of->sim, &c->of->random)) {
        again(c);
        return;
    }
    struct life *key = &c->keys[prng_below(&c->of->random, KEYS)];
    if (key->name == 0)
        ask_set(c, key);
    else
        ask_about(c, key);
    world_after(c->of->sim->world, &c->event, PATIENCE_US);
}

/* --- replies --- */

static void wrong(struct client *c, const char *checker, const char *what)
{
    const struct life *key = c->key;
    uint64_t now_us = world_now_us(c->of->sim->world);
    world_fail(c->of->sim->world, checker,
               "client %u at node %u, key t%" PRIu64 ": %s: asked %" PRId64
               " ms and answered %" PRId64 " ms before it may be gone, %" PRId64 " and %" PRId64
               " before it has to be",
               c->id, process_id(c->conn.host->p), key->name, what,
               ((int64_t)key->there_until_us - (int64_t)c->sent_us) / 1000,
               ((int64_t)key->there_until_us - (int64_t)now_us) / 1000,
               ((int64_t)key->gone_from_us - (int64_t)c->sent_us) / 1000,
               ((int64_t)key->gone_from_us - (int64_t)now_us) / 1000);
}

static void seen_gone(struct client *c)
{
    struct life *key = c->key;
    if (world_now_us(c->of->sim->world) < key->there_until_us)
        wrong(c, "died_early", "it is gone");
    c->of->died = true;
    if (++key->looks == LOOKS_MAX)
        *key = (struct life){0};
}

static void seen_there(struct client *c)
{
    if (c->key->looks > 0)
        wrong(c, "came_back", "it was gone, and is there");
    else if (c->sent_us > c->key->gone_from_us)
        wrong(c, "lives_on", "it is there");
}

/* Checks a PTTL result, which counts from some moment between request and reply. */
static void seen_left(struct client *c, int64_t left_ms)
{
    uint64_t now_us = world_now_us(c->of->sim->world), left_us = (uint64_t)left_ms * 1000;
    if (left_ms < 0) {
        seen_gone(c);
        return;
    }
    seen_there(c);
    if (now_us + left_us + 1000 < c->key->there_until_us)
        wrong(c, "ttl", "PTTL is too short");
    else if (c->sent_us + left_us > c->key->gone_from_us)
        wrong(c, "ttl", "PTTL is too long");
}

static void written(struct client *c, struct life *key)
{
    uint64_t life_us = c->life_ms * 1000, now_us = world_now_us(c->of->sim->world);
    key->there_until_us = c->sent_us + life_us - SLACK_US;
    key->gone_from_us = now_us + life_us + SLACK_US;
    key->looks = 0;
}

static void failed(struct client *c, const struct resp_reply *r)
{
    static const char *const known[] = {"CLUSTERDOWN", "TRYAGAIN", "CLOCKSKEW", "UNCERTAIN",
                                        "EXECABORT",   "LOADING",  "DISKFULL"};
    struct slice text = resp_reply_text(r);
    bool fine = false;
    CHECK(text.data != NULL);
    for (size_t i = 0; i < ARRAY_SIZE(known); i++)
        fine |= text.len > strlen(known[i]) && memcmp(text.data, known[i], strlen(known[i])) == 0;
    if (!fine)
        world_fail(c->of->sim->world, "reply", "client %u: an error that none should get: %.*s",
                   c->id, (int)text.len, (const char *)text.data);
    world_mark(c->of->sim->world, text.data[0] == 'U' ? "answer_uncertain" : "answer_refused");
    cluster_conn_close(&c->conn); /* try another node */
    forget(c);
}

static void answered(struct client *c, const struct resp_reply *r)
{
    if (c->ask == ASK_GET && r->type == RESP_REPLY_NIL)
        seen_gone(c);
    else if (c->ask == ASK_GET)
        seen_there(c);
    else if (c->ask == ASK_TTL)
        seen_left(c, r->integer);
    else if (c->ask == ASK_EXPIRE && r->integer == 0)
        seen_gone(c);
    else if (c->ask == ASK_EXPIRE && c->sent_us > c->key->gone_from_us)
        wrong(c, "lives_on", "PEXPIRE finds it");
    else
        written(c, c->key);
    if (c->ask == ASK_SET_TWO)
        written(c, c->other);
}

static void on_reply(void *ctx, const struct resp_reply *r)
{
    struct client *c = ctx;
    struct cluster_lives *l = c->of;
    CHECK(c->busy && c->replies > 0);
    world_note(l->sim->world, process_id(c->conn.host->p),
               "client %u gets type %d, %" PRId64 ", %.*s", c->id, r->type, r->integer, (int)r->len,
               r->data != NULL ? (const char *)r->data : "");
    c->refused |= r->type == RESP_REPLY_ERROR;
    if (--c->replies > 0)
        return;
    if (c->refused) {
        failed(c, r);
        return;
    }
    answered(c, r);
    unsigned node = process_id(c->conn.host->p);
    if (c->ask <= ASK_EXPIRE)
        l->wrote |= 1u << node;
    else
        l->read |= 1u << node;
    l->done++;
    again(c);
}

static void on_lost(void *ctx)
{
    struct client *c = ctx;
    if (c->busy)
        forget(c);
}

static const struct cluster_conn_ops conn_ops = {.reply = on_reply, .lost = on_lost};

/* --- public functions --- */

struct cluster_lives *cluster_lives_new(struct cluster_sim *s)
{
    struct cluster_lives *l = mem_zalloc(sizeof(*l));
    l->sim = s;
    l->random = world_prng(s->world, "cluster lives", 0);
    l->script_random = world_prng(s->world, "cluster lives scripts", 0);
    for (unsigned i = 0; i < CLUSTER_LIVES_CLIENTS; i++) {
        struct client *c = &l->clients[i];
        c->of = l;
        c->id = i;
        c->event.fire = fire;
        c->conn.ops = &conn_ops;
        c->conn.ctx = c;
    }
    return l;
}

void cluster_lives_free(struct cluster_lives *l)
{
    for (unsigned i = 0; i < CLUSTER_LIVES_CLIENTS; i++) {
        cluster_conn_close(&l->clients[i].conn);
        world_cancel(l->sim->world, &l->clients[i].event);
    }
    free(l);
}

void cluster_lives_begin(struct cluster_lives *l)
{
    for (unsigned i = 0; i < CLUSTER_LIVES_CLIENTS; i++)
        again(&l->clients[i]);
}

void cluster_lives_mark(struct cluster_lives *l)
{
    l->wrote = l->read = 0;
    l->died = false;
}

const char *cluster_lives_missing(const struct cluster_lives *l, unsigned but)
{
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        if (!l->sim->in[i] || i == but)
            continue;
        if (!(l->wrote >> i & 1))
            return "a node takes no writes";
        if (!(l->read >> i & 1))
            return "a node answers no reads";
    }
    return l->died ? NULL : "no key dies";
}

uint64_t cluster_lives_done(const struct cluster_lives *l)
{
    return l->done;
}
