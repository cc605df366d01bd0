/* Checks whether a user's rules (user.h) allow a command's name, keys and channels.
 *
 * The command table gives the positions of the keys. A command that accesses keys without naming
 * them (SCAN, RANGE, FLUSHDB ...) needs access to all keys, or must stay within one of the user's
 * prefix patterns. For example, ~app:* allows SCAN 0 MATCH app:*, KEYS app:x*, PREFIX app:, and
 * RANGE app:a app:b.
 *
 * AT, RECEIPT and REQ wrap another command, which is checked separately. */
#pragma once

#include "acl/user.h"

/* Only a user with all rights may publish here: some Sentinel clients connect to the address in
 * such a message, and send their password there. */
#define SENTINEL_CHANNEL "+switch-master"

enum rights {
    RIGHTS_YES,
    RIGHTS_NO_COMMAND,
    RIGHTS_NO_KEY,
    RIGHTS_NO_CHANNEL,
    RIGHTS_NO_WHOLE, /* the command could access unnamed keys that the user may not */
};

/* *ret_arg gets the argv index of the denied key or channel; it is undefined for RIGHTS_NO_WHOLE.
 * The caller must have checked the argument count. */
enum rights rights_check(const struct user *u, const struct command *cmd, const struct slice *argv,
                         int argc, int *ret_arg);

/* Whether it is one of the commands that may stay within a pattern. */
bool rights_lists_keys(const struct command *cmd);

/* Whether the command is allowed by a rule set that names it (+etcd, +etcd|read) or its only key
 * (~store). A category with a wildcard is not enough. */
bool rights_by_name(const struct user *u, const struct command *cmd, const struct slice *argv,
                    int argc);

/* For a command that filters its reply: whether one rule set allows it and may read the key. */
bool rights_shows_key(const struct user *u, const struct command *cmd, struct slice key);
/* The same for all keys that begin with `prefix`. */
bool rights_shows_prefix(const struct user *u, const struct command *cmd, struct slice prefix);
/* Whether a rule set allows reading the key, and some command that reads or subscribes. */
bool rights_reads_key(const struct user *u, struct slice key);
/* Whether the user may run any command that reads or writes data. */
bool rights_uses_data(const struct user *u);
/* Whether the user may subscribe to a channel or pattern. A pattern must equal one of the
 * user's. */
bool rights_channel(const struct user *u, struct slice name, bool pattern);
/* Whether a subscriber may receive a message. A keyspace event (command/pubsub/notices.h) needs
 * read access to its key, in a rule set that allows reading or subscribing. Other messages always
 * pass, since the subscription was checked. */
bool rights_message(const struct user *u, struct slice channel, struct slice message);
