/* Counts how many of many keys a server has, by EXISTS with a batch at a time: what a restore would
 * overwrite. */
#pragma once

#include "client/client.h"

#define BACKUP_PROBE_KEYS_MAX  256
#define BACKUP_PROBE_BYTES_MAX (32u << 10) /* a longer key is sent by itself */

struct backup_probe {    /* all zero at first */
    struct buffer bytes; /* of the keys that are not sent yet */
    size_t lengths[BACKUP_PROBE_KEYS_MAX], count;
    uint64_t found;
};

/* The client stays in one keyspace until backup_probe_finish(). */
int backup_probe_add(struct backup_probe *p, struct client *client, struct slice key,
                     struct failure *failure);
/* Adds the keys that were found to *inout_found, and begins again. */
int backup_probe_finish(struct backup_probe *p, struct client *client, struct failure *failure,
                        uint64_t *inout_found);
void backup_probe_free(struct backup_probe *p);
