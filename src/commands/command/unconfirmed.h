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
#include "cluster/view/cluster_view.h"
#include "command/session_state.h"

/* How far the shard's users and keyspaces can be trusted. May be called while the node is
 * loading. */
enum cluster_trust unconfirmed_trust(const struct front *f);

/* Whether the command is AUTH, or a HELLO that may have that option. */
bool unconfirmed_logs_in(const struct call *c);
/* Call while front->trust is CLUSTER_STARTING, or the command is gated. Returns true if the session
 * was parked to retry. */
bool unconfirmed_waits(struct session *s, const struct call *c);
/* Whether the command is held while front->gated. Logins, status and changes of members are not. */
bool unconfirmed_is_gated(const struct call *c);
/* Whether the session has waited for cluster-timeout. Its later commands then don't wait again. */
bool unconfirmed_waited_out(const struct session *s);
/* Call once if session.unconfirmed_us is set. Returns the deadline of the commands that have
 * waited, as their wait counts towards cluster-timeout. Returns 0 if the wait ended a while ago. */
uint64_t unconfirmed_take_due_us(struct session *s);
/* Call while the state is unconfirmed. Returns true if the command selects an unknown keyspace. It
 * then gets an error and the connection closes, so that no later command runs in the wrong
 * keyspace. */
bool unconfirmed_refuses(struct session *s, struct call *c);

/* Whether every login that `before` accepted is valid for `now`, which may be NULL. Connections
 * don't keep their password, so the loss of any password counts. */
bool unconfirmed_login_stands(const struct user *before, const struct user *now);
/* Whether any user is newly enabled. A certificate that was refused may belong to that user. */
bool unconfirmed_users_gained(const struct users *before, const struct users *now);

/* Closes the session, and logs `what` was outdated. */
void unconfirmed_close(struct session *s, const char *what);
/* Closes sessions whose provisional login is outdated. Call before the shard installs `users` from
 * the cluster log. */
void unconfirmed_follow_users(struct front *f, const struct users *users);
/* Closes sessions whose provisional SELECT is outdated. Call after the shard has applied the users
 * and keyspaces of a new view. */
void unconfirmed_follow_view(struct front *f, const struct cluster_view *view);
