/* Which lines stay out of the history, and what the process list shows. */
#include "cli/secrets.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/check.h"
#include "base/mem.h"

#define WORDS_MAX 10

static void test_lines(void **state)
{
    static const char *const secret[] = {
        "AUTH word",
        "auth \"word",
        "\"auth\" 'word",
        "3 auth word",
        "hello 3 AUTH ann word",
        "acl setuser ann >word",
        "config set maxmemory 1gb requirepass word",
        "config set cluster-secret word",
        "config set primaryauth word",
        "config set tls-key-file-pass word",
        "sentinel set mymaster auth-pass word",
        "migrate host 1 k 0 5 auth2 ann word",
        "import redis://:word@old",
        "import \"rediss://ann:two words@old\"",
        "torc -a word ping",
        "export -aword",
        "export --password=word",
    };
    static const char *const harmless[] = {
        "get k",
        "set k \"v",
        "config get requirepass",
        "import redis://ann@old:6379/0 --all",
        "import redis://old --source-password-file file",
        "set mail ann@example.org",
    };
    for (size_t i = 0; i < ARRAY_SIZE(secret); i++)
        if (!secrets_in_line(slice_str(secret[i])))
            fail_msg("kept: %s", secret[i]);
    for (size_t i = 0; i < ARRAY_SIZE(harmless); i++)
        if (secrets_in_line(slice_str(harmless[i])))
            fail_msg("not kept: %s", harmless[i]);
}

static void check_shown(const char *typed, const char *shown)
{
    char line[100], *argv[WORDS_MAX], *rest = line;
    int argc = 0;
    snprintf(line, sizeof(line), "%s", typed);
    while (rest != NULL)
        argv[argc++] = strsep(&rest, " ");
    MEM_AUTO char **copy = secrets_hide(argc, argv);
    assert_null(copy[argc]);
    for (int i = 0; i < argc; i++) {
        assert_int_equal(strlen(copy[i]), strlen(argv[i]));
        assert_memory_equal(copy[i], typed + (argv[i] - line), strlen(argv[i]));
        assert_memory_equal(argv[i], shown + (argv[i] - line), strlen(argv[i]));
    }
}

static void test_arguments(void **state)
{
    check_shown("torc -a pass get k", "torc -a **** get k");
    check_shown("torc -apass get k", "torc -a**** get k");
    check_shown("torc --password=a-secret get k", "torc --password=******** get k");
    check_shown("torc --pass word get  k", "torc --pass **** get  k");
    check_shown("torc import redis://ann:w@rd@old:1/2 --all",
                "torc import redis://ann:****@old:1/2 --all");
    check_shown("torc hello 3 auth ann word", "torc hello 3 auth *** ****");
    check_shown("/opt/pass get k", "/opt/pass get k");
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_lines),
                                       cmocka_unit_test(test_arguments)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
