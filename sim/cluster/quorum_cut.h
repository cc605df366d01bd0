/* While a majority of a key's owners is connected, clients write it at its usual level; and they
 * read it, and add to counters, unless a power cut has left too few of those without doubt.
 *
 * All is at rest when a node is cut off from all others. In half of the runs in which nodes don't
 * sync what they answer, another one has lost power a moment before: it may lack writes, and who is
 * cut off can't tell it which. Once all know who is away, nobody else refuses a client: else
 * `majority`. */
#pragma once

#include "sim/cluster/cluster_values.h"

struct quorum_cut {
    struct cluster_sim *sim;
    struct cluster_values *values;
    struct prng random;
    enum { QUORUM_CUT_COMES, QUORUM_CUT_LASTS, QUORUM_CUT_OVER } step;
    unsigned node, dark; /* dark: the one that lost power; 0: none */
    uint64_t since_us;
    bool demands;
};

void quorum_cut_init(struct quorum_cut *c, struct cluster_sim *s, struct cluster_values *v);
/* All is at rest, and clients are served. false: it is over. */
bool quorum_cut_begins(struct quorum_cut *c);
/* Asked again and again: its steps are made here. false: it is over, or has not begun. */
bool quorum_cut_lasts(struct quorum_cut *c);
