/* Closes a slow client that others wait for.
 *
 * That can only be the holder of the slot for large requests (large_request.h) or of the overdraft
 * (session_budget.h). While it keeps another session waiting, it has five seconds. Each MiB that it
 * sends or reads gives one of them back. Time in which it waits for the node does not count.
 *
 * A sender gets an error first. A reader can't, since it is amid a reply. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct session;

struct slow_client {      /* zeroed when the session takes either slot */
    uint64_t looked_us;   /* the last tick at which it held one; 0: none */
    uint64_t moved_bytes; /* of its request and its replies, by then */
    uint64_t spent_us;    /* of its five seconds */
};

/* Call at least once a second. false: close the connection now. */
bool slow_client_tick(struct session *s, uint64_t now_us);
