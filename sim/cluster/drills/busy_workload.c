#include "sim/cluster/drills/busy_workload.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "sim/cluster/drills/drill.h"

#define LIMIT_MS    8000 /* script-time-max; above cluster-timeout */
#define OVERDUE_MS  6500 /* a run that outlasts cluster-timeout and its grace */
#define CAP_MS      (LIMIT_MS + 5000)
#define QUEUED      7 /* scripts that together outlast cluster-timeout and the cap */
#define QUEUED_MS   3500
#define FAILOVER_MS 2000 /* allows for two split votes */
#define SETTLE_MS   1500
#define LOOP        "for i = 1, 220000 do end " /* long enough for process_run_cost() */
#define INCR_ALL \
    "EVAL \"" LOOP "local n for _, k in ipairs(KEYS) do n = redis.call('INCR', k) end return n\" "

struct scene {
    struct drill *d;
    unsigned partition; /* of the keys "@..." */
    unsigned leader, follower[2], outsider;
    struct drill_client *at[DRILL_NODES + 1], *runner[DRILL_NODES + 1]; /* by node */
};

static unsigned draw(struct scene *s, unsigned low, unsigned high)
{
    return low + (unsigned)prng_below(&s->d->random, high - low + 1);
}

static struct group *group_at(struct drill *d, unsigned node, unsigned partition)
{
    struct cluster_host *h = cluster_sim_life(&d->sim, node);
    return h != NULL ? groups_find(cluster_host_groups(h, partition), partition) : NULL;
}

static unsigned partition_of(const struct drill *d, unsigned tag)
{
    char key[16];
    snprintf(key, sizeof(key), "{%u}", tag);
    return key_make(slice_str(key), 0, d->sim.partitions, 0).partition;
}

/* Waits until leaders stay, and assigns the roles. Returns false after a failure. */
static bool scene_begin(struct scene *s)
{
    struct drill *d = s->d;
    drill_next(d);
    for (uint64_t before = 0; before != drill_terms(d); drill_wait(d, SETTLE_MS))
        before = drill_terms(d);
    s->partition = partition_of(d, d->tag);
    for (unsigned node = 1, followers = 0; node <= DRILL_NODES; node++) {
        const struct group *g = group_at(d, node, s->partition);
        if (g == NULL)
            s->outsider = node;
        else if (group_leads(g))
            s->leader = node;
        else
            s->follower[followers++ % 2] = node;
        s->at[node] = drill_open(d, node);
        s->runner[node] = drill_open(d, node);
    }
    drill_expect(s->at[1], "SET @k 1", "OK");
    drill_wait(d, draw(s, 100, 3000)); /* the group may go over to pulses */
    return world_failed(d->sim.world) == NULL;
}

/* Each run of a script on the node takes this long from now on. */
static void set_cost(struct scene *s, unsigned node, unsigned ms)
{
    process_run_cost(s->d->sim.p[node], ms * UINT64_C(1000));
}

/* Returns when the node has begun a script without keys. */
static void occupy(struct scene *s, unsigned node, unsigned ms)
{
    set_cost(s, node, ms);
    drill_expect(s->runner[node], "EVAL \"" LOOP "\" 0", "*");
    set_cost(s, node, 0);
}

/* Runs the script at the outsider, on @k and a key of another partition. */
static void transact(struct scene *s, const char *script, unsigned cost_ms, const char *wanted)
{
    char command[256];
    unsigned tag = s->d->tag;
    while (partition_of(s->d, tag) == s->partition)
        tag++;
    snprintf(command, sizeof(command), "%s 2 {%u}other @k", script, tag);
    set_cost(s, s->outsider, cost_ms);
    drill_expect(s->at[s->outsider], command, wanted);
    set_cost(s, s->outsider, 0);
    drill_wait(s->d, cost_ms); /* a reply may be ahead of the world's time */
}

/* --- without faults --- */

static void leader_is_busy(struct scene *s)
{
    unsigned ms = draw(s, 300, LIMIT_MS - 500);
    occupy(s, s->leader, ms);
    drill_wait(s->d, ms);
}

static void followers_are_busy(struct scene *s)
{
    occupy(s, s->follower[0], draw(s, 1000, 3000));
    occupy(s, s->follower[1], draw(s, 1000, 3000));
    drill_wait(s->d, 3000);
}

static void all_are_busy(struct scene *s)
{
    for (unsigned n = 0; n < 12; n++) {
        occupy(s, draw(s, 1, DRILL_NODES), draw(s, 20, drill_coin(s->d) ? 400 : 3000));
        drill_wait(s->d, draw(s, 0, 300));
    }
    drill_wait(s->d, 3000);
}

static void script_is_awaited(struct scene *s)
{
    set_cost(s, s->leader, drill_coin(s->d) ? OVERDUE_MS : draw(s, 300, OVERDUE_MS));
    drill_expect(s->at[draw(s, 1, DRILL_NODES)], INCR_ALL "1 @k", "2");
    set_cost(s, s->leader, 0);
}

/* The last script begins more than a cap after its deadline. Since it writes nothing, its run is no
 * move of the lane. */
static void queued_script_is_awaited(struct scene *s)
{
    struct drill_client *queued[QUEUED + 1];
    for (unsigned n = 0; n <= QUEUED; n++)
        queued[n] = drill_open(s->d, s->outsider);
    set_cost(s, s->leader, QUEUED_MS);
    for (unsigned n = 0; n < QUEUED; n++)
        drill_send(queued[n], INCR_ALL "1 @k");
    drill_wait(s->d, QUEUED_MS / 2);
    drill_send(queued[QUEUED], "EVAL \"" LOOP "return redis.call('EXISTS', KEYS[1])\" 1 @k");
    for (unsigned n = 0; n < QUEUED; n++)
        drill_check(s->d, drill_reply(queued[n])[0] != '-', "a script in a moving lane has failed");
    set_cost(s, s->leader, OVERDUE_MS);
    drill_check(s->d, strcmp(drill_reply(queued[QUEUED]), "1") == 0,
                "a long script has failed after a long wait in its lane");
    set_cost(s, s->leader, 0);
}

static void read_is_awaited(struct scene *s)
{
    occupy(s, s->leader, OVERDUE_MS);
    drill_expect(s->at[s->outsider], "GET @k", "1");
}

static void followers_are_awaited(struct scene *s)
{
    occupy(s, s->follower[0], OVERDUE_MS);
    occupy(s, s->follower[1], OVERDUE_MS);
    drill_expect(s->at[drill_coin(s->d) ? s->leader : s->outsider], "INCR @k", "2");
}

/* The second run holds the locks for so long that the leaders ask after the coordinator. */
static void coordinator_is_awaited(struct scene *s)
{
    transact(s, INCR_ALL, draw(s, 3000, 3800), "2");
}

static void write_expires(struct scene *s)
{
    occupy(s, s->leader, OVERDUE_MS);
    drill_expect(s->at[s->outsider], "INCR @k", "-TRYAGAIN*");
    drill_expect(s->at[s->outsider], "GET @k", "1");
}

static void blind_run_expires(struct scene *s)
{
    transact(s, "EVAL \"" LOOP "redis.call('MSET', KEYS[1], 2, KEYS[2], 2)\"", OVERDUE_MS,
             "-TRYAGAIN*");
    drill_expect(s->at[s->leader], "GET @k", "1");
}

/* Otherwise an EXEC could outlast the cap. */
static void exec_shares_the_limit(struct scene *s)
{
    const char *script = "EVAL \"" LOOP "return redis.call('INCR', KEYS[1])\" 1 @k";
    struct settings *settings = cluster_sim_life(&s->d->sim, s->leader)->settings;
    struct drill_client *c = s->at[s->outsider];
    settings->script_time_max = 1000;
    set_cost(s, s->leader, 700);
    drill_expect(c, script, "2");
    drill_expect(c, "MULTI", "OK");
    drill_expect(c, script, "QUEUED");
    drill_expect(c, script, "QUEUED");
    drill_expect(c, "EXEC", "-EXECABORT*The script was stopped*");
    set_cost(s, s->leader, 0);
    settings->script_time_max = LIMIT_MS;
    drill_expect(c, "GET @k", "2");
}

static void signal_is_no_news(struct scene *s)
{
    drill_await(s->at[s->follower[0]], "AT LOCAL MAXSTALE 500 GET @k", "1");
    occupy(s, s->leader, 2000);
    drill_wait(s->d, 1000);
    drill_expect(s->at[s->follower[0]], "AT LOCAL MAXSTALE 500 GET @k", "-STALE*");
    drill_wait(s->d, 1000);
}

/* --- with faults --- */

static bool is_replaced(struct scene *s)
{
    return group_leads(group_at(s->d, s->follower[0], s->partition)) ||
           group_leads(group_at(s->d, s->follower[1], s->partition));
}

/* Node `busy`, unless 0, runs one script of run_ms after the other meanwhile. */
static void await_failover(struct scene *s, unsigned within_ms, unsigned busy, unsigned run_ms)
{
    struct world *w = s->d->sim.world;
    uint64_t end_us = world_now_us(w) + within_ms * UINT64_C(1000);
    while (!is_replaced(s) && world_failed(w) == NULL) {
        if (world_now_us(w) > end_us)
            world_fail(w, "failover", "node %u is not replaced after %u ms", s->leader, within_ms);
        if (busy != 0)
            occupy(s, busy, run_ms);
        drill_wait(s->d, 10);
    }
}

static void leader_fails_in_a_run(struct scene *s)
{
    struct process *p = s->d->sim.p[s->leader];
    unsigned fault = draw(s, 0, 2);
    occupy(s, s->leader, 5000);
    drill_wait(s->d, draw(s, 0, 2000));
    if (fault == 0)
        drill_kill(s->d, s->leader);
    else if (fault == 1)
        process_pause(p, 4000000);
    else
        drill_isolate(s->d, s->leader);
    await_failover(s, FAILOVER_MS, 0, 0);
    drill_expect(s->at[s->follower[0]], "GET @k", "1");
    drill_wait(s->d, 5000);
}

static void leader_is_blocked(struct scene *s)
{
    process_stall(s->d->sim.p[s->leader], 3000000);
    await_failover(s, FAILOVER_MS, 0, 0);
    drill_wait(s->d, 3000);
}

static void leader_loops(struct scene *s)
{
    occupy(s, s->leader, CAP_MS + 2 * FAILOVER_MS);
    await_failover(s, CAP_MS + FAILOVER_MS, 0, 0);
    drill_wait(s->d, 2 * (uint64_t)FAILOVER_MS);
}

/* Its heartbeats and signals still leave, so it has to step down by itself. */
static void leader_is_deaf(struct scene *s)
{
    for (unsigned node = 1; node <= DRILL_NODES; node++)
        net_block(s->d->sim.net, node, s->leader);
    await_failover(s, CAP_MS + 2 * FAILOVER_MS, s->leader, 400);
}

/* The old leader receives only from one follower, which votes between its runs. */
static void signal_is_no_promise(struct scene *s)
{
    struct drill_client *writer = s->at[s->follower[1]];
    drill_isolate(s->d, s->leader);
    net_unblock(s->d->sim.net, s->follower[0], s->leader);
    await_failover(s, 3 * FAILOVER_MS, s->follower[0], 40);
    drill_await(writer, "SET @k 2", "OK");
    occupy(s, s->follower[0], 40);
    drill_wait(s->d, 40);
    drill_check(s->d, strcmp(drill_ask(s->at[s->leader], "GET @k"), "1") != 0,
                "the deposed leader has served an old value");
}

/* Those with faults come last, since leaderships move back for some time after them. */
static const struct {
    const char *checker;
    void (*run)(struct scene *s);
    bool faults;
} drills[] = {
    {"calm", leader_is_busy, false},
    {"calm", followers_are_busy, false},
    {"calm", all_are_busy, false},
    {"stale", signal_is_no_news, false},
    {"liveness", script_is_awaited, false},
    {"liveness", queued_script_is_awaited, false},
    {"liveness", read_is_awaited, false},
    {"liveness", followers_are_awaited, false},
    {"liveness", coordinator_is_awaited, false},
    {"late", write_expires, false},
    {"late", blind_run_expires, false},
    {"whole", exec_shares_the_limit, false},
    {"linear", signal_is_no_promise, true},
    {"failover", leader_fails_in_a_run, true},
    {"failover", leader_is_blocked, true},
    {"failover", leader_loops, true},
    {"failover", leader_is_deaf, true},
};

static void run(struct world *w, struct workload_counts *ret_counts)
{
    struct scene s = {.d = drill_new(w, LIMIT_MS)};
    for (unsigned i = 0; i < ARRAY_SIZE(drills) && scene_begin(&s); i++) {
        uint64_t before = drill_terms(s.d);
        world_note(w, s.leader, "leads in busy drill %u", i);
        s.d->name = drills[i].checker;
        drills[i].run(&s);
        drill_wait(s.d, SETTLE_MS);
        if (!drills[i].faults && drill_terms(s.d) != before)
            world_fail(w, "calm", "an election without a fault, in drill %u", i);
    }
    *ret_counts = (struct workload_counts){.operations = s.d->commands};
    drill_free(s.d);
}

const struct workload workload_busy = {
    .name = "busy",
    .about = "scripts of seconds on leaders, followers and coordinators, which may fail meanwhile",
    .operations_min = 40,
    .alone = run,
};
