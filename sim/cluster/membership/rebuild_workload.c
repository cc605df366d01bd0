/* Nodes are lost, and an operator has their partitions rebuilt (cluster/state/cluster_rebuild.h),
 * under clients and faults. The lost nodes are only cut off: they keep running, keep their clients,
 * and come back at some point. A run goes through these steps:
 *
 *   1. the cluster forms, without faults
 *   2. one of the nodes to be lost is cut off from the other ones, for good. They are then no
 *      majority of any partition, so every acknowledged write is on a survivor
 *   3. faults begin; another node may join, so that partitions move
 *   4. one survivor is cut off from the nodes to be lost, and lags; then all survivors are
 *   5. the operator orders the rebuild
 *
 * Checked: all that sim/cluster/general/cluster_callers.h checks. So no acknowledged write is lost,
 * there are no two histories, and no partition has two leases at once. In the end the lost nodes
 * are forgotten, every partition serves, nothing stays locked, and replicas have the same rows.
 *
 * Some shapes skip step 2. Acknowledged writes and parts of transactions are lost there, so only
 * the end is checked. One of them loses another node in the middle of the rebuild. */
#include "sim/cluster/membership/rebuild_workload.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "ring/slot.h"
#include "sim/cluster/general/cluster_callers.h"
#include "sim/cluster/general/cluster_rows.h"
#include "sim/node/cluster_clearing.h"
#include "sim/node/reshard_watch.h"
#include "sim/world/faults.h"

#define NODES      7
#define PARTITIONS 8
#define FOUNDERS   3
#define TICK_US    20000
#define FAULTY_US  (UINT64_C(25) * 1000000)
#define LIVELY_US  (UINT64_C(150) * 1000000) /* liveness deadline after healing */
#define COPIED_US  2000000 /* time for survivors to get the writes before step 2 */
#define LAG_US     250000
#define ORDER_US   500000 /* delay between the operator's attempts */

static const struct shape {
    unsigned members, replicas; /* cluster size; replicas of keyspace 0 */
    unsigned apart;             /* replicas of a second keyspace; 0: there is none */
    unsigned lost;
    bool lossy, again;
} SHAPES[] = {
    {.members = 3, .replicas = 3, .apart = 2, .lost = 1},
    {.members = 5, .replicas = 3, .lost = 2},
    {.members = 6, .replicas = 5, .lost = 3},
    {.members = 5, .replicas = 3, .apart = 4, .lost = 2},
    {.members = 5, .replicas = 3, .lost = 2, .lossy = true},
    {.members = 7, .replicas = 5, .lost = 3, .lossy = true, .again = true},
};

enum step {
    STEP_FORM,
    STEP_FAULTS,
    STEP_LAG,
    STEP_CUT,
    STEP_ORDER,
    STEP_AGAIN,
    STEP_BACK,
    STEP_OVER
};

struct run {
    struct cluster_sim sim;
    struct cluster_callers *callers;
    struct process *processes[NODES];
    const struct shape *shape;
    struct prng random;
    struct world_event event;
    enum step step; /* the next step */
    uint64_t step_us, deadline_us;
    struct cluster_nodes lost;
    unsigned later;    /* the node that is lost in the middle of the rebuild */
    bool early;        /* the lost nodes come back before they are forgotten */
    bool spread_first; /* step 2 waits for a switch, which needs all replicas */
    bool blocked[NODES + 1][NODES + 1];
    struct cluster_proposal order;
    struct cluster_host *ordered_at; /* the host that is proposing `order`, or NULL */
    bool quiet, audit;
};

/* --- links --- */

static bool is_lost(const struct run *r, uint64_t node)
{
    for (unsigned i = 0; i < r->lost.count; i++) {
        if (r->lost.list[i] == node)
            return true;
    }
    return false;
}

static void set_link(struct run *r, unsigned a, unsigned b, bool blocked)
{
    if (a == b || r->blocked[a][b] == blocked)
        return;
    r->blocked[a][b] = r->blocked[b][a] = blocked;
    (blocked ? net_block : net_unblock)(r->sim.net, a, b);
    (blocked ? net_block : net_unblock)(r->sim.net, b, a);
}

static void set_links_to_lost(struct run *r, unsigned node, bool blocked)
{
    for (unsigned i = 0; i < r->lost.count; i++)
        set_link(r, node, (unsigned)r->lost.list[i], blocked);
}

static void cut_off(struct run *r, bool cut)
{
    for (unsigned i = 1; i <= NODES; i++) {
        if (is_lost(r, i))
            r->sim.in[i] = !cut;
        else
            set_links_to_lost(r, i, cut);
    }
}

/* --- the operator --- */

static void order_done(struct cluster_proposal *p, int st, const struct cluster_result *result)
{
    struct run *r = container_of(p, struct run, order);
    r->ordered_at = NULL;
}

static void stopping(struct cluster_host *h)
{
    struct run *r = h->sim->ctx;
    if (r->ordered_at == h)
        r->ordered_at = NULL; /* the proposal dies with the process */
}

static unsigned draw_survivor(struct run *r)
{
    unsigned node;
    do
        node = 1 + (unsigned)prng_below(&r->random, r->shape->members);
    while (is_lost(r, node) || node == r->later);
    return node;
}

static void give(struct run *r, const struct cluster_command *c)
{
    BUFFER_AUTO struct buffer bytes = {0};
    unsigned node = draw_survivor(r);
    struct cluster_host *h = cluster_sim_host(&r->sim, node);
    if (h == NULL || r->sim.cluster[node] == 0 || r->ordered_at != NULL)
        return;
    r->ordered_at = h;
    r->order = (struct cluster_proposal){.done = order_done};
    cluster_command_encode(&bytes, c);
    cluster_propose(h->shard, &r->order, buffer_slice(&bytes));
}

static bool is_formed(struct run *r, const struct cluster_state *s)
{
    struct slice name = slice_str(CLUSTER_CALLERS_SPACE);
    if (cluster_sim_unsettled(&r->sim, r->shape->members) != NULL)
        return false;
    if (r->shape->apart == 0 || cluster_state_keyspace(s, name) != NULL)
        return true;
    const struct cluster_command create = cluster_callers_create_space(r->callers, r->shape->apart);
    give(r, &create);
    return false;
}

/* The cluster log keeps its majority: members that don't vote in it are lost first. */
static void choose_lost(struct run *r, const struct cluster_state *s)
{
    uint64_t epoch;
    const struct ring_set *voters = cluster_state_voters(s, &epoch);
    for (unsigned i = 1; i <= r->shape->members; i++) {
        if (ring_set_has_node(voters, i))
            continue;
        if (r->shape->again && r->later == 0)
            r->later = i;
        else
            r->lost.list[r->lost.count++] = i;
    }
    while (r->lost.count < r->shape->lost) {
        unsigned node = draw_survivor(r);
        r->lost.list[r->lost.count++] = node;
    }
}

/* How many lost nodes are members whose state is at most `state`. */
static unsigned count_lost(const struct run *r, const struct cluster_state *s,
                           enum ring_state state)
{
    unsigned count = 0;
    for (unsigned i = 0; i < r->lost.count; i++) {
        const struct ring_member *m = ring_map_member(cluster_state_map(s), r->lost.list[i]);
        count += m != NULL && m->state <= state;
    }
    return count;
}

static void let_in(struct run *r, unsigned node)
{
    struct cluster_host *h = cluster_sim_host(&r->sim, node);
    r->sim.in[node] = r->sim.join[node] = true;
    if (h != NULL)
        cluster_seek(h->shard, slice_str("10.0.0.1:7001"));
}

static uint64_t go_on(struct run *r, enum step next, uint64_t after_us)
{
    r->step = next;
    return after_us;
}

static uint64_t step_order(struct run *r, const struct cluster_state *s)
{
    if (count_lost(r, s, RING_LEAVING) > 0) {
        struct cluster_command command = {.code = CLUSTER_REBUILD};
        struct cluster_nodes *named = &command.rebuild.lost;
        for (unsigned i = 0; i < r->lost.count; i++) {
            if (cluster_state_member(s, r->lost.list[i]) != NULL)
                named->list[named->count++] = r->lost.list[i];
        }
        give(r, &command);
        return r->later != 0 ? 0 : ORDER_US;
    }
    world_mark(r->sim.world, "rebuild_ordered");
    if (r->later != 0)
        return go_on(r, STEP_AGAIN, prng_below(&r->random, 200000));
    return go_on(r, STEP_BACK, r->early ? prng_below(&r->random, 500000) : 0);
}

/* Runs one step. Returns the delay until the next. */
static uint64_t step(struct run *r, const struct cluster_state *s)
{
    switch (r->step) {
    case STEP_FORM:
        if (!is_formed(r, s) || (r->spread_first && r->sim.reshard->switches == 0))
            return 0;
        choose_lost(r, s);
        if (!r->shape->lossy)
            set_links_to_lost(r, (unsigned)r->lost.list[0], true);
        return go_on(r, STEP_FAULTS, COPIED_US);
    case STEP_FAULTS:
        if (r->shape->members < NODES && prng_below(&r->random, 2) == 0)
            let_in(r, r->shape->members + 1);
        return go_on(r, STEP_LAG, prng_below(&r->random, 2000000));
    case STEP_LAG:
        set_links_to_lost(r, draw_survivor(r), true);
        return go_on(r, STEP_CUT, prng_below(&r->random, 2) * LAG_US);
    case STEP_CUT:
        cut_off(r, true);
        return go_on(r, STEP_ORDER, prng_below(&r->random, 2) * prng_below(&r->random, 3000000));
    case STEP_ORDER:
        return step_order(r, s);
    case STEP_AGAIN:
        r->lost.list[r->lost.count++] = r->later;
        r->later = 0;
        cut_off(r, true);
        return go_on(r, STEP_ORDER, prng_below(&r->random, 3000000));
    case STEP_BACK:
        if (!r->early && count_lost(r, s, RING_REMOVING) > 0)
            return 0;
        cut_off(r, false);
        return go_on(r, STEP_OVER, 0);
    default:
        return 0;
    }
}

/* Checks directly that no partition has two leases. A lost node's clients mostly wait for a write,
 * so they would rarely expose a stale read. */
static void check_leases(struct run *r, const struct cluster_state *s)
{
    for (unsigned i = 0; i < ring_map_layers(cluster_state_map(s)) * PARTITIONS; i++) {
        unsigned place = slot_place(i / PARTITIONS, i % PARTITIONS, PARTITIONS), holder = 0;
        for (unsigned node = 1; node <= NODES; node++) {
            struct cluster_host *h = cluster_sim_host(&r->sim, node);
            const struct group *g =
                h != NULL ? groups_find(cluster_host_groups(h, place), place) : NULL;
            if (g == NULL || !group_read_now(g, process_mono_us(h->p)))
                continue;
            if (holder != 0)
                world_fail(r->sim.world, "two_leases",
                           "nodes %u and %u both serve reads of partition %u", holder, node, place);
            holder = node;
        }
    }
}

static void tick(struct world_event *event)
{
    struct run *r = container_of(event, struct run, event);
    const struct cluster_state *s = cluster_sim_newest(&r->sim);
    uint64_t now_us = world_now_us(r->sim.world);
    if (s != NULL && !r->shape->lossy)
        check_leases(r, s);
    if (s != NULL && now_us >= r->step_us)
        r->step_us = now_us + step(r, s);
    world_after(r->sim.world, event, TICK_US);
}

static bool may_happen(void *run, const struct fault *fault)
{
    return ((struct run *)run)->step > STEP_FAULTS;
}

/* --- the run --- */

static void *create(struct world *w, struct net **ret_net, struct process ***ret_processes,
                    unsigned *ret_count)
{
    struct run *r = mem_zalloc(sizeof(*r));
    struct net_rates rates = {.delay_min_us = 100,
                              .delay_mean_us = 1000,
                              .loss_permille = 5,
                              .double_permille = 5,
                              .reorder_permille = 10};
    r->shape = &SHAPES[world_seed(w) % ARRAY_SIZE(SHAPES)];
    r->random = world_prng(w, "rebuild workload", 0);
    r->early = prng_below(&r->random, 2) == 0;
    r->spread_first = world_reshards(w) && prng_below(&r->random, 2) == 0;
    r->sim = (struct cluster_sim){.world = w,
                                  .net = net_new(w, NODES, &rates),
                                  .partitions = PARTITIONS,
                                  .clock_reserved = true,
                                  .commands = true,
                                  .sync_always = true,
                                  .stopping = stopping,
                                  .ctx = r};
    r->sim.shards = 1 + (unsigned)prng_below(&r->random, 2);
    r->sim.log_keep_bytes = prng_below(&r->random, 2) == 0 ? 500 : 20000;
    /* With the default timeout, leases usually expire too early to overlap with a rebuild. */
    uint16_t election_ms = prng_below(&r->random, 3) == 0 ? 2000 : 0;
    r->callers = cluster_callers_new(&r->sim, 0, r->shape->apart != 0);
    if (r->shape->lossy)
        cluster_callers_lossy(r->callers);
    cluster_sim_begin(&r->sim);
    for (unsigned i = 1; i <= NODES; i++) {
        struct process_options options = {.id = i,
                                          .world = w,
                                          .net = r->sim.net,
                                          .app = &cluster_app,
                                          .ctx = &r->sim,
                                          .sync_always = true};
        options.sync_mean_us = 100 + prng_below(&r->random, 5000);
        options.work_mean_us = 50 + prng_below(&r->random, 5000);
        r->sim.expect[i] = i <= FOUNDERS ? FOUNDERS : 0;
        r->sim.founding[i].replicas = (uint8_t)r->shape->replicas;
        r->sim.founding[i].election_ms = election_ms;
        r->sim.in[i] = r->sim.join[i] = i <= r->shape->members;
        r->sim.p[i] = r->processes[i - 1] = process_new(&options);
    }
    for (unsigned i = 0; i < NODES; i++)
        CHECK(process_start(r->processes[i]) == 0);
    cluster_callers_begin(r->callers);
    r->event.fire = tick;
    world_after(w, &r->event, TICK_US);
    *ret_net = r->sim.net;
    *ret_processes = r->processes;
    *ret_count = NODES;
    return r;
}

static uint64_t faulty_us(void *run)
{
    return FAULTY_US;
}

/* Healing has opened all links, but those that this workload cut stay cut. */
static void heal(void *run)
{
    struct run *r = run;
    for (unsigned a = 1; a <= NODES; a++) {
        for (unsigned b = 1; b <= NODES; b++) {
            if (r->blocked[a][b])
                net_block(r->sim.net, a, b);
        }
    }
    r->deadline_us = world_now_us(r->sim.world) + LIVELY_US;
    cluster_callers_mark(r->callers);
}

static bool key_of(void *ctx, const struct cluster_host *h, unsigned i, char bytes[16],
                   struct key *ret_key)
{
    return cluster_callers_key(((struct run *)ctx)->callers, h, i, bytes, ret_key);
}

static const char *unfinished(struct run *r)
{
    const char *why =
        r->step != STEP_OVER ? "the lost nodes are not removed" : cluster_sim_unsettled(&r->sim, 0);
    if (why != NULL)
        return why;
    if (!r->quiet && !cluster_callers_lively(r->callers))
        return "a partition, or a kind of transaction, serves nobody";
    if (!r->quiet)
        cluster_callers_quiet(r->callers);
    r->quiet = true;
    if (!r->audit && !cluster_callers_idle(r->callers))
        return "a client waits";
    r->audit = true;
    why = cluster_callers_audit(r->callers);
    return why != NULL ? why : cluster_rows_differ(&r->sim, key_of, r);
}

static bool finished(void *run)
{
    struct run *r = run;
    const char *why = unfinished(r);
    if (why != NULL && world_now_us(r->sim.world) > r->deadline_us) {
        cluster_sim_note(&r->sim);
        world_fail(r->sim.world, "liveness", "too long after healing: %s", why);
    }
    return why == NULL && cluster_clearing_over(&r->sim, r->deadline_us);
}

static void end(void *run, struct workload_counts *ret_counts)
{
    struct run *r = run;
    if (world_failed(r->sim.world) == NULL && !r->shape->lossy)
        cluster_callers_judge(r->callers);
    *ret_counts = (struct workload_counts){.operations = cluster_callers_done(r->callers)};
    world_cancel(r->sim.world, &r->event);
    for (unsigned i = 0; i < NODES; i++)
        process_free(r->processes[i]);
    cluster_callers_free(r->callers);
    cluster_sim_end(&r->sim);
    net_free(r->sim.net);
    free(r);
}

const struct workload workload_rebuild = {
    .name = "rebuild",
    .about = "partitions that lose their majority, and are rebuilt from their survivors",
    .operations_min = 100,
    /* No clock jumps: as few as two nodes remain, and numbered requests need a majority of correct
     * clocks. */
    .without = 1u << FAULT_clock_forward | 1u << FAULT_clock_back,
    .create = create,
    .faulty_us = faulty_us,
    .may_happen = may_happen,
    .heal = heal,
    .finished = finished,
    .end = end,
};
