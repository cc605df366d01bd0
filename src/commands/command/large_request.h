/* In a cluster a node receives one large request at a time (node/large.h). The commands of an open
 * MULTI count as one request.
 *
 * A session needs the slot once its incomplete request is known to be large, and keeps it until the
 * request is answered or blocks. A session that waits for the slot is not read, so its request
 * stays in the client and the sockets. The wait counts against no timeout.
 *
 * While others wait, the sender has to keep up (slow_client.h). */
#pragma once

#include <stdint.h>

#include "command/session.h"

struct large_request {
    enum { LARGE_NONE, LARGE_WAITS, LARGE_ARRIVES, LARGE_DELAYED, LARGE_RUNS } state;
    uint64_t since_us; /* it began to wait */
    uint64_t bytes;    /* received so far */
};

/* Call after the session's commands have run. Returns its new state. */
enum session_state large_request_step(struct session *s, enum session_state state);
void large_request_end(struct session *s);
