/* Finds out whether this node's cluster state is current (enum cluster_trust).
 *
 *   1. A member distrusts its state when it starts, and when it loses the majority of the voters.
 *   2. It proposes a probe: a command that every build refuses. The refusal has the log's epoch.
 *   3. The state is confirmed once it has that epoch.
 *
 * Asking other members for their epochs would not be enough. After a crash of all nodes, none may
 * know that the last change is committed until the log has a leader again.
 *
 * A node that bootstraps or joins has no stored state, so it trusts the first one that it gets. */
#include "base/status.h"
#include "cluster/driver/cluster_inner.h"
#include "cluster/view/cluster_look.h"
#include "node/timing.h"

/* first timeout; frames get lost while links come up */
#define PROBE_US            UINT64_C(500000)
#define PROBE_DOUBLINGS_MAX 4

static void set_trust(struct cluster *c, enum cluster_trust trust)
{
    c->state_news |= c->trust != trust;
    c->trust = trust;
}

static void probe_done(struct cluster_proposal *p, int st, const struct cluster_result *result)
{
    struct cluster *c = container_of(p, struct cluster, probe.proposal);
    c->probe.busy = false;
    if (st == 0)
        c->probe.epoch = result->epoch;
    else if (st == ST_UNCERTAIN && c->probe.doublings < PROBE_DOUBLINGS_MAX)
        c->probe.doublings++;
    cluster_wake(c);
}

static void probe_send(struct cluster *c)
{
    const struct cluster_command refused = {
        .code = CLUSTER_VOTERS,
        .voters = {.epoch = UINT64_MAX, .voters = {.count = 1, .list = {c->options.self}}}};
    struct cluster_proposal *p = &c->probe.proposal;
    *p = (struct cluster_proposal){.done = probe_done, .home = c->shard};
    cluster_command_encode(&p->command, &refused);
    c->probe.busy = true;
    cluster_proposal_arrived(c, p);
    p->due_us = c->shard->now_us + (PROBE_US << c->probe.doublings);
}

void cluster_trust_turn(struct cluster *c)
{
    uint64_t now_us = c->shard->now_us;
    if (likely(c->trust == CLUSTER_CONFIRMED && c->trust_serial == c->view->serial))
        return;
    bool majority = cluster_state_id(c->view->state) != 0 && cluster_look_told(c->view);
    bool lost = c->had_majority && !majority;
    c->had_majority = majority;
    c->trust_serial = c->view->serial;
    if (c->first_turn_us == 0)
        c->first_turn_us = now_us;
    bool waits = c->trust == CLUSTER_STARTING && !c->view->removed &&
                 now_us < c->first_turn_us + timing_command_us(c->shard->node) / 2;
    if (c->probe.epoch != 0 && c->newest_epoch >= c->probe.epoch) {
        c->probe.epoch = c->probe.doublings = 0;
        set_trust(c, CLUSTER_CONFIRMED);
    } else if (!waits && (c->trust == CLUSTER_STARTING || lost)) {
        c->probe.epoch = 0;
        set_trust(c, CLUSTER_UNCONFIRMED);
    }
    if (c->trust != CLUSTER_CONFIRMED && (waits || majority) && !c->probe.busy &&
        c->probe.epoch == 0 && c->newest_epoch != 0 && !c->view->removed && !cluster_former(c))
        probe_send(c);
}
