/* torc import redis://...: copies the keys of a running server, with their expiries. */
#pragma once

#include "client/args.h"
#include "client/client.h"

int migrate_redis_run(const struct args *args, struct client *target);
