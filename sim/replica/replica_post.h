/* Delivers messages in the workload `replica`. */
#pragma once

#include "sim/replica/replica_rig.h"

/* Decodes a letter. Returns false if its target has no replica, or if it is malformed, which also
 * fails the run. */
bool replica_post_read(struct replica_rig *rig, const struct letter *letter,
                       struct raft_message *ret_message);
void replica_post(struct replica_rig *rig, const struct letter *letter);
