/* Partial backups (`create --partial`) lack the partitions that were down. Their manifests are in a
 * folder of their own (backup/backup_manifest.h), so code that looks for the last backup, in any
 * build, does not find them. This module tells users about them. */
#pragma once

#include "backup/backup_manifest.h"

/* A line for each set of keyspaces that lacks the same partitions; nothing for a whole backup. */
void backup_partial_say(const struct backup_manifest *m, struct buffer *out);
/* The same as fields that follow others in a JSON object; nothing for a whole backup:
 * ,"partial":true,"partitions":16,"lacks":[{"keyspace":"sessions","partitions":[0,3]}] */
void backup_partial_json(const struct backup_manifest *m, struct buffer *out);
/* Warns on the standard error if it is partial, and returns whether it is. */
bool backup_partial_warn(const char *name, const struct backup_manifest *m);

/* Whole and partial backups, the oldest first; names as of backup_manifest_list(). */
int backup_partial_list_all(struct store *s, struct failure *failure, struct store_list *ret_list);
/* The name of the last whole backup; it warns when a partial one is later. ST_NOTFOUND: none. */
int backup_partial_last_whole(struct store *s, struct failure *failure,
                              char ret_name[BACKUP_NAME_BYTES]);
