/* torc backup: backups of a server, or of its whole cluster, in a directory or in S3
 * (objstore/store.h). How `create` and `verify --restore` went is told to the server.
 *
 *   create    store the moment at which it is asked for; only pages that changed are written
 *   list      what there is, and which of them were restored for a trial
 *   verify    read all of one; with --restore restore it into a server of its own, and compare
 *   restore   write all of one to the server
 *   prune     remove old ones, and the pages that only they had
 *
 * objstore/store.h lists the stored objects, and names the header that has the format of each.
 *
 * On SIGINT, SIGTERM and SIGHUP a command first removes its lock and its temporary files, and lets
 * the nodes drop their images. That takes some seconds if a node or the store does not answer.
 *
 * `create` runs as SCHED_IDLE. With kernel.sched_autogroup_enabled, Linux compares priorities only
 * within a session, so it then gives way only to processes of its own session. */
#pragma once

#include "client/args.h"
#include "client/client.h"

/* Returns the exit code. */
int backup_run(const struct args *args, struct client *client);
