/* Which words are CLI verbs and which are server commands, as arguments and at the prompt. Also
 * addresses that list several servers. */
#include "cli/args_parse.h"
#include "cli/verbs.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/check.h"
#include "client/service.h"

static void test_whose_words(void **state)
{
    static const struct {
        char *words[5];
        int argc;
        enum args_action action;
    } rows[] = {
        {{"status"}, 1, ARGS_CLUSTER},
        {{"STATUS"}, 1, ARGS_CLUSTER},
        {{"status", "--watch"}, 2, ARGS_CLUSTER},
        {{"status", "x"}, 2, ARGS_COMMAND},
        {{"ring"}, 1, ARGS_CLUSTER},
        {{"cluster", "ring"}, 2, ARGS_CLUSTER},
        {{"cluster"}, 1, ARGS_COMMAND},
        {{"cluster", "plan", "join"}, 3, ARGS_CLUSTER},
        {{"CLUSTER", "Moves"}, 2, ARGS_CLUSTER},
        {{"cluster", "leave"}, 2, ARGS_CLUSTER},
        {{"cluster", "nodes"}, 2, ARGS_COMMAND},
        {{"cluster", "remove", "n3"}, 3, ARGS_COMMAND},
        {{"get", "status"}, 2, ARGS_COMMAND},
        {{"import", "a.csv", "--resume"}, 3, ARGS_IMPORT},
        {{"export"}, 1, ARGS_EXPORT},
        {{"watch", "user:"}, 2, ARGS_WATCH},
        {{"restore", "a", "b"}, 3, ARGS_RESTORE},
        {{"restore", "key", "0", "bytes"}, 4, ARGS_COMMAND},
    };
    struct failure failure;
    struct args session = {.output = OUTPUT_RAW}, args;
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        char *words[5];
        memcpy(words, rows[i].words, sizeof(words));
        assert_int_equal(verbs_find(rows[i].argc, words), rows[i].action);
        assert_int_equal(args_parse_line(&session, rows[i].argc, words, &failure, &args), 0);
        assert_int_equal(args.action, rows[i].action);
    }
    char *watch[] = {"ring", "--watch"}, *other[] = {"ring", "-h", "x"};
    assert_int_equal(args_parse_line(&session, 2, watch, &failure, &args), 0);
    assert_true(args.watch && args.output == OUTPUT_RAW && args.operand_count == 1);
    assert_int_equal(args_parse_line(&session, 3, other, &failure, &args), ST_INVALID);
    assert_non_null(strstr(failure.text, "connect HOST:PORT"));
}

static void test_help(void **state)
{
    BUFFER_AUTO struct buffer page = {0};
    assert_true(verbs_append_help(slice_str("ring"), "", &page));
    assert_true(verbs_append_help(slice_str("CLUSTER"), "torc ", &page));
    assert_false(verbs_append_help(slice_str("rin"), "", &page));
    assert_false(verbs_append_help(slice_str("cluster moves now"), "", &page));
    buffer_append_u8(&page, 0);
    assert_non_null(strstr((char *)page.data, "ring [--watch]  "));
    assert_non_null(strstr((char *)page.data, "torc cluster leave [NODE]"));
    assert_null(strstr((char *)page.data, "import"));
}

static void test_several_servers(void **state)
{
    struct failure failure;
    struct address_list list = {.count = 1, .items = {{.host = "x", .port = 7400}}};
    assert_int_equal(address_parse_list("a,b:1,[::1]:2,::3", &failure, &list), 0);
    assert_int_equal(list.count, 4);
    assert_string_equal(list.items[0].host, "a");
    assert_int_equal(list.items[0].port, 7400);
    assert_int_equal(list.items[1].port, 1);
    assert_string_equal(list.items[2].host, "::1");
    assert_string_equal(list.items[3].host, "::3");
    assert_int_equal(address_parse_list("a,,b", &failure, &list), ST_INVALID);
    assert_int_equal(address_parse_list("a,", &failure, &list), ST_INVALID);
    assert_int_equal(address_parse_list("a,b,c,d,e,f,g,h,i,j,k,l,m,n,o,p,q", &failure, &list),
                     ST_LIMIT);
    assert_int_equal(list.count, 4);
}

static void test_service(void **state)
{
    char dir[] = "/tmp/torc-test-units-XXXXXX", path[128], unit[160];
    assert_non_null(mkdtemp(dir));
    snprintf(path, sizeof(path), "/nowhere:%s", dir);
    snprintf(unit, sizeof(unit), "%s/torcd.service", dir);
    setenv("SYSTEMD_UNIT_PATH", path, 1);
    assert_false(service_installed());
    FILE *file = fopen(unit, "w");
    assert_non_null(file);
    fclose(file);
    assert_true(service_installed());
    remove(unit);
    remove(dir);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_whose_words),
        cmocka_unit_test(test_help),
        cmocka_unit_test(test_several_servers),
        cmocka_unit_test(test_service),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
