/* `torc bench`: makes requests of a server, or of a cluster, and tells how long they took. */
#pragma once

#include "client/args.h"
#include "client/client.h"

int bench_run(const struct args *args, struct client *client);
