/* The checksums of a snapshot's table file. Only torcd has the code that reads such files, so it is
 * run for each: torcd --verify-table FILE. */
#pragma once

#include "client/failure.h"

/* ST_CORRUPT: the file is damaged. Any other failure: it could not be checked. */
int restore_verify_table(const char *torcd, const char *path, struct failure *failure);
