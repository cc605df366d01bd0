/* How many replicas have to answer in a keyspace of MODE QUORUM: N replicas, of which R answer a
 * read and W a write, where a request names no level of its own.
 *
 * R and W are a majority of N, unless the owner of the keyspace gave numbers. Those are kept in the
 * cluster's settings, under quorum.ID of the keyspace, as words with a space between: "read=1
 * write=3". A keyspace with SIBLINGS has the word "siblings=1". Words that this build does not know
 * are kept and have no meaning here. */
#pragma once

#include "cluster/cluster_state.h"

struct cluster_numbers {
    uint8_t replicas; /* N; 0: the keyspace is strong */
    uint8_t read, write;
    bool siblings; /* concurrent values are all kept; fixed at creation */
};

struct cluster_numbers cluster_numbers(const struct cluster_state *s,
                                       const struct cluster_keyspace *k);

/* What a connection or a command asks for instead. */
enum cluster_level {
    CLUSTER_LEVEL_DEFAULT, /* the keyspace's own numbers */
    CLUSTER_LEVEL_ONE,
    CLUSTER_LEVEL_TWO,
    CLUSTER_LEVEL_QUORUM,
    CLUSTER_LEVEL_ALL,
    CLUSTER_LEVEL_COUNT
};

/* By its name in any case; -1: there is none. */
int cluster_level_find(struct slice name);
const char *cluster_level_name(enum cluster_level level); /* "quorum" */
/* Of so many replicas; 0: DEFAULT. It may be more than there are. */
unsigned cluster_level_replicas(enum cluster_level level, unsigned replicas);

/* What the numbers promise, in sentences for the owner of the keyspace. */
#define CLUSTER_PROMISE_BYTES 512
void cluster_numbers_promise(const struct cluster_numbers *n, char text[CLUSTER_PROMISE_BYTES]);
