/* Selects the cases that a unit test program runs. The linker wraps cmocka's runner with this.
 * Both variables are comma-separated lists of names; CMake sets them from faults.txt.
 *
 *   TORC_TEST_CASES_ONLY     run only these
 *   TORC_TEST_CASES_EXCEPT   run all but these
 *
 * Without them a program runs all its cases. It fails if TORC_TEST_CASES_ONLY matches none. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

typedef int runner(const char *group, const struct CMUnitTest *tests, size_t count,
                   CMFixtureFunction setup, CMFixtureFunction teardown);
runner __real__cmocka_run_group_tests, __wrap__cmocka_run_group_tests;

/* The wrap has an effect only while cmocka's macros expand to a call of that function. */
#define _cmocka_run_group_tests(...) 1
_Static_assert(cmocka_run_group_tests(, , ) && cmocka_run_group_tests_name(, , , ), "not wrapped");
#undef _cmocka_run_group_tests

static bool filtered, any_chosen;

/* Checked at exit, because a program may run several groups of cases. */
static __attribute__((destructor)) void fail_if_none_chosen(void)
{
    if (!filtered || any_chosen)
        return;
    fputs("TORC_TEST_CASES_ONLY names no case of this program\n", stderr);
    _exit(1);
}

static bool listed(const char *list, const char *name)
{
    while (*list != '\0') {
        size_t len = strcspn(list, ",");
        if (len == strlen(name) && memcmp(list, name, len) == 0)
            return true;
        list += len + (list[len] == ',');
    }
    return false;
}

int __wrap__cmocka_run_group_tests(const char *group, const struct CMUnitTest *tests, size_t count,
                                   CMFixtureFunction setup, CMFixtureFunction teardown)
{
    const char *only = getenv("TORC_TEST_CASES_ONLY"), *except = getenv("TORC_TEST_CASES_EXCEPT");
    struct CMUnitTest chosen[count];
    size_t chosen_count = 0;
    for (size_t i = 0; i < count; i++)
        if ((only == NULL || listed(only, tests[i].name)) &&
            (except == NULL || !listed(except, tests[i].name)))
            chosen[chosen_count++] = tests[i];
    filtered = only != NULL;
    any_chosen |= chosen_count > 0;
    if (chosen_count == 0)
        return 0;
    return __real__cmocka_run_group_tests(group, chosen, chosen_count, setup, teardown);
}
