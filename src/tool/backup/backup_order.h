/* The order in which backups were made. A backup's name is the time of a server's clock, which may
 * have been wrong. So backups sort by their serial first, and then by name.
 *
 *   serials/N-NAME    an empty object: backup NAME has serial N
 *
 * A backup without such an object has the highest serial of the names before its own, or 0. So it
 * sorts by its name. A new backup gets a higher serial only if its name would sort it before the
 * latest one, so most stores have no such objects.
 *
 * They are never removed, since later backups take their serial from them. They are apart from the
 * manifests, so that two listings give the order. Older builds ignore them, and sort by name. */
#pragma once

#include "backup/backup_manifest.h"

#define BACKUP_SERIALS "serials/"

struct backup_order { /* all zero: backups sort by name */
    struct store_list serials;
};

int backup_order_get(struct store *s, struct failure *failure, struct backup_order *ret_order);
void backup_order_free(struct backup_order *o);
uint64_t backup_order_serial(const struct backup_order *o, const char *name);
/* Whether backup `a` was made before backup `b`. */
bool backup_order_is_before(const struct backup_order *o, const char *a, const char *b);

/* Sorts a list of manifests, oldest first. store_list_find() can't search it afterwards. */
int backup_order_sort(struct store *s, struct failure *failure, struct store_list *backups);
/* Makes the new backup `name` sort after `previous`, and changes the order of no other `backups`.
 * Call it before the manifest is stored. */
int backup_order_place(struct store *s, const struct store_list *backups, const char *previous,
                       const char *name, struct failure *failure);
