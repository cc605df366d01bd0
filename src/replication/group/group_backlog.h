/* A replica that gets entries faster than it can read their rows: after an absence, or while other
 * leaders evict cold keys.
 *
 * - Clients limit a leader's own entries, but nothing limits those that arrive during a turn. If
 *   all their rows were read inline, a long turn would cause a longer one. So each turn has a
 *   budget for them, and the read threads fetch the rest. The budget grows with the shard's other
 *   inline reads, so that it keeps up with leaders that are as busy.
 * - The replica may have the whole log long before it has applied it, and as a leader it would
 *   serve nothing until then. So it tells the other owners, and leader balancing waits for it.
 *   If it wins an election, it hands over to a replica without a backlog.
 * - All groups of a shard may have a backlog at once. While together they hold more than
 *   SHARE_UNAPPLIED, those above their equal part drop their entries, and read them back later.
 *   A group whose next entry alone exceeds the share drops nothing. */
#pragma once

#include "group/group.h"

struct groups;

/* cold_rows_ask() for a row of another leader's entry. */
bool group_backlog_ask(struct group *g, const struct key *key);
/* A leader's own entries do not count: the load that makes them would follow the leadership. */
bool group_has_backlog(const struct group *g);
/* Call whenever the next entry has to wait for rows, or for room in the table. */
void group_backlog_waits(struct group *g);
/* Call when committed entries stay unapplied, and while the group has backlog_bytes. */
void group_backlog_shed(struct group *g);
void group_backlog_end(struct group *g);
void groups_backlog_turn_end(struct groups *gs);
