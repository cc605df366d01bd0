/* How a command gets at other shards than its session's, on a node with several.
 *
 * - Keys of one other shard: a quick command borrows it if that takes no waiting. Otherwise the
 *   command is sent there (relay/shards.c).
 * - Keys of several shards: it borrows them (node/shard_loan.h). If one stays busy, the session is
 *   parked until that one answers, and all shards go on meanwhile. After a few tries the command
 *   holds the busy ones and borrows the rest, so it never starves.
 * - The whole node: it holds all shards (node/shard.h).
 *
 * A command that may take long keeps no loan that it does not need. */
#pragma once

#include "command/session_state.h"

/* The shards of the command's keys, a bit each. */
uint64_t dispatch_key_shards(const struct call *c);

/* Whether a command on keys of that other shard runs here. The shard is borrowed then. */
bool dispatch_borrows(const struct session *s, const struct command *cmd, unsigned shard);

/* Prefetches the keys of the session's batch in the shards that it has, or can borrow. */
void dispatch_prefetch_shards(struct session *s);

/* Gets the shards that the command needs, or all, and sets c->held. false: the command is to be
 * executed again, and the session may be parked. */
bool dispatch_shards_gain(struct session *s, struct call *c, bool all);

/* After a command that ran with s->holding. The home shard may be another's from here on. */
void dispatch_hold_end(struct session *s);
