/* Reads a user's text file by its path, as text_read() in base/text.h decodes it.
 *
 * Both functions put UTF-8 into the empty buffer `out`. On failure they set `why`, and return
 * ST_INVALID for bytes that are no text, ST_LIMIT, or the status of the system's error. The files
 * may hold secrets, so all copies but `out` are overwritten. */
#pragma once

#include "base/text.h"

/* ST_LIMIT: the file is longer than bytes_max. */
int text_file_read(const char *path, size_t bytes_max, struct buffer *out,
                   char why[TEXT_WHY_BYTES]);

/* Reads the first line, without its end. A NULL path is the standard input. Of UTF-8, nothing is
 * consumed after the first LF, so a pipe keeps the rest for its next reader. ST_LIMIT: the line is
 * longer than bytes_max. */
int text_file_first_line(const char *path, size_t bytes_max, struct buffer *out,
                         char why[TEXT_WHY_BYTES]);
