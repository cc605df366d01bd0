/* Fuzzes JSON import. Splitting and parsing records never crashes, and a parsed entry survives a
 * round trip through export. */
#include "base/check.h"
#include "transfer/jsonl.h"
#include "transfer/records.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_entry(const struct entry *entry)
{
    const struct entry_fields usual = {0};
    struct failure failure;
    struct entry again = {0};
    BUFFER_AUTO struct buffer line = {0};
    const struct entry_view view = {.key = buffer_slice(&entry->key),
                                    .value = buffer_slice(&entry->value)};
    jsonl_append(&line, &view);
    CHECK(jsonl_parse(buffer_slice(&line), &usual, &again, &failure) == 0);
    CHECK(slice_equal(buffer_slice(&entry->key), buffer_slice(&again.key)));
    CHECK(slice_equal(buffer_slice(&entry->value), buffer_slice(&again.value)));
    entry_free(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct entry_fields fields[] = {
        {0}, {.key = "id"}, {.key = "id", .value = "name", .ttl_unit = ENTRY_UNIT_S, .utc = true}};
    struct slice text = slice_make(data, size);
    struct entry entry = {0};
    struct failure failure;
    jsonl_is_one_object(text, size % 2);
    for (enum records_kind kind = RECORDS_LINES; kind <= RECORDS_MEMBERS; kind++) {
        struct records records = {.kind = kind, .cr = records_have_cr(kind, ',', text)};
        for (struct slice rest = text; rest.len > 0;) {
            records_find(&records, rest);
            CHECK(records.scanned > 0 && records.begin <= records.scanned);
            struct slice record =
                slice_make(rest.data + records.begin, records.scanned - records.begin);
            for (size_t i = 0; i < ARRAY_SIZE(fields); i++) {
                if (jsonl_parse(record, &fields[i], &entry, &failure) == 0)
                    check_entry(&entry);
            }
            if (jsonl_parse_member(record, &entry, &failure) == 0)
                check_entry(&entry);
            rest = slice_make(rest.data + records.scanned, rest.len - records.scanned);
            records_next(&records);
        }
    }
    entry_free(&entry);
    return 0;
}
