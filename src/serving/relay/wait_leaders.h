/* Waits of blocked clients in a cluster. Each is a long poll of its partition's leader, sent as a
 * read in its own route (route/serve/serve_wait.h).
 *
 * The leader answers within WAIT_LEADERS_US, and the client's shard then sends the wait again. That
 * bounds the delay from a lost message or a cut-off leader. It also bounds how long a wait outlives
 * its client, since a cancelled wait is not withdrawn from another shard. */
#pragma once

#include "command/blocking/blocking.h"

extern const struct wait_transport wait_leaders;
