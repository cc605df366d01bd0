#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "base/status.h"
#include "host/cold_tier.h"
#include "support/temp_dir.h"

/* Counts this process's threads called `name`, and reports their lowest nice value. */
static unsigned threads_named(const char *name, int *ret_nice)
{
    unsigned count = 0;
    DIR *tasks = opendir("/proc/self/task");
    assert_non_null(tasks);
    *ret_nice = 99;
    for (struct dirent *task; (task = readdir(tasks)) != NULL;) {
        char path[300], has[32] = "";
        snprintf(path, sizeof(path), "/proc/self/task/%s/comm", task->d_name);
        FILE *file = fopen(path, "r");
        if (file == NULL)
            continue;
        if (fgets(has, sizeof(has), file) != NULL && strncmp(has, name, strlen(name)) == 0) {
            int nice = getpriority(PRIO_PROCESS, (id_t)atoi(task->d_name));
            *ret_nice = nice < *ret_nice ? nice : *ret_nice;
            count++;
        }
        fclose(file);
    }
    closedir(tasks);
    return count;
}

static void test_compactions_are_nicer_than_who_opens(void **state)
{
    char dir[64], path[96], error[512] = "";
    struct tier *tier = NULL;
    temp_dir_make(dir);
    snprintf(path, sizeof(path), "%s/cold", dir);
    struct tier_rocks_options options = {
        .path = path, .cache_bytes = 1 << 20, .background_threads = 1, .create = true};
    int before = getpriority(PRIO_PROCESS, 0), nice;
    assert_int_equal(cold_tier_open(&options, error, sizeof(error), &tier), 0);
    assert_int_equal(threads_named("rocksdb:low", &nice), 1);
    assert_true(nice > before || nice == 19); /* 19 is the maximum */
    assert_int_equal(getpriority(PRIO_PROCESS, 0), before);
    tier->ops->close(tier);
    temp_dir_remove(dir);
}

static void test_what_is_wrong_is_said(void **state)
{
    char error[512] = "";
    struct tier *tier = NULL;
    struct tier_rocks_options options = {
        .path = "/nowhere/at/all", .cache_bytes = 1 << 20, .background_threads = 1};
    assert_true(cold_tier_open(&options, error, sizeof(error), &tier) < 0);
    assert_null(tier);
    assert_true(error[0] != '\0');
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_compactions_are_nicer_than_who_opens),
        cmocka_unit_test(test_what_is_wrong_is_said),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
