/* torc watch: prints the changes under a prefix, one per line, from the change feed (CHANGES).
 *
 *   tty    set          "user:1" "Ann"
 *   raw    set<TAB>user:1<TAB>Ann
 *   json   {"event":"set","key":"user:1","value":"Ann","expires_at_ms":...,"time_ms":...}
 *
 * It keeps reconnecting, and ends only at a gap in the feed or a refusal. The cursor is saved after
 * the output, so a restart may repeat lines but misses none. The cursor file holds the cursor, a
 * newline, and the prefix.
 *
 * In a keyspace without a history it shows keyspace notifications (follow.h), and says so. */
#pragma once

#include "client/args.h"
#include "client/client.h"

int watch_run(const struct args *args, struct client *client); /* returns the exit code */
