/* Loads the function libraries of a backup into the target. */
#pragma once

#include "client/client.h"

/* `dump` is a payload of FUNCTION DUMP. Its libraries replace those of the same names. Another
 * library that has one of their functions is removed if `replaces`, and else makes this fail. If
 * the server refuses the dump, its libraries stay as they were. */
int backup_libraries_put(struct client *client, struct slice dump, bool replaces,
                         struct failure *failure);
