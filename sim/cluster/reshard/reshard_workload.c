#include "sim/cluster/reshard/reshard_workload.h"

#include <stdlib.h>

#include "base/mem.h"
#include "ring/slot.h"
#include "sim/cluster/general/cluster_callers.h"
#include "sim/cluster/general/cluster_workload.h"
#include "sim/cluster/keys/keys_workload.h"
#include "sim/cluster/keys/lives_workload.h"
#include "sim/cluster/membership/rebuild_workload.h"
#include "sim/cluster/queue/queue_workload.h"
#include "sim/node/cluster_conn.h"
#include "sim/node/reshard_watch.h"
#include "sim/world/faults.h"

#define FAULTY_US      (UINT64_C(6) * 1000000)
#define SPREAD_US      (UINT64_C(40) * 1000000) /* deadline for the switch, after healing */
#define JUMPED_US      2000000                  /* how long a run with a wrong clock waits for it */
#define AFTER_US       500000  /* clients go on for at least this long after the switch */
#define FIRST_ORDER_US 1700000 /* at least, and at most twice that */
#define ORDER_US       150000  /* mean interval between orders */
#define STRIKE_US      10000   /* the longest delay between a step and its fault */
#define STRUCK_US      3000000 /* the longest duration of that fault */
#define START_US       200000  /* delay between attempts to start a node */
#define OPERATOR       98      /* its number as a client, in the trace */

/* Their number is a prime, since some of them choose by the seed's number, too. */
static const struct workload *const bases[] = {
    &workload_cluster, &workload_queue,   &workload_keys,   &workload_lives,
    &workload_backup,  &workload_rebuild, &workload_home,   &workload_atomic,
    &workload_cluster, &workload_keys,    &workload_backup,
};

struct run {
    const struct workload *base;
    void *base_run;
    struct cluster_sim *sim;
    unsigned nodes;
    struct prng random;
    struct reshard_watch watch;
    struct world_event order, revoke, strike, relent;
    struct cluster_conn conn;
    unsigned one_in;          /* of the planned faults happens */
    enum reshard_step ambush; /* the step that the next aimed fault waits for */
    struct fault aimed;
    bool striking, clock_jumped;
    uint64_t healed_us, spread_us; /* 0: not yet */
};

static uint64_t draw(struct run *r, uint64_t below)
{
    return prng_below(&r->random, below);
}

static bool base_allows(const struct run *r, const struct fault *fault)
{
    return !(r->base->without >> fault->kind & 1) &&
           (r->base->may_happen == NULL || r->base->may_happen(r->base_run, fault));
}

/* --- the operator --- */

/* Returns the name of a keyspace that still has to spread, or NULL. */
static const char *next_home(struct run *r)
{
    static const char *const names[] = {"q", CLUSTER_CALLERS_SPACE, "0"};
    const struct cluster_state *state = cluster_sim_newest(r->sim);
    if (state == NULL)
        return "0";
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        const struct cluster_keyspace *k = cluster_state_keyspace(state, slice_str(names[i]));
        if (k != NULL && k->home != SLOT_NO_HOME)
            return names[i];
    }
    return NULL;
}

static void on_reply(void *ctx, const struct resp_reply *reply)
{
    struct run *r = ctx;
    world_note(r->sim->world, 0, "client %u gets %.*s", OPERATOR, (int)reply->len,
               reply->data != NULL ? (const char *)reply->data : "");
}

static void on_lost(void *ctx)
{
}

static void alter(struct run *r, const char *keyspace, const char *partitions)
{
    cluster_conn_close(&r->conn);
    if (cluster_conn_any(&r->conn, r->sim, &r->random))
        cluster_conn_say(&r->conn, OPERATOR, "KEYSPACE ALTER %s PARTITIONS %s ONLINE\r\n", keyspace,
                         partitions);
}

static void revoke_order(struct world_event *event)
{
    struct run *r = container_of(event, struct run, revoke);
    if (r->watch.attempt.next != 0)
        alter(r, r->watch.attempt.name, "1");
}

static void give_order(struct world_event *event)
{
    struct run *r = container_of(event, struct run, order);
    const char *name = next_home(r);
    world_after(r->sim->world, event, 1 + draw(r, UINT64_C(2) * ORDER_US));
    if (name != NULL && r->watch.attempt.next == 0)
        alter(r, name, "ALL");
}

/* --- aimed faults --- */

static void set_links(struct run *r, void (*change)(struct net *n, unsigned from, unsigned to))
{
    unsigned node = r->aimed.target + 1;
    for (unsigned i = 1; i <= r->nodes; i++) {
        if (i == node)
            continue;
        change(r->sim->net, i, node);
        if (r->aimed.kind == FAULT_partition_isolate)
            change(r->sim->net, node, i);
    }
}

static void strike(struct world_event *event)
{
    struct run *r = container_of(event, struct run, strike);
    const struct fault *f = &r->aimed;
    struct world *w = r->sim->world;
    unsigned node = f->target + 1;
    r->striking = cluster_sim_runs(r->sim, node) && base_allows(r, f);
    if (!r->striking)
        return;
    world_note(w, node, "aimed fault: %s for %" PRIu64 " us", fault_name(f->kind), f->for_us);
    world_mark(w, "reshard_fault_aimed");
    world_after(w, &r->relent, f->for_us);
    if (f->kind == FAULT_kill || f->kind == FAULT_crash) {
        process_die(r->sim->p[node], f->kind == FAULT_kill ? PROCESS_KILL : PROCESS_POWERCUT);
    } else if (f->kind == FAULT_pause) {
        process_pause(r->sim->p[node], f->for_us);
    } else if (f->kind == FAULT_clog) {
        for (unsigned i = 1; i <= r->nodes; i++)
            if (i != node && draw(r, 4) > 0)
                net_clog(r->sim->net, node, i, world_now_us(w) + f->for_us);
    } else {
        set_links(r, net_block);
    }
}

static void relent(struct world_event *event)
{
    struct run *r = container_of(event, struct run, relent);
    enum fault_kind kind = r->aimed.kind;
    struct process *p = r->sim->p[r->aimed.target + 1];
    r->striking = false;
    if (kind == FAULT_partition_isolate || kind == FAULT_partition_one_way)
        set_links(r, net_unblock);
    else if (process_state(p) == PROCESS_DOWN)
        r->striking = process_start(p) != 0;
    if (r->striking)
        world_after(r->sim->world, event, START_US);
}

/* Half of the faults hit the copier. The others may hit the leader of a target or the cluster log.
 */
static void on_step(struct reshard_watch *w, unsigned node, enum reshard_step step)
{
    static const enum fault_kind kinds[] = {FAULT_kill,
                                            FAULT_crash,
                                            FAULT_pause,
                                            FAULT_clog,
                                            FAULT_partition_isolate,
                                            FAULT_partition_one_way};
    struct run *r = container_of(w, struct run, watch);
    if (step == RESHARD_BEGINNING)
        r->ambush = (enum reshard_step)draw(r, RESHARD_UNSEALING + 1);
    if (step == RESHARD_FINISHING && r->healed_us == 0 && draw(r, 3) > 0)
        world_after(r->sim->world, &r->revoke, draw(r, STRIKE_US));
    if (step != r->ambush || r->striking || r->healed_us != 0)
        return;
    r->striking = true;
    r->aimed.kind = kinds[draw(r, ARRAY_SIZE(kinds))];
    r->aimed.target = draw(r, 2) == 0 ? node - 1 : (unsigned)draw(r, r->nodes);
    r->aimed.for_us = 1 + draw(r, 1 + draw(r, STRUCK_US));
    world_after(r->sim->world, &r->strike, draw(r, 1 + draw(r, STRIKE_US)));
}

/* --- the run --- */

static void *create(struct world *w, struct net **ret_net, struct process ***ret_processes,
                    unsigned *ret_count)
{
    static const struct cluster_conn_ops ops = {.reply = on_reply, .lost = on_lost};
    struct run *r = mem_alloc(sizeof(*r));
    *r = (struct run){.base = bases[world_seed(w) % ARRAY_SIZE(bases)],
                      .random = world_prng(w, "reshard workload", 0),
                      .watch.entered = on_step,
                      .order.fire = give_order,
                      .revoke.fire = revoke_order,
                      .strike.fire = strike,
                      .relent.fire = relent,
                      .conn = {.ops = &ops, .ctx = r}};
    world_note(w, 0, "the base workload is %s", r->base->name);
    world_set_reshards(w);
    r->base_run = r->base->create(w, ret_net, ret_processes, ret_count);
    r->nodes = *ret_count;
    r->sim = process_ctx(**ret_processes);
    r->sim->reshard = &r->watch;
    /* A lost message stalls its client or page for most of a run, so only faults lose any. */
    struct net_rates rates = *net_rates(*ret_net);
    rates.loss_permille = 0;
    net_set_rates(*ret_net, &rates);
    r->one_in = 8u << draw(r, 3);
    r->watch.limits.wave_bytes = UINT64_C(64) << draw(r, 6);
    r->watch.limits.seal_bytes = r->watch.limits.wave_bytes << draw(r, 5);
    r->watch.limits.noted_bytes = UINT64_C(1024) << draw(r, 8);
    world_after(w, &r->order, FIRST_ORDER_US + draw(r, FIRST_ORDER_US));
    return r;
}

static uint64_t faulty_us(void *run)
{
    return FAULTY_US;
}

static bool may_happen(void *run, const struct fault *fault)
{
    struct run *r = run;
    /* The bases refuse most drills and wipes, so they are offered more of those. */
    unsigned one_in = fault->kind == FAULT_drill ? 1 : fault->kind == FAULT_wipe ? 4 : r->one_in;
    if (fault->at_us % one_in != 0 || !base_allows(r, fault))
        return false;
    r->clock_jumped |= fault->kind == FAULT_clock_forward || fault->kind == FAULT_clock_back;
    return true;
}

static bool may_damage(void *run, unsigned i)
{
    const struct run *r = run;
    return r->base->may_damage != NULL && r->base->may_damage(r->base_run, i);
}

static bool drill(void *run, uint64_t extra)
{
    struct run *r = run;
    bool begins = r->base->drill != NULL && r->base->drill(r->base_run, extra);
    r->clock_jumped |= begins; /* only `lives` has a drill */
    return begins;
}

static void heal(void *run)
{
    struct run *r = run;
    r->healed_us = world_now_us(r->sim->world);
    world_cancel(r->sim->world, &r->strike);
    world_cancel(r->sim->world, &r->relent);
    r->base->heal(r->base_run);
}

/* The clients of a base go on until its finished() is called. */
static bool finished(void *run)
{
    struct run *r = run;
    struct world *w = r->sim->world;
    uint64_t now_us = world_now_us(w);
    if (r->spread_us != 0 && r->watch.attempt.next == 0)
        return now_us >= r->spread_us + AFTER_US && r->base->finished(r->base_run);
    if ((r->watch.switches > 0 && next_home(r) == NULL) ||
        (r->clock_jumped && now_us > r->healed_us + JUMPED_US)) {
        r->spread_us = now_us;
        world_cancel(w, &r->order);
    }
    if (now_us > r->healed_us + SPREAD_US) {
        cluster_sim_note(r->sim);
        world_fail(w, "liveness", "too long after healing: a home does not spread");
    }
    return false;
}

static void end(void *run, struct workload_counts *ret_counts)
{
    struct run *r = run;
    world_cancel(r->sim->world, &r->order);
    world_cancel(r->sim->world, &r->revoke);
    world_cancel(r->sim->world, &r->strike);
    world_cancel(r->sim->world, &r->relent);
    cluster_conn_close(&r->conn);
    r->base->end(r->base_run, ret_counts);
    free(r);
}

const struct workload workload_reshard = {
    .name = "reshard",
    .about = "homes spread under the clients of eight other workloads",
    .operations_min = 300,
    .marks = {"reshard_switched", "reshard_cancelled", "reshard_copy_compared"},
    /* The checker `copy` reads all rows, a run is too short for an old copy of a disk, and `lives`
     * needs clocks that run right. */
    .without = 1u << FAULT_rot | 1u << FAULT_restore_copy | 1u << FAULT_drift,
    .create = create,
    .faulty_us = faulty_us,
    .may_damage = may_damage,
    .may_happen = may_happen,
    .drill = drill,
    .heal = heal,
    .finished = finished,
    .end = end,
};
