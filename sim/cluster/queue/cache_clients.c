#include "sim/cluster/queue/cache_clients.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "command/upkeep/weighed.h"
#include "node/sizes.h"
#include "store/engine_page.h"
#include "store/engine_tally.h"

#define CLIENTS         6
#define THINK_US        80000
#define SHARED_KEYS     240 /* every eighth is a list */
#define OWN_KEYS        24  /* of each client, behind the shared ones */
#define KEYS            (SHARED_KEYS + CLIENTS * OWN_KEYS)
#define BURST_KEYS      12
#define VALUE_BYTES     100
#define LIMIT_BYTES     20000
#define ROOMY_BYTES     (KEYS * 400)
#define FLOOR_PERCENT   75
#define TTL_MS_MAX      3000
#define LONG_TTL        "EX 1000000"
#define CHECK_US        250000
#define CUT_PERCENT_MIN 90 /* of the limit, while a link is broken */
#define CUT_PERCENT_MAX 140
#define SLOW_WRITE_US   40000 /* between two writes while a link is broken */

enum stage { STAGE_FAULTS, STAGE_SLOW, STAGE_CUT_CACHE, STAGE_CUT_QUOTA, STAGE_MENDED, STAGE_OVER };
enum kind { KIND_ROOMY, KIND_MIXED, KIND_GROWING, KINDS };

struct client {
    struct queue_client client;
    struct cache_clients *of;
    unsigned turn, pinned; /* pinned: an own key that surely has no TTL; 0: none */
    uint32_t unsure;       /* own keys, a bit each: a write with a TTL may still be on its way */
};

struct cache_clients {
    struct queue_scene *scene;
    struct client clients[CLIENTS];
    enum kind kind;
    uint64_t check_us;
    struct newest { /* of a partition, at the replica that had applied most */
        uint64_t index, bytes;
    } newest[CLUSTER_SIM_PARTITIONS];
    bool was_full;
    enum stage stage;
    uint64_t stage_until_us, write_us;
    unsigned next_key;
};

static const char *name_of(const struct cache_clients *c)
{
    return c->scene->homed ? "q" : "0";
}

/* Returns -1 until the node knows the limit. */
static int limited_db(const struct cache_clients *c, const struct cluster_host *h)
{
    int db = h != NULL ? node_space_find(h->node, slice_str(name_of(c))) : -1;
    return db >= 0 && (h->node->keyspaces.limited >> db & 1) ? db : -1;
}

/* --- recounts --- */

struct recount {
    uint64_t lasting_bytes, expiring_bytes;
    uint64_t sure_bytes; /* of the expiring ones, those that are far from their end */
    bool failed;
};

static void recount(struct cluster_host *h, unsigned db, struct recount *parts)
{
    for (unsigned k = 0; k < KEYS; k++) {
        char name[16];
        struct record r;
        snprintf(name, sizeof(name), "k%u", k);
        const struct key key = node_key(h->node, db, slice_str(name));
        const struct shard *s = h->parts[key.partition % h->shards].shard;
        struct recount *part = &parts[key.partition];
        int st = engine_load(s->engine, &key, &r); /* it leaves cold rows cold */
        part->failed |= st != 0 && st != ST_NOTFOUND;
        if (st != 0 || !record_live(&r, s->now_ms))
            continue;
        uint64_t bytes = record_typed(&r) ? weighed_head(key.bytes, r.value)
                                          : engine_key_weight(key.bytes, r.value.len);
        *(record_expiry(&r) == 0 ? &part->lasting_bytes : &part->expiring_bytes) += bytes;
        part->sure_bytes += record_expiry(&r) > s->now_ms + UINT64_C(100000000) ? bytes : 0;
    }
}

static void check_tallies(struct cache_clients *c, struct cluster_host *h, unsigned db)
{
    struct recount parts[CLUSTER_SIM_PARTITIONS] = {0};
    recount(h, db, parts);
    for (unsigned p = 0; p < h->node->partitions; p++) {
        const struct shard *s = h->parts[p % h->shards].shard;
        const struct recount *r = &parts[p];
        const struct weight_sum *sum =
            engine_tally_weight(s->engine, node_keyspace(h->node, db), (uint16_t)p, s->now_ms);
        uint64_t index = engine_partition(s->engine, (uint16_t)p)->index;
        if (sum == NULL || r->failed)
            continue;
        if (sum->lasting.bytes != r->lasting_bytes || sum->expiring.bytes > r->expiring_bytes ||
            sum->expiring.bytes < r->sure_bytes)
            world_fail(c->scene->sim->world, "tally",
                       "partition %u has %" PRIu64 " + %" PRIu64 " bytes, but a tally of %" PRIu64
                       " + %" PRIu64,
                       p, r->lasting_bytes, r->expiring_bytes, sum->lasting.bytes,
                       sum->expiring.bytes);
        if (index >= c->newest[p].index)
            c->newest[p] = (struct newest){index, r->lasting_bytes + r->sure_bytes};
    }
}

/* Returns the size without keys that have a short TTL, on which clocks may disagree. */
static uint64_t check(struct cache_clients *c)
{
    struct cluster_sim *sim = c->scene->sim;
    uint64_t bytes = 0;
    c->check_us = queue_now_us(c->scene) + CHECK_US;
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        struct cluster_host *h = cluster_sim_host(sim, i);
        int db = limited_db(c, h);
        if (db < 0)
            continue;
        check_tallies(c, h, (unsigned)db);
        if (c->kind == KIND_ROOMY && sizes_of(h->node, (unsigned)db).evictions > 0)
            world_fail(sim->world, "evicted", "keys were evicted although all fit");
    }
    for (unsigned p = 0; p < sim->partitions; p++)
        bytes += c->newest[p].bytes;
    c->was_full |= bytes > LIMIT_BYTES;
    uint64_t percent = 100 * bytes / LIMIT_BYTES;
    if ((c->stage == STAGE_CUT_CACHE || c->stage == STAGE_CUT_QUOTA) &&
        (percent < CUT_PERCENT_MIN || percent > CUT_PERCENT_MAX))
        world_fail(sim->world, percent < CUT_PERCENT_MIN ? "undersize" : "oversize",
                   "a %s is at %" PRIu64 " %% of its limit while a link is broken",
                   c->stage == STAGE_CUT_CACHE ? "cache" : "quota", percent);
    else if (c->kind == KIND_GROWING && c->was_full && bytes < LIMIT_BYTES * FLOOR_PERCENT / 100)
        world_fail(sim->world, "evicted", "%" PRIu64 " of %u bytes are left", bytes, LIMIT_BYTES);
    return bytes;
}

/* --- own keys, which are pinned in turn --- */

static void on_pinned(struct queue_client *a, uint32_t key, enum queue_outcome outcome,
                      const struct resp_reply *r)
{
    struct client *client = container_of(a, struct client, client);
    if (outcome == QUEUE_DONE && r->type == RESP_REPLY_INTEGER && r->integer == 1)
        client->pinned = key;
}

static void on_exists(struct queue_client *a, uint32_t key, enum queue_outcome outcome,
                      const struct resp_reply *r)
{
    if (outcome == QUEUE_DONE && r->type == RESP_REPLY_INTEGER && r->integer == 0 &&
        !(container_of(a, struct client, client)->unsure >> key % OWN_KEYS & 1))
        world_fail(a->scene->sim->world, "evicted", "k%u is gone, although it had no TTL", key);
}

static void on_released(struct queue_client *a, uint32_t key, enum queue_outcome outcome,
                        const struct resp_reply *r)
{
    if (outcome == QUEUE_UNCERTAIN)
        container_of(a, struct client, client)->unsure |= 1u << key % OWN_KEYS;
}

static unsigned own_key(const struct client *client)
{
    return SHARED_KEYS + client->client.id * OWN_KEYS + client->turn % OWN_KEYS;
}

/* The next key is the client's least recently used one, so the hand may just have chosen it. */
static void ask_own(struct client *client)
{
    struct queue_client *a = &client->client;
    if (client->pinned != 0)
        queue_send(a, on_exists, client->pinned, "EXISTS k%u", client->pinned);
    client->pinned = 0;
    queue_send(a, on_released, own_key(client), "SET k%u %0*u " LONG_TTL, own_key(client),
               VALUE_BYTES, 0);
    client->turn++;
    queue_send(a, on_pinned, own_key(client), "PERSIST k%u", own_key(client));
}

/* --- shared keys --- */

static void ask_mixed(struct queue_client *a)
{
    unsigned list = queue_draw(a->scene, SHARED_KEYS / 8) * 8;
    unsigned k = list + 1 + queue_draw(a->scene, 7), other = (k + 8) % SHARED_KEYS;
    int len = 1 + (int)queue_draw(a->scene, 2 * VALUE_BYTES);
    switch (queue_draw(a->scene, 8)) {
    case 0:
        queue_send(a, NULL, 0, "SET k%u %0*u PX %u", k, len, 0,
                   1 + queue_draw(a->scene, TTL_MS_MAX));
        break;
    case 1:
        queue_send(a, NULL, 0, "DEL k%u k%u", k, list);
        break;
    case 2:
        queue_send(a, NULL, 0, "MSETEX 2 k%u %0*u k%u 1 " LONG_TTL, k, len, 0, other);
        break;
    case 3:
        queue_send(a, NULL, 0, "MULTI");
        queue_send(a, NULL, 0, "RPUSH k%u 1 2 3 4 5 6 7 8 9", list);
        queue_send(a, NULL, 0, "LTRIM k%u 0 29", list);
        queue_send(a, NULL, 0, "EXPIRE k%u %u", list, len % 2 ? 2 : 1000000);
        queue_send(a, NULL, 0, "EXEC");
        break;
    case 4:
        queue_send(a, NULL, 0, "RENAME k%u k%u", k, other);
        break;
    default:
        queue_send(a, NULL, 0, "SET k%u %0*u " LONG_TTL, k, len, 0);
    }
}

/* --- a broken link --- */

static void on_slow_write(struct queue_client *a, uint32_t arg, enum queue_outcome outcome,
                          const struct resp_reply *r)
{
    if (container_of(a, struct client, client)->of->stage == STAGE_CUT_CACHE &&
        outcome == QUEUE_DONE && r->type == RESP_REPLY_ERROR &&
        strstr((const char *)r->data, "without a TTL") != NULL)
        world_fail(a->scene->sim->world, "undersize", "a quota that has room says -%s", r->data);
}

static void ask_slowly(struct cache_clients *c, struct queue_client *a)
{
    if (c->stage >= STAGE_MENDED) {
        queue_send(a, NULL, 0, "EXPIRE k%u 1000000", c->next_key++ % SHARED_KEYS);
    } else if (c->write_us <= queue_now_us(c->scene)) {
        c->write_us = queue_now_us(c->scene) + SLOW_WRITE_US;
        queue_send(a, on_slow_write, 0, "SET k%u %0*u %s", c->next_key++ % SHARED_KEYS, VALUE_BYTES,
                   0, c->stage == STAGE_CUT_QUOTA ? "" : LONG_TTL);
    }
}

/* Gossip does not notice it. Half of the time it is broken in only one direction. */
static void break_link(struct queue_scene *scene)
{
    unsigned from = 1 + queue_draw(scene, 3), to = 1 + (from + queue_draw(scene, 2)) % 3;
    net_block(scene->sim->net, from, to);
    if (queue_draw(scene, 2) == 0)
        net_block(scene->sim->net, to, from);
}

/* Returns whether all stages are over. */
static bool stages_step(struct cache_clients *c)
{
    static const uint64_t seconds[STAGE_OVER + 1] = {
        [STAGE_SLOW] = 10, [STAGE_CUT_CACHE] = 15, [STAGE_CUT_QUOTA] = 35, [STAGE_MENDED] = 10};
    if (c->stage == STAGE_OVER || queue_now_us(c->scene) < c->stage_until_us)
        return c->stage == STAGE_OVER;
    c->stage++;
    c->stage_until_us = queue_now_us(c->scene) + seconds[c->stage] * 1000000;
    world_trace(c->scene->sim->world, 0, "cache", {"stage", c->stage});
    if (c->stage == STAGE_CUT_CACHE)
        break_link(c->scene);
    else if (c->stage == STAGE_MENDED)
        net_heal(c->scene->sim->net);
    return false;
}

/* --- the run --- */

static void ask(struct queue_client *a)
{
    struct client *client = container_of(a, struct client, client);
    struct cache_clients *c = client->of;
    if (c->check_us <= queue_now_us(c->scene))
        check(c);
    if (c->scene->phase >= QUEUE_CALM)
        return;
    if (limited_db(c, a->conn.host) < 0) {
        queue_send(a, NULL, 0, "KEYSPACE ALTER %s MAXSIZE %u POLICY volatile-lru FORCE", name_of(c),
                   c->kind == KIND_ROOMY ? ROOMY_BYTES : LIMIT_BYTES);
        return;
    }
    if (c->stage != STAGE_FAULTS) {
        ask_slowly(c, a);
        return;
    }
    ask_own(client);
    if (c->kind != KIND_GROWING)
        ask_mixed(a);
    for (unsigned n = 0; c->kind == KIND_GROWING && n < BURST_KEYS; n++)
        queue_send(a, NULL, 0, "SET k%u %0*u " LONG_TTL, queue_draw(c->scene, SHARED_KEYS),
                   VALUE_BYTES, 0);
}

struct cache_clients *cache_clients_new(struct queue_scene *scene)
{
    struct cache_clients *c = mem_zalloc(sizeof(*c));
    c->scene = scene;
    c->kind = (enum kind)queue_draw(scene, KINDS);
    world_trace(scene->sim->world, 0, "cache", {"kind", c->kind});
    for (unsigned i = 0; i < CLIENTS; i++) {
        c->clients[i].of = c;
        queue_client_begin(&c->clients[i].client, scene, ask, THINK_US);
        c->clients[i].client.hears_errors = true; /* OOM, and RENAME of an evicted key */
    }
    return c;
}

void cache_clients_free(struct cache_clients *c)
{
    for (unsigned i = 0; i < CLIENTS; i++)
        queue_client_end(&c->clients[i].client);
    free(c);
}

bool cache_clients_ready(struct cache_clients *c)
{
    if (c->scene->phase == QUEUE_DRAIN)
        return c->was_full && (c->kind != KIND_GROWING || c->scene->standalone || stages_step(c));
    uint64_t bytes = check(c);
    for (unsigned i = 1; i <= (c->scene->standalone ? 1 : 3); i++) {
        const struct cluster_host *h = cluster_sim_host(c->scene->sim, i);
        int db = limited_db(c, h);
        if (db < 0)
            return false;
        const struct keyspace_size size = sizes_of(h->node, (unsigned)db);
        world_trace(c->scene->sim->world, i, "size", {"known", size.known}, {"bytes", size.bytes},
                    {"evictable", size.evictable_bytes}, {"recount", bytes});
        if (!size.known || size.bytes < bytes || size.bytes > h->node->keyspaces.limit[db].bytes)
            return false;
    }
    return c->scene->waiting == 0;
}
