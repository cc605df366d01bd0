/* Counts the keys that a restore would overwrite, with batched EXISTS commands. */
#pragma once

#include "client/client.h"

#define BACKUP_PROBE_KEYS_MAX  256
#define BACKUP_PROBE_BYTES_MAX (32u << 10) /* a longer key is sent by itself */

struct backup_probe {    /* all zero at first */
    struct buffer bytes; /* the keys that are not sent yet */
    size_t lengths[BACKUP_PROBE_KEYS_MAX], count;
    uint64_t found;
};

/* The client stays in one keyspace until backup_probe_finish(). */
int backup_probe_add(struct backup_probe *p, struct client *client, struct slice key,
                     struct failure *failure);
/* Adds the number of existing keys to *inout_found, and resets the probe. */
int backup_probe_finish(struct backup_probe *p, struct client *client, struct failure *failure,
                        uint64_t *inout_found);
void backup_probe_free(struct backup_probe *p);
