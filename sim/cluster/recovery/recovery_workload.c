#include "sim/cluster/recovery/recovery_workload.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "cluster/driver/cluster_inner.h"
#include "sim/cluster/general/cluster_rows.h"
#include "sim/cluster/recovery/recovery_private.h"
#include "sim/world/tier.h"
#include "store/engine_install.h"
#include "store/engine_limit.h"
#include "store/engine_private.h"

#define LOG_BYTES_MAX (1 << 20)
#define SLOW_PER_S    16 /* writes of the home; a copy moves 64 values a second */
#define FAST_PER_S    128
#define PATIENCE_MS   90000 /* of each wait for a condition */
#define STANDSTILL_MS 10000 /* a leader has noticed by then that a follower makes no progress */
#define COPIES_MAX    2

static unsigned draw(struct run *r, unsigned below)
{
    return (unsigned)prng_below(&r->random, below);
}

/* After a failure, waits and faults do nothing. So a scene needs no checks between its steps. */
static void wait_ms(struct run *r, uint64_t ms)
{
    world_run_until(r->sim.world, world_now_us(r->sim.world) + ms * 1000);
}

static void wait_until(struct run *r, const char *checker, condition *lacks)
{
    uint64_t end_ms = now_ms(r) + PATIENCE_MS;
    for (const char *why; !failed(r) && (why = lacks(r)) != NULL; wait_ms(r, TICK_MS))
        if (now_ms(r) > end_ms)
            recovery_fail(r, checker, why);
}

/* --- faults --- */

static void pace(struct run *r, unsigned per_s)
{
    r->per_s = per_s;
    recovery_writers_pace(r->writers, per_s);
}

static void flush(struct run *r)
{
    for (unsigned node = 1; node <= r->scene->nodes; node++) {
        struct cluster_host *h = cluster_sim_host(&r->sim, node);
        for (unsigned i = 0; h != NULL && i < h->shards; i++)
            shard_flush(h->parts[i].shard);
    }
    wait_ms(r, 500);
}

static void cut(struct run *r, unsigned node)
{
    for (unsigned i = 1; i <= r->scene->nodes; i++) {
        net_block(r->sim.net, node, i);
        net_block(r->sim.net, i, node);
    }
    r->sim.unseen = node;
}

/* The node is killed, paused or cut off. */
static void leave(struct run *r, unsigned node)
{
    unsigned how = draw(r, 3);
    world_trace(r->sim.world, node, "leaves", {"how", how});
    recovery_writers_avoid(r->writers, node);
    if (how == 0)
        process_die(r->sim.p[node], PROCESS_KILL);
    else if (how == 1)
        process_pause(r->sim.p[node], PATIENCE_MS * UINT64_C(1000));
    else
        cut(r, node);
}

static void start(struct run *r, unsigned node)
{
    struct process *p = r->sim.p[node];
    if (!failed(r) && process_state(p) == PROCESS_DOWN && process_start(p) != 0)
        recovery_fail(r, "refused",
                      LACKS(r, "node %u does not start: %s", node, process_refusal(p)));
}

static void all_return(struct run *r)
{
    net_heal(r->sim.net);
    r->sim.unseen = 0;
    recovery_writers_avoid(r->writers, 0);
    for (unsigned node = 1; node <= r->scene->nodes; node++) {
        process_resume(r->sim.p[node]);
        start(r, node);
    }
}

/* Rows from `first` up to `end` become a hole. */
static void hole(struct run *r, unsigned node, unsigned place, uint32_t generation,
                 uint32_t keyspace, const char *first, uint32_t end_keyspace, const char *end)
{
    BUFFER_AUTO struct buffer from = {0}, to = {0};
    row_key_encode(&from, (uint16_t)place, generation, keyspace, slice_str(first));
    row_key_encode(&to, (uint16_t)place, generation, end_keyspace, slice_str(end));
    world_trace(r->sim.world, node, "hole", {"place", place}, {"generation", generation},
                {"keyspace", keyspace});
    tier_model_hole(process_tier_model(r->sim.p[node]),
                    &(struct tier_range){buffer_slice(&from), buffer_slice(&to)});
}

static enum table_verdict forget_clean(void *ctx, const struct key *key,
                                       const struct record *record, bool clean)
{
    return clean ? TABLE_FORGET : TABLE_KEEP;
}

/* Even the smallest cache holds all rows of a run, and would hide the holes. */
static void evict(struct cluster_host *h)
{
    for (unsigned i = 0; i < h->shards; i++) {
        struct engine *e = h->parts[i].engine;
        engine_saturate(e);
        for (uint64_t cursor = 0; table_walk(e->table, &cursor, 1000, forget_clean, NULL);)
            continue;
    }
}

enum rot { ROT_KEYS, ROT_INSTALLED, ROT_WATERMARK };

/* Damages the home, and some other partitions of which the sound node has a replica. Only a start
 * reads a partition's own rows, so for those the node is killed first. */
static void rot(struct run *r, unsigned node, enum rot what)
{
    struct cluster_host *h = cluster_sim_life(&r->sim, node);
    if (failed(r))
        return;
    const struct cluster_view *view = h->shard->view;
    uint32_t home = cluster_state_keyspace(view->state, slice_str("h"))->incarnation;
    uint32_t generations[PLACES];
    bool spared[PLACES];
    for (unsigned place = 0; place < PLACES; place++) {
        struct group_status status;
        const struct ring_row *row = place != PARTITIONS && place < cluster_view_places(view)
                                         ? cluster_view_row(view, place)
                                         : NULL;
        bool has_donor = row != NULL ? ring_set_has_node(&row->owners, r->node[0])
                                     : recovery_replica(r, r->node[0], place, &status) != NULL;
        bool certain = place == r->home || (place == PARTITIONS && r->rots_log) ||
                       (r->moves && row != NULL && has_donor);
        spared[place] = !certain && (!has_donor || draw(r, 2) == 0);
        generations[place] =
            engine_partition(recovery_engine(h, place), (uint16_t)place)->generation;
    }
    evict(h);
    if (what != ROT_KEYS || (!r->moves && draw(r, 3) == 0))
        process_die(h->p, PROCESS_KILL);
    for (unsigned place = 0; place < PLACES; place++) {
        char first[16], end[16];
        unsigned key = draw(r, RECOVERY_HOME_KEYS / 2);
        snprintf(first, sizeof(first), "a%03u", key);
        snprintf(end, sizeof(end), "a%03u", key + 1 + draw(r, RECOVERY_HOME_KEYS / 2));
        if (spared[place])
            continue;
        if (what != ROT_KEYS)
            hole(r, node, place, what == ROT_WATERMARK ? UINT32_MAX : generations[place],
                 ROW_KEYSPACE_META, "", ROW_KEYSPACE_META, "\xff");
        if (place == r->home && (what == ROT_KEYS || draw(r, 2) == 0))
            hole(r, node, place, generations[place], home, first, home, end);
        else if (what == ROT_KEYS)
            hole(r, node, place, generations[place], 0, "", ROW_KEYSPACE_META, "");
    }
}

/* A group of one does not wait for syncs, so a repair must never leave one. */
static bool is_alone(struct run *r)
{
    struct group_status status;
    const struct group *g = recovery_replica(r, r->node[0], r->home, &status);
    return g != NULL && group_config(g)->count == 1;
}

/* Power cuts: at random moments, around the installation of a copy, and in a group of one. The
 * sound node is down only when nothing is committed without it, or there is another sound one. */
static void crash(struct run *r)
{
    unsigned node = r->node[1];
    for (unsigned left = 1 + draw(r, 4); left > 0 && !failed(r); left--) {
        struct engine *engine = recovery_engine(cluster_sim_life(&r->sim, node), r->home);
        bool aims = draw(r, 2) == 0, all = draw(r, 2) == 0;
        uint64_t end_ms = now_ms(r) + (aims ? 15000 : draw(r, 8000));
        while (!failed(r) && now_ms(r) < end_ms && !is_alone(r) &&
               !(aims && engine_installing(engine)))
            wait_ms(r, 1);
        world_mark(r->sim.world, engine_installing(engine) ? "cut_at_install" : "cut_elsewhere");
        all |= is_alone(r);
        unsigned within_ms = is_alone(r) ? 300 : 1 + 20 * draw(r, 2);
        wait_ms(r, draw(r, within_ms));
        unsigned one = r->scene->damaged < 2 && draw(r, 3) == 0 ? r->node[0] : node;
        for (unsigned i = 1; i <= r->scene->nodes; i++)
            if (all || i == one)
                process_die(r->sim.p[i], PROCESS_POWERCUT);
        r->power_cuts++;
        wait_ms(r, draw(r, 500));
        all_return(r);
    }
}

/* Ends the faults, and demands that replicas become level. */
static void recover(struct run *r)
{
    all_return(r);
    if (r->scene->crashes)
        crash(r);
    world_note(r->sim.world, 0, "faults are over");
    r->calm_ms = r->level_ms = now_ms(r);
    r->level_acked = recovery_writers_acked(r->writers);
    wait_until(r, "level", recovery_not_level);
    r->calm_ms = 0;
}

/* --- scenes --- */

static const char *unanswered(struct run *r)
{
    return cluster_talk(&r->talk, r->node[0], r->command, true) ? NULL
                                                                : "a command of the operator fails";
}

static void order(struct run *r, const char *command)
{
    r->command = command;
    wait_until(r, "liveness", unanswered);
}

static void play_calm(struct run *r)
{
    r->copies_max = 0;
    recover(r);
}

/* What is written meanwhile is several times the kept log of one group, and is flushed. */
static void play_restart(struct run *r)
{
    pace(r, SLOW_PER_S);
    process_die(r->sim.p[r->node[1]], draw(r, 2) == 0 ? PROCESS_KILL : PROCESS_STOP);
    wait_ms(r, 1000 + draw(r, 2000));
    flush(r);
    wait_ms(r, 1000);
    play_calm(r);
}

/* The node is away while more is written than any log keeps. */
static void be_absent(struct run *r)
{
    unsigned per_s = r->per_s;
    pace(r, FAST_PER_S);
    leave(r, r->node[1]);
    wait_ms(r, STANDSTILL_MS);
    uint64_t since_ms = now_ms(r), acked = recovery_writers_acked(r->writers);
    wait_ms(r, 4000);
    if (!recovery_kept_pace(r, since_ms, acked))
        recovery_fail(r, "slowed", "writers are slow while a follower is away");
    pace(r, per_s);
}

static void play_absence(struct run *r)
{
    be_absent(r);
    recover(r);
}

static const char *no_copy(struct run *r)
{
    return r->copies[r->node[1]][r->home].sent > 0 ? NULL : "no snapshot is sent";
}

static void play_standstill(struct run *r)
{
    be_absent(r);
    all_return(r);
    wait_until(r, "level", no_copy);
    wait_ms(r, draw(r, 4000));
    play_absence(r);
}

static void damage(struct run *r, enum rot what)
{
    flush(r);
    for (unsigned i = 1; i <= r->scene->damaged; i++)
        rot(r, r->node[i], what);
}

static void play_damage(struct run *r)
{
    damage(r, ROT_KEYS);
    recover(r);
}

/* The cluster log's state is read only when a command is applied. */
static void play_command(struct run *r)
{
    r->rots_log = true;
    damage(r, ROT_KEYS);
    all_return(r);
    order(r, "CLUSTER SET conflict-keep 1m\r\n");
    recover(r);
}

static void play_idle(struct run *r)
{
    unsigned per_s = r->per_s;
    pace(r, 0);
    wait_ms(r, 5000);
    damage(r, draw(r, 2) == 0 ? ROT_KEYS : ROT_WATERMARK);
    recover(r);
    pace(r, per_s);
    recover(r);
}

static void play_watermark(struct run *r)
{
    damage(r, ROT_WATERMARK);
    recover(r);
}

/* The first copy leaves the row `installed`. */
static void play_installed(struct run *r)
{
    play_damage(r);
    damage(r, ROT_INSTALLED);
    recover(r);
}

static const char *not_ahead(struct run *r)
{
    struct group_status sound = {0}, other = {0};
    recovery_replica(r, r->node[0], r->home, &sound);
    recovery_replica(r, r->node[1], r->home, &other);
    return other.raft.last_index > sound.raft.last_index ? NULL : "the logs are equally long";
}

static const char *unmarked(struct run *r)
{
    return recovery_is_marked(r, r->node[1], r->home) ? NULL : "the damage is not found";
}

/* Flushes, and then stops the messages from the home's leader to the sound node. */
static void hold_back(struct run *r)
{
    flush(r);
    wait_until(r, "liveness", recovery_unsettled);
    if (!failed(r) && cluster_sim_leader(&r->sim, r->home)->p == r->sim.p[r->node[0]]) {
        unsigned leader = r->node[0];
        r->node[0] = r->node[1];
        r->node[1] = leader;
    }
    if (!failed(r))
        net_block(r->sim.net, process_id(cluster_sim_leader(&r->sim, r->home)->p), r->node[0]);
    wait_until(r, "liveness", not_ahead);
}

/* The only donor has applied less than the damaged replicas. */
static void play_late_donor(struct run *r)
{
    pace(r, SLOW_PER_S);
    hold_back(r);
    rot(r, r->node[1], ROT_KEYS);
    rot(r, r->node[2], ROT_KEYS);
    for (unsigned i = 1; i < NODES_MAX; i++)
        start(r, r->node[i]);
    wait_ms(r, 6000);
    recover(r);
}

static const char *unserved(struct run *r)
{
    return recovery_writers_served_us(r->writers) / 1000 > r->calm_ms ? NULL : "a writer waits";
}

/* Of two replicas, the one with the longer log knows of its damage before the next election. */
static void play_longest_log(struct run *r)
{
    hold_back(r);
    rot(r, r->node[1], draw(r, 2) == 0 ? ROT_KEYS : ROT_WATERMARK);
    start(r, r->node[1]);
    wait_ms(r, 1000);
    wait_until(r, "level", unmarked);
    all_return(r);
    r->calm_ms = now_ms(r);
    wait_until(r, "writes", unserved);
    if (!failed(r) && unmarked(r) != NULL)
        recovery_fail(r, "writes", "writers have waited for the end of the copy");
    recover(r);
}

static const struct scene SCENES[] = {
    {"calm", play_calm, 3, 3, 0, false},
    {"short restart", play_restart, 3, 3, 0, false},
    {"long absence", play_absence, 3, 3, 0, false},
    {"long absence, power cuts", play_absence, 3, 3, 0, true},
    {"standstill in a copy", play_standstill, 3, 3, 0, false},
    {"one of three damaged", play_damage, 3, 3, 1, false},
    {"two of three damaged, a cluster command", play_command, 3, 3, 2, false},
    {"one of two damaged", play_damage, 3, 2, 1, false},
    {"two nodes, one damaged", play_damage, 2, 2, 1, false},
    {"one of three damaged, power cuts", play_damage, 3, 3, 1, true},
    {"two of three damaged, power cuts", play_damage, 3, 3, 2, true},
    {"two nodes, one damaged, power cuts", play_damage, 2, 2, 1, true},
    {"two of three damaged, a late donor", play_late_donor, 3, 3, 2, false},
    {"two of three damaged, idle", play_idle, 3, 3, 2, false},
    {"one watermark of three", play_watermark, 3, 3, 1, false},
    {"two watermarks of three, power cuts", play_watermark, 3, 3, 2, true},
    {"two nodes, one watermark, power cuts", play_watermark, 2, 2, 1, true},
    {"the row installed", play_installed, 3, 3, 1, false},
    {"the longest log damaged", play_longest_log, 3, 2, 1, false},
};

/* --- scenes with moves --- */

/* Only damage that the other nodes have heard of can stop a move. */
static void damage_known(struct run *r)
{
    damage(r, ROT_KEYS);
    for (unsigned i = 1; i <= r->scene->damaged; i++)
        tier_model_heal(process_tier_model(r->sim.p[r->node[i]]), true);
    wait_ms(r, 150 + draw(r, 300));
}

/* A LEAVE that took effect is refused when repeated. So after -UNCERTAIN the operator looks at the
 * members. */
static const char *leave_unanswered(struct run *r)
{
    const struct cluster_state *s = cluster_sim_state(&r->sim, r->node[0]);
    const struct ring_member *m =
        s != NULL ? ring_map_member(cluster_state_map(s), r->node[0]) : NULL;
    if (!r->talk.uncertain || m == NULL || m->state != RING_LEAVING)
        return unanswered(r);
    r->talk.sent_us = 0;
    return NULL;
}

static void play_leave(struct run *r)
{
    static const char *const leaves[] = {"LEAVE n1 FORCE\r\n", "LEAVE n2 FORCE\r\n",
                                         "LEAVE n3 FORCE\r\n"};
    if (r->quorum) { /* its replicas forbid the LEAVE */
        order(r, "KEYSPACE ALTER q REPLICAS 2\r\n");
        wait_until(r, "liveness", recovery_unsettled);
    }
    damage_known(r);
    r->command = leaves[r->node[0] - 1];
    r->talk.uncertain = false;
    wait_until(r, "liveness", leave_unanswered);
    r->left = 1;
    if (draw(r, 2) == 0) { /* a damaged node falls silent, and forgets its damage */
        process_die(r->sim.p[r->node[1]], PROCESS_KILL);
        wait_ms(r, 5000);
    }
    recover(r);
}

static void play_fewer(struct run *r)
{
    static const char *const alters[2][2] = {
        {"KEYSPACE ALTER h REPLICAS 1 TOGETHER\r\n", "KEYSPACE ALTER h REPLICAS 2 TOGETHER\r\n"},
        {"KEYSPACE ALTER q REPLICAS 1\r\n", "KEYSPACE ALTER q REPLICAS 2\r\n"}};
    damage_known(r);
    order(r, alters[r->quorum][draw(r, 2)]);
    recover(r);
}

/* As if the cluster log's leader had not heard of the damage. */
static void play_begun(struct run *r)
{
    damage_known(r);
    if (failed(r))
        return;
    struct cluster_host *h = cluster_sim_life(&r->sim, r->node[0]);
    uint8_t layer =
        cluster_state_keyspace(h->shard->view->state, slice_str(r->quorum ? "q" : "h"))->layer;
    unsigned place = slot_place(layer, r->home, PARTITIONS);
    const struct cluster_command move = {
        .code = CLUSTER_MOVE,
        .move = {.layer = layer,
                 .partition = (uint16_t)r->home,
                 .epoch = cluster_view_row(h->shard->view, place)->epoch,
                 .to = {.count = 2, .list = {r->node[1], r->node[2]}}}};
    cluster_shard_propose(h->cluster->shards[h->shard->id], place, &move);
    recover(r);
}

static const struct scene MOVE_SCENES[] = {
    {"the whole copy's node leaves", play_leave, 3, 3, 2, false},
    {"fewer replicas", play_fewer, 3, 3, 2, false},
    {"a move that has begun", play_begun, 3, 3, 2, false},
};

/* --- the run --- */

static void on_death(void *ctx, int st)
{
    struct run *r = ctx;
    recovery_fail(r, "stopped", LACKS(r, "a node has ended: %s", status_text(st)));
}

static void start_nodes(struct run *r)
{
    for (unsigned node = 1; node <= r->scene->nodes; node++) {
        struct process_options options = {.id = node,
                                          .world = r->sim.world,
                                          .net = r->sim.net,
                                          .app = &cluster_app,
                                          .ctx = &r->sim,
                                          .sync_always = r->sim.sync_always,
                                          .segment_bytes = LOG_BYTES_MAX / 8};
        options.sync_mean_us = 100 + draw(r, 2000);
        options.work_mean_us = 50 + draw(r, 2000);
        r->sim.expect[node] = r->scene->nodes;
        r->sim.in[node] = r->sim.join[node] = true;
        r->sim.p[node] = process_new(&options);
        process_on_death(r->sim.p[node], on_death, r);
        start(r, node);
        r->node[node - 1] = node;
    }
}

static const char *unfilled(struct run *r)
{
    return recovery_writers_filled(r->writers) ? recovery_unsettled(r) : "the keys are not written";
}

static void draw_roles(struct run *r)
{
    char name[16];
    struct key key;
    recovery_writers_key(r->writers, cluster_sim_host(&r->sim, 1), 0, name, &key);
    r->home = key.partition;
    const struct ring_set *owners =
        &cluster_view_row(cluster_sim_host(&r->sim, 1)->shard->view, r->home)->owners;
    CHECK(owners->count == r->scene->replicas);
    unsigned first = draw(r, owners->count);
    for (unsigned i = 0; i < owners->count; i++)
        r->node[i] = (unsigned)owners->list[(first + i) % owners->count].node;
    world_note(r->sim.world, 0, "%s: the home is partition %u, node %u stays sound", r->scene->name,
               r->home, r->node[0]);
}

static void prepare(struct run *r, bool quorum)
{
    wait_until(r, "liveness", recovery_unsettled);
    order(r, "CLUSTER SET move-rate-bytes 64kb\r\nCLUSTER SET quorum-keyspaces yes\r\n");
    order(r, r->scene->replicas < r->scene->nodes ? "KEYSPACE CREATE h PARTITIONS 1 REPLICAS 2\r\n"
                                                  : "KEYSPACE CREATE h PARTITIONS 1\r\n");
    order(r, "KEYSPACE CREATE s\r\n");
    if (quorum)
        order(r, "KEYSPACE CREATE q MODE quorum\r\n");
    /* Writers that outpace a repair which starts again fill its log, and then wait for it. */
    bool repeats = r->scene->crashes && r->scene->damaged > 0;
    pace(r, draw(r, 2) == 0 ? SLOW_PER_S : repeats ? NEAR_PER_S : FAST_PER_S);
    wait_until(r, "liveness", unfilled);
    wait_ms(r, 1000 + draw(r, 2000));
}

static const char *rows_differ(struct run *r)
{
    return cluster_rows_differ(&r->sim, recovery_writers_key, r->writers);
}

static void run_scene(struct world *w, bool moves, struct workload_counts *ret_counts)
{
    struct run *r = mem_zalloc(sizeof(*r));
    const struct net_rates rates = {.delay_min_us = 100, .delay_mean_us = 500};
    r->moves = moves;
    r->scene = moves ? &MOVE_SCENES[world_seed(w) % ARRAY_SIZE(MOVE_SCENES)]
                     : &SCENES[world_seed(w) % ARRAY_SIZE(SCENES)];
    r->random = world_prng(w, "recovery workload", 0);
    r->copies_max = COPIES_MAX;
    r->sim = (struct cluster_sim){.world = w,
                                  .net = net_new(w, r->scene->nodes, &rates),
                                  .partitions = PARTITIONS,
                                  .log_keep_bytes = 4 << 10,
                                  .log_bytes_max = LOG_BYTES_MAX,
                                  .uncommitted_bytes_max = 16 << 10,
                                  .heals = true,
                                  .clock_reserved = true,
                                  .commands = true};
    r->sim.shards = 1u << draw(r, 3);
    /* A quorum keyspace may lose writes in a power cut without fsync always. */
    bool quorum = moves ? world_seed(w) % 2 == 0 : r->scene->replicas == 3 && draw(r, 3) == 0;
    r->quorum = quorum;
    r->sim.sync_always = quorum ? r->scene->crashes : r->scene->nodes > 2 && draw(r, 4) == 0;
    world_trace(w, 0, "recovery", {"shards", r->sim.shards}, {"quorum", quorum},
                {"sync_always", r->sim.sync_always});
    cluster_sim_begin(&r->sim);
    cluster_talk_init(&r->talk, &r->sim);
    r->writers = recovery_writers_new(&r->sim, quorum);
    start_nodes(r);
    r->tick.fire = recovery_tick;
    world_after(w, &r->tick, 0);
    prepare(r, quorum);
    if (!failed(r)) {
        draw_roles(r);
        r->scene->play(r);
    }
    recovery_writers_pace(r->writers, 0);
    wait_ms(r, 1000);
    wait_until(r, "differ", rows_differ);
    if (!failed(r))
        recovery_writers_audit(r->writers);
    ret_counts->operations = recovery_writers_acked(r->writers);
    world_cancel(w, &r->tick);
    recovery_writers_free(r->writers);
    cluster_talk_end(&r->talk);
    for (unsigned node = 1; node <= r->scene->nodes; node++)
        process_free(r->sim.p[node]);
    cluster_sim_end(&r->sim);
    net_free(r->sim.net);
    free(r);
}

static void run(struct world *w, struct workload_counts *ret_counts)
{
    run_scene(w, false, ret_counts);
}

static void run_moves(struct world *w, struct workload_counts *ret_counts)
{
    run_scene(w, true, ret_counts);
}

const struct workload workload_healing_moves = {
    .name = "healing_moves",
    .about = "moves keep the only whole copy until damaged replicas have healed",
    .operations_min = 500,
    .alone = run_moves,
};

const struct workload workload_recovery = {
    .name = "recovery",
    .about = "absent and damaged replicas become level while clients go on writing",
    .operations_min = 500,
    .marks = {"cut_at_install"},
    .alone = run,
};
