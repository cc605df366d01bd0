/* Persists the users by calling node->hooks.users_store on a background thread. */
#pragma once

#include "acl/users.h"
#include "command/front_state.h"

/* Users from the cluster log have this version plus their epoch, which exceeds any local
 * version. */
#define USERS_VERSION_CLUSTER (UINT64_C(1) << 63)

typedef void users_stored_fn(void *owner, int st);

/* Call on the shard's thread. `done` runs there later. Returns false without
 * calling `done` if the node has no persistence. */
bool users_store(struct front *f, const struct users *users, users_stored_fn *done, void *owner);
