/* Commands typed at a terminal, or piped in, one a line. */
#pragma once

#include "client/args.h"
#include "client/client.h"

/* Returns the exit code: at a terminal 0; else 2 when any line failed. */
int repl_run(const struct args *args, struct client *client);
