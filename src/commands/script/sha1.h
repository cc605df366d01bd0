/* SHA-1, by which clients name scripts. Not for anything that has to be secure.
 *
 * libcrypto's SHA1_Init() and SHA1_Update() are deprecated, but their successors allocate, and
 * look the algorithm up under a lock. That takes longer than hashing a short script. */
#pragma once

#define OPENSSL_SUPPRESS_DEPRECATED
#include <openssl/sha.h>

#include "script/script.h"

void sha1_end(SHA_CTX *h, struct slice rest, char ret_sha1[SCRIPT_SHA1_BYTES]);
