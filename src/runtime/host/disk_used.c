#include "host/disk_used.h"

#include <fts.h>
#include <stddef.h>
#include <sys/stat.h>

#define BLOCK_BYTES 512 /* the unit of st_blocks on every file system */

uint64_t disk_used_bytes(const char *path, bool own)
{
    char *const roots[] = {(char *)(uintptr_t)path, NULL};
    FTS *files = fts_open(roots, FTS_PHYSICAL | FTS_NOCHDIR, NULL);
    uint64_t bytes = 0;
    if (files == NULL)
        return 0;
    for (const FTSENT *file; (file = fts_read(files)) != NULL;)
        if (file->fts_info == FTS_F && (!own || file->fts_statp->st_nlink == 1))
            bytes += (uint64_t)file->fts_statp->st_blocks * BLOCK_BYTES;
    fts_close(files);
    return bytes;
}
