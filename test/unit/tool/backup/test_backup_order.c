/* The order of backups whose clocks were wrong, what prune keeps of them, and holds. */
#include <ftw.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "backup/backup_hold.h"
#include "backup/backup_order.h"
#include "backup/backup_prune.h"
#include "base/prng.h"
#include "client/now.h"

#define DAY_MS      INT64_C(86400000)
#define BACKUPS_MAX 40

static char root[64];
static struct store *store;
static struct failure why;
static char made[BACKUPS_MAX][BACKUP_NAME_BYTES]; /* in the order in which they were made */
static size_t made_count;
static uint64_t today_ms;

static int remove_one(const char *path, const struct stat *st, int kind, struct FTW *where)
{
    return remove(path);
}

static int open_place(void **state)
{
    strcpy(root, "/tmp/torc-order-XXXXXX");
    assert_non_null(mkdtemp(root));
    made_count = 0;
    today_ms = wall_ms();
    return store_open(root, &(struct store_options){.create = true}, &why, &store);
}

static int close_place(void **state)
{
    store_close(store);
    return nftw(root, remove_one, 16, FTW_DEPTH | FTW_PHYS);
}

/* Makes a backup that is dated `day` days from today. An older build knows no previous one. */
static void back_up(int day, bool is_older_build)
{
    struct backup_manifest m = {.moment_ms = (uint64_t)((int64_t)today_ms + day * DAY_MS),
                                .partitions = 4};
    if (made_count > 0 && !is_older_build)
        strcpy(m.previous, made[made_count - 1]);
    assert_int_equal(backup_manifest_put(store, &m, &why, made[made_count++]), 0);
}

static void check_listed(size_t first)
{
    struct store_list all;
    assert_int_equal(backup_manifest_list(store, &why, &all), 0);
    assert_int_equal(all.count, made_count - first);
    for (size_t i = 0; i < all.count; i++)
        assert_string_equal(all.items[i].name + BACKUP_FOLDER_BYTES, made[first + i]);
    store_list_free(&all);
}

static size_t count_in(const char *folder)
{
    struct store_list all;
    assert_int_equal(store_list(store, folder, &why, &all), 0);
    size_t count = all.count;
    store_list_free(&all);
    return count;
}

static uint64_t prune(struct backup_keep keep)
{
    struct backup_pruned done;
    assert_int_equal(backup_prune(store, keep, &why, &done), 0);
    return done.backups;
}

/* Few days, so that names collide, and those of pruned backups are used again. */
static void test_any_clock(void **state)
{
    struct prng rng = prng_make(1);
    size_t first = 0;
    while (made_count < BACKUPS_MAX) {
        back_up((int)prng_below(&rng, 8), false);
        if (prng_below(&rng, 6) == 0)
            first += prune((struct backup_keep){.count = 3});
        check_listed(first);
    }
    assert_true(first > 0);
}

static void test_without_serial(void **state)
{
    back_up(-9, true);
    back_up(-8, false);
    assert_int_equal(count_in(BACKUP_SERIALS), 0);
    back_up(365, true);
    back_up(-7, false);
    back_up(-6, true);
    assert_int_equal(store_touch(store, BACKUP_SERIALS "README", &why), 0);
    check_listed(0);
    assert_int_equal(prune((struct backup_keep){.count = 1}), 4);
    back_up(-5, true);
    check_listed(4);
}

static void test_age_past_the_future(void **state)
{
    const int days[] = {-30, 365, -20, -15, 0};
    for (size_t i = 0; i < sizeof(days) / sizeof(days[0]); i++)
        back_up(days[i], false);
    assert_int_equal(prune((struct backup_keep){.ms = 14 * DAY_MS}), 3);
    check_listed(3);
}

/* The two from the past may have been made yesterday. */
static void test_age_of_the_past(void **state)
{
    const int days[] = {-30, -20, -367, -366, 0};
    for (size_t i = 0; i < sizeof(days) / sizeof(days[0]); i++)
        back_up(days[i], false);
    assert_int_equal(prune((struct backup_keep){.ms = 14 * DAY_MS}), 1);
    check_listed(1);
}

static void test_renamed_stays(void **state)
{
    const struct backup_manifest m = {.partitions = 4};
    strcpy(made[made_count++], "keep");
    assert_int_equal(backup_manifest_put_as(store, BACKUP_FOLDER "keep", &m, &why), 0);
    back_up(0, false);
    assert_int_equal(prune((struct backup_keep){.count = 1}), 0);
    check_listed(0);
}

static void test_put_new(void **state)
{
    BUFFER_AUTO struct buffer there = {0};
    assert_int_equal(store_put_new(store, "x", slice_str("first"), &why), 0);
    assert_int_equal(store_put_new(store, "x", slice_str("second"), &why), ST_EXISTS);
    assert_int_equal(store_get(store, "x", &why, &there), 0);
    assert_true(slice_equal(buffer_slice(&there), slice_str("first")));
}

static void test_hold_is_renewed(void **state)
{
    struct backup_hold *hold;
    struct store_list holds;
    assert_int_equal(backup_hold_begin_every(store, "name", 20, &why, &hold), 0);
    assert_int_equal(backup_hold_list(store, wall_ms() + 2 * DAY_MS, true, &why, &holds), 0);
    assert_null(backup_hold_find(&holds, "name")); /* it has expired, and is removed */
    store_list_free(&holds);
    for (uint64_t due_ms = now_ms() + 120000; count_in(BACKUP_HOLDS) == 0; sched_yield())
        assert_true(now_ms() < due_ms);
    backup_hold_end(hold);
    assert_int_equal(count_in(BACKUP_HOLDS), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_any_clock, open_place, close_place),
        cmocka_unit_test_setup_teardown(test_without_serial, open_place, close_place),
        cmocka_unit_test_setup_teardown(test_age_past_the_future, open_place, close_place),
        cmocka_unit_test_setup_teardown(test_age_of_the_past, open_place, close_place),
        cmocka_unit_test_setup_teardown(test_renamed_stays, open_place, close_place),
        cmocka_unit_test_setup_teardown(test_put_new, open_place, close_place),
        cmocka_unit_test_setup_teardown(test_hold_is_renewed, open_place, close_place),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
