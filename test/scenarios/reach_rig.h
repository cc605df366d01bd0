/* Nodes of a cluster in simulated processes, with groups of all partitions and clients that talk to
 * sessions: the cores from the bytes of a command to the rows of every replica. The cluster's view
 * is made by hand, and is the same on all nodes. */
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

#include "base/check.h"
#include "base/mem.h"
#include "base/prng.h"
#include "base/status.h"
#include "call/handlers.h"
#include "cluster/state/cluster_next.h"
#include "cluster/view/cluster_view.h"
#include "command/front.h"
#include "command/session.h"
#include "group/quorums.h"
#include "machine/machine.h"
#include "relay/relay.h"
#include "ring/slot.h"
#include "shard_rig.h"
#include "wire/version.h"

#define NODES_MAX  5
#define PARTITIONS 4
#define CLUSTER    77

struct rig;
struct host;

struct client {
    struct rig *rig;
    unsigned node;
    struct session *session; /* NULL: its node went away */
    struct buffer out;
    struct list_node link; /* host.clients */
    bool runnable;
    enum session_state state;
};

struct host { /* one life of a process */
    struct shard_rig on;
    struct rig *rig;
    struct machine *machine;
    struct front_group *fronts;
    struct front *front;
    struct list_head clients;
    uint64_t flush_us;
};

struct rig {
    struct world *world;
    struct net *net;
    struct process *p[NODES_MAX + 1];
    unsigned count, voters; /* voters: of each group, the first so many nodes */
    struct cluster_state *state;
    uint64_t small_cache;
    uint64_t sync_mean_us; /* 0: the default */
    unsigned dead;         /* a bit each of nodes that views take for dead */
    unsigned disk_short;   /* the same, for those whose disks are short */
    bool often_flush;
    unsigned wiped;  /* a bit each of nodes whose disks were lost */
    unsigned quorum; /* database 2 is a quorum keyspace with so many replicas; 0: there is none */
    bool reserves;   /* stamps are reserved ahead, as on real disks */
};

static struct rig rig;

static const struct raft_limits rig_limits = {
    .election_ms = 300,
    .heartbeat_ms = 50,
    .clock_drift_percent = 12,
    .transfer_ms = 600,
    .appends_inflight_max = 8,
    .append_bytes_max = 1 << 20,
    .inflight_bytes_max = 4 << 20,
    .tail_bytes_max = 64 << 10,
    .uncommitted_bytes_max = 64 << 20,
    .reads_max = 1000,
    .snapshot_chunk_bytes = 64 << 10,
    .leases = true,
};

/* --- the view --- */

static void rig_obey(struct rig *r, const struct cluster_command *c)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct cluster_result result;
    cluster_command_encode(&bytes, c);
    cluster_state_apply(r->state, buffer_slice(&bytes), &result);
    if (result.st != 0)
        fail_msg("cluster command refused: %s", result.why);
}

static void rig_raise_floor(struct rig *r)
{
    for (uint64_t left = WIRE_FLOOR; left != 0; left &= left - 1)
        rig_obey(r, &(struct cluster_command){.code = CLUSTER_FEATURE,
                                              .feature = {(uint8_t)__builtin_ctzll(left)}});
}

static void rig_found(struct rig *r)
{
    struct cluster_command c = {.code = CLUSTER_FOUND,
                                .found = {.cluster = CLUSTER,
                                          .partitions = PARTITIONS,
                                          .replicas = (uint8_t)r->voters,
                                          .founders = {.count = (uint8_t)r->voters}}};
    r->state = cluster_state_create();
    for (unsigned i = 0; i < r->voters; i++)
        c.found.founders.list[i] = i + 1;
    rig_obey(r, &c);
    for (unsigned i = 1; i <= r->voters; i++) {
        char name[8];
        snprintf(name, sizeof(name), "n%u", i);
        c = (struct cluster_command){.code = CLUSTER_ADD,
                                     .add = {.node = i,
                                             .name = slice_str(name),
                                             .host = slice_str("10.0.0.1"),
                                             .zone = slice_str("a"),
                                             .client_port = 7400,
                                             .peer_port = 7401,
                                             .weight = 100,
                                             .version_min = 1,
                                             .version_max = 2,
                                             .features = wire_versions.features}};
        rig_obey(r, &c);
    }
    rig_raise_floor(r);
    static const struct cluster_limits limits = {.moves_per_node = 2, .moves = 8};
    for (;;) {
        BUFFER_AUTO struct buffer bytes = {0};
        struct cluster_result result;
        if (!cluster_next_move(r->state, &limits, &bytes))
            break;
        cluster_state_apply(r->state, buffer_slice(&bytes), &result);
        assert_int_equal(result.st, 0);
    }
    if (cluster_state_keyspace(r->state, slice_str("1")) == NULL) {
        c = (struct cluster_command){.code = CLUSTER_KEYSPACE_CREATE,
                                     .keyspace_create = {.name = slice_str("1"),
                                                         .mode = RING_STRONG,
                                                         .replicas = (uint8_t)r->voters}};
        rig_obey(r, &c);
    }
}

/* Database 2, with its layer's partitions on the first nodes. */
static void rig_quorum(struct rig *r)
{
    const struct cluster_command c = {.code = CLUSTER_KEYSPACE_CREATE,
                                      .keyspace_create = {.name = slice_str("2"),
                                                          .mode = RING_QUORUM,
                                                          .replicas = (uint8_t)r->quorum}};
    rig_obey(r, &c);
    static const struct cluster_limits limits = {.moves_per_node = 2, .moves = 8};
    BUFFER_AUTO struct buffer bytes = {0};
    for (struct cluster_result result; cluster_next_move(r->state, &limits, &bytes);
         buffer_clear(&bytes)) {
        cluster_state_apply(r->state, buffer_slice(&bytes), &result);
        assert_int_equal(result.st, 0);
    }
}

/* The replicas that the map gives this node. */
static void host_quorums(struct host *h)
{
    const struct ring_map *map = cluster_state_map(h->rig->state);
    for (unsigned layer = 1; layer < ring_map_layers(map); layer++) {
        for (unsigned p = 0; p < PARTITIONS; p++) {
            const struct ring_row *row = ring_map_row(map, layer, p);
            unsigned place = slot_place(layer, p, PARTITIONS);
            for (unsigned i = 0; i < row->owners.count; i++)
                if (row->owners.list[i].node == process_id(h->on.p))
                    assert_int_equal(quorums_add(h->on.groups, place, row->owners.list[i].id, row,
                                                 (h->rig->wiped >> process_id(h->on.p) & 1) != 0),
                                     0);
        }
    }
}

static void host_view(struct host *h)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct cluster_view *view = mem_zalloc(sizeof(*view));
    struct cluster_state *copy;
    cluster_state_encode(&bytes, h->rig->state);
    assert_int_equal(cluster_state_decode(buffer_slice(&bytes), &copy), 0);
    view->refs = 1;
    view->self = process_id(h->on.p);
    view->cluster = CLUSTER;
    view->grouped = true;
    view->clock_ok = true;
    view->state = copy;
    view->peers = mem_zalloc(h->rig->count * sizeof(*view->peers));
    for (unsigned i = 1; i <= h->rig->count; i++)
        view->peers[view->peer_count++] =
            (struct cluster_peer){.node = i,
                                  .features = wire_versions.features,
                                  .reach = h->rig->dead >> i & 1 ? CLUSTER_DEAD : CLUSTER_ALIVE,
                                  .disk_short = h->rig->disk_short >> i & 1};
    view->disk_short = h->rig->disk_short != 0;
    h->on.node->grow_bytes = h->on.node->grow_lsn =
        h->rig->disk_short >> process_id(h->on.p) & 1 ? 0 : UINT64_MAX;
    cluster_view_unref(h->on.shard->view);
    h->on.shard->view = view;
    for (unsigned db = 0; db < NODE_DBS; db++) {
        const struct cluster_keyspace *k = cluster_view_db(view, db);
        if (k != NULL)
            h->on.node->keyspaces.id[db] = k->incarnation;
    }
    h->on.node->keyspaces.version++;
}

/* --- a process --- */

static void host_epoch(void *ctx, uint64_t from, uint64_t epoch)
{
}

static void host_node_message(void *ctx, uint64_t from, const struct raft_message *message)
{
    struct host *h = ctx;
    front_message(h->front, from, message);
}

static int host_start(struct process *p)
{
    struct host *h = mem_zalloc(sizeof(*h));
    h->rig = process_ctx(p);
    list_init(&h->clients);
    process_set_user(p, h);
    int st = shard_rig_start(&h->on, p, PARTITIONS, 64 << 20,
                             h->rig->small_cache ? h->rig->small_cache : 4 << 20);
    if (st == 0 && h->rig->reserves)
        h->on.shard->hlc.reserved = h->on.shard->hlc.last;
    if (st == 0)
        st = machine_create(h->on.shard, &h->machine);
    if (st != 0)
        return st;
    struct groups_options options = {
        .of = &cluster_of_groups,
        .machine = machine_group(h->machine),
        .message = host_node_message,
        .epoch = host_epoch,
        .ctx = h,
        .cluster = CLUSTER,
        .limits = rig_limits,
        .log_keep_bytes = 1 << 20,
    };
    return shard_rig_groups(&h->on, &options);
}

static int host_recovered(struct process *p, const struct log_recovery *report)
{
    struct host *h = process_user(p);
    struct rig *r = h->rig;
    node_recovered(h->on.node);
    h->on.node->log_past = process_log_past(p);
    if (r->reserves)
        node_hlc_reserved(h->on.node, process_identity(p)->clock_max);
    int st = groups_recover(h->on.groups);
    for (unsigned g = 0; st == 0 && g < PARTITIONS && process_id(p) <= r->voters; g++) {
        struct raft_config config = {0};
        if (groups_find(h->on.groups, g) != NULL)
            continue;
        for (unsigned i = 1; i <= r->voters; i++)
            raft_config_set(&config, i * 100 + g, i, RAFT_VOTER);
        st = groups_add(h->on.groups, g, process_id(p) * 100 + g, &config);
    }
    h->on.node->loading = false;
    handlers_register();
    h->fronts = front_group_create(h->on.node);
    relay_install(h->fronts);
    h->front = front_create(h->fronts, h->on.shard);
    host_view(h);
    if (h->rig->quorum > 0)
        host_quorums(h);
    process_ready(p);
    return st;
}

static void host_stop(struct process *p)
{
    struct host *h = process_user(p);
    if (h == NULL)
        return;
    for (struct list_node *node; (node = list_pop_front(&h->clients)) != NULL;) {
        struct client *c = list_entry(node, struct client, link);
        session_free(c->session);
        c->session = NULL;
    }
    front_free(h->front);
    front_group_free(h->fronts);
    groups_free(h->on.groups); /* they use the machine */
    h->on.groups = NULL;
    machine_free(h->machine);
    if (h->on.shard != NULL)
        cluster_view_unref(h->on.shard->view);
    shard_rig_stop(&h->on);
    free(h);
}

static void client_collect(struct client *c)
{
    struct iovec iov[4];
    int count;
    while ((count = session_output(c->session, iov, 4)) > 0) {
        size_t total = 0;
        for (int i = 0; i < count; i++) {
            buffer_append(&c->out, iov[i].iov_base, iov[i].iov_len);
            total += iov[i].iov_len;
        }
        session_output_done(c->session, total);
        if (c->state == SESSION_OUTPUT_FULL)
            c->runnable = true;
    }
}

static void host_turn_begin(struct process *p)
{
    struct host *h = process_user(p);
    if (h->rig->reserves)
        node_hlc_reserved(h->on.node, process_identity(p)->clock_max);
    shard_rig_turn_begin(p);
    if (h->rig->reserves)
        process_clock_at(p, node_clock_ms(h->on.node), node_stamp_wanted(h->on.node));
}

static bool host_turn_end(struct process *p)
{
    struct host *h = process_user(p);
    bool more = false;
    list_foreach (node, &h->clients) {
        struct client *c = list_entry(node, struct client, link);
        if (!c->runnable)
            continue;
        c->runnable = false;
        c->state = session_run(c->session);
        c->runnable |= c->state == SESSION_MORE;
    }
    groups_turn(h->on.groups);
    if (h->rig->often_flush && h->on.shard->now_us >= h->flush_us) {
        h->flush_us = h->on.shard->now_us + 50000;
        engine_flush(h->on.engine, process_env(p)->ops->log_end_lsn(process_env(p)));
    }
    more |= shard_turn_end(h->on.shard);
    front_turn_end(h->front, false);
    list_foreach (node, &h->clients) {
        struct client *c = list_entry(node, struct client, link);
        client_collect(c);
        more |= c->runnable;
    }
    return more;
}

static const struct process_app rig_app = {
    .start = host_start,
    .replay = shard_rig_replay,
    .recovered = host_recovered,
    .turn_begin = host_turn_begin,
    .message = shard_rig_message,
    .turn_end = host_turn_end,
    .stop = host_stop,
};

/* --- the rig --- */

static void rig_start(struct rig *r, uint64_t seed, unsigned nodes, unsigned voters)
{
    struct net_rates rates = {.delay_min_us = 100, .delay_mean_us = 300};
    r->world = world_new(seed);
    r->count = nodes;
    r->voters = voters;
    r->net = net_new(r->world, NODES_MAX, &rates);
    rig_found(r);
    if (r->quorum > 0)
        rig_quorum(r);
    for (unsigned i = 1; i <= nodes; i++) {
        struct process_options options = {
            .id = i,
            .world = r->world,
            .net = r->net,
            .app = &rig_app,
            .ctx = r,
            .sync_mean_us = r->sync_mean_us,
        };
        r->p[i] = process_new(&options);
        assert_int_equal(process_start(r->p[i]), 0);
    }
}

static void rig_run(struct rig *r, uint64_t us)
{
    world_run_until(r->world, world_now_us(r->world) + us);
}

/* Everybody runs and hears everybody. */
static inline void rig_heal(struct rig *r)
{
    net_heal(r->net);
    for (unsigned i = 1; i <= r->count; i++)
        if (process_state(r->p[i]) == PROCESS_DOWN)
            assert_int_equal(process_start(r->p[i]), 0);
}

/* Everything is well again, and then one thing may be wrong. kinds: 4, or 5 with nothing as one. */
static inline void rig_fault(struct rig *r, struct prng *prng, unsigned kinds)
{
    unsigned node = 1 + (unsigned)prng_below(prng, r->count);
    rig_heal(r);
    switch (prng_below(prng, kinds)) {
    case 0:
        process_die(r->p[node], PROCESS_KILL);
        break;
    case 1:
        process_die(r->p[node], PROCESS_POWERCUT);
        break;
    case 2:
        if (process_state(r->p[node]) == PROCESS_UP)
            process_pause(r->p[node], 1000000);
        break;
    case 3:
        for (unsigned i = 1; i <= r->count; i++)
            if (i != node) {
                net_block(r->net, node, i);
                net_block(r->net, i, node);
            }
        break;
    default:
        break;
    }
}

static void rig_end(struct rig *r)
{
    for (unsigned i = 1; i <= r->count; i++)
        process_free(r->p[i]);
    net_free(r->net);
    world_free(r->world);
    cluster_state_free(r->state);
    memset(r, 0, sizeof(*r));
}

static struct host *host_of(struct rig *r, unsigned i)
{
    return process_state(r->p[i]) == PROCESS_DOWN ? NULL : process_user(r->p[i]);
}

/* All nodes hear of the cluster's state, and of who is dead or has no room, as it is by now. */
static inline void rig_views(struct rig *r)
{
    for (unsigned i = 1; i <= r->count; i++)
        if (host_of(r, i) != NULL)
            host_view(host_of(r, i));
}

/* 0: nobody. */
static unsigned leader_of(struct rig *r, unsigned group)
{
    for (unsigned i = 1; i <= r->count; i++) {
        struct host *h = host_of(r, i);
        struct group *g = h != NULL ? groups_find(h->on.groups, group) : NULL;
        if (g != NULL && group_leads(g))
            return i;
    }
    return 0;
}

static void rig_leaders(struct rig *r)
{
    for (unsigned n = 0; n < 100; n++) {
        bool all = true;
        rig_run(r, 100000);
        for (unsigned g = 0; g < PARTITIONS; g++)
            all &= leader_of(r, g) != 0;
        if (all)
            break;
    }
    rig_run(r, 300000);
}

/* --- clients --- */

static void client_wake(void *host)
{
    struct client *c = host;
    c->runnable = true;
    process_ready(c->rig->p[c->node]);
}

static void client_close(void *host)
{
}

static bool client_ended(void *host)
{
    return false;
}

static const struct session_host_ops client_ops = {
    .wake = client_wake,
    .close = client_close,
    .ended = client_ended,
};

static struct client *client_connect(struct rig *r, unsigned node)
{
    struct client *c = mem_zalloc(sizeof(*c));
    struct host *h = host_of(r, node);
    c->rig = r;
    c->node = node;
    list_node_init(&c->link);
    list_push_back(&h->clients, &c->link);
    struct session_options options = {
        .ops = &client_ops,
        .host = c,
        .peer = "127.0.0.1:5000",
        .local = "127.0.0.1:7400",
        .fd = 8,
        .peer_local = true,
    };
    c->session = session_create(h->front, &options);
    return c;
}

static inline void client_free(struct client *c)
{
    list_remove(&c->link);
    session_free(c->session);
    buffer_free(&c->out);
    free(c);
}

static void client_send(struct client *c, const char *data, size_t len)
{
    while (len > 0) {
        void *to;
        size_t room;
        session_space(c->session, &to, &room);
        size_t take = room < len ? room : len;
        memcpy(to, data, take);
        session_received(c->session, take);
        data += take;
        len -= take;
    }
    c->runnable = true;
    process_ready(c->rig->p[c->node]);
}

/* Inline commands, a line each; waits for so many bytes of reply, but not for ever. */
static struct slice client_ask(struct client *c, const char *lines, size_t bytes)
{
    buffer_clear(&c->out);
    client_send(c, lines, strlen(lines));
    client_send(c, "\r\n", 2);
    for (unsigned n = 0; n < 20000 && c->out.len < bytes; n++)
        rig_run(c->rig, 1000);
    rig_run(c->rig, 2000);
    return buffer_slice(&c->out);
}

static inline void client_expect(struct client *c, const char *lines, const char *reply)
{
    struct slice got = client_ask(c, lines, strlen(reply));
    if (!slice_equal(got, slice_str(reply)))
        fail_msg("asked:\n%s\nexpected:\n%s\ngot:\n%.*s", lines, reply, (int)got.len,
                 (const char *)got.data);
}

/* --- the quorum keyspace --- */

/* It has three replicas, and all groups are led. */
static inline void rig_start_quorum(struct rig *r, uint64_t seed, unsigned nodes)
{
    r->quorum = 3;
    rig_start(r, seed, nodes, 3);
    rig_leaders(r);
}

static inline struct client *client_in_quorum(struct rig *r, unsigned node)
{
    struct client *c = client_connect(r, node);
    client_expect(c, "SELECT 2", "+OK\r\n");
    return c;
}

/* What it reads and writes is asked of one replica. */
static inline struct client *client_at_one(struct rig *r, unsigned node)
{
    struct client *c = client_connect(r, node);
    client_expect(c, "SELECT 2\r\nCONSISTENCY one", "+OK\r\n+OK\r\n");
    return c;
}
