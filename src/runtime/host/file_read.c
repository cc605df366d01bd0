#include "host/file_read.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/status.h"

int file_read_whole(const char *path, size_t max_bytes, char **ret_text, size_t *ret_len)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return status_from_errno(errno);
    char *text = mem_alloc(max_bytes + 1);
    size_t len = 0;
    ssize_t n = 1;
    while (n > 0 && len <= max_bytes) {
        n = read(fd, text + len, max_bytes + 1 - len);
        len += n > 0 ? (size_t)n : 0;
    }
    int err = n < 0 ? errno : 0;
    close(fd);
    if (n < 0 || len > max_bytes) {
        free(text);
        return n < 0 ? status_from_errno(err) : ST_LIMIT;
    }
    *ret_text = text;
    *ret_len = len;
    return 0;
}
