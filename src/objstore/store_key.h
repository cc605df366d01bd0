/* Backups that only the owner of a key can read. A key file has 64 hexadecimal digits.
 *
 *   an object   24 random bytes | XChaCha20-Poly1305 of its bytes, with its name
 *
 * So an object that was changed, or put in another one's place, is told from a whole one. Pages are
 * named by a keyed hash then: names do not tell whether known rows are in a backup. Sizes do. */
#pragma once

#include <stdint.h>

#include "base/buffer.h"
#include "client/failure.h"

#define STORE_KEY_BYTES    32
#define STORE_SEALED_BYTES (24 + 16) /* more than the plain object */
#define STORE_CHECK_CHARS  32

struct store_key {
    uint8_t objects[STORE_KEY_BYTES], names[STORE_KEY_BYTES];
    char check[STORE_CHECK_CHARS + 1]; /* tells keys apart, and nothing of them */
};

int store_key_read(const char *path, struct failure *failure, struct store_key *ret_key);
void store_key_seal(const struct store_key *key, const char *name, struct slice bytes,
                    struct buffer *out);
/* ST_CORRUPT: it was not sealed so. */
int store_key_unseal(const struct store_key *key, const char *name, struct slice sealed,
                     struct buffer *out);
