/* Tracks each connection's user, and checks that user's rights (acl/rights.h).
 *
 * The client's node checks a command before it runs, and other nodes trust that check:
 *
 *   a plain command          admit_command(); also for the wrappers AT, RECEIPT and REQ
 *   a wrapped command        inner_command()
 *   one queued by MULTI      admit_command(), and again at EXEC, also at REQ n EXEC
 *   what a script calls      on_call() in eval_call.c; the call has the user in `caller`
 *   keyspace events          on delivery to a subscriber (pubsub_deliver.c)
 *
 * Each shard has its own snapshot of the users. A change applies from the next command on. A user
 * with all rights skips the checks (session->unrestricted), unless commands are audited
 * (audit.h) or the session tracks keys. */
#pragma once

#include "acl/users.h"
#include "command/access/audit.h"
#include "command/access/denials.h"
#include "command/session_state.h"

#define PERMIT_TEXT_BYTES 256

/* Whether the session's user may run the command. If not, logs the denial and fills `error`. */
bool permit_command(struct session *s, const struct command *cmd, const struct slice *argv,
                    int argc, char error[PERMIT_TEXT_BYTES]);
/* The etcd port puts its sessions into etcd-keyspace. An ETCD command there also needs a rule that
 * names it or its key, or the right to choose that keyspace. permit_command() includes this. */
bool permit_etcd_port(const struct front *f, const struct user *u, const struct command *cmd,
                      const struct slice *argv, int argc);
/* Whether the user could select that keyspace. `db` is -1 for one that this node does not know. */
bool permit_keyspace(const struct front *f, const struct user *u, int db);
/* The keyspaces that a session's FLUSHALL leaves, as a bitmask: etcd-keyspace, unless that is
 * the session's own or keyspace 0. */
uint64_t permit_flushall_spares(const struct front *f, unsigned own_db);
/* Logs a denial whose reason is not in the user's rules. */
void permit_note_refused(struct session *s, const struct command *cmd, const struct slice *argv,
                         int argc);
/* Checks a command called by the script `outer`, and records the outcome in `calls`. Returns NULL
 * if it is allowed, or the error text, which may be in `error`. */
const char *permit_called(const struct call *outer, struct audit_calls *calls,
                          const struct command *cmd, const struct slice *argv, int argc,
                          char error[PERMIT_TEXT_BYTES]);

/* --- a connection's user --- */

/* Sets the session's user to `default`. `authenticated`: the client has already given its
 * password. */
void permit_begin(struct session *s, bool authenticated);
void permit_login(struct session *s, const struct user *u);
void permit_choose_path(struct session *s); /* updates s->unrestricted */
/* Creates a user with all rights, outside the node's user list. Release it with user_unref(). */
struct user *permit_almighty(const char *name);
/* Marks the session as the server's own, with a user from permit_almighty(). It is not audited. */
void permit_internal(struct session *s, const struct user *u);
/* Whether clients can act as `default` without logging in. */
bool permit_is_open(const struct front *f);

/* --- the users of a shard --- */

/* permit_rights_age_s() is how long this node may have been missing changes to users. After
 * acl-stale-max, restricted users are refused. Their AT LOCAL is refused after PERMIT_LOCAL_S,
 * since in strong keyspaces only AT LOCAL works without other nodes. */
#define PERMIT_LOCAL_S 60
uint64_t permit_rights_age_s(const struct front *f);

/* Installs new users. Call on the shard's thread, or with all shards held. Closes the connections
 * of deleted users, and those whose subscriptions or MONITOR are no longer allowed. If that affects
 * `self`, which may be NULL, it closes only after its reply. */
void permit_follow(struct front *f, struct users *users, struct session *self);
void permit_front_init(struct front *f);
void permit_front_free(struct front *f);
