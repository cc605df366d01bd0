#include "sim/cluster/keys/keys_workload.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "sim/cluster/keys/keys_clients.h"
#include "sim/world/faults.h"

#define NODES      3
#define PARTITIONS 8
#define FAULTY_US  (UINT64_C(45) * 1000000)
#define LIVELY_US  (UINT64_C(60) * 1000000) /* liveness deadline after healing */

struct run {
    struct cluster_sim sim;
    struct keys_clients *clients;
    struct process *processes[NODES];
    unsigned nodes;
    bool timely; /* see keys_clients_new() */
    uint64_t deadline_us;
};

static bool may_happen(void *run, const struct fault *fault)
{
    static const uint64_t delays = 1u << FAULT_pause | 1u << FAULT_slow | 1u << FAULT_clog |
                                   1u << FAULT_delay | 1u << FAULT_reordering |
                                   1u << FAULT_disk_hang;
    const struct run *r = run;
    /* A failed sync loses what was not synced, as a power cut does, but the clients can't know. */
    if (fault->kind == FAULT_sync_fails && r->nodes == 1)
        return r->sim.sync_always;
    return !r->timely || !(delays >> fault->kind & 1);
}

static struct run *create(struct world *w, unsigned nodes, struct net **ret_net,
                          struct process ***ret_processes, unsigned *ret_count)
{
    struct run *r = mem_zalloc(sizeof(*r));
    struct prng random = world_prng(w, "keys workload", 0);
    struct net_rates rates = {.delay_min_us = 100, .delay_mean_us = 1000, .loss_permille = 5};
    r->nodes = nodes;
    r->timely = prng_below(&random, 2) == 0;
    r->sim = (struct cluster_sim){.world = w,
                                  .net = net_new(w, nodes, &rates),
                                  .partitions = PARTITIONS,
                                  .log_keep_bytes = 20000,
                                  .clock_reserved = true,
                                  .commands = true,
                                  .ctx = r};
    r->sim.shards = 1u << prng_below(&random, 3);
    r->sim.sync_always = prng_below(&random, 2) == 0;
    world_trace(w, 0, "keys", {"timely", r->timely}, {"always", r->sim.sync_always},
                {"shards", r->sim.shards});
    r->clients = keys_clients_new(&r->sim, nodes == 1, r->timely);
    cluster_sim_draw_budget(&r->sim);
    cluster_sim_begin(&r->sim);
    for (unsigned i = 0; i < nodes; i++) {
        struct process_options options = {.id = i + 1,
                                          .world = w,
                                          .net = r->sim.net,
                                          .app = &cluster_app,
                                          .ctx = &r->sim,
                                          .sync_always = r->sim.sync_always};
        options.sync_mean_us = 100 + prng_below(&random, 5000);
        options.work_mean_us = 50 + prng_below(&random, 5000);
        r->sim.expect[i + 1] = nodes > 1 ? nodes : 0;
        r->sim.in[i + 1] = r->sim.join[i + 1] = nodes > 1;
        r->sim.p[i + 1] = r->processes[i] = process_new(&options);
    }
    for (unsigned i = 0; i < nodes; i++)
        CHECK(process_start(r->processes[i]) == 0);
    *ret_net = r->sim.net;
    *ret_processes = r->processes;
    *ret_count = nodes;
    return r;
}

static void *create_cluster(struct world *w, struct net **ret_net, struct process ***ret_processes,
                            unsigned *ret_count)
{
    return create(w, NODES, ret_net, ret_processes, ret_count);
}

static void *create_single(struct world *w, struct net **ret_net, struct process ***ret_processes,
                           unsigned *ret_count)
{
    return create(w, 1, ret_net, ret_processes, ret_count);
}

static uint64_t faulty_us(void *run)
{
    return FAULTY_US;
}

static void heal(void *run)
{
    struct run *r = run;
    r->deadline_us = world_now_us(r->sim.world) + LIVELY_US;
    keys_clients_mark(r->clients);
}

static bool finished(void *run)
{
    struct run *r = run;
    bool served = keys_clients_served(r->clients);
    if (!served && world_now_us(r->sim.world) > r->deadline_us)
        world_fail(r->sim.world, "liveness", "a kind of request is not served after healing");
    return served;
}

static void end(void *run, struct workload_counts *ret_counts)
{
    struct run *r = run;
    *ret_counts = (struct workload_counts){.operations = keys_clients_done(r->clients)};
    for (unsigned i = 0; i < r->nodes; i++)
        process_free(r->processes[i]);
    keys_clients_free(r->clients);
    cluster_sim_end(&r->sim);
    net_free(r->sim.net);
    free(r);
}

const struct workload workload_keys = {
    .name = "keys",
    .about = "pipelines, listings and local reads at three nodes",
    .operations_min = 500,
    .create = create_cluster,
    .faulty_us = faulty_us,
    .may_happen = may_happen,
    .heal = heal,
    .finished = finished,
    .end = end,
};

const struct workload workload_single = {
    .name = "single",
    .about = "a standalone node: order, listings, TTLs, and what survives a crash",
    .operations_min = 500,
    .without = 1u << FAULT_partition_split | 1u << FAULT_partition_isolate |
               1u << FAULT_partition_one_way | 1u << FAULT_partition_bridge | 1u << FAULT_clog |
               1u << FAULT_loss | 1u << FAULT_doubling | 1u << FAULT_reordering |
               1u << FAULT_delay | 1u << FAULT_link_broken,
    .create = create_single,
    .faulty_us = faulty_us,
    .may_happen = may_happen,
    .heal = heal,
    .finished = finished,
    .end = end,
};
