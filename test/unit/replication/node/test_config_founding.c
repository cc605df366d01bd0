/* Validation of combinations of cluster bootstrap settings. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "node/config.h"

#define WORDS_MAX 16

static char error[CONFIG_ERROR_BYTES];

/* Loads settings as torcd does from these space-separated flags. */
static int load(struct settings *s, const char *flags)
{
    MEM_AUTO char *text = mem_strdup(flags);
    char *argv[WORDS_MAX] = {"torcd"}, *rest = text;
    int argc = 1;
    struct config_request request;
    for (char *word; (word = strtok_r(rest, " ", &rest)) != NULL;)
        argv[argc++] = word;
    error[0] = '\0';
    return config_load(s, argc, argv, NULL, NULL, &request, error);
}

#define FOUNDS "--expect 3 --join a:1 "

static void test_good(void **state)
{
    static const char *const good[] = {
        FOUNDS "--mode quorum --replicas 3 --read-quorum 1 --write-quorum 3",
        FOUNDS "--mode quorum --read-quorum 3 --virtual-nodes",
        FOUNDS "-read-quorum 2 -write-quorum 2",
        FOUNDS "--replicas 2",
        "--mode quorum", /* an existing member no longer needs a list of peers */
        "--mode strong --no-persistence",
        "--virtual-nodes=0 --weight 50",
    };
    for (size_t i = 0; i < ARRAY_SIZE(good); i++) {
        struct settings *s = settings_new();
        int st = load(s, good[i]);
        assert_string_equal(error, "");
        assert_int_equal(st, 0);
        settings_unref(s);
    }
}

static void test_bad(void **state)
{
    static const struct {
        const char *flags, *error;
    } bad[] = {
        {FOUNDS "--mode fast", "flag --mode: bad value 'fast' for 'mode': argument must be one of "
                               "the following: strong, quorum"},
        {"--read-quorum 2", "read-quorum needs mode quorum: in strong keyspaces a majority "
                            "of the replicas always decides"},
        {FOUNDS "--mode strong --write-quorum 2",
         "write-quorum needs mode quorum: in strong keyspaces a majority of the replicas always "
         "decides"},
        {FOUNDS "--mode quorum --replicas 5",
         "replicas (5) can't be more than the 3 nodes of expect"},
        {FOUNDS "--mode quorum --read-quorum 4",
         "read-quorum (4) can't be more than the 3 replicas of a key"},
        {FOUNDS "--mode quorum --replicas 2 --write-quorum 3",
         "write-quorum (3) can't be more than the 2 replicas of a key"},
        {"--expect 2 --join a:1 --mode quorum --write-quorum 3",
         "write-quorum (3) can't be more than the 2 replicas of a key"},
        {"--mode quorum --no-persistence",
         "mode quorum is for nodes that bootstrap a cluster, and they need persistence"},
        {"--virtual-nodes 300 --weight 200",
         "virtual-nodes and weight say the same, in other units: set one of them (150 virtual "
         "nodes are a weight of 100)"},
        {"--virtual-nodes no", "flag --virtual-nodes: bad value 'no' for 'virtual-nodes': argument "
                               "must be a number between 0 and 3000 inclusive, or yes"},
        {"--replicas 8", "flag --replicas: bad value '8' for 'replicas': argument must be a number "
                         "between 0 and 7 inclusive"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
        struct settings *s = settings_new();
        assert_int_equal(load(s, bad[i].flags), ST_INVALID);
        assert_string_equal(error, bad[i].error);
        settings_unref(s);
    }
}

/* The setting means the same in a config file and as a flag. */
static void test_virtual_nodes(void **state)
{
    static const struct {
        const char *flags, *line;
        int64_t value;
    } rows[] = {{"--virtual-nodes --port 1", "virtual-nodes = yes", 150},
                {"--virtual-nodes 256", "virtual-nodes = 256", 256}};
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct settings *by_flag = settings_new(), *by_file = settings_new();
        assert_int_equal(load(by_flag, rows[i].flags), 0);
        assert_int_equal(config_parse_file(by_file, "f", slice_str(rows[i].line), error), 0);
        assert_int_equal(by_flag->virtual_nodes, rows[i].value);
        assert_int_equal(by_file->virtual_nodes, rows[i].value);
        settings_unref(by_flag);
        settings_unref(by_file);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_good),
        cmocka_unit_test(test_bad),
        cmocka_unit_test(test_virtual_nodes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
