/* Large values in blob files: which go there, which files are collected, and their sizes.
 *
 * A compaction into the last level writes large values to blob files, and later ones copy only the
 * references. The levels above keep their values, because RocksDB sizes a level by its tables.
 * Values that expire stay in tables. So the key alone tells whether a row in a blob file may be
 * forgotten, and no compaction reads a blob that it does not move.
 *
 * RocksDB counts the garbage of each blob file, and deletes a file that has nothing else. Each
 * compaction picks victims, the files with the most garbage, and moves the values that it meets out
 * of them. That adds to their garbage, so they stay victims until they are empty. Where writes
 * cause no such compactions, tier_rocks_purge.c does. */
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>

#include "base/bytes.h"
#include "base/mem.h"
#include "base/status.h"
#include "rocks/blob_format.h"
#include "rocks/rocks_purge.h"
#include "rocks/rocks_room.h"
#include "rocks/tier_rocks.h"
#include "rocks/tier_rocks_private.h"
#include "store/record.h"

#define GARBAGE_PERCENT     50 /* victim threshold: moving the rest writes no more than it frees */
#define GARBAGE_PERCENT_MIN 10 /* the threshold falls to this as free space runs out */
#define VICTIMS_FREE_PART   8  /* victims may total 1/8 of the free space */
#define SIZES_STALE_PART    32 /* reread the sizes when the blob bytes change by 1/32 */
#define SIZES_STALE_S       60 /* after this long, any change causes a reread */
#define SAMPLED_FILES_MAX   64

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t most(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static const char *path_of(const struct tier_rocks *r, uint64_t number, char path[PATH_MAX])
{
    snprintf(path, PATH_MAX, "%s/%06" PRIu64 ".blob", r->path, number);
    return path;
}

/* --- victims --- */

struct candidate {
    struct rocks_blob_file file;
    bool aged;
    bool shared; /* a checkpoint links to the file, so deleting it frees no space yet */
};

static int best_first(const void *a, const void *b)
{
    const struct candidate *x = a, *y = b;
    uint64_t of_x = x->file.garbage_bytes * 1000 / x->file.bytes;
    uint64_t of_y = y->file.garbage_bytes * 1000 / y->file.bytes;
    if (x->shared != y->shared)
        return x->shared ? 1 : -1;
    if (of_x != of_y)
        return of_x > of_y ? -1 : 1;
    return x->file.number < y->file.number ? -1 : x->file.number > y->file.number;
}

static bool is_candidate(struct tier_rocks *r, uint64_t percent, struct candidate *c)
{
    char path[PATH_MAX];
    struct stat info;
    if (c->file.garbage_bytes == 0 || stat(path_of(r, c->file.number, path), &info) != 0)
        return false;
    uint64_t after_s = atomic_load(&r->blobs.rewrite_after_s);
    c->shared = info.st_nlink > 1;
    bool stopped = atomic_load(&r->purge.percent) == TIER_ROCKS_PURGE_STOP;
    c->aged =
        !c->shared && !stopped && after_s != 0 && time(NULL) - info.st_mtime >= (time_t)after_s;
    return c->aged ||
           c->file.garbage_bytes * 100 >= c->file.bytes * (c->shared ? GARBAGE_PERCENT : percent);
}

/* Free space that a compaction of level 0 does not need. */
static uint64_t spare_bytes(struct tier_rocks *r)
{
    struct statvfs fs;
    uint64_t bytes = statvfs(r->path, &fs) == 0 ? (uint64_t)fs.f_bavail * fs.f_frsize : 0;
    return bytes - least(bytes, rocks_room_level0_bytes(r->db));
}

/* Garbage may take about half of the spare space. */
static uint64_t garbage_percent(struct tier_rocks *r, uint64_t spare)
{
    uint64_t fits = spare / 2 / (rocks_property(r, "rocksdb.live-blob-file-size") / 100 + 1);
    return least(least(most(fits, GARBAGE_PERCENT_MIN), GARBAGE_PERCENT),
                 atomic_load(&r->purge.percent));
}

struct rocks_victims rocks_victims_pick(struct tier_rocks *r)
{
    size_t files = 0, count = 0;
    struct rocks_victims v = {0};
    if (atomic_load(&r->blobs.opened))
        v.files = rocks_blobs_list(r->db, &files);
    if (files == 0)
        return v;
    uint64_t spare = spare_bytes(r), percent = garbage_percent(r, spare);
    uint64_t bytes_max = most(rocks_room_victim_bytes(r->db), spare / VICTIMS_FREE_PART);
    uint64_t bytes = 0, moved_bytes = 0;
    struct candidate *all = mem_alloc(files * sizeof(*all));
    for (size_t i = 0; i < files; i++) {
        all[count].file = v.files[i];
        count += is_candidate(r, percent, &all[count]);
    }
    v.candidates = count;
    qsort(all, count, sizeof(*all), best_first);
    for (const struct candidate *c = all; c < all + count; c++) {
        uint64_t live_bytes = c->file.bytes - c->file.garbage_bytes;
        v.aged |= c->aged;
        v.bytes += c->shared ? 0 : c->file.bytes;
        v.garbage_bytes += c->shared ? 0 : c->file.garbage_bytes;
        /* The moved values must fit on disk: this compaction may carry the deletes that free
         * space. */
        bool fits =
            v.count == 0 && !c->shared ? live_bytes < spare : moved_bytes + live_bytes < spare / 2;
        if (!fits || bytes >= bytes_max)
            continue;
        bytes += c->file.bytes;
        moved_bytes += live_bytes;
        v.newest = most(v.newest, c->file.number);
        v.files[v.count++] = c->file;
    }
    free(all);
    return v;
}

/* Returns no victims after a failed compaction: without them the next one may fit on the disk. */
static struct rocks_blob_file *victims(void *rocks, size_t *ret_count)
{
    struct tier_rocks *r = rocks;
    struct rocks_victims v = rocks_victims_pick(r);
    if (v.count > 0) {
        uint64_t failures = rocks_property(r, "rocksdb.background-errors");
        if (atomic_exchange(&r->blobs.failures, failures) != failures)
            v.count = 0;
    }
    *ret_count = v.count;
    return v.files;
}

/* --- opening --- */

/* Never separates meta rows, a partition's internal rows, or collection nodes, which change
 * often. */
static bool separates(const char *key, size_t key_len, const char *value)
{
    uint16_t partition;
    uint32_t generation, keyspace;
    struct slice name;
    return row_key_decode(slice_make(key, key_len), &partition, &generation, &keyspace, &name) ==
               0 &&
           memcmp(key, ROCKS_META_PREFIX, sizeof(ROCKS_META_PREFIX)) != 0 &&
           keyspace < ROW_KEYSPACE_NODES && !(value[0] & (RECORD_TOMBSTONE | RECORD_EXPIRES));
}

void rocks_blobs_configure(struct tier_rocks *r, rocksdb_options_t *options)
{
    const struct rocks_blobs_rules rules = {r, rocks_may_forget, separates, victims};
    rocks_blobs_options(options, &rules);
}

bool rocks_blobs_has(struct tier_rocks *r, uint64_t number)
{
    size_t count, at = 0;
    struct rocks_blob_file *files = rocks_blobs_list(r->db, &count);
    while (at < count && files[at].number != number)
        at++;
    free(files);
    return at < count;
}

int rocks_blobs_open(struct tier_rocks *r, char *error, size_t error_bytes)
{
    size_t count;
    struct rocks_blob_file *files = rocks_blobs_list(r->db, &count);
    int st = 0;
    for (size_t i = 0; st == 0 && i < count; i++) {
        char path[PATH_MAX];
        struct stat info;
        bool damaged = stat(path_of(r, files[i].number, path), &info) == 0
                           ? (uint64_t)info.st_size != files[i].bytes
                           : errno == ENOENT;
        if (!damaged || !rocks_blobs_has(r, files[i].number)) /* may just have been compacted */
            continue;
        snprintf(error, error_bytes, "Corruption: %s is missing or has a wrong size", path);
        st = ST_CORRUPT;
        if (r->policy.failed != NULL)
            r->policy.failed(r->policy.ctx, st, error);
    }
    free(files);
    atomic_store(&r->blobs.opened, true);
    return st;
}

/* --- sizes --- */

/* Estimates the uncompressed bytes per 1,000 stored blob bytes, from the first value of some
 * files. */
static uint64_t raw_permille(struct tier_rocks *r)
{
    char path[PATH_MAX];
    size_t count;
    uint64_t raw_bytes = 0, stored_bytes = 0;
    struct rocks_blob_file *files = rocks_blobs_list(r->db, &count);
    for (size_t i = 0; i < count; i += count / SAMPLED_FILES_MAX + 1)
        blob_format_sample(path_of(r, files[i].number, path), &raw_bytes, &stored_bytes);
    free(files);
    return stored_bytes > 0 ? raw_bytes * 1000 / stored_bytes : 1000;
}

static void runs_add(void *runs, const struct rocks_file *file)
{
    buffer_append(runs, file->runs, file->runs_count * sizeof(*file->runs));
}

static int by_prefix(const void *a, const void *b)
{
    return memcmp(a, b, ROW_KEY_PREFIX_BYTES);
}

/* Reads the properties of every table, opening it if necessary. */
static void sizes_read(struct tier_rocks *r, uint64_t of_bytes)
{
    struct rocks_blobs *b = &r->blobs;
    char *error = NULL;
    buffer_clear(&b->runs);
    rocks_purge_list(r->db, runs_add, &b->runs, &error);
    if (b->runs.len > 0)
        qsort(b->runs.data, b->runs.len / sizeof(struct rocks_run), sizeof(struct rocks_run),
              by_prefix);
    b->permille = raw_permille(r);
    b->read_s = time(NULL);
    b->of_bytes = rocks_status(r, error) == 0 ? of_bytes : 0;
}

static bool is_before(const struct rocks_run *run, struct slice row)
{
    return slice_compare(slice_make(run->prefix, sizeof(run->prefix)), row) < 0;
}

static uint64_t runs_bytes(const struct buffer *sorted, const struct tier_range *range)
{
    const struct rocks_run *runs = (const struct rocks_run *)sorted->data;
    size_t count = sorted->len / sizeof(*runs), at = 0;
    uint64_t bytes = 0;
    for (size_t end = count; at < end;) {
        size_t middle = at + (end - at) / 2;
        if (is_before(&runs[middle], range->start))
            at = middle + 1;
        else
            end = middle;
    }
    for (; at < count && is_before(&runs[at], range->end); at++)
        bytes += bytes_get_u64(runs[at].bytes);
    return bytes;
}

void rocks_blobs_add_sizes(struct tier_rocks *r, const struct tier_range *ranges, size_t count,
                           uint64_t *bytes)
{
    struct rocks_blobs *b = &r->blobs;
    uint64_t live = rocks_room_blob_bytes(r->db);
    if (live == 0)
        return;
    pthread_mutex_lock(&b->lock);
    uint64_t change = most(live, b->of_bytes) - least(live, b->of_bytes);
    if (change > (labs(time(NULL) - b->read_s) < SIZES_STALE_S ? live / SIZES_STALE_PART : 0))
        sizes_read(r, live);
    for (size_t i = 0; i < count; i++)
        bytes[i] += runs_bytes(&b->runs, &ranges[i]) * b->permille / 1000;
    pthread_mutex_unlock(&b->lock);
}
