/* What is under way between the replicas of the workload `replica`: lost, doubled, overtaken, late
 * by hundreds of steps, or held back by a split until it is over, as a connection that outlives it
 * does. Nothing arrives by itself: replica_net_take() says what does next. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/prng.h"
#include "base/slice.h"
#include "sim/world/arena.h"

struct letter {
    unsigned from, to;
    uint64_t at; /* not before this step */
    struct slice bytes;
};

struct letters {
    struct letter *list;
    unsigned first, count, cap; /* those in use: [first, first + count) */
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
                      struct slice bytes);                       /* copied */
void replica_net_split(struct replica_net *net, uint64_t apart); /* 0: whole again */
/* What is late arrives now, when it is time. */
void replica_net_step(struct replica_net *net, uint64_t step);
/* The bytes are the arena's. false: nothing is there to arrive. */
bool replica_net_take(struct replica_net *net, struct letter *ret_letter);
/* Each of those held back is lost with this chance. */
void replica_net_forget(struct replica_net *net, unsigned permille);
