/* A server of HTTP pages for a few readers: probes, a scraper, people with a browser. Its thread
 * `torc-http` has a loop of its own, so whoever reads here takes no time from clients of the data.
 *
 *   accept ─▶ HEAD ─▶ ANSWER ─▶ END ─▶ closed
 *
 * HEAD    receives a request, for up to head_ms
 * ANSWER  sends, for up to answer_ms
 * END     has sent all, and drops what still comes until the reader closes, for up to HTTP_END_MS:
 *         a close with unread bytes would take the answer back
 *
 * One request a connection. HTTP_READERS_MAX are in ANSWER at a time; further requests get 503. Of
 * twice as many connections the oldest one that is not being answered gives way to the new one. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "net/listener.h"
#include "net/peer_address.h"
#include "wire/http_request.h"

#define HTTP_READERS_MAX 32
#define HTTP_HEAD_MS     5000
#define HTTP_ANSWER_MS   10000
#define HTTP_END_MS      1000

struct http;

enum http_from { HTTP_FROM_HERE /* over a loopback address */, HTTP_FROM_PLAIN, HTTP_FROM_TLS };

struct http_reader {
    enum http_from from;
    struct peer_address address; /* of the other end */
};

struct http_answer {
    unsigned status;      /* 200, 401, 403, 404, 503 */
    const char *type;     /* static: "text/plain" */
    struct slice content; /* static bytes; data NULL: `made` has it */
    struct buffer made;   /* taken over */
};

struct http_options {
    const char *addresses; /* as listener_open() takes them */
    unsigned port;
    unsigned head_ms, answer_ms; /* 0: the limits above */
    /* On the thread torc-http, a request at a time. The answer is all zero. */
    void (*answer)(void *ctx, const struct http_request *request, const struct http_reader *reader,
                   struct http_answer *ret_answer);
    /* The certificate for who begins with TLS, a reference; NULL: there is none now. `tls` NULL:
     * never. On the same thread. */
    struct tls_context *(*tls)(void *ctx);
    void *ctx;
};

int http_start(const struct http_options *options, struct http **ret_http,
               char error[LISTENER_ERROR_BYTES]);
unsigned http_port(const struct http *http); /* the one bound */
void http_stop(struct http *http);           /* NULL is fine */
