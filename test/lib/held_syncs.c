/* For LD_PRELOAD: all syncs wait while the file HELD_SYNCS exists, and writes go on. Otherwise a
 * sync does nothing, and takes SYNC_US microseconds. */
#include <stdlib.h>
#include <unistd.h>

int fsync(int fd)
{
    const char *flag = getenv("HELD_SYNCS"), *takes_us = getenv("SYNC_US");
    while (flag != NULL && access(flag, F_OK) == 0)
        usleep(10000);
    if (takes_us != NULL)
        usleep((useconds_t)strtoul(takes_us, NULL, 10));
    return 0;
}

int fdatasync(int fildes)
{
    return fsync(fildes);
}
