/* Rows that the system has in memory are read by who can't wait, and no others. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include <dirent.h>
#include <fcntl.h>

#include <cmocka.h>

#include "base/mem.h"
#include "base/prng.h"
#include "base/status.h"
#include "rocks/rocks_reads.h"
#include "rocks/tier_rocks.h"
#include "store/record.h"
#include "store/tier.h"
#include "support/skip.h"
#include "support/temp_dir.h"

#define ROWS        400
#define VALUE_BYTES 3000 /* a row or two a block */
#define LONG_BYTES  (ROCKS_READS_NOWAIT_MAX + 1000)
#define PATH_BYTES  96

struct fixture {
    char dir[64];
    struct tier *tier;
};

static struct slice row_of(struct buffer *out, unsigned i)
{
    char name[16];
    snprintf(name, sizeof(name), "key%05u", i);
    buffer_clear(out);
    row_key_encode(out, 1, 0, 1, slice_str(name));
    return buffer_slice(out);
}

/* Random bytes, which don't compress; the last row is a long one. */
static struct slice value_of(struct buffer *out, unsigned i)
{
    struct prng p = prng_make(i);
    buffer_clear(out);
    while (out->len < (i == ROWS ? LONG_BYTES : VALUE_BYTES))
        buffer_append_u64(out, prng_u64(&p));
    return buffer_slice(out);
}

static void open_tier(struct fixture *f)
{
    char path[96], error[256] = "";
    snprintf(path, sizeof(path), "%s/cold", f->dir);
    struct tier_rocks_options options = {
        .path = path, .cache_bytes = 8 << 20, .background_threads = 1, .create = true};
    assert_int_equal(tier_rocks_open(&options, error, sizeof(error), &f->tier), 0);
}

static void write_rows(struct fixture *f)
{
    BUFFER_AUTO struct buffer row = {0}, value = {0};
    struct tier_bulk *bulk;
    assert_int_equal(f->tier->ops->bulk(f->tier, &bulk), 0);
    for (unsigned i = 0; i <= ROWS; i++)
        assert_int_equal(f->tier->ops->bulk_add(bulk, row_of(&row, i), value_of(&value, i)), 0);
    assert_int_equal(f->tier->ops->bulk_finish(bulk), 0);
}

/* All rows are in files, and RocksDB has none of them in its cache. */
static void start(struct fixture *f)
{
    temp_dir_make(f->dir);
    open_tier(f);
    write_rows(f);
    f->tier->ops->close(f->tier);
    open_tier(f);
}

static void finish(struct fixture *f)
{
    f->tier->ops->close(f->tier);
    temp_dir_remove(f->dir);
}

/* Its status; what is found must be right. */
static int get(struct fixture *f, unsigned i, bool cached_only)
{
    BUFFER_AUTO struct buffer row = {0}, value = {0}, out = {0};
    int st = f->tier->ops->get(f->tier, row_of(&row, i), cached_only, &out);
    if (st == 0)
        assert_true(slice_equal(buffer_slice(&out), value_of(&value, i)));
    return st;
}

static size_t size_of(int fd)
{
    struct stat st;
    assert_int_equal(fstat(fd, &st), 0);
    return (size_t)st.st_size;
}

/* The file with the rows; others are small. */
static int open_rows(struct fixture *f)
{
    char path[PATH_BYTES];
    int found = -1;
    snprintf(path, sizeof(path), "%s/cold", f->dir);
    DIR *dir = opendir(path);
    assert_non_null(dir);
    for (struct dirent *entry; (entry = readdir(dir)) != NULL && found < 0;) {
        if (strstr(entry->d_name, ".sst") == NULL)
            continue;
        found = openat(dirfd(dir), entry->d_name, O_RDWR);
        assert_true(found >= 0);
        if (size_of(found) < ROWS * VALUE_BYTES) {
            close(found);
            found = -1;
        }
    }
    closedir(dir);
    assert_true(found >= 0);
    return found;
}

static void read_file(int fd, struct buffer *out)
{
    size_t size = size_of(fd);
    buffer_clear(out);
    assert_int_equal(pread(fd, buffer_reserve(out, size), size, 0), size);
    out->len = size;
}

static void load_pages(struct fixture *f)
{
    BUFFER_AUTO struct buffer all = {0};
    int fd = open_rows(f);
    read_file(fd, &all);
    close(fd);
}

static size_t pages_in_memory(int fd)
{
    unsigned char pages[1024] = {0};
    size_t size = size_of(fd), count = 0;
    assert_in_range(size, 1, sizeof(pages) * (size_t)getpagesize());
    void *at = mmap(NULL, size, PROT_READ, MAP_SHARED, fd, 0);
    assert_true(at != MAP_FAILED);
    assert_int_equal(mincore(at, size, pages), 0);
    munmap(at, size);
    for (size_t i = 0; i < sizeof(pages); i++)
        count += pages[i] & 1;
    return count;
}

/* False where the files live in memory anyway. */
static bool drop_pages(struct fixture *f)
{
    int fd = open_rows(f);
    assert_int_equal(fsync(fd), 0);
    assert_int_equal(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
    size_t left = pages_in_memory(fd);
    close(fd);
    return left == 0;
}

static void need_preadv2(void)
{
    if (syscall(SYS_preadv2, -1, NULL, 0, 0, 0, 0) < 0 && errno == ENOSYS)
        skip_because("this system has no preadv2(), as under qemu-user");
}

static void test_from_memory(void **state)
{
    need_preadv2();
    struct fixture f;
    start(&f);
    load_pages(&f);
    for (unsigned i = 0; i < ROWS; i++)
        assert_int_equal(get(&f, i, true), 0);
    assert_int_equal(get(&f, ROWS + 1, true), ST_NOTFOUND);
    finish(&f);
}

static void test_long_read(void **state)
{
    struct fixture f;
    start(&f);
    load_pages(&f);
    assert_int_equal(get(&f, ROWS, true), ST_AGAIN);
    assert_int_equal(get(&f, ROWS, false), 0);
    assert_int_equal(get(&f, ROWS, true), 0); /* from RocksDB's cache */
    finish(&f);
}

static long waits(void)
{
    struct rusage usage;
    assert_int_equal(getrusage(RUSAGE_THREAD, &usage), 0);
    return usage.ru_nvcsw;
}

/* A thread that waits for the disk gives its processor away. */
static void test_from_disk(void **state)
{
    struct fixture f;
    start(&f);
    if (!drop_pages(&f)) {
        finish(&f);
        skip_because("the file system keeps the file in memory");
    }
    unsigned refused = 0;
    long before = waits();
    for (unsigned i = 0; i < ROWS; i++) {
        int st = get(&f, i, true);
        assert_true(st == 0 || st == ST_AGAIN); /* the system may read ahead meanwhile */
        refused += st == ST_AGAIN;
    }
    long waited = waits() - before;
    assert_in_range(refused, 1, ROWS);
    assert_in_range(waited, 0, ROWS / 10);
    for (unsigned i = 0; i < ROWS; i++) {
        assert_int_equal(get(&f, i, false), 0);
        assert_int_equal(get(&f, i, true), 0);
    }
    finish(&f);
}

/* What is wrong with a file is told by the read that waits, and only while it is wrong. */
static void test_short_file(void **state)
{
    need_preadv2();
    struct fixture f;
    BUFFER_AUTO struct buffer all = {0};
    start(&f);
    assert_int_equal(get(&f, 0, false), 0); /* index and filter are there from now on */
    int fd = open_rows(&f);
    read_file(fd, &all);
    assert_int_equal(ftruncate(fd, 100 * VALUE_BYTES + 10), 0);
    assert_int_equal(get(&f, 1, true), 0);
    for (unsigned i = 90; i < 110; i++) {
        int st = get(&f, i, true);
        assert_true(st == 0 || st == ST_AGAIN);
        int waited = get(&f, i, false);
        assert_true(waited == 0 || waited == ST_CORRUPT);
        assert_true(st == 0 || waited == ST_CORRUPT);
    }
    assert_int_equal(get(&f, 110, false), ST_CORRUPT);
    assert_int_equal(pwrite(fd, all.data, all.len, 0), all.len);
    close(fd);
    for (unsigned i = 0; i < ROWS; i++)
        assert_int_equal(get(&f, i, true), 0);
    finish(&f);
}

static void wait_one_copy(struct fixture *f)
{
    BUFFER_AUTO struct buffer first = {0}, end = {0};
    const struct tier_range all = {row_of(&first, 0), row_of(&end, ROWS + 1)};
    for (unsigned waited_ms = 0; waited_ms < 120000; waited_ms += 10) {
        struct tier_stats stats;
        f->tier->ops->stats(f->tier, &stats);
        if (stats.disk_bytes < ROWS * VALUE_BYTES * 3 / 2)
            return;
        f->tier->ops->tidy(f->tier, &all);
        usleep(10000);
    }
    fail_msg("no compaction has removed the older rows");
}

static void test_blocks_of_deleted_files_leave_the_cache(void **state)
{
    struct fixture f;
    struct tier_stats before, after;
    unsigned rewrites = 0;
    start(&f);
    do {
        assert_true(++rewrites < 12);
        wait_one_copy(&f);
        for (unsigned i = 0; i < ROWS; i++)
            assert_int_equal(get(&f, i, false), 0);
        f.tier->ops->stats(f.tier, &before);
        write_rows(&f);
        f.tier->ops->stats(f.tier, &after);
    } while (after.cache_bytes > before.cache_bytes / 2);
    assert_true(rewrites > 2); /* not while most blocks are of live files */
    finish(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_from_memory),
        cmocka_unit_test(test_long_read),
        cmocka_unit_test(test_from_disk),
        cmocka_unit_test(test_short_file),
        cmocka_unit_test(test_blocks_of_deleted_files_leave_the_cache),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
