/* torc cluster join, leave, remove, replace, rebuild and moves: changes that can be watched. */
#pragma once

#include "client/args.h"
#include "client/client.h"

/* `what` is the word after "cluster". Returns the exit code. */
int cluster_change(const struct args *args, struct client *client, const char *what);
