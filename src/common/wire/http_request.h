/* Parses HTTP/1 requests (RFC 9112).
 *
 *   GET /metrics?a=1 HTTP/1.1 CRLF
 *   Host: localhost:7402 CRLF
 *   CRLF
 *
 * Lines may end with LF alone, as people type them into nc. The parser is strict where two parsers
 * could disagree: it refuses a folded line, a space before a colon, a second Host, a second length
 * of the body, and control characters other than tab. */
#pragma once

#include <stdbool.h>

#include "base/slice.h"

#define HTTP_HEAD_BYTES_MAX 8192

struct http_request {
    bool head_only;     /* HEAD: the response has no body */
    struct slice path;  /* "/metrics": not decoded, and without the query */
    struct slice host;  /* "localhost:7402"; data NULL: none was sent, as HTTP/1.0 allows */
    struct slice login; /* Basic credentials, "user:password" in base64; data NULL: none */
    struct slice method, target; /* "POST"; the path with its query */
    struct slice fields;         /* the header lines, with the empty one */
    bool old;                    /* HTTP/1.0 */
};

struct http_body { /* how far a body has been read */
    uint64_t left; /* bytes of data before `next` */
    enum { HTTP_BODY_END, HTTP_CHUNK_SIZE, HTTP_CHUNK_END, HTTP_TRAILER } next;
};

/* Returns 0, with slices that point into `bytes`, or ST_AGAIN if the head is incomplete. Errors:
 * ST_PROTOCOL if malformed, ST_UNSUPPORTED for a method other than GET or HEAD, ST_VERSION if not
 * HTTP/1, ST_LIMIT beyond HTTP_HEAD_BYTES_MAX. */
int http_request_parse(struct slice bytes, struct http_request *ret_request);
/* The same for any method. Consumes the head, and prepares to read the body. */
int http_request_take(struct slice *rest, struct http_request *ret_request,
                      struct http_body *ret_body);
/* Returns the value of the first header with that name; empty if there is none. */
struct slice http_request_field(const struct http_request *request, const char *name);
/* Consumes the next part of the body, which is empty at its end. Returns ST_AGAIN if more input is
 * needed, and ST_PROTOCOL for a malformed chunk. */
int http_body_take(struct http_body *body, struct slice *rest, struct slice *ret_part);

const char *http_status_text(unsigned status); /* "Not Found" */

/* Whether the host is localhost or a loopback address, with any port. This detects DNS rebinding,
 * where another web site loads the page under its own host name. */
bool http_request_host_is_local(struct slice host);
