/* Which commands need a strong keyspace. In a quorum keyspace no replica is sure to have a key's
 * latest value. So there is no atomic read-modify-write, and no atomicity across keys
 * (docs/develop/quorum.md). */
#pragma once

#include "catalog/command.h"

/* Returns a "NEEDSTRONG ..." error that suggests an alternative, or NULL if the command works in
 * any keyspace. The arity must be valid. For AT and RECEIPT, pass the wrapped command. For a
 * transaction, pass MULTI, whatever it contains. */
const char *command_needs_strong(const struct command *cmd, const struct slice *argv, int argc);

/* Returns the error if the command is not allowed in a keyspace with SIBLINGS ("NEEDCONTEXT ..."),
 * or in one without. Returns NULL if it is allowed, or if command_needs_strong() refuses it. */
const char *command_siblings_refusal(const struct command *cmd, bool siblings);
