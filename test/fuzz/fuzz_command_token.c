/* Fuzzes session tokens, which clients can forge. The input is a token without its checksum. An
 * accepted token must encode to an equivalent token. */
#include "base/bytes.h"
#include "base/check.h"
#include "base/hash.h"
#include "base/status.h"
#include "command/token.h"

#define CLUSTER 7
#define PLACES  512

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void text_of(struct buffer *out, struct slice bytes)
{
    static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    uint32_t bits = 0, have = 0;
    for (size_t i = 0; i < bytes.len; i++) {
        bits = bits << 8 | bytes.data[i];
        for (have += 8; have >= 6; have -= 6)
            buffer_append_u8(out, (uint8_t)digits[bits >> (have - 6) & 63]);
    }
    if (have > 0)
        buffer_append_u8(out, (uint8_t)digits[bits << (6 - have) & 63]);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    BUFFER_AUTO struct buffer bytes = {0}, text = {0}, again = {0};
    uint64_t index[PLACES] = {0}, back[PLACES] = {0};
    struct shown_places shown = {0}, other = {0};
    if (size == 0)
        return 0;
    buffer_append_u8(&bytes, data[0]);
    buffer_append_u64(&bytes, CLUSTER);
    buffer_append(&bytes, data + 1, size - 1);
    buffer_append_u32(&bytes, crc32c(0, bytes.data, bytes.len));
    text_of(&text, buffer_slice(&bytes));
    int st = token_read(buffer_slice(&text), CLUSTER, index, PLACES, &shown);
    CHECK(st == 0 || (st == ST_PROTOCOL && shown.count == 0 && !shown.more));
    if (st == 0) {
        token_write(&again, CLUSTER, index, PLACES, &shown);
        CHECK(token_read(buffer_slice(&again), CLUSTER, back, PLACES, &other) == 0);
        CHECK(memcmp(index, back, sizeof(index)) == 0);
        CHECK(other.more || other.count == shown.count);
        for (unsigned i = 0; i < other.count; i++)
            CHECK(other.of[i].place == shown.of[i].place &&
                  shown_cover(&other.of[i].shown, &shown.of[i].shown));
    }
    shown_places_free(&shown);
    shown_places_free(&other);
    return 0;
}
