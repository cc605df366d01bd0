/* HTTP requests, by libcurl. It is loaded when the first one is made, so that torc runs without it:
 * linked, it would bring LDAP, Kerberos and more into every image. Proxies are those that the
 * environment names (https_proxy, no_proxy). Redirections are not followed. */
#pragma once

#include "base/buffer.h"
#include "client/failure.h"

struct http_request {
    const char *method, *url;
    const char *headers; /* "Name: value", each with a NUL behind it; then "" */
    struct slice body;
    const char *ca_file;       /* NULL: the system's */
    uint64_t still_ms_max;     /* without a byte in either direction; 0: for ever */
    uint64_t answer_bytes_max; /* of its body */
    uint64_t tidy_ms;          /* it goes on for so long after an interrupt, */
    uint64_t begun_ms;         /* ... or after its first try began, if that was later */
};

struct http_answer { /* a zeroed one is empty; `body` is the caller's */
    unsigned status;
    struct buffer body;
    char etag[80]; /* "": none */
};

struct http; /* a connection that is used again; for one thread at a time */

int http_create(struct failure *failure, struct http **ret_http);
void http_free(struct http *h); /* NULL is allowed */

/* 0: there is an answer, whatever it says. ST_CLOSED, ST_TIMEOUT: another try may go well.
 * ST_AGAIN: interrupted. */
int http_call(struct http *h, const struct http_request *r, struct failure *failure,
              struct http_answer *answer);
