#include "sim/cluster/quorum/cluster_values.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "cluster/state/cluster_numbers.h"
#include "group/quorums.h"
#include "ring/slot.h"
#include "sim/node/cluster_conn.h"

#define THINK_MEAN_US 20000
#define PATIENCE_US   12000000 /* longer than cluster-timeout */
#define OVER_US       11000000 /* twice cluster-timeout: in transit, then at the coordinator */
#define KEYS          4        /* per client; the last one is a counter */
#define WRITES_MAX    4096     /* per key; after that the key is only read */
#define FLUSHES_MAX   16
#define FLUSH_EVERY   500 /* mean requests between flushes, in runs that have flushes */
#define TEXT_BYTES    256

/* Write 0 represents the key's initial absence. cluster_values.h defines "stands" and "beaten". */
struct write {
    bool deletes;
    bool stands;
    uint64_t beaten_us; /* requests sent after this must not see the write; 0: not beaten */
    uint64_t stands_us; /* when `stands` became true */
    uint64_t over_us;   /* after this the write can't get a new stamp and win late */
};

struct value {
    unsigned sent;
    struct write *writes;
    uint64_t added, added_sent; /* counter: sums of the acknowledged and the sent increments */
    unsigned flush;             /* index of the last flush in `writes` */
    uint64_t flushed;           /* `added` when the last flush was sent */
};

enum ask { ASK_MAKE, ASK_SET, ASK_DEL, ASK_ADD, ASK_GET, ASK_USE, ASK_FLUSH };

struct client {
    struct cluster_values *of;
    unsigned id;
    struct world_event event;
    struct cluster_conn conn;
    struct value values[KEYS];
    /* the request in flight */
    bool busy;
    char error[TEXT_BYTES]; /* the first error reply; "": none */
    enum ask ask;
    unsigned replies; /* outstanding replies */
    struct value *value;
    unsigned owner, key, write;
    uint64_t sent_us, added; /* added: INCRBY's amount, or the acknowledged sum before a GET */
};

/* Between a FLUSHDB and its OK, only some nodes know of the flush. A concurrent write may be
 * flushed or survive, and reads may show old values. An unanswered flush may take effect later or
 * never, so another one is sent. Its OK means that the earlier one took effect or never will,
 * because each flush names the keyspace epoch that it applies to. */
struct flushing {
    uint64_t sent_us, over_us; /* start (0: none yet) and end (0: running) of the last flush */
    bool asked;                /* a client waits for the answer */
    bool open;                 /* the outcome is unknown, so the flush must be sent again */
    unsigned left;
};

/* Requests sent after since_us must succeed: see cluster_values_demand(). */
struct demand {
    unsigned but; /* the exempt node; 0: nothing is demanded */
    bool reads;
    uint64_t since_us;
};

struct cluster_values {
    struct cluster_sim *sim;
    struct prng random, flush_random;
    struct flushing flush;
    struct demand demand;
    struct client clients[CLUSTER_VALUES_CLIENTS];
    uint64_t done;
    uint32_t wrote, read; /* a bit for each node that served a write or read since the mark */
    bool made, rests;
};

static struct world *world_of(const struct client *c)
{
    return c->of->sim->world;
}

/* --- the model of writes --- */

static void beat(struct write *w, uint64_t now_us)
{
    if (w->beaten_us == 0)
        w->beaten_us = now_us;
}

/* Records that a request sent at sent_us acknowledged or read write n. That write beats all writes
 * that stood before sent_us. */
static void won(struct cluster_values *of, struct value *v, unsigned n, uint64_t sent_us)
{
    uint64_t now_us = world_now_us(of->sim->world);
    for (unsigned i = 0; i <= v->sent; i++)
        if (i != n && v->writes[i].stands && v->writes[i].stands_us < sent_us &&
            v->writes[i].over_us < sent_us)
            beat(&v->writes[i], now_us);
    if (!v->writes[n].stands)
        v->writes[n].stands_us = now_us;
    v->writes[n].stands = true;
}

static bool beside_flush(const struct client *c)
{
    const struct flushing *f = &c->of->flush;
    return f->sent_us != 0 && (f->over_us == 0 || f->over_us >= c->sent_us);
}

/* A write concurrent with a flush may have been flushed, so it beats no other write. */
static void acknowledged(struct client *c)
{
    struct write *w = &c->value->writes[c->write];
    w->over_us = world_now_us(world_of(c));
    won(c->of, c->value, c->write, beside_flush(c) ? 0 : c->sent_us);
}

static bool was_beaten(const struct client *c, const struct write *w)
{
    return w->beaten_us != 0 && w->beaten_us < c->sent_us;
}

static void wrong(struct client *c, const char *checker, int64_t shown)
{
    world_fail(world_of(c), checker, "client %u at node %u reads %" PRId64 " from key %c%u:%u",
               c->id, process_id(c->conn.host->p), shown, c->key == KEYS - 1 ? 'c' : 'v', c->owner,
               c->key);
}

/* Checks a read. shown is 0 if the key is absent, which any of several DELs may explain. */
static void seen(struct client *c, unsigned shown)
{
    struct value *v = c->value;
    bool may = false;
    if (shown > v->sent || (shown > 0 && v->writes[shown].deletes)) {
        wrong(c, "beaten", shown);
        return;
    }
    if (beside_flush(c))
        return;
    unsigned only = 0, nothings = 0;
    for (unsigned n = 0; n <= v->sent; n++) {
        const struct write *w = &v->writes[n];
        if ((shown > 0 ? n != shown : n > 0 && !w->deletes) || was_beaten(c, w))
            continue;
        may = true;
        only = n;
        nothings++;
    }
    if (!may)
        wrong(c, "beaten", shown);
    else if (nothings == 1)
        won(c->of, v, only, c->sent_us);
}

static void seen_count(struct client *c, int64_t shown)
{
    bool beside = beside_flush(c);
    uint64_t most = c->value->added_sent + (beside ? c->value->flushed : 0);
    if ((shown < (int64_t)c->added && !beside) || shown > (int64_t)most)
        wrong(c, "count", shown);
}

/* --- flushes --- */

/* Models a flush as a DEL of each key. Writes acknowledged before it must never reappear. */
static void flush_sent(struct cluster_values *v)
{
    v->flush.asked = true;
    if (v->flush.open)
        return; /* a retry of the same flush */
    v->flush.sent_us = world_now_us(v->sim->world);
    v->flush.over_us = 0;
    v->flush.left--;
    for (unsigned i = 0; i < CLUSTER_VALUES_CLIENTS * KEYS; i++) {
        struct value *value = &v->clients[i / KEYS].values[i % KEYS];
        value->flush = ++value->sent;
        value->flushed = value->added;
        value->writes[value->flush] = (struct write){.deletes = true, .over_us = UINT64_MAX};
    }
}

static void flushed(struct cluster_values *v)
{
    world_mark(v->sim->world, "quorum_flushed");
    v->flush.over_us = world_now_us(v->sim->world);
    v->flush.asked = v->flush.open = false;
    for (unsigned i = 0; i < CLUSTER_VALUES_CLIENTS * KEYS; i++) {
        struct value *value = &v->clients[i / KEYS].values[i % KEYS];
        value->writes[value->flush].over_us = v->flush.over_us;
        won(v, value, value->flush, v->flush.sent_us);
        value->added_sent -= value->flushed;
        value->added = 0;
    }
}

/* A refused flush never took effect. `error` is "" if there was no reply. */
static void flush_failed(struct cluster_values *v, const char *error)
{
    v->flush.asked = false;
    v->flush.open |= error[0] == '\0' || error[0] == 'U';
    if (v->flush.open)
        return;
    v->flush.over_us = world_now_us(v->sim->world);
    for (unsigned i = 0; i < CLUSTER_VALUES_CLIENTS * KEYS; i++) {
        struct value *value = &v->clients[i / KEYS].values[i % KEYS];
        beat(&value->writes[value->flush], v->flush.sent_us);
    }
}

static bool flush_due(struct cluster_values *v)
{
    const struct flushing *f = &v->flush;
    return !f->asked &&
           (f->open || (f->left > 0 && prng_below(&v->flush_random, FLUSH_EVERY) == 0));
}

/* --- requests --- */

static void again(struct client *c)
{
    c->busy = false;
    if (!c->of->rests)
        world_after(world_of(c), &c->event, 1 + prng_below(&c->of->random, 2 * THINK_MEAN_US));
}

/* Starts a request that expects `replies` replies. Returns the connection to send it on. */
static struct cluster_conn *asks(struct client *c, unsigned replies)
{
    c->busy = true;
    c->error[0] = '\0';
    c->replies = replies;
    c->sent_us = world_now_us(c->of->sim->world);
    return &c->conn;
}

#define USE "KEYSPACE USE " CLUSTER_VALUES_SPACE "\r\n"

static void ask_write(struct client *c)
{
    struct value *v = c->value;
    if (c->key == KEYS - 1) {
        uint64_t by = 1 + prng_below(&c->of->random, 9);
        c->ask = ASK_ADD;
        c->added = by;
        v->added_sent += by;
        cluster_conn_say(asks(c, 2), c->id, USE "INCRBY c%u:%u %" PRIu64 "\r\n", c->owner, c->key,
                         by);
        return;
    }
    unsigned n = c->write = ++v->sent;
    v->writes[n] = (struct write){.deletes = prng_below(&c->of->random, 5) == 0,
                                  .over_us = world_now_us(world_of(c)) + OVER_US};
    c->ask = v->writes[n].deletes ? ASK_DEL : ASK_SET;
    if (c->ask == ASK_DEL)
        cluster_conn_say(asks(c, 2), c->id, USE "DEL v%u:%u\r\n", c->owner, c->key);
    else
        cluster_conn_say(asks(c, 2), c->id, USE "SET v%u:%u %u\r\n", c->owner, c->key, n);
}

static void ask(struct client *c)
{
    struct prng *random = &c->of->random;
    bool writes = prng_below(random, 2) == 0;
    c->owner = writes ? c->id : (unsigned)prng_below(random, CLUSTER_VALUES_CLIENTS);
    c->key = (unsigned)prng_below(random, KEYS);
    c->value = &c->of->clients[c->owner].values[c->key];
    if (!c->of->made) {
        c->ask = ASK_MAKE;
        cluster_conn_say(asks(c, 2), c->id,
                         "CLUSTER SET quorum-keyspaces yes\r\n"
                         "KEYSPACE CREATE " CLUSTER_VALUES_SPACE " MODE QUORUM REPLICAS 3\r\n");
    } else if (flush_due(c->of)) {
        c->ask = ASK_USE; /* must succeed first, or FLUSHDB would hit another keyspace */
        cluster_conn_say(asks(c, 1), c->id, USE);
    } else if (writes && c->value->sent < WRITES_MAX) {
        ask_write(c);
    } else {
        c->ask = ASK_GET;
        c->added = c->value->added;
        cluster_conn_say(asks(c, 2), c->id, USE "GET %c%u:%u\r\n", c->key == KEYS - 1 ? 'c' : 'v',
                         c->owner, c->key);
    }
}

/* Called after KEYSPACE USE has succeeded. */
static void ask_flush(struct client *c)
{
    const struct flushing *f = &c->of->flush;
    if (f->asked || (!f->open && f->left == 0)) { /* another client was first */
        again(c);
        return;
    }
    c->ask = ASK_FLUSH;
    flush_sent(c->of);
    cluster_conn_say(asks(c, 1), c->id, "FLUSHDB\r\n");
}

static bool is_demanded(const struct client *c)
{
    const struct demand *d = &c->of->demand;
    return d->but != 0 && c->sent_us > d->since_us && process_id(c->conn.host->p) != d->but &&
           (c->ask == ASK_SET || c->ask == ASK_DEL ||
            (d->reads && (c->ask == ASK_GET || c->ask == ASK_ADD)));
}

static void look_demand(const struct client *c, const char *why)
{
    if (is_demanded(c))
        world_fail(world_of(c), "majority",
                   "client %u at node %u is not served, though only %u is "
                   "cut off: %s",
                   c->id, process_id(c->conn.host->p), c->of->demand.but, why);
}

static void fire(struct world_event *event)
{
    struct client *c = container_of(event, struct client, event);
    if (c->busy) { /* timed out */
        look_demand(c, "no answer");
        if (c->ask == ASK_FLUSH)
            flush_failed(c->of, "");
        cluster_conn_close(&c->conn);
        again(c);
        return;
    }
    if (!cluster_conn_any(&c->conn, c->of->sim, &c->of->random)) {
        again(c);
        return;
    }
    ask(c);
    world_after(world_of(c), &c->event, PATIENCE_US);
}

/* --- replies --- */

static void failed(struct client *c)
{
    static const char *const known[] = {"CLUSTERDOWN", "TRYAGAIN",
                                        "CLOCKSKEW",   "UNCERTAIN",
                                        "LOADING",     "MOVED", /* from a removed node */
                                        "DISKFULL",    "ERR there is no keyspace"};
    bool fine = c->ask == ASK_MAKE;
    for (size_t i = 0; i < ARRAY_SIZE(known); i++)
        fine |= strncmp(c->error, known[i], strlen(known[i])) == 0;
    if (!fine)
        world_fail(world_of(c), "reply", "client %u: an error that none should get: %s", c->id,
                   c->error);
    if (c->ask == ASK_FLUSH)
        flush_failed(c->of, c->error);
    if (c->ask == ASK_MAKE && strstr(c->error, "exists already") != NULL)
        c->of->made = true;
    world_mark(world_of(c), c->error[0] == 'U' ? "answer_uncertain" : "answer_refused");
    cluster_conn_close(&c->conn); /* try another node */
    again(c);
}

static void answered(struct client *c, const struct resp_reply *r)
{
    struct slice text = resp_reply_text(r);
    char digits[24] = "0";
    if (r->type != RESP_REPLY_NIL && text.data != NULL && text.len < sizeof(digits)) {
        memcpy(digits, text.data, text.len);
        digits[text.len] = '\0';
    }
    if (c->ask == ASK_MAKE)
        c->of->made = true;
    else if (c->ask == ASK_SET || c->ask == ASK_DEL)
        acknowledged(c);
    else if (c->ask == ASK_FLUSH)
        flushed(c->of);
    else if (c->ask == ASK_ADD)
        c->value->added += beside_flush(c) ? 0 : c->added;
    else if (c->key == KEYS - 1)
        seen_count(c, strtoll(digits, NULL, 10));
    else
        seen(c, (unsigned)strtoul(digits, NULL, 10));
}

static void on_reply(void *ctx, const struct resp_reply *r)
{
    struct client *c = ctx;
    struct cluster_values *v = c->of;
    CHECK(c->busy && c->replies > 0);
    world_note(v->sim->world, process_id(c->conn.host->p),
               "client %u gets type %d, %" PRId64 ", %.*s", c->id, r->type, r->integer, (int)r->len,
               r->data != NULL ? (const char *)r->data : "");
    if (r->type == RESP_REPLY_ERROR && c->error[0] == '\0') {
        struct slice text = resp_reply_text(r);
        snprintf(c->error, sizeof(c->error), "%.*s", (int)text.len, (const char *)text.data);
    }
    if (--c->replies > 0)
        return;
    if (c->error[0] != '\0') {
        look_demand(c, c->error);
        failed(c);
        return;
    }
    if (c->ask == ASK_USE) {
        ask_flush(c);
        return;
    }
    if (is_demanded(c))
        world_mark(v->sim->world, "served_while_one_is_cut_off");
    answered(c, r);
    unsigned node = process_id(c->conn.host->p);
    if (c->ask == ASK_SET || c->ask == ASK_DEL || c->ask == ASK_ADD)
        v->wrote |= 1u << node;
    else if (c->ask == ASK_GET)
        v->read |= 1u << node;
    v->done++;
    again(c);
}

static void on_lost(void *ctx)
{
    struct client *c = ctx;
    if (c->busy && c->ask == ASK_FLUSH)
        flush_failed(c->of, "");
    if (c->busy)
        again(c);
}

static const struct cluster_conn_ops conn_ops = {.reply = on_reply, .lost = on_lost};

/* --- public functions --- */

struct cluster_values *cluster_values_new(struct cluster_sim *s)
{
    struct cluster_values *v = mem_zalloc(sizeof(*v));
    v->sim = s;
    v->random = world_prng(s->world, "cluster values", 0);
    v->flush_random = world_prng(s->world, "cluster values flushed", 0);
    v->flush.left = prng_below(&v->flush_random, 2) == 0 ? FLUSHES_MAX : 0;
    for (unsigned i = 0; i < CLUSTER_VALUES_CLIENTS; i++) {
        struct client *c = &v->clients[i];
        c->of = v;
        c->id = i;
        c->event.fire = fire;
        c->conn.ops = &conn_ops;
        c->conn.ctx = c;
        for (unsigned k = 0; k < KEYS; k++) {
            c->values[k].writes = mem_zalloc((WRITES_MAX + FLUSHES_MAX + 1) * sizeof(struct write));
            c->values[k].writes[0].stands = true;
        }
    }
    return v;
}

void cluster_values_free(struct cluster_values *v)
{
    for (unsigned i = 0; i < CLUSTER_VALUES_CLIENTS; i++) {
        cluster_conn_close(&v->clients[i].conn);
        world_cancel(v->sim->world, &v->clients[i].event);
        for (unsigned k = 0; k < KEYS; k++)
            free(v->clients[i].values[k].writes);
    }
    free(v);
}

void cluster_values_begin(struct cluster_values *v)
{
    for (unsigned i = 0; i < CLUSTER_VALUES_CLIENTS; i++)
        again(&v->clients[i]);
}

void cluster_values_rest(struct cluster_values *v)
{
    v->rests = true;
}

void cluster_values_mark(struct cluster_values *v)
{
    v->wrote = v->read = 0;
}

void cluster_values_demand(struct cluster_values *v, unsigned but, bool reads)
{
    v->demand = (struct demand){.but = but, .reads = reads};
    v->demand.since_us = world_now_us(v->sim->world);
}

static bool is_member(const struct cluster_values *v, unsigned node)
{
    const struct cluster_state *state = cluster_sim_newest(v->sim);
    return state != NULL && cluster_state_member(state, node) != NULL;
}

const char *cluster_values_missing(const struct cluster_values *v, unsigned but)
{
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        if (!is_member(v, i) || i == but)
            continue;
        if (!(v->wrote >> i & 1))
            return "a node takes no writes into the quorum keyspace";
        if (!(v->read >> i & 1))
            return "a node answers no reads from the quorum keyspace";
    }
    return NULL;
}

/* Returns NULL if the node has no open replica of the place. */
static struct replica *replica_at(const struct cluster_values *v, unsigned node, unsigned place)
{
    struct cluster_host *h = cluster_sim_host(v->sim, node);
    struct quorum *q = h != NULL ? quorums_find(cluster_host_groups(h, place), place) : NULL;
    return q != NULL ? quorum_replica(q) : NULL;
}

static const char *compare(const struct cluster_values *v, const char *space, bool seen)
{
    const struct cluster_state *state = cluster_sim_newest(v->sim);
    const struct cluster_keyspace *k =
        state != NULL ? cluster_state_keyspace(state, slice_str(space)) : NULL;
    if (k == NULL)
        return "the quorum keyspace is not there";
    for (unsigned p = 0; p < v->sim->partitions; p++) {
        unsigned place = slot_place(k->layer, p, v->sim->partitions);
        const struct ring_row *row = ring_map_row(cluster_state_map(state), k->layer, p);
        const struct dots *first = NULL;
        for (unsigned i = 0; i < row->owners.count; i++) {
            const struct replica *r = replica_at(v, (unsigned)row->owners.list[i].node, place);
            struct replica_status status;
            if (r == NULL)
                return "an owner has no replica of the quorum keyspace";
            replica_status(r, &status);
            if (!status.sure)
                return "a replica is still in doubt after a power cut";
            if (!seen)
                continue;
            first = first != NULL ? first : replica_seen(r);
            if (!dots_cover(first, replica_seen(r)) || !dots_cover(replica_seen(r), first))
                return "replicas have not seen the same writes";
        }
    }
    return NULL;
}

/* Appends the node's row of the key to `out`. Returns false if the node is not running. */
static bool row_at(const struct cluster_values *v, unsigned node, const struct cluster_keyspace *k,
                   const char *name, struct buffer *out)
{
    struct cluster_host *h = cluster_sim_host(v->sim, node);
    if (h == NULL)
        return false;
    struct key key =
        key_make(slice_str(name), k->incarnation, v->sim->partitions, h->node->hash_seed);
    key.partition = (uint16_t)slot_place(k->layer, key.partition, v->sim->partitions);
    /* The stamp of a row of siblings depends on the floor at the time when it was stored. */
    if (cluster_numbers(cluster_sim_newest(v->sim), k).siblings)
        cluster_sim_row(h, &key, out);
    else
        cluster_sim_row_whole(h, &key, out);
    return true;
}

const char *cluster_values_key_apart(const struct cluster_values *v, const char *space,
                                     const char *name)
{
    const struct cluster_state *state = cluster_sim_newest(v->sim);
    const struct cluster_keyspace *k = cluster_state_keyspace(state, slice_str(space));
    unsigned partition = key_make(slice_str(name), 0, v->sim->partitions, 0).partition;
    const struct ring_row *row = ring_map_row(cluster_state_map(state), k->layer, partition);
    BUFFER_AUTO struct buffer first = {0};
    bool any = false;
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        BUFFER_AUTO struct buffer held = {0};
        if (!is_member(v, i))
            continue;
        if (!row_at(v, i, k, name, &held))
            return "a member does not run";
        if (!ring_set_has_node(&row->owners, i)) {
            if (held.len > 0)
                return "a node that is no owner has kept a row";
            continue;
        }
        if (any && !slice_equal(buffer_slice(&first), buffer_slice(&held)))
            return "replicas have different rows";
        if (!any)
            buffer_append_slice(&first, buffer_slice(&held));
        any = true;
    }
    return NULL;
}

const char *cluster_values_seen_apart(const struct cluster_values *v, const char *space)
{
    return compare(v, space, true);
}

const char *cluster_values_apart(const struct cluster_values *v)
{
    const char *why = cluster_values_seen_apart(v, CLUSTER_VALUES_SPACE);
    for (unsigned i = 0; why == NULL && i < CLUSTER_VALUES_CLIENTS * KEYS; i++) {
        char name[16];
        unsigned key = i % KEYS;
        snprintf(name, sizeof(name), "%c%u:%u", key == KEYS - 1 ? 'c' : 'v', i / KEYS, key);
        why = cluster_values_key_apart(v, CLUSTER_VALUES_SPACE, name);
    }
    return why;
}

const char *cluster_values_doubted(const struct cluster_values *v, const char *space)
{
    return compare(v, space, false);
}

uint64_t cluster_values_done(const struct cluster_values *v)
{
    return v->done;
}
