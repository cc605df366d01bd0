/* Large values in blob files: compactions don't rewrite them, their space is reclaimed, size
 * estimates include them, and damage is an error. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <fcntl.h>
#include <glob.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/mem.h"
#include "base/prng.h"
#include "base/status.h"
#include "rocks/rocks_purge.h"
#include "rocks/rocks_reads.h"
#include "rocks/rocks_verify.h"
#include "rocks/tier_rocks.h"
#include "rocks/tier_rocks_private.h"
#include "store/record.h"
#include "support/temp_dir.h"

#define ROWS        100 /* per keyspace */
#define VALUE_BYTES UINT64_C(10000)
#define PATH_BYTES  128
#define PLENTY      (UINT64_C(1) << 40)

static struct fixture {
    char dir[64], why[256];
    struct tier *tier;
    size_t random_bytes, zero_bytes; /* per value */
    _Atomic uint32_t dropped;
    _Atomic uint64_t free_bytes, purge_before_ms;
    uint64_t now_ms;
} f;

/* Overrides libc's statvfs(). */
int statvfs(const char *restrict file, struct statvfs *restrict buf)
{
    *buf = (struct statvfs){.f_bsize = 1, .f_frsize = 1, .f_bavail = f.free_bytes};
    return 0;
}

static bool keyspace_dropped(void *ctx, uint32_t keyspace)
{
    return keyspace == f.dropped;
}

static uint64_t purge_before_ms(void *ctx)
{
    return f.purge_before_ms;
}

static void failed(void *ctx, int st, const char *why)
{
    snprintf(f.why, sizeof(f.why), "%s", why);
}

static const char *at(const char *name)
{
    static char path[PATH_BYTES];
    snprintf(path, sizeof(path), "%s/%s", f.dir, name);
    return path;
}

/* Reopens the tier with automatic compactions off. */
static int reopen(const char *name)
{
    char error[256];
    const struct tier_rocks_options options = {.path = at(name),
                                               .create = true,
                                               .compact_later = true,
                                               .policy = {.keyspace_dropped = keyspace_dropped,
                                                          .purge_before_ms = purge_before_ms,
                                                          .failed = failed}};
    rocks_close(f.tier);
    f.tier = NULL;
    return tier_rocks_open(&options, error, sizeof(error), &f.tier);
}

static int start(void **state)
{
    f = (struct fixture){.random_bytes = VALUE_BYTES, .free_bytes = PLENTY};
    temp_dir_make(f.dir);
    return reopen("cold");
}

static int finish(void **state)
{
    rocks_close(f.tier);
    temp_dir_remove(f.dir);
    return 0;
}

static struct slice row_of(struct buffer *out, uint32_t keyspace, uint8_t i)
{
    buffer_clear(out);
    row_key_encode(out, 1, 0, keyspace, slice_make(&i, i > 0));
    return buffer_slice(out);
}

static struct slice value_of(struct buffer *out, uint8_t i, uint8_t flags)
{
    struct prng p = prng_make(i);
    buffer_clear(out);
    record_encode(out, &(struct record){.flags = flags, .expire_ms = 1});
    while (!(flags & RECORD_TOMBSTONE) && out->len < f.random_bytes + f.zero_bytes)
        buffer_append_u64(out, out->len < f.random_bytes ? prng_u64(&p) : 0);
    return buffer_slice(out);
}

static int compact(void)
{
    char *error = NULL;
    rocks_purge_range(rocks_of(f.tier)->db, "", 0, "\x7f", 1, &error);
    return rocks_status(rocks_of(f.tier), error);
}

/* Writes the first rows of the keyspace, and compacts. */
static void put(uint32_t keyspace, uint8_t rows, uint8_t flags)
{
    BUFFER_AUTO struct buffer row = {0}, value = {0};
    struct tier_bulk *bulk;
    assert_int_equal(rocks_bulk(f.tier, &bulk), 0);
    for (uint8_t i = 0; i < rows; i++)
        assert_int_equal(
            rocks_bulk_add(bulk, row_of(&row, keyspace, i), value_of(&value, i, flags)), 0);
    assert_int_equal(rocks_bulk_finish(bulk), 0);
    assert_int_equal(compact(), 0);
}

static int get(uint32_t keyspace, uint8_t i, bool cached_only)
{
    BUFFER_AUTO struct buffer row = {0}, got = {0}, value = {0};
    int st = f.tier->ops->get(f.tier, row_of(&row, keyspace, i), cached_only, &got);
    assert_true(st != 0 || slice_equal(buffer_slice(&got), value_of(&value, i, 0)));
    return st;
}

static void expect_rows_from(uint32_t keyspace, uint8_t first)
{
    for (uint8_t i = first; i < ROWS; i++)
        assert_int_equal(get(keyspace, i, false), 0);
}

/* Scans all rows, and returns the status that ended the scan. */
static int scan(struct tier_snapshot *snapshot, unsigned flags)
{
    struct slice row = {0}, value;
    struct tier_iter *it;
    int st = f.tier->ops->iter(f.tier, snapshot, row, row, flags, &it);
    while (st == 0 && (st = f.tier->ops->iter_next(it, &row, &value)) == 0)
        assert_true(value.len >= VALUE_BYTES);
    f.tier->ops->iter_close(it);
    return st;
}

/* Runs a full purge pass. Returns whether it compacted anything. */
static bool purge(unsigned percent)
{
    struct tier_rocks *r = rocks_of(f.tier);
    uint64_t version = rocks_property(r, "rocksdb.current-super-version-number");
    tier_rocks_purge(f.tier, percent, f.now_ms += 3600000);
    rocks_purge_wait(r);
    /* after STOP no pass ran, and this call would start one */
    if (percent != TIER_ROCKS_PURGE_STOP)
        tier_rocks_purge(f.tier, TIER_ROCKS_PURGE_NONE, f.now_ms);
    assert_false(r->purge.runs);
    return rocks_property(r, "rocksdb.current-super-version-number") != version;
}

/* Checks that the blob files are as large as `values` values. */
static void expect_blobs(uint64_t values)
{
    assert_in_range(rocks_property(rocks_of(f.tier), "rocksdb.live-blob-file-size"),
                    values * VALUE_BYTES, values * VALUE_BYTES * 102 / 100);
}

static void oldest_blob(char path[PATH_BYTES])
{
    glob_t found;
    assert_int_equal(glob(at("cold/*.blob"), 0, NULL, &found), 0);
    snprintf(path, PATH_BYTES, "%s", found.gl_pathv[0]);
    globfree(&found);
}

static void flip(const char *path, off_t offset)
{
    uint8_t byte = 0;
    int fd = open(path, O_RDWR | O_CLOEXEC);
    assert_int_equal(pread(fd, &byte, 1, offset), 1);
    byte ^= 1;
    assert_int_equal(pwrite(fd, &byte, 1, offset), 1);
    close(fd);
}

static void test_what_stays_in_tables(void **state)
{
    put(1, ROWS, RECORD_EXPIRES);
    put(ROW_KEYSPACE_NODES + 1, 1, 0);
    put(ROW_KEYSPACE_META, 1, 0);
    f.random_bytes = ROCKS_BLOB_BYTES_MIN - 8;
    put(2, 1, 0);
    expect_blobs(0);
    f.random_bytes = VALUE_BYTES;
    put(3, 2 * ROWS, 0);
    f.purge_before_ms = 2;
    assert_true(purge(50));
    assert_int_equal(get(1, 0, false), ST_NOTFOUND);
}

/* The older file is damaged meanwhile, so a compaction that read it would fail. */
static void test_only_victims_are_read_and_moved(void **state)
{
    char path[PATH_BYTES];
    put(1, ROWS, 0);
    oldest_blob(path);
    flip(path, 50 * VALUE_BYTES);
    put(1, 40, 0);
    put(2, ROWS, 0);
    put(2, 60, 0);
    expect_blobs(300);
    assert_int_equal(compact(), 0);
    expect_blobs(240);
    flip(path, 50 * VALUE_BYTES);
    expect_rows_from(1, 0);
    expect_rows_from(2, 0);
}

static void test_deleted(void **state)
{
    put(1, ROWS, 0);
    put(1, 10, RECORD_TOMBSTONE);
    assert_false(purge(50));
    assert_true(purge(TIER_ROCKS_PURGE_ANY));
    expect_blobs(90);
    put(1, 70, RECORD_TOMBSTONE);
    assert_true(purge(50));
    expect_blobs(30);
    assert_false(purge(TIER_ROCKS_PURGE_ANY));
    expect_rows_from(1, 70);
}

static void test_aged(void **state)
{
    char path[PATH_BYTES];
    put(1, ROWS, 0);
    put(1, 5, RECORD_TOMBSTONE);
    assert_int_equal(tier_rocks_rewrite(f.tier, 3600), 0);
    assert_false(purge(TIER_ROCKS_PURGE_NONE));
    oldest_blob(path);
    assert_int_equal(utimensat(AT_FDCWD, path, (struct timespec[2]){0}, 0), 0);
    assert_false(purge(TIER_ROCKS_PURGE_STOP));
    assert_int_equal(link(path, at("link")), 0); /* a checkpoint's hard link pins the space */
    assert_false(purge(TIER_ROCKS_PURGE_NONE));
    assert_int_equal(unlink(at("link")), 0);
    assert_true(purge(TIER_ROCKS_PURGE_NONE));
    expect_blobs(95);
}

static void test_little_free_space(void **state)
{
    put(1, ROWS, 0);
    put(1, 45, RECORD_TOMBSTONE);
    f.free_bytes = 50 * VALUE_BYTES; /* the file's live values don't fit */
    assert_false(purge(TIER_ROCKS_PURGE_ANY));
    f.free_bytes = 70 * VALUE_BYTES; /* they fit, and less garbage is allowed than usual */
    assert_int_equal(compact(), 0);
    expect_blobs(55);
}

/* Drops a keyspace's rows as a move does, which the policy does not know of. */
static void drop(uint32_t keyspace)
{
    BUFFER_AUTO struct buffer from = {0}, to = {0};
    const struct tier_range range = {row_of(&from, keyspace, 0), row_of(&to, keyspace + 1, 0)};
    assert_int_equal(rocks_drop_ranges(f.tier, &range, 1), 0);
    assert_int_equal(compact(), 0);
}

/* Puts keyspaces 1 to 20 into one blob file. */
static void put_twenty(void)
{
    BUFFER_AUTO struct buffer row = {0}, value = {0};
    struct tier_bulk *bulk;
    assert_int_equal(rocks_bulk(f.tier, &bulk), 0);
    for (uint8_t i = 0; i < ROWS; i++)
        assert_int_equal(rocks_bulk_add(bulk, row_of(&row, 1 + i / 5, i), value_of(&value, i, 0)),
                         0);
    assert_int_equal(rocks_bulk_finish(bulk), 0);
    assert_int_equal(compact(), 0);
}

static void test_drops_add_up_to_thorough_passes(void **state)
{
    put_twenty();
    assert_int_equal(tier_rocks_rewrite(f.tier, 3600), 0);
    drop(1);
    assert_int_equal(rocks_of(f.tier)->purge.thorough_passes, 0);
    drop(2);
    drop(3);
    assert_false(purge(TIER_ROCKS_PURGE_STOP));
    assert_int_equal(tier_rocks_rewrite(f.tier, 0), 0);
    assert_false(purge(TIER_ROCKS_PURGE_NONE));
    expect_blobs(100);
    assert_int_equal(tier_rocks_rewrite(f.tier, 3600), 0);
    assert_true(purge(TIER_ROCKS_PURGE_NONE));
    expect_blobs(85);

    /* Afterwards the caller's threshold holds again. */
    for (unsigned pass = 0; pass < 120; pass++)
        purge(50);
    put(30, ROWS, 0);
    put(30, 30, RECORD_TOMBSTONE);
    assert_false(purge(50));
}

static void test_dropped(void **state)
{
    BUFFER_AUTO struct buffer from = {0}, to = {0};
    put(1, ROWS, 0);
    put(2, ROWS, 0);
    f.dropped = 1;
    assert_true(purge(50));
    expect_blobs(ROWS);
    expect_rows_from(2, 0);
    const struct tier_range range = {row_of(&from, 2, 0), row_of(&to, 3, 0)};
    assert_int_equal(rocks_drop_ranges(f.tier, &range, 1), 0);
    assert_int_equal(compact(), 0);
    expect_blobs(0);
}

static void test_snapshot(void **state)
{
    put(1, ROWS, 0);
    put(1, 20, 0);
    struct tier_snapshot *snapshot = f.tier->ops->snapshot(f.tier);
    put(1, 30, RECORD_TOMBSTONE);
    assert_true(purge(TIER_ROCKS_PURGE_ANY));
    assert_false(purge(TIER_ROCKS_PURGE_ANY));
    assert_int_equal(scan(snapshot, 0), ST_NOTFOUND);
    f.tier->ops->snapshot_release(f.tier, snapshot);
    assert_true(purge(TIER_ROCKS_PURGE_ANY));
    expect_blobs(70);
}

static void test_checkpoint(void **state)
{
    put(1, ROWS, 0);
    assert_int_equal(f.tier->ops->checkpoint(f.tier, at("copy")), 0);
    put(1, 60, RECORD_TOMBSTONE);
    assert_false(purge(TIER_ROCKS_PURGE_ANY)); /* a purge would free no space */
    assert_int_equal(compact(), 0);            /* else each later checkpoint would keep the file */
    expect_blobs(40);
    assert_int_equal(reopen("copy"), 0);
    expect_rows_from(1, 0);
}

static void test_counted(void **state)
{
    BUFFER_AUTO struct buffer a = {0}, b = {0}, c = {0};
    struct tier_stats stats;
    uint64_t bytes[2];
    f.zero_bytes = VALUE_BYTES;
    put(1, ROWS, 0);
    put(2, 2 * ROWS, 0);
    f.tier->ops->stats(f.tier, &stats);
    assert_true(stats.disk_bytes > 300 * VALUE_BYTES);
    assert_true(tier_rocks_compact_bytes(f.tier) > 300 * VALUE_BYTES);
    const struct slice middle = row_of(&b, 2, 0);
    const struct tier_range ranges[] = {{row_of(&a, 1, 0), middle}, {middle, row_of(&c, 3, 0)}};
    f.tier->ops->sizes(f.tier, ranges, 2, bytes);
    assert_in_range(bytes[0] / VALUE_BYTES, 195, 205);
    assert_in_range(bytes[1] / VALUE_BYTES, 395, 405);
    assert_int_equal(reopen("cold"), 0); /* obsolete files are gone */
    assert_true(tier_rocks_passing_bytes(f.tier) < 50 * VALUE_BYTES);
    struct tier_iter *reader;
    assert_int_equal(f.tier->ops->iter(f.tier, NULL, middle, ranges[1].end, 0, &reader), 0);
    put(2, 2 * ROWS, RECORD_TOMBSTONE);
    assert_true(tier_rocks_passing_bytes(f.tier) > 200 * VALUE_BYTES);
    f.tier->ops->iter_close(reader);
}

static void test_cached_only(void **state)
{
    f.random_bytes = ROCKS_READS_NOWAIT_MAX;
    put(1, 1, 0);
    assert_int_equal(get(1, 0, false), 0);
    assert_int_equal(get(1, 0, true), ST_AGAIN);
    assert_string_equal(f.why, "");
}

static void test_damaged(void **state)
{
    char path[PATH_BYTES];
    put(1, 5, 0);
    oldest_blob(path);
    flip(path, VALUE_BYTES * 7 / 2);
    assert_int_equal(get(1, 3, false), ST_CORRUPT);
    assert_non_null(strstr(f.why, strrchr(path, '/') + 1));
    assert_int_equal(get(1, 4, false), 0);
    assert_int_equal(scan(NULL, 0), ST_CORRUPT);
    assert_int_equal(scan(NULL, TIER_ITER_REVERSE), ST_CORRUPT);
    put(1, 3, RECORD_TOMBSTONE);
    assert_int_equal(compact(), ST_CORRUPT);
    assert_int_equal(get(1, 3, false), ST_CORRUPT);
    assert_int_equal(reopen("cold"), 0);
    assert_int_equal(truncate(path, VALUE_BYTES), 0);
    assert_int_equal(get(1, 4, false), ST_CORRUPT);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(get(1, 4, false), ST_IO);
    assert_int_equal(scan(NULL, TIER_ITER_REVERSE), ST_IO);
    assert_int_equal(reopen("cold"), ST_CORRUPT);
}

static void test_verify_each_byte(void **state)
{
    char path[PATH_BYTES], why[256];
    struct stat info;
    f.random_bytes = 0;
    f.zero_bytes = VALUE_BYTES;
    put(1, 3, 0);
    oldest_blob(path);
    assert_int_equal(stat(path, &info), 0);
    for (off_t offset = 0; offset < info.st_size; offset++) {
        flip(path, offset);
        assert_int_equal(rocks_verify_table(path, why, sizeof(why)), ST_CORRUPT);
        flip(path, offset);
    }
    assert_int_equal(rocks_verify_table(path, why, sizeof(why)), 0);
    for (off_t len = info.st_size; len-- > 0;) {
        assert_int_equal(truncate(path, len), 0);
        assert_int_equal(rocks_verify_table(path, why, sizeof(why)), ST_CORRUPT);
    }
}

/* Large and small values replace one another, over several levels and many files. */
static void test_random(void **state)
{
    BUFFER_AUTO struct buffer row = {0}, value = {0};
    struct tier_rocks *r = rocks_of(f.tier);
    struct prng p = prng_make(1);
    size_t bytes[2 * ROWS] = {0};
    assert_int_equal(rocks_set_option(r, "max_bytes_for_level_base", "100000"), 0);
    assert_int_equal(rocks_set_option(r, "target_file_size_base", "100000"), 0);
    assert_int_equal(rocks_set_option(r, "blob_file_size", "200000"), 0);
    assert_int_equal(tier_rocks_level0_files(f.tier, 2), 0);
    assert_int_equal(tier_rocks_compact(f.tier), 0);
    for (unsigned round = 0; round < 20; round++) {
        struct tier_bulk *bulk;
        assert_int_equal(rocks_bulk(f.tier, &bulk), 0);
        for (uint8_t i = 0; i < 2 * ROWS; i++) {
            if (round > 0 && prng_u64(&p) % 4 != 0)
                continue;
            f.random_bytes = bytes[i] = prng_u64(&p) % (2 * VALUE_BYTES);
            assert_int_equal(rocks_bulk_add(bulk, row_of(&row, 1, i), value_of(&value, i, 0)), 0);
        }
        assert_int_equal(rocks_bulk_finish(bulk), 0);
        purge(round % 5 == 4 ? TIER_ROCKS_PURGE_ANY : 50);
        for (uint8_t i = 0; i < 2 * ROWS; i++) {
            f.random_bytes = bytes[i];
            assert_int_equal(get(1, i, false), 0);
        }
    }
    assert_int_equal(reopen("cold"), 0);
    assert_int_equal(compact(), 0);
    purge(TIER_ROCKS_PURGE_ANY);
    assert_true(rocks_property(rocks_of(f.tier), "rocksdb.live-blob-file-garbage-size") <
                3 * VALUE_BYTES);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, start, finish)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_what_stays_in_tables),
        TEST(test_only_victims_are_read_and_moved),
        TEST(test_deleted),
        TEST(test_aged),
        TEST(test_little_free_space),
        TEST(test_drops_add_up_to_thorough_passes),
        TEST(test_dropped),
        TEST(test_snapshot),
        TEST(test_checkpoint),
        TEST(test_counted),
        TEST(test_cached_only),
        TEST(test_damaged),
        TEST(test_verify_each_byte),
        TEST(test_random),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
