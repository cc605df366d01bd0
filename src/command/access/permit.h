/* Who a connection is, and whether that user may do what it asks for (acl/rights.h).
 *
 * A command is looked at where it is taken, at the client's node, before anything is done; other
 * nodes trust that. Who asks, and when:
 *
 *   a plain command          admit_command(); so is the one around another one (AT, RECEIPT, REQ)
 *   the one inside of these  inner_command()
 *   one queued by MULTI      admit_command(), and again at EXEC, also at REQ n EXEC
 *   what a script calls      on_call() in eval_call.c; the call has the user in `caller`
 *   events of keys           when they are given to a subscriber (pubsub_deliver.c)
 *
 * A shard has its own snapshot of the users; what it is changed to counts from the next command on.
 * Who may do everything is asked nothing: session->unrestricted, unless the audit log has commands
 * (audit.h). */
#pragma once

#include "acl/users.h"
#include "command/access/audit.h"
#include "command/access/denials.h"
#include "command/session_state.h"

#define PERMIT_TEXT_BYTES 256

/* Whether the connection's user may run it; else that is noted, and `error` has the reply. */
bool permit_command(struct session *s, const struct command *cmd, const struct slice *argv,
                    int argc, char error[PERMIT_TEXT_BYTES]);
/* The etcd port puts its sessions into etcd-keyspace. An ETCD command there also needs a rule that
 * names it or its key, or the right to choose that keyspace. permit_command() includes this. */
bool permit_etcd_port(const struct front *f, const struct user *u, const struct command *cmd,
                      const struct slice *argv, int argc);
/* Notes a refusal for a reason that is not in the user's rules. */
void permit_note_refused(struct session *s, const struct command *cmd, const struct slice *argv,
                         int argc);
/* Of a script, whose call is `outer`. NULL: it may; else the error. Either is added to `calls`. */
const char *permit_called(const struct call *outer, struct audit_calls *calls,
                          const struct command *cmd, const struct slice *argv, int argc);

/* --- who a connection is --- */

/* Whoever says nothing. authenticated: it gave the password of `default` before. */
void permit_begin(struct session *s, bool authenticated);
void permit_login(struct session *s, const struct user *u);
/* A user with all rights that is not among the node's users; for user_unref(). */
struct user *permit_almighty(const char *name);
/* The server itself sends the next commands, as such a user. They are not audited. */
void permit_internal(struct session *s, const struct user *u);
/* Of `default`: nobody has to log in. */
bool permit_is_open(const struct front *f);

/* --- the users of a shard --- */

/* How long changes of them may have been missed. After acl-stale-max whoever may not do everything
 * is refused; after PERMIT_LOCAL_S also AT LOCAL, as all else needs other nodes where keyspaces are
 * strong. */
#define PERMIT_LOCAL_S 60
uint64_t permit_rights_age_s(const struct front *f);

/* On its thread, or with all shards held. Connections of users that are gone are closed, and those
 * with subscriptions or a MONITOR that are not allowed any more. self: ends after its reply; may be
 * NULL. */
void permit_follow(struct front *f, struct users *users, struct session *self);
void permit_front_init(struct front *f);
void permit_front_free(struct front *f);
