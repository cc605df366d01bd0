/* torc export [FILE]: the keys of a keyspace as JSON Lines, a JSON array, CSV or TSV. A file is
 * written beside its name and takes it when it is complete and on disk; devices, FIFOs and the like
 * are written to. If keys have failed, the file is named FILE.incomplete instead. */
#pragma once

#include "client/args.h"
#include "client/client.h"

int export_run(const struct args *args, struct client *client);
