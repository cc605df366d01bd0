/* Evidence that the cluster has gone on without what this node has stored. A node's own files can't
 * show that they are an older copy, so each test here compares them with what came from peers. */
#pragma once

#include "cluster/view/cluster_view.h"
#include "group/group.h"

/* Whether the view's row shows that the partition has gone on without this replica, which might
 * lead all the same: it was the only voter, or the partition was given up.
 *
 * Only a sole voter can add other voters, and its log shows that before the row does. So a row that
 * names others is ahead of this log, unless they are the ones that a move is taking away. */
bool cluster_outdated_replica(const struct cluster_view *view, const struct group *g);

/* Whether a peer has a state of the same cluster log that is newer than `own_epoch`. */
bool cluster_outdated_epoch(uint64_t own_epoch, uint64_t heard_epoch);

/* Whether the node must not serve the commands of that peer, whose state has that epoch. It was
 * removed, or it may be an older copy and has yet to get the peer's newer state. */
bool cluster_outdated_view(const struct cluster_view *view, uint64_t peer, uint64_t peer_epoch);

/* Whether `news` has given up a partition of which this node has data by `old`: none of its
 * replicas is left, and its keyspace is still there. */
bool cluster_outdated_given_up(const struct node *node, uint64_t self,
                               const struct cluster_state *old, const struct cluster_state *news);
