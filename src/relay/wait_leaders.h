/* Waits of blocked clients in a cluster: each is a read in a route of its own, which the leader of
 * its partition answers late (serve_wait.h).
 *
 * The leader answers after WAIT_LEADERS_US at most, and the client then sends the wait again. That
 * bounds what a lost message or a leader that was cut off can delay, and how long a wait outlives
 * its client: a cancelled wait is not withdrawn from another shard. */
#pragma once

#include "command/blocking/blocking.h"

extern const struct wait_transport wait_leaders;
