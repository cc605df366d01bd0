/* The kind of the keyspaces that a cluster begins with: "0" to "15", as SELECT numbers them.
 * And its election timeout.
 *
 * Nodes that found a cluster together are told it by their settings (mode, replicas, read-quorum,
 * write-quorum, election-timeout). They compare it by gossip, and found only with others that were
 * told the same. It is in their promise, too, so what a founder was told before it was killed still
 * holds. The first command of the cluster log has it, and switches on the features that it needs:
 * every founder knows them, and an older build is refused from then on.
 *
 * In gossip and in promises it is four bytes (u8 mode | u8 replicas | u8 read | u8 write), or none
 * when nothing was told: then these are as builds without this module write them. An election
 * timeout other than the default follows them as a u16. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/slice.h"
#include "cluster/cluster_state.h"

#define CLUSTER_FOUND_REPLICAS       3u /* where nothing else was told */
#define CLUSTER_FOUNDING_BYTES       4u
#define CLUSTER_FOUNDING_TIMED_BYTES 6u

struct cluster_founding {
    uint8_t mode;         /* enum ring_mode; 0: strong */
    uint8_t replicas;     /* 0: CLUSTER_FOUND_REPLICAS */
    uint8_t read, write;  /* 0: a majority of them; MODE quorum alone has them */
    uint16_t election_ms; /* 0: not given */
};

bool cluster_founding_equal(struct cluster_founding a, struct cluster_founding b);
unsigned cluster_founding_replicas(struct cluster_founding f);
/* Whether it has an election timeout other than the default. */
bool cluster_founding_timed(struct cluster_founding f);
void cluster_founding_put(struct buffer *out, struct cluster_founding f);
/* Off the first bytes; none are there: nothing was told. */
struct cluster_founding cluster_founding_get(struct slice bytes);

/* A cluster that is there is as its log says, whatever a node is told. true: the node was told
 * something else, and the text says what holds. */
#define CLUSTER_HOLDS_BYTES 320
bool cluster_founding_differs(struct cluster_founding f, const struct cluster_state *s,
                              char text[CLUSTER_HOLDS_BYTES]);
/* The same for the election timeout. */
bool cluster_founding_timeout_differs(struct cluster_founding f, const struct cluster_state *s,
                                      char text[CLUSTER_HOLDS_BYTES]);
