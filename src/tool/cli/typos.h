/* Hints below a server's error: the command that a mistyped word may mean, and the option that
 * KEYSPACE did not understand. Programs compare error texts, so only a terminal gets them. */
#pragma once

#include "client/client.h"

/* If KEYSPACE found no name because it was given a database number, returns the words with the name
 * in its place, to be sent again and freed. Else NULL, as for all that deletes keys. */
struct slice *typos_resolve_number(struct client *client, size_t argc, const struct slice *argv,
                                   const struct resp_reply *reply);
/* May ask the server for COMMAND DOCS, so the connection must not be in a transaction. */
void typos_explain(struct client *client, size_t argc, const struct slice *argv,
                   const struct resp_reply *reply);
