/* The access keys that sign requests, and parsers for the formats of temporary keys. The
 * functions are pure, and accept untrusted input. No error message shows a key. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

#define S3_KEY_BYTES   256
#define S3_TOKEN_BYTES 8192

struct s3_keys { /* the strings are safe in an HTTP header */
    char id[S3_KEY_BYTES], secret[S3_KEY_BYTES];
    char token[S3_TOKEN_BYTES]; /* "": there is none */
    uint64_t expires_ms;        /* Unix time; 0: no known expiry */
};

bool s3_keys_equal(const struct s3_keys *a, const struct s3_keys *b);

/* All parsers return NULL on success, or a short error text. They always overwrite *keys. */

/* What a credential_process prints:
 * {"Version": 1, "AccessKeyId": ..., "SecretAccessKey": ..., "SessionToken": ..., "Expiration":
 * ...}. The last two may be missing. */
const char *s3_keys_of_process(struct slice json, struct s3_keys *keys);
/* What a pod's agent answers: the same without "Version", and with "Token" for "SessionToken". */
const char *s3_keys_of_agent(struct slice json, struct s3_keys *keys);
/* Parses the response to AssumeRoleWithWebIdentity, which has those fields in <Credentials>. */
const char *s3_keys_of_sts(struct slice text, struct s3_keys *keys);
