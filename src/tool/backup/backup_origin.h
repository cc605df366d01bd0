/* Tracks which cluster a store's backups come from. Only the cluster of the latest backup may add
 * more. Another cluster, such as an empty replacement, must first be restored from the store, or
 * use --new-cluster. Clusters and standalone nodes have ids. A standalone node keeps its backups
 * when it becomes a cluster member.
 *
 *   follows/ID    that cluster may make the next backup; holds the name of the latest one
 *
 * The right ends with the next backup or point in time of any cluster. So a cluster that was
 * restored as a rehearsal loses it when the original backs up again. */
#pragma once

#include "backup/backup_manifest.h"

#define BACKUP_FOLLOWS "follows/"

struct backup_origin { /* all zero: unknown, as the user may not ask */
    struct buffer ids; /* the cluster's id, then its members'; BACKUP_ID_CHARS each */
};

int backup_origin_get(struct client *client, struct failure *failure,
                      struct backup_origin *ret_origin);
void backup_origin_free(struct backup_origin *o);
bool backup_origin_is_cluster(const struct backup_origin *o); /* false if unknown */
/* Whether a backup with cluster id `id` may come from `o`. True if either is unknown. */
bool backup_origin_may_be(const struct backup_origin *o, const char *id);
/* The id for a new backup; "": not known. */
void backup_origin_name(const struct backup_origin *o, char ret_id[BACKUP_ID_CHARS + 1]);

/* Returns ST_EXISTS if the latest backup is from another cluster and `o` has no follows/ mark. */
int backup_origin_check(struct store *s, const struct backup_origin *o, struct failure *failure);
/* Allows `o` to make backups in the store. *ret_new: it was not allowed before. */
int backup_origin_follow(struct store *s, const struct backup_origin *o, struct failure *failure,
                         bool *ret_new);
/* Removes the marks after a backup or a point in time. `spared` keeps its own, since a partial
 * backup does not make the store its cluster's; it may be NULL. */
void backup_origin_followed(struct store *s, const struct backup_origin *spared);
