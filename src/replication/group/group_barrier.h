/* A barrier lets a leader build commands from exactly the rows that they will be applied to.
 *
 * While a barrier waits, other proposals queue up and no entry is appended. Once the whole log is
 * applied, done(0) runs. What it proposes becomes the next entry, ahead of the queued proposals.
 * So a barrier delays them by one commit at most, and by nothing if no entry is under way.
 *
 * A barrier is best effort, so that it never causes a refusal. If the queued proposals fill an
 * entry, or group_hold() begins, done(0) runs at once although the log is not all applied. */
#pragma once

#include "group/group.h"

/* Returns ST_CLOSED if this replica does not lead; done() then does not run. done() may get
 * ST_CLOSED too. done(0) may run inside another caller's group_propose(), so it should only read
 * rows in memory and propose. group_cancel() removes the barrier. A group has one barrier at a
 * time. */
int group_barrier(struct group *g, struct group_proposal *p);
