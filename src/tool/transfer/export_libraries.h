/* Finds the function libraries of an RDB export that use `server`, Valkey's name for Lua's `redis`.
 * Redis does not start on a snapshot whose library uses that name while it loads.
 *
 * The code is only split into tokens, not run. So a variable of that name can cause a warning. */
#pragma once

#include <stdbool.h>

#include "base/slice.h"
#include "client/failure.h"

/* `dump` is the reply of FUNCTION DUMP. Warns of each such library. With `for_redis` it fails
 * instead, if the library reads the global, and not a variable of its own. */
int export_libraries_check(struct slice dump, bool for_redis, struct failure *failure);
