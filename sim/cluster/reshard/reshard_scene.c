#include "sim/cluster/reshard/reshard_scene.h"

#include <stdio.h>
#include <string.h>

#include "group/group_trial.h"
#include "ring/slot.h"

#define ORDER       "KEYSPACE ALTER 0 PARTITIONS ALL ONLINE"
#define POLL_US     50 /* shorter than any message takes */
#define PATIENCE_US 20000000
#define COPIED_MS   7000 /* a page that went to the outsider has been sent again by then */
#define MOMENT_MS   100
#define ORDERS_MAX  5 /* an attempt is cancelled when a leadership moves back after a fault */

static bool failed(const struct reshard_scene *s)
{
    return world_failed(s->d->sim.world) != NULL;
}

static void on_step(struct reshard_watch *w, unsigned node, enum reshard_step step)
{
    struct reshard_scene *s = container_of(w, struct reshard_scene, watch);
    if (node == s->leader)
        s->reached |= 1u << step;
}

/* Lets a moment pass. Returns false if the run has failed, or has waited too long for `what`. */
static bool waits(struct reshard_scene *s, uint64_t since_us, const char *what)
{
    struct world *w = s->d->sim.world;
    if (world_now_us(w) > since_us + PATIENCE_US)
        world_fail(w, "liveness", "the drill %s waits in vain for %s", s->d->name, what);
    return !failed(s) && world_run_until(w, world_now_us(w) + POLL_US);
}

void scene_await_step(struct reshard_scene *s, enum reshard_step step)
{
    uint64_t since_us = world_now_us(s->d->sim.world);
    while (!(s->reached >> step & 1) && waits(s, since_us, "a step"))
        continue;
}

void scene_await_end(struct reshard_scene *s)
{
    uint64_t since_us = world_now_us(s->d->sim.world);
    while (s->watch.attempt.next != 0 && waits(s, since_us, "a switch or a cancel"))
        continue;
}

void scene_await_leader(struct reshard_scene *s)
{
    uint64_t since_us = world_now_us(s->d->sim.world);
    while (!group_leads(scene_group(s, s->leader, s->home)) && waits(s, since_us, "its leader"))
        drill_wait(s->d, MOMENT_MS);
}

/* The reply may come after the first steps, so it is not awaited. */
void scene_spread_until(struct reshard_scene *s, enum reshard_step step)
{
    s->reached = 0;
    drill_send(drill_open(s->d, s->leader), ORDER);
    scene_await_step(s, step);
}

void scene_spread_and_stall(struct reshard_scene *s)
{
    scene_spread_until(s, RESHARD_COPYING);
    drill_isolate(s->d, s->outsider);
    drill_wait(s->d, COPIED_MS);
    drill_check(s->d, !scene_has_switched(s), "the switch has not waited for all replicas");
}

bool scene_has_switched(const struct reshard_scene *s)
{
    return s->watch.switches > s->switches;
}

struct group *scene_group(struct reshard_scene *s, unsigned node, unsigned partition)
{
    struct cluster_host *h = cluster_sim_life(&s->d->sim, node);
    return h != NULL ? groups_find(cluster_host_groups(h, partition), partition) : NULL;
}

void scene_flush_tables(struct reshard_scene *s)
{
    for (unsigned node = 1; node <= DRILL_NODES; node++) {
        struct cluster_host *h = cluster_sim_life(&s->d->sim, node);
        for (unsigned i = 0; h != NULL && i < h->shards; i++)
            shard_flush(h->parts[i].shard);
    }
    drill_wait(s->d, MOMENT_MS);
}

static void on_decided(struct cluster_proposal *p, int st, const struct cluster_result *result)
{
    p->done = NULL;
}

void scene_propose(struct reshard_scene *s, unsigned node, const struct cluster_command *command)
{
    BUFFER_AUTO struct buffer bytes = {0};
    uint64_t since_us = world_now_us(s->d->sim.world);
    if (failed(s))
        return;
    s->proposal.done = on_decided;
    cluster_command_encode(&bytes, command);
    cluster_propose(cluster_sim_life(&s->d->sim, node)->shard, &s->proposal, buffer_slice(&bytes));
    while (s->proposal.done != NULL && waits(s, since_us, "the cluster log"))
        drill_wait(s->d, MOMENT_MS);
}

/* --- begin and end --- */

/* Sends `head` and then `word` for each number below `count`, with the number in place of "#". */
static const char *ask_each(struct drill_client *c, const char *head, const char *word,
                            unsigned count)
{
    BUFFER_AUTO struct buffer line = {0};
    for (unsigned n = 0; n < count; n++) {
        for (const char *at = word; *at != '\0'; at++) {
            if (*at == '#')
                buffer_printf(&line, "%u", n);
            else
                buffer_append_u8(&line, (uint8_t)*at);
        }
    }
    return drill_ask(c, "%s%.*s", head, (int)line.len, (const char *)line.data);
}

/* Whether the reply is "0 1 2" and so on, with `count` numbers. */
static bool counts_up(const char *reply, unsigned count)
{
    BUFFER_AUTO struct buffer wanted = {0};
    for (unsigned n = 0; n < count; n++)
        buffer_printf(&wanted, "%s%u", n > 0 ? " " : "", n);
    return slice_equal(buffer_slice(&wanted), slice_str(reply));
}

void scene_finish(struct reshard_scene *s)
{
    struct drill *d = s->d;
    memset(d->sim.views_held, 0, sizeof(d->sim.views_held));
    drill_heal(d);
    scene_await_end(s);
    struct drill_client *c = drill_open(d, s->outsider);
    for (unsigned n = 0; n < ORDERS_MAX && !scene_has_switched(s); n++) {
        drill_await(c, ORDER, "OK");
        scene_await_end(s);
    }
    drill_check(d, scene_has_switched(s), "the home does not spread");
    drill_check(d, counts_up(ask_each(c, "MGET", " k#", SCENE_STRINGS), SCENE_STRINGS),
                "the strings have changed");
    drill_check(d, counts_up(drill_ask(c, "LRANGE @tree 0 -1"), SCENE_ITEMS),
                "the list has changed");
}

/* With as many partitions as nodes, leaderships rest once each node has one. */
static bool leaders_rest(struct reshard_scene *s)
{
    unsigned leaders = 0;
    for (unsigned p = 0; p < s->d->sim.partitions; p++) {
        const struct cluster_host *h = cluster_sim_leader(&s->d->sim, p);
        leaders |= h != NULL ? 1u << process_id(h->p) : 0;
    }
    return __builtin_popcount(leaders) == DRILL_NODES;
}

static bool any_backs_off(struct reshard_scene *s)
{
    for (unsigned node = 1; node <= DRILL_NODES; node++) {
        const struct cluster_host *h = cluster_sim_host(&s->d->sim, node);
        const struct cluster_view *view = h != NULL ? h->shard->view : NULL;
        for (unsigned i = 0; view != NULL && i < view->peer_count; i++)
            if (view->peers[i].backs_off)
                return true;
    }
    return false;
}

/* A node that earlier scenes have cut off twice gets no leadership until its back-off ends. */
static void await_balance(struct reshard_scene *s)
{
    uint64_t begin_us = world_now_us(s->d->sim.world), since_us = begin_us;
    while (!leaders_rest(s) && waits(s, since_us, "balanced leaders")) {
        drill_wait(s->d, MOMENT_MS);
        uint64_t now_us = world_now_us(s->d->sim.world);
        if (any_backs_off(s) && now_us < begin_us + GROUP_TRIAL_MEMORY_US)
            since_us = now_us;
    }
}

/* KEYSPACE ALTER would always choose partition 0. */
static void flush_into_home(struct reshard_scene *s)
{
    const struct cluster_state *state = cluster_sim_newest(&s->d->sim);
    if (failed(s))
        return;
    s->home = (unsigned)prng_below(&s->d->random, s->d->sim.partitions);
    const struct cluster_command flush = {
        .code = CLUSTER_HOME_FLUSH,
        .home_flush = {.keyspace = cluster_state_keyspace(state, slice_str("0"))->id,
                       .home = slot_home(s->home)}};
    scene_propose(s, 1, &flush);
}

static void find_roles(struct reshard_scene *s)
{
    struct drill *d = s->d;
    char tag[16];
    s->leader = process_id(cluster_sim_leader(&d->sim, s->home)->p);
    for (unsigned node = 1, count = 0; node <= DRILL_NODES; node++) {
        if (scene_group(s, node, s->home) == NULL)
            s->outsider = node;
        else if (node != s->leader)
            s->followers[count++] = node;
    }
    do {
        snprintf(tag, sizeof(tag), "{%u}", ++d->tag);
        s->target = slot_partition(slot_of(slice_str(tag)), d->sim.partitions);
    } while (process_id(cluster_sim_leader(&d->sim, s->target)->p) != s->outsider);
    world_note(d->sim.world, 0, "home %u: leader %u, outsider %u, target %u", s->home, s->leader,
               s->outsider, s->target);
}

bool scene_next(struct reshard_scene *s)
{
    struct drill *d = s->d;
    d->sim.reshard = &s->watch;
    s->watch.entered = on_step;
    s->watch.limits = RESHARD_LIMITS_DEFAULT;
    s->watch.limits.wave_bytes = 64;
    s->switches = s->watch.switches;
    drill_next(d);
    flush_into_home(s);
    await_balance(s);
    if (failed(s))
        return false;
    find_roles(s);
    s->near = drill_open(d, s->leader);
    s->far = drill_open(d, s->outsider);
    ask_each(s->near, "MSET", " k# #", SCENE_STRINGS);
    ask_each(s->near, "RPUSH @tree", " #", SCENE_ITEMS);
    drill_await(s->near, ORDER, "OK");
    s->cancelled = s->watch.attempt;
    drill_expect(s->near, "KEYSPACE ALTER 0 PARTITIONS 1 ONLINE", "OK");
    drill_wait(d, MOMENT_MS);
    return !failed(s);
}
