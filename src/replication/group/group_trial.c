#include "group/group_trial.h"

#include "group/group_private.h"
#include "node/timing.h"

#define TRIAL_US UINT64_C(30000000) /* at the default election timeout */

void group_trial_role(struct group *g, const struct raft_status *status)
{
    struct node *node = g->shard->node;
    uint64_t now_us = g->shard->now_us;
    bool leads = status->role == RAFT_LEADER;
    if (leads && !g->leads) {
        uint64_t lost_us = __atomic_load_n(&node->lead_lost_us, __ATOMIC_RELAXED);
        bool on_trial = status->handed && lost_us != 0 && now_us < lost_us + GROUP_TRIAL_MEMORY_US;
        g->trial = on_trial ? (uint16_t)(timing_wait_us(node, TRIAL_US) / GROUP_UPKEEP_US) : 0;
        g->transferred = false;
    } else if (!leads && g->leads && !g->transferred &&
               raft_config_votes(raft_config(g->raft), g->log.state.replica)) {
        __atomic_store_n(&node->lead_lost_us, now_us, __ATOMIC_RELAXED);
        if (g->trial > 0)
            __atomic_store_n(&node->trial_failed_us, now_us, __ATOMIC_RELAXED);
    }
}
