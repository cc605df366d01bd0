/* What a copy leaves at its source. */
#pragma once

#include "client/keyspaces.h"

/* For a copy that names no keyspace, and so takes database 0. Fails if another one is `in_use`, or
 * if `listed`, the status of that list, is a failure. `way` says how to name database 0. */
int left_behind_refuse(int listed, const struct keyspaces *in_use, const char *way,
                       struct failure *failure);

/* Names the users, the eviction policy and the keyspace notifications of a running Redis on
 * standard error, unless the source hides them or Torc is known to have them. It asks only clients
 * that are connected, and ignores failures. */
void left_behind_tell(struct client *source, struct client *target);
