/* The input of a shard's groups, for callers that queue frames. */
#pragma once

#include "group/groups.h"

/* As groups_message(). The staleness of replicas and the sender's clock are judged by arrived_us
 * (monotonic). */
void groups_message_queued(struct groups *gs, struct slice frame, uint64_t arrived_us);
