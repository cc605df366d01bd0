/* Applies the cluster's password (cluster/state/cluster_password.h) to a shard's logins. The first
 * shard also brings this node's setting to the cluster log.
 *
 * A restart changes the cluster's password only if the setting was edited since this directory last
 * ran, is not the last edit of another node, and the directory has seen the password that is in
 * force. So a joiner, an older copy and a node with an outdated file follow the cluster.
 *
 * A node accepts the cluster's password, and the one that it had when it started. So clients can
 * move to a new password while the nodes restart. CONFIG SET revokes both. */
#pragma once

#include "cluster/state/cluster_password.h"
#include "cluster/view/cluster_view.h"
#include "command/access/password_start.h"

struct front;

struct password_follow { /* starts zeroed */
    bool confirmed;      /* the shard has had a confirmed state */
    bool settled;        /* ... and no edited setting waits for the cluster log */
    bool proposing;
    uint64_t own_epoch;
    char own[CLUSTER_DIGEST_BYTES];
    struct password_start next_start; /* to be stored (route/logins_store.h) */
};

/* Call for each view of a cluster, before unconfirmed_follow_view(). */
void password_follow(struct front *f, const struct cluster_view *view);
