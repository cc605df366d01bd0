/* RocksDB under OS limits: file descriptors, quotas, locks. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>

#include <cmocka.h>

#include "base/mem.h"
#include "base/status.h"
#include "rocks/tier_rocks.h"
#include "store/record.h"
#include "store/tier.h"
#include "support/temp_dir.h"

#define BULKS      200
#define FILES_MAX  40
#define LEVEL0     8    /* number of level 0 files that triggers a compaction */
#define WAIT_TURNS 3000 /* timeout, in turns of 20 ms */

static _Atomic int write_error; /* the errno that write() fails with; 0: it succeeds */

/* Overrides libc's write(), also for RocksDB. */
ssize_t write(int fd, const void *data, size_t len)
{
    if (write_error != 0 && fd > 2) {
        errno = write_error;
        return -1;
    }
    return syscall(SYS_write, fd, data, len);
}

static _Atomic unsigned tables_deleted;
static _Thread_local unsigned tables_deleted_here;

/* Overrides libc's unlink() likewise. */
int unlink(const char *path)
{
    bool is_table = strstr(path, ".sst") != NULL;
    tables_deleted += is_table;
    tables_deleted_here += is_table;
    return unlinkat(AT_FDCWD, path, 0);
}

struct fixture {
    char dir[64], path[96], error[512];
    struct tier *tier;
    unsigned files_max;
    _Atomic int failed; /* the last status passed to on_failed() */
};

static void on_failed(void *ctx, int st, const char *why)
{
    ((struct fixture *)ctx)->failed = st;
}

static int open_tier(struct fixture *f)
{
    snprintf(f->path, sizeof(f->path), "%s/cold", f->dir);
    struct tier_rocks_options options = {.path = f->path,
                                         .cache_bytes = 1 << 20,
                                         .background_threads = 1,
                                         .create = true,
                                         .files_max = f->files_max,
                                         .policy = {.ctx = f, .failed = on_failed}};
    return tier_rocks_open(&options, f->error, sizeof(f->error), &f->tier);
}

static void start(struct fixture *f)
{
    temp_dir_make(f->dir);
    if (open_tier(f) != 0)
        fail_msg("%s", f->error);
}

static void finish(struct fixture *f)
{
    f->tier->ops->close(f->tier);
    temp_dir_remove(f->dir);
}

static struct slice row_of(struct buffer *out, unsigned number)
{
    char name[16];
    snprintf(name, sizeof(name), "key%05u", number);
    buffer_clear(out);
    row_key_encode(out, 1, 0, 1, slice_str(name));
    return buffer_slice(out);
}

/* Ingests one row. `wide` adds a common second row, so that bulks overlap and must be merged. */
static int put_bulk(struct fixture *f, unsigned number, bool wide)
{
    BUFFER_AUTO struct buffer row = {0};
    struct tier_bulk *bulk;
    assert_int_equal(f->tier->ops->bulk(f->tier, &bulk), 0);
    int st = f->tier->ops->bulk_add(bulk, row_of(&row, number), slice_str("v"));
    if (st == 0 && wide)
        st = f->tier->ops->bulk_add(bulk, row_of(&row, 99999), slice_str("w"));
    if (st == 0)
        return f->tier->ops->bulk_finish(bulk);
    f->tier->ops->bulk_abort(bulk);
    return st;
}

static void check_rows(struct fixture *f, unsigned count)
{
    BUFFER_AUTO struct buffer row = {0}, out = {0};
    for (unsigned i = 0; i < count; i++) {
        buffer_clear(&out);
        assert_int_equal(f->tier->ops->get(f->tier, row_of(&row, i), false, &out), 0);
        assert_true(slice_equal(buffer_slice(&out), slice_str("v")));
    }
}

/* Returns the number of open descriptors. *ret_tables counts those of table files. */
static unsigned descriptors(unsigned *ret_tables)
{
    unsigned count = 0, tables = 0;
    DIR *d = opendir("/proc/self/fd");
    assert_non_null(d);
    for (struct dirent *entry; (entry = readdir(d)) != NULL;) {
        char target[256] = "";
        count += readlinkat(dirfd(d), entry->d_name, target, sizeof(target) - 1) > 0;
        tables += strstr(target, ".sst") != NULL;
    }
    closedir(d);
    *ret_tables = tables;
    return count;
}

static void limit_files(rlim_t count)
{
    struct rlimit limit;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
    limit.rlim_cur = count;
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
}

static void sleep_ms(unsigned ms)
{
    nanosleep(&(struct timespec){.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000L}, NULL);
}

/* Retries while the status is `meanwhile`: a stopped RocksDB tries to resume once a second. */
static void put_bulk_soon(struct fixture *f, unsigned number, int meanwhile)
{
    int st;
    for (unsigned i = 0; (st = put_bulk(f, number, true)) == meanwhile && i < WAIT_TURNS; i++)
        sleep_ms(20);
    assert_int_equal(st, 0);
}

/* files_max bounds the open files however many exist, also after a restart. */
static void test_files_bounded(void **state)
{
    struct fixture f = {.files_max = FILES_MAX};
    unsigned tables;
    start(&f);
    for (unsigned round = 0; round < 2; round++) {
        for (unsigned i = 0; round == 0 && i < BULKS; i++)
            assert_int_equal(put_bulk(&f, i, false), 0);
        check_rows(&f, BULKS);
        descriptors(&tables);
        assert_in_range(tables, 1, FILES_MAX);
        assert_int_equal(tier_rocks_files_max(f.tier, 2 * FILES_MAX), 0);
        check_rows(&f, BULKS);
        descriptors(&tables);
        assert_in_range(tables, FILES_MAX, 2 * FILES_MAX);
        f.tier->ops->close(f.tier);
        assert_int_equal(open_tier(&f), 0);
    }
    finish(&f);
}

/* Without a free descriptor, operations fail with a retryable error and succeed later. Compactions
 * also fail, and resume automatically. */
static void test_descriptors_again(void **state)
{
    struct fixture f = {.files_max = FILES_MAX};
    struct rlimit before;
    struct tier_stats stats;
    unsigned tables, bulks = 0;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &before), 0);
    start(&f);
    for (; bulks < LEVEL0 - 2; bulks++)
        assert_int_equal(put_bulk(&f, bulks, true), 0);
    for (unsigned spare = 0; spare < 8; spare++) { /* run out at each step in turn */
        limit_files(descriptors(&tables) - 1 + spare);
        for (unsigned i = 0; i < 4; i++) {
            int st = put_bulk(&f, bulks, true);
            if (st != 0)
                assert_int_equal(st, ST_SCARCE);
            bulks += st == 0;
            sleep_ms(5);
        }
        limit_files(before.rlim_cur);
    }
    assert_int_equal(f.failed, ST_SCARCE);
    put_bulk_soon(&f, bulks++, ST_SCARCE);
    for (unsigned i = 0; i < 2 * LEVEL0; i++)
        assert_int_equal(put_bulk(&f, bulks++, true), 0);
    assert_int_equal(f.tier->ops->put_meta(f.tier, slice_str("m"), slice_str("v")), 0);
    for (unsigned i = 0; i < WAIT_TURNS; i++) {
        f.tier->ops->stats(f.tier, &stats);
        if (stats.level0_files < LEVEL0)
            break;
        sleep_ms(20);
    }
    assert_in_range(stats.level0_files, 0, LEVEL0 - 1);
    check_rows(&f, bulks);
    finish(&f);
}

/* Puts and compactions treat an exceeded quota like a full disk, and resume once space is free. */
static void test_quota(void **state)
{
    static const int errors[] = {EDQUOT, ENOSPC};
    struct fixture f = {0};
    struct tier_stats stats;
    unsigned bulks = 0;
    start(&f);
    for (unsigned e = 0; e < ARRAY_SIZE(errors); e++) {
        for (unsigned i = 0; i < LEVEL0 - 2; i++)
            assert_int_equal(put_bulk(&f, bulks++, true), 0);
        f.tier->ops->stats(f.tier, &stats);
        uint64_t before = stats.background_errors;
        write_error = errors[e];
        assert_int_equal(put_bulk(&f, bulks, true), ST_NOSPACE);
        for (unsigned i = 0; i < WAIT_TURNS && stats.background_errors == before; i++) {
            tier_rocks_reclaim(f.tier, 1);
            sleep_ms(10);
            f.tier->ops->stats(f.tier, &stats);
        }
        assert_true(stats.background_errors > before);
        write_error = 0;
        put_bulk_soon(&f, bulks++, ST_NOSPACE);
        assert_int_equal(f.tier->ops->put_meta(f.tier, slice_str("m"), slice_str("v")), 0);
    }
    assert_int_equal(f.failed, 0);
    check_rows(&f, bulks);
    finish(&f);
}

/* Returns when `count` more compactions have failed. */
static void wait_for_errors(struct fixture *f, uint64_t count)
{
    struct tier_stats stats;
    f->tier->ops->stats(f->tier, &stats);
    uint64_t enough = stats.background_errors + count;
    for (unsigned i = 0; i < WAIT_TURNS && stats.background_errors < enough; i++) {
        sleep_ms(20);
        f->tier->ops->stats(f->tier, &stats);
    }
    assert_true(stats.background_errors >= enough);
}

/* After repeated failures on a full disk, compactions pause until free space is reported. */
static void test_compactions_rest(void **state)
{
    struct fixture f = {0};
    struct tier_stats stats = {.level0_files = 1};
    start(&f);
    for (unsigned i = 0; i < LEVEL0 - 2; i++)
        assert_int_equal(put_bulk(&f, i, true), 0);
    write_error = ENOSPC;
    tier_rocks_reclaim(f.tier, 1);
    wait_for_errors(&f, 1);
    tier_rocks_reclaim(f.tier, 30000);
    write_error = 0;
    wait_for_errors(&f, 2);
    tier_rocks_reclaimed(f.tier);
    for (unsigned i = 0; i < WAIT_TURNS && stats.level0_files > 0; i++) {
        sleep_ms(20);
        f.tier->ops->stats(f.tier, &stats);
    }
    assert_int_equal(stats.level0_files, 0);
    check_rows(&f, LEVEL0 - 2);
    finish(&f);
}

/* Another process holds the directory lock. RocksDB's error text differs from that for a lock held
 * by this process. */
static void test_locked_by_another(void **state)
{
    struct fixture f = {0};
    int ready[2], status;
    char byte = 0;
    temp_dir_make(f.dir);
    assert_int_equal(pipe(ready), 0);
    pid_t child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        byte = open_tier(&f) == 0;
        syscall(SYS_write, ready[1], &byte, 1);
        pause();
        _exit(0);
    }
    assert_int_equal(read(ready[0], &byte, 1), 1);
    assert_int_equal(byte, 1);
    assert_int_equal(open_tier(&f), ST_LOCKED);
    kill(child, SIGKILL);
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(open_tier(&f), 0);
    close(ready[0]);
    close(ready[1]);
    finish(&f);
}

/* Checks RocksDB's OPTIONS file, which has the effective values, including defaults. */
static void test_no_rewrite_by_itself(void **state)
{
    static const char *const lines[] = {"\n  ttl=0\n", "\n  periodic_compaction_seconds=0\n"};
    struct fixture f = {0};
    unsigned files = 0;
    start(&f);
    DIR *d = opendir(f.path);
    assert_non_null(d);
    for (struct dirent *entry; (entry = readdir(d)) != NULL;) {
        char path[400], text[32768];
        if (strncmp(entry->d_name, "OPTIONS-", 8) != 0)
            continue;
        snprintf(path, sizeof(path), "%s/%s", f.path, entry->d_name);
        FILE *file = fopen(path, "r");
        assert_non_null(file);
        text[fread(text, 1, sizeof(text) - 1, file)] = '\0';
        fclose(file);
        for (unsigned i = 0; i < ARRAY_SIZE(lines); i++)
            if (strstr(text, lines[i]) == NULL)
                fail_msg("not in %s: %s", path, lines[i]);
        files++;
    }
    closedir(d);
    assert_true(files > 0);
    finish(&f);
}

static void wait_for_deletes(unsigned by_other_threads)
{
    for (unsigned i = 0; tables_deleted - tables_deleted_here < by_other_threads; i++) {
        assert_true(i < WAIT_TURNS);
        sleep_ms(20);
    }
}

/* An iterator keeps the files that a compaction has replaced. Deleting them can take seconds. */
static void test_iterator_leaves_deletes_to_others(void **state)
{
    enum { HELD = LEVEL0 - 1 };
    struct fixture f = {0};
    struct tier_iter *it;
    start(&f);
    tables_deleted = tables_deleted_here = 0;
    for (unsigned i = 0; i < HELD; i++)
        assert_int_equal(put_bulk(&f, i, true), 0);
    const struct slice all = slice_make(NULL, 0);
    assert_int_equal(f.tier->ops->iter(f.tier, NULL, all, all, 0, &it), 0);
    for (unsigned i = HELD; i < 3 * LEVEL0; i++)
        assert_int_equal(put_bulk(&f, i, true), 0);
    wait_for_deletes(1);
    unsigned here = tables_deleted_here, elsewhere = tables_deleted - here;
    f.tier->ops->iter_close(it);
    assert_int_equal(tables_deleted_here, here);
    wait_for_deletes(elsewhere + 1);
    finish(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_locked_by_another), /* first: before there are threads */
        cmocka_unit_test(test_no_rewrite_by_itself),
        cmocka_unit_test(test_quota),
        cmocka_unit_test(test_compactions_rest),
        cmocka_unit_test(test_files_bounded),
        cmocka_unit_test(test_iterator_leaves_deletes_to_others),
        cmocka_unit_test(test_descriptors_again), /* last: it may leave a limit behind */
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
