/* Four to six nodes with a keyspace of MODE QUORUM beside strong ones, under faults of all kinds.
 *
 * An operator changes node weights and the keyspace's replica count, lets nodes join and leave, and
 * removes nodes, preferably isolated ones. So partitions keep moving until the faults are healed. A
 * disk may be lost, or replaced by an old copy.
 *
 * Half of the seeds use fsync always, and any nodes may lose power, even all at once. In the other
 * seeds a power cut of two nodes could lose acknowledged writes, so only processes die there.
 *
 * Clocks drift and jump within the allowed skew (sim/node/cluster_clocks.h).
 *
 * Once the cluster has settled, sim/cluster/quorum/quorum_missed.h and
 * sim/cluster/quorum/quorum_outlive.h arrange rare situations, and sim/cluster/quorum/quorum_cut.h
 * checks that a majority of the owners is enough. Finally sim/cluster/general/cluster_late.h delays
 * writes, and sim/cluster/quorum/quorum_turns.h makes clocks wrong in turn.
 *
 * Checked:
 * - the quorum keyspace by sim/cluster/quorum/cluster_values.h, one with SIBLINGS by
 *   sim/cluster/quorum/cluster_carts.h, and a strong one by sim/cluster/general/cluster_callers.h
 * - no node's stamps run ahead of the clocks
 * - scrubs, which compare the owners' rows throughout the run, find no difference
 * - after healing all nodes serve again, and all replicas are equal
 * - nodes serve while another node's disk hangs (sim/node/cluster_hang.h) */
#include "sim/cluster/quorum/quorum_workload.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/hlc.h"
#include "base/mem.h"
#include "sim/cluster/general/cluster_callers.h"
#include "sim/cluster/general/cluster_late.h"
#include "sim/cluster/general/cluster_rows.h"
#include "sim/cluster/general/cluster_scrubs.h"
#include "sim/cluster/quorum/cluster_carts.h"
#include "sim/cluster/quorum/cluster_values.h"
#include "sim/cluster/quorum/quorum_cut.h"
#include "sim/cluster/quorum/quorum_missed.h"
#include "sim/cluster/quorum/quorum_outlive.h"
#include "sim/cluster/quorum/quorum_turns.h"
#include "sim/node/cluster_app.h"
#include "sim/node/cluster_clocks.h"
#include "sim/node/cluster_damage.h"
#include "sim/node/cluster_hang.h"
#include "sim/world/faults.h"

#define NODES      6
#define FOUNDERS   4
#define REPLICAS   3 /* the keyspace's final replica count */
#define PARTITIONS 8
#define LAYER      1 /* the keyspace's layer: the first with its own replica count */
#define FAULTY_US  (UINT64_C(60) * 1000000)
#define LIVELY_US  (UINT64_C(90) * 1000000) /* liveness deadline after healing */
#define CHANGE_US  5000000                  /* mean time between operator actions */
/* How far a stamp may be ahead: the clock skew now, the earlier skew, and the jump when a clock is
 * set. */
#define AHEAD_MS (3 * SIM_CLOCK_SKEW_MS)

struct run {
    struct cluster_sim sim;
    struct cluster_values *values;
    struct cluster_carts *carts;
    struct cluster_callers *callers; /* clients of the strong keyspace 0 */
    struct process *processes[NODES];
    struct cluster_hang hang;
    struct cluster_late late;
    struct quorum_turns turns;
    struct cluster_damage damage;
    struct quorum_missed missed;
    struct quorum_cut cut;
    struct quorum_outlive outlive;
    struct cluster_scrubs scrubs;
    struct cluster_clocks clocks;
    uint64_t deadline_us;
    bool rests, idle, healed; /* idle: the stopped callers have all their replies */
    struct world_event operator_event;
    struct prng random;
    struct cluster_proposal order;
    struct cluster_host *ordered; /* the host that is proposing `order`, or NULL */
};

/* --- the operator --- */

static void order_done(struct cluster_proposal *p, int st, const struct cluster_result *result)
{
    struct run *r = container_of(p, struct run, order);
    r->ordered = NULL;
    if (st == 0 && result->st == 0)
        world_mark(r->sim.world, "operator_obeyed");
}

static void give(struct run *r, const struct cluster_command *c)
{
    BUFFER_AUTO struct buffer bytes = {0};
    unsigned node = 1 + (unsigned)prng_below(&r->random, NODES);
    struct cluster_host *h = cluster_sim_host(&r->sim, node);
    if (h == NULL || r->sim.cluster[node] == 0 || r->ordered != NULL)
        return;
    r->ordered = h;
    r->order.done = order_done;
    cluster_command_encode(&bytes, c);
    cluster_propose(h->shard, &r->order, buffer_slice(&bytes));
}

static void stopping(struct cluster_host *h)
{
    struct run *r = h->sim->ctx;
    r->ordered = r->ordered == h ? NULL : r->ordered; /* the proposal dies with the process */
}

/* Lets one node join that is not in the cluster yet. */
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

static void mark(struct run *r, const struct ring_member *m, enum ring_state state)
{
    if (state == RING_REMOVING && cluster_damage_needs(&r->damage, m->id))
        return;
    struct cluster_command c = {
        .code = CLUSTER_MARK, .mark = {.node = m->id, .epoch = m->epoch, .state = (uint8_t)state}};
    give(r, &c);
}

/* Counts the members that hold data and are not leaving. With fewer than REPLICAS, a partition
 * could end up with two replicas, one of them on a damaged disk. */
static unsigned staying(const struct cluster_state *s)
{
    unsigned count, staying = 0;
    const struct ring_member *members = ring_map_members(cluster_state_map(s), &count);
    for (unsigned i = 0; i < count; i++)
        staying += members[i].state <= RING_ACTIVE && members[i].weight > 0;
    return staying;
}

/* Marks an isolated member as leaving or as being removed. It loses its replicas, and learns of
 * that later. Returns false if no member qualifies. */
static bool take_out(struct run *r, const struct cluster_state *s)
{
    unsigned count;
    const struct ring_member *members = ring_map_members(cluster_state_map(s), &count);
    for (unsigned i = 0; i < count && staying(s) > REPLICAS; i++) {
        if (members[i].state != RING_ACTIVE ||
            !cluster_sim_cut_off(&r->sim, (unsigned)members[i].id))
            continue;
        world_mark(r->sim.world, "cut_off_taken_out");
        mark(r, &members[i], prng_below(&r->random, 2) == 0 ? RING_LEAVING : RING_REMOVING);
        return true;
    }
    return false;
}

static void change_members(struct run *r, const struct cluster_state *s)
{
    unsigned count;
    const struct ring_member *members = ring_map_members(cluster_state_map(s), &count);
    const struct ring_member *m = &members[prng_below(&r->random, count)];
    uint64_t what = prng_below(&r->random, 8);
    if (what < 3 || staying(s) <= REPLICAS)
        let_in(r);
    else if (what < 5)
        mark(r, m, RING_LEAVING);
    else if (what < 6)
        mark(r, m, RING_REMOVING);
    else
        mark(r, m, RING_ACTIVE); /* cancels a leave */
}

static void weigh(struct run *r, const struct ring_member *m, unsigned weight)
{
    struct cluster_command c = {
        .code = CLUSTER_WEIGHT,
        .weight = {.node = m->id, .epoch = m->epoch, .weight = (uint16_t)weight}};
    give(r, &c);
}

/* Returns a member with weight 0, or NULL. */
static const struct ring_member *find_empty(const struct cluster_state *s)
{
    unsigned count;
    const struct ring_member *members = ring_map_members(cluster_state_map(s), &count);
    for (unsigned i = 0; i < count; i++)
        if (members[i].weight == 0)
            return &members[i];
    return NULL;
}

static void change_weight(struct run *r, const struct cluster_state *s)
{
    unsigned count;
    const struct ring_member *members = ring_map_members(cluster_state_map(s), &count);
    const struct ring_member *empty = find_empty(s);
    if (empty != NULL)
        weigh(r, empty, RING_WEIGHT_ONE);
    else if (staying(s) > REPLICAS)
        weigh(r, &members[prng_below(&r->random, count)], 0);
}

static void set_replicas(struct run *r, const struct cluster_state *s, unsigned replicas)
{
    const struct cluster_keyspace *k = cluster_state_keyspace(s, slice_str(CLUSTER_VALUES_SPACE));
    struct cluster_command c = {.code = CLUSTER_QUORUM_ALTER};
    if (k == NULL)
        return;
    c.quorum_alter.keyspace = k->id;
    c.quorum_alter.replicas = (uint8_t)replicas;
    give(r, &c);
}

/* Returns true if the final layout is in place: all members hold data, and the keyspace tolerates
 * the loss of any one. */
static bool is_restored(const struct cluster_state *s)
{
    const struct cluster_keyspace *k =
        s != NULL ? cluster_state_keyspace(s, slice_str(CLUSTER_VALUES_SPACE)) : NULL;
    return k != NULL && find_empty(s) == NULL &&
           ring_map_layer(cluster_state_map(s), k->layer)->replicas == REPLICAS;
}

static void restore(struct run *r, const struct cluster_state *s)
{
    if (find_empty(s) != NULL)
        weigh(r, find_empty(s), RING_WEIGHT_ONE);
    else if (!is_restored(s))
        set_replicas(r, s, REPLICAS);
}

static void change(struct run *r, const struct cluster_state *s)
{
    uint64_t what = prng_below(&r->random, 4);
    if (what == 0)
        change_weight(r, s);
    else if (what == 1)
        set_replicas(r, s, 2 + (unsigned)prng_below(&r->random, FOUNDERS - 1));
    else
        change_members(r, s);
}

/* All clocks are correct, so no stamp may be far ahead of the latest clock, even after a power cut.
 * A write with such a stamp would win over later writes. */
static void look_ahead(struct run *r)
{
    uint64_t latest_ms = 0;
    for (unsigned i = 0; i < NODES; i++)
        if (process_wall_ms(r->processes[i]) > latest_ms)
            latest_ms = process_wall_ms(r->processes[i]);
    for (unsigned i = 1; i <= NODES; i++) {
        const struct cluster_host *h = cluster_sim_host(&r->sim, i);
        uint64_t stamp_ms = h != NULL ? hlc_wall_ms(h->shard->quorum_clock.last) : 0;
        if (stamp_ms > latest_ms + AHEAD_MS)
            world_fail(r->sim.world, "ahead", "node %u stamps %" PRIu64 " ms ahead of all clocks",
                       i, stamp_ms - latest_ms);
    }
}

static void operate(struct world_event *event)
{
    struct run *r = container_of(event, struct run, operator_event);
    const struct cluster_state *s = cluster_sim_newest(&r->sim);
    bool known = s != NULL && cluster_state_map(s) != NULL;
    cluster_damage_look(&r->damage);
    look_ahead(r);
    if (known && r->healed)
        restore(r, s);
    else if (known && !take_out(r, s))
        change(r, s);
    world_after(r->sim.world, event, CHANGE_US / 2 + prng_below(&r->random, CHANGE_US));
}

/* --- disks --- */

/* Returns true if one disk may be lost: all replicas exist, and two of three have each acknowledged
 * write. */
static bool spares_one(void *ctx)
{
    struct run *r = ctx;
    const struct cluster_state *s = cluster_sim_newest(&r->sim);
    uint64_t epoch;
    if (s == NULL || cluster_state_voters(s, &epoch)->count < 3 ||
        cluster_sim_unsettled(&r->sim, 0) != NULL)
        return false;
    for (unsigned layer = 0; layer < ring_map_layers(cluster_state_map(s)); layer++)
        for (unsigned p = 0; p < PARTITIONS; p++)
            if (ring_map_row(cluster_state_map(s), layer, p)->owners.count < 3)
                return false;
    return cluster_values_doubted(r->values, CLUSTER_VALUES_SPACE) == NULL &&
           cluster_values_doubted(r->values, CLUSTER_CARTS_SPACE) == NULL;
}

static bool may_damage(void *run, unsigned i)
{
    return cluster_damage_may(&((struct run *)run)->damage, i + 1);
}

static void refused(void *run, unsigned i, int st)
{
    cluster_damage_refused(&((struct run *)run)->damage, i + 1, st);
}

/* --- the run --- */

static void clients_mark(void *ctx)
{
    struct run *r = ctx;
    cluster_values_mark(r->values);
    cluster_callers_mark(r->callers);
}

/* Returns NULL if every node except `but` serves clients, or else what is not served. */
static const char *unserved(const struct run *r, unsigned but)
{
    const char *why = cluster_values_missing(r->values, but);
    if (why == NULL && !cluster_callers_lively(r->callers))
        why = "a partition of the strong keyspace, or a kind of transaction, serves nobody";
    return why;
}

static bool served(void *ctx, unsigned but)
{
    return unserved(ctx, but) == NULL;
}

static void *create(struct world *w, struct net **ret_net, struct process ***ret_processes,
                    unsigned *ret_count)
{
    struct run *r = mem_zalloc(sizeof(*r));
    struct prng random = world_prng(w, "quorum workload", 0);
    struct net_rates rates = {.delay_min_us = 100, .delay_mean_us = 1000, .loss_permille = 5};
    bool always = prng_below(&random, 2) == 0;
    r->sim = (struct cluster_sim){.world = w,
                                  .net = net_new(w, NODES, &rates),
                                  .partitions = PARTITIONS,
                                  .slow_us = (unsigned)prng_below(&random, 100000),
                                  .log_keep_bytes = 20000,
                                  .clock_reserved = true,
                                  .commands = true,
                                  .sync_always = always,
                                  .stopping = stopping,
                                  .ctx = r};
    r->values = cluster_values_new(&r->sim);
    r->callers = cluster_callers_new(&r->sim, 0, false);
    cluster_callers_beside(r->callers);
    cluster_hang_init(&r->hang, &r->sim, &(struct cluster_hang_clients){clients_mark, served, r});
    cluster_late_init(&r->late, &r->sim, CLUSTER_VALUES_SPACE);
    quorum_turns_init(&r->turns, &r->sim);
    cluster_sim_begin(&r->sim);
    for (unsigned i = 0; i < NODES; i++) {
        struct process_options options = {
            .id = i + 1,
            .world = w,
            .net = r->sim.net,
            .app = &cluster_app,
            .ctx = &r->sim,
            .sync_always = always,
            .sync_mean_us = 100 + prng_below(&random, 5000),
            .work_mean_us = 50 + prng_below(&random, 5000),
        };
        r->sim.expect[i + 1] = i < FOUNDERS ? FOUNDERS : 0;
        r->sim.in[i + 1] = r->sim.join[i + 1] = i < FOUNDERS;
        r->sim.p[i + 1] = r->processes[i] = process_new(&options);
        CHECK(process_start(r->processes[i]) == 0);
    }
    cluster_values_begin(r->values);
    r->carts = cluster_carts_new(&r->sim, r->values);
    cluster_callers_begin(r->callers);
    r->damage = (struct cluster_damage){
        .sim = &r->sim, .random = &r->random, .spares = spares_one, .ctx = r};
    cluster_damage_init(&r->damage);
    quorum_missed_init(&r->missed, &r->sim);
    quorum_cut_init(&r->cut, &r->sim, r->values);
    quorum_outlive_init(&r->outlive, &r->sim);
    cluster_scrubs_begin(&r->scrubs, &r->sim, &r->damage, LAYER);
    cluster_clocks_begin(&r->clocks, &r->sim);
    r->random = world_prng(w, "quorum operator", 0);
    r->operator_event.fire = operate;
    world_after(w, &r->operator_event, CHANGE_US);
    *ret_net = r->sim.net;
    *ret_processes = r->processes;
    *ret_count = NODES;
    return r;
}

static uint64_t faulty_us(void *run)
{
    return FAULTY_US;
}

static bool may_happen(void *run, const struct fault *fault)
{
    static const uint64_t power_cuts =
        1u << FAULT_crash | 1u << FAULT_crash_in_write | 1u << FAULT_crash_many | 1u << FAULT_storm;
    return ((struct run *)run)->sim.sync_always || !(power_cuts >> fault->kind & 1);
}

static void heal(void *run)
{
    struct run *r = run;
    r->deadline_us = world_now_us(r->sim.world) + LIVELY_US;
    r->healed = true;
    cluster_damage_heal(&r->damage);
    clients_mark(r);
}

static bool strong_key(void *ctx, const struct cluster_host *h, unsigned i, char bytes[16],
                       struct key *ret_key)
{
    return cluster_callers_key(ctx, h, i, bytes, ret_key);
}

/* Returns NULL if no client waits and all replicas are equal, or else the problem. */
static const char *at_rest(struct run *r)
{
    if (!r->idle && !cluster_callers_idle(r->callers))
        return "a client of the strong keyspace waits";
    r->idle = true;
    const char *why = cluster_callers_audit(r->callers);
    if (why == NULL)
        why = cluster_rows_differ(&r->sim, strong_key, r->callers);
    if (why == NULL)
        why = cluster_carts_apart(r->carts);
    return why != NULL ? why : cluster_values_apart(r->values);
}

static bool clocks_in_turn(struct run *r)
{
    if (!r->rests)
        cluster_clocks_end(&r->clocks);
    return quorum_turns_begins(&r->turns);
}

static bool finished(void *run)
{
    struct run *r = run;
    if (cluster_late_lasts(&r->late) || quorum_turns_lasts(&r->turns) ||
        cluster_hang_lasts(&r->hang) || quorum_missed_lasts(&r->missed) ||
        quorum_cut_lasts(&r->cut) || quorum_outlive_lasts(&r->outlive)) {
        r->deadline_us = world_now_us(r->sim.world) + LIVELY_US;
        return false;
    }
    const char *why = cluster_sim_unsettled(&r->sim, 0);
    if (why == NULL && !is_restored(cluster_sim_newest(&r->sim)))
        why = "the operator is not done";
    if (why == NULL && !r->rests)
        why = unserved(r, 0);
    if (why == NULL && (quorum_missed_begins(&r->missed) || quorum_cut_begins(&r->cut) ||
                        quorum_outlive_begins(&r->outlive) || cluster_hang_begins(&r->hang)))
        return false;
    if (why == NULL && (cluster_late_begins(&r->late) || clocks_in_turn(r)))
        return false;
    if (why == NULL && !r->rests) {
        r->rests = true;
        cluster_clocks_begin(&r->clocks, &r->sim); /* keeps the drift within the allowed skew */
        r->deadline_us = world_now_us(r->sim.world) + LIVELY_US;
        cluster_values_rest(r->values);
        cluster_callers_quiet(r->callers);
    }
    if (why == NULL && cluster_carts_audit(r->carts)) {
        r->deadline_us = world_now_us(r->sim.world) + LIVELY_US;
        return false;
    }
    if (why == NULL)
        why = at_rest(r);
    if (why == NULL)
        why = cluster_scrubs_rest(&r->scrubs);
    if (why != NULL && world_now_us(r->sim.world) > r->deadline_us) {
        cluster_sim_note(&r->sim);
        world_fail(r->sim.world, "liveness", "too long after healing: %s", why);
    }
    return why == NULL;
}

static void end(void *run, struct workload_counts *ret_counts)
{
    struct run *r = run;
    if (world_failed(r->sim.world) == NULL)
        cluster_callers_judge(r->callers);
    *ret_counts = (struct workload_counts){.operations = cluster_values_done(r->values) +
                                                         cluster_carts_done(r->carts) +
                                                         cluster_callers_done(r->callers)};
    world_cancel(r->sim.world, &r->operator_event);
    cluster_scrubs_end(&r->scrubs);
    cluster_damage_end(&r->damage);
    cluster_clocks_end(&r->clocks);
    quorum_missed_end(&r->missed);
    quorum_outlive_end(&r->outlive);
    for (unsigned i = 0; i < NODES; i++)
        process_free(r->processes[i]);
    cluster_carts_free(r->carts);
    cluster_values_free(r->values);
    cluster_callers_free(r->callers);
    cluster_sim_end(&r->sim);
    net_free(r->sim.net);
    free(r);
}

const struct workload workload_quorum = {
    .name = "quorum",
    .about = "a keyspace of MODE QUORUM beside strong ones, on whole nodes",
    .operations_min = 500,
    .without = 1u << FAULT_clock_forward | 1u << FAULT_clock_back | 1u << FAULT_drift,
    .create = create,
    .faulty_us = faulty_us,
    .may_happen = may_happen,
    .may_damage = may_damage,
    .refused = refused,
    .heal = heal,
    .finished = finished,
    .end = end,
};
