/* A cluster of up to seven nodes that are founded alone with rows or three together, come and go,
 * while clients write and everything fails.
 *
 * In most runs clients talk to sessions (sim/cluster/general/cluster_callers.h): every command goes
 * all the way, and transactions span partitions. In the others groups replicate numbers
 * (sim/world/kv_machine.h), which takes less and shows more of the driver alone. In a share of the
 * runs with sessions all is in a keyspace with a number of replicas of its own, which changes, and
 * transactions go from there into keyspace 0.
 *
 * Checked: each key is linearizable and transactions are strictly serializable, what was written
 * before there was a cluster included; after healing all moves come to their end, everybody knows
 * the newest state, every partition serves, nothing stays locked; others take over from a node
 * whose disk hangs (sim/node/cluster_hang.h); writes that are held up undo no later ones
 * (sim/cluster/general/cluster_late.h); an older copy of a disk loses none
 * (sim/node/cluster_rollback.h); then the owners of a partition hold the same rows.
 *
 * The workload `scrub` is the same with replicas' rows compared all the time; `backup` is that with
 * sessions, one of which makes backups. */
#include "sim/cluster/general/cluster_workload.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "sim/check/linear.h"
#include "sim/cluster/general/cluster_callers.h"
#include "sim/cluster/general/cluster_clients.h"
#include "sim/cluster/general/cluster_late.h"
#include "sim/cluster/general/cluster_rows.h"
#include "sim/cluster/general/cluster_scrubs.h"
#include "sim/node/cluster_clearing.h"
#include "sim/node/cluster_damage.h"
#include "sim/node/cluster_hang.h"
#include "sim/node/cluster_rollback.h"
#include "sim/world/kv_machine.h"

#define NODES      7
#define PARTITIONS 8
#define FAULTY_US  (UINT64_C(60) * 1000000)
#define LIVELY_US  (UINT64_C(150) * 1000000) /* after healing */
#define CHANGE_US  4000000                   /* between what the operator does, about */
#define HURRIED_US 100000
#define ALTERED_US 10000000 /* no disk is damaged so long after the replicas of one changed */
#define ORDERS_MAX 8        /* of the operator's, under way */

struct run;

struct order {
    struct cluster_proposal proposal;
    struct run *of;
    struct cluster_host *host; /* NULL: free */
};

struct run {
    struct cluster_sim sim;
    struct kv_machine machine;
    struct cluster_clients *clients; /* one of the two */
    struct cluster_callers *callers;
    struct process *processes[NODES];
    struct prng random;
    struct world_event operator_event, plain_event;
    struct order orders[ORDERS_MAX];
    struct cluster_damage damage;
    struct cluster_hang hang;
    struct cluster_late late;
    struct cluster_rollback rollback;
    struct cluster_scrubs scrubs; /* zeroed: none */
    bool healed, quiet, audit;
    bool apart; /* keys are in CLUSTER_CALLERS_SPACE */
    struct prng apart_random, cut_random;
    uint64_t altered_us;
    uint64_t deadline_us;
};

/* --- disks --- */

/* Of each set of voters that has a say, three: in the middle of a move, too. */
static bool spares_one(struct run *r, unsigned partition)
{
    struct cluster_host *h = cluster_sim_leader(&r->sim, partition);
    const struct group *g =
        h != NULL ? groups_find(cluster_host_groups(h, partition), partition) : NULL;
    struct group_status status;
    unsigned voters = 0, old = 0;
    if (g == NULL)
        return false;
    group_status(g, &status);
    for (unsigned i = 0; i < group_config(g)->count; i++) {
        voters += (group_config(g)->members[i].role & RAFT_VOTER) != 0;
        old += (group_config(g)->members[i].role & RAFT_VOTER_OLD) != 0;
    }
    return status.raft.config_committed && voters >= 3 && (old == 0 || old >= 3);
}

static bool all_stand(void *ctx)
{
    struct run *r = ctx;
    const struct cluster_state *s = cluster_sim_newest(&r->sim);
    uint64_t epoch;
    if (s == NULL || cluster_state_voters(s, &epoch)->count < 3)
        return false;
    if (r->altered_us != 0 && world_now_us(r->sim.world) < r->altered_us + ALTERED_US)
        return false;
    if (!spares_one(r, PARTITIONS)) /* the cluster log */
        return false;
    unsigned layers = ring_map_layers(cluster_state_map(s));
    for (unsigned i = 0; i < layers * PARTITIONS; i++) {
        unsigned layer = i / PARTITIONS, p = i % PARTITIONS;
        const struct ring_row *row = ring_map_row(cluster_state_map(s), layer, p);
        if (ring_map_layer(cluster_state_map(s), layer)->replicas < 3 ||
            !spares_one(r, slot_place(layer, p, PARTITIONS)) || row->owners.count < 3 ||
            (row->stage != RING_SETTLED && row->other.count < 3))
            return false;
    }
    return true;
}

static bool may_damage(void *run, unsigned i)
{
    return cluster_damage_may(&((struct run *)run)->damage, i + 1);
}

static void refused(void *run, unsigned i, int st)
{
    cluster_damage_refused(&((struct run *)run)->damage, i + 1, st);
}

/* --- the operator --- */

static void order_done(struct cluster_proposal *p, int st, const struct cluster_result *result)
{
    struct order *order = container_of(p, struct order, proposal);
    order->host = NULL;
    if (st == 0 && result->st == 0)
        world_mark(order->of->sim.world, "operator_obeyed");
}

static void give(struct run *r, const struct cluster_command *c)
{
    BUFFER_AUTO struct buffer bytes = {0};
    unsigned node = 1 + (unsigned)prng_below(&r->random, NODES);
    struct cluster_host *h = cluster_sim_host(&r->sim, node);
    for (unsigned i = 0; h != NULL && r->sim.cluster[node] != 0 && i < ORDERS_MAX; i++) {
        struct order *order = &r->orders[i];
        if (order->host != NULL)
            continue;
        order->host = h;
        order->of = r;
        order->proposal.done = order_done;
        cluster_command_encode(&bytes, c);
        cluster_propose(h->shard, &order->proposal, buffer_slice(&bytes));
        return;
    }
}

static void stopping(struct cluster_host *h)
{
    struct run *r = h->sim->ctx;
    if (r->clients != NULL)
        cluster_clients_stopping(r->clients, h);
    for (unsigned i = 0; i < ORDERS_MAX; i++) {
        if (r->orders[i].host == h)
            r->orders[i].host = NULL; /* its memory is the process' */
    }
}

/* One who stands outside comes in. */
static void let_in(struct run *r)
{
    for (unsigned i = 1; i <= NODES; i++) {
        struct cluster_host *h = cluster_sim_host(&r->sim, i);
        if (r->sim.in[i])
            continue;
        r->sim.in[i] = r->sim.join[i] = true;
        if (h != NULL)
            cluster_seek(h->shard, slice_str("10.0.0.1:7001"));
        return;
    }
}

static const struct ring_member *draw_member(struct run *r, unsigned *ret_count)
{
    const struct cluster_state *s = cluster_sim_newest(&r->sim);
    const struct ring_map *map = s != NULL ? cluster_state_map(s) : NULL;
    *ret_count = 0;
    const struct ring_member *members = map != NULL ? ring_map_members(map, ret_count) : NULL;
    return *ret_count > 0 ? &members[prng_below(&r->random, *ret_count)] : NULL;
}

/* Never down to one: as alone. */
static unsigned staying(struct run *r)
{
    unsigned count, staying = 0;
    const struct cluster_state *s = cluster_sim_newest(&r->sim);
    const struct ring_member *members = ring_map_members(cluster_state_map(s), &count);
    for (unsigned i = 0; i < count; i++)
        staying += members[i].state <= RING_ACTIVE;
    return staying;
}

static void mark(struct run *r, const struct ring_member *m, enum ring_state state)
{
    if (state == RING_REMOVING && cluster_damage_needs(&r->damage, m->id))
        return;
    struct cluster_command c = {.code = CLUSTER_MARK,
                                .mark = {.node = m->id, .state = (uint8_t)state}};
    give(r, &c);
}

/* The keyspace that clients wait for: at first it is not there, then its number of replicas
 * changes, but for the end. Without syncs one replica alone would lose what it may lose. */
static void change_space(struct run *r)
{
    const struct cluster_state *s = cluster_sim_newest(&r->sim);
    const struct ring_map *map = cluster_state_map(s);
    const struct cluster_keyspace *k = cluster_state_keyspace(s, slice_str(CLUSTER_CALLERS_SPACE));
    unsigned least = r->sim.sync_always ? 1 : 2;
    unsigned replicas = least + (unsigned)prng_below(&r->apart_random, 4 - least);
    struct cluster_command c;
    if (k == NULL) {
        if (r->damage.node != 0)
            return; /* as below */
        r->altered_us = world_now_us(r->sim.world);
        c = cluster_callers_create_space(r->callers, least);
    } else {
        if (prng_below(&r->apart_random, 3) > 0 || k->layer == 0 || r->damage.node != 0 ||
            replicas == ring_map_layer(map, k->layer)->replicas)
            return; /* the one that is left may be what was damaged */
        r->altered_us = world_now_us(r->sim.world);
        world_mark(r->sim.world, "replicas_of_one_changed");
        c = (struct cluster_command){
            .code = CLUSTER_KEYSPACE_ALTER,
            .keyspace_alter = {.keyspace = k->id, .replicas = (uint8_t)replicas}};
    }
    give(r, &c);
}

/* Who is cut off leaves, in half of the cases: its replicas are taken out, and it hears of that
 * later. It may be kept after all, and be given others. */
static bool take_out(struct run *r)
{
    unsigned count;
    const struct cluster_state *s = cluster_sim_newest(&r->sim);
    const struct ring_member *members = ring_map_members(cluster_state_map(s), &count);
    for (unsigned i = 0; i < count; i++) {
        if (members[i].state != RING_ACTIVE ||
            !cluster_sim_cut_off(&r->sim, (unsigned)members[i].id))
            continue;
        if (staying(r) <= 3 || prng_below(&r->cut_random, 2) == 0)
            return false;
        mark(r, &members[i], RING_LEAVING);
        return true;
    }
    return false;
}

/* Chosen by the seed's number, so that the seeds recorded for planted bugs keep their runs. */
static bool is_timed(const struct world *w)
{
    return world_seed(w) % 8 == 7;
}

static void change_timeout(struct run *r)
{
    static const char *const values[] = {"300ms", "450ms", "1s", "2s"};
    const char *value = values[prng_below(&r->random, ARRAY_SIZE(values))];
    const struct cluster_command c = {
        .code = CLUSTER_SET,
        .set = {.name = slice_str("election-timeout"), .present = 1, .value = slice_str(value)}};
    world_mark(r->sim.world, "election_timeout_set");
    give(r, &c);
}

/* A run that spreads homes is short, so the clients' keyspace comes before any other change. */
static bool hurries(struct run *r)
{
    const struct cluster_state *s = cluster_sim_newest(&r->sim);
    return world_reshards(r->sim.world) && r->apart &&
           (s == NULL || cluster_state_keyspace(s, slice_str(CLUSTER_CALLERS_SPACE)) == NULL);
}

static uint64_t change_us(struct run *r)
{
    return hurries(r) ? HURRIED_US : world_reshards(r->sim.world) ? CHANGE_US / 2 : CHANGE_US;
}

static void operate(struct world_event *event)
{
    struct run *r = container_of(event, struct run, operator_event);
    unsigned count;
    const struct ring_member *m = draw_member(r, &count);
    uint64_t what = prng_below(&r->random, 12);
    struct cluster_host *h;
    world_after(r->sim.world, event, 1 + prng_below(&r->random, 2 * change_us(r)));
    cluster_damage_look(&r->damage);
    if (r->apart && m != NULL &&
        (!r->healed || cluster_state_keyspace(cluster_sim_newest(&r->sim),
                                              slice_str(CLUSTER_CALLERS_SPACE)) == NULL))
        change_space(r);
    if (r->healed || m == NULL || hurries(r))
        return;
    if (is_timed(r->sim.world))
        change_timeout(r);
    if (count > 3 && take_out(r))
        return;
    if (count < 3 || what < 4)
        let_in(r);
    else if (what < 7 && staying(r) > 3)
        mark(r, m, RING_LEAVING);
    else if (what < 8 && staying(r) > 3)
        mark(r, m, RING_REMOVING);
    else if (what < 10)
        mark(r, m, RING_ACTIVE);
    else if ((h = cluster_sim_leader(&r->sim, (unsigned)prng_below(&r->random, PARTITIONS))) !=
             NULL)
        h->draining = !h->draining; /* and back: nobody stops */
}

static void plain(struct world_event *event)
{
    struct run *r = container_of(event, struct run, plain_event);
    struct cluster_host *h = cluster_sim_host(&r->sim, 1);
    r->sim.in[1] = r->sim.in[2] = true;
    if (r->callers != NULL) {
        cluster_callers_begin(r->callers);
        return;
    }
    if (h != NULL && !cluster_view_clustered(h->shard->view))
        cluster_clients_plain(r->clients, h);
    cluster_clients_begin(r->clients);
}

/* --- life --- */

/* A node that stands alone loses what its policy lets it lose: what the checker must not see. */
static void add_processes(struct run *r)
{
    for (unsigned i = 0; i < NODES; i++) {
        struct process_options options = {
            .id = i + 1,
            .world = r->sim.world,
            .net = r->sim.net,
            .app = &cluster_app,
            .ctx = &r->sim,
            .sync_always = r->sim.sync_always,
            .sync_mean_us = 100 + prng_below(&r->random, 5000),
            .work_mean_us = 50 + prng_below(&r->random, 5000),
        };
        r->sim.p[i + 1] = r->processes[i] = process_new(&options);
    }
}

static void clients_mark(void *ctx)
{
    struct run *r = ctx;
    if (r->callers != NULL)
        cluster_callers_mark(r->callers);
    else
        cluster_clients_mark(r->clients);
}

static bool lively(const struct run *r)
{
    return r->callers != NULL ? cluster_callers_lively(r->callers)
                              : cluster_clients_lively(r->clients);
}

static bool served(void *ctx, unsigned but)
{
    return lively(ctx);
}

/* `sessions`: clients talk to sessions in any case. */
static struct run *create_run(struct world *w, bool sessions, struct net **ret_net,
                              struct process ***ret_processes, unsigned *ret_count)
{
    struct run *r = mem_zalloc(sizeof(*r));
    struct net_rates rates = {.delay_min_us = 100,
                              .delay_mean_us = 1000,
                              .loss_permille = 5,
                              .double_permille = 5,
                              .reorder_permille = 10};
    r->random = world_prng(w, "cluster workload", 0);
    struct prng links = world_prng(w, "cluster links", 0);
    if (sessions) /* slow links show what does not wait for them */
        rates.delay_mean_us += prng_below(&links, 15000);
    kv_machine_init(&r->machine, NULL);
    r->sim = (struct cluster_sim){.world = w,
                                  .net = net_new(w, NODES, &rates),
                                  .machine = &r->machine.base,
                                  .partitions = PARTITIONS,
                                  .slow_us = (unsigned)prng_below(&r->random, 100000),
                                  .clock_reserved = true,
                                  .stopping = stopping,
                                  .ctx = r};
    bool together = prng_below(&r->random, 3) == 0 || world_reshards(w);
    r->sim.sync_always = !together || prng_below(&r->random, 2) == 0;
    r->sim.commands = prng_below(&r->random, 3) > 0 || sessions || world_reshards(w);
    struct prng shards = world_prng(w, "cluster shards", 0);
    if (r->sim.commands && prng_below(&shards, 3) == 0)
        r->sim.shards = 2 + 2 * (unsigned)prng_below(&shards, 2);
    r->apart_random = world_prng(w, "cluster apart", 0);
    r->cut_random = world_prng(w, "cluster cut off", 0);
    r->apart = r->sim.commands && prng_below(&r->apart_random, world_reshards(w) ? 2 : 4) == 0;
    struct prng keep = world_prng(w, "cluster log kept", 0);
    r->sim.log_keep_bytes = prng_below(&keep, 2) == 0 ? prng_below(&keep, 1000) : 20000;
    world_trace(w, 0, "cluster", {"together", together}, {"always", r->sim.sync_always},
                {"commands", r->sim.commands}, {"shards", r->sim.shards});
    if (r->apart)
        world_mark(w, "keyspace_apart");
    if (r->sim.shards > 1)
        world_mark(w, "several_shards");
    if (r->sim.commands)
        r->callers = cluster_callers_new(&r->sim, together || r->apart ? 0 : 1, r->apart);
    else
        r->clients = cluster_clients_new(&r->sim);
    for (unsigned i = 1; together && i <= 3; i++) {
        r->sim.expect[i] = 3;
        r->sim.in[i] = r->sim.join[i] = true;
    }
    for (unsigned i = 1; is_timed(w) && world_seed(w) % 16 == 7 && i <= NODES; i++)
        r->sim.founding[i].election_ms = 1000;
    r->sim.join[2] = true;
    cluster_sim_begin(&r->sim);
    cluster_hang_init(&r->hang, &r->sim, &(struct cluster_hang_clients){clients_mark, served, r});
    cluster_late_init(&r->late, &r->sim, NULL);
    cluster_rollback_init(&r->rollback, &r->sim, FAULTY_US);
    add_processes(r);
    for (unsigned i = 0; i < NODES; i++)
        CHECK(process_start(r->processes[i]) == 0);
    r->operator_event.fire = operate;
    r->damage = (struct cluster_damage){
        .sim = &r->sim, .random = &r->random, .spares = all_stand, .ctx = r};
    cluster_damage_init(&r->damage);
    r->plain_event.fire = plain;
    world_after(w, &r->operator_event, change_us(r));
    world_after(w, &r->plain_event, together ? 1 : 300000);
    *ret_net = r->sim.net;
    *ret_processes = r->processes;
    *ret_count = NODES;
    return r;
}

static void *create(struct world *w, struct net **ret_net, struct process ***ret_processes,
                    unsigned *ret_count)
{
    return create_run(w, false, ret_net, ret_processes, ret_count);
}

static void *create_backed_up(struct world *w, struct net **ret_net,
                              struct process ***ret_processes, unsigned *ret_count)
{
    struct run *r = create_run(w, true, ret_net, ret_processes, ret_count);
    cluster_callers_back_up(r->callers);
    r->late.step = CLUSTER_LATE_OVER; /* the judge of backups does not know its keys */
    return r;
}

static void *create_scrubbed(struct world *w, struct net **ret_net, struct process ***ret_processes,
                             unsigned *ret_count)
{
    struct run *r = create(w, ret_net, ret_processes, ret_count);
    cluster_scrubs_begin(&r->scrubs, &r->sim, &r->damage, 0);
    return r;
}

static uint64_t faulty_us(void *run)
{
    return FAULTY_US;
}

static void heal(void *run)
{
    struct run *r = run;
    r->healed = true;
    cluster_damage_heal(&r->damage);
    r->deadline_us = world_now_us(r->sim.world) + LIVELY_US;
    for (unsigned i = 1; i <= NODES; i++) {
        struct cluster_host *h = cluster_sim_host(&r->sim, i);
        if (h != NULL)
            h->draining = false;
    }
    clients_mark(r);
}

/* --- the end --- */

static bool key_of(void *ctx, const struct cluster_host *h, unsigned i, char bytes[16],
                   struct key *ret_key)
{
    const struct run *r = ctx;
    if (r->callers != NULL)
        return cluster_callers_key(r->callers, h, i, bytes, ret_key);
    if (i < CLUSTER_CLIENT_KEYS)
        *ret_key = cluster_clients_key(h->node, i, (uint8_t *)bytes);
    return i < CLUSTER_CLIENT_KEYS;
}

/* A note a line. */
static const char *at_rest(struct run *r)
{
    if (r->callers != NULL ? !cluster_callers_idle(r->callers) && !r->audit
                           : !cluster_clients_idle(r->clients))
        return "a client waits";
    r->audit = true;
    const char *why = r->callers != NULL ? cluster_callers_audit(r->callers) : NULL;
    if (why == NULL && r->scrubs.sim != NULL)
        why = cluster_scrubs_rest(&r->scrubs);
    return why != NULL ? why : cluster_rows_differ(&r->sim, key_of, r);
}

static bool finished(void *run)
{
    struct run *r = run;
    if (cluster_rollback_lasts(&r->rollback))
        clients_mark(r);
    if (cluster_hang_lasts(&r->hang) || cluster_late_lasts(&r->late) ||
        cluster_rollback_lasts(&r->rollback)) {
        r->deadline_us = world_now_us(r->sim.world) + LIVELY_US;
        return false;
    }
    const char *why = cluster_sim_unsettled(&r->sim, 0);
    if (!r->quiet && why == NULL && !lively(r))
        why = "a partition, or a kind of transaction, serves nobody";
    if (!r->quiet && why == NULL && !world_reshards(r->sim.world) &&
        (cluster_hang_begins(&r->hang) || cluster_late_begins(&r->late) ||
         (all_stand(r) && cluster_rollback_begins(&r->rollback))))
        return false;
    if (!r->quiet && why == NULL) {
        r->quiet = true;
        if (r->callers != NULL)
            cluster_callers_quiet(r->callers);
        else
            cluster_clients_quiet(r->clients);
        r->deadline_us = world_now_us(r->sim.world) + LIVELY_US;
        return false;
    }
    if (r->quiet && why == NULL)
        why = at_rest(r);
    if (why != NULL && world_now_us(r->sim.world) > r->deadline_us) {
        cluster_sim_note(&r->sim);
        world_fail(r->sim.world, "liveness", "too long after healing: %s", why);
    }
    return why == NULL && cluster_clearing_over(&r->sim, r->deadline_us);
}

static void check_history(struct run *r)
{
    const struct history *h = cluster_clients_history(r->clients);
    struct linear_limits limits = LINEAR_LIMITS_DEFAULT;
    struct linear_result result;
    BUFFER_AUTO struct buffer report = {0};
    int st = linear_check(h->ops, h->count, &limits, &report, &result);
    if (st < 0)
        world_fail(r->sim.world, "linear", "the history can't be checked: %s", status_text(st));
    else if (result.verdict == LINEAR_VIOLATION)
        world_fail(r->sim.world, "linear", "key %" PRIu64 " is not linearizable: %.*s", result.key,
                   (int)report.len, (const char *)report.data);
    else if (result.verdict == LINEAR_UNKNOWN)
        world_fail(r->sim.world, "undecided", "key %" PRIu64 " is too hard to judge", result.key);
}

static void end(void *run, struct workload_counts *ret_counts)
{
    struct run *r = run;
    if (world_failed(r->sim.world) == NULL && r->callers != NULL)
        cluster_callers_judge(r->callers);
    else if (world_failed(r->sim.world) == NULL)
        check_history(r);
    const struct cluster_state *s = cluster_sim_newest(&r->sim);
    *ret_counts = (struct workload_counts){.operations = r->callers != NULL
                                                             ? cluster_callers_done(r->callers)
                                                             : cluster_clients_done(r->clients),
                                           .changes = s != NULL ? cluster_state_epoch(s) : 0};
    world_cancel(r->sim.world, &r->operator_event);
    world_cancel(r->sim.world, &r->plain_event);
    cluster_damage_end(&r->damage);
    cluster_rollback_end(&r->rollback);
    cluster_scrubs_end(&r->scrubs);
    for (unsigned i = 0; i < NODES; i++)
        process_free(r->processes[i]);
    if (r->clients != NULL)
        cluster_clients_free(r->clients);
    if (r->callers != NULL)
        cluster_callers_free(r->callers);
    cluster_sim_end(&r->sim);
    net_free(r->sim.net);
    free(r);
}

const struct workload workload_cluster = {
    .name = "cluster",
    .about = "nodes that found a cluster, join it and leave it, under clients and faults",
    .operations_min = 500,
    .create = create,
    .faulty_us = faulty_us,
    .may_damage = may_damage,
    .refused = refused,
    .heal = heal,
    .finished = finished,
    .end = end,
};

const struct workload workload_scrub = {
    .name = "scrub",
    .about = "the same, with replicas' rows compared all the time",
    .operations_min = 500,
    .create = create_scrubbed,
    .faulty_us = faulty_us,
    .may_damage = may_damage,
    .refused = refused,
    .heal = heal,
    .finished = finished,
    .end = end,
};

const struct workload workload_backup = {
    .name = "backup",
    .about = "the same, while backups of one moment are made and judged",
    .operations_min = 500,
    .create = create_backed_up,
    .faulty_us = faulty_us,
    .may_damage = may_damage,
    .refused = refused,
    .heal = heal,
    .finished = finished,
    .end = end,
};
