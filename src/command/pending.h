/* Commands that end later; see pending.c. */
#pragma once

#include "command/blocking.h"
#include "command/session_state.h"

struct call_pending {
    struct call call;
    struct session *session;
    uint64_t output_start;
    bool again; /* the command at hand is executed afterwards, this was only to prepare it */
    /* blocks: the command waits for something that may never come. It looks at `unblocked` at least
     * once a second, which CLIENT UNBLOCK sets. */
    bool blocks;
    enum blocking_end unblocked;
    void (*cancel)(struct call *c);
    void *impl; /* of who suspended the call */
};
void pending_cancel(struct session *s);
void pending_free(struct call_pending *p);
