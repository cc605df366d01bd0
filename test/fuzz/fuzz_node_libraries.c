/* Fuzzes changes of function libraries. The input is n x (u16 length | change). A set stays valid,
 * and a refused change leaves it as it was. */
#include "base/check.h"
#include "base/reader.h"
#include "node/libraries.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    BUFFER_AUTO struct buffer set = {0}, before = {0};
    struct reader r = {.left = slice_make(data, size)};
    while (!r.failed) {
        char error[LIBRARIES_ERROR_BYTES] = "";
        buffer_clear(&before);
        buffer_append_slice(&before, buffer_slice(&set));
        int st = libraries_apply(&set, reader_text(&r), error);
        CHECK(libraries_valid(buffer_slice(&set)));
        CHECK((st == 0) == (error[0] == '\0'));
        CHECK(st == 0 || slice_equal(buffer_slice(&set), buffer_slice(&before)));
    }
    return 0;
}
