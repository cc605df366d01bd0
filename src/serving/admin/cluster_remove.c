/* CLUSTER REMOVE and CLUSTER REPLACE: the operator declares a member dead.
 *
 * This is refused if other nodes are down, so that a partition or the cluster log would lose its
 * majority. Without FORCE it is also refused while the member is alive. When a process dies its
 * links close at once, but gossip needs some seconds to notice. So if there is no link, the command
 * waits for gossip's verdict. It also waits for elections, whose end other nodes report seconds
 * late, and for replicas and votes that don't count yet.
 *
 * A member with the only whole copy of damaged rows is removed only while it is down, by FORCE. */
#include <stdio.h>
#include <stdlib.h>

#include "admin/cluster_change.h"
#include "base/mem.h"
#include "call/handlers.h"
#include "cluster/status/cluster_outlook.h"
#include "command/pending.h"
#include "node/timing.h"
#include "ring/slot.h"

#define JUDGED_EVERY_US 20000
#define JUDGED_US_MAX   8000000 /* gossip takes about 3 s; longer on a busy machine */
#define COMMAND_BYTES   (2 * CLUSTER_NAME_BYTES_MAX + 20)

struct removal {
    struct env_timer timer;
    struct call *c; /* NULL: the client is gone */
    struct shard *home;
    uint64_t node, until_us;
    bool force;
    struct cluster_command command;
};

/* Returns the first partition that has a majority in this node's view, and would lose it without
 * `node`. The partition count stands for the cluster log. Returns -1 if there is none. */
static int lost_without(const struct call *c, uint64_t node)
{
    struct cluster_facts now = cluster_look_facts(c), then = cluster_look_risky(c);
    const struct cluster_view *view = now.view;
    unsigned partitions = ring_map_partitions(cluster_state_map(view->state));
    if (cluster_log_acks(&now, 0) && !cluster_log_acks(&then, node))
        return (int)partitions;
    for (unsigned i = 0; i < cluster_view_places(view); i++) {
        const struct ring_row *row = cluster_view_row(view, i);
        if (row != NULL && cluster_row_acks(&now, i, row, 0) &&
            !cluster_row_acks(&then, i, row, node))
            return (int)i;
    }
    return -1;
}

static bool are_elections(struct cluster_stalls stalls)
{
    return stalls.count > 0 && stalls.electing == stalls.count;
}

/* Whether all majorities survive without `node`. If not, replies with an error. */
static bool may_lose(struct call *c, const struct cluster_view *view, uint64_t node)
{
    const char *name = cluster_look_name(view, node);
    struct cluster_facts facts = cluster_look_facts(c);
    struct cluster_stalls stalls = cluster_outlook_stalls(&facts, node);
    if (are_elections(stalls)) {
        reply_error(c,
                    "ERR partition %u has no leader, and may need node %s: wait for its election. "
                    "If a log says group_stopped, see CLUSTER REBUILD",
                    stalls.first, name);
        return false;
    }
    if (stalls.count > 0) {
        reply_error(c,
                    "ERR without node %s partition %u has no majority of working replicas: see "
                    "CLUSTER REBUILD",
                    name, stalls.first);
        return false;
    }
    int lost = lost_without(c, node);
    if (lost < 0)
        return true;
    if ((unsigned)lost == ring_map_partitions(cluster_state_map(view->state)))
        reply_error(c, "ERR without node %s the cluster log has no majority of live voters", name);
    else
        reply_error(
            c,
            "ERR without node %s partition %d of keyspace %s has no majority of live replicas: "
            "CLUSTER STATUS shows which nodes are not alive",
            name, lost,
            cluster_look_keyspace(view, slot_place_layer((unsigned)lost, c->node->partitions)));
    return false;
}

/* Whether damaged replicas can do without `node`, or are given up. If not, replies with an error.
 */
static bool may_lose_copy(struct call *c, uint64_t node, bool force)
{
    struct cluster_facts f = cluster_look_risky(c);
    uint64_t damaged = cluster_last_copy(f.node, f.now_us, node);
    bool up = cluster_acks(&f, node);
    if (damaged == 0 || (force && !up))
        return true;
    reply_error(c, "ERR node %s has the only whole copy of rows that are damaged on node %s: %s",
                cluster_look_name(f.view, node), cluster_look_name(f.view, damaged),
                up ? "wait until they have healed"
                   : "start it again. If it is gone for good, FORCE removes it, and those rows "
                     "need a backup");
    return false;
}

/* --- waiting for gossip --- */

static bool is_in_doubt(const struct call *c, uint64_t node)
{
    struct cluster_facts facts = cluster_look_risky(c);
    return cluster_look_how(facts.view, node) == CLUSTER_ALIVE && cluster_unlinked(&facts, node);
}

/* Whether a majority needs `node`, perhaps only until another node's replicas or vote count. */
static bool is_needed_for_now(const struct call *c, uint64_t node)
{
    struct cluster_facts f = cluster_look_risky(c);
    for (unsigned i = 0; i < f.view->peer_count && cluster_acks(&f, node); i++) {
        const struct cluster_peer *peer = &f.view->peers[i];
        if (cluster_acks(&f, peer->node) && (peer->vote_idle || cluster_unverified(f.links, peer)))
            return lost_without(c, node) >= 0;
    }
    return false;
}

static bool has_to_wait(const struct call *c, uint64_t node, bool force)
{
    struct cluster_facts facts = cluster_look_facts(c);
    return (!force && is_in_doubt(c, node)) || is_needed_for_now(c, node) ||
           are_elections(cluster_outlook_stalls(&facts, node));
}

/* Formats the command for the operator to repeat, such as "CLUSTER REMOVE n3". */
static void command_text(const struct cluster_view *view, const struct cluster_command *command,
                         char text[COMMAND_BYTES])
{
    if (command->code == CLUSTER_REPLACE)
        snprintf(text, COMMAND_BYTES, "CLUSTER REPLACE %s %s",
                 cluster_look_name(view, command->replace.node),
                 cluster_look_name(view, command->replace.heir));
    else
        snprintf(text, COMMAND_BYTES, "CLUSTER REMOVE %s",
                 cluster_look_name(view, command->mark.node));
}

/* Proposes the removal, or replies with the reason for refusing it. */
static void decide(struct call *c, const struct cluster_command *command, uint64_t node, bool force)
{
    char again[COMMAND_BYTES];
    const struct cluster_view *view = cluster_look(c);
    if (view == NULL || !may_lose(c, view, node) || !may_lose_copy(c, node, force))
        return;
    const char *name = cluster_look_name(view, node);
    command_text(view, command, again);
    if (force || cluster_look_how(view, node) != CLUSTER_ALIVE)
        cluster_change(c, command, NULL);
    else if (is_in_doubt(c, node))
        reply_error(c,
                    "ERR node %s is alive, but for %u s there was no link to it: CLUSTER LINKS "
                    "shows which are broken; %s FORCE removes it anyway",
                    name, (int)(timing_wait_us(c->node, JUDGED_US_MAX) / 1000000), again);
    else
        reply_error(
            c,
            "ERR node %s is alive, or died only seconds ago: LEAVE %s moves its partitions to "
            "other nodes first. If it is dead, run %s again in %u s; FORCE removes it anyway",
            name, name, again, (int)(timing_wait_us(c->node, JUDGED_US_MAX) / 1000000));
}

static void on_timer(struct env_timer *timer)
{
    struct removal *r = container_of(timer, struct removal, timer);
    struct env *env = r->home->env;
    struct call *c = r->c;
    uint64_t now_us = env->ops->now_mono_us(env);
    if (c != NULL && now_us < r->until_us && has_to_wait(c, r->node, r->force)) {
        env->ops->timer(env, timer, now_us + JUDGED_EVERY_US);
        return;
    }
    if (c != NULL)
        decide(c, &r->command, r->node, r->force);
    call_await_end(&r->c);
    free(r);
}

static void wait(struct call *c, const struct cluster_command *command, uint64_t node, bool force)
{
    struct env *env = c->shard->env;
    uint64_t now_us = env->ops->now_mono_us(env);
    struct removal *r = mem_zalloc(sizeof(*r));
    *r = (struct removal){.timer.fire = on_timer,
                          .c = c,
                          .home = c->shard,
                          .node = node,
                          .until_us = now_us + timing_wait_us(c->node, JUDGED_US_MAX),
                          .force = force,
                          .command = *command};
    call_await(&r->c);
    env->ops->timer(env, &r->timer, now_us + JUDGED_EVERY_US);
}

/* --- the commands --- */

/* argv[options] may be FORCE. */
static void take_for_dead(struct call *c, const struct ring_member *m, int options,
                          const struct cluster_command *command)
{
    bool force = c->argc > options && call_arg_is(c, options, "force");
    if (c->argc > options + 1 || (c->argc > options && !force)) {
        reply_syntax_error(c);
        return;
    }
    if (!cluster_changeable(c))
        return;
    if (m->state == RING_REMOVING)
        cluster_change(c, command, NULL);
    else if (has_to_wait(c, m->id, force))
        wait(c, command, m->id, force);
    else
        decide(c, command, m->id, force);
}

void cmd_cluster_remove(struct call *c)
{
    const struct cluster_view *view = cluster_look(c);
    const struct ring_member *m = view == NULL ? NULL : cluster_look_named(c, view, 2);
    if (m == NULL)
        return;
    if (m->state == RING_REMOVING) {
        reply_error(c, "ERR node %s is being removed already", cluster_look_name(view, m->id));
        return;
    }
    struct cluster_command command = {
        .code = CLUSTER_MARK,
        .mark = {.node = m->id, .epoch = m->epoch, .state = RING_REMOVING},
    };
    take_for_dead(c, m, 3, &command);
}

void cmd_cluster_replace(struct call *c)
{
    const struct cluster_view *view = cluster_look(c);
    const struct ring_member *dead = view == NULL ? NULL : cluster_look_named(c, view, 2);
    const struct ring_member *heir = dead == NULL ? NULL : cluster_look_named(c, view, 3);
    if (heir == NULL)
        return;
    struct cluster_command command = {
        .code = CLUSTER_REPLACE,
        .replace = {.node = dead->id, .epoch = dead->epoch, .heir = heir->id},
    };
    take_for_dead(c, dead, 4, &command);
}
