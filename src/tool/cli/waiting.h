/* The pause between two attempts of `status --wait` and `cluster safe-to-stop --watch`. They wait
 * without limit, unless --timeout is given. */
#pragma once

#include "client/args.h"

struct waiting { /* begins zeroed */
    uint64_t begun_ms;
    struct failure obstacle; /* the last one that was printed */
};

/* Prints the obstacle to the standard error if it has changed, and pauses. Returns false after an
 * interrupt, or when the time is over. */
bool waiting_pause(struct waiting *w, const struct args *args, struct slice obstacle);
