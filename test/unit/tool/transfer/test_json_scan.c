#include "transfer/json_scan.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <setjmp.h>

#include <cmocka.h>

#include <jansson.h>

#include "base/check.h"
#include "base/prng.h"

/* Whether jansson parses the text as a single object. */
static bool jansson_takes(struct slice text)
{
    json_t *root = json_loadb((const char *)text.data, text.len,
                              JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, NULL);
    bool object = json_is_object(root);
    json_decref(root);
    return object;
}

/* The scanner agrees with jansson on valid texts and on random mutations of them. */
static void test_against_jansson(void **state)
{
    static const char *const texts[] = {
        "{\"a\":1,\"b\":[true,false,null,{\"c\":-1.5e3}],\"d\":\"x\\n\\u00e9\\ud83d\\ude00\"}",
        " {} ", "{\"a\" : [ [ ] , { } , 0 ] , \"b\" : \"\xc3\xa9\" }\r\n"};
    static const char changes[] = "{}[],:\"\\0123eE+-.tu \n\xc3\xa9\x01";
    struct prng random = prng_make(7);
    for (int i = 0; i < 200000; i++) {
        char text[100];
        size_t len = strlen(texts[i % ARRAY_SIZE(texts)]);
        memcpy(text, texts[i % ARRAY_SIZE(texts)], len);
        for (uint64_t n = prng_below(&random, 4); n > 0; n--)
            text[prng_below(&random, len)] = changes[prng_below(&random, sizeof(changes) - 1)];
        struct failure failure;
        struct slice slice = slice_make(text, len);
        if ((json_check(slice, &failure) == 0) != jansson_takes(slice))
            fail_msg("%.*s: %s", (int)len, text, failure.text);
    }
}

static int remember(void *ctx, struct slice name, struct slice value, struct failure *failure)
{
    struct buffer *out = ctx;
    json_append_string(out, name);
    buffer_append_u8(out, '=');
    json_append_compact(out, value);
    buffer_append_u8(out, ';');
    return 0;
}

static void test_fields(void **state)
{
    struct failure failure;
    BUFFER_AUTO struct buffer out = {0};
    assert_int_equal(json_scan(slice_str("{\"\\u0061\\u00e9\" : 1.50 , \"b\":[ 1, \" x \" ]}"),
                               remember, &out, &failure),
                     0);
    assert_true(slice_equal(buffer_slice(&out), slice_str("a\xc3\xa9=1.50;b=[1,\" x \"];")));
    buffer_clear(&out);
    json_append_string(&out, slice_str("\"\\\"\\/\\b\\ud83d\\ude00\\u20ac\""));
    assert_true(slice_equal(buffer_slice(&out), slice_str("\"/\b\xf0\x9f\x98\x80\xe2\x82\xac")));
}

static void test_depth(void **state)
{
    struct failure failure;
    BUFFER_AUTO struct buffer text = {0};
    buffer_append_str(&text, "{\"a\":");
    for (int i = 0; i < 1 << 20; i++)
        buffer_append_u8(&text, '[');
    assert_int_equal(json_check(buffer_slice(&text), &failure), ST_INVALID);
    assert_non_null(strstr(failure.text, "inside one another"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_against_jansson),
        cmocka_unit_test(test_fields),
        cmocka_unit_test(test_depth),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
