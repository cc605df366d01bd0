/* Fuzzes Redis RDB files. Parsing always ends with a status and a reason, and the result does not
 * depend on the chunk size. */
#include "base/check.h"
#include "base/status.h"
#include "types/rdb_file.h"

#define BYTES_MAX (1u << 20)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct reading {
    struct rdb_in in;
    struct slice rest;
    size_t portion;
    uint64_t sum; /* checksum of all parsed pieces */
};

static int refill(struct rdb_in *in)
{
    struct reading *r = container_of(in, struct reading, in);
    size_t len = r->rest.len < r->portion ? r->rest.len : r->portion;
    return len > 0 && take_bytes(&r->rest, len, &in->ready) ? 0 : ST_CLOSED;
}

static int on_piece(void *ctx, const struct piece *p)
{
    struct reading *r = ctx;
    r->sum = rdb_crc(r->sum + p->kind, p->group_name);
    if (p->kind == PIECE_STRING)
        r->sum = rdb_crc(r->sum, p->string);
    if (p->kind == PIECE_ELEMENT)
        r->sum = rdb_crc(rdb_crc(r->sum, p->element.member), p->element.value);
    if (p->kind == PIECE_ENTRY)
        r->sum = rdb_crc(r->sum, p->entry.bytes);
    return 0;
}

static uint64_t read_file(struct slice bytes, size_t portion)
{
    struct reading r = {
        .in = {.refill = refill, .string_bytes_max = BYTES_MAX, .unpack_bytes_left = BYTES_MAX},
        .rest = bytes,
        .portion = portion};
    struct rdb_file file = {.in = &r.in};
    while (rdb_file_next(&file))
        rdb_value_read(&(struct rdb_value){.in = &r.in, .visit = on_piece, .ctx = &r},
                       file.rdb_type);
    buffer_free(&file.key);
    CHECK(r.in.status == 0 ? r.in.offset == bytes.len : r.in.why != NULL);
    return r.sum + r.in.offset + (uint64_t)r.in.status;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    CHECK(read_file(slice_make(data, size), 3) == read_file(slice_make(data, size), SIZE_MAX));
    return 0;
}
