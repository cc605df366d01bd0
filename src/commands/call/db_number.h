/* The numbers by which commands name keyspaces: 0 to 15, and those assigned by KEYSPACE ... DB.
 *
 * Inside the server a keyspace is identified by an index, `db` (node/node.h). Number and index are
 * equal only below NODE_DBS. An assigned number can change, and nodes learn of that at different
 * times. So the node that runs a command resolves the number by its own view, and no log entry
 * depends on it: COPY and MOVE with an assigned number are transactions. */
#pragma once

#include "call/call.h"

#define DB_RANGE_TEXT "ERR DB index is out of range"

/* Returns the `db` index of the keyspace with that number, or -1. */
int db_by_number(const struct shard *shard, int64_t number);
/* Like db_by_number(), for an argument that may not be numeric. */
int db_by_argument(const struct shard *shard, struct slice word);
/* Like db_by_number(), for a handler, which may run from a log entry. */
int db_of_call(const struct call *c, int64_t number);
/* Returns the `db` index of the keyspace with that name, or -1. */
int db_by_name(const struct shard *shard, struct slice name);

/* The number that MONITOR and CLIENT LIST show for `db`. A keyspace without a number gets one that
 * no other keyspace has. */
unsigned db_number_shown(const struct node *node, unsigned db);

/* The target keyspaces of COPY or MOVE, as a bitmask of `db` indexes. 0 for other commands. */
uint64_t db_targets_slow(const struct shard *shard, const struct command *command,
                         const struct slice *argv, int argc);
static inline uint64_t db_targets(const struct shard *shard, const struct command *command,
                                  const struct slice *argv, int argc)
{
    return unlikely(command->flags & CMD_OTHER_DB) ? db_targets_slow(shard, command, argv, argc)
                                                   : 0;
}
/* The key that COPY or MOVE writes in the target keyspace. */
static inline struct slice db_target_key(const struct command *command, const struct slice *argv)
{
    return argv[command->does == DO_copy ? 2 : 1];
}

/* Whether the call is a SELECT of anything but 0 to 15, and so depends on which keyspaces exist. */
bool db_selects_named(const struct call *c);
