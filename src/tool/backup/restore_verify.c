#include "backup/restore_verify.h"

#include <errno.h>
#include <spawn.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

int restore_verify_table(const char *torcd, const char *path, struct failure *failure)
{
    char *argv[] = {(char *)torcd, (char *)"--verify-table", (char *)path, NULL};
    pid_t pid;
    int status, err = posix_spawn(&pid, torcd, NULL, NULL, argv, environ);
    if (err != 0)
        return failure_errno(failure, err, "can't run", torcd);
    while (waitpid(pid, &status, 0) < 0)
        if (errno != EINTR)
            return failure_errno(failure, errno, "can't wait for", torcd);
    if (WIFEXITED(status) && WEXITSTATUS(status) == EX_OK)
        return 0;
    if (WIFEXITED(status) && WEXITSTATUS(status) == EX_DATAERR)
        return failure_set(failure, ST_CORRUPT,
                           "%s is damaged, and nothing was restored. Other snapshots may be hard "
                           "links to the same file: use one without it, a copy from another disk, "
                           "or a backup.",
                           path);
    return failure_set(failure, ST_IO,
                       "%s could not be checked by %s, and nothing was restored. The file must be "
                       "readable, and torcd as new as this torc.",
                       path, torcd);
}
