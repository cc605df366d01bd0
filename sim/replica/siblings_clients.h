/* Clients of the workload `siblings`. Each reads a shopping cart, joins its siblings, adds or
 * removes an item, and writes the cart back with the context that it got, at any replica. An item
 * has the number of the write that added it. What a cart holds is kept here: its value only names
 * the write.
 *
 * Failures, beside those of siblings_check.h:
 *   cart    an item that was added at QUORUM, and that nobody removed, is missing in the end
 *   calm    without faults a write is refused, or a key has more values than there are clients
 *   reply   an answer that no client should get */
#pragma once

#include "sim/replica/siblings_check.h"

#define CARTS_KEYS 2u /* the next key only gets deletes, which make the floor move */

struct carts_plan {
    bool calm;     /* no faults, and all is done at QUORUM */
    bool expires;  /* half of the values have a time to live */
    bool promises; /* no fault loses what a majority has acknowledged */
};

struct carts;

struct carts *carts_new(struct replica_rig *rig, struct carts_plan plan); /* in the rig's arena */

void carts_step(struct carts *c, struct replica_host *h); /* some client goes on, at this host */
/* Blind writes to one key, as of a client that never resolves. */
void carts_flood(struct carts *c, struct replica_host *h);
void carts_move_floor(struct carts *c, struct replica_host *h);

/* What a host has in the end, with the floor past all writes of the key. */
void carts_final(struct carts *c, const struct replica_host *h, unsigned key,
                 const struct record *record);
uint64_t carts_answered(const struct carts *c);
