/* Controls disk damage in a cluster: a disk is lost, replaced by an old copy, or corrupted. Only
 * one disk is damaged at a time, and only if other nodes have all its data. A corrupt disk is soon
 * replaced by an empty one, so that undetected corruption can't overlap with the next damage. The
 * node keeps its id, and its process_birth() changes. */
#pragma once

#include "sim/node/cluster_app.h"

struct cluster_damage {
    struct world_event event;
    struct cluster_sim *sim;
    struct prng *random;       /* owned by the workload */
    bool (*spares)(void *ctx); /* returns true if any one node's data is also on other nodes */
    void *ctx;
    unsigned node; /* the node with the damaged disk; 0: none */
    bool any;      /* a disk was damaged in this run */
    uint64_t birth;
    bool over;                                 /* no further damage is allowed */
    uint64_t member_us[CLUSTER_SIM_NODES + 1]; /* when each node became a member; 0: not yet */
};

/* The caller has set sim, random, spares and ctx. */
void cluster_damage_init(struct cluster_damage *d);
/* Call periodically. Records new members, and whether the last damage is repaired. */
void cluster_damage_look(struct cluster_damage *d);
/* These implement workload.may_damage and workload.refused. `node` is the process index plus 1. */
bool cluster_damage_may(struct cluster_damage *d, unsigned node);
void cluster_damage_refused(struct cluster_damage *d, unsigned node, int st);
/* Whether the operator must not remove `node` now: another voter's disk is about to be replaced,
 * and with both gone the cluster log has no majority. Only `found-anew` recovers from that. */
bool cluster_damage_needs(struct cluster_damage *d, uint64_t node);
void cluster_damage_heal(struct cluster_damage *d);
void cluster_damage_end(struct cluster_damage *d);
