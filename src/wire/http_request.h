/* Parses the head of an HTTP/1 request (RFC 9112), for a server with a few pages.
 *
 *   GET /metrics?a=1 HTTP/1.1 CRLF
 *   Host: localhost:7402 CRLF
 *   CRLF
 *
 * Lines may end with LF alone, as people type them into nc. GET and HEAD requests have no body, so
 * none is read. The parser is strict where two parsers could disagree: it refuses a folded line, a
 * space before a colon, a second Host, and control characters other than tab. */
#pragma once

#include <stdbool.h>

#include "base/slice.h"

#define HTTP_HEAD_BYTES_MAX 8192

struct http_request {
    bool head_only;     /* HEAD: the response has no body */
    struct slice path;  /* "/metrics": not decoded, and without the query */
    struct slice host;  /* "localhost:7402"; data NULL: none was sent, as HTTP/1.0 allows */
    struct slice login; /* Basic credentials, "user:password" in base64; data NULL: none */
};

/* Returns 0, with slices that point into `bytes`, or ST_AGAIN if the head is incomplete. Errors:
 * ST_PROTOCOL if malformed, ST_UNSUPPORTED for a method other than GET or HEAD, ST_VERSION if not
 * HTTP/1, ST_LIMIT beyond HTTP_HEAD_BYTES_MAX. */
int http_request_parse(struct slice bytes, struct http_request *ret_request);

/* Whether the host is localhost or a loopback address, with any port. This detects DNS rebinding,
 * where another web site loads the page under its own host name. */
bool http_request_host_is_local(struct slice host);
