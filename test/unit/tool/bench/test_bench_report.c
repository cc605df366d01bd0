/* The JSON report of `torc bench` stays valid whatever text a server sent. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "bench/bench_report.h"

static void test_texts_that_are_no_utf8(void **state)
{
    BUFFER_AUTO struct buffer out = {0};
    static struct bench_result r = {
        .options = &bench_defaults, .server = "h\xff:1", .tally.error = "ERR \xc3\xa4 \xe4 \xc3"};
    r.mix = mix_find(slice_str("a"));
    bench_append_json(&out, &r);
    buffer_append_u8(&out, '\0');
    assert_non_null(strstr((char *)out.data, "\"h\\\\xff:1\""));
    assert_non_null(strstr((char *)out.data, "\"ERR \xc3\xa4 \\\\xe4 \\\\xc3\""));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_texts_that_are_no_utf8)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
