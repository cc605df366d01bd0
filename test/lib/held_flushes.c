/* For LD_PRELOAD: syncs of table files wait while the file HELD_FLUSHES exists. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static void hold(int fd)
{
    char link[40], path[PATH_MAX] = "";
    const char *flag = getenv("HELD_FLUSHES");
    snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    if (flag == NULL || readlink(link, path, sizeof(path) - 1) < 0 || strstr(path, ".sst") == NULL)
        return;
    while (access(flag, F_OK) == 0)
        usleep(10000);
}

int fsync(int fd)
{
    hold(fd);
    return (int)syscall(SYS_fsync, fd);
}

int fdatasync(int fildes)
{
    hold(fildes);
    return (int)syscall(SYS_fdatasync, fildes);
}
