/* RocksDB on a disk that fills up at any one of its writes or syncs. The process survives, recovers
 * once there is free space, and finds all acknowledged data after a restart.
 *
 * Each case is a separate process. Many run at once, as they mostly wait for RocksDB to retry. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>

#include <cmocka.h>

#include "base/mem.h"
#include "base/status.h"
#include "rocks/rocks_blobs.h"
#include "rocks/tier_rocks.h"
#include "store/record.h"
#include "store/tier.h"
#include "support/temp_dir.h"

#define ROUNDS       3
#define AT_ONCE      100
#define CASE_SECONDS 60 /* a longer case is a failure */
#define WAIT_MS      50
#define DROPPED      2 /* id of a dropped keyspace */
#define NEVER        1000000

enum way {
    ONCE,     /* one call fails */
    A_WHILE,  /* all calls fail, including RocksDB's retries; then space is freed */
    TO_CLOSE, /* all calls fail until the tier is closed */
    TO_KILL,  /* all calls fail until the process exits without closing the tier */
};

/* The state of one case, in shared memory. */
struct run {
    char dir[64];
    enum way way;
    unsigned first; /* index of the first failing call */
    _Atomic unsigned calls;
    bool rows[ROUNDS + 1], meta[ROUNDS + 1]; /* which writes were acknowledged */
};

static struct run *_Atomic counted; /* NULL: no call fails */

static bool call_fails(void)
{
    struct run *run = counted;
    if (run == NULL)
        return false;
    unsigned call = run->calls++;
    errno = ENOSPC;
    return run->way == ONCE ? call == run->first : call >= run->first;
}

/* These override libc's functions, also for RocksDB. A failing write is partial. */
ssize_t write(int fd, const void *data, size_t len)
{
    if (fd <= 2 || !call_fails())
        return syscall(SYS_write, fd, data, len);
    syscall(SYS_write, fd, data, len / 2);
    errno = ENOSPC;
    return -1;
}

int fsync(int fd)
{
    return call_fails() ? -1 : 0; /* these tests need no durability */
}

int fdatasync(int fd)
{
    return fsync(fd);
}

static void sleep_ms(unsigned ms)
{
    nanosleep(&(struct timespec){.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000L}, NULL);
}

static bool is_dropped(void *ctx, uint32_t keyspace)
{
    return keyspace == DROPPED;
}

static struct tier *open_tier(const struct run *run)
{
    char path[96], error[512] = "";
    struct tier *tier = NULL;
    snprintf(path, sizeof(path), "%s/cold", run->dir);
    struct tier_rocks_options options = {.path = path,
                                         .cache_bytes = 1 << 20,
                                         .background_threads = 1,
                                         .create = true,
                                         .policy.keyspace_dropped = is_dropped};
    if (tier_rocks_open(&options, error, sizeof(error), &tier) != 0)
        fprintf(stderr, "%s\n", error);
    CHECK(tier != NULL);
    return tier;
}

static struct slice name_of(unsigned number)
{
    static const char names[] = "abcdefgh";
    return slice_make(names + number, 1);
}

static struct slice row_of(struct buffer *out, unsigned number)
{
    buffer_clear(out);
    row_key_encode(out, 1, 0, 1, name_of(number));
    return buffer_slice(out);
}

static bool done(int st)
{
    CHECK(st == 0 || st == ST_NOSPACE);
    return st == 0;
}

/* All bulks overlap, so that a compaction has to rewrite them, and a blob file. */
static bool put_bulk(struct tier *tier, unsigned number)
{
    static const uint8_t large[ROCKS_BLOB_BYTES_MIN];
    BUFFER_AUTO struct buffer row = {0};
    struct tier_bulk *bulk;
    CHECK(tier->ops->bulk(tier, &bulk) == 0);
    if (done(tier->ops->bulk_add(bulk, row_of(&row, number), slice_str("v"))) &&
        done(tier->ops->bulk_add(bulk, row_of(&row, ROUNDS + 1), slice_make(large, sizeof(large)))))
        return done(tier->ops->bulk_finish(bulk));
    tier->ops->bulk_abort(bulk);
    return false;
}

static bool put_meta(struct tier *tier, unsigned number)
{
    return done(tier->ops->put_meta(tier, name_of(number), slice_str("m")));
}

static bool checkpoint(struct tier *tier, const struct run *run, const char *name)
{
    char path[96];
    snprintf(path, sizeof(path), "%s/%s", run->dir, name);
    return done(tier->ops->checkpoint(tier, path));
}

static bool compacted(struct tier *tier)
{
    struct tier_stats stats;
    tier->ops->stats(tier, &stats);
    return stats.level0_files == 0 && !tier_rocks_compacts(tier);
}

/* Returns at the first failure, while the purge may go on. */
static void purge_a_file(struct tier *tier, const struct run *run)
{
    BUFFER_AUTO struct buffer row = {0}, out = {0};
    struct tier_bulk *bulk;
    row_key_encode(&row, 2, 0, DROPPED, name_of(0));
    CHECK(tier->ops->bulk(tier, &bulk) == 0);
    if (done(tier->ops->bulk_add(bulk, buffer_slice(&row), slice_str("v"))))
        done(tier->ops->bulk_finish(bulk));
    else
        tier->ops->bulk_abort(bulk);
    tier_rocks_purge(tier, TIER_ROCKS_PURGE_ANY, 0);
    while (run->calls <= run->first && tier->ops->get(tier, buffer_slice(&row), false, &out) == 0)
        sleep_ms(1);
}

/* Runs each operation that makes RocksDB write, and puts a meta row after each. */
static void write_all_kinds(struct tier *tier, struct run *run)
{
    for (unsigned i = 0; i < ROUNDS; i++) {
        run->rows[i] = put_bulk(tier, i);
        run->meta[i] = put_meta(tier, i);
        if (i == 0)
            checkpoint(tier, run, "first");
    }
    done(tier_rocks_level0_files(tier, 1));
    while (run->calls <= run->first && !compacted(tier))
        sleep_ms(1);
    purge_a_file(tier, run);
    run->meta[0] |= put_meta(tier, 0);
}

static void works_again(struct tier *tier, struct run *run)
{
    while (!put_bulk(tier, ROUNDS))
        sleep_ms(WAIT_MS);
    while (!put_meta(tier, ROUNDS))
        sleep_ms(WAIT_MS);
    run->rows[ROUNDS] = run->meta[ROUNDS] = true;
    CHECK(!tier_rocks_recovers(tier));
    while (!checkpoint(tier, run, "last"))
        sleep_ms(WAIT_MS);
    while (!done(tier_rocks_level0_files(tier, 1)) || !compacted(tier))
        sleep_ms(WAIT_MS);
    struct tier_stats stats;
    uint64_t now_ms = 0;
    do { /* wait until obsolete files are deleted; each small file takes one whole block */
        tier_rocks_purge(tier, 100, now_ms += 1000);
        sleep_ms(WAIT_MS);
        tier->ops->stats(tier, &stats);
    } while (tier_rocks_passing_bytes(tier) > 4 * stats.disk_bytes + (8 << 10));
}

#ifdef __SANITIZE_THREAD__
/* With TO_KILL the process ends without closing the tier, so nothing joins the tier's threads. */
const char *__tsan_default_options(void);
const char *__tsan_default_options(void)
{
    return "report_thread_leaks=0";
}
#endif

static void fill(struct run *run)
{
    struct tier *tier = open_tier(run);
    counted = run;
    write_all_kinds(tier, run);
    if (run->way == TO_KILL)
        return;
    if (run->way == A_WHILE) {
        sleep_ms(1500);
        run->rows[0] |= put_bulk(tier, 0);
        run->meta[0] |= put_meta(tier, 0);
    }
    if (run->way != TO_CLOSE) {
        counted = NULL;
        works_again(tier, run);
    }
    tier->ops->close(tier);
}

static void start_again(struct run *run)
{
    BUFFER_AUTO struct buffer row = {0}, out = {0};
    struct tier *tier = open_tier(run);
    for (unsigned i = 0; i <= ROUNDS; i++) {
        CHECK(!run->rows[i] || tier->ops->get(tier, row_of(&row, i), false, &out) == 0);
        CHECK(!run->meta[i] || tier->ops->get_meta(tier, name_of(i), &out) == 0);
    }
    CHECK(!run->rows[0] || tier->ops->get(tier, row_of(&row, ROUNDS + 1), false, &out) == 0);
    CHECK(put_bulk(tier, ROUNDS) && put_meta(tier, ROUNDS));
    tier->ops->close(tier);
}

/* Runs `step` for each case in a child process. Returns how many failed. */
static unsigned in_processes(void (*step)(struct run *), struct run *runs, unsigned count)
{
    pid_t children[AT_ONCE];
    unsigned failed = 0;
    for (unsigned i = 0; i < count; i++) {
        children[i] = fork();
        assert_true(children[i] >= 0);
        if (children[i] != 0)
            continue;
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        signal(SIGSEGV, SIG_DFL); /* cmocka would go on with the next test */
        alarm(CASE_SECONDS);
        step(&runs[i]);
        _exit(0);
    }
    for (unsigned i = 0; i < count; i++) {
        int status;
        assert_int_equal(waitpid(children[i], &status, 0), children[i]);
        if (status != 0)
            print_error("full from call %u on: status %d\n", runs[i].first, status);
        failed += status != 0;
    }
    return failed;
}

/* Returns how many calls the first of the cases has made. */
static unsigned some_cases(enum way way, unsigned first, unsigned count)
{
    size_t bytes = count * sizeof(struct run);
    struct run *runs = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    assert_true(runs != MAP_FAILED);
    for (unsigned i = 0; i < count; i++) {
        runs[i].way = way;
        runs[i].first = first + i;
        temp_dir_make(runs[i].dir);
    }
    unsigned failed = in_processes(fill, runs, count), calls = runs[0].calls;
    failed += in_processes(start_again, runs, count);
    for (unsigned i = 0; i < count; i++)
        temp_dir_remove(runs[i].dir);
    munmap(runs, bytes);
    assert_int_equal(failed, 0);
    return calls;
}

static void all_cases(enum way way)
{
    unsigned calls = some_cases(TO_KILL, NEVER, 1);
    assert_true(calls > 10 * ROUNDS);
    /* An emulator translates RocksDB again in each process, so there the cases compute. */
    unsigned at_once = getenv("TORC_TEST_EMULATED") != NULL ? 4 : AT_ONCE;
    for (unsigned first = 0; first < calls; first += at_once)
        some_cases(way, first, calls - first < at_once ? calls - first : at_once);
}

static void test_once(void **state)
{
    all_cases(ONCE);
}

static void test_a_while(void **state)
{
    all_cases(A_WHILE);
}

static void test_to_close(void **state)
{
    all_cases(TO_CLOSE);
}

static void test_to_kill(void **state)
{
    all_cases(TO_KILL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_once),
        cmocka_unit_test(test_a_while),
        cmocka_unit_test(test_to_close),
        cmocka_unit_test(test_to_kill),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
