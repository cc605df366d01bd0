#include "cli/args_parse.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <setjmp.h>

#include <cmocka.h>

#include "base/buffer.h"

/* Splits at spaces, into static words, and parses. */
static int parse(const char *line, struct args *ret_args, struct failure *failure)
{
    static char text[512];
    static char *argv[32];
    int argc = 0;
    argv[argc++] = "torc";
    snprintf(text, sizeof(text), "%s", line);
    for (char *word = strtok(text, " "); word; word = strtok(NULL, " "))
        argv[argc++] = word;
    argv[argc] = NULL;
    return args_parse(argc, argv, failure, ret_args);
}

static struct args good(const char *line)
{
    struct args args;
    struct failure failure;
    assert_int_equal(parse(line, &args, &failure), 0);
    return args;
}

static void bad(const char *line, const char *reason)
{
    struct args args;
    struct failure failure;
    assert_true(parse(line, &args, &failure) < 0);
    assert_non_null(strstr(failure.text, reason));
}

static int clear_environment(void **state)
{
    unsetenv("TORC_SERVER");
    unsetenv("TORC_PASSWORD");
    unsetenv("TORC_USER");
    unsetenv("TORC_CACERT");
    unsetenv("TORC_CERT");
    unsetenv("TORC_KEY");
    return 0;
}

static void test_defaults(void **state)
{
    struct args a = good("");
    assert_int_equal(a.action, ARGS_INTERACTIVE);
    assert_string_equal(a.servers.items[0].host, "127.0.0.1");
    assert_int_equal(a.servers.items[0].port, 7400);
    assert_int_equal(a.protocol, 2);
    assert_int_equal(a.timeout_ms, ARGS_TIMEOUT_MS);
    assert_null(a.password);
}

static void test_options(void **state)
{
    struct args a = good("-h db:99 -n 3 --timeout=500ms --user u -3 --raw -N get k --json");
    assert_int_equal(a.action, ARGS_COMMAND);
    assert_string_equal(a.servers.items[0].host, "db");
    assert_int_equal(a.servers.items[0].port, 99);
    assert_int_equal(a.keyspace, 3);
    assert_int_equal(a.timeout_ms, 500);
    assert_string_equal(a.user, "u");
    assert_int_equal(a.protocol, 3);
    assert_int_equal(a.output, OUTPUT_RAW);
    assert_true(a.no_newline);
    assert_int_equal(a.operand_count, 3); /* options behind a command are the command's */
    assert_string_equal(a.operands[2], "--json");
    assert_int_equal(good("-hdb -n5 ping").keyspace, 5);
    assert_string_equal(good("-norders:1 ping").keyspace_name, "orders:1");
    assert_string_equal(good("--consistency ONE get k").consistency, "ONE");
    assert_null(good("get k").consistency);
    assert_int_equal(good("--json ping").protocol, 3);
    assert_int_equal(good("-2 --json ping").protocol, 2);
    assert_int_equal(good("--timeout 5 ping").timeout_ms, 5000);
    assert_int_equal(good("--help get x").action, ARGS_HELP);
    assert_int_equal(good("-v").action, ARGS_VERSION);
}

static void test_own_commands(void **state)
{
    struct args a = good("-n 2 import --dry-run f.csv --key-field id --match=x*");
    assert_int_equal(a.action, ARGS_IMPORT);
    assert_true(a.dry_run);
    assert_string_equal(a.key_field, "id");
    assert_string_equal(a.match, "x*");
    assert_int_equal(a.operand_count, 1);
    assert_string_equal(a.operands[0], "f.csv");
    a = good("import - --format csv");
    assert_string_equal(a.operands[0], "-");
    assert_int_equal(a.format, FILE_CSV);
    assert_int_equal(good("export").action, ARGS_EXPORT);
    assert_int_equal(good("restore a b").action, ARGS_RESTORE);
    assert_int_equal(good("restore key 0 payload").action, ARGS_COMMAND);
    a = good("-- restore a b");
    assert_int_equal(a.action, ARGS_COMMAND);
    assert_string_equal(a.operands[0], "restore");
    a = good("n1 8001 get 8002");
    assert_string_equal(a.servers.items[0].host, "n1");
    assert_int_equal(a.servers.items[0].port, 8001);
    assert_int_equal(a.operand_count, 2);
    assert_int_equal(good("get 8002").action, ARGS_COMMAND);
    a = good("10.0.0.1");
    assert_int_equal(a.action, ARGS_INTERACTIVE);
    assert_string_equal(a.servers.items[0].host, "10.0.0.1");
    assert_int_equal(a.servers.items[0].port, ADDRESS_PORT);
    a = good("-p 7410 10.0.0.1");
    assert_int_equal(a.action, ARGS_INTERACTIVE);
    assert_string_equal(a.servers.items[0].host, "10.0.0.1");
    assert_int_equal(a.servers.items[0].port, 7410);
    assert_int_equal(good("-p 7410 n1 8001").operand_count, 2);
    assert_int_equal(good("fd00::a").action, ARGS_INTERACTIVE);
    assert_int_equal(good("[::1] get k").operand_count, 2);
    assert_int_equal(good("json.get k").operand_count, 2);
}

static void test_refuses(void **state)
{
    bad("--bogus", "unknown option --bogus");
    bad("-z", "unknown option -z");
    bad("--consistency three ping", "must be one, two, quorum, all or default");
    bad("--raw=1 ping", "takes no value");
    bad("-h", "needs a value");
    bad("-h host:0 ping", "not a port");
    bad("-h host:65536 ping", "not a port");
    bad("localhost 99999 ping", "99999 is not a port");
    bad("localhost:0 ping", "not a port");
    bad("-u redis://h ping", "-h HOST:PORT");
    bad("--scan", "torc list");
    bad("-h []:1 ping", "no host");
    bad("-prot=1 ping", "unknown option -prot;");
    bad("-h [::1 ping", "not an address");
    bad("-n -1 ping", "--keyspace must be");
    bad("-n 12345678901234567890123456789012345678901234567890123456789012345x ping",
        "--keyspace must be");
    bad("--timeout soon ping", "--timeout must be");
    bad("del k --dry-run", "has no --dry-run");
    assert_int_equal(good("-- del k --dry-run").operand_count, 3);
    assert_int_equal(good("set k --dry-run").operand_count, 3);
    bad("--resume ping", "torc import");
    bad("export --resume", "torc import");
    bad("import f --format xml", "--format must be");
    bad("--password-file /nonexistent ping", "password file");
}

static void test_environment(void **state)
{
    setenv("TORC_SERVER", "[::1]:7", 1);
    setenv("TORC_PASSWORD", "secret", 1);
    struct args a = good("ping");
    assert_string_equal(a.servers.items[0].host, "::1");
    assert_int_equal(a.servers.items[0].port, 7);
    assert_string_equal(a.password, "secret");
    args_free(&a);
    a = good("-h other -a mine ping");
    assert_string_equal(a.servers.items[0].host, "other");
    assert_string_equal(a.password, "mine");
    args_free(&a);
    setenv("TORC_SERVER", "a:b", 1);
    bad("ping", "TORC_SERVER");
}

/* The CA's file switches TLS on; without it the others say nothing. */
static void test_environment_of_tls(void **state)
{
    setenv("TORC_CERT", "client.crt", 1);
    setenv("TORC_KEY", "client.key", 1);
    setenv("TORC_CACERT", "", 1);
    struct args a = good("ping");
    assert_false(a.secure.on);
    assert_null(a.secure.cert_file);
    args_free(&a);
    setenv("TORC_CACERT", "ca.crt", 1);
    a = good("ping");
    assert_true(a.secure.on);
    assert_string_equal(a.secure.ca_file, "ca.crt");
    assert_string_equal(a.secure.cert_file, "client.crt");
    assert_string_equal(a.secure.key_file, "client.key");
    args_free(&a);
    a = good("--cacert other.crt ping");
    assert_string_equal(a.secure.ca_file, "other.crt");
    args_free(&a);
}

static void test_password_file(void **state)
{
    char path[] = "/tmp/torc-args-XXXXXX", line[128];
    int fd = mkstemp(path);
    assert_int_equal(write(fd, "\xef\xbb\xbfpass word\r\nrest\n", 19), 19);
    close(fd);
    snprintf(line, sizeof(line), "--password-file %s ping", path);
    struct args a = good(line);
    assert_string_equal(a.password, "pass word");
    args_free(&a);
    assert_int_equal(truncate(path, 0), 0);
    bad(line, "empty first line");
    unlink(path);
}

static void test_addresses(void **state)
{
    struct failure failure;
    struct address_url url;
    assert_int_equal(address_parse_url("redis://u:p%40w@host:1/7", &failure, &url), 0);
    assert_string_equal(url.user, "u");
    assert_string_equal(url.password, "p@w");
    assert_string_equal(url.address.host, "host");
    assert_int_equal(url.address.port, 1);
    assert_int_equal(url.keyspace, 7);
    assert_int_equal(address_parse_url("redis://:p@host", &failure, &url), 0);
    assert_string_equal(url.user, "");
    assert_string_equal(url.password, "p");
    assert_int_equal(url.address.port, 6379);
    assert_int_equal(address_parse_url("redis://[::1]:5/", &failure, &url), 0);
    assert_string_equal(url.address.host, "::1");
    static const char *const wrong[] = {"http://x",       "redis://h:x",   "redis://h/x",
                                        "redis://h/-1",   "redis://%zz@h", "redis://%4@h",
                                        "redis://a:%00@h"};
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++)
        assert_int_equal(address_parse_url(wrong[i], &failure, &url), ST_INVALID);
    assert_false(url.tls);
    assert_int_equal(address_parse_url("rediss://h", &failure, &url), 0);
    assert_true(url.tls);

    struct address address = {.host = "::1", .port = 5};
    BUFFER_AUTO struct buffer text = {0};
    address_append(&text, &address);
    assert_true(slice_equal(buffer_slice(&text), slice_str("[::1]:5")));
}

static void test_cluster(void **state)
{
    struct args a = good("status --watch");
    assert_int_equal(a.action, ARGS_CLUSTER);
    assert_true(a.watch);
    assert_int_equal(a.operand_count, 1);
    a = good("--json cluster plan leave n2");
    assert_int_equal(a.action, ARGS_CLUSTER);
    assert_int_equal(a.protocol, 3);
    assert_int_equal(a.operand_count, 4);
    assert_string_equal(a.operands[3], "n2");
    a = good("cluster moves --json");
    assert_int_equal(a.output, OUTPUT_JSON);
    a = good("cluster nodes");
    assert_int_equal(a.action, ARGS_COMMAND);
    a = good("-- status");
    assert_int_equal(a.action, ARGS_COMMAND);
    bad("status --dry-run", "It is for torc import, torc backup restore and torc backup prune.");
    bad("import x --watch", "has no effect on torc import");
    bad("cluster plan join --watch", "has no effect on torc cluster plan");
    bad("-n sessions backup create d", "--keyspace has no effect on torc backup create");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_defaults, clear_environment),
        cmocka_unit_test_setup(test_options, clear_environment),
        cmocka_unit_test_setup(test_own_commands, clear_environment),
        cmocka_unit_test_setup(test_refuses, clear_environment),
        cmocka_unit_test_setup(test_environment, clear_environment),
        cmocka_unit_test_setup(test_environment_of_tls, clear_environment),
        cmocka_unit_test_setup(test_password_file, clear_environment),
        cmocka_unit_test_setup(test_addresses, clear_environment),
        cmocka_unit_test_setup(test_cluster, clear_environment),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
