/* The replies that a terminal gets as tables: those of CLUSTER LINKS, of CLUSTER ACCEPTLOSS without
 * FORCE, and of KEYSPACE LIST (keyspace_table.h). */
#pragma once

#include "client/client.h"

/* Prints the table in place of `reply`. Returns false, having printed nothing, for another command,
 * a reply of another shape, or a pipe. */
bool reply_tables_print(struct client *client, size_t argc, const struct slice *argv,
                        const struct resp_reply *reply);
