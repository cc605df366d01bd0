/* Partial backups (`create --partial`) lack the partitions that were down. Their manifests are in a
 * folder of their own (backup/backup_manifest.h), so code that looks for the last backup, in any
 * build, does not find them. This module tells users about them. */
#pragma once

#include "backup/backup_manifest.h"

/* Appends a line for each set of keyspaces that lacks the same partitions, if any. */
void backup_partial_say(const struct backup_manifest *m, struct buffer *out);
/* Appends the missing partitions, if any, as further fields of a JSON object:
 * ,"partial":true,"partitions":16,"lacks":[{"keyspace":"sessions","partitions":[0,3]}] */
void backup_partial_json(const struct backup_manifest *m, struct buffer *out);
/* If the backup is partial, warns on stderr and returns true. */
bool backup_partial_warn(const char *name, const struct backup_manifest *m);

/* Like backup_manifest_list(), but includes partial backups. */
int backup_partial_list_all(struct store *s, struct failure *failure, struct store_list *ret_list);
/* Finds the latest complete backup, or returns ST_NOTFOUND. ret_partial: the latest partial one if
 * that is newer, or "". */
int backup_partial_last_whole(struct store *s, struct failure *failure,
                              char ret_name[BACKUP_NAME_BYTES],
                              char ret_partial[BACKUP_NAME_BYTES]);
/* Takes those two names, and warns on stderr if there is a partial one. */
void backup_partial_tell_later(const char *whole, const char *partial);
