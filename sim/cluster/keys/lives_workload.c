/* Three nodes hold keys with TTLs of seconds or an hour, while nodes stop and one clock is wrong.
 *
 * Only this workload changes the clocks. They agree to within CLUSTER_LIVES_APART_MS, except during
 * a drill, which sets one clock seconds or hours ahead or behind:
 *
 *   1. all three nodes are up and connected; one node's clock is stepped
 *   2. nothing else happens for NOTICE_US, so that the majority detects the wrong clock
 *   3. another node stops, dies or is cut off, which leaves two clocks that disagree
 *   4. in half of the drills the node with the wrong clock is killed and restarts meanwhile
 *   5. the other node returns; some time later the clock is corrected
 *
 * Other faults resume at step 3; after a kill a hybrid logical clock resumes ahead. Power cuts are
 * excluded: the machine would lose its clock history, and with one clock wrong and another node
 * down, no node could know the time.
 *
 * Checked: the rules of sim/cluster/keys/cluster_lives.h for each key. After healing all nodes
 * serve again, and others take over from a node whose disk hangs (sim/node/cluster_hang.h). */
#include "sim/cluster/keys/lives_workload.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "sim/cluster/keys/cluster_lives.h"
#include "sim/member/member_world.h"
#include "sim/node/cluster_app.h"
#include "sim/node/cluster_hang.h"
#include "sim/world/faults.h"

#define NODES      3
#define PARTITIONS 8
#define FAULTY_US  (UINT64_C(90) * 1000000)
#define LIVELY_US  (UINT64_C(60) * 1000000) /* liveness deadline after healing */
#define NOTICE_US  5000000
#define FORGET_US  12000000 /* nodes trust a corrected clock again within this time */
#define HOUR_MS    INT64_C(3600000)
#define START_US   500000 /* delay between attempts to start a node */
/* The other node is unavailable for AWAY_US, plus up to AWAY_MORE_US. */
#define AWAY_US      2000000
#define AWAY_MORE_US 15000000

enum step { STEP_AWAY, STEP_KILL, STEP_BACK, STEP_RIGHT, STEP_OVER };

struct drill {
    struct world_event event;
    enum step step;       /* the next step */
    unsigned node, other; /* the node with the wrong clock (0: no drill); the one that fails */
    int64_t off_ms;
    bool cut; /* `other` is cut off rather than down */
    struct prng random;
};

struct run {
    struct cluster_sim sim;
    struct cluster_lives *lives;
    struct process *processes[NODES];
    struct drill drill;
    struct cluster_hang hang;
    uint64_t deadline_us;
};

/* --- the drill --- */

static void step_clock(struct run *r, unsigned node, int64_t by_ms)
{
    struct world *w = r->sim.world;
    world_trace(w, node, "clock", {"by_ms", (uint64_t)by_ms});
    sim_clock_step(process_clock(r->sim.p[node]), world_now_us(w), by_ms * 1000);
}

static int64_t draw_off_ms(struct prng *random)
{
    int64_t ms = prng_below(random, 4) > 0 ? 10 * HOUR_MS : 5000;
    ms = 1000 + (int64_t)prng_below(random, (uint64_t)ms);
    return prng_below(random, 3) > 0 ? ms : -ms;
}

static bool all_hear(const struct run *r)
{
    for (unsigned i = 1; i <= NODES; i++) {
        for (unsigned k = 1; k <= NODES; k++) {
            if (net_blocked(r->sim.net, i, k))
                return false;
        }
    }
    return true;
}

static bool drill(void *run, uint64_t extra)
{
    struct run *r = run;
    struct drill *d = &r->drill;
    if (d->node != 0 || !all_hear(r) || cluster_sim_unsettled(&r->sim, NODES) != NULL)
        return false;
    d->random = prng_make(extra);
    d->node = 1 + (unsigned)prng_below(&d->random, NODES);
    d->other = 1 + (d->node + (unsigned)prng_below(&d->random, NODES - 1)) % NODES;
    d->off_ms = draw_off_ms(&d->random);
    d->step = STEP_AWAY;
    world_mark(r->sim.world, d->off_ms > 0 ? "clock_ahead" : "clock_behind");
    step_clock(r, d->node, d->off_ms);
    world_after(r->sim.world, &d->event, NOTICE_US);
    return true;
}

static void link_other(struct run *r, void (*change)(struct net *n, unsigned from, unsigned to))
{
    for (unsigned i = 1; i <= NODES; i++) {
        if (i == r->drill.other)
            continue;
        change(r->sim.net, i, r->drill.other);
        change(r->sim.net, r->drill.other, i);
    }
}

static void other_goes(struct run *r)
{
    struct drill *d = &r->drill;
    d->cut = prng_below(&d->random, 3) == 0;
    if (d->cut)
        link_other(r, net_block);
    else
        process_die(r->sim.p[d->other],
                    prng_below(&d->random, 2) == 0 ? PROCESS_KILL : PROCESS_STOP);
}

/* Starts the node if it is down. Returns false if a disk fault prevents that for now. */
static bool start(struct run *r, unsigned node)
{
    return process_state(r->sim.p[node]) != PROCESS_DOWN || process_start(r->sim.p[node]) == 0;
}

/* Runs one step. Returns the delay until the next, or 0 when the drill is over. */
static uint64_t step(struct run *r)
{
    struct drill *d = &r->drill;
    uint64_t half_us = (AWAY_US + prng_below(&d->random, AWAY_MORE_US)) / 2;
    switch (d->step) {
    case STEP_AWAY:
        other_goes(r);
        d->step = STEP_KILL;
        return half_us;
    case STEP_KILL:
        d->step = STEP_BACK;
        if (prng_below(&d->random, 2) == 0)
            process_die(r->sim.p[d->node], PROCESS_KILL);
        return start(r, d->node) ? half_us : START_US;
    case STEP_BACK:
        if (!start(r, d->node) || !start(r, d->other))
            return START_US;
        if (d->cut)
            link_other(r, net_unblock);
        d->step = STEP_RIGHT;
        return 1 + prng_below(&d->random, AWAY_MORE_US);
    case STEP_RIGHT:
        step_clock(r, d->node, -d->off_ms);
        d->step = STEP_OVER;
        return FORGET_US;
    default:
        d->node = 0;
        return 0;
    }
}

static void drill_fire(struct world_event *event)
{
    struct run *r = container_of(event, struct run, drill.event);
    uint64_t delay_us = step(r);
    if (delay_us > 0)
        world_after(r->sim.world, event, delay_us);
}

/* A drill allows no fault until the wrong clock is detected, and no power cut at all. */
static bool may_happen(void *run, const struct fault *fault)
{
    static const uint64_t power_cuts =
        1u << FAULT_crash | 1u << FAULT_crash_in_write | 1u << FAULT_crash_many | 1u << FAULT_storm;
    const struct drill *d = &((struct run *)run)->drill;
    return d->node == 0 || (d->step != STEP_AWAY && !(power_cuts >> fault->kind & 1));
}

/* --- the run --- */

static uint64_t wall_ms(void *ctx, unsigned node)
{
    return process_wall_ms(((struct run *)ctx)->sim.p[node]);
}

/* A datagram to a paused node counts as lost. */
static bool reaches(void *ctx, unsigned from, unsigned to)
{
    struct run *r = ctx;
    return process_state(r->sim.p[to]) == PROCESS_UP && !net_blocked(r->sim.net, from, to);
}

static uint64_t clock_kept(void *ctx, unsigned node)
{
    struct cluster_host *h = cluster_sim_life(&((struct run *)ctx)->sim, node);
    return h != NULL ? h->node->clock_kept : 0;
}

static struct member_world *members_new(struct run *r)
{
    struct member_limits limits = member_limits_default();
    struct member_world *members = member_world_new(r->sim.world, NODES, &limits);
    member_world_on(members, &(struct member_world_ops){wall_ms, reaches, clock_kept, r});
    return members;
}

static void clocks_right(struct run *r)
{
    struct prng random = world_prng(r->sim.world, "right clocks", 0);
    uint64_t now_us = world_now_us(r->sim.world);
    int64_t base_ms = (int64_t)process_wall_ms(r->processes[0]);
    for (unsigned i = 0; i < NODES; i++) {
        int64_t off_ms = base_ms - (int64_t)process_wall_ms(r->processes[i]);
        off_ms += (int64_t)prng_below(&random, CLUSTER_LIVES_APART_MS);
        sim_clock_step(process_clock(r->processes[i]), now_us, off_ms * 1000);
    }
}

static void clients_mark(void *ctx)
{
    cluster_lives_mark(((struct run *)ctx)->lives);
}

static bool served(void *ctx, unsigned but)
{
    return cluster_lives_missing(((struct run *)ctx)->lives, but) == NULL;
}

static void *create(struct world *w, struct net **ret_net, struct process ***ret_processes,
                    unsigned *ret_count)
{
    struct run *r = mem_zalloc(sizeof(*r));
    struct prng random = world_prng(w, "lives workload", 0);
    struct net_rates rates = {.delay_min_us = 100, .delay_mean_us = 1000, .loss_permille = 5};
    r->sim = (struct cluster_sim){.world = w,
                                  .net = net_new(w, NODES, &rates),
                                  .partitions = PARTITIONS,
                                  .slow_us = (unsigned)prng_below(&random, 100000),
                                  .log_keep_bytes = 20000,
                                  .clock_reserved = true,
                                  .commands = true,
                                  .sync_always = true,
                                  .ctx = r};
    r->sim.members = members_new(r);
    r->lives = cluster_lives_new(&r->sim);
    cluster_hang_init(&r->hang, &r->sim, &(struct cluster_hang_clients){clients_mark, served, r});
    cluster_sim_begin(&r->sim);
    for (unsigned i = 0; i < NODES; i++) {
        struct process_options options = {
            .id = i + 1,
            .world = w,
            .net = r->sim.net,
            .app = &cluster_app,
            .ctx = &r->sim,
            .sync_always = true,
            .sync_mean_us = 100 + prng_below(&random, 5000),
            .work_mean_us = 50 + prng_below(&random, 5000),
        };
        r->sim.expect[i + 1] = NODES;
        r->sim.in[i + 1] = r->sim.join[i + 1] = true;
        r->sim.p[i + 1] = r->processes[i] = process_new(&options);
    }
    clocks_right(r);
    for (unsigned i = 0; i < NODES; i++)
        CHECK(process_start(r->processes[i]) == 0);
    r->drill.event.fire = drill_fire;
    cluster_lives_begin(r->lives);
    *ret_net = r->sim.net;
    *ret_processes = r->processes;
    *ret_count = NODES;
    return r;
}

static uint64_t faulty_us(void *run)
{
    return FAULTY_US;
}

static void heal(void *run)
{
    struct run *r = run;
    if (r->drill.node != 0 && r->drill.step <= STEP_RIGHT)
        step_clock(r, r->drill.node, -r->drill.off_ms);
    world_cancel(r->sim.world, &r->drill.event);
    r->deadline_us = world_now_us(r->sim.world) + LIVELY_US;
    cluster_lives_mark(r->lives);
}

static bool finished(void *run)
{
    struct run *r = run;
    if (cluster_hang_lasts(&r->hang)) {
        r->deadline_us = world_now_us(r->sim.world) + LIVELY_US;
        return false;
    }
    const char *why = cluster_sim_unsettled(&r->sim, NODES);
    if (why == NULL)
        why = cluster_lives_missing(r->lives, 0);
    if (why == NULL && !world_reshards(r->sim.world) && cluster_hang_begins(&r->hang))
        return false;
    if (why != NULL && world_now_us(r->sim.world) > r->deadline_us)
        world_fail(r->sim.world, "liveness", "too long after healing: %s", why);
    return why == NULL;
}

static void end(void *run, struct workload_counts *ret_counts)
{
    struct run *r = run;
    *ret_counts = (struct workload_counts){.operations = cluster_lives_done(r->lives)};
    world_cancel(r->sim.world, &r->drill.event);
    for (unsigned i = 0; i < NODES; i++)
        process_free(r->processes[i]);
    member_world_free(r->sim.members);
    cluster_lives_free(r->lives);
    cluster_sim_end(&r->sim);
    net_free(r->sim.net);
    free(r);
}

const struct workload workload_lives = {
    .name = "lives",
    .about = "keys that live for seconds or an hour, while nodes stop and one clock is wrong",
    .operations_min = 500,
    .without = 1u << FAULT_clock_forward | 1u << FAULT_clock_back | 1u << FAULT_drift,
    .create = create,
    .faulty_us = faulty_us,
    .may_happen = may_happen,
    .drill = drill,
    .heal = heal,
    .finished = finished,
    .end = end,
};
