/* Learns what changes at a source, without writing to it. Each master has a connection with CLIENT
 * TRACKING ON BCAST. A thread collects the names, so the source buffers none while Torc is slow.
 *
 * Every change of a key before tracker_poll() shows in one of three ways:
 *
 *   - Its name is returned, without its database.
 *   - Its slot is stale (masters.h): after a flush, SWAPDB, a lost connection or a new master.
 *   - `silent_writes` has grown: servers send no name if only a stream's groups or counters change.
 */
#pragma once

#include "transfer/follow/names.h"
#include "transfer/masters.h"

struct tracker;

struct tracker_facts {
    struct keyspaces databases;         /* that have held keys; it only grows */
    uint64_t silent_writes, migrations; /* they grow when a master has run such commands */
};

/* The tracker borrows both, and updates them in the caller's thread. */
int tracker_create(struct masters *masters, struct tracker_facts *facts, struct failure *failure,
                   struct tracker **ret_tracker);
void tracker_free(struct tracker *t); /* NULL is allowed */

/* Returns the names since the last call. ST_CORRUPT: the source may have lost its data. */
int tracker_poll(struct tracker *t, struct failure *failure, struct names *ret_changed);
/* Fails if the node may have lost its data. It uses the node's open connection. */
int tracker_check(struct tracker *t, size_t node, struct failure *failure);
