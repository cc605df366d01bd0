/* Checks that clients can write a key at its default level while a majority of its owners is
 * connected. Reads and increments must work too, unless a power cut has left too many of these
 * owners in doubt.
 *
 * The cluster has settled when one node is cut off. In half of the runs without fsync always,
 * another node loses power just before. That node may have lost writes, and can't ask the isolated
 * node which. Once the cut is detected, no connected node may refuse a client. Failure:
 * `majority`. */
#pragma once

#include "sim/cluster/quorum/cluster_values.h"

struct quorum_cut {
    struct cluster_sim *sim;
    struct cluster_values *values;
    struct prng random;
    enum { QUORUM_CUT_COMES, QUORUM_CUT_LASTS, QUORUM_CUT_OVER } step;
    unsigned node, dark; /* the isolated node; the node that lost power, or 0 */
    uint64_t since_us;
    bool demands;
};

void quorum_cut_init(struct quorum_cut *c, struct cluster_sim *s, struct cluster_values *v);
/* Starts the drill. Call once the cluster has settled and serves clients. Returns false if the
 * drill has already run, or no node is suitable. */
bool quorum_cut_begins(struct quorum_cut *c);
/* Poll this to take the next step. Returns false if the drill is over or has not begun. */
bool quorum_cut_lasts(struct quorum_cut *c);
