/* torc backup create: reads one moment of a server or its cluster, and stores the pages that are
 * new. The manifest is written last, so a backup is there whole or not at all. When a node is lost
 * while it is read, all begins again with a later moment; pages that are stored already are not
 * stored again. */
#pragma once

#include "backup/backup_manifest.h"

struct backup_made {
    char name[BACKUP_NAME_BYTES];
    uint64_t new_bytes; /* that had to be written */
};

/* partial: it may lack partitions that are down (backup/backup_partial.h).
 * ST_EXISTS: the last backup there is of another cluster (backup/backup_origin.h). */
int backup_create(struct client *client, struct store *store, bool partial, struct failure *failure,
                  struct backup_manifest *ret_manifest, struct backup_made *ret_made);
