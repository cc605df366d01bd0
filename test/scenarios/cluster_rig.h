/* Whole nodes in simulated processes: they found clusters, join, leave, die and are replaced, while
 * rows are written. Afterwards each row is what was acknowledged last, or tried after it, on all of
 * its owners, and nobody else has a replica. Gossip is the rig's: everybody in it hears of
 * everybody, a little later. */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "cluster/driver/cluster_inner.h"
#include "sim/node/cluster_app.h"
#include "wire/version.h"

#define KEYS 64

struct op {
    struct group_proposal proposal;
    struct list_node link;
    struct cluster_host *host;
    unsigned key;
    uint64_t value;
};

struct rig {
    struct cluster_sim sim;
    struct world *world;
    struct net *net;
    struct prng prng;
    struct world_event load;
    bool loading;
    uint64_t acked[KEYS], tried[KEYS], done;
    bool busy[KEYS];
    char said[512];
};

static struct rig rig;
static unsigned partitions = 8; /* of the next rig */

/* --- the machine: u32 keyspace | u64 value | key --- */

static struct key key_of(const struct node *node, uint32_t keyspace, struct slice bytes)
{
    return key_make(bytes, keyspace, node->partitions, node->hash_seed);
}

static struct key command_key(struct group_apply *apply, struct slice command)
{
    struct key key = group_key(apply->group, bytes_get_u32(command.data),
                               slice_make(command.data + 12, command.len - 12));
    return key;
}

static void machine_prepare(struct group_machine *machine, struct group_apply *apply,
                            struct slice command)
{
    struct key key = command_key(apply, command);
    group_need(apply, &key);
}

static void machine_apply(struct group_machine *machine, struct group_apply *apply,
                          struct slice command, struct buffer *result)
{
    struct key key = command_key(apply, command);
    group_put(apply, &key, slice_make(command.data + 4, 8), 0);
    buffer_append_u8(result, 1);
}

static struct group_machine machine = {.prepare = machine_prepare, .apply = machine_apply};

/* --- load --- */

static void on_done(struct group_proposal *p, int st, struct slice result)
{
    struct op *op = container_of(p, struct op, proposal);
    struct rig *r = op->host->sim->ctx;
    if (st == 0) {
        CHECK(op->value > r->acked[op->key]);
        r->acked[op->key] = op->value;
        r->done++;
    }
    r->busy[op->key] = false;
    list_remove(&op->link);
    free(op);
}

static struct slice key_name(unsigned key, char name[16])
{
    snprintf(name, 16, "key%u", key);
    return slice_str(name);
}

static void write_key(struct rig *r, unsigned key)
{
    char name[16];
    struct slice bytes = key_name(key, name);
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        struct cluster_host *h = cluster_sim_host(&r->sim, i);
        if (h == NULL)
            continue;
        struct key k = key_of(h->node, 0, bytes);
        struct group *g = groups_find(h->groups, k.partition);
        if (g == NULL || !group_leads(g) || r->busy[key])
            continue;
        struct op *op = mem_zalloc(sizeof(*op));
        BUFFER_AUTO struct buffer command = {0};
        op->host = h;
        op->key = key;
        op->value = ++r->tried[key];
        op->proposal.done = on_done;
        buffer_append_u32(&command, node_keyspace(h->node, 0));
        buffer_append_u64(&command, op->value);
        buffer_append_slice(&command, bytes);
        if (group_propose(g, &op->proposal, buffer_slice(&command)) != 0) {
            free(op);
            continue;
        }
        list_push_back(&h->requests, &op->link);
        r->busy[key] = true;
        process_ready(r->sim.p[i]);
    }
}

static void load(struct world_event *event)
{
    struct rig *r = container_of(event, struct rig, load);
    if (r->loading)
        write_key(r, (unsigned)prng_below(&r->prng, KEYS));
    world_after(r->world, event, 5000);
}

/* Rows of a node that stands alone. */
static inline void write_plain(struct rig *r, unsigned node)
{
    struct cluster_host *h = cluster_sim_host(&r->sim, node);
    assert_false(cluster_view_clustered(h->shard->view));
    for (unsigned key = 0; key < KEYS; key++) {
        char name[16];
        uint8_t value[8];
        struct key k = key_of(h->node, node_keyspace(h->node, 0), key_name(key, name));
        bytes_put_u64(value, ++r->tried[key]);
        shard_put(h->shard, &k, slice_make(value, 8), 0);
        r->acked[key] = r->tried[key];
    }
    process_ready(r->sim.p[node]);
}

static void on_stopping(struct cluster_host *h)
{
    struct rig *r = h->sim->ctx;
    for (struct list_node *node; (node = list_pop_front(&h->requests)) != NULL;) {
        struct op *op = list_entry(node, struct op, link);
        r->busy[op->key] = false;
        list_remove(&op->proposal.link);
        free(op);
    }
}

static void on_said(struct cluster_sim *s, unsigned node, const char *name, const char *text)
{
    struct rig *r = s->ctx;
    snprintf(r->said, sizeof(r->said), "%s: %s", name, text);
    if (getenv("TRACE"))
        print_message("%8.3f node %u %s: %s\n", (double)world_now_us(r->world) / 1e6, node, name,
                      text);
}

/* --- the rig --- */

static void rig_start(struct rig *r, uint64_t seed)
{
    memset(r, 0, sizeof(*r));
    r->world = world_new(seed);
    r->prng = world_prng(r->world, "test", 0);
    struct net_rates rates = {.delay_min_us = 200,
                              .delay_mean_us = 2000,
                              .loss_permille = 10,
                              .double_permille = 10,
                              .reorder_permille = 20};
    r->net = net_new(r->world, CLUSTER_SIM_NODES, &rates);
    r->sim = (struct cluster_sim){.world = r->world,
                                  .net = r->net,
                                  .machine = &machine,
                                  .partitions = partitions,
                                  .slow_us = 20000,
                                  .log_keep_bytes = 20000,
                                  .stopping = on_stopping,
                                  .said = on_said,
                                  .ctx = r};
    cluster_sim_begin(&r->sim);
    r->load.fire = load;
    world_after(r->world, &r->load, 1000);
}

static inline void node_start(struct rig *r, unsigned i, unsigned expect, bool join)
{
    struct process_options options = {
        .id = i, .world = r->world, .net = r->net, .app = &cluster_app, .ctx = &r->sim};
    r->sim.expect[i] = expect;
    r->sim.join[i] = join;
    r->sim.in[i] |= join || expect > 1;
    if (r->sim.p[i] == NULL)
        r->sim.p[i] = process_new(&options);
    assert_int_equal(process_start(r->sim.p[i]), 0);
}

static void rig_run(struct rig *r, uint64_t ms)
{
    world_run_until(r->world, world_now_us(r->world) + ms * 1000);
}

static void rig_end(struct rig *r)
{
    world_cancel(r->world, &r->load);
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++)
        if (r->sim.p[i] != NULL)
            process_free(r->sim.p[i]);
    cluster_sim_end(&r->sim);
    net_free(r->net);
    world_free(r->world);
}

static void print_rig(struct rig *r)
{
    BUFFER_AUTO struct buffer text = {0};
    cluster_sim_describe(&r->sim, &text);
    print_message("%.*s", (int)text.len, (const char *)text.data);
}

static inline uint64_t settle(struct rig *r, unsigned members, uint64_t ms_max)
{
    uint64_t begin_us = world_now_us(r->world);
    const char *why = "";
    while (world_now_us(r->world) - begin_us < ms_max * 1000) {
        why = cluster_sim_unsettled(&r->sim, members);
        if (why == NULL)
            return (world_now_us(r->world) - begin_us) / 1000;
        rig_run(r, 100);
    }
    print_rig(r);
    fail_msg("at %.1f s: %s (%s)", (double)world_now_us(r->world) / 1e6, why, r->said);
    return 0;
}

static uint64_t value_at(struct cluster_host *h, unsigned key, uint16_t *ret_partition)
{
    char name[16];
    BUFFER_AUTO struct buffer value = {0};
    struct key k = key_of(h->node, node_keyspace(h->node, 0), key_name(key, name));
    *ret_partition = k.partition;
    return cluster_sim_row(h, &k, &value) == 0 ? bytes_get_u64(value.data) : 0;
}

/* Writes stop, all is at rest; then each row on each owner. */
static inline void check_rows(struct rig *r, unsigned members)
{
    r->loading = false;
    rig_run(r, 2000);
    settle(r, members, 30000);
    const struct cluster_state *s = cluster_sim_newest(&r->sim);
    for (unsigned key = 0; key < KEYS; key++) {
        uint64_t first = 0;
        for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
            struct cluster_host *h = cluster_sim_host(&r->sim, i);
            uint16_t partition;
            if (h == NULL || r->sim.cluster[i] != cluster_state_id(s))
                continue;
            uint64_t value = value_at(h, key, &partition);
            if (!ring_set_has_node(&ring_map_row(cluster_state_map(s), 0, partition)->owners, i))
                continue;
            if (value < r->acked[key] || value > r->tried[key] || (first != 0 && value != first)) {
                print_rig(r);
                fail_msg("key %u partition %u node %u: %" PRIu64 ", acknowledged %" PRIu64
                         ", tried %" PRIu64 ", another owner has %" PRIu64,
                         key, partition, i, value, r->acked[key], r->tried[key], first);
            }
            first = value;
        }
    }
}

static void command_done(struct cluster_proposal *p, int st, const struct cluster_result *result)
{
    p->st = st;
    p->id = 0;
}

/* A command given at a node, until it is answered. No frame is lost meanwhile: a command is never
 * sent again, so it would end as uncertain. */
static inline struct cluster_result command(struct rig *r, unsigned node,
                                            const struct cluster_command *c)
{
    static struct cluster_proposal p;
    BUFFER_AUTO struct buffer bytes = {0};
    struct net_rates rates = *net_rates(r->net), lossless = rates;
    lossless.loss_permille = 0;
    net_set_rates(r->net, &lossless);
    memset(&p, 0, sizeof(p));
    p.done = command_done;
    p.id = 1; /* it gets another one, which tells it from those before */
    cluster_command_encode(&bytes, c);
    cluster_propose(cluster_sim_host(&r->sim, node)->shard, &p, buffer_slice(&bytes));
    process_ready(r->sim.p[node]);
    for (unsigned i = 0; i < 100 && p.id != 0; i++)
        rig_run(r, 100);
    net_set_rates(r->net, &rates);
    assert_int_equal(p.id, 0);
    assert_int_equal(p.st, 0);
    return p.result;
}

static inline struct cluster_result mark(struct rig *r, unsigned at, uint64_t node,
                                         enum ring_state state)
{
    struct cluster_command c = {.code = CLUSTER_MARK,
                                .mark = {.node = node, .state = (uint8_t)state}};
    return command(r, at, &c);
}

/* Keyspaces may have other numbers of replicas than the first one from now on. */
/* A command that makes a new epoch, once, and changes nothing that matters. */
static inline struct cluster_command harmless(void)
{
    return (struct cluster_command){
        .code = CLUSTER_SET,
        .set = {.name = slice_str("flush-stamps"), .present = 1, .value = slice_str("yes")}};
}

static inline void new_epoch(struct rig *r, unsigned at)
{
    const struct cluster_command c = harmless();
    assert_int_equal(command(r, at, &c).st, 0);
}

/* Its number. */
static inline uint32_t create_strong(struct rig *r, unsigned at, const char *name, uint8_t replicas)
{
    const struct cluster_command c = {
        .code = CLUSTER_KEYSPACE_CREATE,
        .keyspace_create = {.name = slice_str(name), .mode = RING_STRONG, .replicas = replicas}};
    struct cluster_result made = command(r, at, &c);
    assert_int_equal(made.st, 0);
    return (uint32_t)made.value;
}

/* Runs for a time, and counts the node's requests for the cluster's state. The node takes a turn
 * each millisecond, as a busy one does. */
static inline unsigned count_pulls(struct rig *r, unsigned node, unsigned ms)
{
    const struct cluster *c = cluster_sim_host(&r->sim, node)->cluster;
    unsigned count = 0;
    for (unsigned i = 0; i < ms; i++) {
        uint64_t before_us = c->pulled_us;
        process_ready(r->sim.p[node]);
        rig_run(r, 1);
        count += c->pulled_us != before_us;
    }
    return count;
}

/* Partitions that the node leads. */
static inline unsigned leads(unsigned node)
{
    unsigned count = 0;
    for (unsigned p = 0; p < partitions; p++) {
        const struct cluster_host *h = cluster_sim_leader(&rig.sim, p);
        count += h != NULL && h == cluster_sim_host(&rig.sim, node);
    }
    return count;
}
