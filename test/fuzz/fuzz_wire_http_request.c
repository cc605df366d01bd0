/* Fuzzes HTTP request heads, parsed whole and incrementally. A prefix gives ST_AGAIN or the status
 * of the whole, and parsed slices point into the input. The first byte sets the increment. */
#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "wire/http_request.h"

static void check_within(struct slice part, const uint8_t *data, size_t size)
{
    CHECK(part.data == NULL || part.len == 0 ||
          (part.data >= data && part.data + part.len <= data + size) ||
          slice_equal(part, slice_str("/"))); /* the default path, for "http://host" */
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct http_request whole = {0}, part = {0};
    if (size < 1)
        return 0;
    size_t step = 1 + data[0];
    size--;
    MEM_AUTO uint8_t *head = mem_dup(data + 1, size); /* so that ASan catches overreads */
    int st = http_request_parse(slice_make(head, size), &whole), early = ST_AGAIN;
    for (size_t len = 0; len < size && early == ST_AGAIN; len += step) {
        early = http_request_parse(slice_make(head, len), &part);
        CHECK(early == ST_AGAIN || early == st);
    }
    if (st != 0)
        return 0;
    check_within(whole.path, head, size);
    check_within(whole.host, head, size);
    CHECK(whole.path.len > 0 && whole.path.data[0] == '/');
    http_request_host_is_local(whole.host);
    return 0;
}
