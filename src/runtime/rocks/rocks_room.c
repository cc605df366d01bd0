#include "rocks/rocks_room.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

/* Below level 0 a compaction is of some files and of those they overlap in the next level. */
#define COMPACT_BYTES_MAX (UINT64_C(1) << 30)
#define VICTIM_BYTES_MIN  (UINT64_C(512) << 20)
#define VICTIM_ROUNDS_MAX 16
#define STAT_BLOCK_BYTES  512
#define WAIT_FILES        40 /* at level 0: with more, ingests wait */
#define WAIT_MIB_MS       2  /* for each further file, and each MiB of rows */
#define WAIT_MAX_MS       10000

static uint64_t property(rocksdb_t *db, const char *name)
{
    uint64_t value = 0;
    return rocksdb_property_int(db, name, &value) == 0 ? value : 0;
}

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* Of lines "level files mebibytes" behind a head. */
static uint64_t table_bytes(rocksdb_t *db, uint64_t below_level0_max)
{
    char *text = rocksdb_property_value(db, "rocksdb.levelstats");
    uint64_t first = 0, others = 0;
    for (char *at = text; at != NULL && *at != '\0';) {
        unsigned level;
        unsigned long long files, mebibytes;
        if (sscanf(at, "%u %llu %llu", &level, &files, &mebibytes) == 3 && files > 0)
            *(level == 0 ? &first : &others) += (mebibytes + 1) << 20;
        at = strchr(at, '\n');
        at += at != NULL;
    }
    rocksdb_free(text);
    return first + least(others, below_level0_max);
}

uint64_t rocks_room_level0_bytes(rocksdb_t *db)
{
    return table_bytes(db, 0);
}

/* Copies of many small partitions leave many files, but little to compact. So level 0 counts as no
 * more files than it could have of the ingest's size. */
uint64_t rocks_room_wait_ms(uint64_t level0_files, uint64_t level0_bytes, uint64_t file_bytes,
                            uint64_t row_bytes)
{
    uint64_t files = least(level0_files, level0_bytes / (file_bytes + 1));
    uint64_t excess = files - least(files, WAIT_FILES);
    return least(excess * ((row_bytes >> 20) + 1) * WAIT_MIB_MS, WAIT_MAX_MS);
}

uint64_t rocks_room_blob_bytes(rocksdb_t *db)
{
    uint64_t bytes = property(db, "rocksdb.live-blob-file-size");
    return bytes - least(bytes, property(db, "rocksdb.live-blob-file-garbage-size"));
}

/* Each round of victims may rewrite all tables. So it is as large as they are, or there are few. */
uint64_t rocks_room_victim_bytes(rocksdb_t *db)
{
    uint64_t bytes = least(property(db, "rocksdb.live-sst-files-size"),
                           rocks_room_blob_bytes(db) / VICTIM_ROUNDS_MAX);
    return bytes > VICTIM_BYTES_MIN ? bytes : VICTIM_BYTES_MIN;
}

uint64_t rocks_room_compact_bytes(rocksdb_t *db)
{
    return table_bytes(db, COMPACT_BYTES_MAX) +
           least(rocks_room_blob_bytes(db), rocks_room_victim_bytes(db));
}

/* What is in the directory beyond the files of the newest version. One that is being taken over has
 * two names for a moment. */
uint64_t rocks_room_passing_bytes(rocksdb_t *db, const char *path)
{
    uint64_t all = 0, live = property(db, "rocksdb.live-sst-files-size") +
                             property(db, "rocksdb.live-blob-file-size");
    struct stat info;
    DIR *d = opendir(path);
    if (d == NULL)
        return 0;
    for (struct dirent *entry; (entry = readdir(d)) != NULL;)
        if ((strstr(entry->d_name, ".sst") != NULL || strstr(entry->d_name, ".blob") != NULL) &&
            fstatat(dirfd(d), entry->d_name, &info, 0) == 0)
            all += (uint64_t)info.st_blocks * STAT_BLOCK_BYTES;
    closedir(d);
    return all > live ? all - live : 0;
}

bool rocks_room_compacts(rocksdb_t *db)
{
    return property(db, "rocksdb.num-running-compactions") > 0;
}

void rocks_room_reclaim(rocksdb_t *db)
{
    static const char end[] = "\xff\xff\xff\xff";
    char *error = NULL;
    if (rocks_room_compacts(db))
        return;
    rocksdb_suggest_compact_range(db, "", 0, end, sizeof(end) - 1, &error);
    rocksdb_free(error); /* asked for again */
}
