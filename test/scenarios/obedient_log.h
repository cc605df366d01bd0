/* A mock of the cluster log. It applies each proposal to the rig's state at once, and updates the
 * nodes' views a millisecond later. */
#pragma once

#include "cluster/driver/cluster.h"
#include "cluster/driver/cluster_rebuild_log.h"
#include "cluster/driver/cluster_spread.h"
#include "reach_rig.h"

static struct cluster_proposal *proposal;
static struct env_timer proposal_timer;
static unsigned deaf;  /* bit mask of the nodes whose views are not updated */
static int propose_st; /* if not 0, proposals are dropped and fail with this status */

static inline void hear(void)
{
    for (unsigned i = 1; i <= rig.count; i++)
        if (host_of(&rig, i) != NULL && !(deaf >> i & 1))
            host_view(host_of(&rig, i));
}

static void obeyed(struct env_timer *timer)
{
    struct cluster_result result = {.epoch = cluster_state_epoch(rig.state)};
    hear();
    proposal->done(proposal, propose_st, &result);
}

void cluster_propose(struct shard *s, struct cluster_proposal *p, struct slice command)
{
    struct cluster_result result = {0};
    if (propose_st == 0)
        cluster_state_apply(rig.state, command, &result);
    assert_int_equal(result.st, 0);
    proposal = p;
    proposal_timer.fire = obeyed;
    s->env->ops->timer(s->env, &proposal_timer, s->now_us + 1000);
}

void cluster_spread(struct shard *s, struct cluster_spread *spread, uint64_t epoch)
{
    spread->done(spread);
}

void cluster_rebuild_log(struct shard *s, struct cluster_rebuild_log *r)
{
    r->done(r);
}

enum cluster_own cluster_own_address(struct shard *s, struct slice address)
{
    return CLUSTER_OWN_NOT;
}

void cluster_seek(struct shard *s, struct slice address)
{
}

void cluster_seek_end(struct shard *s, struct slice address)
{
}

const char *cluster_found_alone(struct shard *s, bool end)
{
    return NULL;
}
