#include "sim/cluster/membership/survivors_workload.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "cluster/driver/cluster_inner.h"
#include "ring/slot.h"
#include "sim/node/cluster_clearing.h"
#include "sim/node/cluster_talk.h"
#include "sim/world/faults.h"

#define NODES_MAX       7
#define PARTITIONS      CLUSTER_TALK_KEYS
#define FOUNDERS        3
#define OPERATORS       2
#define GENERATIONS_MAX 64
#define TICK_US         2000 /* short enough to aim at the steps of a rebuild */
#define SECOND_US       UINT64_C(1000000)
#define FAULTY_US       (20 * SECOND_US)
#define LIVELY_US       (150 * SECOND_US) /* liveness deadline after healing */
#define CALM_US         (5 * SECOND_US)   /* after healing, until gossip shows all survivors */

enum aim { AIM_NONE, AIM_POWER, AIM_LINK, AIM_LOSS };

static const struct shape {
    unsigned members, lost; /* the lost are voters */
    enum aim aim;
} SHAPES[] = {
    {5, 3, AIM_NONE},  {7, 3, AIM_LOSS}, {4, 2, AIM_POWER}, {7, 3, AIM_LINK},
    {3, 2, AIM_POWER}, {5, 3, AIM_LINK}, {7, 3, AIM_POWER}, {7, 3, AIM_LOSS},
};

enum step { STEP_FORM, STEP_WRITE, STEP_CUT, STEP_LOG, STEP_READ, STEP_OVER };

struct operator_talk {
    struct cluster_talk talk;
    unsigned node;
    uint64_t next_us;
};

struct run {
    struct cluster_sim sim;
    struct process *processes[NODES_MAX];
    const struct shape *shape;
    struct prng random;
    struct world_event event;
    enum step step;
    uint64_t step_us, healed_us;
    struct operator_talk operators[OPERATORS];
    struct cluster_talk client;
    struct ring_set owners[PARTITIONS]; /* when the nodes were lost */
    bool lost[NODES_MAX + 1];
    bool blocked[NODES_MAX + 1][NODES_MAX + 1];
    unsigned voter;     /* of the first seed; 0: there is none yet */
    unsigned lost_late; /* by AIM_LOSS */
    unsigned starter[GENERATIONS_MAX];
    uint64_t aim_us, relent_us; /* when the aimed fault begins and ends; 0: not due */
    bool started, aimed, ghost, early, back;
    uint64_t operations;
};

static uint64_t now_us(const struct run *r)
{
    return world_now_us(r->sim.world);
}

static uint64_t draw(struct run *r, uint64_t below)
{
    return prng_below(&r->random, below);
}

static unsigned draw_node(struct run *r, bool lost)
{
    unsigned node;
    do
        node = 1 + (unsigned)draw(r, r->shape->members);
    while (r->lost[node] != lost);
    return node;
}

/* NULL while the node is down, or has not read its state. */
static const struct cluster_state *state_at(struct run *r, unsigned node)
{
    const struct cluster_state *s = cluster_sim_state(&r->sim, node);
    return s != NULL && cluster_state_id(s) != 0 ? s : NULL;
}

static uint64_t generation_of(const struct cluster_state *s)
{
    return cluster_generation(cluster_state_epoch(s));
}

static unsigned voter_of(const struct cluster_state *seed)
{
    uint64_t epoch;
    return (unsigned)cluster_state_voters(seed, &epoch)->list[0].node;
}

/* --- links --- */

static void set_link(struct run *r, unsigned a, unsigned b, bool blocked)
{
    if (a == b || r->blocked[a][b] == blocked)
        return;
    r->blocked[a][b] = r->blocked[b][a] = blocked;
    (blocked ? net_block : net_unblock)(r->sim.net, a, b);
    (blocked ? net_block : net_unblock)(r->sim.net, b, a);
}

static void cut_off(struct run *r, bool cut)
{
    for (unsigned a = 1; a <= r->shape->members; a++) {
        r->sim.in[a] = !(cut && r->lost[a]);
        for (unsigned b = 1; b < a; b++)
            set_link(r, a, b,
                     cut && (r->lost[a] != r->lost[b] || a == r->lost_late || b == r->lost_late));
    }
}

/* --- checks --- */

/* Checks the start of a log. A crash may undo that, so a node can start the same log again. */
static void said(struct cluster_sim *sim, unsigned node, const char *name, const char *text)
{
    struct run *r = sim->ctx;
    if (strcmp(name, "cluster_log_rebuilt") != 0)
        return;
    const struct cluster_state *seed = cluster_newest(cluster_sim_life(sim, node)->cluster);
    unsigned *starter = &r->starter[generation_of(seed) % GENERATIONS_MAX];
    if (*starter != 0 && *starter != node)
        world_fail(r->sim.world, "two_logs", "nodes %u and %u both start a log", *starter, node);
    if (*starter != 0)
        return;
    *starter = node;
    r->started = true;
    world_mark(r->sim.world, generation_of(seed) > 1 ? "seed_superseded" : "log_rebuilt");
    for (unsigned i = 1; i <= r->shape->members; i++) {
        const struct cluster_state *s = state_at(r, i);
        if (s != NULL && !cluster_seed_lost(seed, i) && generation_of(s) < generation_of(seed))
            world_fail(r->sim.world, "log_early", "node %u starts a log without node %u", node, i);
    }
}

static void check_lost(struct run *r, unsigned node, const struct cluster_state *seed)
{
    const struct cluster_state *s = state_at(r, node);
    if (s == NULL)
        return;
    if (generation_of(s) > 0)
        world_fail(r->sim.world, "lost_follows", "node %u has a state of the new log", node);
    for (unsigned p = 0; p < PARTITIONS; p++)
        if (ring_set_has_node(&r->owners[p], node) &&
            groups_find(cluster_host_groups(cluster_sim_host(&r->sim, node), p), p) == NULL)
            world_fail(r->sim.world, "lost_follows", "node %u has dropped partition %u", node, p);
    if (seed != NULL && (cluster_state_keyspace_last(s) > cluster_state_keyspace_last(seed) ||
                         cluster_state_replica_last(s) >= cluster_state_replica_last(seed)))
        world_fail(r->sim.world, "id_reused", "node %u knows ids above those of the seed", node);
}

static void check(struct run *r)
{
    const struct cluster_state *seed = NULL;
    for (unsigned i = 1; i <= r->shape->members; i++) {
        const struct cluster_state *s = state_at(r, i);
        if (s != NULL && cluster_is_seed(s))
            seed = s;
    }
    for (unsigned i = 1; i <= r->shape->members; i++)
        if (r->lost[i] && i != r->lost_late)
            check_lost(r, i, seed);
    if (seed != NULL && r->voter == 0) {
        r->voter = voter_of(seed);
        r->aim_us = now_us(r) + (r->shape->aim == AIM_LINK ? 0 : draw(r, 2) * draw(r, 600000));
    }
}

/* --- faults at the seed's voter --- */

static void aim(struct run *r)
{
    struct process *p = r->sim.p[r->voter];
    if (r->relent_us != 0 && now_us(r) >= r->relent_us) {
        cut_off(r, !r->back);
        if (process_state(p) != PROCESS_DOWN || process_start(p) == 0)
            r->relent_us = 0;
        else
            r->relent_us += SECOND_US;
    }
    /* Half of the power cuts come right after the log has started. */
    bool waits = r->shape->aim == AIM_POWER && r->early && !r->started;
    if (r->voter == 0 || r->aimed || waits || now_us(r) < r->aim_us)
        return;
    r->aimed = true;
    r->relent_us = r->shape->aim != AIM_LOSS ? now_us(r) + draw(r, 2 * SECOND_US) : 0;
    if (r->shape->aim == AIM_POWER) {
        process_die(p, PROCESS_POWERCUT);
    } else if (r->shape->aim == AIM_LINK) {
        for (unsigned i = 1; i <= r->shape->members; i++)
            set_link(r, r->voter, i, true);
    } else if (r->shape->aim == AIM_LOSS) {
        r->lost[r->lost_late = r->voter] = true;
        cut_off(r, true);
    }
}

/* --- operators and the client --- */

/* Each lost node that is still a member, with these words around it. */
static void append_lost(const struct run *r, const struct cluster_state *s, const char *before,
                        const char *behind, struct buffer *out)
{
    for (unsigned i = 1; i <= r->shape->members; i++)
        if (r->lost[i] && cluster_state_member(s, i) != NULL)
            buffer_printf(out, "%sn%u%s", before, i, behind);
}

/* Refusals are expected. The loss is accepted only when no survivor seems dead. */
static void operate(struct run *r, struct operator_talk *o)
{
    BUFFER_AUTO struct buffer lines = {0};
    const struct cluster_state *s = o->node != 0 && !r->lost[o->node] ? state_at(r, o->node) : NULL;
    if (now_us(r) < o->next_us)
        return;
    if (s != NULL) {
        buffer_append_str(&lines, "CLUSTER REBUILD-LOG");
        append_lost(r, s, " ", "", &lines);
        buffer_append_str(&lines, " FORCE\r\n");
        if (r->healed_us != 0 && now_us(r) > r->healed_us + CALM_US && o == r->operators) {
            buffer_append_str(&lines, "CLUSTER ACCEPTLOSS ALL FORCE\r\nCLUSTER REBUILD");
            append_lost(r, s, " ", "", &lines);
            buffer_append_str(&lines, " FORCE\r\n");
            append_lost(r, s, "CLUSTER REMOVE ", " FORCE\r\n", &lines);
        }
        buffer_append_u8(&lines, 0);
        if (!cluster_talk(&o->talk, o->node, (const char *)lines.data, false))
            return;
        r->operations++;
    }
    o->node = draw_node(r, false);
    o->next_us = now_us(r) + draw(r, SECOND_US);
}

/* Sends one command for each partition, with a key of it. Returns true once all have succeeded. */
static bool each_partition(struct run *r, const char *verb, const char *value)
{
    BUFFER_AUTO struct buffer lines = {0};
    buffer_append_str(&lines, "PING\r\n");
    for (unsigned p = 0, number = 0; p < PARTITIONS; number++) {
        char key[16];
        snprintf(key, sizeof(key), "k%u", number);
        if (slot_partition(slot_of(slice_str(key)), PARTITIONS) != p)
            continue;
        buffer_printf(&lines, "%s %s%s\r\n", verb, key, value);
        p++;
    }
    buffer_append_u8(&lines, 0);
    return cluster_talk(&r->client, draw_node(r, false), (const char *)lines.data, true);
}

static void check_keys(struct run *r)
{
    for (unsigned p = 0; p < PARTITIONS; p++) {
        bool had = false;
        for (unsigned i = 0; i < r->owners[p].count; i++)
            had |= !r->lost[r->owners[p].list[i].node];
        if (had && strcmp(r->client.shown[p], "kept") != 0)
            world_fail(r->sim.world, "survivor_lost", "a survivor had partition %u", p);
    }
}

/* --- the steps --- */

static void lose_voters(struct run *r, const struct cluster_state *s)
{
    uint64_t epoch;
    const struct ring_set *voters = cluster_state_voters(s, &epoch);
    for (unsigned p = 0; p < PARTITIONS; p++)
        r->owners[p] = ring_map_row(cluster_state_map(s), 0, p)->owners;
    for (unsigned lost = 0; lost < r->shape->lost;) {
        unsigned node = draw_node(r, false);
        r->lost[node] = ring_set_has_node(voters, node);
        lost += r->lost[node];
    }
    cut_off(r, true);
}

static void step_log(struct run *r)
{
    const struct cluster_state *s = state_at(r, draw_node(r, false));
    unsigned members = 0, marked = 0;
    for (unsigned i = 0; i < OPERATORS; i++)
        operate(r, &r->operators[i]);
    for (unsigned i = 1; !r->ghost && i <= r->shape->members; i++)
        if (r->lost[i] && cluster_sim_leader(&r->sim, PARTITIONS) == cluster_sim_host(&r->sim, i))
            r->ghost = cluster_talk(&r->client, i, "KEYSPACE CREATE ghost\r\n", false);
    for (unsigned i = 1; s != NULL && i <= r->shape->members; i++) {
        members += r->lost[i] && cluster_state_member(s, i) != NULL;
        marked += r->lost[i] && cluster_seed_lost(s, i);
    }
    if (s == NULL || !r->aimed || r->relent_us != 0)
        return;
    bool started = !cluster_is_seed(s) || r->starter[generation_of(s) % GENERATIONS_MAX] != 0;
    if (!r->back && (members == 0 || (r->early && marked == members && started))) {
        r->back = true;
        cut_off(r, false);
    }
    if (members == 0) {
        cluster_talk_end(&r->client);
        cluster_talk_init(&r->client, &r->sim);
        r->step = STEP_READ;
    }
}

static void step(struct run *r)
{
    if (r->step == STEP_FORM && cluster_sim_unsettled(&r->sim, r->shape->members) == NULL) {
        r->step = STEP_WRITE;
    } else if (r->step == STEP_WRITE && each_partition(r, "SET", " kept")) {
        r->step = STEP_CUT;
        r->step_us = now_us(r) + SECOND_US; /* all replicas get the keys */
    } else if (r->step == STEP_CUT && cluster_sim_unsettled(&r->sim, r->shape->members) == NULL) {
        lose_voters(r, cluster_sim_newest(&r->sim));
        r->step = STEP_LOG;
    } else if (r->step == STEP_LOG) {
        step_log(r);
    } else if (r->step == STEP_READ && each_partition(r, "GET", "")) {
        check_keys(r);
        r->step = STEP_OVER;
    }
}

static void tick(struct world_event *event)
{
    struct run *r = container_of(event, struct run, event);
    if (r->step >= STEP_LOG) {
        for (unsigned i = 1; i <= r->shape->members; i++)
            r->sim.in[i] = r->back || !r->lost[i]; /* a node that restarts puts itself in */
        check(r);
        aim(r);
    }
    if (now_us(r) >= r->step_us)
        step(r);
    world_after(r->sim.world, event, r->step == STEP_LOG && !r->back ? TICK_US : 10 * TICK_US);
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
    r->random = world_prng(w, "survivors workload", 0);
    unsigned members = r->shape->members;
    /* One survivor's word does not convince a node that it was removed: the state has to. */
    r->early = draw(r, 2) == 0 || members - r->shape->lost == 1;
    r->sim = (struct cluster_sim){.world = w,
                                  .net = net_new(w, members, &rates),
                                  .partitions = PARTITIONS,
                                  .shards = 1 + (unsigned)draw(r, 2),
                                  .log_keep_bytes = 20000,
                                  .clock_reserved = true,
                                  .commands = true,
                                  .said = said,
                                  .ctx = r};
    cluster_sim_begin(&r->sim);
    for (unsigned i = 1; i <= members; i++) {
        struct process_options options = {
            .id = i, .world = w, .net = r->sim.net, .app = &cluster_app, .ctx = &r->sim};
        options.sync_mean_us = 100 + draw(r, 5000);
        options.work_mean_us = 50 + draw(r, 5000);
        r->sim.expect[i] = i <= FOUNDERS ? FOUNDERS : 0;
        r->sim.in[i] = r->sim.join[i] = true;
        r->sim.p[i] = r->processes[i - 1] = process_new(&options);
    }
    for (unsigned i = 0; i < members; i++)
        CHECK(process_start(r->processes[i]) == 0);
    for (unsigned i = 0; i < OPERATORS; i++)
        cluster_talk_init(&r->operators[i].talk, &r->sim);
    cluster_talk_init(&r->client, &r->sim);
    r->event.fire = tick;
    world_after(w, &r->event, TICK_US);
    *ret_net = r->sim.net;
    *ret_processes = r->processes;
    *ret_count = members;
    return r;
}

static uint64_t faulty_us(void *run)
{
    return FAULTY_US;
}

static bool may_happen(void *run, const struct fault *fault)
{
    return ((struct run *)run)->step >= STEP_LOG;
}

/* Healing has opened all links, but those that this workload cut stay cut. */
static void heal(void *run)
{
    struct run *r = run;
    for (unsigned a = 1; a <= r->shape->members; a++)
        for (unsigned b = 1; b <= r->shape->members; b++)
            if (r->blocked[a][b])
                net_block(r->sim.net, a, b);
    r->healed_us = now_us(r);
}

static bool finished(void *run)
{
    struct run *r = run;
    const char *why =
        r->step != STEP_OVER ? "the recovery has not ended" : cluster_sim_unsettled(&r->sim, 0);
    if (why != NULL && now_us(r) > r->healed_us + LIVELY_US) {
        cluster_sim_note(&r->sim);
        world_fail(r->sim.world, "liveness", "too long after healing: %s", why);
    }
    return why == NULL && cluster_clearing_over(&r->sim, r->healed_us + LIVELY_US);
}

static void end(void *run, struct workload_counts *ret_counts)
{
    struct run *r = run;
    *ret_counts = (struct workload_counts){.operations = r->operations};
    world_cancel(r->sim.world, &r->event);
    for (unsigned i = 0; i < OPERATORS; i++)
        cluster_talk_end(&r->operators[i].talk);
    cluster_talk_end(&r->client);
    for (unsigned i = 0; i < r->shape->members; i++)
        process_free(r->processes[i]);
    cluster_sim_end(&r->sim);
    net_free(r->sim.net);
    free(r);
}

const struct workload workload_survivors = {
    .name = "survivors",
    .about = "a cluster log that loses its majority, and is rebuilt from all survivors",
    .operations_min = 10,
    .marks = {"log_rebuilt", "seed_superseded"},
    .keeps_rows = "nothing is deleted",
    /* As few as one node remains, which can't judge its clock. */
    .without = 1u << FAULT_clock_forward | 1u << FAULT_clock_back,
    .create = create,
    .faulty_us = faulty_us,
    .may_happen = may_happen,
    .heal = heal,
    .finished = finished,
    .end = end,
};
