#include "base/base64.h"

#include <openssl/evp.h>
#include <sodium/utils.h>

#include "base/status.h"

#define STEP_BYTES (3u << 20) /* libcrypto counts in int; whole groups of three need no padding */

/* libcrypto encodes several times as fast as libsodium, whose code runs in constant time. */
void base64_append(struct buffer *out, struct slice bytes)
{
    for (size_t at = 0; at < bytes.len; at += STEP_BYTES) {
        size_t len = bytes.len - at < STEP_BYTES ? bytes.len - at : STEP_BYTES;
        uint8_t *to = buffer_reserve(out, (len + 2) / 3 * 4 + 1); /* and a terminator */
        out->len += (size_t)EVP_EncodeBlock(to, bytes.data + at, (int)len);
    }
}

void base64url_append(struct buffer *out, struct slice bytes)
{
    size_t size = sodium_base64_encoded_len(bytes.len, sodium_base64_VARIANT_URLSAFE_NO_PADDING);
    sodium_bin2base64((char *)buffer_reserve(out, size), size, bytes.data, bytes.len,
                      sodium_base64_VARIANT_URLSAFE_NO_PADDING);
    out->len += size - 1; /* without the terminator */
}

static int decode(struct slice text, int variant, struct buffer *out)
{
    size_t len;
    for (size_t i = 0; i < text.len; i++) {
        if (text.data[i] >= 0x80) /* libsodium 1.0.18 takes these for the digit 63 */
            return ST_INVALID;
    }
    if (text.len == 0)
        return 0;
    if (sodium_base642bin(buffer_reserve(out, text.len), text.len, (const char *)text.data,
                          text.len, NULL, &len, NULL, variant) != 0)
        return ST_INVALID;
    out->len += len;
    return 0;
}

int base64_decode(struct slice text, struct buffer *out)
{
    return decode(text, sodium_base64_VARIANT_ORIGINAL, out);
}

int base64url_decode(struct slice text, struct buffer *out)
{
    return decode(text, sodium_base64_VARIANT_URLSAFE_NO_PADDING, out);
}
