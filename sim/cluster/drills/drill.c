#include "sim/cluster/drills/drill.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/glob.h"
#include "base/mem.h"
#include "group/quorums.h"
#include "ring/slot.h"

#define PARTITIONS    4
#define PATIENCE_MS   60000
#define POLL_MS       50
#define HEARD_MS      1000 /* nodes retry a restored link within this time */
#define SKEW_US       450000
#define COMMAND_BYTES 512

static bool failed(const struct drill *d)
{
    return world_failed(d->sim.world) != NULL;
}

static uint64_t now_ms(const struct drill *d)
{
    return world_now_us(d->sim.world) / 1000;
}

void drill_wait(struct drill *d, uint64_t ms)
{
    if (!failed(d))
        world_run_until(d->sim.world, world_now_us(d->sim.world) + ms * 1000);
}

void drill_check(struct drill *d, bool holds, const char *what)
{
    if (!holds)
        world_fail(d->sim.world, d->name, "%s", what);
}

bool drill_coin(struct drill *d)
{
    return prng_below(&d->random, 2) == 0;
}

uint64_t drill_terms(struct drill *d)
{
    uint64_t sum = 0;
    for (unsigned node = 1; node <= DRILL_NODES; node++) {
        struct cluster_host *h = cluster_sim_life(&d->sim, node);
        for (unsigned p = 0; h != NULL && p <= PARTITIONS; p++) {
            const struct group *g = groups_find(cluster_host_groups(h, p), p);
            sum += g != NULL ? raft_term(group_raft(g)) : 0;
        }
    }
    return sum;
}

/* Waits until `lacks` returns NULL. */
static void wait_until(struct drill *d, const char *(*lacks)(struct drill *d))
{
    uint64_t end_ms = now_ms(d) + PATIENCE_MS;
    for (const char *why; !failed(d) && (why = lacks(d)) != NULL; drill_wait(d, POLL_MS))
        if (now_ms(d) > end_ms)
            world_fail(d->sim.world, "liveness", "in the drill %s: %s", d->name, why);
}

/* --- clients --- */

static void print_reply(struct buffer *out, const struct resp_reply *r)
{
    if (r->type == RESP_REPLY_NIL)
        buffer_append_str(out, "nil");
    else if (r->type == RESP_REPLY_INTEGER)
        buffer_printf(out, "%" PRId64, r->integer);
    else if (r->type == RESP_REPLY_ERROR)
        buffer_printf(out, "-%s", (const char *)r->data);
    else if (r->data != NULL)
        buffer_append(out, r->data, r->len);
    for (size_t i = 0; i < r->count; i++) {
        buffer_append_str(out, i > 0 ? " " : "");
        print_reply(out, &r->items[i]);
    }
}

static void on_reply(void *ctx, const struct resp_reply *r)
{
    struct drill_client *c = ctx;
    print_reply(&c->reply, r);
    c->answered = true;
}

static void on_lost(void *ctx)
{
}

static const struct cluster_conn_ops conn_ops = {.reply = on_reply, .lost = on_lost};

void drill_send(struct drill_client *c, const char *command)
{
    struct drill *d = c->drill;
    BUFFER_AUTO struct buffer line = {0};
    for (const char *at = command; *at != '\0'; at++) {
        if (*at == '@')
            buffer_printf(&line, "{%u}", d->tag);
        else
            buffer_append_u8(&line, (uint8_t)*at);
    }
    buffer_append_str(&line, "\r\n");
    buffer_clear(&c->reply);
    c->answered = false;
    c->sent_ms = now_ms(d);
    d->commands++;
    if (failed(d) || c->conn.host == NULL)
        return;
    world_note(d->sim.world, c->node, "drill sends %s", command);
    cluster_conn_send(&c->conn, buffer_slice(&line));
}

const char *drill_reply(struct drill_client *c)
{
    struct drill *d = c->drill;
    while (!failed(d) && !c->answered) {
        if (now_ms(d) > c->sent_ms + PATIENCE_MS)
            world_fail(d->sim.world, d->name, "node %u does not answer", c->node);
        drill_wait(d, 1);
    }
    buffer_append_u8(&c->reply, 0);
    c->took_ms = now_ms(d) - c->sent_ms;
    if (c->answered)
        world_note(d->sim.world, c->node, "drill gets %s", (const char *)c->reply.data);
    return (const char *)c->reply.data;
}

const char *drill_ask(struct drill_client *c, const char *format, ...)
{
    char command[COMMAND_BYTES];
    va_list args;
    va_start(args, format);
    int len = vsnprintf(command, sizeof(command), format, args);
    va_end(args);
    CHECK(len > 0 && len < COMMAND_BYTES);
    drill_send(c, command);
    return drill_reply(c);
}

static bool matches(const char *wanted, const char *reply)
{
    return glob_match(slice_str(wanted), slice_str(reply), false);
}

void drill_expect(struct drill_client *c, const char *command, const char *wanted)
{
    const char *reply = drill_ask(c, "%s", command);
    if (!matches(wanted, reply))
        world_fail(c->drill->sim.world, c->drill->name, "%s at node %u: \"%s\", not \"%s\"",
                   command, c->node, reply, wanted);
}

void drill_await(struct drill_client *c, const char *command, const char *wanted)
{
    struct drill *d = c->drill;
    for (uint64_t end_ms = now_ms(d) + PATIENCE_MS; !failed(d) && now_ms(d) < end_ms;) {
        if (matches(wanted, drill_ask(c, "%s", command)))
            return;
        drill_wait(d, POLL_MS);
    }
    drill_expect(c, command, wanted);
}

struct drill_client *drill_open(struct drill *d, unsigned node)
{
    CHECK(d->client_count < DRILL_CLIENTS_MAX);
    struct drill_client *c = &d->clients[d->client_count++];
    *c = (struct drill_client){.drill = d, .node = node, .conn = {.ops = &conn_ops, .ctx = c}};
    if (!failed(d))
        cluster_conn_open(&c->conn, cluster_sim_life(&d->sim, node), 0);
    return c;
}

struct drill_client *drill_connect(struct drill *d, unsigned node)
{
    struct drill_client *c = drill_open(d, node);
    drill_await(c, "KEYSPACE USE q", "OK");
    return c;
}

struct drill_client *drill_follow(struct drill_client *from, unsigned node)
{
    struct drill_client *c = drill_connect(from->drill, node);
    const char *reply = drill_ask(c, "SESSION TOKEN %s", drill_ask(from, "SESSION TOKEN"));
    drill_check(c->drill, matches("OK", reply), "a token is refused");
    return c;
}

static void close_clients(struct drill *d)
{
    while (d->client_count > 0) {
        struct drill_client *c = &d->clients[--d->client_count];
        cluster_conn_close(&c->conn);
        buffer_free(&c->reply);
    }
}

/* --- faults --- */

void drill_cut(struct drill *d, unsigned a, unsigned b)
{
    net_block(d->sim.net, a, b);
    net_block(d->sim.net, b, a);
}

void drill_join(struct drill *d, unsigned a, unsigned b)
{
    net_unblock(d->sim.net, a, b);
    net_unblock(d->sim.net, b, a);
}

void drill_isolate(struct drill *d, unsigned node)
{
    for (unsigned i = 1; i <= DRILL_NODES; i++)
        if (i != node)
            drill_cut(d, node, i);
}

void drill_kill(struct drill *d, unsigned node)
{
    if (!failed(d))
        process_die(d->sim.p[node], PROCESS_KILL);
}

static const char *starting(struct drill *d)
{
    for (unsigned i = 1; i <= DRILL_NODES; i++) {
        const struct cluster_host *h = cluster_sim_life(&d->sim, i);
        if (process_state(d->sim.p[i]) != PROCESS_DOWN &&
            (h == NULL || h->parts[0].front == NULL || !cluster_view_clustered(h->shard->view)))
            return "a node does not start";
    }
    return NULL;
}

void drill_start(struct drill *d, unsigned node)
{
    if (!failed(d) && process_state(d->sim.p[node]) == PROCESS_DOWN)
        CHECK(process_start(d->sim.p[node]) == 0);
    wait_until(d, starting);
}

static const char *unsettled(struct drill *d)
{
    return cluster_sim_unsettled(&d->sim, DRILL_NODES);
}

static const struct cluster_keyspace *keyspace_of(struct drill *d)
{
    return cluster_state_keyspace(cluster_sim_newest(&d->sim), slice_str("q"));
}

static const struct ring_set *owners_of(struct drill *d, unsigned partition)
{
    const struct ring_map *map = cluster_state_map(cluster_sim_newest(&d->sim));
    return &ring_map_row(map, keyspace_of(d)->layer, partition)->owners;
}

static const char *replicas_differ(struct drill *d)
{
    for (unsigned p = 0; p < PARTITIONS; p++) {
        unsigned place = slot_place(keyspace_of(d)->layer, p, PARTITIONS);
        const struct ring_set *owners = owners_of(d, p);
        const struct dots *first = NULL;
        for (unsigned i = 0; i < owners->count; i++) {
            struct cluster_host *h = cluster_sim_life(&d->sim, (unsigned)owners->list[i].node);
            struct quorum *q = quorums_find(cluster_host_groups(h, place), place);
            const struct replica *r = q != NULL ? quorum_replica(q) : NULL;
            struct replica_status status;
            if (r == NULL || replica_silent(r))
                return "an owner has no replica";
            replica_status(r, &status);
            first = first != NULL ? first : replica_seen(r);
            if (!status.sure || !dots_cover(first, replica_seen(r)) ||
                !dots_cover(replica_seen(r), first))
                return "replicas have not seen the same writes";
        }
    }
    return NULL;
}

void drill_heal(struct drill *d)
{
    net_heal(d->sim.net);
    d->sim.unseen = 0;
    for (unsigned i = 1; i <= DRILL_NODES; i++)
        drill_start(d, i);
    drill_wait(d, HEARD_MS);
    wait_until(d, unsettled);
    wait_until(d, replicas_differ);
}

/* --- the cluster --- */

void drill_next(struct drill *d)
{
    char tag[16];
    drill_heal(d);
    close_clients(d);
    if (failed(d))
        return;
    d->tag += 1 + (unsigned)prng_below(&d->random, 100);
    snprintf(tag, sizeof(tag), "{%u}", d->tag);
    unsigned partition = key_make(slice_str(tag), 0, PARTITIONS, 0).partition;
    const struct ring_set *owners = owners_of(d, partition);
    CHECK(owners->count == DRILL_OWNERS);
    d->place = slot_place(keyspace_of(d)->layer, partition, PARTITIONS);
    for (unsigned i = 0; i < DRILL_OWNERS; i++) {
        unsigned other = (unsigned)prng_below(&d->random, i + 1);
        d->owner[i] = d->owner[other];
        d->owner[other] = (unsigned)owners->list[i].node;
    }
    for (unsigned i = 1; i <= DRILL_NODES; i++)
        if (!ring_set_has_node(owners, i))
            d->outsider = i;
    world_note(d->sim.world, 0, "drill %s: owners %u %u %u, outsider %u", d->name, d->owner[0],
               d->owner[1], d->owner[2], d->outsider);
}

void drill_find_preferred(struct drill *d)
{
    drill_kill(d, d->outsider); /* so that it forgets which owners were late in earlier drills */
    drill_heal(d);
    struct drill_client *c = drill_connect(d, d->outsider);
    drill_expect(c, "AT all SET @probe 0", "OK"); /* a cut would delay the first after a flush */
    for (unsigned i = 0; i < DRILL_OWNERS; i++)
        drill_cut(d, d->owner[i], d->owner[(i + 1) % DRILL_OWNERS]);
    drill_expect(c, "AT one SET @probe 1", "OK");
    for (unsigned i = 1; i < DRILL_OWNERS; i++) {
        unsigned node = d->owner[i];
        if (strcmp(drill_ask(drill_connect(d, node), "AT LOCAL GET @probe"), "1") != 0)
            continue;
        d->owner[i] = d->owner[0];
        d->owner[0] = node;
    }
}

static void start_node(struct drill *d, unsigned node)
{
    struct process_options options = {
        .id = node,
        .world = d->sim.world,
        .net = d->sim.net,
        .app = &cluster_app,
        .ctx = &d->sim,
        .sync_mean_us = 100 + prng_below(&d->random, 2000),
        .work_mean_us = 50 + prng_below(&d->random, 2000),
        .reading_mean_us = d->sim.limits.script_ms != 0,
    };
    d->sim.expect[node] = DRILL_NODES;
    d->sim.in[node] = d->sim.join[node] = true;
    d->sim.p[node] = process_new(&options);
    sim_clock_set(process_clock(d->sim.p[node]), world_now_us(d->sim.world),
                  prng_below(&d->random, SKEW_US));
    CHECK(process_start(d->sim.p[node]) == 0);
}

struct drill *drill_new(struct world *w, unsigned script_ms)
{
    struct drill *d = mem_zalloc(sizeof(*d));
    struct net_rates rates = {.delay_min_us = 100, .delay_mean_us = 1000};
    d->name = "liveness";
    d->random = world_prng(w, "drills", 0);
    d->sim = (struct cluster_sim){.world = w,
                                  .net = net_new(w, DRILL_NODES, &rates),
                                  .partitions = PARTITIONS,
                                  .slow_us = (unsigned)prng_below(&d->random, 20000),
                                  .log_keep_bytes = 20000,
                                  .clock_reserved = true,
                                  .commands = true};
    d->sim.limits.script_ms = script_ms;
    d->sim.shards = script_ms != 0 && drill_coin(d) ? 2 : 1;
    d->sim.tiny_nodes = world_reshards(w);
    if (world_reshards(w))
        d->sim.shards = 1u << prng_below(&d->random, 3);
    cluster_sim_begin(&d->sim);
    for (unsigned i = 1; i <= DRILL_NODES; i++)
        start_node(d, i);
    wait_until(d, unsettled);
    struct drill_client *c = drill_open(d, 1);
    drill_expect(c, "CLUSTER SET quorum-keyspaces yes", "OK");
    drill_expect(c, "KEYSPACE CREATE q MODE quorum REPLICAS 3", "OK");
    return d;
}

void drill_free(struct drill *d)
{
    close_clients(d);
    for (unsigned i = 1; i <= DRILL_NODES; i++)
        process_free(d->sim.p[i]);
    cluster_sim_end(&d->sim);
    net_free(d->sim.net);
    free(d);
}
