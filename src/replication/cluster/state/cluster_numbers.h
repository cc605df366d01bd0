/* Quorum sizes of a keyspace of MODE QUORUM. Of its N replicas, R must answer a read and W a write,
 * unless the request has its own level.
 *
 * R and W default to a majority of N. Explicit values are stored in the cluster setting quorum.ID
 * (the keyspace's id), as space-separated fields: "read=1 write=3". A keyspace with SIBLINGS has
 * "siblings=1". Unknown fields are preserved and ignored. */
#pragma once

#include "cluster/state/cluster_state.h"

struct cluster_numbers {
    uint8_t replicas; /* N; 0: the keyspace is strong */
    uint8_t read, write;
    bool siblings; /* concurrent values are all kept; fixed at creation */
};

struct cluster_numbers cluster_numbers(const struct cluster_state *s,
                                       const struct cluster_keyspace *k);

/* Consistency level with which a connection or a command overrides R and W. */
enum cluster_level {
    CLUSTER_LEVEL_DEFAULT, /* the keyspace's R and W */
    CLUSTER_LEVEL_ONE,
    CLUSTER_LEVEL_TWO,
    CLUSTER_LEVEL_QUORUM,
    CLUSTER_LEVEL_ALL,
    CLUSTER_LEVEL_COUNT
};

/* Finds a level by name, ignoring case. Returns -1 if there is none. */
int cluster_level_find(struct slice name);
const char *cluster_level_name(enum cluster_level level); /* "quorum" */
/* Returns how many of `replicas` the level needs, or 0 for DEFAULT. May exceed `replicas`. */
unsigned cluster_level_replicas(enum cluster_level level, unsigned replicas);

/* Describes the consistency guarantees of these quorum sizes in sentences. */
#define CLUSTER_PROMISE_BYTES 512
void cluster_numbers_promise(const struct cluster_numbers *n, char text[CLUSTER_PROMISE_BYTES]);
