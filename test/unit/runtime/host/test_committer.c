#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>
#include <dirent.h>
#include <limits.h>
#include <pthread.h>
#include <semaphore.h>
#include <time.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/check.h"
#include "base/prng.h"
#include "base/status.h"
#include "host/committer.h"
#include "host/disk_posix.h"
#include "log/log_format.h"

#define SEGMENT_BYTES LOG_SEGMENT_BYTES_MIN
#define SHARDS        8
#define SHARE_BYTES   2048
#define WAIT_TURNS    60000 /* of a millisecond: longer has failed */

/* A real directory whose disk can be told to fail. */
struct rig {
    char path[64];
    struct disk *disk;
    const struct disk_ops *real_ops;
    struct disk_ops ops;
    struct log *log;
    struct committer *committer;
    struct log_recovery report;
    unsigned replayed;
    unsigned next_of[8]; /* per group, the index that must come next */
    sem_t synced;
};

static struct rig rig;
static bool fail_sync, fail_allocate, quick_disk;
static int files_left; /* so many more have room */
static int allocate_error;
static bool gate_allocate, gate_sync,
    gate_pread; /* the next one tells `entered` and waits for `go` */
static sem_t entered, go;
static int broken_status;
static __thread unsigned syncs_here; /* of the thread that asks */

static void gate(bool *which)
{
    if (__atomic_exchange_n(which, false, __ATOMIC_SEQ_CST)) {
        sem_post(&entered);
        sem_wait(&go);
    }
}

static int gated_pread(struct disk_file *file, void *data, size_t len, uint64_t offset,
                       size_t *ret_done)
{
    gate(&gate_pread);
    return rig.real_ops->pread(file, data, len, offset, ret_done);
}

static bool in_thread(const char *wanted)
{
    char name[16] = "";
    pthread_getname_np(pthread_self(), name, sizeof(name));
    return strcmp(name, wanted) == 0;
}

/* The keeper's syncs do not reach the disk: a writer waits only 2 s for a new segment, which takes
 * three of them. */
static bool in_keeper(void)
{
    return in_thread("torc-keeper");
}

static int sync_dir(struct disk *disk)
{
    return in_keeper() ? 0 : rig.real_ops->sync_dir(disk);
}

static int failing_sync(struct disk_file *file)
{
    if (in_thread("torc-sync"))
        gate(&gate_sync);
    syncs_here++;
    if (__atomic_load_n(&quick_disk, __ATOMIC_SEQ_CST))
        return 0;
    if (__atomic_load_n(&fail_sync, __ATOMIC_SEQ_CST))
        return ST_IO;
    return in_keeper() ? 0 : rig.real_ops->sync(file);
}

static int failing_allocate(struct disk_file *file, uint64_t bytes, bool written)
{
    gate(&gate_allocate);
    bool fails = __atomic_load_n(&fail_allocate, __ATOMIC_SEQ_CST) ||
                 __atomic_sub_fetch(&files_left, 1, __ATOMIC_SEQ_CST) < 0;
    return fails ? __atomic_load_n(&allocate_error, __ATOMIC_SEQ_CST)
                 : rig.real_ops->allocate(file, bytes, written && !in_keeper());
}

static int on_replay(void *ctx, const struct log_record *record)
{
    assert_int_equal(record->index, rig.next_of[record->group]++);
    rig.replayed++;
    return 0;
}

static void on_synced(void *ctx)
{
    sem_post(&rig.synced);
}

static void on_broken(void *ctx, int st)
{
    __atomic_store_n(&broken_status, st, __ATOMIC_SEQ_CST);
}

static void rig_open(enum config_fsync policy, bool create)
{
    struct log_options options = {.log_id = 7, .segment_bytes = SEGMENT_BYTES, .create = create};
    struct log_callbacks callbacks = {.replay = on_replay};
    struct committer_options committer = {
        .policy = policy,
        .shards = SHARDS,
        .share_bytes = SHARE_BYTES,
        .synced = on_synced,
        .broken = on_broken,
    };
    rig.replayed = 0;
    memset(rig.next_of, 0, sizeof(rig.next_of));
    assert_int_equal(log_open(rig.disk, &options, &callbacks, &rig.report, &rig.log), 0);
    assert_int_equal(committer_create(rig.disk, rig.log, &committer, &rig.committer), 0);
    syncs_here = 0;
}

static int setup(void **state)
{
    strcpy(rig.path, "/tmp/torc-committer-XXXXXX");
    assert_non_null(mkdtemp(rig.path));
    assert_int_equal(disk_posix_open(rig.path, false, &rig.disk), 0);
    rig.real_ops = rig.disk->ops;
    rig.ops = *rig.disk->ops;
    rig.ops.sync = failing_sync;
    rig.ops.sync_dir = sync_dir;
    rig.ops.allocate = failing_allocate;
    rig.ops.pread = gated_pread;
    rig.disk->ops = &rig.ops;
    fail_sync = fail_allocate = quick_disk = false;
    files_left = INT_MAX;
    allocate_error = ST_NOSPACE;
    broken_status = 0;
    sem_init(&rig.synced, 0, 0);
    sem_init(&entered, 0, 0);
    sem_init(&go, 0, 0);
    return 0;
}

static int teardown(void **state)
{
    rig.disk->ops = rig.real_ops;
    disk_posix_close(rig.disk);
    DIR *dir = opendir(rig.path);
    for (struct dirent *entry; (entry = readdir(dir)) != NULL;)
        if (entry->d_name[0] != '.')
            unlinkat(dirfd(dir), entry->d_name, 0);
    closedir(dir);
    rmdir(rig.path);
    sem_destroy(&rig.synced);
    return 0;
}

static uint64_t append_only(unsigned group, unsigned index, size_t bytes)
{
    static __thread uint8_t payload[300000];
    struct log_batch batch = {0};
    uint64_t lsn = 0;
    buffer_append(log_batch_begin(&batch, LOG_WRITE, group, index, 0), payload, bytes);
    assert_int_equal(log_batch_end(&batch), 0);
    assert_int_equal(committer_append(rig.committer, group, &batch, &lsn), 0);
    log_batch_free(&batch);
    return lsn;
}

static uint64_t append(unsigned group, unsigned index, size_t bytes)
{
    uint64_t lsn = append_only(group, index, bytes);
    committer_turn_ended(rig.committer);
    return lsn;
}

static bool comes_true(bool (*what)(void))
{
    for (int i = 0; i < WAIT_TURNS; i++) {
        if (what())
            return true;
        usleep(1000);
    }
    return false;
}

static bool comes(sem_t *sem)
{
    struct timespec until;
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += 60;
    return sem_timedwait(sem, &until) == 0;
}

static bool all_synced(void)
{
    return committer_synced_lsn(rig.committer) == committer_end_lsn(rig.committer);
}

static bool has_room(void)
{
    return committer_room(rig.committer, 0, 4000);
}

static bool is_disk_full(void)
{
    return committer_disk_full(rig.committer);
}

static void test_close_and_replay(void **state)
{
    rig_open(FSYNC_NEVER, true);
    for (unsigned i = 0; i < 10; i++) {
        uint64_t lsn = append(0, i, 100);
        assert_int_equal(lsn, committer_end_lsn(rig.committer));
    }
    assert_true(committer_synced_lsn(rig.committer) < committer_end_lsn(rig.committer));
    assert_int_equal(committer_close(rig.committer), 0);
    rig_open(FSYNC_NEVER, false);
    assert_int_equal(rig.replayed, 10);
    assert_true(rig.report.clean);
    assert_int_equal(committer_close(rig.committer), 0);
}

static void test_always_syncs_and_tells(void **state)
{
    rig_open(FSYNC_ALWAYS, true);
    for (unsigned i = 0; i < 20; i++) {
        uint64_t lsn = append(0, i, 100);
        while (committer_synced_lsn(rig.committer) < lsn)
            sem_wait(&rig.synced);
    }
    struct committer_stats stats;
    committer_stats(rig.committer, &stats);
    assert_int_equal(stats.appends, 20);
    assert_true(stats.syncs >= 20);
    assert_int_equal(committer_close(rig.committer), 0);
}

/* Appends until it is known that the disk is quick, and this thread syncs: the next index. */
static unsigned until_synced_here(bool ask, size_t bytes)
{
    unsigned next = 0;
    __atomic_store_n(&quick_disk, true, __ATOMIC_SEQ_CST);
    while (syncs_here == 0 && next < 1000) {
        uint64_t lsn = append_only(0, next++, bytes);
        if (ask)
            committer_sync_soon(rig.committer);
        committer_turn_ended(rig.committer);
        assert_true(syncs_here == 0 || committer_synced_lsn(rig.committer) >= lsn);
        assert_true(comes_true(all_synced));
    }
    assert_true(syncs_here > 0);
    syncs_here = 0;
    return next;
}

static void test_a_quick_disk_is_synced_by_who_wrote_little(void **state)
{
    rig_open(FSYNC_ALWAYS, true);
    until_synced_here(false, 100);
    append(1, 0, 300000);
    assert_int_equal(syncs_here, 0);
    assert_true(comes_true(all_synced));
    assert_int_equal(committer_close(rig.committer), 0);
}

/* How often the sync thread has gone to sleep. */
static unsigned long sync_thread_sleeps(void)
{
    unsigned long count = 0;
    DIR *tasks = opendir("/proc/self/task");
    for (struct dirent *task; (task = readdir(tasks)) != NULL;) {
        char path[300], line[128];
        bool ours = false;
        snprintf(path, sizeof(path), "/proc/self/task/%s/status", task->d_name);
        FILE *status = fopen(path, "re");
        while (status != NULL && fgets(line, sizeof(line), status) != NULL) {
            ours |= strcmp(line, "Name:\ttorc-sync\n") == 0;
            if (ours && strncmp(line, "voluntary_ctxt_switches:", 24) == 0)
                count = strtoul(line + 24, NULL, 10);
        }
        if (status != NULL)
            fclose(status);
    }
    closedir(tasks);
    return count;
}

#define QUIET_SYNCS 200

/* Also when a shard's turn ended while the sync thread was at what that turn had written. */
static void test_the_sync_thread_sleeps_while_shards_sync(void **state)
{
    rig_open(FSYNC_ALWAYS, true);
    unsigned next = until_synced_here(false, 100);
    __atomic_store_n(&gate_sync, true, __ATOMIC_SEQ_CST);
    append_only(1, 0, 300000);
    assert_true(comes(&entered));
    committer_turn_ended(rig.committer);
    sem_post(&go);
    assert_true(comes_true(all_synced));
    unsigned long before = sync_thread_sleeps();
    assert_true(before > 0);
    for (unsigned i = 0; i < QUIET_SYNCS; i++) {
        append(0, next++, 100);
        assert_true(comes_true(all_synced));
        usleep(100); /* one that was woken would find nothing to do, and sleep again */
    }
    /* While others use the processors the disk seems slow, and the sync thread has work. */
    unsigned by_thread = QUIET_SYNCS - (unsigned)syncs_here;
    assert_in_range(by_thread, 0, QUIET_SYNCS - 1);
    assert_in_range(sync_thread_sleeps() - before, 0, QUIET_SYNCS / 10 + 2 * by_thread);
    assert_int_equal(committer_close(rig.committer), 0);
}

/* As the groups of a cluster do, whatever the policy. */
static void test_who_asked_syncs_a_quick_disk(void **state)
{
    rig_open(FSYNC_EVERYSEC, true);
    unsigned next = until_synced_here(true, 3000);
    append_only(0, next++, 100); /* few wait for it: this thread goes on with others */
    committer_sync_soon(rig.committer);
    committer_turn_ended(rig.committer);
    assert_int_equal(syncs_here, 0);
    assert_true(comes_true(all_synced));
    append(0, next, 100); /* nobody asks: that can wait */
    append_only(1, 0, 300000);
    committer_sync_soon(rig.committer);
    committer_turn_ended(rig.committer);
    assert_int_equal(syncs_here, 0);
    assert_true(comes_true(all_synced));
    assert_int_equal(committer_close(rig.committer), 0);
}

static void test_everysec_syncs_by_itself(void **state)
{
    rig_open(FSYNC_EVERYSEC, true);
    append(0, 0, 100);
    assert_true(comes_true(all_synced));
    assert_int_equal(committer_close(rig.committer), 0);
}

static void test_sync_on_demand(void **state)
{
    rig_open(FSYNC_NEVER, true);
    uint64_t lsn = append(0, 0, 100);
    assert_int_equal(committer_sync(rig.committer), 0);
    assert_true(committer_synced_lsn(rig.committer) >= lsn);
    assert_int_equal(committer_close(rig.committer), 0);
}

#define WRITERS 4
#define EACH    500

static void *write_many(void *argument)
{
    unsigned group = (unsigned)(uintptr_t)argument;
    for (unsigned i = 0; i < EACH; i++) {
        while (!committer_room(rig.committer, group, 1000))
            usleep(100);
        uint64_t lsn = append(group, i, 500);
        if (i % 50 == 0)
            while (committer_synced_lsn(rig.committer) < lsn)
                usleep(100);
    }
    return NULL;
}

/* Several threads, many segments, everything is there, each thread's records in order. */
static void test_many_threads(void **state)
{
    pthread_t threads[WRITERS];
    rig_open(FSYNC_ALWAYS, true);
    for (uintptr_t i = 0; i < WRITERS; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, write_many, (void *)i), 0);
    for (unsigned i = 0; i < WRITERS; i++)
        pthread_join(threads[i], NULL);
    assert_int_equal(committer_close(rig.committer), 0);
    rig_open(FSYNC_NEVER, false);
    assert_int_equal(rig.replayed, WRITERS * EACH);
    assert_true(rig.report.segments > 5);
    assert_int_equal(committer_close(rig.committer), 0);
}

static bool is_broken(void)
{
    return __atomic_load_n(&broken_status, __ATOMIC_SEQ_CST) != 0;
}

static void test_failed_sync_is_never_synced(void **state)
{
    rig_open(FSYNC_ALWAYS, true);
    assert_true(comes_true(all_synced));
    uint64_t before = committer_synced_lsn(rig.committer);
    __atomic_store_n(&fail_sync, true, __ATOMIC_SEQ_CST);
    append(0, 0, 100);
    assert_true(comes_true(is_broken));
    assert_int_equal(broken_status, ST_IO);
    assert_int_equal(committer_synced_lsn(rig.committer), before);
    assert_int_equal(committer_sync(rig.committer), ST_IO);
    assert_int_equal(committer_close(rig.committer), ST_IO);
}

static void test_full_disk_and_room_again(void **state)
{
    unsigned written = 0;
    rig_open(FSYNC_NEVER, true);
    assert_true(comes_true(has_room));
    __atomic_store_n(&fail_allocate, true, __ATOMIC_SEQ_CST);
    while (committer_room(rig.committer, 0, 4000) && written < 1000)
        append(0, written++, 4000);
    assert_true(written < 1000);
    assert_true(committer_disk_full(rig.committer));
    assert_int_equal(broken_status, 0);
    __atomic_store_n(&fail_allocate, false, __ATOMIC_SEQ_CST);
    assert_true(comes_true(has_room));
    assert_false(is_disk_full());
    append(0, written++, 4000);
    assert_int_equal(committer_close(rig.committer), 0);
    rig_open(FSYNC_NEVER, false);
    assert_int_equal(rig.replayed, written);
    assert_int_equal(committer_close(rig.committer), 0);
}

static bool is_without_room(void)
{
    return committer_no_room(rig.committer);
}

static bool is_with_room(void)
{
    return !is_without_room();
}

/* The first segment and one spare fill the disk: the log goes on by turns. */
static void test_one_spare_will_do(void **state)
{
    unsigned written = 0;
    files_left = 2;
    rig_open(FSYNC_NEVER, true);
    assert_true(comes_true(is_disk_full));
    assert_true(is_with_room());
    while (written < SEGMENT_BYTES / 4000 + 1)
        append(0, written++, 4000);
    assert_true(comes_true(is_without_room));
    assert_int_equal(committer_sync(rig.committer), 0);
    committer_truncate(rig.committer, committer_end_lsn(rig.committer));
    assert_true(comes_true(is_with_room));
    assert_int_equal(committer_close(rig.committer), 0);
}

static uint64_t start_lsn(void)
{
    struct committer_stats stats;
    committer_stats(rig.committer, &stats);
    return stats.start_lsn;
}

static uint64_t start_before;
static bool start_moved(void)
{
    return start_lsn() > start_before;
}

static void test_truncation_waits_for_holds(void **state)
{
    rig_open(FSYNC_NEVER, true);
    for (unsigned i = 0; i < 100; i++) {
        assert_true(comes_true(has_room));
        append(0, i, 4000);
    }
    assert_int_equal(committer_sync(rig.committer), 0);
    start_before = start_lsn();
    committer_hold(rig.committer);
    committer_truncate(rig.committer, committer_end_lsn(rig.committer));
    usleep(50000);
    assert_int_equal(start_lsn(), start_before);
    committer_unhold(rig.committer);
    assert_true(comes_true(start_moved));
    append(0, 100, 100);
    assert_int_equal(committer_close(rig.committer), 0);
    assert_int_equal(broken_status, 0);
}

static unsigned file_count(void)
{
    unsigned count = 0;
    DIR *d = opendir(rig.path);
    for (struct dirent *entry; (entry = readdir(d)) != NULL;)
        count += entry->d_name[0] != '.';
    closedir(d);
    return count;
}

/* The current segment, and two spares that have to be ready. */
static bool few_files(void)
{
    return file_count() <= 3;
}

/* While room is short the log takes no more than it needs. */
static void test_lean(void **state)
{
    rig_open(FSYNC_NEVER, true);
    for (unsigned i = 0; i < 200; i++) {
        assert_true(comes_true(has_room));
        append(0, i, 4000);
    }
    assert_int_equal(committer_sync(rig.committer), 0);
    start_before = start_lsn();
    committer_truncate(rig.committer, committer_end_lsn(rig.committer));
    assert_true(comes_true(start_moved));
    assert_false(few_files());
    committer_lean(rig.committer, LOG_LEAN_READY);
    assert_true(comes_true(few_files));
    append(0, 200, 100);
    assert_int_equal(committer_close(rig.committer), 0);
}

static bool has_two_spares(void)
{
    return file_count() == 3;
}

static bool has_one_spare(void)
{
    return file_count() == 2;
}

static void test_lent_segment_is_not_taken_back(void **state)
{
    unsigned index = 0;
    rig_open(FSYNC_NEVER, true);
    assert_true(comes_true(has_two_spares));
    committer_lean(rig.committer, LOG_LEAN_LAST);
    assert_true(comes_true(has_one_spare));
    while (index < SEGMENT_BYTES / 1000 + 2) /* into the spare */
        append(0, index++, 1000);
    usleep(100000); /* time for the keeper to do wrong */
    assert_int_equal(file_count(), 2);
    assert_true(committer_room(rig.committer, 0, SEGMENT_BYTES * 2 / 3)); /* unless it is needed */
    assert_int_equal(committer_close(rig.committer), 0);
}

/* The first deletes cross into the spare that was kept for them. */
static void test_last_spare_is_lent(void **state)
{
    unsigned index = 0;
    rig_open(FSYNC_NEVER, true);
    assert_true(comes_true(has_two_spares));
    committer_flush_first(rig.committer, true);
    while (index < SEGMENT_BYTES / 1000 + 2)
        append(0, index++, 1000);
    committer_lean(rig.committer, LOG_LEAN_LAST);
    assert_true(comes_true(has_one_spare)); /* two files, which are both segments now */
    while (committer_room(rig.committer, 0, 1000) && index < SEGMENT_BYTES / 100)
        append(0, index++, 1000);
    assert_int_equal(file_count(), 2);
    committer_flush_first(rig.committer, false);
    assert_true(comes_true(has_room));
    assert_int_equal(committer_close(rig.committer), 0);
}

static bool lacks_descriptors(void)
{
    return !committer_room(rig.committer, 0, 4 << 20) &&
           committer_lack(rig.committer, 0) == ST_SCARCE;
}

static void test_only_a_full_disk_is_called_full(void **state)
{
    rig_open(FSYNC_NEVER, true);
    __atomic_store_n(&gate_allocate, true, __ATOMIC_SEQ_CST);
    assert_false(committer_room(rig.committer, 0, 4 << 20));
    assert_int_equal(committer_lack(rig.committer, 0), ST_AGAIN);
    __atomic_store_n(&allocate_error, ST_SCARCE, __ATOMIC_SEQ_CST);
    __atomic_store_n(&fail_allocate, true, __ATOMIC_SEQ_CST);
    sem_post(&go);
    assert_true(comes_true(lacks_descriptors));
    assert_int_equal(committer_close(rig.committer), 0);
}

/* A record larger than a segment gets one of its own. */
static void test_oversize_record(void **state)
{
    rig_open(FSYNC_NEVER, true);
    assert_true(committer_room(rig.committer, 0, 4 << 20));
    struct log_batch batch = {0};
    uint64_t lsn;
    uint8_t *big = calloc(1, 4 << 20);
    buffer_append(log_batch_begin(&batch, LOG_WRITE, 0, 0, 0), big, (4 << 20) - 100);
    assert_int_equal(log_batch_end(&batch), 0);
    assert_int_equal(committer_append(rig.committer, 0, &batch, &lsn), 0);
    log_batch_free(&batch);
    free(big);
    assert_int_equal(committer_close(rig.committer), 0);
    rig_open(FSYNC_NEVER, false);
    assert_int_equal(rig.replayed, 1);
    assert_int_equal(committer_close(rig.committer), 0);
}

/* What is promised to one shard is not promised to another, and is there in whatever order they
 * write; what is given back is there again. */
static void test_no_room_is_promised_twice(void **state)
{
    unsigned next_of[SHARDS] = {0};
    struct prng prng = prng_make(3);
    for (unsigned round = 0; round < 6; round++) {
        rig_open(FSYNC_NEVER, true);
        assert_true(comes_true(has_room));
        assert_true(committer_room(rig.committer, 0, 0));
        for (unsigned i = prng_below(&prng, 20); i > 0; i--)
            append(SHARDS - 1, next_of[SHARDS - 1]++, 1000);
        assert_true(comes_true(has_room));
        __atomic_store_n(&fail_allocate, true, __ATOMIC_SEQ_CST);
        bool promised[SHARDS];
        bool any = true;
        while (any) {
            any = false;
            for (unsigned i = 0; i < SHARDS; i++) {
                promised[i] = committer_room(rig.committer, i, 8100);
                any |= promised[i];
            }
            if (prng_below(&prng, 4) == 0 && promised[0]) {
                promised[0] = false;
                assert_true(committer_room(rig.committer, 0, 0));
            }
            for (unsigned k = 0, i = prng_below(&prng, SHARDS); k < SHARDS;
                 k++, i = (i + 3) % SHARDS)
                append(i, next_of[i]++, promised[i] ? 8000 : 500); /* a share is always there */
            assert_int_equal(broken_status, 0);
            for (unsigned i = 0; i < SHARDS; i++)
                committer_room(rig.committer, i, 0);
        }
        __atomic_store_n(&fail_allocate, false, __ATOMIC_SEQ_CST);
        assert_int_equal(committer_close(rig.committer), 0);
        teardown(NULL);
        setup(NULL);
        memset(next_of, 0, sizeof(next_of));
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

/* Asked for while one is under way that covers all there is. */
static void test_soon_during_a_sync(void **state)
{
    rig_open(FSYNC_EVERYSEC, true);
    assert_true(comes_true(has_room));
    uint64_t lsn = append(0, 0, 100);
    __atomic_store_n(&gate_sync, true, __ATOMIC_SEQ_CST);
    assert_true(comes(&entered));
    committer_sync_soon(rig.committer);
    sem_post(&go);
    assert_true(comes(&rig.synced));
    assert_true(committer_synced_lsn(rig.committer) >= lsn);
    committer_sync_soon(rig.committer); /* nothing is left to do: it says so */
    assert_true(comes(&rig.synced));
    assert_int_equal(committer_close(rig.committer), 0);
}

static void *read_body(void *argument)
{
    BUFFER_AUTO struct buffer scratch = {0};
    struct log_record record = {0};
    int st = committer_read(rig.committer, *(uint64_t *)argument, &scratch, &record);
    return st == 0 && record.group == 1 && record.payload.len == 8000 ? argument : NULL;
}

/* A read that takes long: others append meanwhile, and what it reads is not given away. */
static void test_reads_hold_nothing_up(void **state)
{
    pthread_t reader;
    void *good;
    rig_open(FSYNC_NEVER, true);
    uint64_t lsn = append(1, 0, 8000) - 8000 - LOG_RECORD_HEADER_BYTES;
    __atomic_store_n(&gate_pread, true, __ATOMIC_SEQ_CST);
    assert_int_equal(pthread_create(&reader, NULL, read_body, &lsn), 0);
    assert_true(comes(&entered));
    for (unsigned i = 1; i < 40; i++) {
        assert_true(comes_true(has_room));
        append(1, i, 8000);
    }
    assert_int_equal(committer_sync(rig.committer), 0);
    committer_truncate(rig.committer, committer_end_lsn(rig.committer));
    usleep(20000);
    sem_post(&go);
    pthread_join(reader, &good);
    assert_ptr_equal(good, &lsn);
    assert_int_equal(committer_close(rig.committer), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_close_and_replay),
        TEST(test_always_syncs_and_tells),
        TEST(test_a_quick_disk_is_synced_by_who_wrote_little),
        TEST(test_the_sync_thread_sleeps_while_shards_sync),
        TEST(test_who_asked_syncs_a_quick_disk),
        TEST(test_everysec_syncs_by_itself),
        TEST(test_sync_on_demand),
        TEST(test_many_threads),
        TEST(test_failed_sync_is_never_synced),
        TEST(test_full_disk_and_room_again),
        TEST(test_one_spare_will_do),
        TEST(test_last_spare_is_lent),
        TEST(test_truncation_waits_for_holds),
        TEST(test_lean),
        TEST(test_lent_segment_is_not_taken_back),
        TEST(test_only_a_full_disk_is_called_full),
        TEST(test_oversize_record),
        TEST(test_no_room_is_promised_twice),
        TEST(test_soon_during_a_sync),
        TEST(test_reads_hold_nothing_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
