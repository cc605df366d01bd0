/* A temporary file without a name, in $TMPDIR or /var/tmp, for bytes that may not fit in memory.
 * One thread may append while another reads. */
#pragma once

#include "base/buffer.h"
#include "client/failure.h"

struct temp_file { /* all zero: closed */
    bool is_open;
    int fd;
    _Atomic uint64_t bytes; /* appended so far */
};

/* The first call creates the file. */
int temp_file_append(struct temp_file *s, struct slice bytes, struct failure *failure);
/* Appends the bytes from `offset` on to *out: all that there are, or bytes_max. */
int temp_file_read(const struct temp_file *s, uint64_t offset, size_t bytes_max, struct buffer *out,
                   struct failure *failure);
/* Frees the disk space before `offset`, if the file system can. */
void temp_file_discard(const struct temp_file *s, uint64_t offset);
void temp_file_close(struct temp_file *s); /* it may be used again */
