/* Weights of commands on keys whose names say how long their values are: "a5000" has 5,000 bytes.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>

#include "base/mem.h"
#include "call/weight.h"
#include "node/config.h"
#include "node/node.h"

#define WORDS_MAX 32
#define MIB       (UINT64_C(1) << 20)

static uint64_t stored(struct weight *w, const struct key *key)
{
    return strtoull((const char *)key->bytes.data + 1, NULL, 10);
}

/* Commands are separated by ";". */
static uint64_t weigh(const char *commands)
{
    MEM_AUTO char *text = mem_dup(commands, strlen(commands) + 1);
    struct weight w = {.stored = stored, .value_bytes_max = 1000000};
    for (char *rest = text, *line; (line = strsep(&rest, ";")) != NULL;) {
        struct slice argv[WORDS_MAX];
        struct call_key keys[WORDS_MAX];
        int argc = 0;
        size_t count = 0;
        for (char *word; (word = strsep(&line, " ")) != NULL;)
            argv[argc++] = slice_str(word);
        const struct command *cmd = command_resolve(argv, argc);
        assert_true(command_arity_ok(cmd, argc));
        command_foreach_key (each, cmd, argv, argc)
            keys[count++] = (struct call_key){key_make(argv[each.at], 0, 1, 0), each.at};
        weight_add(&w, cmd, argv, argc, keys, count);
    }
    weight_free(&w);
    return weight_bytes(&w);
}

static void test_weights(void **state)
{
    static const struct {
        const char *commands;
        uint64_t bytes;
    } cases[] = {
        {"DEL a5000 b5000;SET c5000 x;MSETNX d5000 x;STRLEN e5000", 0},
        {"INCR a5000", 5000},
        {"EXPIRE a5000 1", 10000},
        {"APPEND a5000 xy", 10002},
        {"SETRANGE a0 6999 x", 7000},
        {"SETRANGE a0 99999999 x", 1000000},
        {"SETBIT a100 7999 1", 1100},
        {"BITFIELD a0 SET u8 8000 1", 1009},
        {"GETSET a5000 xy", 15002},
        {"SET a5000 xy GET", 20000},
        {"GETDEL a5000", 15000},
        {"GETEX a5000 PERSIST", 20000},
        {"GETRANGE a5000 10 19;SUBSTR a5000 -5 -1;GETRANGE a5000 9 1", 5030},
        {"GETRANGE a5000 0 -1", 15000},
        {"COPY a5000 b100", 10100},
        {"BITOP OR a0 b5000 c7000", 19000},
        /* One key is loaded once and rewritten in place, but each reply has its own copy. */
        {"SETBIT a5000 1 1;SETBIT a5000 2 1;APPEND a5000 x", 10001},
        {"GET a5000;GET a5000", 25000},
        {"MGET a1 b1 c1 d1 e1 f1 g1 h1 i1000 j1000 i1000 j1000", 2008 + 2 * 4008},
        /* Later commands see what earlier ones leave. */
        {"SETRANGE a0 999 x;COPY a0 b0;COPY b0 c0", 3000},
        {"SET a0 xyz;GET a0", 6},
        {"SETEX a0 1 xyz;MSET b0 xy;MGET a0 b0", 10},
        {"DEL a5000;APPEND a5000 x;GET a5000", 5003},
        {"SETRANGE a0 999 x;DEL a0;SETRANGE a0 999 x", 2000},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
        if (weigh(cases[i].commands) != cases[i].bytes)
            fail_msg("%s weighs %llu", cases[i].commands,
                     (unsigned long long)weigh(cases[i].commands));
}

static void test_packed_string_weighs_its_length(void **state)
{
    static const uint8_t payload[2000] = {0, 0xc3, 0x47, 0xc0, 0x53, 0x88}; /* 1,984 for 5,000 */
    const struct slice argv[] = {slice_str("RESTORE"), slice_str("a0"), slice_str("0"),
                                 slice_make(payload, sizeof(payload))};
    const struct call_key key = {key_make(argv[1], 0, 1, 0), 1};
    struct weight w = {.stored = stored, .value_bytes_max = 1000000};
    weight_add(&w, command_resolve(argv, 4), argv, 4, &key, 1);
    weight_free(&w);
    assert_int_equal(weight_bytes(&w), 5000);
}

static void test_given_settings_raise_a_standalone_limit(void **state)
{
    struct settings settings = {.value_bytes_max = 20 << 20, .multi_bytes_max = 100 << 20};
    MEM_AUTO struct node *node = mem_zalloc(sizeof(*node));
    node->settings = &settings;
    node->large.machine_bytes = 256 * MIB;
    assert_int_equal(weight_bytes_max(node), 64 * MIB);
    settings.source[CONFIG_INDEX_value_bytes_max] = FROM_FILE;
    assert_int_equal(weight_bytes_max(node), 80 * MIB);
    settings.source[CONFIG_INDEX_multi_bytes_max] = FROM_FILE;
    assert_int_equal(weight_bytes_max(node), 100 * MIB);
    node->large.smallest_bytes = 256 * MIB;
    assert_int_equal(weight_bytes_max(node), 64 * MIB);
}

static void test_limit_follows_machines(void **state)
{
    struct settings settings = {.cluster_command_bytes_max = 8 << 20};
    MEM_AUTO struct node *node = mem_zalloc(sizeof(*node));
    node->settings = &settings;
    node->large.memory_bytes = 100 * MIB;
    assert_int_equal(weight_bytes_max(node), UINT64_MAX);
    node->large.machine_bytes = 8192 * MIB;
    assert_int_equal(weight_bytes_max(node), 2048 * MIB);
    node->large.smallest_bytes = 512 * MIB;
    assert_int_equal(weight_bytes_max(node), 128 * MIB);
    assert_int_equal(weight_copied_bytes_max(node), 64 * MIB);
    settings.cluster_command_bytes_max = 64 << 20;
    assert_int_equal(weight_bytes_max(node), 256 * MIB);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_weights),
        cmocka_unit_test(test_packed_string_weighs_its_length),
        cmocka_unit_test(test_given_settings_raise_a_standalone_limit),
        cmocka_unit_test(test_limit_follows_machines),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
