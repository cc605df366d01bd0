/* Verifies the checksums of a snapshot's table file. Only torcd can read such files, so this runs
 * `torcd --verify-table FILE`. */
#pragma once

#include "client/failure.h"

/* ST_CORRUPT: the file is damaged. Any other failure: it could not be checked. */
int restore_verify_table(const char *torcd, const char *path, struct failure *failure);
