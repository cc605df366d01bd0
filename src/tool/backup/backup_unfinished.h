/* The target's record that a restore has begun and not finished (node/backups.h). It is made before
 * the first key is written, and removed after the last one, so it outlasts a `torc` that is killed.
 * A target has one such record. */
#pragma once

#include "backup/backup_selection.h"

struct backup_unfinished {
    uint64_t id;        /* backup_selection_id(); 0: no record, or unknown */
    uint64_t moment_ms; /* time of the backup or point being restored */
};

int backup_unfinished_get(struct client *client, struct failure *failure,
                          struct backup_unfinished *ret_unfinished);
/* Returns ST_EXISTS, and says how to finish `other`, which restores the same keys. */
int backup_unfinished_refuse(const struct backup_unfinished *other, struct failure *failure);
/* Only warns if the user lacks the right. *ret_recorded: a record was
 * made, which backup_unfinished_end() must remove. With --replace the record is required, and
 * blocks backups even if only one keyspace is selected. */
int backup_unfinished_begin(struct client *client, const struct backup_selection *s,
                            uint64_t moment_ms, struct failure *failure, bool *ret_recorded);
int backup_unfinished_end(struct client *client, const struct backup_selection *s,
                          uint64_t moment_ms, struct failure *failure);
