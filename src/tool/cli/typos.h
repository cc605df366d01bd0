/* Hints below a server's error: the command that a mistyped word may mean, and the option that
 * KEYSPACE did not understand. Programs compare error texts, so only a terminal gets them. */
#pragma once

#include "client/client.h"

/* May ask the server for COMMAND DOCS, so the connection must not be in a transaction. */
void typos_explain(struct client *client, size_t argc, const struct slice *argv,
                   const struct resp_reply *reply);
