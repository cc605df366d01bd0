#include "sim/cluster/membership/bootstrap_workload.h"

#include "base/check.h"
#include "base/mem.h"
#include "sim/node/cluster_app.h"

#define NODES_MAX      7
#define STEP_US        100000
#define START_STEPS    150 /* the nodes first start within so many steps */
#define DOWN_STEPS_MAX 80  /* often long enough for gossip to call the node dead */
#define FAULTY_STEPS   250
#define SETTLE_STEPS   1200

enum setup { EXPECT, MUTUAL, HOST, CHAIN, ABSENT, SETUPS };

struct run {
    struct cluster_sim sim;
    struct prng random;
    enum setup setup;
    unsigned nodes, step;
    unsigned order[NODES_MAX];        /* node ids, shuffled: the lowest id may have any role */
    unsigned start_at[NODES_MAX + 1]; /* the step of each node's next start */
    unsigned killed;                  /* is down by a fault; 0: none */
    uint64_t starts;
};

static unsigned draw(struct run *r, unsigned below)
{
    return (unsigned)prng_below(&r->random, below);
}

/* The first `count` nodes of the order, as bits. */
static unsigned first_nodes(const struct run *r, unsigned count)
{
    unsigned bits = 0;
    for (unsigned i = 0; i < count; i++)
        bits |= 1u << r->order[i];
    return bits;
}

static void draw_settings(struct run *r)
{
    struct cluster_sim *s = &r->sim;
    unsigned founders = r->setup == EXPECT || r->setup == CHAIN ? 2 + draw(r, 2) : 0;
    r->nodes = founders + 2 + draw(r, 3) + (r->setup == ABSENT);
    for (unsigned i = 0; i < r->nodes; i++) {
        unsigned other = draw(r, i + 1);
        r->order[i] = r->order[other];
        r->order[other] = i + 1;
    }
    unsigned all = first_nodes(r, r->nodes);
    for (unsigned i = 0; i < r->nodes; i++) {
        unsigned node = r->order[i];
        if (r->setup == MUTUAL || r->setup == ABSENT)
            s->join_list[node] = all;
        else if (r->setup == EXPECT || i < founders)
            s->join_list[node] = first_nodes(r, founders);
        else if (i > 0)
            s->join_list[node] = 1u << r->order[i - 1] | (all & draw(r, 256) & draw(r, 256));
        s->expect[node] = i < founders ? founders : 0;
        s->join[node] = s->join_list[node] != 0;
        r->start_at[node] = draw(r, START_STEPS);
        world_trace(s->world, node, "settings", {"expect", s->expect[node]},
                    {"join", s->join_list[node]});
    }
    if (r->setup == ABSENT)
        r->start_at[r->order[0]] = UINT32_MAX;
}

/* A new process knows no other node. */
static void start(struct run *r, unsigned node)
{
    struct cluster_sim *s = &r->sim;
    for (unsigned i = 1; i <= r->nodes; i++)
        s->unmet[node][i] = i != node;
    s->in[node] = true;
    r->killed = r->killed == node ? 0 : r->killed;
    r->starts++;
    CHECK(process_start(s->p[node]) == 0);
}

/* A full sync: each of the two learns of all nodes that the other knows. */
static void meet(struct run *r, unsigned a, unsigned b)
{
    struct cluster_sim *s = &r->sim;
    for (unsigned i = 1; i <= r->nodes; i++)
        s->unmet[a][i] = s->unmet[b][i] = s->unmet[a][i] && s->unmet[b][i];
}

/* A node tries an address of its list now and then, and gossips more often with those it knows. */
static void gossip(struct run *r, unsigned node)
{
    struct cluster_sim *s = &r->sim;
    unsigned other = 1 + draw(r, r->nodes);
    bool listed = (s->join_list[node] >> other & 1) != 0;
    if (cluster_sim_host(s, other) != NULL &&
        (!s->unmet[node][other] || (listed && draw(r, 4) == 0)))
        meet(r, node, other);
}

/* A standalone node's write. It does not have to survive a kill. */
static void write_plain(struct cluster_host *h)
{
    struct key key = key_make(slice_str("k"), node_keyspace(h->node, 0), h->node->partitions,
                              h->node->hash_seed);
    shard_put(h->shard, &key, slice_str("v"), 0);
    process_ready(h->p);
}

/* The cluster that some node has stored; 0: none. */
static uint64_t the_cluster(struct run *r)
{
    uint64_t id = 0;
    for (unsigned node = 1; node <= r->nodes; node++) {
        uint64_t own = r->sim.cluster[node];
        if (own != 0 && id != 0 && own != id)
            world_fail(r->sim.world, "split", "node %u is in a second cluster", node);
        id = own != 0 ? own : id;
    }
    return id;
}

static void step(struct run *r)
{
    struct cluster_sim *s = &r->sim;
    for (unsigned node = 1; node <= r->nodes; node++) {
        if (r->start_at[node] == r->step)
            start(r, node);
        if (cluster_sim_host(s, node) != NULL)
            gossip(r, node);
    }
    r->step++;
    world_run_until(s->world, world_now_us(s->world) + STEP_US);
    the_cluster(r);
}

/* One node at a time. */
static void kill_sometimes(struct run *r)
{
    unsigned node = 1 + draw(r, r->nodes);
    if (r->killed != 0 || draw(r, 15) != 0 || !cluster_sim_runs(&r->sim, node))
        return;
    if (the_cluster(r) == 0)
        world_mark(r->sim.world, "killed_before_bootstrap");
    process_die(r->sim.p[node], PROCESS_KILL);
    r->killed = node;
    r->start_at[node] = r->step + 1 + draw(r, DOWN_STEPS_MAX);
}

static void found_without_absent(struct run *r)
{
    struct cluster_sim *s = &r->sim;
    while (r->step <= FAULTY_STEPS + DOWN_STEPS_MAX)
        step(r);
    for (unsigned i = 2; i < r->nodes; i++) /* nodes that have not met can't agree */
        meet(r, r->order[1], r->order[i]);
    for (unsigned steps = 0; steps < 50; steps++)
        step(r);
    if (the_cluster(r) != 0) {
        world_fail(s->world, "early", "a cluster exists, but node %u has never run", r->order[0]);
        return;
    }
    CHECK(cluster_found_alone(cluster_sim_host(s, r->order[1])->shard, false) == NULL);
    world_mark(s->world, "founded_by_command");
    for (unsigned i = 2; i < r->nodes; i++) { /* at other nodes too, at once or a little later */
        for (unsigned steps = draw(r, 2) * draw(r, 25); steps > 0; steps--)
            step(r);
        if (s->cluster[r->order[i]] == 0 && draw(r, 2) == 0)
            cluster_found_alone(cluster_sim_host(s, r->order[i])->shard, false);
    }
    r->start_at[r->order[0]] = r->step + 30;
}

static void play(struct run *r)
{
    struct cluster_sim *s = &r->sim;
    bool writes = r->setup == HOST && draw(r, 2) == 0;
    while (r->step < FAULTY_STEPS && world_failed(s->world) == NULL) {
        struct cluster_host *first = cluster_sim_host(s, r->order[0]);
        if (writes && first != NULL && !cluster_view_clustered(first->shard->view))
            write_plain(first);
        step(r);
        kill_sometimes(r);
    }
    if (r->setup == ABSENT)
        found_without_absent(r);
    const char *why;
    while (world_failed(s->world) == NULL && (why = cluster_sim_unsettled(s, r->nodes)) != NULL) {
        if (r->step > FAULTY_STEPS + SETTLE_STEPS) {
            cluster_sim_note(s);
            world_fail(s->world, "liveness", "%s", why);
        }
        step(r);
    }
}

static void run(struct world *w, struct workload_counts *ret_counts)
{
    MEM_AUTO struct run *r = mem_zalloc(sizeof(*r));
    struct cluster_sim *s = &r->sim;
    struct net_rates rates = {.delay_min_us = 100, .delay_mean_us = 1000};
    r->random = world_prng(w, "bootstrap", 0);
    r->setup = (enum setup)(world_seed(w) % SETUPS);
    *s = (struct cluster_sim){.world = w,
                              .net = net_new(w, NODES_MAX, &rates),
                              .partitions = 4,
                              .slow_us = draw(r, 200000),
                              .log_keep_bytes = 20000,
                              .commands = true};
    draw_settings(r);
    cluster_sim_begin(s);
    for (unsigned node = 1; node <= r->nodes; node++) {
        s->p[node] = process_new(&(struct process_options){
            .id = node, .world = w, .net = s->net, .app = &cluster_app, .ctx = s});
    }
    play(r);
    *ret_counts = (struct workload_counts){.operations = r->starts};
    for (unsigned node = 1; node <= r->nodes; node++)
        process_free(s->p[node]);
    cluster_sim_end(s);
    net_free(s->net);
}

const struct workload workload_bootstrap = {
    .name = "bootstrap",
    .about = "nodes with and without expect start in any order, and form one cluster",
    .marks = {"killed_before_bootstrap", "founded_by_command"},
    .keeps_rows = "nothing is deleted",
    .alone = run,
};
