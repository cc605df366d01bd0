/* Fuzzes the fast path of PFADD, which must give what decoding, adding and encoding give.
 * The input is an element of two bytes, then the stored value. */
#include "base/check.h"
#include "types/hyperloglog.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 2)
        return 0;
    const struct slice element = slice_make(data, 2), value = slice_make(data + 2, size - 2);
    BUFFER_AUTO struct buffer fast = {0}, slow = {0};
    struct hyperloglog h = {0};
    if (!hyperloglog_is(value))
        return 0;
    bool valid = hyperloglog_merge(&h, value);
    if (valid && hyperloglog_add(&h, element))
        hyperloglog_encode(&h, &slow);
    if (hyperloglog_add_sparse(value, element, &fast))
        CHECK(valid && slice_equal(buffer_slice(&fast), buffer_slice(&slow)));
    return 0;
}
