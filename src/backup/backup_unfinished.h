/* The target's record that a restore has begun and not finished (node/backups.h). It is made before
 * the first key is written, and removed after the last one, so it outlasts a `torc` that is killed.
 * A target has one such record. */
#pragma once

#include "backup/backup_selection.h"

struct backup_unfinished {
    uint64_t id;        /* backup_selection_id(); 0: there is none, or the server does not say */
    uint64_t moment_ms; /* of its backup, or point in time */
};

int backup_unfinished_get(struct client *client, struct failure *failure,
                          struct backup_unfinished *ret_unfinished);
/* An older server, and a user without the right, get a warning and no record. *ret_recorded: there
 * is one, for backup_unfinished_end(). */
int backup_unfinished_begin(struct client *client, const struct backup_selection *s,
                            uint64_t moment_ms, struct failure *failure, bool *ret_recorded);
int backup_unfinished_end(struct client *client, const struct backup_selection *s,
                          uint64_t moment_ms, struct failure *failure);
