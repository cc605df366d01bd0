#include "transfer/temp_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static const char *folder(void)
{
    const char *given = getenv("TMPDIR");
    return given != NULL && given[0] != '\0' ? given : "/var/tmp"; /* /tmp is often memory */
}

static int fail(int err, struct failure *failure)
{
    return failure_set(
        failure, ST_IO,
        "can't use a temporary file in %s: %s. Set TMPDIR to a directory with free space.",
        folder(), strerror(err));
}

int temp_file_append(struct temp_file *s, struct slice bytes, struct failure *failure)
{
    if (!s->is_open) {
        char path[PATH_MAX];
        snprintf(path, sizeof(path), "%s/torc-XXXXXX", folder());
        s->fd = mkostemp(path, O_CLOEXEC);
        if (s->fd < 0)
            return fail(errno, failure);
        s->is_open = true;
        unlink(path);
    }
    for (size_t at = 0; at < bytes.len;) {
        ssize_t n = write(s->fd, bytes.data + at, bytes.len - at);
        if (n < 0 && errno != EINTR)
            return fail(errno, failure);
        at += n > 0 ? (size_t)n : 0;
    }
    s->bytes += bytes.len;
    return 0;
}

int temp_file_read(const struct temp_file *s, uint64_t offset, size_t bytes_max, struct buffer *out,
                   struct failure *failure)
{
    uint64_t end = s->bytes;
    if (end > offset + bytes_max)
        end = offset + bytes_max;
    while (offset < end) {
        ssize_t n = pread(s->fd, buffer_reserve(out, end - offset), end - offset, (off_t)offset);
        if (n <= 0)
            return fail(n < 0 ? errno : EIO, failure);
        out->len += (size_t)n;
        offset += (size_t)n;
    }
    return 0;
}

void temp_file_discard(const struct temp_file *s, uint64_t offset)
{
    if (offset > 0)
        fallocate(s->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, (off_t)offset);
}

void temp_file_close(struct temp_file *s)
{
    if (s->is_open)
        close(s->fd);
    s->is_open = false;
    s->bytes = 0;
}
