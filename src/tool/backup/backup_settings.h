/* Restores cluster settings (CLUSTER SET) in a whole restore. A backup holds only those that were
 * set explicitly; the others keep the target's values. */
#pragma once

#include <stdio.h>

#include "backup/backup_target.h"

/* Before anything is written: prints to `out` each setting that will change, or that a standalone
 * server can't take. */
int backup_settings_tell(struct client *client, const struct backup_target *t,
                         const struct backup_manifest *m, FILE *out, struct failure *failure);
/* Applies the settings. Call it after the keys are written: `quorum-keyspaces no` would refuse a
 * keyspace, and events would be sent for all keys. Only warns if the target refuses a setting. */
int backup_settings_put(struct client *client, const struct backup_target *t,
                        const struct backup_manifest *m, struct failure *failure);
