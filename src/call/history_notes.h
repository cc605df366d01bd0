/* Which keys with a history a command has written. A key is noted before each write. At the end of
 * the command, EXEC or script each one gets one event, with its final state.
 *
 * In a group the machine calls history_commit(). On a standalone node the end of the atomic log
 * record does. If the events would add more than SHARD_EVENTS_BYTES_MAX to that record, the
 * partitions get a gap in their place. */
#pragma once

#include "call/history.h"

struct call;

/* --- in a group --- */

/* The key's row is in memory. */
void history_note(struct shard *s, struct group_apply *apply, const struct history *h,
                  const struct key *key);
/* values_bytes: so many bytes of values may go into the events. */
void history_commit(struct shard *s, struct group_apply *apply, uint64_t values_bytes);

/* --- on a standalone node that has histories --- */

/* Writes or deletes the key, with its event. */
void history_write_alone(struct shard *s, const struct key *key, const struct record *record);
/* Whether the rows are in memory that a write of the key reads. The others are added to c->cold.
 * A write is right without this, but its shard then waits for the disk. */
bool history_resident(struct call *c, const struct key *key);
