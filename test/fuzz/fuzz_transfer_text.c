/* Fuzzes the import of text files. The first byte selects the encoding and whether there is a
 * header, the second the chunk size. Parsing never crashes, every chunk size gives the same text
 * and records, and the records can be exported and parsed again. */
#include <stdlib.h>

#include "base/check.h"
#include "base/text.h"
#include "base/utf8.h"
#include "transfer/csv.h"
#include "transfer/dialect.h"
#include "transfer/encoding.h"
#include "transfer/records.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Decodes `bytes` in chunks of `portion`. Returns ST_INVALID if the decoder rejects them. */
static int decode(const char *encoding, struct slice bytes, size_t portion, struct buffer *out)
{
    struct failure failure;
    struct decoder *decoder;
    CHECK(decoder_create(encoding, &failure, &decoder) == 0);
    int st = 0;
    for (size_t at = 0; st == 0 && at < bytes.len; at += portion) {
        size_t left = bytes.len - at;
        st = decoder_feed(decoder, slice_make(bytes.data + at, portion < left ? portion : left),
                          portion >= left, out, &failure);
    }
    decoder_free(decoder);
    return st;
}

static void check_entry(const struct entry *entry)
{
    static struct csv_columns columns;
    static struct csv_row row;
    const struct entry_fields usual = {0};
    struct failure failure;
    const struct csv_style style = {.separator = entry->value.len % 2 ? ',' : '\t',
                                    .guard = entry->key.len % 2};
    struct entry again = {0};
    BUFFER_AUTO struct buffer header = {0};
    BUFFER_AUTO struct buffer line = {0};
    csv_append_header(&header, &style);
    csv_append(&line, &style,
               &(struct entry_view){.key = buffer_slice(&entry->key),
                                    .value = buffer_slice(&entry->value)});
    CHECK(csv_read_columns(buffer_slice(&header), style.separator, &usual, &columns, &failure) ==
          0);
    CHECK(csv_split(buffer_slice(&line), style.separator, &row, &failure) == 0);
    CHECK(!csv_row_is_blank(&columns, &row));
    CHECK(csv_entry(&columns, &row, &usual, &again, &failure) == 0);
    CHECK(slice_equal(buffer_slice(&entry->key), buffer_slice(&again.key)));
    CHECK(slice_equal(buffer_slice(&entry->value), buffer_slice(&again.value)));
    entry_free(&again);
}

static void read_records(struct slice text, bool no_header, size_t portion)
{
    static struct csv_columns columns;
    static struct csv_row row;
    const struct entry_fields usual = {0};
    const struct dialect_options options = {.no_header = no_header};
    struct dialect dialect;
    struct failure failure;
    struct entry entry = {0};
    if (dialect_choose(text, &options, &usual, &dialect, &failure) < 0)
        return;
    struct records whole = {.kind = RECORDS_CSV,
                            .separator = dialect.separator,
                            .cr = records_have_cr(RECORDS_CSV, dialect.separator, text)};
    CHECK(csv_read_columns((struct slice){0}, ',', &usual, &columns, &failure) == 0);
    while (text.len > 0) {
        struct records parts = whole;
        bool found = records_find(&whole, text), again = false;
        for (size_t have = 0; !again && have < text.len;) {
            have = text.len - have > portion ? have + portion : text.len;
            again = records_find(&parts, slice_make(text.data, have));
        }
        CHECK(found == again && whole.scanned == parts.scanned && whole.lines == parts.lines);
        struct slice record = slice_make(text.data, whole.scanned);
        if (csv_split(record, dialect.separator, &row, &failure) == 0 &&
            csv_entry(&columns, &row, &usual, &entry, &failure) == 0)
            check_entry(&entry);
        text = slice_make(text.data + whole.scanned, text.len - whole.scanned);
        records_next(&whole);
    }
    entry_free(&entry);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const encodings[] = {NULL, "UTF-16LE", "UTF-16BE", "WINDOWS-1252"};
    if (size < 2)
        return 0;
    const char *encoding = encodings[data[0] % ARRAY_SIZE(encodings)];
    size_t portion = (size_t)data[1] + 1, mark_bytes;
    struct slice bytes = slice_make(data + 2, size - 2);
    text_mark(bytes, &mark_bytes);
    CHECK(mark_bytes <= bytes.len);
    if (encoding == NULL) {
        read_records(bytes, data[0] & 0x80, portion);
        return 0;
    }
    BUFFER_AUTO struct buffer whole = {0};
    BUFFER_AUTO struct buffer parts = {0};
    int st = decode(encoding, bytes, bytes.len + 1, &whole);
    CHECK(decode(encoding, bytes, portion, &parts) == st);
    CHECK(slice_equal(buffer_slice(&whole), buffer_slice(&parts)));
    CHECK(utf8_valid_bytes(buffer_slice(&whole)) == whole.len);
    if (st == 0)
        read_records(buffer_slice(&whole), data[0] & 0x80, portion);
    return 0;
}
