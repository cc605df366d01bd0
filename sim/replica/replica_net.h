/* The network of the workload `replica`. Messages are lost, duplicated, reordered, or delayed by
 * hundreds of steps. Some are held until a split ends, as on a connection that survives it. The
 * caller delivers messages itself, and gets the next one from replica_net_take(). */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/prng.h"
#include "base/slice.h"
#include "sim/world/arena.h"

struct letter {
    unsigned from, to;
    uint64_t at; /* earliest step for delivery */
    struct slice bytes;
};

struct letters {
    struct letter *list;
    unsigned first, count, cap; /* the entries in use are [first, first + count) */
};

struct replica_net {
    struct arena *arena;
    struct prng *random;
    unsigned loss_permille;
    uint64_t apart; /* bits of the replicas on one side of a split; 0: there is none */
    struct letters flying, late, held;
};

void replica_net_free(struct replica_net *net);
void replica_net_send(struct replica_net *net, uint64_t step, unsigned from, unsigned to,
                      struct slice bytes);                       /* copies the bytes */
void replica_net_split(struct replica_net *net, uint64_t apart); /* 0 ends the split */
/* Releases the delayed messages that are due at `step`. */
void replica_net_step(struct replica_net *net, uint64_t step);
/* Takes the next message, whose bytes belong to the arena. Returns false if none is in flight. */
bool replica_net_take(struct replica_net *net, struct letter *ret_letter);
/* Drops each message that a split holds back with this probability. */
void replica_net_forget(struct replica_net *net, unsigned permille);
