#include "transfer/records.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <setjmp.h>

#include <cmocka.h>

#include "base/buffer.h"
#include "base/check.h"

/* Splits `text` into records, fed `portion` bytes at a time. Writes a '|' after each record. */
static void cut(enum records_kind kind, const char *text, size_t portion, struct buffer *out)
{
    struct slice all = slice_str(text), have = slice_make(text, 0);
    struct records r = {.kind = kind, .separator = ',', .cr = records_have_cr(kind, ',', all)};
    while (have.data < all.data + all.len) {
        if (records_find(&r, have)) {
            buffer_append(out, have.data + r.begin, r.scanned - r.begin);
            buffer_append_u8(out, '|');
            have = slice_make(have.data + r.scanned, have.len - r.scanned);
            records_next(&r);
        } else if (have.data + have.len == all.data + all.len) {
            buffer_append(out, have.data + r.begin, r.scanned - r.begin);
            return;
        } else {
            size_t left = (size_t)(all.data + all.len - have.data) - have.len;
            have.len += portion < left ? portion : left;
        }
    }
}

static void test_records(void **state)
{
    static const struct {
        enum records_kind kind;
        const char *text, *wanted;
    } cases[] = {
        {RECORDS_LINES, "a\nb\r\n\nc", "a\n|b\r\n|\n|c"},
        {RECORDS_LINES, "a\rb\r", "a\r|b\r|"},
        {RECORDS_LINES, "set a \"x\ry\"", "set a \"x\ry\""}, /* this CR is data */
        {RECORDS_CSV, "a,\"1\n2\"\nb,3\n", "a,\"1\n2\"\n|b,3\n|"},
        {RECORDS_CSV, "a,27\" wide\nb,\"\"\"\n\"\n", "a,27\" wide\n|b,\"\"\"\n\"\n|"},
        {RECORDS_CSV, "a,\"1\r2\"\rb,3\r", "a,\"1\r2\"\r|b,3\r|"},
        {RECORDS_CSV, "a,\"1\n2\"\rb,3\r", "a,\"1\n2\"\r|b,3\r|"},
        {RECORDS_CSV, "a,\"1\r2\"\nb,3\r\n", "a,\"1\r2\"\n|b,3\r\n|"},
        {RECORDS_CSV, "\"a\"b\nc,d\n", "\"a\"b\n|c,d\n|"},
        {RECORDS_JSON, "[\n{\"a\":[1,\"]}\\\"\"]} , {}\n]\n", "{\"a\":[1,\"]}\\\"\"]}|{}|"},
        {RECORDS_JSON, "{\n\"a\": 1\n}\n{\"b\":2},\n", "{\n\"a\": 1\n}|{\"b\":2}|"},
        {RECORDS_JSON, "[1, nonsense,\"]\"]", "1|nonsense|\"]\"|"},
        {RECORDS_JSON, "}{\"a\":", "}|{\"a\":"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        for (size_t portion = 1; portion <= strlen(cases[i].text); portion++) {
            BUFFER_AUTO struct buffer out = {0};
            cut(cases[i].kind, cases[i].text, portion, &out);
            buffer_append_u8(&out, '\0');
            assert_string_equal((char *)out.data, cases[i].wanted);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_records)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
