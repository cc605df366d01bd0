/* Detects that a node can't hold leaderships, as behind an uplink that is too narrow for a leader.
 *
 * A leadership is lost if it ends although its leader began no transfer and is still a voter. One
 * outage says nothing about the node. But for ten minutes after a loss, each leadership that is
 * handed to the node is on trial for about half a minute. If it is lost in that time,
 * node.trial_failed_us says so, and leader balancing backs off (cluster/driver/cluster_lead.c). */
#pragma once

#include <stdint.h>

#define GROUP_TRIAL_MEMORY_US UINT64_C(600000000)

struct group;
struct raft_status;

/* The replica's role has changed to that of `status`. Call before g->leads changes. */
void group_trial_role(struct group *g, const struct raft_status *status);
