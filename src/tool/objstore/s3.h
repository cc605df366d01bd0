/* A thread-safe client for an S3 bucket, or a prefix in one. It signs requests, and retries them
 * after transient store or network errors. All requests are idempotent: they put, get, delete and
 * list whole objects.
 *
 * When the store refuses the access keys, they are fetched again from their source
 * (objstore/s3_settings.h). If they have changed, the request is repeated, and all later ones use
 * the new keys. Keys that expire are also renewed early; while that fails, the old ones stay in
 * use.
 *
 * An interrupt aborts every request, but a DELETE only after 5 s. So objects that would block other
 * processes can still be removed. */
#pragma once

#include "base/buffer.h"
#include "client/failure.h"

#define S3_TRIES_MAX 6 /* attempts per request, within a few seconds */
#define S3_MD5_BYTES 16

struct s3;

struct s3_ask {
    const char *method;
    const char *name;  /* object name, without the prefix; NULL: a request on the bucket */
    const char *query; /* as in struct s3_request; "": none */
    struct slice body;
    const uint8_t *md5; /* of the body; NULL: send no Content-MD5 */
    bool tidies;        /* after an interrupt, gets the grace period of a DELETE */
    bool only_new;      /* send If-None-Match */
};

struct http_answer; /* objstore/http.h */

/* `where`: s3://bucket/prefix. `endpoint`: the value of --endpoint-url, or NULL. Sends no request.
 * `warn` is called if a configured role is not used; it may be NULL. */
int s3_open(const char *where, const char *endpoint, uint64_t still_ms_max,
            void (*warn)(const struct failure *warning), struct failure *failure,
            struct s3 **ret_s3);
void s3_close(struct s3 *s); /* NULL is allowed */

const char *s3_where(const struct s3 *s);  /* as passed to s3_open() */
const char *s3_prefix(const struct s3 *s); /* the key prefix: "", or ending in a slash */
/* Returns 0 on success, and ST_NOTFOUND if there is no such object. With `only_new`, returns
 * ST_EXISTS if there is one, and ST_UNSUPPORTED if the store may have refused the condition. */
int s3_call(struct s3 *s, const struct s3_ask *ask, struct failure *failure,
            struct http_answer *answer);
