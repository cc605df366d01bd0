/* What it takes to ask whether a user may run a command: `GET key` of a user with so many patterns
 * of keys, of which the last one fits.
 *
 *   bench_rights [patterns]
 *
 * Prints one line:  patterns=N ns=NANOSECONDS A COMMAND */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "acl/rights.h"
#include "base/check.h"

#define COMMANDS 5000000

static uint64_t now_ns(void)
{
    struct timespec t;
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &t);
    return (uint64_t)t.tv_sec * 1000000000 + (uint64_t)t.tv_nsec;
}

int main(int argc, char **argv)
{
    unsigned patterns = argc > 1 ? (unsigned)strtoul(argv[1], NULL, 10) : 10, allowed = 0;
    char error[USER_ERROR_BYTES], key[32];
    struct user *u = user_create(slice_str("bench"));
    struct slice rule = slice_str("+@read");
    CHECK(user_set(u, &rule, 1, error) == 0);
    for (unsigned i = 0; i < patterns; i++) {
        char text[40];
        snprintf(key, sizeof(key), "application%u:1", i);
        snprintf(text, sizeof(text), "~application%u:*", i);
        rule = slice_str(text);
        CHECK(user_set(u, &rule, 1, error) == 0);
    }
    const struct slice get[] = {slice_str("GET"), slice_str(key)};
    const struct command *cmd = command_resolve(get, 2);
    uint64_t begin_ns = now_ns();
    for (unsigned i = 0; i < COMMANDS; i++) {
        int arg;
        allowed += rights_check(u, cmd, get, 2, &arg) == RIGHTS_YES;
    }
    uint64_t took_ns = now_ns() - begin_ns;
    CHECK(allowed == (patterns > 0 ? COMMANDS : 0));
    printf("patterns=%u ns=%.1f\n", patterns, (double)took_ns / COMMANDS);
    user_unref(u);
    return 0;
}
