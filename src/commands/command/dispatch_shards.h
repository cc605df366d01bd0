/* How a command accesses shards other than its session's own.
 *
 * - Keys of one other shard: a quick command borrows it if that takes no waiting. Otherwise the
 *   command is sent there (relay/shards.c).
 *   A script borrows it too if its pipeline spans shards, and would stop for each answer.
 * - Keys of several shards: it borrows them (node/shard_loan.h). If one stays busy, the session is
 *   parked until that one answers, and all shards go on meanwhile. After a few tries the command
 *   holds the busy ones and borrows the rest, so it never starves.
 * - The whole node: it holds all shards (node/shard.h).
 *
 * A command that may take long keeps no loan that it does not need. */
#pragma once

#include "command/session_state.h"

/* Bitmask of the shards of the command's keys. */
uint64_t dispatch_key_shards(const struct call *c);

/* Tries to borrow `shard`, so that a command on its keys can run here. Returns true on success. */
bool dispatch_borrows(const struct session *s, const struct command *cmd, unsigned shard);
/* The same for a script. */
bool dispatch_script_borrows(const struct session *s, unsigned shard);

/* Prefetches the keys of the session's batch in the shards that it has, or can borrow. */
void dispatch_prefetch_shards(struct session *s);

/* Acquires the shards that the command needs, or all, and sets c->held. Returns false if the
 * command must be executed again; the session may then be parked. */
bool dispatch_shards_gain(struct session *s, struct call *c, bool all);

/* Releases the shards after a command that ran with s->holding. From then on, another thread may
 * hold the session's own shard. */
void dispatch_hold_end(struct session *s);
