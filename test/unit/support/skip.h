/* Skipping with a reason. test/suites/unit reports the case as skipped and prints the reason; a
 * case that is skipped without one fails there. */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define skip_because(reason)                    \
    do {                                        \
        print_message("skipped: %s\n", reason); \
        skip();                                 \
    } while (0)

/* Instead of cmocka_run_group_tests(), when the machine can run none of the cases. Returns 0. */
static inline int skip_group(const struct CMUnitTest *tests, size_t count, const char *reason,
                             const char *detail)
{
    for (size_t i = 0; i < count; i++)
        print_message("skipped: %s: %s\n[  SKIPPED ] %s\n", reason, detail, tests[i].name);
    return 0;
}
