/* The gate: a node serves no data and leads no partition until its view has the floor, the features
 * of WIRE_FLOOR. So the code behind it asks for none of them, and has no peer older than
 * WIRE_FLOOR_RELEASE. cluster/driver/cluster_floor.c raises the floor. */
#pragma once

#include "cluster/view/cluster_view.h"
#include "wire/version.h"

#define CLUSTER_TOO_OLD_TEXT \
    "runs 0.6.0 or older: upgrade all nodes to " WIRE_FLOOR_RELEASE " first, or stop them all"

static inline bool cluster_has_floor(const struct cluster_state *s)
{
    return (WIRE_FLOOR & ~cluster_state_features(s)) == 0;
}

/* Whether the node knows its cluster's state, and that lacks the floor. */
static inline bool cluster_gate_closed(const struct cluster_view *view)
{
    return cluster_state_id(view->state) != 0 && !view->removed && !cluster_has_floor(view->state);
}

/* Whether the peer last said that its build is older than the floor. NULL gives false. */
bool cluster_peer_was_too_old(const struct cluster_peer *peer);
bool cluster_peer_too_old(const struct cluster_peer *peer); /* ... and it is up */
/* Whether the cluster log takes the member for dead, even if it runs. */
bool cluster_member_written_off(const struct cluster_view *view, uint64_t node);
/* The first member that is too old and not written off; 0: none. */
uint64_t cluster_member_too_old(const struct cluster_view *view);
/* Returns false unless the gate stays closed until the operator acts. `text` then says why, and
 * what to do. */
bool cluster_gate_barred(const struct cluster_view *view, char text[CLUSTER_REASON_BYTES]);
/* Why the gate is closed, as a sentence without the final period. */
void cluster_gate_why(const struct cluster_view *view, char text[CLUSTER_REASON_BYTES]);
