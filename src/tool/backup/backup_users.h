/* Users in backups: one line each in ACL LIST format, with name, rights and password hashes. The
 * hashes allow password guessing, so users are included only in encrypted backups, or on request.
 * The setting `password` is local to a node, and is left out. Points in time have users if the
 * latest backup wants them, and so has a backup that is made for a point. */
#pragma once

#include "client/client.h"

int backup_users_get(struct client *client, struct failure *failure, struct buffer *ret_users);
/* Resets each listed user to its backed-up rules; other users are unchanged. But a `default`
 * without a password keeps the target's login rules. The client's own user comes last, as its
 * rights are needed to restore the others. */
int backup_users_put(struct client *client, struct slice users, struct failure *failure,
                     unsigned *ret_count);
