/* Fuzzes a node's part of TOP. Merged rows are sorted, and merging them again changes nothing. */
#include "base/check.h"
#include "base/mem.h"
#include "command/stats/top_rows.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void merge(struct slice bytes, struct buffer *out)
{
    MEM_AUTO struct top_row *rows = top_rows_merge(bytes, 1);
    for (const struct top_row *row = rows; row->kind != TOP_KINDS; row++) {
        CHECK(row->kind < row[1].kind ||
              (row->kind == row[1].kind && row->amount >= row[1].amount));
        CHECK(top_example_read(row->example).text[TOP_KEY].len <= row->example.len);
        top_row_append(out, row);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    BUFFER_AUTO struct buffer once = {0}, twice = {0};
    merge(slice_make(data, size), &once);
    merge(buffer_slice(&once), &twice);
    CHECK(slice_equal(buffer_slice(&once), buffer_slice(&twice)));
    return 0;
}
