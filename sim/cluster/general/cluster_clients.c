#include "sim/cluster/general/cluster_clients.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "sim/world/kv_machine.h"

#define THINK_MEAN_US 30000
#define PATIENCE_US   4000000
#define HISTORY_MAX   200000
#define PAD_BYTES_MAX 600

struct client {
    struct cluster_clients *of;
    unsigned id;
    struct world_event event;
    struct cluster_host *host; /* where its request is; NULL: none is under way */
    struct list_node link;     /* in the host's requests */
    struct group_proposal proposal;
    struct group_read read;
    struct linear_op asked;
    uint64_t since_us;
    size_t op;
    unsigned partition;
};

struct cluster_clients {
    struct cluster_sim *sim;
    struct prng random;
    struct history history;
    struct client clients[CLUSTER_CLIENTS];
    uint64_t clock, done, next_op;
    int64_t next_value;
    bool quiet;
    uint64_t served, all; /* bits: partitions that did since the mark; that keys are in */
};

struct key cluster_clients_key(const struct node *node, unsigned key, uint8_t bytes[8])
{
    return key_make(kv_key(key, bytes), KV_KEYSPACE, node->partitions, node->hash_seed);
}

static void again(struct client *client, uint64_t mean_us)
{
    struct cluster_clients *c = client->of;
    world_after(c->sim->world, &client->event, 1 + prng_below(&c->random, 2 * mean_us));
}

static void over(struct client *client)
{
    list_remove(&client->link);
    client->host = NULL;
    if (!client->of->quiet)
        again(client, THINK_MEAN_US);
}

static void answered(struct client *client, int64_t result)
{
    struct cluster_clients *c = client->of;
    history_return(&c->history, client->op, ++c->clock, result);
    c->done++;
    c->served |= UINT64_C(1) << client->partition;
    over(client);
}

static void refused(struct client *client)
{
    history_refused(&client->of->history, client->op);
    over(client);
}

static void proposal_done(struct group_proposal *p, int st, struct slice bytes)
{
    struct client *client = container_of(p, struct client, proposal);
    struct kv_result result;
    if (st == 0 && kv_result_decode(bytes, &result) == 0 && result.outcome == KV_DONE)
        answered(client, result.value);
    else if (st == 0)
        world_fail(client->of->sim->world, "damage_served", "a command met a damaged value");
    else if (st == ST_UNCERTAIN)
        over(client);
    else
        refused(client);
}

static void read_done(struct group_read *r, int st)
{
    struct client *client = container_of(r, struct client, read);
    struct cluster_host *h = client->host;
    struct group *g = groups_find(h->groups, client->partition);
    uint8_t bytes[KV_KEY_BYTES];
    struct record record;
    int64_t value = LINEAR_ABSENT;
    if (st == 0 && g != NULL) {
        struct key key = cluster_clients_key(h->node, (unsigned)client->asked.key, bytes);
        st = group_look(g, &key, &record);
    }
    const char *wrong = st == 0 ? kv_value_read(client->asked.key, record.value, &value) : NULL;
    if (wrong != NULL)
        world_fail(client->of->sim->world, "damage_served", "a value is %s", wrong);
    else if (g != NULL && (st == 0 || st == ST_NOTFOUND))
        answered(client, value);
    else
        refused(client);
}

/* Keys divisible by three are only counted; the others are set. */
static struct linear_op draw(struct cluster_clients *c)
{
    struct linear_op op = {.key = prng_below(&c->random, CLUSTER_CLIENT_KEYS)};
    uint64_t what = prng_below(&c->random, 10);
    op.expected = LINEAR_ABSENT;
    if (what < 3) {
        op.kind = LINEAR_READ;
    } else if (op.key % 3 == 0) {
        op.kind = LINEAR_INCR;
        op.arg = 1;
    } else if (what < 8) {
        op.kind = LINEAR_WRITE;
        op.arg = ++c->next_value;
    } else if (what < 9) {
        op.kind = LINEAR_DELETE;
    } else {
        op.kind = LINEAR_CAS;
        op.arg = ++c->next_value;
        op.expected = (int64_t)prng_below(&c->random, (uint64_t)c->next_value);
    }
    return op;
}

/* Any of those who believe that they lead: whoever is wrong must not answer. */
static struct cluster_host *leader(struct cluster_clients *c, unsigned partition)
{
    struct cluster_host *hosts[CLUSTER_SIM_NODES];
    unsigned count = 0;
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        struct cluster_host *h = cluster_sim_host(c->sim, i);
        struct group *g = h != NULL ? groups_find(h->groups, partition) : NULL;
        if (g != NULL && group_leads(g))
            hosts[count++] = h;
    }
    return count > 0 ? hosts[prng_below(&c->random, count)] : NULL;
}

static int send(struct client *client, struct group *g)
{
    struct cluster_clients *c = client->of;
    const struct linear_op *op = &client->asked;
    BUFFER_AUTO struct buffer bytes = {0};
    struct kv_command command = {.kind = op->kind,
                                 .op = ++c->next_op,
                                 .key = op->key,
                                 .arg = op->arg,
                                 .expected = op->expected,
                                 .pad_bytes = (uint32_t)prng_below(&c->random, PAD_BYTES_MAX)};
    list_node_init(&client->proposal.link);
    list_node_init(&client->read.link);
    if (op->kind == LINEAR_READ)
        return group_read(g, &client->read);
    kv_command_encode(&bytes, &command);
    return group_propose(g, &client->proposal, buffer_slice(&bytes));
}

static void ask(struct client *client)
{
    struct cluster_clients *c = client->of;
    uint8_t bytes[KV_KEY_BYTES];
    struct linear_op op = draw(c);
    op.client = client->id;
    client->asked = op;
    client->partition =
        key_make(kv_key(op.key, bytes), KV_KEYSPACE, c->sim->partitions, 0).partition;
    struct cluster_host *h = leader(c, client->partition);
    if (h == NULL || history_call(&c->history, &op, ++c->clock, &client->op) != 0) {
        again(client, THINK_MEAN_US);
        return;
    }
    client->host = h;
    client->since_us = world_now_us(c->sim->world);
    list_push_back(&h->requests, &client->link);
    process_ready(h->p);
    if (send(client, groups_find(h->groups, client->partition)) != 0)
        refused(client);
    else
        world_after(c->sim->world, &client->event, PATIENCE_US);
}

static void fire(struct world_event *event)
{
    struct client *client = container_of(event, struct client, event);
    if (client->host == NULL) {
        if (!client->of->quiet)
            ask(client);
        return;
    }
    group_cancel(&client->proposal);
    group_read_cancel(&client->read);
    over(client);
}

/* --- outside --- */

struct cluster_clients *cluster_clients_new(struct cluster_sim *s)
{
    struct cluster_clients *c = mem_zalloc(sizeof(*c));
    c->sim = s;
    c->random = world_prng(s->world, "cluster clients", 0);
    c->history.ops_max = HISTORY_MAX;
    for (unsigned i = 0; i < CLUSTER_CLIENT_KEYS; i++) {
        uint8_t bytes[KV_KEY_BYTES];
        c->all |=
            UINT64_C(1) << key_make(kv_key(i, bytes), KV_KEYSPACE, s->partitions, 0).partition;
    }
    for (unsigned i = 0; i < CLUSTER_CLIENTS; i++) {
        struct client *client = &c->clients[i];
        client->of = c;
        client->id = i;
        client->event.fire = fire;
        client->proposal.done = proposal_done;
        client->read.done = read_done;
        list_node_init(&client->link);
        list_node_init(&client->proposal.link);
        list_node_init(&client->read.link);
    }
    return c;
}

void cluster_clients_free(struct cluster_clients *c)
{
    for (unsigned i = 0; i < CLUSTER_CLIENTS; i++)
        world_cancel(c->sim->world, &c->clients[i].event);
    history_free(&c->history);
    free(c);
}

/* The process dies: what it was asked may have happened or not. */
void cluster_clients_stopping(struct cluster_clients *c, struct cluster_host *h)
{
    for (unsigned i = 0; i < CLUSTER_CLIENTS; i++) {
        struct client *client = &c->clients[i];
        if (client->host != h)
            continue;
        list_remove(&client->proposal.link);
        list_remove(&client->read.link);
        over(client);
    }
}

void cluster_clients_plain(struct cluster_clients *c, struct cluster_host *h)
{
    for (unsigned i = 0; i < CLUSTER_CLIENT_KEYS; i++) {
        BUFFER_AUTO struct buffer value = {0};
        uint8_t bytes[KV_KEY_BYTES];
        struct linear_op op = {.key = i, .kind = LINEAR_WRITE, .arg = ++c->next_value};
        struct kv_command command = {
            .kind = op.kind, .op = ++c->next_op, .key = i, .arg = op.arg, .pad_bytes = 40};
        struct key key = cluster_clients_key(h->node, i, bytes);
        size_t id;
        op.expected = LINEAR_ABSENT;
        kv_value_encode(&value, &command, op.arg);
        CHECK(history_call(&c->history, &op, ++c->clock, &id) == 0);
        shard_put(h->shard, &key, buffer_slice(&value), 0);
        history_return(&c->history, id, ++c->clock, 0);
    }
    process_ready(h->p);
}

void cluster_clients_begin(struct cluster_clients *c)
{
    for (unsigned i = 0; i < CLUSTER_CLIENTS; i++)
        again(&c->clients[i], THINK_MEAN_US);
}

void cluster_clients_mark(struct cluster_clients *c)
{
    c->served = 0;
}

bool cluster_clients_lively(const struct cluster_clients *c)
{
    return c->served == c->all;
}

void cluster_clients_quiet(struct cluster_clients *c)
{
    c->quiet = true;
}

bool cluster_clients_idle(const struct cluster_clients *c)
{
    for (unsigned i = 0; i < CLUSTER_CLIENTS; i++) {
        if (c->clients[i].host != NULL)
            return false;
    }
    return true;
}

uint64_t cluster_clients_done(const struct cluster_clients *c)
{
    return c->done;
}

const struct history *cluster_clients_history(const struct cluster_clients *c)
{
    return &c->history;
}
