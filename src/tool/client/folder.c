#include "client/folder.h"

#include <errno.h>
#include <string.h>

const char *folder_next(DIR *dir, const char *path, struct failure *failure, int *inout_st)
{
    while (*inout_st == 0) {
        errno = 0;
        const struct dirent *entry = readdir(dir);
        if (entry == NULL && errno != 0)
            *inout_st = failure_errno(failure, errno, "can't list", path);
        if (entry == NULL)
            break;
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            return entry->d_name;
    }
    return NULL;
}
