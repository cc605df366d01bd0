/* Finds a member that is alive but slow, such as one on an overbooked host. Its peers judge it:
 *
 *   1. About once a second, each member probes all others. The shard of the cluster log echoes.
 *   2. An echo's delay is its round trip minus the shortest recent one, so distance does not count.
 *   3. An echo is late if its delay exceeds 25 ms, and four times the mean delay of half of the
 *      other peers. So general overload does not count. Nor does the echo of a node whose shards
 *      get much CPU time: long scripts or a hot partition would delay the next leader as well.
 *      An echo is also late if its host has stalled the whole process for a sixth of the last
 *      second, and the prober's host has stalled the prober for less than a quarter of that. Work
 *      can't cause such stalls, so this holds for a busy node too.
 *   4. A probe blames its receiver if 16 of its last 32 echoes were late. A pause counts as one
 *      echo however long it lasts, and a lost probe as none.
 *   5. A node that a majority of the members blames is slow, until five minutes after that ends. It
 *      says so in gossip, and gives up its leaderships (cluster_lead.c).
 *
 * Only one member is slow at a time; if two begin at once, the lower id stays. Nothing is
 * stored, and safety depends on none of this.
 *
 * Both messages are bodies of MESSAGE_CLUSTER_SIZES, little endian:
 *
 *   u8 format 16 | u8 flags: 1 echo, 2 blames, 4 busy, 8 stalls
 *   | u64 the prober's monotonic time in us */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

#define CLUSTER_SLOW_TRIPS 12 /* recent round trips that are kept of each peer */

struct cluster;
struct cluster_shard;

/* What the probes say of one process of a peer. All 0: nothing yet. */
struct cluster_probes {
    uint64_t trips_us[CLUSTER_SLOW_TRIPS]; /* a ring, indexed by `echoes` */
    uint64_t echoes;
    uint64_t echoed_us; /* when the last echo that counted arrived */
    uint64_t mean_delay_us;
    uint32_t late;            /* a bit for each of the last 32 echoes */
    uint64_t blames_until_us; /* the peer blames this node until then */
};

/* Probes and judges, if that is due. Returns when it is due next. */
uint64_t cluster_slow_turn(struct cluster *c);
/* The body is untrusted, and may have another format. */
void cluster_slow_heard(struct cluster *c, uint64_t from, struct slice body);
/* Samples the CPU time of the calling shard. Call several times a second. */
void cluster_slow_sample(struct cluster_shard *cs);
