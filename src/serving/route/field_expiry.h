/* Removes expired fields of hashes in the background. Reads hide them already; this frees their
 * space, deletes a key with its last field, and so tells subscribers, watchers and the feed.
 *
 * Each shard serves the partitions that it leads, or on a standalone node all of its own:
 *
 *   1. For each keyspace and partition it knows when the first due row (call/field_due.h) may be
 *      due. Puts of such rows lower that time, and a new leader takes it as now.
 *   2. At that time it scans the rows that are due, and runs HPURGE for each: directly, or in a
 *      cluster through the partition's lane. HPURGE checks all that it relies on, and does bounded
 *      work. It puts the row again if TTLs remain.
 *   3. A row that is still there after a failure is found again a second later.
 *
 * An orphan is served at once if its head was seen to go, and else when it is due. Memory does not
 * grow with the number of hashes, and the work takes at most half of the shard's time. */
#pragma once

#include "command/upkeep/sweep.h"

void field_expiry_install(struct front_group *group); /* call together with sweep_install() */
