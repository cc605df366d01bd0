/* `torc bench`: sends requests to a server or a cluster, and reports their latency. */
#pragma once

#include "client/args.h"
#include "client/client.h"

int bench_run(const struct args *args, struct client *client);
