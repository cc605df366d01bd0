#include "transfer/csv.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <setjmp.h>

#include <cmocka.h>

#include "transfer/input.h"

#define EXPIRES_AT_MS  INT64_C(1797772978507)
#define SLICE(literal) slice_make(literal, sizeof(literal) - 1)

static struct csv_columns columns;
static struct csv_row row;
static const struct csv_style style = {.separator = ','};
static const struct csv_style with_keyspace = {.separator = ',', .keyspace = true};

static void expect_split(const char *record, const char *wanted)
{
    struct failure failure;
    assert_int_equal(csv_split(slice_str(record), ',', &row, &failure), 0);
    BUFFER_AUTO struct buffer joined = {0};
    for (size_t i = 0; i < row.count; i++) {
        buffer_append_str(&joined, i ? "|" : "");
        buffer_append_slice(&joined, csv_field(&row, i));
    }
    assert_true(slice_equal(buffer_slice(&joined), slice_str(wanted)));
}

static void test_split(void **state)
{
    expect_split("a,b,c\r\n", "a|b|c");
    expect_split("a,b,c\n", "a|b|c");
    expect_split("a,b,c", "a|b|c");
    expect_split("", "");
    expect_split(",", "|");
    expect_split("a,,", "a||");
    expect_split(" a , b", " a | b");
    expect_split("\"a,b\",\"c\"\"d\",\"\"\n", "a,b|c\"d|");
    expect_split("\"a\r\nb\"\r\n", "a\r\nb");
    expect_split("screen,27\" wide\n", "screen|27\" wide");
    expect_split("a\"b", "a\"b");
    expect_split("\"a\" ,b", "a|b");
}

static void test_split_refuses(void **state)
{
    static const char *const records[] = {"\"a\"b", "\"a", "x,\"", "\"a\"\""};
    static const char *const unclear[] = {"a, \"b\"", "a,=\"007\""};
    struct failure failure;
    for (size_t i = 0; i < sizeof(records) / sizeof(records[0]); i++)
        assert_int_equal(csv_split(slice_str(records[i]), ',', &row, &failure), ST_INVALID);
    for (size_t i = 0; i < sizeof(unclear) / sizeof(unclear[0]); i++)
        assert_int_equal(csv_split(slice_str(unclear[i]), ',', &row, &failure), ENTRY_UNCLEAR);
    char wide[CSV_COLUMNS_MAX + 1];
    memset(wide, ',', sizeof(wide));
    assert_int_equal(csv_split(slice_make(wide, CSV_COLUMNS_MAX - 1), ',', &row, &failure), 0);
    assert_int_equal(csv_split(slice_make(wide, CSV_COLUMNS_MAX), ',', &row, &failure), ST_LIMIT);
}

static int parse(const char *header, const char *record, const struct entry_fields *fields,
                 struct entry *entry, struct failure *failure)
{
    int st = csv_read_columns(slice_str(header), ',', fields, &columns, failure);
    if (st == 0)
        st = csv_split(slice_str(record), ',', &row, failure);
    return st < 0 ? st : csv_entry(&columns, &row, fields, entry, failure);
}

static void expect(const char *header, const char *record, const struct entry_fields *fields,
                   struct slice key, struct slice value, int64_t ttl_ms)
{
    struct entry entry = {0};
    struct failure failure;
    assert_int_equal(parse(header, record, fields, &entry, &failure), 0);
    assert_true(slice_equal(buffer_slice(&entry.key), key));
    assert_true(slice_equal(buffer_slice(&entry.value), value));
    assert_int_equal(entry.ttl_ms, ttl_ms);
    entry_free(&entry);
}

static void refuse(const char *header, const char *record, const struct entry_fields *fields,
                   const char *reason)
{
    struct entry entry = {0};
    struct failure failure;
    assert_int_equal(parse(header, record, fields, &entry, &failure), ST_INVALID);
    assert_non_null(strstr(failure.text, reason));
    entry_free(&entry);
}

static void test_entry(void **state)
{
    const struct entry_fields usual = {0}, whole = {.key = "id"}, one = {.key = "id", .value = "n"};
    const struct entry_fields named = {.key = "id", .value = "name"};
    const struct entry_fields lasting = {.ttl_unit = ENTRY_UNIT_IGNORED};
    expect("key,value,ttl_ms", "a,b,7", &usual, SLICE("a"), SLICE("b"), 7);
    expect("value,key", "b,a", &usual, SLICE("a"), SLICE("b"), 0);
    expect("key,value,ttl_ms", "a,b", &usual, SLICE("a"), SLICE("b"), 0); /* short: empty */
    expect("key,value,ttl_ms,key_b64,value_b64", ",,,/w==,AAE=", &usual, SLICE("\xff"),
           SLICE("\0\1"), 0);
    expect("key_b64,value", "/w==,", &usual, SLICE("\xff"), SLICE(""), 0);
    expect("id,n", "5,\"x\"\"\"", &whole, SLICE("5"), SLICE("{\"id\":\"5\",\"n\":\"x\\\"\"}"), 0);
    expect("id,n,ttl_ms", "5,x,3", &one, SLICE("5"), SLICE("x"), 3);
    expect("id,n", "5,x", &(struct entry_fields){.key = "n", .value = "n"}, SLICE("x"), SLICE("x"),
           0);

    expect("Key , VALUE,TTL ms", "a,b,60000.0", &usual, SLICE("a"), SLICE("b"), 60000);
    expect("key,value", "a,b,,", &usual, SLICE("a"), SLICE("b"), 0); /* cells that are empty */
    expect("Value,value,Key", "x,b,a", &usual, SLICE("a"), SLICE("b"), 0); /* the very name */
    expect("ID,Name", "5,x", &named, SLICE("5"), SLICE("x"), 0);
    expect("value", "7", &(struct entry_fields){.key = "value"}, SLICE("7"),
           SLICE("{\"value\":\"7\"}"), 0);

    expect("key,value,TTL (s)", "a,b,60", &usual, SLICE("a"), SLICE("b"), 60000);
    expect("key,value,ttl_ms", "\"\",b,", &usual, SLICE(""), SLICE("b"), 0); /* as exported */
    expect("key,value,bottle", "a,b,7", &usual, SLICE("a"), SLICE("b"), 0);
    expect("key,value,ttl_ms,ttl_rule", "a,b,7,x", &usual, SLICE("a"), SLICE("b"), 7);
    expect("id,n,,", "5,x,,", &whole, SLICE("5"), SLICE("{\"id\":\"5\",\"n\":\"x\"}"), 0);
    expect("id,ttl_min", "5,7", &whole, SLICE("5"), SLICE("{\"id\":\"5\",\"ttl_min\":\"7\"}"), 0);
    expect("key,value,ttl_min", "a,b,7", &lasting, SLICE("a"), SLICE("b"), 0);

    refuse("key,value", ",Subtotal", &usual, "\"key\" is empty");
    refuse("id,n", "\"\",Subtotal", &whole, "\"id\" is empty");
    refuse("a,b", "1,2", &usual, "no column \"key\"");
    refuse("key,b", "1,2", &usual, "no column \"value\"");
    refuse("id", "1", &one, "no column \"n\"");
    refuse("key,value", "a", &usual, "no column \"value\"");
    refuse("key,value", "a,b,c", &usual, "3 fields");
    refuse("key,value,ttl_ms", "a,b,0", &usual, "ttl_ms");
    refuse("key,value,ttl_ms", "a,b,x", &usual, "ttl_ms");
    refuse("key,value,value_b64", "a,b,AAE=", &usual, "both");
    refuse("key,value_b64", "a,A", &usual, "not base64");
}

/* Else the keys would last for ever. */
static void test_unknown_expiry(void **state)
{
    static const char *const headers[] = {"key,value,ttl_minutes", "key,value,TTL (min)",
                                          "key,value,sessionTtl", "key,value,expires_at (CET)",
                                          "key,value,valid_until"};
    const struct entry_fields usual = {0};
    for (size_t i = 0; i < sizeof(headers) / sizeof(headers[0]); i++) {
        struct failure failure;
        assert_int_equal(csv_read_columns(slice_str(headers[i]), ',', &usual, &columns, &failure),
                         ENTRY_UNCLEAR);
        assert_non_null(strstr(failure.text, "--ttl-unit none"));
    }
}

/* Of two columns that may be meant none is taken, unless one has the very name or is said. */
static void test_rivals(void **state)
{
    static const struct {
        const char *header;
        struct entry_fields fields;
        const char *why, *option;
    } cases[] = {
        {"key,value,value", {0}, "column 2, \"value\", and column 3, \"value\"", "--value-field 2"},
        {"key,key,value", {0}, "column 1, \"key\"", "--key-field 1 --value-field value"},
        {"id,n,id", {.key = "id"}, "column 3, \"id\"", "--key-field 1"},
        {"Key,KEY,value", {0}, "column 2, \"KEY\"", "--key-field 1"},
        {"key,value,ttl_s,ttl_seconds", {0}, "column 4, \"ttl_seconds\"", "--ttl-unit none"},
        {"key,value,ttl_ms,ttl_ms", {0}, "column 4, \"ttl_ms\"", "--ttl-unit none"},
        {"key,value,keyspace,keyspace", {0}, "column 4, \"keyspace\"", "rename one"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct failure failure;
        assert_int_equal(
            csv_read_columns(slice_str(cases[i].header), ',', &cases[i].fields, &columns, &failure),
            ENTRY_UNCLEAR);
        assert_non_null(strstr(failure.text, cases[i].why));
        assert_non_null(strstr(failure.text, cases[i].option));
    }
    const struct entry_fields usual = {0}, third = {.value = "3"};
    const struct entry_fields both = {.key = "2", .value = "value"}, whole = {.key = "1"};
    const struct entry_fields lasting = {.ttl_unit = ENTRY_UNIT_IGNORED};
    expect("Key,KEY,key,value", "x,y,a,b", &usual, SLICE("a"), SLICE("b"), 0);
    expect("key,Key,KEY,value", "a,x,y,b", &usual, SLICE("a"), SLICE("b"), 0);
    expect("key,value,value", "a,x,b", &third, SLICE("a"), SLICE("b"), 0);
    expect("key,value,3", "a,b,x", &third, SLICE("a"), SLICE("x"), 0);
    expect("3,value,key", "b,x,a", &third, SLICE("a"), SLICE("b"), 0); /* a name goes first */
    expect("key,key,value", "x,a,b", &both, SLICE("a"), SLICE("b"), 0);
    expect("id,id", "5,x", &whole, SLICE("5"), SLICE("{\"id\":\"5\",\"id\":\"x\"}"), 0);
    expect("key,value,ttl_ms,ttl_ms", "a,b,5,7", &lasting, SLICE("a"), SLICE("b"), 0);
}

/* Keys that a spreadsheet has rounded are one where there were many. */
static void test_rounded_keys(void **state)
{
    static const char *const rounded[] = {
        "1.23457E+11,x",           "1E+11,x",          " 1.2e+18 ,x", "-1.5E+12,x",
        "1.23456789012346E+018,x", "\"1,23457E+11\",x"};
    static const char *const others[] = {"1E11",  "12e5",         "1.5E-07", "E+11", "1E+",
                                         "1E+1a", "123456789012", "a1E+11",  "1.5"};
    const struct entry_fields usual = {0}, as_written = {.keys_as_written = true};
    const struct entry_fields whole = {.key = "key"};
    struct failure failure;
    struct entry entry = {0};
    for (size_t i = 0; i < sizeof(rounded) / sizeof(rounded[0]); i++) {
        assert_int_equal(parse("key,value", rounded[i], &usual, &entry, &failure), ENTRY_UNCLEAR);
        assert_non_null(strstr(failure.text, "--keys-as-written"));
        assert_int_equal(parse("key,value", rounded[i], &whole, &entry, &failure), ENTRY_UNCLEAR);
        assert_int_equal(parse("key,value", rounded[i], &as_written, &entry, &failure), 0);
    }
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++)
        assert_int_equal(parse("key", others[i], &whole, &entry, &failure), 0);
    expect("key,value", "\"1E+11\",x", &usual, SLICE("1E+11"), SLICE("x"), 0); /* a text */
    expect("key,value", "a,1.5E+11", &usual, SLICE("a"), SLICE("1.5E+11"), 0);

    static const char *const keys[] = {"1.5E+11", "1,5E+11"}; /* of an export */
    for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++) {
        BUFFER_AUTO struct buffer header = {0}, line = {0};
        csv_append_header(&header, &with_keyspace);
        csv_append(
            &line, &with_keyspace,
            &(struct entry_view){.key = slice_str(keys[i]), .value = SLICE("x"), .keyspace = "0"});
        assert_int_equal(csv_read_columns(buffer_slice(&header), ',', &usual, &columns, &failure),
                         0);
        assert_int_equal(csv_split(buffer_slice(&line), ',', &row, &failure), 0);
        assert_int_equal(csv_entry(&columns, &row, &usual, &entry, &failure), 0);
        assert_true(slice_equal(buffer_slice(&entry.key), slice_str(keys[i])));
    }
    entry_free(&entry);
}

/* Rows in which a spreadsheet has nothing are none; an empty key that was exported is one. */
static void test_blank_rows(void **state)
{
    static const struct {
        const char *header, *record;
        bool blank;
    } rows[] = {
        {"key,value,ttl_ms", ",,", true},
        {"key,value,ttl_ms,key_b64,value_b64,expires_at_ms", "\"\",,,,,", false},
        {"key,value,ttl_ms,key_b64,value_b64,expires_at_ms", ",,,,,", true},
        {"key,value,ttl_ms,key_b64,value_b64", ",,,,", false}, /* older exports */
        {"key,value,ttl_ms,key_b64,value_b64", ",,", true},
        {"key,value", ",x", false},
    };
    const struct entry_fields usual = {0};
    struct failure failure;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        assert_int_equal(
            csv_read_columns(slice_str(rows[i].header), ',', &usual, &columns, &failure), 0);
        assert_int_equal(csv_split(slice_str(rows[i].record), ',', &row, &failure), 0);
        assert_int_equal(csv_row_is_blank(&columns, &row), rows[i].blank);
    }
}

/* What export writes is read back record by record, through the reader of files. */
static void test_file_round_trip(void **state)
{
    char path[] = "/tmp/torc-csv-XXXXXX";
    int fd = mkstemp(path);
    assert_true(fd >= 0);
    BUFFER_AUTO struct buffer text = {0};
    csv_append_header(&text, &style);
    for (int i = 0; i < 256; i++) {
        uint8_t bytes[] = {'"', (uint8_t)i, '\n', ','};
        csv_append(&text, &style,
                   &(struct entry_view){.key = slice_make(bytes + 1, 1),
                                        .value = slice_make(bytes, 4),
                                        .ttl_ms = i,
                                        .expires_at_ms = EXPIRES_AT_MS + i});
    }
    assert_int_equal(write(fd, text.data, text.len), (ssize_t)text.len);
    close(fd);

    struct failure failure;
    struct input *input;
    struct slice record;
    uint64_t line;
    const struct entry_fields usual = {0};
    assert_int_equal(input_open(path, NULL, &failure, &input), 0);
    assert_int_equal(input_set_records(
                         input, &(struct records){.kind = RECORDS_CSV, .separator = ','}, &failure),
                     0);
    assert_int_equal(input_next(input, &failure, &record, &line), 0);
    assert_int_equal(csv_read_columns(record, ',', &usual, &columns, &failure), 0);
    struct entry entry = {0};
    struct input_place middle = {0};
    for (int i = 0; i < 256; i++) {
        uint8_t bytes[] = {'"', (uint8_t)i, '\n', ','};
        if (i == 100)
            middle = input_place(input);
        assert_int_equal(input_next(input, &failure, &record, &line), 0);
        assert_int_equal(csv_split(record, ',', &row, &failure), 0);
        assert_int_equal(csv_entry(&columns, &row, &usual, &entry, &failure), 0);
        assert_true(slice_equal(buffer_slice(&entry.key), slice_make(bytes + 1, 1)));
        assert_true(slice_equal(buffer_slice(&entry.value), slice_make(bytes, 4)));
        assert_int_equal(entry.expires_at_ms, i ? EXPIRES_AT_MS + i : 0);
    }
    assert_int_equal(input_next(input, &failure, &record, &line), ST_CLOSED);
    assert_int_equal(input_place(input).offset, text.len);

    /* and going back to a place gives the same record on the same line */
    assert_int_equal(input_seek(input, middle, &failure), 0);
    assert_int_equal(input_next(input, &failure, &record, &line), 0);
    assert_int_equal(line, middle.line);
    assert_int_equal(csv_split(record, ',', &row, &failure), 0);
    assert_int_equal(csv_entry(&columns, &row, &usual, &entry, &failure), 0);
    assert_int_equal(entry.key.data[0], 100);
    entry_free(&entry);
    input_close(input);
    unlink(path);
}

static int free_rows(void **state)
{
    csv_row_free(&columns.names);
    csv_row_free(&row);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_split),          cmocka_unit_test(test_split_refuses),
        cmocka_unit_test(test_entry),          cmocka_unit_test(test_blank_rows),
        cmocka_unit_test(test_rounded_keys),   cmocka_unit_test(test_rivals),
        cmocka_unit_test(test_unknown_expiry), cmocka_unit_test(test_file_round_trip),
    };
    return cmocka_run_group_tests(tests, NULL, free_rows);
}
