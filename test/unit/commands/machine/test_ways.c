/* What the catalog derives for the commands of release 0.5.0, against the rules that this release
 * has in its code. Members of both builds must route and gate them alike. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "machine/machine.h"
#include "wire/version.h"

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
    bool lane = (cmd->flags & CMD_NODES) || is_in(cmd, "pfadd pfcount pfmerge delifeq msetex");
    return lane ? MACHINE_BY_LANE : MACHINE_BY_ENTRY;
}

static unsigned released_run_feature(const struct command *cmd)
{
    if (is_in(cmd, "hexpire hpexpire hexpireat hpexpireat httl hpttl hexpiretime hpexpiretime "
                   "hpersist hgetex hsetex hgetdel hpurge"))
        return WIRE_FEATURE_FIELD_TTL;
    if (cmd->group == GROUP_ETCD && cmd->first != 0)
        return WIRE_FEATURE_ETCD;
    return is_in(cmd, "delifeq msetex") ? WIRE_FEATURE_REDIS_74 : 0;
}

static unsigned released_rule_feature(const struct command *cmd)
{
    static const char *const names[] = {
        [WIRE_FEATURE_TYPES] = "restorerows",
        [WIRE_FEATURE_SIBLINGS] = "vget vset vdel",
        [WIRE_FEATURE_ETCD] = "etcd",
        [WIRE_FEATURE_REDIS_74] = "delifeq msetex hgetdel hpurge cluster|myshardid cluster|show",
        [WIRE_FEATURE_TOP] = "top"};
    for (unsigned feature = 0; feature < ARRAY_SIZE(names); feature++)
        if (names[feature] != NULL && is_in(cmd, names[feature]))
            return feature;
    return 0;
}

static void test_rows(void **state)
{
    for (unsigned i = 0; i < command_table_len; i++) {
        const struct command *cmd = &command_table[i];
        if (cmd->rule_feature > WIRE_FEATURE_MAXSIZE) { /* newer than that release */
            if (cmd->first != 0 && cmd->run_feature != cmd->rule_feature)
                fail_msg("%s has keys, so its row needs NEEDS()", cmd->name);
        } else if (machine_way_of(cmd) != released_way(cmd) ||
                   cmd->run_feature != released_run_feature(cmd) ||
                   cmd->rule_feature != released_rule_feature(cmd) ||
                   (cmd->rule_instead != NULL) != is_in(cmd, "restorerows vget vset vdel etcd")) {
            fail_msg("%s is not routed or gated as in 0.5.0", cmd->name);
        }
    }
}

static void expect(const char *line, enum machine_way way, unsigned feature)
{
    struct slice argv[WORDS_MAX] = {0};
    int argc = 0;
    for (struct slice rest = slice_str(line); rest.len > 0;)
        argv[argc++] = slice_word(&rest);
    const struct command *cmd = command_resolve(argv, argc);
    if (machine_way_with(cmd, argv, argc) != way ||
        command_features(cmd, argv, argc) != (feature != 0 ? UINT64_C(1) << feature : 0))
        fail_msg("%s has another way or feature", line);
}

static void test_options(void **state)
{
    expect("SET ifeq ifeq NX GET", MACHINE_BY_ENTRY, 0);
    expect("SET k v GET IFEQ", MACHINE_BY_ENTRY, 0);
    expect("SET k v EX 1 ifeq old", MACHINE_BY_LANE, WIRE_FEATURE_REDIS_74);
    expect("SET k v IFEQ ifne GET", MACHINE_BY_LANE, WIRE_FEATURE_REDIS_74);
    expect("XADD acked MAXLEN ~ 5 * acked delref", MACHINE_BY_LANE, 0);
    expect("XADD s MINID 5 7-1 keepref 1", MACHINE_BY_LANE, 0);
    expect("SET k v GET IFNE ifeq", MACHINE_BY_LANE, WIRE_FEATURE_DELETES);
    expect("DELEX k", MACHINE_BY_LANE, WIRE_FEATURE_DELETES);
    expect("XADD s NOMKSTREAM MINID ~ 5 LIMIT 9 ACKED * f v", MACHINE_BY_LANE,
           WIRE_FEATURE_DELETES);
    expect("XTRIM s KEEPREF MAXLEN 5", MACHINE_BY_LANE, WIRE_FEATURE_DELETES);
    expect("XTRIM s MAXLEN = 5 delref", MACHINE_BY_LANE, WIRE_FEATURE_DELETES);
    expect("XTRIM s LIMIT 1 MAXLEN", MACHINE_BY_LANE, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rows),
        cmocka_unit_test(test_options),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
