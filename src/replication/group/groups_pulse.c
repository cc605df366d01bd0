/* Pulses between this shard and the shards of other nodes, which replace the heartbeats of idle
 * groups (raft/bond.h).
 *
 * 1. Both ends of a pair send a PULSE three times per default election timeout. Each acknowledges
 *    the last one received. Each end has a random epoch, and all messages name both epochs.
 * 2. A quiet leader adds a BIND to its heartbeat. The follower joins the bond and answers BOUND.
 * 3. An end that releases its replicas takes a new epoch. So a pulse says: every replica that
 *    joined under this epoch is still bound, and has the same term and leader.
 * 4. An end releases its replicas when the bond is broken, when the other end's epoch changes, and
 *    when pulses stop or come too late for leases. Binding again costs a few rounds of heartbeats.
 *
 * Messages may be lost, repeated or reordered. A shard whose log is full takes no part, just as it
 * sends and answers no heartbeats.
 *
 * At the same pace, followers are told if the link to their leader is down (raft/election.c). */
#include <stdlib.h>

#include "base/planted.h"
#include "group/group_private.h"
#include "node/timing.h"
#include "raft/bond.h"

#define PULSES_PER_TIMEOUT 3
#define LAPSES_MAX         2       /* tolerated checks in a row without a lease, for short stalls */
#define UNWANTED_US        1000000 /* how long to keep a pair that neither end needs */
#define PAIRS_MAX          16384   /* beyond this limit, groups keep their heartbeats */

struct groups_pair {
    struct raft_bond bond;
    uint64_t node;
    uint16_t shard, shards; /* the remote shard; its node's shard count, valid while sound() */
    unsigned lapses;
    uint64_t epoch, their_epoch;
    uint64_t their_round;      /* the last pulse received, which the next one acknowledges */
    uint64_t wanted_until_us;  /* until when a local leader needs the pair */
    uint64_t invited_until_us; /* until when the other end needs the pair */
};

static uint64_t interval_us(const struct groups *gs)
{
    return gs->options.limits.election_ms * UINT64_C(1000) / PULSES_PER_TIMEOUT;
}

static uint64_t new_epoch(struct groups *gs)
{
    return gs->shard->env->ops->random(gs->shard->env) | 1;
}

/* Whether replicas may join the bond: pulses go both ways, in time for a lease. */
static bool sound(const struct groups *gs, const struct groups_pair *pair)
{
    return !pair->bond.broken && gs->shard->now_us < pair->bond.lease_us;
}

/* Whether a bound follower's election could be due before the next check. */
static bool silent(const struct groups *gs, const struct groups_pair *pair)
{
    const struct raft_limits *l = &gs->options.limits;
    uint64_t timeout_ms = l->leader_timeout_ms != 0 ? l->leader_timeout_ms : l->election_ms;
    return gs->pulse_us > pair->bond.heard_us + timeout_ms * 1000;
}

/* --- pairs --- */

/* Returns the pair's index, or its insertion point. */
static unsigned position(const struct groups *gs, uint64_t node, unsigned shard)
{
    unsigned low = 0, high = gs->pair_count;
    while (low < high) {
        unsigned middle = (low + high) / 2;
        const struct groups_pair *pair = gs->pairs[middle];
        if (pair->node < node || (pair->node == node && pair->shard < shard))
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static struct groups_pair *find(const struct groups *gs, uint64_t node, unsigned shard)
{
    unsigned at = position(gs, node, shard);
    struct groups_pair *pair = at < gs->pair_count ? gs->pairs[at] : NULL;
    return pair != NULL && pair->node == node && pair->shard == shard ? pair : NULL;
}

/* Returns NULL if there are too many pairs. */
static struct groups_pair *find_or_add(struct groups *gs, uint64_t node, unsigned shard)
{
    struct groups_pair *pair = find(gs, node, shard);
    if (pair != NULL || gs->pair_count == PAIRS_MAX)
        return pair;
    pair = mem_alloc(sizeof(*pair));
    *pair = (struct groups_pair){.node = node, .shard = (uint16_t)shard, .epoch = new_epoch(gs)};
    unsigned at = position(gs, node, shard);
    gs->pairs = mem_realloc(gs->pairs, (gs->pair_count + 1) * sizeof(struct groups_pair *));
    for (unsigned i = gs->pair_count++; i > at; i--)
        gs->pairs[i] = gs->pairs[i - 1];
    gs->pairs[at] = pair;
    return pair;
}

/* Returns the node's shard for the group. While its shard count is unknown, returns shard 0, whose
 * pulses bring the count. */
static unsigned shard_of(const struct groups *gs, uint64_t node, uint32_t group)
{
    for (unsigned i = position(gs, node, 0); i < gs->pair_count && gs->pairs[i]->node == node; i++)
        if (sound(gs, gs->pairs[i]))
            return group % gs->pairs[i]->shards;
    return 0;
}

/* An unused pair keeps its epoch, or the two ends would reset each other for ever. */
static void reset(struct groups *gs, struct groups_pair *pair)
{
    for (unsigned i = 0; pair->bond.used && i < gs->count; i++) {
        struct group *g = gs->sorted[i];
        if (g->state == GROUP_RUNNING && raft_bond_release(g->raft, &pair->bond))
            heap_update(&gs->due, &g->due, raft_due_us(g->raft));
    }
    if ((pair->bond.used || pair->bond.broken) && !PLANTED(bond_keeps_epoch))
        pair->epoch = new_epoch(gs);
    pair->bond = (struct raft_bond){0};
    pair->their_round = 0;
}

void groups_pairs_break(struct groups *gs)
{
    for (unsigned i = 0; i < gs->pair_count; i++)
        gs->pairs[i]->bond.broken = true;
}

void groups_pairs_free(struct groups *gs)
{
    for (unsigned i = 0; i < gs->pair_count; i++)
        free(gs->pairs[i]);
    free(gs->pairs);
}

/* --- pulses --- */

static void pulse_send(struct groups *gs, const struct groups_pair *pair, bool wanted)
{
    struct raft_message m = {
        .code = MESSAGE_PULSE,
        .group = pair->shard,
        .to = pair->their_epoch,
        .from = pair->epoch,
        .term = gs->shard->now_us,
        .pulse = {.answered = pair->their_round,
                  .promise_ms = gs->options.limits.promise_ms,
                  .shard = (uint16_t)gs->shard->id,
                  .shards = (uint16_t)gs->shard->node->shards,
                  .wanted = wanted},
    };
    groups_send(gs, pair->node, &m);
}

static bool any_unlinked(const struct groups *gs)
{
    struct env *env = gs->shard->env;
    uint64_t node;
    void *peer;
    for (size_t at = 0; env->ops->link != NULL && map64_next(gs->peers, &at, &node, &peer);)
        if (env->ops->link(env, node) == 0)
            return true;
    return false;
}

/* A bound follower stays bound: silent() releases it before its election is due. */
static void tell_unlinked(struct groups *gs)
{
    struct env *env = gs->shard->env;
    for (unsigned i = 0; i < gs->count; i++) {
        struct group *g = gs->sorted[i];
        uint64_t node = g->leads ? 0 : group_leader_node(g);
        if (node != 0 && env->ops->link(env, node) == 0)
            group_step(g, &(struct raft_event){.type = RAFT_UNLINKED});
    }
}

void groups_pulse_turn(struct groups *gs)
{
    uint64_t now_us = gs->shard->now_us;
    if (shard_turn_us(gs->shard) < groups_pulse_due_us(gs))
        return;
    gs->pulse_us = timing_next_us(now_us, interval_us(gs));
    bool room = groups_room(gs, 0);
    unsigned kept = 0;
    for (unsigned i = 0; i < gs->pair_count; i++) {
        struct groups_pair *pair = gs->pairs[i];
        if (pair->bond.used)
            pair->wanted_until_us = now_us + UNWANTED_US;
        pair->lapses = pair->bond.used && !sound(gs, pair) ? pair->lapses + 1 : 0;
        if (pair->bond.broken || pair->lapses > LAPSES_MAX || silent(gs, pair))
            reset(gs, pair);
        bool wanted = now_us < pair->wanted_until_us;
        if (!wanted && now_us >= pair->invited_until_us) {
            free(pair);
            continue;
        }
        gs->pairs[kept++] = pair;
        if (room)
            pulse_send(gs, pair, wanted);
    }
    gs->pair_count = kept;
    if (room && any_unlinked(gs))
        tell_unlinked(gs);
}

uint64_t groups_pulse_due_us(const struct groups *gs)
{
    bool may_follow = gs->count > 0 && map64_count(gs->peers) > 0;
    return gs->pair_count > 0 || may_follow ? gs->pulse_us : UINT64_MAX;
}

void groups_pulse_message(struct groups *gs, uint64_t node, const struct raft_message *m)
{
    const struct message_pulse *p = &m->pulse;
    uint64_t now_us = gs->step_us;
    gs->counters.messages_in++;
    if (m->group != gs->shard->id || !groups_room(gs, 0))
        return;
    struct groups_pair *pair =
        p->wanted ? find_or_add(gs, node, p->shard) : find(gs, node, p->shard);
    if (pair == NULL)
        return;
    if (p->wanted)
        pair->invited_until_us = now_us + UNWANTED_US;
    if (pair->bond.broken || m->from != pair->their_epoch)
        reset(gs, pair);
    pair->their_epoch = m->from;
    pair->shards = p->shards;
    pair->bond.heard_us = now_us;
    pair->bond.waited_ms = gs->waited_ms;
    if (m->term > pair->their_round)
        pair->their_round = m->term;
    if (m->to != pair->epoch || p->answered == 0 || p->answered > now_us)
        return;
    uint64_t lease_us = p->answered + raft_lease_us(&gs->options.limits, p->promise_ms);
    if (lease_us <= pair->bond.lease_us)
        return;
    pair->bond.lease_us = lease_us;
    pair->bond.answered_us = now_us;
}

/* --- binding --- */

void group_bind_offer(struct group *g, uint64_t node, const struct raft_message *heartbeat)
{
    struct groups *gs = g->of;
    if (!raft_bond_wanted(g->raft, heartbeat->to))
        return;
    struct groups_pair *pair = find_or_add(gs, node, shard_of(gs, node, g->id));
    if (pair == NULL)
        return;
    pair->wanted_until_us = g->shard->now_us + UNWANTED_US;
    if (!sound(gs, pair))
        return;
    raft_bond_offer(g->raft, heartbeat->to, &pair->bond);
    struct raft_message m = *heartbeat;
    m.code = MESSAGE_BIND;
    m.bind = (struct message_bind){.commit = heartbeat->heartbeat.commit,
                                   .to_epoch = pair->their_epoch,
                                   .from_epoch = pair->epoch,
                                   .shard = (uint16_t)g->shard->id};
    groups_send(gs, node, &m);
}

static bool current(const struct groups *gs, const struct groups_pair *pair, uint64_t to_epoch,
                    uint64_t from_epoch)
{
    return pair != NULL && sound(gs, pair) && pair->epoch == to_epoch &&
           pair->their_epoch == from_epoch;
}

void group_bind_message(struct group *g, uint64_t node, const struct raft_message *m)
{
    struct groups_pair *pair = find(g->of, node, m->bind.shard);
    if (!current(g->of, pair, m->bind.to_epoch, m->bind.from_epoch) ||
        !raft_bond_accept(g->raft, m, &pair->bond, g->of->step_us))
        return;
    struct raft_message answer = {
        .code = MESSAGE_BOUND,
        .group = m->group,
        .to = m->from,
        .from = m->to,
        .term = m->term,
        .bound = {.commit = m->bind.commit,
                  .to_epoch = pair->their_epoch,
                  .from_epoch = pair->epoch,
                  .shard = (uint16_t)g->shard->id},
    };
    groups_send(g->of, node, &answer);
}

void group_bound_message(struct group *g, uint64_t node, const struct raft_message *m)
{
    const struct groups_pair *pair = find(g->of, node, m->bound.shard);
    if (current(g->of, pair, m->bound.to_epoch, m->bound.from_epoch))
        raft_bond_confirm(g->raft, m, &pair->bond);
}
