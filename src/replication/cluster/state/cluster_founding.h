/* Bootstrap settings: the configuration of a cluster's initial keyspaces ("0" to "15", as SELECT
 * numbers them), and its election timeout.
 *
 * They come from each founder's settings mode, replicas, read-quorum, write-quorum and
 * election-timeout. Nodes compare them by gossip, and bootstrap together only if they are equal. A
 * founder also stores them in its promise, so they still apply after a crash. The first command of
 * the cluster log carries them and enables the features that they need.
 *
 * Encoding in gossip and promises: u8 mode | u8 replicas | u8 read | u8 write. A non-default
 * election timeout follows as a u16. If nothing is configured there are no bytes. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/slice.h"
#include "cluster/state/cluster_state.h"

#define CLUSTER_FOUND_REPLICAS       3u /* the default */
#define CLUSTER_FOUNDING_BYTES       4u
#define CLUSTER_FOUNDING_TIMED_BYTES 6u

struct cluster_founding {
    uint8_t mode;         /* enum ring_mode; 0: strong */
    uint8_t replicas;     /* 0: CLUSTER_FOUND_REPLICAS */
    uint8_t read, write;  /* MODE quorum only; 0: a majority of the replicas */
    uint16_t election_ms; /* 0: not given */
};

bool cluster_founding_equal(struct cluster_founding a, struct cluster_founding b);
unsigned cluster_founding_replicas(struct cluster_founding f);
/* Whether `f` has a non-default election timeout. */
bool cluster_founding_timed(struct cluster_founding f);
void cluster_founding_put(struct buffer *out, struct cluster_founding f);
/* Decodes the start of `bytes`. Returns the defaults if they are too short. */
struct cluster_founding cluster_founding_get(struct slice bytes);

/* In an existing cluster, the cluster log overrides a node's bootstrap settings. Returns true if
 * they differ; `text` then describes the values in effect. */
#define CLUSTER_HOLDS_BYTES 320
bool cluster_founding_differs(struct cluster_founding f, const struct cluster_state *s,
                              char text[CLUSTER_HOLDS_BYTES]);
/* Like cluster_founding_differs(), for the election timeout. */
bool cluster_founding_timeout_differs(struct cluster_founding f, const struct cluster_state *s,
                                      char text[CLUSTER_HOLDS_BYTES]);
