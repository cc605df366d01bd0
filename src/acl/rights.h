/* Whether a user may run a command: its rules (user.h) against the command's name, its keys and its
 * channels.
 *
 * Keys are those that the table of commands names by position. A command that reads or changes keys
 * without naming them (SCAN, RANGE, FLUSHDB ...) needs all keys, or asks for what lies within one
 * pattern of the user that is text and `*`: with ~app:* that is SCAN 0 MATCH app:*, KEYS app:x*,
 * PREFIX app:, and RANGE app:a app:b.
 *
 * AT, RECEIPT and REQ carry another command, which is asked about by itself. */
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
    RIGHTS_NO_WHOLE, /* it would see, or change, keys that the user may not */
};

/* *ret_arg: the key or channel that is not allowed; of RIGHTS_NO_WHOLE undefined. The number of
 * arguments is right. */
enum rights rights_check(const struct user *u, const struct command *cmd, const struct slice *argv,
                         int argc, int *ret_arg);

/* Whether the command is allowed by a rule set that names it (+etcd, +etcd|read) or its only key
 * (~store). A category with a wildcard is not enough. */
bool rights_by_name(const struct user *u, const struct command *cmd, const struct slice *argv,
                    int argc);

/* For a command that filters its reply: whether one rule set allows it and may read the key. */
bool rights_shows_key(const struct user *u, const struct command *cmd, struct slice key);
/* What a subscription stands for: a channel, or a pattern, which has to be one of the user's. */
bool rights_channel(const struct user *u, struct slice name, bool pattern);
/* Whether a message may be shown to a subscriber: of events of keys (command/pubsub/notices.h) only
 * those of keys that the user may read, by a rule set that allows reading or subscribing. Any other
 * may: the subscription was allowed. */
bool rights_message(const struct user *u, struct slice channel, struct slice message);
