/* Numbers for the tries of blocking commands in a cluster (requests.h).
 *
 * A numbered try is sent again when its leader is lost, and the partition repeats its first reply.
 * Partitions admit a limited number of sessions, and workers may reconnect often. So sessions
 * belong to the shard, which lends one to each try: it needs as many as it has tries under way. */
#pragma once

#include "machine/machine.h"

/* The next number of an idle session, or of a new one. now_ms is the time of the partitions' logs.
 */
struct machine_request blocking_number_take(struct front *f, uint64_t now_ms);
/* The try was answered, so its session is idle again. */
void blocking_number_return(struct front *f, struct machine_request used);

/* These two classify a try's error reply. */
bool blocking_number_refused(struct slice reply); /* session refused; the try had no effect */
bool blocking_number_lost(struct slice reply);    /* reply lost; the try may have taken effect */
