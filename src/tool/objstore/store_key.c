#include "objstore/store_key.h"

#include <sodium.h>
#include <string.h>

#include "base/check.h"
#include "file/text_file.h"

#define CONTEXT     "torcbkup" /* key derivation context */
#define NONCE_BYTES crypto_aead_xchacha20poly1305_ietf_NPUBBYTES
#define MAC_BYTES   crypto_aead_xchacha20poly1305_ietf_ABYTES

_Static_assert(NONCE_BYTES + MAC_BYTES == STORE_SEALED_BYTES, "as the header says");
_Static_assert(crypto_kdf_KEYBYTES == STORE_KEY_BYTES, "the key derives others");

enum derived { KEY_OBJECTS = 1, KEY_NAMES, KEY_CHECK };

int store_key_read(const char *path, struct failure *failure, struct store_key *ret_key)
{
    struct buffer text = {0};
    char why[TEXT_WHY_BYTES];
    uint8_t master[STORE_KEY_BYTES], check[STORE_CHECK_CHARS / 2];
    const size_t digits = 2 * sizeof(master);
    int st = text_file_first_line(path, digits, &text, why);
    bool is_key =
        text.len == digits && sodium_init() >= 0 &&
        sodium_hex2bin(master, sizeof(master), (char *)text.data, digits, NULL, NULL, NULL) == 0;
    buffer_wipe(&text);
    if (st < 0 && st != ST_LIMIT)
        return failure_set(failure, st,
                           "can't read 64 hexadecimal digits from the key file %s: %s.", path, why);
    if (!is_key)
        return failure_set(failure, ST_INVALID,
                           "the key file %s has to hold 64 hexadecimal digits. "
                           "`openssl rand -hex 32 > FILE` makes one: keep a copy elsewhere.",
                           path);
    crypto_kdf_derive_from_key(ret_key->objects, STORE_KEY_BYTES, KEY_OBJECTS, CONTEXT, master);
    crypto_kdf_derive_from_key(ret_key->names, STORE_KEY_BYTES, KEY_NAMES, CONTEXT, master);
    crypto_kdf_derive_from_key(check, sizeof(check), KEY_CHECK, CONTEXT, master);
    sodium_bin2hex(ret_key->check, sizeof(ret_key->check), check, sizeof(check));
    sodium_memzero(master, sizeof(master));
    return 0;
}

void store_key_seal(const struct store_key *key, const char *name, struct slice bytes,
                    struct buffer *out)
{
    uint8_t *nonce = buffer_reserve(out, bytes.len + STORE_SEALED_BYTES);
    unsigned long long len;
    randombytes_buf(nonce, NONCE_BYTES);
    crypto_aead_xchacha20poly1305_ietf_encrypt(nonce + NONCE_BYTES, &len, bytes.data, bytes.len,
                                               (const uint8_t *)name, strlen(name), NULL, nonce,
                                               key->objects);
    CHECK(len == bytes.len + MAC_BYTES);
    out->len += NONCE_BYTES + len;
}

int store_key_unseal(const struct store_key *key, const char *name, struct slice sealed,
                     struct buffer *out)
{
    unsigned long long len;
    if (sealed.len < STORE_SEALED_BYTES)
        return ST_CORRUPT;
    uint8_t *to = buffer_reserve(out, sealed.len);
    if (crypto_aead_xchacha20poly1305_ietf_decrypt(to, &len, NULL, sealed.data + NONCE_BYTES,
                                                   sealed.len - NONCE_BYTES, (const uint8_t *)name,
                                                   strlen(name), sealed.data, key->objects) != 0)
        return ST_CORRUPT;
    out->len += len;
    return 0;
}
