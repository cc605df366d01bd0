/* Of which cluster backups are. A store goes on with the cluster of its last backup: another one,
 * such as the new and empty one after a loss, makes backups there only once it was restored from
 * there, or somebody says so. Each cluster has an id, and so has a node alone; a node that stood
 * alone keeps its backups when it becomes a member.
 *
 *   follows/ID    that cluster may make the next backup */
#pragma once

#include "backup/backup_manifest.h"

#define BACKUP_FOLLOWS "follows/"

struct backup_origin { /* zeros: not known, as an older build does not say it */
    struct buffer ids; /* each of BACKUP_ID_CHARS: the cluster's, then those of its members */
};

int backup_origin_get(struct client *client, struct failure *failure,
                      struct backup_origin *ret_origin);
void backup_origin_free(struct backup_origin *o);
/* Whether a backup of that id may be of it: also where either is not known. */
bool backup_origin_may_be(const struct backup_origin *o, const char *id);
/* The id for a new backup; "": not known. */
void backup_origin_name(const struct backup_origin *o, char ret_id[BACKUP_ID_CHARS + 1]);

/* ST_EXISTS: the last backup there is of another cluster, and nothing says that this one follows.
 */
int backup_origin_check(struct store *s, const struct backup_origin *o, struct failure *failure);
/* It may make backups there from now on. *ret_new: it could not before. */
int backup_origin_follow(struct store *s, const struct backup_origin *o, struct failure *failure,
                         bool *ret_new);
/* Its first backup is there: the cluster that it followed can't make others. */
void backup_origin_followed(struct store *s, const struct backup_origin *o);
