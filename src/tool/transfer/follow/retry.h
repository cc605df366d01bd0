/* How long a move waits for a server that is down: six times --timeout, so a minute by default. */
#pragma once

#include <stdio.h>

#include "client/failure.h"
#include "client/interrupt.h"
#include "client/now.h"

#define RETRY_TIMEOUTS 6
#define RETRY_PAUSE_MS 200

struct retry {
    uint64_t timeout_ms; /* 0: never give up */
    unsigned failures;   /* in a row */
    uint64_t since_ms;
};

/* Call it after a failure. Returns 0 when the next attempt is due, or the status to give up with.
 * The first failure is printed and retried at once, since a source's backlog may be short. */
static inline int retry_wait(struct retry *r, struct failure *failure)
{
    if (interrupt_pending())
        return failure_set(failure, ST_AGAIN, "interrupted.");
    if (r->failures++ == 0) {
        r->since_ms = now_ms();
        fprintf(stderr, "torc: %s%s Trying again.\n", failure->text, failure_full_stop(failure));
        return 0;
    }
    if (r->timeout_ms > 0 && now_ms() - r->since_ms > RETRY_TIMEOUTS * r->timeout_ms)
        return failure->status;
    interrupt_poll(NULL, 0, RETRY_PAUSE_MS);
    return 0;
}
