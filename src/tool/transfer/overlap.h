/* Refuses an import whose source is its target. It would delete each collection while reading it.
 *
 * Addresses prove nothing, so both connections are asked for the id of their process or cluster,
 * and for their keyspace. If a user may not see those, a probe decides: a key with a random name is
 * written to the target, looked up in the source, and deleted. It has a TTL in case torc is killed.
 * If the probe is refused too, so is the import.
 *
 * Not noticed: a source that is an asynchronous replica of the target. */
#pragma once

#include "client/args.h"
#include "client/client.h"

/* `database` is that of the source's current node, and must be selected unless this is for
 * --follow or --verify. These and a dry run write no probe. A dry run may have no target. --verify
 * alone harms nothing, and gets a warning. */
int overlap_check(const struct args *args, struct client *source, const char *database,
                  struct client *target, struct failure *failure);
