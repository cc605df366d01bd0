/* Clients of the workload `siblings`. Each reads a shopping cart, merges its siblings, adds or
 * removes an item, and writes the cart back with the read's context, at any replica. An item has
 * the number of the write that added it. This module tracks each cart's items; the stored value is
 * only the write's number.
 *
 * Failures, besides those of siblings_check.h:
 *   cart    an item that was added at QUORUM and never removed is missing at the end
 *   calm    without faults a write is refused, or a key has more values than there are clients
 *   reply   a client gets an unexpected reply */
#pragma once

#include "sim/replica/siblings_check.h"

#define CARTS_KEYS 2u /* one further key gets only deletes, which advance the floor */

struct carts_plan {
    bool calm;     /* no faults, and all requests use QUORUM */
    bool expires;  /* half of the values have a time to live */
    bool promises; /* no fault loses what a majority has acknowledged */
};

struct carts;

struct carts *carts_new(struct replica_rig *rig, struct carts_plan plan); /* in the rig's arena */

void carts_step(struct carts *c, struct replica_host *h); /* a random client sends `h` a request */
/* Sends many blind writes to one key, like a client that never merges siblings. */
void carts_flood(struct carts *c, struct replica_host *h);
void carts_move_floor(struct carts *c, struct replica_host *h);

/* Checks a host's final record, after the floor has passed all writes to the key. */
void carts_final(struct carts *c, const struct replica_host *h, unsigned key,
                 const struct record *record);
uint64_t carts_answered(const struct carts *c);
