/* A message of the workload `replica` arrives. */
#pragma once

#include "sim/replica/replica_rig.h"

/* false: no replica is there, or it can't be read, which fails the run. */
bool replica_post_read(struct replica_rig *rig, const struct letter *letter,
                       struct raft_message *ret_message);
void replica_post(struct replica_rig *rig, const struct letter *letter);
