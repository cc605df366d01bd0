/* Passwords: AUTH, and HELLO's AUTH. Whose they are is in users.h; `default` has the setting
 * `password` or the cluster's password, unless rules say otherwise.
 *
 * A password in the settings is plain text, compared in constant time at once, or an argon2id hash
 * (CONFIG_HASH_PREFIX); those of users are SHA-256, or such hashes. An argon2id one takes about a
 * tenth of a second and as much memory as it says, so it is computed in the background, one at a
 * time a shard; other clients wait for their turn in the order they came; those that have ended
 * their side, and may be gone, behind the others. Who is known to be gone is dropped from the
 * queue. */
#pragma once

#include "acl/users.h"
#include "call/call.h"

#define AUTH_PASSWORD_BYTES_MAX 4096 /* given; longer is wrong */

enum auth_result {
    AUTH_YES,
    AUTH_NO,    /* the error is replied */
    AUTH_LATER, /* the call is suspended: the handler returns */
};

/* Only for calls of CMD_ASYNC commands. After AUTH_LATER, when the password is right, `then` goes
 * on with the same call and `arg`, and may call this again; when it is wrong, the error is replied.
 */
typedef void auth_then_fn(struct call *c, int arg);
enum auth_result auth_try(struct call *c, struct slice user, struct slice password, int arg,
                          auth_then_fn *then);

/* The client has shown a certificate with that name, before it says anything: it is that user, if
 * there is one; never `default`. */
void auth_certificate(struct session *s, struct slice name);

/* From any thread. auth_known(): `default` is the only user, and no rule has changed it. */
bool auth_needed(const struct node *node);
bool auth_known(const struct node *node);
/* Of any user, from any thread that has them, without a session; takes its time where a hash is
 * kept. NULL: the password is wrong, or the user needs none: that proves nothing. */
const struct user *auth_user(const struct node *node, const struct users *users, struct slice name,
                             struct slice password);

/* Whether this CONFIG SET has to bring the password to the cluster log before it is set here. */
bool auth_password_awaits_cluster(const struct call *c);

void auth_front_drain(struct front *f); /* closes those that wait */
void auth_front_free(struct front *f);  /* all sessions are gone, nothing runs any more */
