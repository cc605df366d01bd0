/* For LD_PRELOAD: writes to RocksDB's log fail with ENOSPC while the file FULL_STORE exists. */
#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

ssize_t write(int fd, const void *buf, size_t n)
{
    char link[64], path[PATH_MAX] = "";
    const char *flag = getenv("FULL_STORE");
    snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    if (flag != NULL && access(flag, F_OK) == 0 && readlink(link, path, sizeof(path) - 1) > 0 &&
        fnmatch("*/rocks/*.log", path, 0) == 0) {
        errno = ENOSPC;
        return -1;
    }
    return syscall(SYS_write, fd, buf, n);
}
