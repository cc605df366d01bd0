#include "sim/cluster/reshard/reshard_drills.h"

#include <stdlib.h>
#include <string.h>

#include "machine/machine_reshard.h"
#include "ring/slot.h"
#include "sim/cluster/reshard/reshard_scene.h"

#define MOMENT_MS         100    /* several round trips */
#define ELECTION_MS       1500   /* a new leader serves by then */
#define ROUND_MS          1500   /* a stalled attempt has copied its noted rows by then */
#define COMPACT_MS        1500   /* a group has dropped its flushed entries by then */
#define AHEAD_US          300000 /* less than max-clock-skew */
#define CLOCK_US          450000 /* no clock of drill.h is further ahead */
#define FILLERS           80 /* together longer than the log that a leader keeps for a follower */
#define POLLS_MAX         10000

#define IN_MULTI(command) "MULTI\r\n" command "\r\nEXEC\r\n"

static void expect_reply(struct drill_client *c, const char *wanted, const char *what)
{
    drill_check(c->drill, strcmp(drill_reply(c), wanted) == 0, what);
}

static void await_switch(struct reshard_scene *s)
{
    scene_await_end(s);
    drill_check(s->d, scene_has_switched(s), "the attempt was cancelled");
}

/* --- the leader fails --- */

/* The others serve without the leader, and a write that was under way takes effect once. */
static void leader_fails_at(struct reshard_scene *s, enum reshard_step step,
                            void (*fail)(struct drill *d, unsigned node))
{
    drill_ask(s->far, "SESSION NEW");
    scene_spread_until(s, step < RESHARD_CANCELLING ? step : RESHARD_SEALING);
    if (step >= RESHARD_CANCELLING) { /* a replica misses its last page */
        drill_isolate(s->d, s->outsider);
        scene_await_step(s, step);
        net_heal(s->d->sim.net);
    }
    drill_send(s->far, "REQ 1 INCR @count");
    drill_wait(s->d, prng_below(&s->d->random, 4));
    fail(s->d, s->leader);
    drill_reply(s->far);
    drill_await(s->far, "REQ 1 INCR @count", "1");
    drill_await(s->far, "REQ 2 INCR @count", "2");
    scene_finish(s);
    drill_expect(s->far, "GET @count", "2");
}

static void leader_fails(struct reshard_scene *s, void (*fail)(struct drill *d, unsigned node))
{
    enum reshard_step step = RESHARD_BEGINNING;
    do
        leader_fails_at(s, step, fail);
    while (++step <= RESHARD_UNSEALING && scene_next(s));
}

static void leader_killed(struct reshard_scene *s)
{
    leader_fails(s, drill_kill);
}

static void leader_cut_off(struct reshard_scene *s)
{
    leader_fails(s, drill_isolate);
}

static void hold_followers_views(struct reshard_scene *s)
{
    for (size_t i = 0; i < ARRAY_SIZE(s->followers); i++)
        s->d->sim.views_held[s->followers[i]] = true;
}

/* The copier is replaced by a node that has not heard of the attempt. It catches up by a snapshot,
 * whose rows it does not note, and leads again. */
static void leader_returns(struct reshard_scene *s)
{
    struct drill_client *c = drill_open(s->d, s->followers[0]);
    hold_followers_views(s);
    scene_spread_and_stall(s);
    drill_isolate(s->d, s->leader);
    drill_wait(s->d, ELECTION_MS);
    drill_await(c, "SET @missed 1", "OK");
    for (unsigned i = 0; i < FILLERS; i++)
        drill_ask(c, "SET @filler %0400u", i);
    scene_flush_tables(s);
    drill_wait(s->d, COMPACT_MS);
    for (size_t i = 0; i < ARRAY_SIZE(s->followers); i++)
        drill_join(s->d, s->leader, s->followers[i]);
    scene_await_leader(s);
    net_heal(s->d->sim.net);
    scene_await_end(s);
}

/* --- the seal --- */

/* The home's replicas do not hear of the switch, and "@key" is overwritten in its new partition. */
static void switch_unheard(struct reshard_scene *s)
{
    drill_expect(s->near, "SET @key old", "OK");
    hold_followers_views(s);
    scene_spread_until(s, RESHARD_SWITCHING);
    s->d->sim.views_held[s->leader] = true;
    await_switch(s);
    drill_expect(s->far, "SET @key new", "OK");
}

static void expect_no_old_read(struct reshard_scene *s, unsigned node)
{
    struct drill_client *c = drill_open(s->d, node);
    drill_send(c, "GET @key");
    drill_wait(s->d, MOMENT_MS);
    s->d->sim.views_held[node] = false;
    expect_reply(c, "new", "a read is not served by the new incarnation");
}

static void sealed_read(struct reshard_scene *s)
{
    switch_unheard(s);
    expect_no_old_read(s, s->leader);
}

/* The next leader's view is from before the attempt. */
static void old_view(struct reshard_scene *s)
{
    switch_unheard(s);
    drill_kill(s->d, s->leader);
    drill_wait(s->d, DRILL_DEAD_MS);
    expect_no_old_read(s, s->followers[0]);
}

/* Two of the cluster log's four voters fail while SWITCH is under way. The home has a majority. */
static void log_silent(struct reshard_scene *s)
{
    scene_spread_until(s, RESHARD_SWITCHING);
    drill_kill(s->d, s->outsider);
    drill_kill(s->d, s->followers[0]);
    drill_wait(s->d, DRILL_DEAD_MS);
    drill_expect(s->near, "SET k0 changed", "-*");
}

/* --- late commands. Faults hardly ever delay one for so long, so the drills propose a copy. --- */

static void on_applied(struct group_proposal *p, int st, struct slice result)
{
    p->done = NULL;
}

static void propose(struct reshard_scene *s, unsigned partition, const struct buffer *command)
{
    struct cluster_host *h = cluster_sim_leader(&s->d->sim, partition);
    struct group_proposal p = {.done = on_applied};
    list_node_init(&p.link);
    if (h != NULL &&
        group_propose(scene_group(s, process_id(h->p), partition), &p, buffer_slice(command)) == 0)
        process_ready(h->p);
    drill_wait(s->d, MOMENT_MS);
    drill_check(s->d, p.done == NULL, "a late command is not applied");
    group_cancel(&p);
}

static void late_page(struct reshard_scene *s)
{
    BUFFER_AUTO struct buffer key = {0}, rows = {0}, command = {0};
    s->watch.limits.seal_bytes = 1;
    drill_expect(s->near, "SET a@ old", "OK");
    scene_spread_and_stall(s);
    drill_expect(s->near, "SET a@ new", "OK");
    drill_wait(s->d, ROUND_MS);
    buffer_printf(&key, "a{%u}", s->d->tag);
    machine_fill_write_row(&rows, &(struct fill_row){FILL_STRING, .key = buffer_slice(&key),
                                                     .value = slice_str("old")});
    machine_reshard_write_head(&command, MACHINE_FILL, s->watch.attempt.id, s->watch.attempt.next);
    machine_fill_write_page(&command,
                            &(struct fill_page){.sequence = 1, .rows = buffer_slice(&rows)});
    propose(s, s->target, &command);
}

static void late_unseal(struct reshard_scene *s)
{
    BUFFER_AUTO struct buffer command = {0};
    switch_unheard(s);
    machine_reshard_write_head(&command, MACHINE_UNSEAL, s->cancelled.id, s->cancelled.next);
    propose(s, s->home, &command);
    expect_no_old_read(s, s->leader);
}

static void late_switch(struct reshard_scene *s)
{
    const struct cluster_command command = {
        .code = CLUSTER_RESHARD_SWITCH,
        .reshard_switch = {.keyspace = s->cancelled.id, .next = s->cancelled.next}};
    scene_spread_and_stall(s);
    drill_expect(s->near, "SET @uncopied 1", "OK");
    scene_propose(s, s->leader, &command);
}

/* --- rows that change after they were copied --- */

static void deleted(struct reshard_scene *s)
{
    drill_expect(s->near, "SET @key 1", "OK");
    scene_spread_and_stall(s);
    drill_expect(s->near, "DEL @key", "1");
}

/* A tree goes to a key of another partition, loses nodes there, and comes back. */
static void renamed(struct reshard_scene *s)
{
    const char *away =
        slot_partition(slot_of(slice_str("a")), s->d->sim.partitions) != s->target ? "a" : "b";
    s->watch.limits.seal_bytes = 1;
    for (unsigned i = 0; i < SCENE_ITEMS; i++)
        drill_ask(s->near, "RPUSH @tree surplus");
    scene_spread_and_stall(s);
    scene_flush_tables(s);
    drill_ask(s->near, "RENAME @tree %s", away);
    drill_ask(s->near, "LTRIM %s 0 %d", away, SCENE_ITEMS - 1);
    drill_wait(s->d, ROUND_MS);
    drill_ask(s->near, "RENAME %s @tree", away);
}

/* The copy of a head expires, while the key lives on at the home. */
static void persisted(struct reshard_scene *s)
{
    drill_expect(s->near, "EXPIRE @tree 9", "1");
    scene_spread_and_stall(s);
    drill_expect(s->near, "PERSIST @tree", "1");
    drill_wait(s->d, 6000);
}

/* A key expires at the home, whose clock is ahead of its new partition's. */
static void expired(struct reshard_scene *s)
{
    struct cluster_sim *sim = &s->d->sim;
    for (unsigned node = 1; node <= DRILL_NODES; node++)
        sim_clock_set(process_clock(sim->p[node]), world_now_us(sim->world),
                      node == s->leader ? CLOCK_US + AHEAD_US : CLOCK_US);
    drill_wait(s->d, ELECTION_MS);
    scene_await_leader(s);
    drill_expect(s->near, "SET a@ 1 PX 50", "OK");
    scene_spread_until(s, RESHARD_COPYING);
    drill_wait(s->d, 50);
    drill_expect(s->near, "GET a@", "nil");
    await_switch(s);
    drill_expect(s->near, "GET a@", "nil");
}

/* --- clients --- */

static void spread(struct reshard_scene *s)
{
    scene_spread_until(s, RESHARD_SWITCHING);
    await_switch(s);
    drill_wait(s->d, MOMENT_MS);
}

static void repeated(struct reshard_scene *s)
{
    drill_ask(s->far, "SESSION NEW");
    drill_expect(s->far, "REQ 1 INCR @count", "1");
    spread(s);
    drill_expect(s->far, "REQ 1 INCR @count", "1");
}

static void pipelined(struct reshard_scene *s)
{
    scene_spread_until(s, RESHARD_FINISHING);
    drill_send(s->far, "MSET a 1 b 1 c 1\r\nINCR a\r\nINCR b\r\nINCR c\r\nMGET a b c");
    drill_wait(s->d, ELECTION_MS);
    expect_reply(s->far, "OK2222 2 2", "a pipeline has lost its order");
}

/* A shard sends a command alone until it knows the length of its replies. */
static void show_short_replies(struct drill_client *c)
{
    drill_ask(c, IN_MULTI("DEL absent") "GET absent");
    drill_wait(c->drill, MOMENT_MS);
}

/* Each read makes the next write of "@slow" take another commit. */
static void pipelined_execs(struct reshard_scene *s)
{
    BUFFER_AUTO struct buffer pipeline = {0};
    for (unsigned i = 0; i < 20; i++)
        buffer_append_str(&pipeline, IN_MULTI("INCR @slow") "GET @slow\r\n");
    buffer_append_str(&pipeline, IN_MULTI("SET a 1") IN_MULTI("SET b 1") "GET b");
    buffer_append_u8(&pipeline, 0);
    show_short_replies(s->far);
    scene_spread_until(s, RESHARD_FINISHING);
    drill_send(s->far, (const char *)pipeline.data);
    for (unsigned polls = 0; strcmp(drill_ask(s->near, "EXISTS a b"), "0") == 0; polls++)
        drill_check(s->d, polls < POLLS_MAX, "the last EXECs have not run");
    drill_expect(s->near, "GET @slow", "20");
}

/* The leader proposes the first EXEC, and is deposed. It catches up by a snapshot, so it never
 * learns that entry's outcome. The second EXEC waits for the expiry of its key. */
static void exec_pushes(struct reshard_scene *s)
{
    struct drill_client *c = drill_open(s->d, s->followers[0]);
    drill_ask(s->near, "RPUSH @begun 0");
    show_short_replies(s->near);
    drill_ask(s->near, "SET queue old PX %u", MOMENT_MS / 2);
    drill_isolate(s->d, s->leader);
    drill_wait(s->d, MOMENT_MS);
    drill_send(s->near, IN_MULTI("RPUSH job 1") IN_MULTI("RPUSH queue job") "GET absent");
    drill_wait(s->d, ELECTION_MS);
    drill_await(c, "SET @missed 1", "OK");
    for (unsigned i = 0; i < FILLERS; i++)
        drill_ask(c, "SET @filler %0400u", i);
    scene_flush_tables(s);
    drill_wait(s->d, COMPACT_MS);
    net_heal(s->d->sim.net);
    drill_reply(s->near);
    drill_wait(s->d, ELECTION_MS);
    drill_expect(c, "EXISTS job queue", "[02]");
}

/* The seal is lifted while the pipeline's first write is being refused. */
static void straddles_unseal(struct reshard_scene *s)
{
    BUFFER_AUTO struct buffer seal = {0}, unseal = {0};
    struct world *w = s->d->sim.world;
    machine_reshard_write_head(&seal, MACHINE_SEAL, s->cancelled.id, s->cancelled.next + 1);
    machine_reshard_write_head(&unseal, MACHINE_UNSEAL, s->cancelled.id, s->cancelled.next + 1);
    for (uint64_t delay_us = 0; delay_us < 1000; delay_us += 100) {
        propose(s, s->home, &seal);
        drill_send(s->near, "SET a 1\r\nGET a\r\nINCR a\r\nDEL a");
        world_run_until(w, world_now_us(w) + delay_us);
        propose(s, s->home, &unseal);
        drill_wait(s->d, MOMENT_MS);
        expect_reply(s->near, "OK121", "a pipeline does not survive a cancel");
    }
}

struct scan {
    uint64_t cursor, seen; /* a bit for each of the scene's strings */
};

static void scan_on(struct reshard_scene *s, struct scan *scan, unsigned count)
{
    char *keys;
    const char *reply = drill_ask(s->far, "SCAN %" PRIu64 " COUNT %u", scan->cursor, count);
    scan->cursor = strtoull(reply, &keys, 10);
    while ((keys = strstr(keys, " k")) != NULL)
        scan->seen |= UINT64_C(1) << strtoul(keys + 2, &keys, 10);
}

static void scanned(struct reshard_scene *s)
{
    struct scan scans[SCENE_STRINGS / 2] = {0};
    for (unsigned i = 0; i < ARRAY_SIZE(scans); i++)
        scan_on(s, &scans[i], i + 1);
    spread(s);
    for (unsigned i = 0; i < ARRAY_SIZE(scans); i++) {
        while (scans[i].cursor != 0)
            scan_on(s, &scans[i], i + 1);
        drill_check(s->d, __builtin_popcountll(scans[i].seen) == SCENE_STRINGS,
                    "a SCAN has missed a key");
    }
}

/* A node that starts alone applies no entry beyond its last flush. So it shows "new" or an error.
 */
static void expect_no_old_local_read(struct reshard_scene *s, unsigned node, const char *token)
{
    drill_isolate(s->d, node);
    drill_start(s->d, node);
    struct drill_client *c = drill_open(s->d, node);
    drill_ask(c, "SESSION TOKEN %s", token);
    const char *reply = drill_ask(c, "AT LOCAL GET @key");
    drill_check(s->d, strcmp(reply, "new") == 0 || reply[0] == '-', "a local read misses a write");
}

/* The replica has heard of the switch, but has not applied its pages. */
static void local_unfilled(struct reshard_scene *s)
{
    drill_expect(s->near, "SET @key new", "OK");
    const char *token = drill_ask(s->near, "SESSION TOKEN");
    spread(s);
    drill_kill(s->d, s->outsider);
    expect_no_old_local_read(s, s->outsider, token);
}

/* The home's replica has neither heard of the switch nor applied the seal. */
static void local_unsealed(struct reshard_scene *s)
{
    drill_expect(s->near, "SET @key old", "OK");
    scene_spread_until(s, RESHARD_SWITCHING);
    unsigned node = s->followers[cluster_sim_leader(&s->d->sim, s->d->sim.partitions) ==
                                 cluster_sim_life(&s->d->sim, s->followers[0])];
    drill_kill(s->d, node);
    await_switch(s);
    drill_wait(s->d, ELECTION_MS);
    drill_expect(s->far, "SET @key new", "OK");
    expect_no_old_local_read(s, node, drill_ask(s->far, "SESSION TOKEN"));
}

static const struct {
    const char *name;
    void (*run)(struct reshard_scene *s);
} drills[] = {
    {"sealed_read", sealed_read},
    {"old_view", old_view},
    {"late_page", late_page},
    {"late_unseal", late_unseal},
    {"late_switch", late_switch},
    {"deleted", deleted},
    {"renamed", renamed},
    {"persisted", persisted},
    {"came_back", expired},
    {"repeated", repeated},
    {"pipeline", pipelined},
    {"order", straddles_unseal},
    {"listing", scanned},
    {"local_unfilled", local_unfilled},
    {"local_unsealed", local_unsealed},
    {"log_silent", log_silent},
    {"leader_returns", leader_returns},
    {"leader_killed", leader_killed},
    {"leader_cut_off", leader_cut_off},
    {"exec_order", pipelined_execs},
    {"exec_push", exec_pushes},
};

static void run(struct world *w, struct workload_counts *ret_counts)
{
    size_t i = (world_seed(w) - 1) % ARRAY_SIZE(drills);
    world_set_reshards(w);
    struct reshard_scene s = {.d = drill_new(w, 0)};
    s.d->name = drills[i].name;
    if (scene_next(&s)) {
        drills[i].run(&s);
        scene_finish(&s);
    }
    *ret_counts = (struct workload_counts){.operations = s.d->commands};
    drill_free(s.d);
}

const struct workload workload_reshard_drills = {
    .name = "reshard_drills",
    .about = "a home spreads: its leader fails at each step, views and commands come late",
    .operations_min = 10,
    .marks = {"reshard_switched", "reshard_cancelled", "reshard_copy_compared"},
    .alone = run,
};
