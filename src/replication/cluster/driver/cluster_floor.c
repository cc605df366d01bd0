/* Raises the cluster's state to the floor, which opens the gate (cluster/view/cluster_gate.h).
 *
 *   1. Every member proposes the bits that its state lacks, since the log's leader may run the last
 *      release. WIRE_FEATURE_FLOOR goes first: an older build that finds it on exits.
 *   2. Nothing is proposed while a live member is older than the floor, so its cluster goes on.
 *   3. The log refuses a bit that a member's record lacks. The leader updates the records of live
 *      members. That of a dead member is raised here, as it can't be upgraded.
 *
 * A node that has just started, or was cut off, takes live members for dead. So step 3 waits until
 * it has reached a majority of the voters for SETTLE_US, and its state is confirmed. */
#include "base/status.h"
#include "cluster/driver/cluster_inner.h"
#include "cluster/view/cluster_gate.h"
#include "cluster/view/cluster_look.h"
#include "node/timing.h"

#define SETTLE_US UINT64_C(3000000)
#define ANSWER_US UINT64_C(500000) /* frames get lost while links come up */
#define AGAIN_US  UINT64_C(100000) /* after a refusal, or without an answer */

static void proposal_done(struct cluster_proposal *p, int st, const struct cluster_result *result)
{
    struct cluster *c = container_of(p, struct cluster, floor.proposal);
    c->floor.busy = false;
    if (st == 0 && (result->st == 0 || result->st == ST_EXISTS)) {
        c->floor.on |= c->floor.asked;
        c->floor.epoch = result->epoch;
    } else {
        c->floor.again_us = c->shard->now_us + AGAIN_US;
    }
    cluster_wake(c);
}

static void propose(struct cluster *c, const struct cluster_command *command, uint64_t bit)
{
    struct cluster_proposal *p = &c->floor.proposal;
    *p = (struct cluster_proposal){.done = proposal_done, .home = c->shard};
    cluster_command_encode(&p->command, command);
    c->floor.busy = true;
    c->floor.asked = bit;
    cluster_proposal_arrived(c, p);
    p->due_us = c->shard->now_us + timing_wait_us(c->shard->node, ANSWER_US);
}

static void raise_record(struct cluster *c, const struct cluster_member *m)
{
    const struct ring_member *at = ring_map_member(cluster_state_map(cluster_newest(c)), m->id);
    const struct cluster_command command = {
        .code = CLUSTER_UPDATE,
        .update = {.node = m->id,
                   .host = slice_str(at->host),
                   .client_port = at->client_port,
                   .peer_port = at->peer_port,
                   .version_min = m->version_min,
                   .version_max = m->version_max,
                   .features = m->features | WIRE_KNOWN(WIRE_FEATURE_FLOOR),
                   .birth = m->birth}};
    propose(c, &command, 0);
}

/* Returns true if no member's record lacks a bit of the floor. Otherwise does step 3. */
static bool records_fit(struct cluster *c)
{
    unsigned count;
    bool all = true;
    const struct cluster_member *members = cluster_state_members(cluster_newest(c), &count);
    bool settled = c->trust == CLUSTER_CONFIRMED && c->floor.told_us != 0 &&
                   c->newest_epoch >= c->floor.epoch &&
                   c->shard->now_us >= c->floor.told_us + timing_wait_us(c->shard->node, SETTLE_US);
    for (const struct cluster_member *m = members; m < members + count && !c->floor.busy; m++) {
        if ((WIRE_FLOOR & ~m->features) == 0)
            continue;
        all = false;
        if (settled && (ring_is_dead(cluster_look_dead(c->view), m->id) ||
                        cluster_member_written_off(c->view, m->id)))
            raise_record(c, m);
    }
    return all;
}

void cluster_floor_turn(struct cluster *c)
{
    char why[CLUSTER_REASON_BYTES];
    bool closed = cluster_gate_closed(c->view),
         barred = closed && cluster_gate_barred(c->view, why);
    if (barred && !c->floor.barred)
        cluster_say(c, "upgrade_refused", why);
    c->peer_news |= barred != c->floor.barred; /* gossip says that it takes no leaderships */
    c->floor.barred = barred;
    if (likely(!closed) || cluster_former(c) || c->state_news)
        return;
    if (barred || !cluster_look_told(c->view))
        c->floor.told_us = 0;
    else if (c->floor.told_us == 0)
        c->floor.told_us = c->shard->now_us;
    if (barred || c->floor.busy || c->shard->now_us < c->floor.again_us || !records_fit(c))
        return;
    if (c->newest_epoch >= c->floor.epoch)
        c->floor.on = 0; /* the state has those, unless the log was rebuilt from an older one */
    uint64_t missing = WIRE_FLOOR & ~cluster_state_features(cluster_newest(c)) & ~c->floor.on;
    if (missing == 0)
        return;
    uint8_t highest = (uint8_t)(63 - __builtin_clzll(missing));
    const struct cluster_command on = {.code = CLUSTER_FEATURE, .feature = {.feature = highest}};
    propose(c, &on, WIRE_BIT(highest));
}
