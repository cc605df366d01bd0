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
    const char *name, *value; /* lower-case name; no white space around the value */
};

struct s3_request {
    /* Path and query are encoded by s3_encode(). Query fields are sorted by name, and each has a
     * "=". */
    const char *method, *path, *query;
    const struct s3_header *headers; /* all signed headers, including "host"; sorted by name */
    size_t header_count;
    const char *body_hash; /* value of the x-amz-content-sha256 header */
    const char *time;      /* value of the x-amz-date header */
};

/* Percent-encodes all but letters, digits and -._~, and slashes when `keep_slashes`. */
void s3_encode(struct slice text, bool keep_slashes, struct buffer *out);
void s3_hash(struct slice bytes, char ret_hash[S3_HASH_CHARS + 1]);
/* Appends the value of the header Authorization. */
void s3_sign(const struct s3_request *r, const char *key_id, const char *secret, const char *region,
             struct buffer *out);
