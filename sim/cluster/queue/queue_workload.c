/* Job queues (queue_jobs.h), large collections (queue_bulk.h) and transactions on lists
 * (queue_serial.h), on a standalone node or on three. Trees have tiny nodes, and most runs have
 * tiny caches. Keys are spread, or in a keyspace with PARTITIONS 1.
 * The workload `etcd` is the same run with the clients of etcd_clients.h instead.
 * So is `limits`, with those of limits_clients.h, and with nodes that use CPU time.
 * So is `home`, with those of home_clients.h, and `atomic`, with those of atomic_clients.h.
 * So is `cache`, with those of cache_clients.h, and `reorder`, with those of reorder_clients.h.
 * The workload `deferred` is `queue` on a standalone node, plus the clients of deferred_client.h.
 * The workload `edits` is `queue`, plus the clients of edits_client.h.
 *
 * After the faults the clients go through the phases of queue_client.h. Then the stored rows must
 * pass cluster_trees.h, or the run fails as `trees`.
 *
 * The workload `feed` has the same nodes and faults, and the clients of feed_clients.h. */
#include "sim/cluster/queue/queue_workload.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "etcd/commands.h"
#include "sim/cluster/queue/atomic_clients.h"
#include "sim/cluster/queue/cache_clients.h"
#include "sim/cluster/queue/cluster_trees.h"
#include "sim/cluster/queue/deferred_client.h"
#include "sim/cluster/queue/edits_client.h"
#include "sim/cluster/queue/etcd_clients.h"
#include "sim/cluster/queue/feed_clients.h"
#include "sim/cluster/queue/home_clients.h"
#include "sim/cluster/queue/limits_clients.h"
#include "sim/cluster/queue/queue_bulk.h"
#include "sim/cluster/queue/queue_jobs.h"
#include "sim/cluster/queue/queue_serial.h"
#include "sim/cluster/queue/reorder_clients.h"
#include "sim/node/cluster_damage.h"
#include "sim/world/faults.h"

#define NODES      3
#define PARTITIONS 8
#define FAULTY_US  (UINT64_C(40) * 1000000)
#define PHASE_US   (UINT64_C(90) * 1000000) /* deadline for each phase after healing */
#define SETTLE_US  (UINT64_C(6) * 1000000)  /* lost messages have timed out after this */
#define CHECK_US   (UINT64_C(2) * 1000000)  /* interval between checks of all trees */
/* No client awaits the read that feeds a node's etcd watchers. If its answer was lost, it times out
 * after SETTLE_US of a clock that may be slow, and the port's next tick repeats it. */
#define ETCD_SETTLE_US                                           \
    (SETTLE_US * 1000000 / (1000000 - SIM_CLOCK_DRIFT_PPM_MAX) + \
     2 * ETCD_UPKEEP_MS * UINT64_C(1000))

struct run {
    struct cluster_sim sim;
    struct process *processes[NODES];
    unsigned nodes;
    struct cluster_damage damage;
    struct queue_scene scene;
    struct queue_jobs *jobs;
    struct queue_bulk bulks[2];
    struct deferred_client piped[3];
    unsigned piped_count;
    struct edits_client editors[3];
    unsigned editor_count;
    struct queue_serial *serial;
    struct etcd_clients *etcd;       /* NULL except in the workload `etcd` */
    struct feed_clients *feed;       /* NULL except in the workload `feed` */
    struct home_clients *home;       /* NULL except in the workload `home` */
    struct atomic_clients *atomic;   /* NULL except in the workload `atomic` */
    struct limits_clients *limits;   /* NULL except in the workload `limits` */
    struct cache_clients *cache;     /* NULL except in the workload `cache` */
    struct reorder_clients *reorder; /* NULL except in the workload `reorder` */
    uint64_t phase_us;               /* when the phase began */
};

static const struct net_rates lossless = {.delay_min_us = 100, .delay_mean_us = 1000};

static bool is_settled(void *run)
{
    struct run *r = run;
    return r->nodes == 1 || cluster_sim_unsettled(&r->sim, NODES) == NULL;
}

static bool may_damage(void *run, unsigned i)
{
    struct run *r = run;
    return r->nodes > 1 && cluster_damage_may(&r->damage, i + 1);
}

static void refused(void *run, unsigned i, int st)
{
    cluster_damage_refused(&((struct run *)run)->damage, i + 1, st);
}

static void start_nodes(struct run *r)
{
    for (unsigned i = 0; i < r->nodes; i++) {
        struct process_options options = {.id = i + 1,
                                          .world = r->sim.world,
                                          .net = r->sim.net,
                                          .app = &cluster_app,
                                          .ctx = &r->sim,
                                          .sync_always = r->sim.sync_always};
        options.sync_mean_us = 100 + queue_draw(&r->scene, 5000);
        options.work_mean_us = 50 + queue_draw(&r->scene, 5000);
        options.reading_mean_us = r->limits != NULL ? 10 + queue_draw(&r->scene, 30) : 0;
        r->sim.expect[i + 1] = r->nodes > 1 ? r->nodes : 0;
        r->sim.in[i + 1] = r->sim.join[i + 1] = r->nodes > 1;
        r->sim.p[i + 1] = r->processes[i] = process_new(&options);
    }
    for (unsigned i = 0; i < r->nodes; i++)
        CHECK(process_start(r->processes[i]) == 0);
}

static void begin_etcd(struct run *r)
{
    r->etcd = etcd_clients_new(&r->scene);
}

static void begin_home(struct run *r)
{
    r->home = home_clients_new(&r->scene);
}

static void begin_atomic(struct run *r)
{
    r->atomic = atomic_clients_new(&r->scene);
}

static void begin_reorder(struct run *r)
{
    r->sim.reorders = true;
    r->reorder = reorder_clients_new(&r->scene);
}

static void begin_queue(struct run *r)
{
    r->jobs = queue_jobs_new(&r->scene);
    r->serial = queue_serial_new(&r->scene);
    for (size_t i = 0; i < ARRAY_SIZE(r->bulks); i++)
        queue_bulk_begin(&r->bulks[i], &r->scene);
}

static void begin_deferred(struct run *r)
{
    begin_queue(r);
    while (r->piped_count < ARRAY_SIZE(r->piped))
        deferred_client_begin(&r->piped[r->piped_count++], &r->scene);
}

static void begin_edits(struct run *r)
{
    begin_queue(r);
    while (r->editor_count < ARRAY_SIZE(r->editors))
        edits_client_begin(&r->editors[r->editor_count++], &r->scene);
}

static void begin_feed(struct run *r)
{
    struct queue_scene *scene = &r->scene;
    struct feed_terms terms = {.brief = queue_draw(scene, 4) == 0};
    terms.flushes = queue_draw(scene, 2) == 0;
    terms.rolls_back = scene->standalone && !scene->homed && queue_draw(scene, 2) == 0;
    r->sim.sync_always = r->sim.sync_always && !terms.rolls_back;
    world_trace(r->sim.world, 0, "feed", {"brief", terms.brief}, {"flushes", terms.flushes},
                {"rolls_back", terms.rolls_back});
    r->feed = feed_clients_new(scene, terms);
}

static void begin_limits(struct run *r)
{
    r->limits = limits_clients_new(&r->scene);
}

static void begin_cache(struct run *r)
{
    r->cache = cache_clients_new(&r->scene);
}

static void end_clients(struct run *r)
{
    if (r->cache != NULL) {
        cache_clients_free(r->cache);
        return;
    }
    if (r->limits != NULL) {
        limits_clients_free(r->limits);
        return;
    }
    if (r->home != NULL) {
        home_clients_free(r->home);
        return;
    }
    if (r->atomic != NULL) {
        atomic_clients_free(r->atomic);
        return;
    }
    if (r->reorder != NULL) {
        reorder_clients_free(r->reorder);
        return;
    }
    if (r->feed != NULL) {
        feed_clients_free(r->feed);
        return;
    }
    if (r->etcd != NULL) {
        etcd_clients_free(r->etcd);
        return;
    }
    queue_jobs_free(r->jobs);
    queue_serial_free(r->serial);
    for (size_t i = 0; i < ARRAY_SIZE(r->bulks); i++)
        queue_client_end(&r->bulks[i].client);
    for (unsigned i = 0; i < r->piped_count; i++)
        queue_client_end(&r->piped[i].client);
    for (unsigned i = 0; i < r->editor_count; i++)
        queue_client_end(&r->editors[i].client);
}

static void *create(void (*begin_clients)(struct run *r), struct world *w, struct net **ret_net,
                    struct process ***ret_processes, unsigned *ret_count)
{
    struct run *r = mem_zalloc(sizeof(*r));
    struct queue_scene *scene = &r->scene;
    struct net_rates rates = lossless;
    *scene = (struct queue_scene){.sim = &r->sim, .random = world_prng(w, "queue workload", 0)};
    scene->standalone = queue_draw(scene, 4) == 0 && !world_reshards(w);
    scene->homed =
        queue_draw(scene, 2) == 0 || begin_clients == begin_etcd || begin_clients == begin_home;
    if (begin_clients == begin_atomic || begin_clients == begin_reorder)
        scene->standalone = scene->homed = false;
    scene->standalone |= begin_clients == begin_deferred;
    scene->serial_only = queue_draw(scene, 6) == 0;
    rates.loss_permille = queue_draw(scene, 3);
    r->nodes = scene->standalone ? 1 : NODES;
    r->sim = (struct cluster_sim){.world = w,
                                  .net = net_new(w, r->nodes, &rates),
                                  .partitions = PARTITIONS,
                                  .clock_reserved = true,
                                  .commands = true,
                                  .tiny_nodes = true};
    r->sim.shards = 1u << queue_draw(scene, 3);
    r->sim.log_keep_bytes = queue_draw(scene, 2) == 0 ? 1000 : 100000;
    r->sim.cache_bytes = UINT64_C(4096) << 2 * queue_draw(scene, 4);
    /* Without syncs a standalone node may lose jobs. */
    r->sim.sync_always = scene->standalone || queue_draw(scene, 2) == 0;
    world_trace(w, 0, "queue", {"nodes", r->nodes}, {"shards", r->sim.shards},
                {"homed", scene->homed}, {"cache", r->sim.cache_bytes},
                {"serial_only", scene->serial_only});
    r->damage = (struct cluster_damage){
        .sim = &r->sim, .random = &scene->random, .spares = is_settled, .ctx = r};
    cluster_damage_init(&r->damage);
    begin_clients(r);
    cluster_sim_draw_budget(&r->sim);
    cluster_sim_begin(&r->sim);
    start_nodes(r);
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
    cluster_damage_heal(&r->damage);
    r->phase_us = world_now_us(r->sim.world);
}

/* Returns a fault in the stored rows, which may be temporary, or NULL. */
static const char *trees_fault(struct run *r)
{
    const char *fault = NULL;
    uint64_t first_hash = 0;
    for (unsigned i = 1; i <= r->nodes; i++) {
        struct cluster_host *h = cluster_sim_host(&r->sim, i);
        if (h == NULL)
            return "a node is down";
        h->node->grow_bytes = 0; /* a shortage of disk space makes the sweep run sooner */
        for (unsigned n = 0; n < h->shards; n++) {
            if (engine_flushed(h->parts[n].engine))
                continue;
            shard_flush(h->parts[n].shard);
            fault = "a node does not flush";
        }
    }
    for (unsigned i = 1; i <= r->nodes && fault == NULL; i++) {
        struct cluster_host *h = cluster_sim_host(&r->sim, i);
        int db = node_space_find(h->node, slice_str(r->scene.homed ? "q" : "0"));
        CHECK(db >= 0);
        uint64_t hash = cluster_trees_hash(h, node_keyspace(h->node, (unsigned)db));
        first_hash = i == 1 ? hash : first_hash;
        fault = hash != first_hash ? "replicas have different rows" : cluster_trees_fault(h, true);
    }
    return fault;
}

static bool phase_is_over(struct run *r, uint64_t lasts_us)
{
    if (r->limits != NULL && r->scene.phase != QUEUE_BUSY)
        return limits_clients_ready(r->limits);
    if (r->etcd != NULL && r->scene.phase != QUEUE_BUSY)
        return (r->scene.phase != QUEUE_DRAIN || lasts_us > ETCD_SETTLE_US) &&
               etcd_clients_ready(r->etcd);
    if (r->home != NULL && r->scene.phase != QUEUE_BUSY)
        return home_clients_ready(r->home);
    if (r->atomic != NULL && r->scene.phase != QUEUE_BUSY)
        return atomic_clients_ready(r->atomic);
    if (r->reorder != NULL && r->scene.phase != QUEUE_BUSY)
        return reorder_clients_ready(r->reorder);
    if (r->cache != NULL && r->scene.phase != QUEUE_BUSY)
        return lasts_us > SETTLE_US && cache_clients_ready(r->cache);
    switch (r->scene.phase) {
    case QUEUE_BUSY:
        return is_settled(r) && r->scene.done > 0;
    case QUEUE_DRAIN:
        return lasts_us > SETTLE_US && queue_jobs_ready(r->jobs) && queue_serial_judged(r->serial);
    case QUEUE_CALM:
    case QUEUE_AUDIT:
        break;
    }
    return queue_jobs_ready(r->jobs);
}

static bool finished(void *run)
{
    static const char *const stuck[] = {
        [QUEUE_BUSY] = "the cluster does not settle",
        [QUEUE_DRAIN] = "a queue does not become empty, or the lists can't be read",
        [QUEUE_CALM] = "jobs are not taken",
        [QUEUE_AUDIT] = "the final state can't be read",
    };
    struct run *r = run;
    struct world *w = r->sim.world;
    uint64_t lasts_us = world_now_us(w) - r->phase_us;
    if (!phase_is_over(r, lasts_us)) {
        if (lasts_us > PHASE_US) {
            cluster_sim_note(&r->sim);
            world_fail(w, "liveness", "too long after healing: %s",
                       r->etcd != NULL && r->scene.phase != QUEUE_BUSY
                           ? "leases do not end, or a watch stalls"
                       : r->cache != NULL && r->scene.phase > QUEUE_DRAIN
                           ? "the size is unknown, wrong, or above the limit"
                       : r->jobs == NULL && r->scene.phase == QUEUE_DRAIN
                           ? "requests are not served"
                           : stuck[r->scene.phase]);
        }
        return false;
    }
    if (r->scene.phase != QUEUE_AUDIT) {
        r->scene.phase++;
        r->phase_us = world_now_us(w);
        world_trace(w, 0, "phase", {"number", r->scene.phase});
        net_set_rates(r->sim.net, &lossless);
        return false;
    }
    if (lasts_us % CHECK_US != 0)
        return false;
    const char *fault = trees_fault(r);
    if (fault != NULL && lasts_us > PHASE_US)
        world_fail(w, "trees", "%s", fault);
    return fault == NULL;
}

static bool feed_finished(void *run)
{
    struct run *r = run;
    struct world *w = r->sim.world;
    enum queue_phase *phase = &r->scene.phase;
    uint64_t lasts_us = world_now_us(w) - r->phase_us;
    if (*phase == QUEUE_AUDIT && feed_clients_agree(r->feed))
        return true;
    if (*phase == QUEUE_BUSY ? phase_is_over(r, lasts_us)
                             : *phase == QUEUE_DRAIN && lasts_us > 3 * SETTLE_US) {
        *phase = *phase == QUEUE_BUSY ? QUEUE_DRAIN : QUEUE_AUDIT;
        r->phase_us = world_now_us(w);
        net_set_rates(r->sim.net, &lossless);
    } else if (lasts_us > PHASE_US) {
        cluster_sim_note(&r->sim);
        world_fail(w, *phase == QUEUE_AUDIT ? "mirror" : "liveness", "too long after healing: %s",
                   *phase == QUEUE_AUDIT ? "a mirror differs" : "the cluster does not settle");
    }
    return false;
}

static void end(void *run, struct workload_counts *ret_counts)
{
    struct run *r = run;
    *ret_counts = (struct workload_counts){.operations = r->scene.done};
    cluster_damage_end(&r->damage);
    for (unsigned i = 0; i < r->nodes; i++)
        process_free(r->processes[i]);
    end_clients(r);
    cluster_sim_end(&r->sim);
    net_free(r->sim.net);
    free(r);
}

/* Defines workload_NAME, whose clients begin_NAME() starts. */
#define WORKLOAD(NAME, operations, is_finished, text)                                \
    static void *create_##NAME(struct world *w, struct net **ret_net,                \
                               struct process ***ret_processes, unsigned *ret_count) \
    {                                                                                \
        return create(begin_##NAME, w, ret_net, ret_processes, ret_count);           \
    }                                                                                \
    const struct workload workload_##NAME = {                                        \
        .name = #NAME,                                                               \
        .about = (text),                                                             \
        .operations_min = (operations),                                              \
        .without = 1u << FAULT_rot,                                                  \
        .create = create_##NAME,                                                     \
        .faulty_us = faulty_us,                                                      \
        .may_damage = may_damage,                                                    \
        .refused = refused,                                                          \
        .heal = heal,                                                                \
        .finished = (is_finished),                                                   \
        .end = end,                                                                  \
    }

WORKLOAD(queue, 500, finished,
         "job queues, blocking pops and large collections, on one node or three");
WORKLOAD(deferred, 500, finished, "job queues and long pipelines on collections, on one node");
WORKLOAD(edits, 500, finished, "job queues and edits of strings in place, on one node or three");
WORKLOAD(etcd, 300, finished,
         "etcd's API: keys, transactions, leases and watches, on one node or three");
WORKLOAD(home, 300, finished,
         "pipelines, and scripts that list keys, with PARTITIONS 1 on one node or three");
WORKLOAD(atomic, 300, finished,
         "MGET, EXISTS and DEL across the partitions of an ATOMIC keyspace, on three nodes");
WORKLOAD(reorder, 300, finished,
         "pipelined EXECs and scripts on spread keys with pipeline-reorder, on three nodes");
WORKLOAD(cache, 300, finished, "a keyspace that evicts, on one node or three");
WORKLOAD(feed, 100, feed_finished, "mirrors by snapshot and change feed, on one node or three");
WORKLOAD(limits, 300, finished,
         "transactions and scripts that reach tiny limits, on one node or three");
