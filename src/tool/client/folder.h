/* Reads a directory so that an error is not taken for its end. */
#pragma once

#include <dirent.h>

#include "client/failure.h"

/* Returns the next entry, skipping "." and "..". Returns NULL at the end, on an error (which sets
 * *inout_st), or if *inout_st is already a failure. `path` is for the error message. */
const char *folder_next(DIR *dir, const char *path, struct failure *failure, int *inout_st);
