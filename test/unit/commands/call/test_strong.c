/* Which commands need a strong keyspace: covers the whole table, and the options that matter. */
#include "call/strong.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#define ARGS_MAX 12

static const char *ask(const char *line)
{
    char text[160], *rest = NULL;
    struct slice argv[ARGS_MAX];
    int argc = 0;
    snprintf(text, sizeof(text), "%s", line);
    for (char *word = strtok_r(text, " ", &rest); word != NULL; word = strtok_r(NULL, " ", &rest))
        argv[argc++] = slice_str(word);
    const struct command *cmd = command_resolve(argv, argc);
    assert_non_null(cmd);
    return command_needs_strong(cmd, argv, argc);
}

/* Commands on keys, or on the whole keyspace, that work in a quorum keyspace. */
static const char works[] =
    " vget vset vdel get mget exists touch strlen getrange substr getbit bitcount bitpos "
    "bitfield_ro type ttl "
    "pttl "
    "expiretime pexpiretime dump set setex psetex restore del unlink expire pexpire expireat "
    "pexpireat persist getex incr decr incrby decrby mset batchput put read delete scan keys range "
    "prefix list dbsize randomkey flushdb flushall explain memory|usage wait at receipt "
    "object|encoding "
    "object|freq "
    "object|idletime object|refcount ";
/* Commands that need a strong keyspace. */
static const char needs[] =
    " delex delifeq msetex setnx msetnx getset getdel append setrange setbit "
    "bitfield bitop incrbyfloat rename renamenx "
    "copy move cas lcs watch multi req eval evalsha eval_ro evalsha_ro fcall fcall_ro ";

static bool is_in(const char *list, const char *name)
{
    char word[64];
    snprintf(word, sizeof(word), " %s ", name);
    return strstr(list, word) != NULL;
}

static unsigned count_words(const char *list)
{
    unsigned count = 0;
    for (const char *at = list; (at = strchr(at, ' ')) != NULL; at++)
        count += at[1] != '\0';
    return count;
}

/* Fails if a new command with keys has not been classified. */
static void test_every_command(void **state)
{
    unsigned strong = 0, seen = 0;
    for (unsigned i = 0; i < command_table_len; i++) {
        const struct command *cmd = &command_table[i];
        struct slice argv[ARGS_MAX];
        int argc = cmd->arity < 0 ? -cmd->arity : cmd->arity;
        for (int a = 0; a < ARGS_MAX; a++)
            argv[a] = slice_str("1");
        if (cmd->does == DO_restore)
            argv[argc++] = slice_str("REPLACE");
        const char *text = command_needs_strong(cmd, argv, argc);
        if (cmd->group >= GROUP_HASH || cmd->does == DO_sort || cmd->does == DO_sort_ro ||
            cmd->does == DO_restorerows) {
            assert_int_equal(text != NULL, cmd->first > 0 || (cmd->flags & CMD_STRONG));
            assert_true(text == NULL || strstr(text, "streams need") != NULL ||
                        strstr(text, "HyperLogLogs") != NULL);
            continue;
        }
        bool said = is_in(works, cmd->name) || is_in(needs, cmd->name);
        seen += said;
        if (!said && cmd->first > 0)
            fail_msg("%s has keys: does it need a strong keyspace?", cmd->name);
        if ((text != NULL) != is_in(needs, cmd->name))
            fail_msg("%s: %s", cmd->name, text != NULL ? text : "works everywhere");
        if (text == NULL)
            continue;
        strong++;
        assert_int_equal(strncmp(text, "NEEDSTRONG ", 11), 0);
        assert_null(strchr(text, '\n'));
    }
    assert_non_null(strstr(ask("RESTORE k 0 \020hash REPLACE"), "streams need"));
    assert_int_equal(strong, count_words(needs));
    assert_int_equal(seen, count_words(needs) + count_words(works)); /* no unknown names */
}

/* In a keyspace with siblings, no command writes a plain record or exposes the packed value. */
static void test_siblings(void **state)
{
    static const char allowed[] = " vget vset vdel get read mget exists touch type ttl pttl "
                                  "expiretime pexpiretime object|encoding object|freq "
                                  "object|idletime object|refcount memory|usage ";
    for (unsigned i = 0; i < command_table_len; i++) {
        const struct command *cmd = &command_table[i];
        bool own = is_in(" vget vset vdel ", cmd->name);
        assert_int_equal(command_siblings_refusal(cmd, false) != NULL, own);
        bool refused = command_siblings_refusal(cmd, true) != NULL || (cmd->flags & CMD_STRONG);
        if (cmd->first > 0 && refused == is_in(allowed, cmd->name))
            fail_msg("%s is %s", cmd->name, refused ? "refused" : "allowed");
    }
}

static void test_options(void **state)
{
    static const char *const good[] = {
        "SET k v",
        "SET k v EX 10",
        "SET NX GET",
        "set k v pxat 99",
        "SET k v EX NX",
        "PUT k v",
        "EXPIRE k 10",
        "PEXPIREAT k 10",
        "EXPIRE NX 10",
        "RESTORE k 0 x REPLACE",
        "RESTORE k 0 x IDLETIME 5 ABSTTL replace",
        "GETEX k PERSIST",
    };
    static const char *const bad[][2] = {
        {"SET k v NX", "SET without it"},
        {"SET k v EX 10 nx", "SET without it"},
        {"SET k v xx GET", "SET without it"},
        {"SET k v GET", "send GET, then SET"},
        {"SET k v KeepTTL", "with EX or PX"},
        {"EXPIRE k 10 NX", "without a condition"},
        {"PEXPIRE k 10 xx", "without a condition"},
        {"EXPIREAT k 10 GT", "without a condition"},
        {"PEXPIREAT k 10 LT", "without a condition"},
        {"RESTORE k 0 x", "add REPLACE"},
        {"RESTORE k 0 x FREQ REPLACE", "add REPLACE"},
        {"MULTI", "redis-py: pipeline(transaction=False)"},
    };
    for (size_t i = 0; i < sizeof(good) / sizeof(good[0]); i++)
        if (ask(good[i]) != NULL)
            fail_msg("%s: %s", good[i], ask(good[i]));
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
        if (ask(bad[i][0]) == NULL || strstr(ask(bad[i][0]), bad[i][1]) == NULL)
            fail_msg("%s: %s", bad[i][0], ask(bad[i][0]) != NULL ? ask(bad[i][0]) : "works");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_command),
        cmocka_unit_test(test_siblings),
        cmocka_unit_test(test_options),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
