/* Whether the last backup is the one to restore. After a loss, the last one may be of the new and
 * still empty cluster, and what is to come back is in those before it. */
#pragma once

#include "backup/backup_origin.h"

/* `m`, called `name`, is the last backup there; `target`: where it would go. ST_INVALID: it has no
 * keys, and an older one has. When it is of the target itself, and an older one is of another
 * cluster and has keys, it says so on the standard error. */
int backup_choice_check(struct store *s, const char *name, const struct backup_manifest *m,
                        const struct backup_origin *target, struct failure *failure);
/* Says on the standard error when there are points in time behind `m`, and how to get the last.
 * whole: no keys are selected. */
void backup_choice_tell_points(struct store *s, const struct backup_manifest *m, bool whole);
