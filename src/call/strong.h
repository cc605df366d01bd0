/* Which commands need a strong keyspace. In one of MODE QUORUM no replica knows surely what a key
 * has, so nothing can depend on that and write in one step, and nothing is atomic over several keys
 * (docs/keyspaces.md). */
#pragma once

#include "catalog/command.h"

/* The error for a command with valid arity, which says what to do instead: "NEEDSTRONG ...". NULL:
 * it works in any keyspace. Of commands that carry another one, AT and RECEIPT, only that one is to
 * be asked about. A transaction is asked about as MULTI, whatever is in it. */
const char *command_needs_strong(const struct command *cmd, const struct slice *argv, int argc);

/* The error for a command that does not suit a keyspace with SIBLINGS ("NEEDCONTEXT ..."), or one
 * without. NULL: it does, or command_needs_strong() refuses it. */
const char *command_siblings_refusal(const struct command *cmd, bool siblings);
