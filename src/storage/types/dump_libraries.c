#include "types/dump_libraries.h"

#include "base/status.h"

#define OP_FUNCTION       245
#define FOOTER_BYTES      10
#define COUNTED_BYTES_MAX (512u << 20) /* Redis' limit for a string */

void dump_libraries_append(struct buffer *out, struct slice code)
{
    buffer_append_u8(out, OP_FUNCTION);
    rdb_append_string(out, code);
}

bool dump_libraries_open(struct slice payload, uint64_t bytes_max, struct rdb_in *ret_in)
{
    if (payload.len < FOOTER_BYTES)
        return false;
    size_t len = payload.len - FOOTER_BYTES, summed = len + sizeof(uint16_t);
    unsigned version = bytes_get_u16(payload.data + len);
    if (!rdb_version_is_known(version) ||
        bytes_get_u64(payload.data + summed) != rdb_crc(0, slice_make(payload.data, summed)))
        return false;
    *ret_in = (struct rdb_in){.ready = slice_make(payload.data, len),
                              .version = version,
                              .string_bytes_max = bytes_max,
                              .unpack_bytes_left = bytes_max};
    return true;
}

bool dump_libraries_next(struct rdb_in *in, struct buffer *code)
{
    if (in->ready.len == 0)
        return false;
    if (rdb_read_fixed(in, 1) != OP_FUNCTION)
        return rdb_fail(in, ST_UNSUPPORTED, NULL);
    rdb_read_string(in, code);
    return in->status == 0;
}

uint64_t dump_libraries_count(struct slice payload)
{
    BUFFER_AUTO struct buffer code = {0};
    struct rdb_in in;
    uint64_t count = 0;
    if (dump_libraries_open(payload, COUNTED_BYTES_MAX, &in))
        while (dump_libraries_next(&in, &code))
            count++;
    return count;
}
