/* AWS Signature Version 4, as S3 wants requests signed ("Authenticating Requests: Using the
 * Authorization Header", Amazon S3 API Reference). Pure functions.
 *
 * libcurl can sign, too (CURLOPT_AWS_SIGV4), but not before 7.75, and that of Ubuntu 22.04 (7.81)
 * sends no x-amz-content-sha256, which S3 requires. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/buffer.h"

#define S3_HASH_CHARS 64 /* SHA-256 in hexadecimal digits */
#define S3_TIME_BYTES sizeof("20130524T000000Z")

struct s3_header {
    const char *name, *value; /* the name in small letters; no white space around the value */
};

struct s3_request {
    const char *method, *path, *query; /* path and query as s3_encode() has them; the query's fields
                                        * ascend by name, and have a = */
    const struct s3_header *headers;   /* all that are signed, "host" among them; ascend by name */
    size_t header_count;
    const char *body_hash; /* as the header x-amz-content-sha256 says it */
    const char *time;      /* as x-amz-date says it */
};

/* Percent-encodes all but letters, digits and -._~, and slashes when `keep_slashes`. */
void s3_encode(struct slice text, bool keep_slashes, struct buffer *out);
void s3_hash(struct slice bytes, char ret_hash[S3_HASH_CHARS + 1]);
/* Appends the value of the header Authorization. */
void s3_sign(const struct s3_request *r, const char *key_id, const char *secret, const char *region,
             struct buffer *out);
