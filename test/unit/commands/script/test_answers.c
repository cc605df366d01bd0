/* The replies of redis-server 7.0 to the scripts of answers.txt, byte for byte. */
#include "script/world.h"

static const struct answer {
    const char *script;
    size_t script_len;
    const char *replies[2]; /* RESP2, RESP3 */
    size_t lens[2];
} answers[] = {
#define ANSWER(script, two, three) \
    {script, sizeof(script) - 1, {two, three}, {sizeof(two) - 1, sizeof(three) - 1}},
#include "script/answers.def"
#undef ANSWER
};

static void print_bytes(const char *name, struct slice text)
{
    fprintf(stderr, "  %s ", name);
    for (size_t i = 0; i < text.len; i++)
        fprintf(stderr, text.data[i] >= 32 && text.data[i] < 127 ? "%c" : "\\%03o", text.data[i]);
    fprintf(stderr, "\n");
}

static void test_answers(void **state)
{
    struct world w;
    world_open(&w);
    const char *const args[] = {"k1", "k2", "a1", "a2", "3"};
    for (size_t i = 0; i < 5; i++)
        *(i < 2 ? &w.keys[i] : &w.args[i - 2]) = slice_str(args[i]);
    w.key_count = 2;
    w.arg_count = 3;
    int different = 0;
    for (int version = 0; version < 2; version++)
        for (size_t i = 0; i < sizeof(answers) / sizeof(answers[0]); i++) {
            const struct answer *a = &answers[i];
            BUFFER_AUTO struct buffer reply = {0};
            w.resp = (uint8_t)(version + 2);
            world_forget(&w);
            world_run(&w, slice_make(a->script, a->script_len), &reply);
            struct slice expected = slice_make(a->replies[version], a->lens[version]);
#ifdef __aarch64__ /* The replies were recorded on x86-64, where 0/0 has the sign bit set. */
            if (slice_equal(expected, slice_str("$4\r\n-nan\r\n")))
                expected = slice_str("$3\r\nnan\r\n");
#endif
            if (slice_equal(buffer_slice(&reply), expected))
                continue;
            different++;
            print_bytes(version == 0 ? "RESP2" : "RESP3", slice_make(a->script, a->script_len));
            print_bytes("  redis", expected);
            print_bytes("  here ", buffer_slice(&reply));
        }
    assert_int_equal(different, 0);
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_answers)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
