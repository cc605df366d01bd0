/* Fuzzes the records in a payload of FUNCTION RESTORE. What is read can be written and read again.
 */
#include "base/check.h"
#include "types/dump_libraries.h"

#define CODE_BYTES_MAX (1u << 20)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    BUFFER_AUTO struct buffer payload = {0}, code = {0}, again = {0};
    struct rdb_in in;
    uint64_t count = 0;
    buffer_append(&payload, data, size);
    dump_seal(&payload, 0);
    CHECK(dump_libraries_open(buffer_slice(&payload), CODE_BYTES_MAX, &in));
    for (; dump_libraries_next(&in, &code); count++) {
        CHECK(code.len <= CODE_BYTES_MAX);
        dump_libraries_append(&again, buffer_slice(&code));
    }
    CHECK(in.status != 0 || in.ready.len == 0);
    dump_seal(&again, 0);
    CHECK(dump_libraries_count(buffer_slice(&again)) == count);
    return 0;
}
