/* The pause between two attempts of `status --wait` and `cluster safe-to-stop --watch`. They wait
 * without limit, unless --timeout is given. */
#pragma once

#include "client/args.h"
#include "wire/resp_reply.h"

struct waiting { /* begins zeroed */
    uint64_t begun_ms;
    struct failure obstacle; /* the last one that was printed */
};

/* Whether the reply is an error that may pass by itself. */
bool waiting_helps(const struct resp_reply *reply);
/* Prints the obstacle to the standard error if it has changed, and pauses. Returns false after an
 * interrupt, or when the time is over. */
bool waiting_pause(struct waiting *w, const struct args *args, struct slice obstacle);
