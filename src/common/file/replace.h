/* Replaces a file that belongs to a user, so that a crash leaves its old or its new content.
 *
 * The new content is written to TARGET.NUMBER.tmp, which is created exclusively, and then renamed.
 * Symbolic links stay, and the file that they lead to is replaced. That file keeps its mode and its
 * ACL, and its owner and group as far as the process may set them. If the group can't be kept, the
 * new group gets no more rights than other users had.
 *
 * Not kept: other hard links, which go on showing the old content.
 *
 * Each function returns 0 or an errno value. */
#pragma once

#include <limits.h>
#include <sys/types.h>

#include "base/slice.h"

struct replacement {
    char target[PATH_MAX]; /* the file that the path leads to */
    char temporary[PATH_MAX];
    int fd; /* of `temporary`, open for appending */
};

/* `mode` is for a file that does not exist yet, and the umask applies to it. Fails with EINVAL if
 * the path leads to anything but a regular file. A failure leaves nothing to cancel. */
int replace_begin(struct replacement *r, const char *path, mode_t mode);
/* Each closes r->fd, and leaves no temporary file. */
int replace_commit(struct replacement *r);
void replace_cancel(struct replacement *r);

/* All steps, for content that is in memory. */
int replace_file(const char *path, mode_t mode, struct slice content);
