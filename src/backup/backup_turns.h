/* `create` and `prune` exclude one another: the one would take pages for stored that the other is
 * about to remove. Each writes its object in running/, then looks for the other's: prune gives up,
 * create waits. An object that was not renewed for an hour is of a process that was killed: whoever
 * begins next removes it, and other objects that were left half written for so long. */
#pragma once

#include "objstore/store.h"

#define TURN_NAME_BYTES 64

struct turn {
    struct store *store;
    char name[TURN_NAME_BYTES];
    uint64_t renewed_ms;
};

/* prune: ST_LOCKED while a backup is being made; else it waits until nobody prunes. */
int turn_begin(struct store *s, bool prune, struct failure *failure, struct turn *ret_turn);
/* To be called now and then, and before each step that relies on the turn. ST_TIMEOUT, from then
 * on: it was not renewed for nearly an hour, so the other kind may have run. */
int turn_renew(struct turn *t, struct failure *failure);
void turn_end(struct turn *t);
/* Until nobody prunes. It takes no turn, so the next prune may begin at once. */
int turn_wait_for_prune(struct store *s, struct failure *failure);
