/* Users as lines of text, as in the ACL files of Redis and Valkey and in redis.conf:
 *
 *   user NAME RULE ...
 *
 * Each user starts without rights. `default` keeps its initial rules unless a line names it. A rule
 * that allows a command that Torc lacks is skipped. Any other unknown rule is an error, because the
 * user might get more rights than intended. Errors and warnings never quote a password, or a word
 * that may be part of one. */
#pragma once

#include "acl/users.h"
#include "node/config.h"

#define USERS_FILE_BYTES_MAX (2 * USERS_BYTES_MAX)

/* Parses an ACL file: spaces separate words, quotes have no meaning, and `#` begins a comment line.
 * `warned`, unless NULL, gets a warning for each skipped rule. Returns 0 or ST_INVALID. */
int users_file_parse(const char *path, struct slice bytes, struct settings *warned,
                     struct users **ret_users, char error[CONFIG_ERROR_BYTES]);
/* Like users_file_parse(), for config_notes.users, whose words may be quoted. */
int users_file_parse_lines(struct slice lines, struct settings *warned, struct users **ret_users,
                           char error[CONFIG_ERROR_BYTES]);

void users_file_text(const struct users *users, struct buffer *out);
