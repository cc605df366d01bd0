/* Users in backups: one line each in ACL LIST format, with name, rights and password hashes. The
 * hashes allow password guessing, so users are included only in encrypted backups, or on request.
 * The setting `password` is left out, and a restore never changes it. Points in time have users if
 * the latest backup wants them, and so has a backup that is made for a point. */
#pragma once

#include "backup/backup_restore.h"

int backup_users_get(struct client *client, struct failure *failure, struct buffer *ret_users);
unsigned backup_users_count(struct slice users);
/* Decides whether the restore of `m` writes its users, which were stored at users_ms. It changes
 * nothing. Without options a full restore does if they are those of m's moment, and the target has
 * none. Returns ST_DENIED if the target would then need no login, although the backup's server
 * needed one, or had users that neither the backup nor the target has. */
int backup_users_plan(struct client *client, const struct backup_manifest *m, uint64_t users_ms,
                      const struct backup_restore_options *o, struct failure *failure,
                      bool *ret_puts);
/* Resets each listed user to its backed-up rules; other users are unchanged. But a `default`
 * without a password keeps the target's login rules. The client's own user comes last, as its
 * rights are needed to restore the others. */
int backup_users_put(struct client *client, struct slice users, struct failure *failure,
                     unsigned *ret_count);
