/* Gives a new backup its name, and stores its manifest: backup_manifest_put().
 *
 * Backups of one second compete for a name. A process first claims the name with a lock, and then
 * looks for other claims and for a manifest. Of two processes at least one sees the other, and
 * takes the next name. That needs no conditional write, which some stores lack or ignore. The write
 * is conditional all the same, since older builds make no claims. */
#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "backup/backup_order.h"
#include "backup/backup_partial.h"

#define CLAIM       "running/create-" /* so it expires like any lock (backup/backup_turns.h) */
#define NAMES_TRIED 100

/* Returns ST_EXISTS if the name or a later one of its second is taken: older builds sort by name.
 */
static int put_named(struct store *s, const struct backup_manifest *m, const char *name,
                     struct failure *failure)
{
    char claims[STORE_NAME_BYTES_MAX / 2], claim[STORE_NAME_BYTES_MAX + 1];
    char object[STORE_NAME_BYTES_MAX + 1];
    struct store_list locks = {0}, backups = {0};
    struct failure ignored; /* a leftover claim expires after an hour */
    snprintf(claims, sizeof(claims), CLAIM "%s.", name);
    snprintf(claim, sizeof(claim), "%s%08x", claims, (unsigned)randombytes_random());
    backup_manifest_object(name, object);
    int st = store_touch(s, claim, failure);
    if (st == 0)
        st = store_list(s, "running/", failure, &locks);
    for (size_t i = 0; i < locks.count; i++)
        if (strncmp(locks.items[i].name, claims, strlen(claims)) == 0 &&
            strcmp(locks.items[i].name, claim) != 0)
            st = ST_EXISTS;
    if (st == 0) /* after the claims, which are removed only once their manifest is stored */
        st = backup_partial_list_all(s, failure, &backups);
    for (size_t i = 0; i < backups.count && st == 0; i++)
        if (strncmp(backups.items[i].name, object, BACKUP_FOLDER_BYTES + BACKUP_SECOND_CHARS) == 0)
            st = strcmp(backups.items[i].name, object) >= 0 ? ST_EXISTS : 0;
    if (st == 0)
        st = backup_order_place(s, &backups, m->previous, name, failure);
    if (st == 0)
        st = backup_manifest_put_new(s, object, m, failure);
    store_remove(s, claim, &ignored);
    store_list_free(&locks);
    store_list_free(&backups);
    return st;
}

int backup_manifest_put(struct store *s, const struct backup_manifest *m, struct failure *failure,
                        char ret_name[BACKUP_NAME_BYTES])
{
    char moment[BACKUP_NAME_BYTES];
    backup_manifest_name(m->moment_ms, moment);
    if (m->lack_count > 0)
        strcat(moment, BACKUP_PARTIAL_ENDING);
    for (unsigned i = 1; i < NAMES_TRIED; i++) {
        snprintf(ret_name, BACKUP_NAME_BYTES, i == 1 ? "%.30s" : "%.30s-%02u", moment, i);
        int st = put_named(s, m, ret_name, failure);
        if (st != ST_EXISTS)
            return st;
    }
    return failure_set(failure, ST_EXISTS, "there are too many backups of %s already.", moment);
}
