/* The identity file from arbitrary bytes: what is accepted is written back with the same meaning,
 * and from version 5 on with the same bytes. With the first bit of the input set its checksum is
 * repaired. */
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/status.h"
#include "log/identity.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 1)
        return 0;
    BUFFER_AUTO struct buffer text = {0}, again = {0};
    buffer_append(&text, data + 1, size - 1);
    if (data[0] & 1)
        buffer_printf(&text, "crc=%08x\n", crc32c(0, data + 1, size - 1));
    struct identity id;
    int st = identity_decode(buffer_slice(&text), &id);
    if (st != 0) {
        CHECK(st == ST_CORRUPT || st == ST_VERSION);
        return 0;
    }
    identity_encode(&again, &id);
    if (text.data[strlen("torc-identity ")] >= '5')
        CHECK(slice_equal(buffer_slice(&again), buffer_slice(&text)));
    struct identity same;
    CHECK(identity_decode(buffer_slice(&again), &same) == 0);
    CHECK(same.node_id == id.node_id && same.actor == id.actor && same.clock_max == id.clock_max);
    CHECK(same.upgraded >= id.upgraded && same.field_ttls >= id.field_ttls);
    CHECK(same.unfinished == id.unfinished);
    return 0;
}
