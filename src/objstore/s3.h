/* A bucket of S3, or a part of it: signed requests, sent again when the store or the way to it has
 * a moment of weakness. Each can be repeated: they put, read, remove and list whole objects.
 * Several threads may use one.
 *
 * When the store refuses the keys, they are fetched again from their source
 * (objstore/s3_settings.h). If they have changed, the request is repeated, and all later ones use
 * the new keys. Keys with an expiry are also renewed before it; while that fails, the old ones stay
 * in use.
 *
 * An interrupt ends each request, but DELETE only after 5 s: so what would be in the way of others
 * can still be removed. */
#pragma once

#include "base/buffer.h"
#include "client/failure.h"

#define S3_TRIES_MAX 6 /* within some seconds */
#define S3_MD5_BYTES 16

struct s3;

struct s3_ask {
    const char *method;
    const char *name;  /* of the object, below the prefix; NULL: it is about the bucket */
    const char *query; /* as struct s3_request has it; "" */
    struct slice body;
    const uint8_t *md5; /* of the body; NULL: the store is not told */
    bool tidies;        /* an interrupt ends it as late as a DELETE */
};

struct http_answer; /* objstore/http.h */

/* `where`: s3://bucket/prefix; `endpoint`: NULL, or as --endpoint-url names it. Asks nothing yet.
 * `warn` is told of a role that is not used; it may be NULL. */
int s3_open(const char *where, const char *endpoint, uint64_t still_ms_max,
            void (*warn)(const struct failure *warning), struct failure *failure,
            struct s3 **ret_s3);
void s3_close(struct s3 *s); /* NULL is allowed */

const char *s3_where(const struct s3 *s);  /* as s3_open() was told */
const char *s3_prefix(const struct s3 *s); /* of all keys: "", or with a slash at its end */
/* 0: the store has done it. ST_NOTFOUND: there is no such object. */
int s3_call(struct s3 *s, const struct s3_ask *ask, struct failure *failure,
            struct http_answer *answer);
