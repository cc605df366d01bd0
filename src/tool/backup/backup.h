/* torc backup: backups of a server, or of its whole cluster, in a directory or in S3
 * (objstore/store.h). The results of `create` and `verify --restore` are reported to the server.
 *
 *   create    store a snapshot of the current data; only pages that changed are written
 *   list      show the backups, and which of them have passed a trial restore
 *   verify    read a whole backup; with --restore, restore it to a temporary server and compare
 *   restore   write a backup to the server
 *   prune     remove old backups, and the pages that only they use
 *
 * objstore/store.h lists the stored objects, and names the header that has the format of each.
 *
 * On SIGINT, SIGTERM and SIGHUP a command first removes its lock and its temporary files, and lets
 * the nodes drop their images. That takes some seconds if a node or the store does not answer.
 *
 * `create` runs at a lower priority. With kernel.sched_autogroup_enabled, Linux compares priorities
 * only within a session, so it then yields only to processes of its own session. */
#pragma once

#include "client/args.h"
#include "client/client.h"

/* Returns the exit code. */
int backup_run(const struct args *args, struct client *client);
