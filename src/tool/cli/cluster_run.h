/* torc status, torc ring and torc cluster: pages about the cluster, and changes that are watched.
 */
#pragma once

#include "client/args.h"
#include "client/client.h"

/* Exit codes of torc status beyond those of all commands (failure.h). */
#define CLUSTER_EXIT_DEGRADED 1 /* everything is served, something is not as it should be */
#define CLUSTER_EXIT_DOWN     3 /* something can't be served */

int cluster_run(const struct args *args, struct client *client);
/* A line about the server for who begins to type commands, and what to do next about its cluster;
 * nothing when it says nothing of that kind. */
void cluster_run_greet(struct client *client);
