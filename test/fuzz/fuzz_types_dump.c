/* Fuzzes dump_decode() with RESTORE payloads. An accepted payload is a valid collection or string,
 * and survives DUMP and RESTORE. The checksum is fixed up first, or no input would pass it. */
#include "types/dump.h"
#include "types/fake_rows.h"
#include "types/verify.h"

#define BYTES_MAX (1u << 20)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Restores the payload, and dumps the result into *again. */
static int restore(struct slice payload, struct buffer *again)
{
    BUFFER_AUTO struct buffer string = {0};
    struct fake f = fake_make(TREE_SIZES_TINY, 1);
    struct collection c;
    enum head_type type = dump_type(payload);
    struct dump_target to = {.string_bytes_max = BYTES_MAX, .string = &string, .collection = &c};
    fake_open(&f, type != 0 ? type : TYPE_HASH, &c);
    int st = dump_decode(payload, &to);
    if (st == 0 && type == 0) {
        CHECK(string.len <= BYTES_MAX);
        dump_encode(again, buffer_slice(&string));
    } else if (st == 0) {
        CHECK(fake_commit(&f, &c) == 0);
        CHECK(fake_open(&f, type, &c) == 0);
        CHECK(verify_collection(&c, map_count(f.nodes)) == NULL);
        CHECK(dump_encode_collection(again, &c, SIZE_MAX));
    }
    collection_close(&c);
    fake_free(&f);
    return st;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    BUFFER_AUTO struct buffer payload = {0}, first = {0}, second = {0};
    restore(slice_make(data, size), &first);
    buffer_clear(&first);
    buffer_append(&payload, data, size);
    dump_seal(&payload, 0);
    if (restore(buffer_slice(&payload), &first) != 0)
        return 0;
    CHECK(restore(buffer_slice(&first), &second) == 0);
    CHECK(first.len == second.len); /* the order of members may differ */
    return 0;
}
