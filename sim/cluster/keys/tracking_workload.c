#include "sim/cluster/keys/tracking_workload.h"

#include <stdlib.h>

#include "base/mem.h"
#include "sim/cluster/keys/tracking_clients.h"
#include "sim/world/faults.h"

#define NODES       4
#define PARTITIONS  8
#define FAULTY_US   (UINT64_C(45) * 1000000)
#define LIVELY_US   (UINT64_C(60) * 1000000) /* liveness deadline after healing */
#define BURST_US    1000000
#define PERIOD_US   7000000 /* of bursts */
#define HALF_CUT_US 100000

struct run {
    struct cluster_sim sim;
    struct tracking_clients *clients;
    struct process *processes[NODES];
    unsigned nodes;
    bool ttls;
    uint64_t healed_us;
    struct prng random;
    struct world_event cut; /* in some runs, instead of other faults */
    unsigned cut_step, cut_node;
};

/* A node commits writes that one other node does not hear of. Then the link is back, which shows a
 * gap. Or the node hands over its leaderships, so soon that its silence is not noticed. */
static void on_cut(struct world_event *event)
{
    static const uint64_t lasts_us[] = {HALF_CUT_US, 3500000, 5000000};
    struct run *r = container_of(event, struct run, cut);
    unsigned step = r->cut_step++ % ARRAY_SIZE(lasts_us);
    if (step == 0)
        r->cut_node = 1 + (unsigned)prng_below(&r->random, NODES);
    unsigned from = r->cut_node, to = from % NODES + 1;
    struct cluster_host *h = cluster_sim_host(&r->sim, from);
    if (step == 0) {
        net_block(r->sim.net, from, to);
        tracking_clients_burst(r->clients, HALF_CUT_US, to);
    } else if (step == 1 && h != NULL && prng_below(&r->random, 2) > 0) {
        h->draining = true;
    } else {
        net_unblock(r->sim.net, from, to);
    }
    if (step == 2 && h != NULL && h->draining) { /* it leads again only after a restart */
        process_die(r->sim.p[from], PROCESS_KILL);
        CHECK(process_start(r->sim.p[from]) == 0);
    }
    world_trace(r->sim.world, from, "cut", {"step", step});
    world_after(r->sim.world, event, lasts_us[step]);
}

static bool may_happen(void *run, const struct fault *fault)
{
    const struct run *r = run;
    if (r->cut.fire != NULL)
        return false;
    if (r->ttls && (fault->kind == FAULT_disk_full || fault->kind == FAULT_disk_hang))
        return false;
    if (r->nodes == 1)
        return fault->kind <= FAULT_storm && world_now_us(r->sim.world) % PERIOD_US < BURST_US;
    return fault->kind == FAULT_link_broken || world_now_us(r->sim.world) % PERIOD_US < BURST_US;
}

static void *create(struct world *w, struct net **ret_net, struct process ***ret_processes,
                    unsigned *ret_count)
{
    struct run *r = mem_zalloc(sizeof(*r));
    struct prng random = world_prng(w, "tracking workload", 0);
    struct net_rates rates = {.delay_min_us = 100, .delay_mean_us = 1000};
    r->nodes = prng_below(&random, 4) == 0 ? 1 : NODES;
    r->ttls = prng_below(&random, 2) == 0;
    r->random = world_prng(w, "tracking cuts", 0);
    struct prng redirecting = world_prng(w, "tracking redirects", 0);
    bool redirects = r->nodes > 1 && prng_below(&redirecting, 3) == 0;
    uint64_t trouble = r->nodes > 1 ? prng_below(&r->random, 4) : 0;
    if (trouble == 1)
        rates.loss_permille = 10;
    if (trouble == 2) {
        r->cut.fire = on_cut;
        world_after(w, &r->cut, PERIOD_US);
    }
    r->sim = (struct cluster_sim){.world = w,
                                  .net = net_new(w, r->nodes, &rates),
                                  .partitions = PARTITIONS,
                                  .shards = 1u << prng_below(&random, 3),
                                  .log_keep_bytes = 2000,
                                  .clock_reserved = true,
                                  .commands = true,
                                  .sync_always = true, /* else a crash brings old values back */
                                  .ctx = r};
    world_trace(w, 0, "tracking", {"nodes", r->nodes}, {"shards", r->sim.shards}, {"ttls", r->ttls},
                {"trouble", trouble}, {"redirects", redirects});
    r->clients = tracking_clients_new(&r->sim, r->nodes, r->ttls, redirects);
    cluster_sim_begin(&r->sim);
    for (unsigned i = 0; i < r->nodes; i++) {
        struct process_options options = {.id = i + 1,
                                          .world = w,
                                          .net = r->sim.net,
                                          .app = &cluster_app,
                                          .ctx = &r->sim,
                                          .sync_always = true};
        options.sync_mean_us = 100 + prng_below(&random, 5000);
        options.work_mean_us = 50 + prng_below(&random, 5000);
        r->sim.expect[i + 1] = r->nodes > 1 ? r->nodes : 0;
        r->sim.in[i + 1] = r->sim.join[i + 1] = r->nodes > 1;
        r->sim.p[i + 1] = r->processes[i] = process_new(&options);
    }
    for (unsigned i = 0; i < r->nodes; i++)
        CHECK(process_start(r->processes[i]) == 0);
    *ret_net = r->sim.net;
    *ret_processes = r->processes;
    *ret_count = r->nodes;
    return r;
}

static uint64_t faulty_us(void *run)
{
    return FAULTY_US;
}

static void heal(void *run)
{
    struct run *r = run;
    r->healed_us = world_now_us(r->sim.world);
    world_cancel(r->sim.world, &r->cut);
}

static bool finished(void *run)
{
    struct run *r = run;
    bool cached = tracking_clients_cached_since(r->clients, r->healed_us);
    if (!cached && world_now_us(r->sim.world) > r->healed_us + LIVELY_US)
        world_fail(r->sim.world, "liveness", "a client's cache keeps nothing after healing");
    return cached;
}

static void end(void *run, struct workload_counts *ret_counts)
{
    struct run *r = run;
    *ret_counts = (struct workload_counts){.operations = tracking_clients_done(r->clients)};
    for (unsigned i = 0; i < r->nodes; i++)
        process_free(r->processes[i]);
    world_cancel(r->sim.world, &r->cut);
    tracking_clients_free(r->clients);
    cluster_sim_end(&r->sim);
    net_free(r->sim.net);
    free(r);
}

const struct workload workload_tracking = {
    .name = "tracking",
    .about = "clients that cache keys with CLIENT TRACKING, on one node or four",
    .operations_min = 500,
    .marks = {"key_invalidated", "cache_emptied"},
    .without = 1u << FAULT_clock_forward | 1u << FAULT_clock_back | 1u << FAULT_drift,
    .create = create,
    .faulty_us = faulty_us,
    .may_happen = may_happen,
    .heal = heal,
    .finished = finished,
    .end = end,
};
