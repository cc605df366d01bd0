/* HTTP requests through libcurl. The library is loaded on first use, so torc runs without it.
 * Linking it would pull LDAP, Kerberos and more into every image. Proxies come from the environment
 * (https_proxy, no_proxy). Redirects are not followed. */
#pragma once

#include "base/buffer.h"
#include "client/failure.h"

struct http_request {
    const char *method, *url;
    const char *headers; /* NUL-terminated "Name: value" strings, then an empty one */
    struct slice body;
    const char *ca_file;       /* NULL: the system's CA certificates */
    bool no_proxy;             /* ignore the proxies of the environment */
    uint64_t still_ms_max;     /* timeout while no byte is sent or received; 0: none */
    uint64_t answer_bytes_max; /* limit on the response body */
    uint64_t tidy_ms;          /* grace period for the request after an interrupt */
    uint64_t begun_ms;         /* time of the first attempt; tidy_ms starts no earlier */
};

struct http_answer { /* zero-initialize; the caller frees `body` */
    unsigned status;
    struct buffer body;
    char etag[80]; /* "": none */
};

struct http; /* a reusable connection, for one thread at a time */

int http_create(struct failure *failure, struct http **ret_http);
void http_free(struct http *h); /* NULL is allowed */

/* Returns 0 if a response arrived, whatever its status. ST_CLOSED, ST_TIMEOUT: a retry may succeed.
 * ST_AGAIN: interrupted. */
int http_call(struct http *h, const struct http_request *r, struct failure *failure,
              struct http_answer *answer);
