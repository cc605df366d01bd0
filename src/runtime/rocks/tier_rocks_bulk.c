/* Files of rows on their way into RocksDB, and of deleted ranges, which hold nothing but range
 * tombstones. All files of a bulk are ingested at once.
 *
 * Files being written are in <path>/bulk/; what is found there at open is debris of a crash.
 *
 * Ingests are not held back by RocksDB's own write stalls, so rocks_bulk_finish() waits by itself
 * while level 0 is far behind: the flush then takes longer, the table fills, and writers are
 * slowed. */
#include <stdlib.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/status.h"
#include "rocks/rocks_options.h"
#include "rocks/rocks_room.h"
#include "rocks/tier_rocks.h"
#include "rocks/tier_rocks_private.h"
#include "store/pace.h"
#include "store/record.h"

#define BULK_FILE_BYTES     (256u << 20) /* fewer files at level 0 for a big flush */
#define ROOM_LOOK_BYTES     (1u << 20) /* the disk's room is looked at each time so much is written */
#define LEVEL0_WAIT_STEP_MS 20
#define LONG_ROWS_WAIT_MS   10000
#define COMPACT_BEGIN_MS    500
#define KEEP_WAIT_STEP_MS   1
#define STALE_BYTES_MIN     (4u << 20)

struct rocks_bulk { /* struct tier_bulk */
    struct tier_rocks *rocks;
    rocksdb_sstfilewriter_t *writer; /* NULL between files */
    char **files;
    size_t files_count, files_cap;
    uint64_t looked_bytes; /* of the file being written, when the disk's room was last looked at */
    uint64_t row_bytes, file_bytes; /* of the bulk, before and after compression */
    uint64_t longest_bytes;         /* of its values */
    bool expires;                   /* some of its rows do */
};

int rocks_bulk(struct tier *t, struct tier_bulk **ret_bulk)
{
    struct rocks_bulk *b = mem_zalloc(sizeof(*b));
    b->rocks = rocks_of(t);
    *ret_bulk = (struct tier_bulk *)b;
    return 0;
}

static int bulk_open_file(struct rocks_bulk *b)
{
    struct tier_rocks *r = b->rocks;
    BUFFER_AUTO struct buffer path = {0};
    buffer_printf(&path, "%s/%llu.sst", r->bulk_dir,
                  (unsigned long long)atomic_fetch_add(&r->next_file, 1));
    buffer_append_u8(&path, 0);
    if (b->files_count == b->files_cap) {
        b->files_cap = b->files_cap > 0 ? b->files_cap * 2 : 8;
        b->files = mem_realloc(b->files, b->files_cap * sizeof(*b->files));
    }
    b->files[b->files_count++] = mem_strdup((const char *)path.data);
    b->writer = rocksdb_sstfilewriter_create(r->env_options, r->sst_options);
    char *error = NULL;
    rocksdb_sstfilewriter_open(b->writer, (const char *)path.data, &error);
    return rocks_status(r, error);
}

static int bulk_close_file(struct rocks_bulk *b)
{
    char *error = NULL;
    uint64_t bytes = 0;
    rocksdb_sstfilewriter_finish(b->writer, &error);
    rocksdb_sstfilewriter_file_size(b->writer, &bytes);
    b->file_bytes += bytes;
    rocksdb_sstfilewriter_destroy(b->writer);
    b->writer = NULL;
    return rocks_status(b->rocks, error);
}

/* A bulk that finds no room fails in the end: before, it would have taken the last of it from those
 * who need little. */
static int bulk_room(struct rocks_bulk *b, uint64_t file_bytes)
{
    struct statvfs fs;
    if (file_bytes > 0 && file_bytes - b->looked_bytes < ROOM_LOOK_BYTES)
        return 0;
    b->looked_bytes = file_bytes;
    uint64_t keep_bytes = atomic_load(&b->rocks->keep_free_bytes);
    if (keep_bytes == 0 || statvfs(b->rocks->bulk_dir, &fs) != 0)
        return 0;
    return (uint64_t)fs.f_bavail * fs.f_frsize < keep_bytes ? ST_NOSPACE : 0;
}

int rocks_bulk_add(struct tier_bulk *bulk, struct slice row, struct slice value)
{
    struct rocks_bulk *b = (struct rocks_bulk *)bulk;
    if (b->writer == NULL) {
        int st = bulk_room(b, 0);
        if (st == 0)
            st = bulk_open_file(b);
        if (st != 0)
            return st;
    }
    pace_row(row.len + value.len);
    b->row_bytes += row.len + value.len;
    b->longest_bytes = value.len > b->longest_bytes ? value.len : b->longest_bytes;
    b->expires |= value.len > 0 && (value.data[0] & RECORD_EXPIRES);
    char *error = NULL;
    rocksdb_sstfilewriter_put(b->writer, (const char *)row.data, row.len, (const char *)value.data,
                              value.len, &error);
    if (error != NULL)
        return rocks_status(b->rocks, error);
    uint64_t bytes = 0;
    rocksdb_sstfilewriter_file_size(b->writer, &bytes);
    return bytes >= BULK_FILE_BYTES ? bulk_close_file(b) : bulk_room(b, bytes);
}

/* Frees the bulk; the files go too unless RocksDB has taken them over. */
void rocks_bulk_abort(struct tier_bulk *bulk)
{
    struct rocks_bulk *b = (struct rocks_bulk *)bulk;
    if (b == NULL)
        return;
    if (b->writer != NULL)
        rocksdb_sstfilewriter_destroy(b->writer);
    for (size_t i = 0; i < b->files_count; i++) {
        unlink(b->files[i]);
        free(b->files[i]);
    }
    free(b->files);
    free(b);
}

static void level0_wait(const struct rocks_bulk *b)
{
    const struct timespec step = {.tv_nsec = LEVEL0_WAIT_STEP_MS * 1000000L};
    struct tier_rocks *r = b->rocks;
    for (uint64_t ms = LEVEL0_WAIT_STEP_MS;
         !atomic_load(&r->compact_later) &&
         ms <= rocks_room_wait_ms(rocks_level0_files(r), rocks_room_level0_bytes(r->db),
                                  b->file_bytes, b->row_bytes);
         ms += LEVEL0_WAIT_STEP_MS)
        nanosleep(&step, NULL);
}

/* The files at level 0 are taken to be those of the latest ingests. */
static bool long_rows_fit(const struct rocks_bulk *b)
{
    struct tier_rocks *r = b->rocks;
    uint64_t files = rocks_level0_files(r), last = atomic_load(&r->long_rows.ingests);
    uint64_t bytes = b->longest_bytes, most = atomic_load(&r->long_rows.bytes_max);
    for (uint64_t i = 0; i < files && i < LONG_ROWS_INGESTS; i++)
        bytes += atomic_load(&r->long_rows.bytes[(last - i) % LONG_ROWS_INGESTS]);
    return most == 0 || files == 0 || bytes <= most || b->longest_bytes < most / LONG_ROWS_INGESTS;
}

/* Has level 0 compacted before it gets too many long rows. The wait ends if no compaction runs, as
 * on a full disk or during a repair. */
static void long_rows_wait(const struct rocks_bulk *b)
{
    const struct timespec step = {.tv_nsec = LEVEL0_WAIT_STEP_MS * 1000000L};
    struct tier_rocks *r = b->rocks;
    if (long_rows_fit(b) || atomic_load(&r->compact_later))
        return;
    atomic_fetch_add(&r->long_rows.waiters, 1);
    for (unsigned ms = 0, idle_ms = 0;
         ms < LONG_ROWS_WAIT_MS && idle_ms < COMPACT_BEGIN_MS && !long_rows_fit(b);
         ms += LEVEL0_WAIT_STEP_MS) {
        tier_rocks_level0_files(&r->base, 1); /* what fails is tried again */
        nanosleep(&step, NULL);
        idle_ms = rocks_room_compacts(r->db) ? 0 : idle_ms + LEVEL0_WAIT_STEP_MS;
    }
    atomic_fetch_sub(&r->long_rows.waiters, 1);
}

/* Blocks of deleted files stay cached until the cache is full. So it is cleared once it holds twice
 * as much as all files together, uncompressed. */
void rocks_cache_clear_if_stale(struct tier_rocks *r)
{
    uint64_t cached = rocksdb_cache_get_usage(r->cache), raw[2];
    uint64_t files_bytes = rocks_property(r, "rocksdb.total-sst-files-size");
    if (cached < STALE_BYTES_MIN || cached / 2 < files_bytes)
        return;
    rocks_files_sums(r, (const char *const[]){"raw key size=", "raw value size="}, 2, raw);
    if ((raw[0] > 0 || files_bytes == 0) && cached / 2 > raw[0] + raw[1]) /* 0: unknown */
        rocks_cache_clear(r->cache);
}

static int bulk_ingest(struct rocks_bulk *b)
{
    struct tier_rocks *r = b->rocks;
    level0_wait(b);
    long_rows_wait(b);
    uint64_t number = atomic_fetch_add(&r->long_rows.ingests, 1) + 1;
    atomic_store(&r->long_rows.bytes[number % LONG_ROWS_INGESTS], b->longest_bytes);
    int st = rocks_ingest(r, (const char *const *)b->files, b->files_count);
    atomic_store(&r->changed, true);
    atomic_store(&r->gets, 0);
    if (st == 0)
        rocks_cache_clear_if_stale(r);
    return st;
}

/* Before the first of such rows is there. */
static int expiring_remember(struct tier_rocks *r)
{
    if (atomic_load(&r->expiring))
        return 0;
    int st = rocks_put_meta(&r->base, slice_str(EXPIRING_NAME), slice_str("1"));
    if (st == 0)
        atomic_store(&r->expiring, true);
    return st;
}

/* The same for deletes that have to stay. Two threads that flush at once store the set one after
 * the other, so that the later one is the one that is there. */
static int keep_remember(struct tier_rocks *r)
{
    const struct timespec step = {.tv_nsec = KEEP_WAIT_STEP_MS * 1000000L};
    BUFFER_AUTO struct buffer value = {0};
    uint64_t changes;
    int st = 0;
    while (atomic_flag_test_and_set(&r->keep_storing))
        nanosleep(&step, NULL);
    if (tier_keep_changed(&r->base.keep, &value, &changes)) {
        st = rocks_put_meta(&r->base, slice_str(TIER_KEEP_NAME), buffer_slice(&value));
        if (st == 0)
            tier_keep_stored(&r->base.keep, changes);
    }
    atomic_flag_clear(&r->keep_storing);
    return st;
}

int rocks_bulk_finish(struct tier_bulk *bulk)
{
    struct rocks_bulk *b = (struct rocks_bulk *)bulk;
    int st = b->writer != NULL ? bulk_close_file(b) : 0;
    if (st == 0 && b->expires)
        st = expiring_remember(b->rocks);
    if (st == 0)
        st = keep_remember(b->rocks);
    const struct tier_policy *policy = &b->rocks->policy;
    if (st == 0 && b->files_count > 0 && policy->sync_log != NULL)
        st = policy->sync_log(policy->ctx);
    if (st == 0 && b->files_count > 0) {
        /* Before, not after: rows must never be there while empty() says there are none. */
        atomic_store(&b->rocks->filled, true);
        st = bulk_ingest(b);
    }
    rocks_bulk_abort(bulk);
    return st;
}

int rocks_drop_ranges(struct tier *t, const struct tier_range *ranges, size_t count)
{
    struct tier_rocks *r = rocks_of(t);
    if (count == 0 || !atomic_load(&r->filled))
        return 0;
    struct tier_bulk *bulk = NULL;
    rocks_bulk(t, &bulk);
    struct rocks_bulk *b = (struct rocks_bulk *)bulk;
    int st = bulk_open_file(b);
    for (size_t i = 0; st == 0 && i < count; i++) {
        char *error = NULL;
        rocksdb_sstfilewriter_delete_range(b->writer, (const char *)ranges[i].start.data,
                                           ranges[i].start.len, (const char *)ranges[i].end.data,
                                           ranges[i].end.len, &error);
        st = rocks_status(r, error);
    }
    if (st != 0) {
        rocks_bulk_abort(bulk);
        return st;
    }
    rocks_purge_note_drop(r, ranges, count);
    st = rocks_bulk_finish(bulk);
    if (st != 0)
        return st;
    atomic_store(&r->opened_rows, 0);
    /* The ranges are gone for every reader. The rest is only about getting the space back soon, so
     * its failure is nobody's concern. */
    char *error = NULL;
    rocksdb_suggest_compact_range(r->db, (const char *)ranges[0].start.data, ranges[0].start.len,
                                  (const char *)ranges[count - 1].end.data,
                                  ranges[count - 1].end.len, &error);
    rocksdb_free(error);
    return 0;
}

void rocks_tidy(struct tier *t, const struct tier_range *range)
{
    char *error = NULL;
    rocksdb_suggest_compact_range(rocks_of(t)->db, (const char *)range->start.data,
                                  range->start.len, (const char *)range->end.data, range->end.len,
                                  &error);
    rocksdb_free(error);
}
