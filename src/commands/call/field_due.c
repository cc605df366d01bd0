#include "call/field_due.h"

#include <sodium/crypto_hash_sha256.h>

struct slice field_due_name(uint8_t to[FIELD_DUE_NAME_BYTES], struct slice key, uint64_t due_ms)
{
    const size_t prefix = 1 + sizeof(due_ms);
    uint8_t digest[crypto_hash_sha256_BYTES];
    crypto_hash_sha256(digest, key.data, key.len);
    to[0] = FIELD_DUE_TAG;
    bytes_put_be64(to + 1, due_ms);
    memcpy(to + prefix, digest, FIELD_DUE_NAME_BYTES - prefix);
    return slice_make(to, FIELD_DUE_NAME_BYTES);
}
