/* Users in backups: their names, rights and hashes of passwords, as ACL LIST has them, a line each.
 * Whoever reads the backup can guess passwords by the hashes: so they are in it only when it is
 * encrypted, or when that was asked for. The setting `password` is a node's own, and is left out.
 * A point in time has no users: its restore takes those of its backup. */
#pragma once

#include "client/client.h"

int backup_users_get(struct client *client, struct failure *failure, struct buffer *ret_users);
/* Each gets what it had and nothing else; users of other names stay. But a `default` without a
 * password does not replace how the target's logs in. The user that `client` is logged in as comes
 * last, as its rights are needed for the others. */
int backup_users_put(struct client *client, struct slice users, struct failure *failure,
                     unsigned *ret_count);
