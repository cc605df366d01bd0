/* Waits until the other members have the cluster state of a given epoch, so that a client sees its
 * change on whichever node it uses next.
 *
 * Each member is sent the state, and asked for any state newer than epoch - 1. Its answer proves
 * that it has the state, which its shards use from their next turn on. Every build knows both
 * messages. The wait skips members without a link, and ends after CLUSTER_SPREAD_US. Such members
 * catch up once they are reachable. */
#pragma once

#include "base/list.h"
#include "node/env.h"

#define CLUSTER_SPREAD_US 1000000

struct shard;

struct cluster_spread {
    void (*done)(struct cluster_spread *spread); /* runs on the calling shard */
    uint64_t *left; /* members that have not confirmed; valid until `done` returns */
    unsigned left_count;
    /* private */
    uint64_t epoch, ask_us, until_us;
    struct env_task task;
    struct list_node link;
    struct shard *home;
};

/* This node must have the state of `epoch` already. `spread` must stay valid until its `done` is
 * called. Any shard's thread. */
void cluster_spread(struct shard *s, struct cluster_spread *spread, uint64_t epoch);
