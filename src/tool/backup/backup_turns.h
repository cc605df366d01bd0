/* A turn is a lock between `create` and `prune`. Without it, create could reuse pages that prune is
 * about to remove. Each writes a lock object in running/, then checks for the other's: prune gives
 * up, create waits. A lock that was not renewed for an hour belongs to a killed process. The next
 * turn removes it, along with half-written objects of that age. Ages are by the clock that dates
 * the store's objects, which may not be this machine's. */
#pragma once

#include "objstore/store.h"

#define TURN_NAME_BYTES 64

struct turn {
    struct store *store;
    char name[TURN_NAME_BYTES];
    uint64_t renewed_ms;
    uint64_t store_ms; /* when the turn began, by the store's clock */
};

/* With `prune`, returns ST_LOCKED while a backup is being made. Without, waits for any prune. */
int turn_begin(struct store *s, bool prune, struct failure *failure, struct turn *ret_turn);
/* Call periodically, and before each step that relies on the lock. After nearly an hour without
 * renewal it always returns ST_TIMEOUT, since the other command may have run. */
int turn_renew(struct turn *t, struct failure *failure);
void turn_end(struct turn *t);
/* Waits until no prune is running. Takes no lock, so the next prune may begin at once. */
int turn_wait_for_prune(struct store *s, struct failure *failure);
/* The store's time, read from a temporary object. With read-only access it is this machine's. */
uint64_t turn_read_clock(struct store *s);

/* Removes a lock or a hold that is older than life_ms at store_ms, and returns true. One that is
 * dated as far ahead is dated again, so that it expires although a clock was set back. */
bool turn_expire(struct store *s, const struct store_object *o, uint64_t store_ms,
                 uint64_t life_ms);
