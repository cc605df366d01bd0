/* Tracks the keys that a command writes in keyspaces with a history. A key is noted before each
 * write. At the end of the command, EXEC or script, each key gets one event with its final state.
 *
 * In a group the machine calls history_commit(). On a standalone node it is called when the atomic
 * log record ends. If the events would add more than SHARD_EVENTS_BYTES_MAX to that record, each
 * affected partition records a gap instead. */
#pragma once

#include "call/history.h"
#include "node/node.h"

struct call;

/* --- in a group --- */

/* Call before writing the key. Its row must be in memory. */
void history_note(struct shard *s, struct group_apply *apply, const struct history *h,
                  const struct key *key);
/* Writes the events of all noted keys. values_bytes limits the total size of their values. */
void history_commit(struct shard *s, struct group_apply *apply, uint64_t values_bytes);

/* --- on a standalone node that has histories --- */

/* Writes or deletes the key, with its event. */
void history_write_alone(struct shard *s, const struct key *key, const struct record *record);
bool history_covers(const struct shard *s, const struct key *key); /* its keyspace has one */
/* Whether all rows that a write of the key reads are in memory. Adds cold ones to c->cold. A write
 * is correct without this check, but may block its shard on the disk. */
bool history_resident(struct call *c, const struct key *key);

/* Whether a write has to call that. It also loads the old rows of weighed keyspaces. */
static inline bool history_resident_needed(const struct node *node)
{
    return unlikely((node->keyspaces.histories | metrics_read(&node->sizes_measured)) != 0);
}
