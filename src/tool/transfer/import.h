/* torc import FILE: JSON Lines, CSV or a snapshot of Redis into a keyspace. */
#pragma once

#include "client/args.h"
#include "client/client.h"

/* Returns the exit code. Addresses (redis://...) go to migrate_redis_run(). */
int import_run(const struct args *args, struct client *client);
