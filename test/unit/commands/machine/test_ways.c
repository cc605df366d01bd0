/* What the catalog derives for each command, against the rules of release 0.7.0. Members of both
 * builds must route and apply them alike. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "machine/machine.h"

#define WORDS_MAX 12

static bool is_in(const struct command *cmd, const char *names)
{
    for (struct slice rest = slice_str(names); rest.len > 0;)
        if (slice_is_word(slice_word(&rest), cmd->name))
            return true;
    return false;
}

static enum machine_way released_way(const struct command *cmd)
{
    if (is_in(cmd, "rename renamenx copy move dump restore"))
        return MACHINE_BY_ENTRY_ON_STRINGS;
    bool lane =
        (cmd->flags & CMD_NODES) || is_in(cmd, "pfadd pfcount pfmerge delifeq msetex delex");
    return lane ? MACHINE_BY_LANE : MACHINE_BY_ENTRY;
}

static void test_rows(void **state)
{
    for (unsigned i = 0; i < command_table_len; i++) {
        const struct command *cmd = &command_table[i];
        if (machine_way_of(cmd) != released_way(cmd))
            fail_msg("%s is not routed as in 0.7.0", cmd->name);
    }
}

static void expect(const char *line, enum machine_way way)
{
    struct slice argv[WORDS_MAX] = {0};
    int argc = 0;
    for (struct slice rest = slice_str(line); rest.len > 0;)
        argv[argc++] = slice_word(&rest);
    const struct command *cmd = command_resolve(argv, argc);
    if (machine_way_with(cmd, argv, argc) != way)
        fail_msg("%s has another way", line);
}

static void test_options(void **state)
{
    expect("SET ifeq ifeq NX GET", MACHINE_BY_ENTRY);
    expect("SET k v GET IFEQ", MACHINE_BY_ENTRY);
    expect("SET k v EX 1 ifeq old", MACHINE_BY_LANE);
    expect("SET k v IFEQ ifne GET", MACHINE_BY_LANE);
    expect("XADD acked MAXLEN ~ 5 * acked delref", MACHINE_BY_LANE);
    expect("SET k v GET IFNE ifeq", MACHINE_BY_LANE);
    expect("DELEX k", MACHINE_BY_LANE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rows),
        cmocka_unit_test(test_options),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
