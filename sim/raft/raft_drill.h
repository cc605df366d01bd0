/* Drills: sequences of faults that look at who leads a group and what is said in it, for the
 * moments that faults drawn blindly hardly ever meet. One at a time; a drill is one fault of the
 * plan (FAULT_drill), and whatever it does it undoes within some election timeouts. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "sim/raft/raft_check.h"
#include "sim/raft/raft_run.h"

struct raft_drill *raft_drill_new(struct raft_run *run);
void raft_drill_free(struct raft_drill *d);
/* false: one is under way, or nobody leads. */
bool raft_drill_begin(struct raft_drill *d, uint64_t extra);
void raft_drill_end(struct raft_drill *d); /* all is healed: no more of it */

/* A frame is about to leave a node: what drills wait for. */
void raft_drill_sends(struct raft_drill *d, unsigned node, unsigned to,
                      const struct raft_check_said *said);
