/* A background backup during an archive of points in time. It runs in a child process, so the
 * archive keeps making points. The child ends with the archive, however that ends. */
#pragma once

#include <sys/types.h>

#include "client/client.h"
#include "objstore/store.h"

struct backup_aside { /* zero-initialize */
    pid_t pid;        /* 0: no backup is running */
    uint64_t begun_ms, rest_until_ms;
};

/* Makes a backup, and reports it. */
typedef int backup_aside_fn(struct client *client, struct store *store, struct failure *failure);

/* Starts a backup, unless one is running or the last one failed recently. The child prints and
 * reports its own failure. No write to the store may be in flight. */
void backup_aside_begin(struct backup_aside *a, backup_aside_fn *make, const struct client *client,
                        const struct store *store);
/* Stops the running backup, if any. */
void backup_aside_end(struct backup_aside *a);
