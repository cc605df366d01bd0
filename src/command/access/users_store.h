/* Keeps the users over a restart: node->hooks.users_store, on a background thread. */
#pragma once

#include "acl/users.h"
#include "command/front_state.h"

/* The version of users from the cluster log is this plus their epoch: above all of the node's own.
 */
#define USERS_VERSION_CLUSTER (UINT64_C(1) << 63)

typedef void users_stored_fn(void *owner, int st);

/* On the shard's thread, where `done` comes later. false: nothing is kept (memory only), and `done`
 * does not come. done NULL: nobody waits. */
bool users_store(struct front *f, const struct users *users, users_stored_fn *done, void *owner);
