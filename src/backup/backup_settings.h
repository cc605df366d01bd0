/* The settings of the cluster (CLUSTER SET) in a whole restore. A backup has those that were given;
 * the others stay as the target has them. */
#pragma once

#include <stdio.h>

#include "backup/backup_target.h"

/* Before anything is written: prints to `out` each setting that will change, or that a standalone
 * server can't take. Warns on the standard error where a feature would be switched on. */
int backup_settings_tell(struct client *client, const struct backup_target *t,
                         const struct backup_manifest *m, FILE *out, struct failure *failure);
/* After the keys, as `quorum-keyspaces no` would refuse a keyspace, and events would be sent for
 * all keys. A setting that the target refuses is named in a warning. */
int backup_settings_put(struct client *client, const struct backup_target *t,
                        const struct backup_manifest *m, struct failure *failure);
