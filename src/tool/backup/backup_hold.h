/* A hold keeps `prune` from removing a backup, and its points in time, while it is restored.
 *
 *   holds/ID-NAME    an empty object: a restore reads backup NAME
 *
 * Neither command waits for the other. A restore writes its hold before it reads the manifest.
 * `prune` looks for holds again after it has removed a manifest, and puts it back if there is one.
 * So a restore that has read the manifest finds all the rest.
 *
 * A thread renews the hold. One that was not renewed for a day belongs to a killed restore.
 * Holds are outside running/, where older builds remove every object after an hour. */
#pragma once

#include "backup/backup_restore.h"

#define BACKUP_HOLD_NAME_AT (sizeof(BACKUP_HOLDS "0123456789abcdef-") - 1)

struct backup_hold;

/* Holds `backup` for a restore with these options. It never fails: without a hold the restore goes
 * on, and --replace warns. A dry run writes nothing, and gets NULL. */
struct backup_hold *backup_hold_begin(struct store *s, const char *backup,
                                      const struct backup_restore_options *options);
/* The same, with the time between renewals. *ret_hold is set also if the first write has failed. */
int backup_hold_begin_every(struct store *s, const char *backup, uint64_t renew_ms,
                            struct failure *failure, struct backup_hold **ret_hold);
void backup_hold_end(struct backup_hold *h); /* NULL is allowed */

/* Lists the holds that are in force at store_ms, by the store's clock. tidies: removes the rest. */
int backup_hold_list(struct store *s, uint64_t store_ms, bool tidies, struct failure *failure,
                     struct store_list *ret_holds);
/* Returns a hold of the list that names `backup`, or NULL. */
const struct store_object *backup_hold_find(const struct store_list *holds, const char *backup);
