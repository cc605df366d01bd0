#include "host/clock_kept.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/wall_judge.h"
#include "host/disk_posix.h"

#define HOUR_MS 3600000
#define OWN_MS  INT64_C(1700000000000)
#define SKEW_MS 500

struct place {
    char path[32];
    struct disk *disk;
};

static int setup(void **state)
{
    struct place *p = calloc(1, sizeof(*p));
    strcpy(p->path, "/tmp/torc-clock-XXXXXX");
    assert_non_null(mkdtemp(p->path));
    assert_int_equal(disk_posix_open(p->path, false, &p->disk), 0);
    *state = p;
    return 0;
}

static int teardown(void **state)
{
    struct place *p = *state;
    p->disk->ops->unlink(p->disk, CLOCK_KEPT_FILE);
    disk_posix_close(p->disk);
    assert_int_equal(rmdir(p->path), 0);
    free(p);
    return 0;
}

/* Returns the saved verdict on a clock that is `ahead_ms` ahead of two peers. */
static uint64_t judged(int64_t ahead_ms)
{
    struct wall_judge j = {0};
    int64_t others_ms[] = {OWN_MS - ahead_ms, OWN_MS - ahead_ms};
    wall_judge_hear(&j, 1, OWN_MS, others_ms, 2, 0, 3, SKEW_MS);
    return wall_judge_keep(&j);
}

static bool good_after(uint64_t kept, int64_t own_ms)
{
    struct wall_judge j = wall_judge_resume(kept, 1);
    return wall_judge_look(&j, 1, own_ms, SKEW_MS);
}

/* Within one boot the verdict carries over: the clock is bad until it is corrected. */
static void test_same_boot(void **state)
{
    struct place *p = *state;
    assert_int_equal(clock_kept_read(p->disk, "boot", OWN_MS), CLOCK_KEPT_NONE);
    assert_int_equal(clock_kept_write(p->disk, judged(HOUR_MS), "boot", OWN_MS), 0);
    uint64_t kept = clock_kept_read(p->disk, "boot", OWN_MS);
    assert_false(good_after(kept, OWN_MS));
    assert_true(good_after(kept, OWN_MS - HOUR_MS));
}

/* After a reboot, a bad verdict stays whatever the clock shows. A good verdict is discarded. */
static void test_other_boot(void **state)
{
    struct place *p = *state;
    assert_int_equal(clock_kept_write(p->disk, judged(HOUR_MS), "boot", OWN_MS), 0);
    uint64_t kept = clock_kept_read(p->disk, "another", OWN_MS);
    assert_false(good_after(kept, OWN_MS));
    assert_false(good_after(kept, OWN_MS - HOUR_MS));
    assert_int_equal(clock_kept_write(p->disk, judged(0), "boot", OWN_MS), 0);
    assert_int_equal(clock_kept_read(p->disk, "another", OWN_MS), CLOCK_KEPT_NONE);
}

/* A damaged file is ignored. */
static void test_damaged(void **state)
{
    static const char *const texts[] = {"", "\n", "zz 1 boot", "00000001", "\xff\xff\xff"};
    struct place *p = *state;
    for (unsigned i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        assert_int_equal(disk_replace_file(p->disk, CLOCK_KEPT_FILE, slice_str(texts[i])), 0);
        assert_int_equal(clock_kept_read(p->disk, "boot", OWN_MS), CLOCK_KEPT_NONE);
    }
    char longest[2 * CLOCK_KEPT_BYTES_MAX];
    memset(longest, '7', sizeof(longest));
    struct slice all = slice_make((const uint8_t *)longest, sizeof(longest));
    assert_int_equal(disk_replace_file(p->disk, CLOCK_KEPT_FILE, all), 0);
    assert_int_equal(clock_kept_read(p->disk, "boot", OWN_MS), CLOCK_KEPT_NONE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_same_boot, setup, teardown),
        cmocka_unit_test_setup_teardown(test_other_boot, setup, teardown),
        cmocka_unit_test_setup_teardown(test_damaged, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
