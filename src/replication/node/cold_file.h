/* A file of the cold tier as one integer: the number in its name, and a bit for a blob file. */
#pragma once

#include <inttypes.h>
#include <stdio.h>

#define COLD_FILE_BLOB       (UINT64_C(1) << 63)
#define COLD_FILE_PATH_BYTES 40

/* Relative to the data directory. */
static inline const char *cold_file_path(uint64_t file, char path[COLD_FILE_PATH_BYTES])
{
    snprintf(path, COLD_FILE_PATH_BYTES, "rocks/%06" PRIu64 ".%s", file & ~COLD_FILE_BLOB,
             file & COLD_FILE_BLOB ? "blob" : "sst");
    return path;
}
