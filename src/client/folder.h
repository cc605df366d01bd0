/* Reads a directory so that an error is not taken for its end. */
#pragma once

#include <dirent.h>

#include "client/failure.h"

/* The next entry but "." and "..". NULL: there is none, or *inout_st is a failure, as it was before
 * or becomes now. `path` is for the failure's text. */
const char *folder_next(DIR *dir, const char *path, struct failure *failure, int *inout_st);
