/* The cold tier on RocksDB, through its C API.
 *
 * Data rows only ever arrive as sorted SST files that are ingested (tier_rocks_bulk.c), never
 * through RocksDB's own memtable: so there is no write-ahead log for them, an ingest never has to
 * flush a memtable, and one manifest write makes a whole bulk visible and durable. Only meta rows
 * (few, small) go through memtable and WAL, under a prefix that no partition has.
 *
 * What policy lets go leaves with the compaction that meets it. The last level meets none by
 * itself: tier_rocks_purge() has those of its files compacted of which much may go, and
 * tier_rocks_rewrite() all by age, once rows that expire have been there, which a meta row
 * remembers. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/status.h"
#include "rocks/rocks_errors.h"
#include "rocks/rocks_files.h"
#include "rocks/rocks_heal.h"
#include "rocks/rocks_large.h"
#include "rocks/rocks_options.h"
#include "rocks/rocks_reads.h"
#include "rocks/rocks_room.h"
#include "rocks/tier_rocks.h"
#include "rocks/tier_rocks_private.h"
#include "store/pace.h"

#define SCAN_READAHEAD_BYTES (256u << 10)
#define FULL_TRY_MS          10000
#define FULL_REST_MS         60000
#define PAUSED_FILES_MAX     2000   /* at level 0; beyond, compactions no longer wait for healing */
#define READ_MOSTLY_GETS     200000 /* without a flush in between */
#define PROBE_BYTES          256 /* compacting this much costs about as much as checking one filter */

struct rocks_iter { /* struct tier_iter */
    struct tier_rocks *rocks;
    rocksdb_iterator_t *it;
    rocksdb_readoptions_t *read;
    struct buffer start, end; /* the bounds; RocksDB keeps pointers to them */
    struct rocks_gap range;   /* the same, for rocks_large_skip() */
    int st;                   /* the first failure, with which every later call ends */
    bool reverse, once;
    bool positioned; /* a row (or the end) is at hand and was not returned yet */
    bool moving;     /* the row at hand was returned: move on first */
};

static bool starts(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static bool tells(const char *text, int error)
{
    return strstr(text, strerror(error)) != NULL;
}

/* RocksDB's C API tells errors as text only: "<code>: <message>: <what strerror() says>".
 * Never ST_NOTFOUND, which callers take for an absent row or the end of the rows. */
static int status_of(const char *text)
{
    if (tells(text, ENOSPC) || tells(text, EDQUOT) || strstr(text, "NoSpace") != NULL)
        return ST_NOSPACE;
    if (starts(text, "Corruption"))
        return ST_CORRUPT;
    if (starts(text, "Operation timed out"))
        return ST_AGAIN;
    if (starts(text, "IO error: While lock file: ") || /* by another process, by this one */
        starts(text, "IO error: lock hold by current process"))
        return ST_LOCKED;
    if (tells(text, EMFILE) || tells(text, ENFILE) || tells(text, ENOMEM))
        return ST_SCARCE;
    return ST_IO;
}

/* Turns an error string into a status and frees it; 0 when there is none. */
int rocks_status(struct tier_rocks *r, char *error)
{
    if (error == NULL)
        return 0;
    int st = status_of(error);
    if ((st == ST_CORRUPT || st == ST_IO || st == ST_SCARCE) && r->policy.failed != NULL)
        r->policy.failed(r->policy.ctx, st, error);
    rocksdb_free(error);
    return st;
}

/* --- points --- */

static int rocks_get(struct tier *t, struct slice row, bool cached_only, struct buffer *out)
{
    struct tier_rocks *r = rocks_of(t);
    char *error = NULL;
    atomic_fetch_add_explicit(&r->gets, 1, memory_order_relaxed);
    rocks_reads_wait(!cached_only);
    rocksdb_pinnableslice_t *value =
        rocksdb_get_pinned(r->db, r->read, (const char *)row.data, row.len, &error);
    rocks_reads_wait(true);
    if (error != NULL)
        return rocks_status(r, error);
    if (value == NULL)
        return ST_NOTFOUND;
    size_t len = 0;
    const char *data = rocksdb_pinnableslice_value(value, &len);
    buffer_append(out, data, len);
    rocksdb_pinnableslice_destroy(value);
    return 0;
}

void rocks_meta_key(struct buffer *out, struct slice name)
{
    buffer_append(out, ROCKS_META_PREFIX, sizeof(ROCKS_META_PREFIX));
    buffer_append_slice(out, name);
}

int rocks_get_meta(struct tier *t, struct slice name, struct buffer *out)
{
    BUFFER_AUTO struct buffer key = {0};
    rocks_meta_key(&key, name);
    return rocks_get(t, buffer_slice(&key), false, out);
}

/* --- iterators --- */

static struct tier_snapshot *rocks_snapshot(struct tier *t)
{
    return (struct tier_snapshot *)rocksdb_create_snapshot(rocks_of(t)->db);
}

static void rocks_snapshot_release(struct tier *t, struct tier_snapshot *s)
{
    rocksdb_release_snapshot(rocks_of(t)->db, (const rocksdb_snapshot_t *)s);
}

static int rocks_iter(struct tier *t, struct tier_snapshot *s, struct slice start, struct slice end,
                      unsigned flags, struct tier_iter **ret_iter)
{
    struct tier_rocks *r = rocks_of(t);
    struct rocks_iter *it = mem_zalloc(sizeof(*it));
    it->rocks = r;
    it->reverse = flags & TIER_ITER_REVERSE;
    buffer_append_slice(&it->start, start);
    buffer_append_slice(
        &it->end, end.len > 0 ? end : slice_make(ROCKS_META_PREFIX, sizeof(ROCKS_META_PREFIX)));
    it->read = rocksdb_readoptions_create();
    if (s != NULL)
        rocksdb_readoptions_set_snapshot(it->read, (const rocksdb_snapshot_t *)s);
    if (it->start.len > 0)
        rocksdb_readoptions_set_iterate_lower_bound(it->read, (const char *)it->start.data,
                                                    it->start.len);
    rocksdb_readoptions_set_iterate_upper_bound(it->read, (const char *)it->end.data, it->end.len);
    rocks_large_skip(it->read, &it->range, it->start.data, it->start.len, it->end.data,
                     it->end.len);
    if (flags & TIER_ITER_ONCE) {
        rocksdb_readoptions_set_fill_cache(it->read, 0);
        if (!(flags & TIER_ITER_PAGE))
            rocksdb_readoptions_set_readahead_size(it->read, SCAN_READAHEAD_BYTES);
    }
    /* The iterator may be the last user of gigabytes of files, and a shard may close it. */
    rocksdb_readoptions_set_background_purge_on_iterator_cleanup(it->read, 1);
    rocks_errors_begin();
    it->it = rocksdb_create_iterator(r->db, it->read); /* opens the files of level 0 */
    it->st = rocks_status(r, rocks_errors_end());
    *ret_iter = (struct tier_iter *)it;
    return 0;
}

static void move_next(struct rocks_iter *it)
{
    if (it->positioned) {
        it->positioned = false;
    } else if (!it->moving) {
        if (it->reverse)
            rocksdb_iter_seek_to_last(it->it);
        else
            rocksdb_iter_seek_to_first(it->it);
    } else if (rocksdb_iter_valid(it->it)) {
        if (it->reverse)
            rocksdb_iter_prev(it->it);
        else
            rocksdb_iter_next(it->it);
    }
    it->moving = true;
}

static void move_to(struct rocks_iter *it, struct slice row)
{
    it->positioned = true;
    if (!it->reverse) {
        rocksdb_iter_seek(it->it, (const char *)row.data, row.len);
        return;
    }
    rocksdb_iter_seek_for_prev(it->it, (const char *)row.data, row.len);
    if (rocksdb_iter_valid(it->it)) {
        size_t len;
        const char *data = rocksdb_iter_key(it->it, &len);
        if (slice_equal(slice_make(data, len), row))
            rocksdb_iter_prev(it->it);
    }
}

/* Every move goes through here; `row` NULL: to the next one. After a failure that RocksDB has
 * dropped, its iterator is valid but lacks a level: it skips rows, and shows overwritten ones. */
static int move(struct rocks_iter *it, const struct slice *row)
{
    if (it->st != 0)
        return it->st;
    rocks_errors_begin();
    if (row != NULL)
        move_to(it, *row);
    else
        move_next(it);
    char *error = rocks_errors_end();
    if (error == NULL && !rocksdb_iter_valid(it->it))
        rocksdb_iter_get_error(it->it, &error);
    it->st = rocks_status(it->rocks, error);
    return it->st;
}

static int rocks_iter_next(struct tier_iter *iter, struct slice *ret_row, struct slice *ret_value)
{
    struct rocks_iter *it = (struct rocks_iter *)iter;
    int st = move(it, NULL);
    if (st != 0)
        return st;
    if (!rocksdb_iter_valid(it->it))
        return ST_NOTFOUND;
    size_t len;
    const char *data = rocksdb_iter_key(it->it, &len);
    struct slice row = slice_make(data, len);
    data = rocksdb_iter_value(it->it, &len);
    *ret_row = row;
    *ret_value = slice_make(data, len);
    pace_row(row.len + len);
    return 0;
}

static int rocks_iter_seek(struct tier_iter *iter, struct slice row)
{
    return move((struct rocks_iter *)iter, &row);
}

static void rocks_iter_close(struct tier_iter *iter)
{
    struct rocks_iter *it = (struct rocks_iter *)iter;
    if (it == NULL)
        return;
    rocksdb_iter_destroy(it->it);
    rocksdb_readoptions_destroy(it->read);
    buffer_free(&it->start);
    buffer_free(&it->end);
    free(it);
}

uint64_t rocks_property(struct tier_rocks *r, const char *name)
{
    uint64_t value = 0;
    if (rocksdb_property_int(r->db, name, &value) != 0)
        return 0;
    return value;
}

uint64_t rocks_level0_files(struct tier_rocks *r)
{
    char *text = rocksdb_property_value(r->db, "rocksdb.num-files-at-level0");
    uint64_t count = text != NULL ? strtoull(text, NULL, 10) : 0;
    rocksdb_free(text);
    return count;
}

/* --- the whole --- */

static int rocks_checkpoint(struct tier *t, const char *path)
{
    struct tier_rocks *r = rocks_of(t);
    char *error = NULL;
    int st = rocks_flush_meta(r);
    if (st != 0)
        return st;
    rocksdb_checkpoint_t *checkpoint = rocksdb_checkpoint_object_create(r->db, &error);
    if (error != NULL)
        return rocks_status(r, error);
    /* 0: meta rows that came since are flushed, too, so that the copy needs no WAL. */
    rocksdb_checkpoint_create(checkpoint, path, 0, &error);
    rocksdb_checkpoint_object_destroy(checkpoint);
    return rocks_status(r, error);
}

/* The same number again has RocksDB look at the ages of its files again: else only a flush or a
 * compaction does, and an idle database has none. */
int tier_rocks_rewrite(struct tier *t, uint64_t older_than_s)
{
    struct tier_rocks *r = rocks_of(t);
    char text[24];
    snprintf(text, sizeof(text), "%llu", (unsigned long long)older_than_s);
    atomic_store(&r->blobs.rewrite_after_s, older_than_s);
    int st = rocks_set_option(r, "ttl", text); /* despite its name, it only moves rows down */
    if (st != 0 || !atomic_load(&r->expiring))
        return st;
    return rocks_set_option(r, "periodic_compaction_seconds", text);
}

int tier_rocks_compact(struct tier *t)
{
    struct tier_rocks *r = rocks_of(t);
    bool pause =
        t->damage != NULL && rocks_heal_tick(r->db) && rocks_level0_files(r) < PAUSED_FILES_MAX;
    if (atomic_load(&r->compact_later) == pause)
        return 0;
    int st = rocks_set_option(r, "disable_auto_compactions", pause ? "true" : "false");
    if (st == 0)
        atomic_store(&r->compact_later, pause);
    return st;
}

void tier_rocks_keep_free(struct tier *t, uint64_t bytes)
{
    atomic_store(&rocks_of(t)->keep_free_bytes, bytes);
}

int tier_rocks_files_max(struct tier *t, unsigned files)
{
    struct tier_rocks *r = rocks_of(t);
    char text[24], *error = NULL;
    if (files == r->files_max)
        return 0;
    snprintf(text, sizeof(text), "%d", files > 0 ? (int)files : -1);
    rocks_options_set(r->db, "max_open_files", text, &error);
    int st = rocks_status(r, error);
    if (st == 0)
        r->files_max = files;
    return st;
}

uint64_t tier_rocks_compact_bytes(struct tier *t)
{
    return rocks_room_compact_bytes(rocks_of(t)->db);
}

uint64_t tier_rocks_passing_bytes(struct tier *t)
{
    return rocks_room_passing_bytes(rocks_of(t)->db, rocks_of(t)->path);
}

uint64_t tier_rocks_live_bytes(struct tier *t)
{
    struct tier_rocks *r = rocks_of(t);
    return rocks_property(r, "rocksdb.live-sst-files-size") + rocks_room_blob_bytes(r->db);
}

bool tier_rocks_compacts(struct tier *t)
{
    return rocks_room_compacts(rocks_of(t)->db);
}

/* A get checks the filter of every file at level 0. Without writes those files would stay forever,
 * so they are compacted once the checks have cost as much as that will. */
static unsigned level0_files_for_reads(struct tier_rocks *r)
{
    uint64_t gets = atomic_load(&r->gets);
    bool pays = gets >= READ_MOSTLY_GETS &&
                gets * rocks_level0_files(r) * PROBE_BYTES >= rocks_room_compact_bytes(r->db);
    return pays ? 2 : LEVEL0_COMPACT_FILES;
}

int tier_rocks_level0_files(struct tier *t, unsigned files)
{
    struct tier_rocks *r = rocks_of(t);
    char text[24];
    files = files != 0 ? files : level0_files_for_reads(r);
    files = atomic_load(&r->long_rows.waiters) > 0 ? 1 : files;
    if (atomic_load(&r->level0_files) == files)
        return 0;
    if (atomic_exchange(&r->level0_setting, true))
        return ST_AGAIN;
    snprintf(text, sizeof(text), "%u", files);
    int st = rocks_set_option(r, "level0_file_num_compaction_trigger", text);
    if (st == 0)
        atomic_store(&r->level0_files, files);
    atomic_store(&r->level0_setting, false);
    return st;
}

void tier_rocks_long_rows_max(struct tier *t, uint64_t bytes)
{
    atomic_store(&rocks_of(t)->long_rows.bytes_max, bytes);
}

/* A compaction that found no room may find that it needs less when something was deleted since. */
void tier_rocks_reclaim(struct tier *t, uint64_t now_ms)
{
    struct tier_rocks *r = rocks_of(t);
    if (atomic_exchange(&r->changed, false) || now_ms >= r->rest_ms) {
        r->try_ms = now_ms + FULL_TRY_MS;
        r->rest_ms = now_ms + FULL_REST_MS;
    }
    rocks_files_rest(now_ms >= r->try_ms);
    rocks_room_reclaim(r->db);
}

void tier_rocks_reclaimed(struct tier *t)
{
    rocks_of(t)->rest_ms = 0;
    rocks_files_rest(false);
}

static bool rocks_empty(struct tier *t)
{
    return !atomic_load(&rocks_of(t)->filled);
}

/* Sums over all files, by the names that RocksDB prints them with; 0 where there are none. */
void rocks_files_sums(struct tier_rocks *r, const char *const *names, unsigned count,
                      uint64_t *ret_sums)
{
    char *text = rocksdb_property_value(r->db, "rocksdb.aggregated-table-properties");
    for (unsigned i = 0; i < count; i++) {
        const char *at = text != NULL ? strstr(text, names[i]) : NULL;
        ret_sums[i] = at != NULL ? strtoull(at + strlen(names[i]), NULL, 10) : 0;
    }
    rocksdb_free(text);
}

/* RocksDB's own estimate knows only files written since it was opened. */
static uint64_t rows_estimate(struct tier_rocks *r)
{
    uint64_t rows = rocks_property(r, "rocksdb.estimate-num-keys"),
             opened = atomic_load(&r->opened_rows);
    return rows > opened ? rows : opened;
}

static void rocks_stats(struct tier *t, struct tier_stats *ret_stats)
{
    struct tier_rocks *r = rocks_of(t);
    *ret_stats = (struct tier_stats){
        .disk_bytes = rocks_property(r, "rocksdb.total-sst-files-size") +
                      rocks_property(r, "rocksdb.total-blob-file-size"),
        .cache_bytes = rocksdb_cache_get_usage(r->cache),
        .rows_estimate = rows_estimate(r),
        .level0_files = rocks_level0_files(r),
        .background_errors = rocks_property(r, "rocksdb.background-errors"),
    };
}

/* How many bytes of rows there are for a thousand in files; 1000 where nothing is known. */
static uint64_t raw_permille_read(struct tier_rocks *r)
{
    static const char *const names[] = {"raw key size=", "raw value size=", "data block size="};
    uint64_t found[3];
    rocks_files_sums(r, names, 3, found);
    uint64_t raw = found[0] + found[1];
    bool sane = raw > 0 && found[2] > 0 && raw < UINT64_MAX / 1000 && raw / found[2] < 1000;
    return sane ? raw * 1000 / found[2] : 1000;
}

/* Every file has to say it, and those that are not open are opened for it: so it is asked again
 * only when there is an eighth more or less in them. */
static uint64_t raw_permille(struct tier_rocks *r)
{
    uint64_t bytes = rocks_property(r, "rocksdb.total-sst-files-size");
    uint64_t of_bytes = atomic_load(&r->permille_bytes);
    uint64_t moved = bytes > of_bytes ? bytes - of_bytes : of_bytes - bytes;
    if (of_bytes == 0 || moved > of_bytes / 8) {
        atomic_store(&r->permille, raw_permille_read(r));
        atomic_store(&r->permille_bytes, bytes);
    }
    return atomic_load(&r->permille);
}

static void rocks_sizes(struct tier *t, const struct tier_range *ranges, size_t count,
                        uint64_t *ret_bytes)
{
    struct tier_rocks *r = rocks_of(t);
    uint64_t permille = raw_permille(r);
    for (size_t i = 0; i < count; i++) {
        const char *start = (const char *)ranges[i].start.data;
        const char *end = (const char *)ranges[i].end.data;
        char *error = NULL;
        ret_bytes[i] = 0;
        rocksdb_approximate_sizes(r->db, 1, &start, &ranges[i].start.len, &end, &ranges[i].end.len,
                                  &ret_bytes[i], &error);
        rocks_status(r, error);
        ret_bytes[i] = ret_bytes[i] / 1000 * permille + ret_bytes[i] % 1000 * permille / 1000;
    }
    rocks_blobs_add_sizes(r, ranges, count, ret_bytes);
}

const struct tier_ops rocks_ops = {
    .get = rocks_get,
    .snapshot = rocks_snapshot,
    .snapshot_release = rocks_snapshot_release,
    .iter = rocks_iter,
    .iter_next = rocks_iter_next,
    .iter_seek = rocks_iter_seek,
    .iter_close = rocks_iter_close,
    .bulk = rocks_bulk,
    .bulk_add = rocks_bulk_add,
    .bulk_finish = rocks_bulk_finish,
    .bulk_abort = rocks_bulk_abort,
    .put_meta = rocks_put_meta,
    .get_meta = rocks_get_meta,
    .drop_ranges = rocks_drop_ranges,
    .tidy = rocks_tidy,
    .checkpoint = rocks_checkpoint,
    .empty = rocks_empty,
    .stats = rocks_stats,
    .sizes = rocks_sizes,
    .close = rocks_close,
};
