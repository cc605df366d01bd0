/* Admission to keyspaces with a size limit, by the sizes that node/sizes.h has added up.
 *
 * A keyspace is *full* if what its policy can't evict exceeds the limit. Then additions get -OOM,
 * while deletes and workers' moves go on (reserve.h). If eviction only lags, additions and scripts
 * wait in their own session, so that they hold up no other client.
 *
 * The client's node judges a command by its arguments. Only the run of a script, or of an EXEC that
 * also takes elements, tells whether it adds data: these are judged by their write buffer. So is a
 * numbered request in a cluster, whose repeat must get its first reply. Replicas never judge.
 *
 * A full keyspace is above its limit, and so is its backup. The session of a restore therefore
 * *overfills*: it waits for eviction, but no command is refused by its arguments. */
#pragma once

#include "command/admit.h"

struct overlay_rows;

/* If false, admit_size() would let the command run. */
static inline bool admit_size_applies(const struct call *c)
{
    uint64_t limited = __atomic_load_n(&c->node->keyspaces.limited, __ATOMIC_RELAXED);
    return unlikely(limited != 0) &&
           ((limited >> c->db & 1) || (c->command->flags & (CMD_OTHER_DB | CMD_SESSION)));
}

enum verdict admit_size(struct session *s, struct call *c);
/* For a numbered request, which admit_size() lets into a full keyspace: whether it adds to one. */
bool admit_size_is_full(const struct call *c);
/* Returns false after refusing such a request. */
bool admit_size_numbered(struct call *c);

/* For COPY and MOVE outside a write buffer. Returns false if the source is cold, or after refusing
 * one that exceeds the target's limit. */
bool admit_size_copy(struct call *c);

/* Accounts for a write into the buffer, before it is made. `after` is NULL for a delete. */
void admit_size_weigh(struct overlay_rows *rows, struct call *c, const struct key *key,
                      const struct record *after);
/* After the whole request has run. If it returns true, rows->refusal is the error. */
bool admit_size_refuses(struct overlay_rows *rows, struct shard *shard);
