/* torc backup: backups of a server, or of its whole cluster, in a directory or in S3
 * (objstore/store.h). How `create` and `verify --restore` went is told to the server.
 *
 *   create    store the moment at which it is asked for; only pages that changed are written
 *   list      what there is, and which of them were restored for a trial
 *   verify    read all of one; with --restore restore it into a server of its own, and compare
 *   restore   write all of one to the server
 *   prune     remove old ones, and the pages that only they had */
#pragma once

#include "client/args.h"
#include "client/client.h"

/* Returns the exit code. */
int backup_run(const struct args *args, struct client *client);
