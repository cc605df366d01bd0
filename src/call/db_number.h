/* The numbers by which commands name keyspaces: 0 to 15, and those given by KEYSPACE ... DB.
 *
 * Inside the server a keyspace is known by its place, `db` (node/node.h). The two are the same only
 * below NODE_DBS. A given number can change, and nodes learn of that at different moments. So the
 * node that runs a command resolves it by its own view, and no log entry depends on one: COPY and
 * MOVE with a given number are transactions. */
#pragma once

#include "call/call.h"

#define DB_RANGE_TEXT "ERR DB index is out of range"

/* The place of the keyspace with that number; -1: there is none. */
int db_by_number(const struct shard *shard, int64_t number);
/* The same for an argument, which may be no number. */
int db_by_argument(const struct shard *shard, struct slice word);
/* The same for a handler, which may run from a log entry. */
int db_of_call(const struct call *c, int64_t number);
/* The place of the keyspace with that name; -1: there is none. */
int db_by_name(const struct shard *shard, struct slice name);

/* What MONITOR and CLIENT LIST show for a place. A keyspace without a number gets one that no other
 * keyspace has. */
unsigned db_number_shown(const struct node *node, unsigned db);

/* The keyspaces that COPY or MOVE names, a bit for each place. 0 for other commands. */
uint64_t db_targets_slow(const struct shard *shard, const struct command *command,
                         const struct slice *argv, int argc);
static inline uint64_t db_targets(const struct shard *shard, const struct command *command,
                                  const struct slice *argv, int argc)
{
    return unlikely(command->flags & CMD_OTHER_DB) ? db_targets_slow(shard, command, argv, argc)
                                                   : 0;
}
/* The key that such a command has in them. */
static inline struct slice db_target_key(const struct command *command, const struct slice *argv)
{
    return argv[command->does == DO_copy ? 2 : 1];
}

/* Whether it is a SELECT that depends on which keyspaces exist: one of anything but 0 to 15. */
bool db_selects_named(const struct call *c);
