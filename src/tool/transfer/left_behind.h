/* Tells what an import leaves at a running Redis: its users, its eviction policy and its keyspace
 * notifications. What the source hides, or Torc is known to have, is not named. */
#pragma once

#include "client/client.h"

/* Prints to standard error. It asks only clients that are connected, and ignores failures. */
void left_behind_tell(struct client *source, struct client *target);
