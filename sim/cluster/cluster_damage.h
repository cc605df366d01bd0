/* A disk of a cluster that was lost, replaced by an old copy or made to rot: one at a time, and
 * only where all that it held is on others. What rots is replaced by an empty one soon, lest
 * another is damaged before it was noticed. The node stays who it is, with another birth. */
#pragma once

#include "sim/cluster/cluster_app.h"

struct cluster_damage {
    struct world_event event;
    struct cluster_sim *sim;
    struct prng *random;       /* the workload's */
    bool (*spares)(void *ctx); /* whatever one node holds, others have, too */
    void *ctx;
    unsigned node; /* 0: none */
    bool any;      /* there was one */
    uint64_t birth;
    bool over;                                 /* no more of it */
    uint64_t member_us[CLUSTER_SIM_NODES + 1]; /* since when it is one; 0: it is not */
};

/* The caller has set sim, random, spares and ctx. */
void cluster_damage_init(struct cluster_damage *d);
/* Asked now and then: notes who is a member, and whether the last damage is mended. */
void cluster_damage_look(struct cluster_damage *d);
/* As workload.may_damage and workload.refused; the node's number is one more than the process'. */
bool cluster_damage_may(struct cluster_damage *d, unsigned node);
void cluster_damage_refused(struct cluster_damage *d, unsigned node, int st);
/* Whether the operator must not remove `node` now: another voter's disk is about to be replaced,
 * and with both gone the cluster log has no majority. Only `found-anew` recovers from that. */
bool cluster_damage_needs(struct cluster_damage *d, uint64_t node);
void cluster_damage_heal(struct cluster_damage *d);
void cluster_damage_end(struct cluster_damage *d);
