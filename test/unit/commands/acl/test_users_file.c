#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "acl/users_file.h"
#include "base/check.h"
#include "base/status.h"

/* SHA-256 of "x" */
#define X "#2d711642b726b04401627ca9fbac32f5c8530fb1903cc4db02258717921a4881"

static char error[CONFIG_ERROR_BYTES];

static void check_text(struct users *users, const char *expected)
{
    BUFFER_AUTO struct buffer text = {0};
    users_file_text(users, &text);
    buffer_append_u8(&text, 0);
    assert_string_equal((const char *)text.data, expected);
    users_unref(users);
}

static void test_files_of_redis_and_valkey(void **state)
{
    static const char text[] = "\xef\xbb\xbf# ours\r\n\r\n"
                               "user b on >x ~b:* alldbs +get +@nosuch (~a alldbs +set)\r\n"
                               "user default off";
    static const char saved[] =
        "user b on " X " ~b:* resetchannels -@all +get (~a resetchannels -@all +set)\n"
        "user default off resetchannels -@all\n";
    struct settings *s = settings_new();
    struct users *users;
    assert_int_equal(users_file_parse("f", slice_str(text), s, &users, error), 0);
    check_text(users, saved);
    assert_string_equal(
        (const char *)s->notes.warnings.data,
        "f:3: the rule +@nosuch of user b is ignored: Torc does not have what it allows");
    assert_int_equal(users_file_parse("f", slice_str(saved), NULL, &users, error), 0);
    check_text(users, saved);
    settings_unref(s);
}

static void test_lines_of_the_settings_may_have_quotes(void **state)
{
    struct settings *s = settings_new();
    struct users *users;
    assert_int_equal(config_parse_file(s, "f", slice_str("user a on \">x\" '(+get ~a)'"), error),
                     0);
    assert_int_equal(users_file_parse_lines(buffer_slice(&s->notes.users), s, &users, error), 0);
    check_text(users, "user a on " X " resetchannels -@all (~a resetchannels -@all +get)\n"
                      "user default on nopass ~* &* +@all\n");
    settings_unref(s);
}

static void test_errors_have_no_password(void **state)
{
    static const struct {
        const char *text, *error;
    } rows[] = {
        {"user a on >my SSS", "f:1: rule number 3 of user a is not valid"},
        {"user a on >my -SSS", "rule number 3"},
        {"user a #SSS", "rule number 1"},
        {"user a (+get >SSS", "rule number 1"},
        {"user >SSS on", "expected 'user', a name"},
        {"user a\nSSS", "f:2: expected 'user'"},
        {"user a +@all -flushal", "the rule -flushal of user a forbids"},
        {"user a db=1", "limits it to databases"},
        {"user a\nuser a >SSS", "f:2: an earlier line"},
        {"user default\nuser default", "f:2: an earlier line"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct users *users;
        assert_int_equal(users_file_parse("f", slice_str(rows[i].text), NULL, &users, error),
                         ST_INVALID);
        if (strstr(error, rows[i].error) == NULL || strstr(error, "SSS") != NULL)
            fail_msg("%s: %s", rows[i].text, error);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_files_of_redis_and_valkey),
        cmocka_unit_test(test_lines_of_the_settings_may_have_quotes),
        cmocka_unit_test(test_errors_have_no_password),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
