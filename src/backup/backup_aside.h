/* A backup that is made beside an archive of points in time: by a process of its own, so points go
 * on while it reads and stores everything. It ends with the archive, however that ends. */
#pragma once

#include <sys/types.h>

#include "client/client.h"
#include "objstore/store.h"

struct backup_aside { /* zeros at first */
    pid_t pid;        /* 0: none is being made */
    uint64_t begun_ms, rest_until_ms;
};

/* Makes a backup, and reports it. */
typedef int backup_aside_fn(struct client *client, struct store *store, struct failure *failure);

/* Unless one is being made, or the last one failed a short time ago: that is said by its process,
 * and reported. Nothing may be on its way into the store. */
void backup_aside_begin(struct backup_aside *a, backup_aside_fn *make, const struct client *client,
                        const struct store *store);
/* Ends one that is being made. */
void backup_aside_end(struct backup_aside *a);
