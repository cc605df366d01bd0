/* Sessions of a node whose cluster state may be outdated (enum cluster_trust).
 *
 * While the node is starting, commands that depend on the state wait. If the cluster log does not
 * answer, the node serves by the state that it has. Two decisions outlast their command, and are
 * provisional until the state is confirmed: a login, and the keyspace that SELECT found for a
 * number. A newer state that contradicts one closes the connection.
 *
 * Not guaranteed: a command that was admitted before the newer state came may still take effect. */
#pragma once

#include "acl/users.h"
#include "cluster/cluster_view.h"
#include "command/session_state.h"

/* How far the shard's users and keyspaces can be trusted. Also while the node is loading. */
enum cluster_trust unconfirmed_trust(const struct front *f);

/* Whether the command is AUTH, or a HELLO that may have that option. */
bool unconfirmed_logs_in(const struct call *c);
/* While front->trust is CLUSTER_STARTING. true: the session is parked, and tries again. */
bool unconfirmed_waits(struct session *s, const struct call *c);
/* While the state is not confirmed. true: the command selects a keyspace that is unknown here.
 * It is answered, and the connection closes, so that no later command runs in the wrong one. */
bool unconfirmed_refuses(struct session *s, struct call *c);

/* Whether every login that `before` accepted is valid for `now`, which may be NULL. Connections
 * don't keep their password, so the loss of any password counts. */
bool unconfirmed_login_stands(const struct user *before, const struct user *now);
/* Whether some user is enabled now that was not before: a refused certificate may be its own. */
bool unconfirmed_users_gained(const struct users *before, const struct users *now);

/* Before the shard's users are replaced by these of the cluster log. */
void unconfirmed_follow_users(struct front *f, const struct users *users);
/* After the shard has followed the users and keyspaces of a new view. */
void unconfirmed_follow_view(struct front *f, const struct cluster_view *view);
