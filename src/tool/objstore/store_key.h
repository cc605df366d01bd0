/* Encryption of backups. A key file holds 64 hexadecimal digits.
 *
 *   an object   24-byte random nonce | XChaCha20-Poly1305 of its bytes
 *
 * The object's name is the associated data, so a modified or swapped object is detected. Pages are
 * named by a keyed hash, so names don't reveal whether known rows are in a backup. Sizes still
 * do. */
#pragma once

#include <stdint.h>

#include "base/buffer.h"
#include "client/failure.h"

#define STORE_KEY_BYTES    32
#define STORE_SEALED_BYTES (24 + 16) /* overhead per object: nonce and MAC */
#define STORE_CHECK_CHARS  32

struct store_key {
    uint8_t objects[STORE_KEY_BYTES], names[STORE_KEY_BYTES];
    char check[STORE_CHECK_CHARS + 1]; /* a fingerprint that reveals nothing about the key */
};

int store_key_read(const char *path, struct failure *failure, struct store_key *ret_key);
void store_key_seal(const struct store_key *key, const char *name, struct slice bytes,
                    struct buffer *out);
/* Returns ST_CORRUPT unless the bytes were sealed with this key and name. */
int store_key_unseal(const struct store_key *key, const char *name, struct slice sealed,
                     struct buffer *out);
