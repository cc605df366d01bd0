/* Tells a person that a keyspace which was just created or altered tolerates no failure. The
 * server replies a plain OK, because programs compare that reply. */
#pragma once

#include "client/client.h"

/* After any command and its reply. Asks the server, and may print a warning to standard error. */
void tolerance_warn(struct client *client, size_t argc, const struct slice *argv,
                    const struct resp_reply *reply);
