#include "objstore/s3_sign.h"

#include <sodium.h>
#include <stdio.h>

#define ALGORITHM  "AWS4-HMAC-SHA256"
#define SERVICE    "s3"
#define LAST       "aws4_request"
#define DATE_CHARS 8 /* the YYYYMMDD of a timestamp */
#define MAC_BYTES  crypto_auth_hmacsha256_BYTES

void s3_encode(struct slice text, bool keep_slashes, struct buffer *out)
{
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.data[i];
        bool plain = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
                     c == '-' || c == '.' || c == '_' || c == '~' || (keep_slashes && c == '/');
        if (plain)
            buffer_append_u8(out, c);
        else
            buffer_printf(out, "%%%02X", c);
    }
}

void s3_hash(struct slice bytes, char ret_hash[S3_HASH_CHARS + 1])
{
    uint8_t hash[crypto_hash_sha256_BYTES];
    crypto_hash_sha256(hash, bytes.data, bytes.len);
    sodium_bin2hex(ret_hash, S3_HASH_CHARS + 1, hash, sizeof(hash));
}

static void mac(struct slice key, struct slice text, uint8_t ret_mac[MAC_BYTES])
{
    crypto_auth_hmacsha256_state state;
    crypto_auth_hmacsha256_init(&state, key.data, key.len);
    crypto_auth_hmacsha256_update(&state, text.data, text.len);
    crypto_auth_hmacsha256_final(&state, ret_mac);
    sodium_memzero(&state, sizeof(state));
}

/* "Task 3: Calculate Signature": each step's result is the next one's key. */
static void sign(const char *secret, const char *const steps[], size_t count, struct slice text,
                 char ret_signature[S3_HASH_CHARS + 1])
{
    BUFFER_AUTO struct buffer first = {0};
    uint8_t key[MAC_BYTES], signature[MAC_BYTES];
    buffer_printf(&first, "AWS4%s", secret);
    mac(buffer_slice(&first), slice_str(steps[0]), key);
    for (size_t i = 1; i < count; i++)
        mac(slice_make(key, sizeof(key)), slice_str(steps[i]), key);
    mac(slice_make(key, sizeof(key)), text, signature);
    sodium_bin2hex(ret_signature, S3_HASH_CHARS + 1, signature, sizeof(signature));
    sodium_memzero(first.data, first.len);
    sodium_memzero(key, sizeof(key));
}

static void append_names(const struct s3_request *r, struct buffer *out)
{
    for (size_t i = 0; i < r->header_count; i++)
        buffer_printf(out, "%s%s", i == 0 ? "" : ";", r->headers[i].name);
}

/* "Task 1: Create a Canonical Request" */
static void hash_request(const struct s3_request *r, char ret_hash[S3_HASH_CHARS + 1])
{
    BUFFER_AUTO struct buffer text = {0};
    buffer_printf(&text, "%s\n%s\n%s\n", r->method, r->path, r->query);
    for (size_t i = 0; i < r->header_count; i++)
        buffer_printf(&text, "%s:%s\n", r->headers[i].name, r->headers[i].value);
    buffer_append_u8(&text, '\n');
    append_names(r, &text);
    buffer_printf(&text, "\n%s", r->body_hash);
    s3_hash(buffer_slice(&text), ret_hash);
}

void s3_sign(const struct s3_request *r, const char *key_id, const char *secret, const char *region,
             struct buffer *out)
{
    BUFFER_AUTO struct buffer scope = {0};
    BUFFER_AUTO struct buffer text = {0};
    char date[DATE_CHARS + 1], hash[S3_HASH_CHARS + 1], signature[S3_HASH_CHARS + 1];
    snprintf(date, sizeof(date), "%s", r->time);
    buffer_printf(&scope, "%s/%s/" SERVICE "/" LAST, date, region);
    hash_request(r, hash);
    /* "Task 2: Create a String to Sign" */
    buffer_printf(&text, ALGORITHM "\n%s\n%.*s\n%s", r->time, (int)scope.len, scope.data, hash);
    sign(secret, (const char *const[]){date, region, SERVICE, LAST}, 4, buffer_slice(&text),
         signature);
    buffer_printf(out, ALGORITHM " Credential=%s/%.*s, SignedHeaders=", key_id, (int)scope.len,
                  scope.data);
    append_names(r, out);
    buffer_printf(out, ", Signature=%s", signature);
}
