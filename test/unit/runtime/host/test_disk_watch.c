#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <unistd.h>

#include "host/disk_watch.h"

/* A disk whose writes wait while `frozen`. */
struct frozen {
    atomic_bool frozen;
    atomic_uint probes;
    atomic_bool others; /* other threads complete a sync before each check */
    uint64_t synced;
};

static void probe(void *ctx)
{
    struct frozen *f = ctx;
    atomic_fetch_add(&f->probes, 1);
    while (atomic_load(&f->frozen))
        usleep(1000);
}

static uint64_t synced(void *ctx)
{
    struct frozen *f = ctx;
    return f->synced += atomic_load(&f->others);
}

static struct disk_watch *watch_start(struct frozen *f)
{
    struct disk_watch *w;
    struct disk_watch_options options = {.probe = probe, .synced = synced, .ctx = f};
    assert_int_equal(disk_watch_create(&options, &w), 0);
    return w;
}

static void wait_probes(struct frozen *f, unsigned until)
{
    while (atomic_load(&f->probes) < until)
        usleep(1000);
}

static void test_hung_until_it_answers(void **state)
{
    struct frozen f = {.frozen = true};
    struct disk_watch *w = watch_start(&f);
    unsigned waits_ms;
    uint64_t now_ms = 1000000;
    wait_probes(&f, 1);
    assert_false(disk_watch_look(w, now_ms, &waits_ms));
    for (unsigned ms = DISK_WATCH_LOOK_MS; ms < DISK_WATCH_HUNG_MS; ms += DISK_WATCH_LOOK_MS) {
        assert_false(disk_watch_look(w, now_ms += DISK_WATCH_LOOK_MS, &waits_ms));
        assert_int_equal(waits_ms, ms);
    }
    assert_true(disk_watch_look(w, now_ms += DISK_WATCH_LOOK_MS, &waits_ms));
    assert_true(disk_watch_look(w, now_ms += DISK_WATCH_LOOK_MS, &waits_ms));
    atomic_store(&f.frozen, false);
    while (disk_watch_look(w, now_ms, &waits_ms))
        usleep(1000);
    disk_watch_free(w);
}

/* Time in which the process was stopped or starved of CPU says nothing about the disk. */
static void test_time_in_which_nobody_looked_does_not_count(void **state)
{
    struct frozen f = {.frozen = true};
    struct disk_watch *w = watch_start(&f);
    unsigned waits_ms;
    wait_probes(&f, 1);
    disk_watch_look(w, 1000000, &waits_ms);
    assert_false(disk_watch_look(w, 2000000, &waits_ms));
    assert_in_range(waits_ms, 1, 2 * DISK_WATCH_LOOK_MS);
    atomic_store(&f.frozen, false);
    disk_watch_free(w);
}

/* The disk is not probed while the log is being synced. */
static void test_no_probes_while_others_sync(void **state)
{
    struct frozen f = {.others = true};
    struct disk_watch *w = watch_start(&f);
    usleep(2500 * DISK_WATCH_PROBE_MS);
    assert_int_equal(atomic_load(&f.probes), 0);
    disk_watch_ask(w); /* except on request */
    wait_probes(&f, 1);
    atomic_store(&f.others, false);
    wait_probes(&f, 3);
    disk_watch_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_hung_until_it_answers),
        cmocka_unit_test(test_time_in_which_nobody_looked_does_not_count),
        cmocka_unit_test(test_no_probes_while_others_sync),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
