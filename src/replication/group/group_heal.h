/* What healing, clearing (cluster/driver) and readers of rows need of a shard's replicas. */
#pragma once

#include "group/group.h"
#include "group/groups.h"

/* A read of the replica's rows has ended with `st`. Returns true if that is damage which this node
 * heals, so that the replica need not stop. */
bool group_heals(const struct group *g, int st);
/* Whether the rows may be read: they are known, and are not being replaced at this moment. */
bool group_readable(const struct group *g);

/* Whether this damaged replica is ready to copy its rows (group/group_repair.h). *ret_attempts:
 * how many copies have failed. */
bool group_repair_due(const struct group *g, uint32_t *ret_attempts);
void group_repair_begin(struct group *g, uint64_t donor, uint64_t donor_node);
/* Whether it is being repaired, or still applies the entries that came meanwhile. */
bool group_repairing(const struct group *g);

/* Whether the place has no Raft replica, but rows that one has left. The rows of a standalone node
 * that no replica has adopted don't count. */
bool groups_has_leftovers(const struct groups *gs, uint32_t place);
/* Begins to clear a place, and returns whether it did. It does not while a replica is there or is
 * still ending, nor while another step is under way. */
bool groups_clear_vacant(struct groups *gs, uint32_t place);
