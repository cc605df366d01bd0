#include "script/sha1.h"

void sha1_end(SHA_CTX *h, struct slice rest, char ret_sha1[SCRIPT_SHA1_BYTES])
{
    uint8_t digest[SHA_DIGEST_LENGTH];
    SHA1_Update(h, rest.data, rest.len);
    SHA1_Final(digest, h);
    for (size_t i = 0; i < SCRIPT_SHA1_BYTES; i++)
        ret_sha1[i] = "0123456789abcdef"[digest[i / 2] >> (i % 2 == 0 ? 4 : 0) & 15];
}

void script_sha1(struct slice text, char ret_sha1[SCRIPT_SHA1_BYTES])
{
    SHA_CTX h;
    SHA1_Init(&h);
    sha1_end(&h, text, ret_sha1);
}
