/* KEYSPACE LIST as a table, for a terminal. Columns that no keyspace uses are left out, and
 * consecutive databases with the same options share a row. */
#pragma once

#include "client/client.h"

/* Prints the table in place of `reply`, for which it asks the server for the details. Returns
 * false, having printed nothing, for another command, an error, or a pipe. */
bool keyspace_table_print(struct client *client, size_t argc, const struct slice *argv,
                          const struct resp_reply *reply);
