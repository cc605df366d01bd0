/* Fuzzes how torc lays out a server's status for a terminal. The input is read as the text of
 * STATUS, whose lines must all stay, and as a reply to CLUSTER STATUS. */
#include "base/check.h"
#include "cli/cluster_page.h"
#include "cli/screen.h"
#include "cli/status_numbers.h"

#define WIDTH  60
#define HEIGHT 24

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    BUFFER_AUTO struct buffer text = {0}, page = {0}, clipped = {0};
    buffer_append(&text, data, size > 0 ? strnlen((const char *)data, size) : 0);
    status_numbers_append_page(buffer_slice(&text), &page);
    CHECK(screen_count_lines(&page) == screen_count_lines(&text));

    struct resp_reply status;
    struct resp_reply_reader *reader = resp_reply_reader_create(&resp_reply_default_limits);
    resp_reply_reader_feed(reader, slice_make(data, size));
    if (resp_reply_reader_next(reader, &status) == 0) {
        STATUS_LINES_AUTO struct status_lines lines = {0};
        buffer_clear(&page);
        cluster_page_sort(&status);
        cluster_page_status(&status, NULL, "torc ", WIDTH, &lines);
        status_lines_fit(&lines, WIDTH, HEIGHT, false, &page);
        resp_reply_free(&status);
    }
    resp_reply_reader_free(reader);
    buffer_append_u8(&page, '\0');
    screen_clip((const char *)page.data, WIDTH, HEIGHT, &clipped);
    CHECK(screen_count_lines(&clipped) <= HEIGHT);
    return 0;
}
