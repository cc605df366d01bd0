#include "sim/cluster/slow/slow_clients_workload.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "sim/cluster/slow/twins.h"

#define MACHINE_BYTES   (2u << 20)
#define SMALL_BYTES     1000
#define SHORT_BYTES     3000
#define LONG_BYTES      100000
#define STEP_BYTES      50   /* in a tick: a long value takes 200 s */
#define LONE_STEP_BYTES 1000 /* 10 s, which is still too slow if others wait */
#define EACH_NODE       10

struct client { /* of the party; it connects again after each reply */
    struct cluster_conn conn;
    unsigned node, shard, served;
    size_t step_bytes, sent; /* step_bytes 0: it is absent */
    bool reads;
};

struct party {
    struct client slow[CLUSTER_SIM_NODES * EACH_NODE], fast;
    struct buffer upload;
};

static void on_reply(void *ctx, const struct resp_reply *reply)
{
    struct client *client = ctx;
    client->served += reply->type != RESP_REPLY_ERROR;
    cluster_conn_close(&client->conn);
}

static void on_lost(void *ctx)
{
}

static void client_step(struct twin *t, struct client *client)
{
    static const struct cluster_conn_ops ops = {.reply = on_reply, .lost = on_lost};
    const struct party *p = t->ctx;
    struct cluster_conn *c = &client->conn;
    if (client->step_bytes == 0)
        return;
    if (c->host == NULL) {
        *c = (struct cluster_conn){.ops = &ops, .ctx = client, .throttled = true};
        cluster_conn_open(c, cluster_sim_life(&t->sim, client->node), client->shard);
        client->sent = 0;
    }
    struct slice request = client->reads ? slice_str("GET long\r\n") : buffer_slice(&p->upload);
    size_t bytes = request.len - client->sent < client->step_bytes ? request.len - client->sent
                                                                   : client->step_bytes;
    if (bytes > 0 && c->in.len == 0) {
        cluster_conn_send(c, slice_make(request.data + client->sent, bytes));
        client->sent += bytes;
    }
    c->readable_bytes = client->step_bytes;
    process_ready(c->host->p);
    if (!session_tick(c->session))
        cluster_conn_close(c);
}

static void tick(struct twin *t)
{
    struct party *p = t->ctx;
    for (size_t i = 0; i < ARRAY_SIZE(p->slow); i++)
        client_step(t, &p->slow[i]);
    client_step(t, &p->fast);
    for (unsigned node = 1; node <= t->nodes; node++) {
        uint64_t bytes = budget_memory(&cluster_sim_life(&t->sim, node)->node->large.budget);
        if (bytes > MACHINE_BYTES / 3 + 6 * LONG_BYTES)
            world_fail(t->sim.world, "memory", "node %u has %" PRIu64 " bytes in flight", node,
                       bytes);
    }
}

static void begin(struct twin *t)
{
    enum { SENDERS, READERS, BOTH, SCENES } scene = world_seed(t->sim.world) / 4 % SCENES;
    struct party *p = t->ctx = mem_zalloc(sizeof(*p));
    char fill[64];
    buffer_printf(&p->upload, "*3\r\n$3\r\nSET\r\n$4\r\nfile\r\n$%d\r\n%0*d\r\n", LONG_BYTES,
                  LONG_BYTES, 0);
    snprintf(fill, sizeof(fill), "SETRANGE long %d x\r\n", LONG_BYTES - 1);
    twin_order(t, fill);
    for (unsigned node = 1; node <= t->nodes; node++) {
        struct large *large = &cluster_sim_life(&t->sim, node)->node->large;
        large->machine_bytes = MACHINE_BYTES;
        budget_resize(&large->budget, MACHINE_BYTES);
        large->budget.small_bytes = SMALL_BYTES;
    }
    for (unsigned i = 0; t->slow && i < t->nodes * EACH_NODE; i++)
        p->slow[i] = (struct client){.node = 1 + i / EACH_NODE,
                                     .shard = (unsigned)prng_below(&t->random, t->sim.shards),
                                     .step_bytes = STEP_BYTES,
                                     .reads = scene == BOTH ? i % 2 : scene == READERS};
}

static void party_leave(struct party *p)
{
    for (size_t i = 0; i < ARRAY_SIZE(p->slow); i++) {
        cluster_conn_close(&p->slow[i].conn);
        p->slow[i].step_bytes = p->slow[i].served = 0;
    }
    cluster_conn_close(&p->fast.conn);
    p->fast.step_bytes = 0;
}

static const char *fast_unserved(struct twin *t)
{
    const struct party *p = t->ctx;
    return p->fast.served > 0 ? NULL : "a fast client's long request is not answered";
}

static const char *lone_unserved(struct twin *t)
{
    const struct party *p = t->ctx;
    return p->slow[0].served > 0 ? NULL : "a slow client that harms nobody is not served";
}

static void verify(struct twin *t)
{
    struct party *p = t->ctx;
    if (!t->slow)
        return;
    p->fast = (struct client){.node = 1, .step_bytes = LONG_BYTES / 10};
    twin_wait_until(t, "starved", fast_unserved);
    party_leave(p);
    /* Now a long value needs the overdraft. It can't lapse, but nobody else wants it. */
    struct large *large = &cluster_sim_life(&t->sim, 1)->node->large;
    large->machine_bytes = UINT64_C(8) * LONG_BYTES;
    budget_resize(&large->budget, large->machine_bytes);
    p->slow[0].step_bytes = LONE_STEP_BYTES;
    twin_wait_until(t, "starved", lone_unserved);
}

static void end(struct twin *t)
{
    struct party *p = t->ctx;
    party_leave(p);
    buffer_free(&p->upload);
    free(p);
}

static void run(struct world *w, struct workload_counts *ret_counts)
{
    static const struct twins_case slow_clients = {.keys = 2,
                                                   .value_bytes = SHORT_BYTES,
                                                   .think_ms = 200,
                                                   .begin = begin,
                                                   .tick = tick,
                                                   .verify = verify,
                                                   .end = end};
    twins_run(w, &slow_clients, ret_counts);
}

const struct workload workload_slow_clients = {
    .name = "slow_clients",
    .about = "clients that send or read long values slowly, compared with none",
    .keeps_rows = "nothing is deleted",
    .operations_min = 100,
    .alone = run,
};
