/* import --dry-run builds the commands of the real run. This module predicts the server's answer to
 * each, and never lets the server run one.
 *
 * Each command is compared with the server's limits and the keyspace's mode, and its scores and
 * entry ids are parsed. Rights are tried once for each command name in a keyspace.
 *
 * Not predicted: whether all data fits on the disk, limits of time, rights that differ from key to
 * key, and whether the user may create a missing keyspace. */
#pragma once

#include "client/limits.h"
#include "client/sink.h"
#include "types/stream_id.h"

struct dry_run {
    struct client *client; /* NULL: the server is not asked, and the default limits apply */
    struct limits limits;
    uint64_t bulk_bytes_max, command_bytes_max;
    bool warned_of_rights;
    struct stream_id last_id; /* the current key's last stream entry id */

    /* State of the current keyspace: */
    unsigned tried; /* commands whose rights were checked, one bit each */
    bool is_new;    /* the real run would create the keyspace */
    bool has_siblings;
    char collections_error[200]; /* "": the keyspace accepts collections */
};

/* Takes over the sink's commands. Fails if the server refuses the given credentials or keyspace.
 * Only warns if the server is unreachable, or requires a password and none was given. */
int dry_run_begin(struct dry_run *d, struct client *client, struct sink *sink,
                  struct failure *failure);
/* The dry run's replacement for keyspaces_use(). It creates nothing. */
int dry_run_use(struct dry_run *d, const char *keyspace, struct failure *failure);
