#include "sim/cluster/membership/outdated_workload.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "sim/node/cluster_talk.h"

#define PARTITIONS   4
#define NODES        6
#define JOINER       6 /* of the scene `shut out` */
#define TICK_MS      10
#define PATIENCE_MS  120000
#define PAUSE_US     100000 /* of a client, on average */
#define ATTEMPT_US   2000000
#define FORK_CHANGES 150 /* more epochs than the growth of the cluster has taken */
#define LINES_BYTES  256

struct client {
    struct cluster_talk talk;
    uint64_t next_us, served;
    uint64_t floor[PARTITIONS]; /* what was acknowledged when it sent its increments */
    bool is_judged;
};

struct run {
    struct cluster_sim sim;
    struct prng random;
    struct cluster_talk talk;
    struct client clients[NODES + 1];
    uint64_t acknowledged[PARTITIONS], operations;
    unsigned members;
    unsigned excused; /* the node whose replies are not judged, a bit each */
    unsigned unaware; /* a founder's copy that has had no contact yet; 0: none */
    unsigned forked;  /* one that has changed the cluster meanwhile, and so has diverged */
    bool was_removed[NODES + 1];
    char increments[LINES_BYTES], resets[LINES_BYTES];
};

static unsigned draw(struct run *r, unsigned below)
{
    return (unsigned)prng_below(&r->random, below);
}

/* --- checks --- */

static void judge(struct run *r, unsigned node)
{
    struct client *c = &r->clients[node];
    c->served += !c->talk.refused;
    for (unsigned p = 0; c->is_judged && p < PARTITIONS; p++) {
        uint64_t value = strtoull(c->talk.shown[p], NULL, 10);
        if (!(c->talk.obeyed >> p & 1))
            continue;
        if (value <= c->floor[p])
            world_fail(r->sim.world, "lost",
                       "node %u increments partition %u to %" PRIu64 ", after %" PRIu64, node, p,
                       value, c->floor[p]);
        r->acknowledged[p] = value > r->acknowledged[p] ? value : r->acknowledged[p];
        r->operations++;
    }
}

static void client_turn(struct run *r, unsigned node)
{
    struct client *c = &r->clients[node];
    uint64_t now_us = world_now_us(r->sim.world);
    if (now_us < c->next_us)
        return;
    if (now_us >= c->talk.sent_us + ATTEMPT_US)
        c->talk.sent_us = 0;
    if (c->talk.sent_us == 0) {
        memcpy(c->floor, r->acknowledged, sizeof(c->floor));
        c->is_judged = node != r->unaware && !(r->excused >> node & 1);
    }
    if (!cluster_talk(&c->talk, node, r->increments, false))
        return;
    judge(r, node);
    c->next_us = now_us + draw(r, 2 * PAUSE_US);
}

static void check_replicas(struct run *r, unsigned node, struct cluster_host *h)
{
    for (unsigned p = 0; p <= PARTITIONS; p++) {
        const struct group *g = groups_find(cluster_host_groups(h, p), p);
        struct group_status status = {0};
        if (g != NULL)
            group_status(g, &status);
        if (status.raft.diverged && node != r->forked)
            world_fail(r->sim.world, "diverged", "group %u on node %u", p, node);
        if (g != NULL && group_leads(g) && r->was_removed[node] && cluster_sim_removed(h))
            world_fail(r->sim.world, "removed", "node %u leads group %u", node, p);
    }
    r->was_removed[node] = cluster_sim_removed(h);
    for (unsigned i = 0; i < h->shards; i++)
        r->was_removed[node] &= h->parts[i].shard->view->removed;
}

static bool has_had_contact(const struct cluster_host *h)
{
    const struct cluster_view *view = h->shard->view;
    unsigned members;
    cluster_state_members(view->state, &members);
    for (unsigned i = 0; i < h->shards; i++)
        if (h->parts[i].shard->view != view)
            return false;
    return members > 1 || view->gate == GROUPS_GATE_SHUT;
}

static bool tick(struct run *r)
{
    struct world *w = r->sim.world;
    for (unsigned node = 1; node <= NODES; node++) {
        struct cluster_host *h = cluster_sim_host(&r->sim, node);
        if (h == NULL)
            continue;
        if (node == r->unaware && has_had_contact(h))
            r->unaware = 0;
        check_replicas(r, node, h);
        client_turn(r, node);
    }
    world_run_until(w, world_now_us(w) + TICK_MS * UINT64_C(1000));
    return world_failed(w) == NULL;
}

/* --- the operator --- */

static void wait_ms(struct run *r, unsigned ms)
{
    for (unsigned waited = 0; waited < ms && tick(r); waited += TICK_MS)
        ;
}

/* Returns false once the run has failed. */
static bool waits_on(struct run *r, unsigned *inout_ms, const char *why)
{
    if ((*inout_ms += TICK_MS) > PATIENCE_MS) {
        cluster_sim_note(&r->sim);
        world_fail(r->sim.world, "liveness", "%s", why);
    }
    return tick(r);
}

static void order(struct run *r, unsigned node, const char *lines, bool clean)
{
    for (unsigned ms = 0;
         !cluster_talk(&r->talk, node, lines, clean) && waits_on(r, &ms, "an order fails");)
        ;
}

static void serves(struct run *r, unsigned node)
{
    uint64_t wanted = r->clients[node].served + 2;
    for (unsigned ms = 0;
         r->clients[node].served < wanted && waits_on(r, &ms, "a node serves no client");)
        ;
}

static void settle(struct run *r)
{
    const char *why;
    for (unsigned ms = 0;
         (why = cluster_sim_unsettled(&r->sim, r->members)) != NULL && waits_on(r, &ms, why);)
        ;
    for (unsigned node = 1; node <= r->members; node++)
        serves(r, node);
}

static void start(struct run *r, unsigned node)
{
    CHECK(process_start(r->sim.p[node]) == 0);
}

static void stop(struct run *r, unsigned node)
{
    process_die(r->sim.p[node], draw(r, 2) == 0 ? PROCESS_STOP : PROCESS_KILL);
}

/* The copy keeps the directory's birth, as a file system that is rolled back does. Frees it. */
static void roll_back(struct run *r, unsigned node, struct process_copy *copy)
{
    process_restore(r->sim.p[node], copy);
    process_copy_free(copy);
}

static void set_apart(struct run *r, unsigned a, unsigned b, bool apart)
{
    r->sim.unmet[a][b] = r->sim.unmet[b][a] = apart;
    (apart ? net_block : net_unblock)(r->sim.net, a, b);
    (apart ? net_block : net_unblock)(r->sim.net, b, a);
}

/* `founders` of the first nodes bootstrap, and the others up to `members` join. */
static void grow(struct run *r, unsigned founders, unsigned members)
{
    while (r->members < members) {
        unsigned node = ++r->members;
        r->sim.expect[node] = node <= founders ? founders : 0;
        r->sim.join[node] = founders != 1 || node > 1;
        r->sim.in[node] = true;
        start(r, node);
    }
}

/* --- scenes --- */

static void change_cluster(struct run *r, unsigned node, unsigned count)
{
    char line[LINES_BYTES];
    for (unsigned i = 0; i < count; i++) {
        snprintf(line, sizeof(line), "CLUSTER SET moves %u\r\n", 100 + i);
        order(r, node, line, true);
    }
}

static void play_founder(struct run *r)
{
    enum { UNAWARE, LISTENS, FORKS } how = draw(r, 3);
    grow(r, 1, 1);
    if (how == FORKS || draw(r, 2) == 0)
        settle(r);
    else
        wait_ms(r, 200 + draw(r, 700)); /* it has data, and has yet to found the cluster */
    struct process_copy *copy = process_copy_take(r->sim.p[1]);
    uint64_t cluster = r->sim.cluster[1];
    settle(r);
    grow(r, 1, 3 + draw(r, 2));
    settle(r);
    stop(r, 1);
    serves(r, 2);
    roll_back(r, 1, copy);
    r->sim.cluster[1] = cluster;
    for (unsigned node = 2; node <= r->members; node++)
        set_apart(r, 1, node, true);
    r->sim.accepts_moved[1] = how == LISTENS;
    r->forked = how == FORKS;
    r->unaware = how == LISTENS ? 0 : 1;
    start(r, 1);
    wait_ms(r, draw(r, 2) * draw(r, 7500));
    change_cluster(r, 1, how == FORKS ? FORK_CHANGES : 0);
    for (unsigned node = 2; node <= r->members; node++)
        set_apart(r, 1, node, false);
    wait_ms(r, 5000);
    if (how != FORKS) {
        settle(r);
        return;
    }
    world_mark(r->sim.world, "founder_forked");
    if (world_failed(r->sim.world) == NULL && !cluster_sim_removed(cluster_sim_life(&r->sim, 1)))
        world_fail(r->sim.world, "liveness", "a founder with a state of its own goes on");
    stop(r, 1);
    serves(r, 2);
    change_cluster(r, 3, 1);
}

static void play_replicas(struct run *r)
{
    grow(r, 3, 3 + draw(r, 2));
    settle(r);
    order(r, 1, "KEYSPACE ALTER 0 REPLICAS 1 TOGETHER\r\n", true);
    wait_ms(r, 500);
    settle(r);
    unsigned node = 1 + draw(r, r->members);
    struct process_copy *copy = process_copy_take(r->sim.p[node]);
    order(r, 1, "KEYSPACE ALTER 0 REPLICAS 3 TOGETHER\r\n", true);
    wait_ms(r, 500);
    settle(r);
    stop(r, node);
    wait_ms(r, draw(r, 4000));
    roll_back(r, node, copy);
    start(r, node);
    wait_ms(r, 2000);
    settle(r);
}

static void play_vote(struct run *r)
{
    grow(r, 3, 3 + draw(r, 3));
    unsigned node = 1 + draw(r, r->members);
    unsigned lagging = 1 + (node + draw(r, r->members - 1)) % r->members;
    for (unsigned ms = 0; r->sim.cluster[node] == 0 && waits_on(r, &ms, "no cluster forms");)
        ;
    wait_ms(r, draw(r, 2) == 0 ? draw(r, 500) : draw(r, 6000));
    struct process_copy *copy = process_copy_take(r->sim.p[node]);
    settle(r);
    stop(r, lagging);
    serves(r, node);
    change_cluster(r, node, 1);
    stop(r, node);
    wait_ms(r, draw(r, 5000));
    roll_back(r, node, copy);
    bool lagging_first = draw(r, 2) == 0;
    start(r, lagging_first ? lagging : node);
    wait_ms(r, draw(r, 2) * draw(r, 500));
    start(r, lagging_first ? node : lagging);
    wait_ms(r, 2000);
    settle(r);
}

static void play_all(struct run *r)
{
    struct process_copy *copies[NODES + 1] = {0};
    uint64_t acknowledged[PARTITIONS];
    grow(r, 3, 3 + draw(r, 3));
    settle(r);
    memcpy(acknowledged, r->acknowledged, sizeof(acknowledged));
    for (unsigned node = 1; node <= r->members; node++)
        copies[node] = process_copy_take(r->sim.p[node]);
    wait_ms(r, 1000);
    for (unsigned node = 1; node <= r->members; node++) {
        stop(r, node);
        roll_back(r, node, copies[node]);
        r->clients[node].talk.sent_us = 0;
    }
    wait_ms(r, 1000); /* what was on its way is lost */
    memcpy(r->acknowledged, acknowledged, sizeof(acknowledged));
    for (unsigned node = 1; node <= r->members; node++) {
        r->sim.accepts_moved[node] = true;
        start(r, node);
        wait_ms(r, draw(r, 2) * draw(r, 500));
    }
    settle(r);
}

/* Lost partitions lose their counters, so the checks pause until all counters are set again. */
static void rebuild_without_three(struct run *r)
{
    const struct cluster_state *s;
    r->excused = ~0u;
    for (unsigned node = 3; node <= r->members; node++)
        stop(r, node);
    r->members = 2;
    wait_ms(r, 5000);
    order(r, 1, "CLUSTER REBUILD-LOG n3 n4 n5 FORCE\r\n", true);
    unsigned members = 5;
    for (unsigned ms = 0; members > 2 && waits_on(r, &ms, "the lost nodes stay members");
         ms += 500) {
        order(r, 1,
              "CLUSTER ACCEPTLOSS ALL FORCE\r\nCLUSTER REBUILD n3 n4 n5 FORCE\r\n"
              "CLUSTER REMOVE n3\r\nCLUSTER REMOVE n4\r\nCLUSTER REMOVE n5\r\n",
              false);
        wait_ms(r, 500);
        if ((s = cluster_sim_state(&r->sim, 1)) != NULL)
            cluster_state_members(s, &members);
    }
    settle(r);
    order(r, 1, r->resets, true);
    r->excused = 1u << 3 | 1u << 4 | 1u << 5;
    serves(r, 1);
}

static void play_shut_out(struct run *r)
{
    grow(r, 3, 5);
    settle(r);
    rebuild_without_three(r);
    for (unsigned node = 3; node <= 5; node++)
        start(r, node);
    for (unsigned node = 3; node <= 5; node++)
        for (unsigned ms = 0; !r->was_removed[node] && waits_on(r, &ms, "a node is not told");)
            ;
    r->excused = 0;
    set_apart(r, JOINER, 1, true);
    set_apart(r, JOINER, 2, true);
    r->sim.in[JOINER] = r->sim.join[JOINER] = true;
    start(r, JOINER);
    wait_ms(r, 8000);
    const struct cluster_state *s = cluster_sim_state(&r->sim, JOINER);
    if (s != NULL && cluster_state_member(s, JOINER) != NULL)
        world_fail(r->sim.world, "removed", "nodes that were shut out have admitted a node");
    serves(r, 1);
}

/* --- the run --- */

static void name_keys(struct run *r)
{
    size_t len = (size_t)snprintf(r->increments, LINES_BYTES, "PING\r\n"), set = 0;
    for (unsigned i = 0, partition = 0; partition < PARTITIONS; i++) {
        char name[16];
        snprintf(name, sizeof(name), "k%u", i);
        if (key_make(slice_str(name), 0, PARTITIONS, 0).partition != partition)
            continue;
        len +=
            (size_t)snprintf(r->increments + len, LINES_BYTES - len, "INCRBYFLOAT %s 1\r\n", name);
        set += (size_t)snprintf(r->resets + set, LINES_BYTES - set, "SET %s 1000000\r\n", name);
        partition++;
    }
}

static void run(struct world *w, struct workload_counts *ret_counts)
{
    static void (*const scenes[])(struct run *) = {
        play_all, play_founder, play_vote, play_replicas, play_shut_out, play_vote, play_founder};
    static const struct net_rates rates = {.delay_min_us = 100, .delay_mean_us = 500};
    struct run r = {.random = world_prng(w, "outdated", 0)};
    r.sim = (struct cluster_sim){.world = w,
                                 .net = net_new(w, NODES, &rates),
                                 .partitions = PARTITIONS,
                                 .shards = 1u << draw(&r, 3),
                                 .log_keep_bytes = draw(&r, 2) * 20000,
                                 .clock_reserved = true,
                                 .sync_always = true,
                                 .commands = true};
    name_keys(&r);
    cluster_sim_begin(&r.sim);
    cluster_talk_init(&r.talk, &r.sim);
    for (unsigned node = 1; node <= NODES; node++) {
        cluster_talk_init(&r.clients[node].talk, &r.sim);
        r.sim.birth[node] = node;
        r.sim.p[node] = process_new(&(struct process_options){.id = node,
                                                              .world = w,
                                                              .net = r.sim.net,
                                                              .app = &cluster_app,
                                                              .ctx = &r.sim,
                                                              .sync_always = true});
    }
    scenes[world_seed(w) % ARRAY_SIZE(scenes)](&r);
    *ret_counts = (struct workload_counts){.operations = r.operations};
    cluster_talk_end(&r.talk);
    for (unsigned node = 1; node <= NODES; node++)
        cluster_talk_end(&r.clients[node].talk);
    for (unsigned node = 1; node <= NODES; node++)
        process_free(r.sim.p[node]);
    cluster_sim_end(&r.sim);
    net_free(r.sim.net);
}

const struct workload workload_outdated = {
    .name = "outdated",
    .about = "nodes that start from older copies, or return after they were shut out",
    .operations_min = 100,
    .keeps_rows = "nothing is deleted",
    .alone = run,
};
