/* Tells a person that a keyspace which was just created or altered tolerates no failure. The
 * server replies a plain OK, because programs compare that reply. */
#pragma once

#include "client/client.h"

/* Call after any command, with its reply. May query the server, and print a warning to stderr. */
void tolerance_warn(struct client *client, size_t argc, const struct slice *argv,
                    const struct resp_reply *reply);
