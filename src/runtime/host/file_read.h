/* Reads a small file that an operator has named. It may be a pipe or a link. */
#pragma once

#include <stddef.h>

/* The caller frees *ret_text, which is not NUL-terminated. ST_LIMIT: the file exceeds max_bytes. */
int file_read_whole(const char *path, size_t max_bytes, char **ret_text, size_t *ret_len);
