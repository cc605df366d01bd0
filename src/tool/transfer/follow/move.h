/* torc import redis://... with --follow, --verify or --release-ttls (docs/moving.md).
 *
 *   source -> receiver.h -> temporary files -> commands.h -> mirror.h -> applier.h -> Torc
 *
 * A cluster, or a server that refuses a replica, is followed by its keys:
 *
 *   source -> tracker.h -> rounds.h -> copier.h -> mirror.h -> applier.h -> Torc
 *
 * This module drives them, reports the lag, and ends the move. The first signal makes it catch up
 * with the source, and a second one gives that up. However a move ends, it releases its TTLs
 * (held.h). */
#pragma once

#include "client/args.h"
#include "client/client.h"

int move_run(const struct args *args, struct client *target); /* returns the exit code */
