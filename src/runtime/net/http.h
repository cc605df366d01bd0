/* An HTTP server for a few clients: probes, a scraper, browsers. Its thread `torc-http` has its own
 * event loop, so it does not delay data clients.
 *
 *   accept ─▶ HEAD ─▶ ANSWER ─▶ END ─▶ closed
 *
 * HEAD    receives a request, for up to head_ms
 * ANSWER  waits for the response if it is deferred, then sends it for up to answer_ms
 * END     discards input until the client closes, for up to HTTP_END_MS: closing with unread
 *         input could lose the response
 *
 * One request per connection. At most HTTP_READERS_MAX are in ANSWER; further requests get 503. At
 * twice that many connections, a new one evicts the oldest that is not being answered. */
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
    struct peer_address address; /* the client's address */
};

struct http_answer {
    unsigned status;          /* 200, 401, 403, 404, 503 */
    const char *type;         /* static: "text/plain" */
    struct slice content;     /* a static body; if data is NULL, the body is `made` */
    struct buffer made;       /* a generated body, which the server frees */
    struct http_later *later; /* if set, the response is deferred, and the rest stays zero */
};

/* A response that another thread makes. Its owner limits how many wait, and for how long. */
struct http_later {
    /* Called every few milliseconds, until it fills in the response and returns true. */
    bool (*poll)(struct http_later *later, struct http_answer *ret_answer);
    void (*release)(struct http_later *later); /* called once: after that, or if the client left */
};

void http_say(struct http_answer *a, unsigned status, const char *text); /* a line of plain text */

struct http_options {
    const char *addresses; /* as listener_open() takes them */
    unsigned port;
    unsigned head_ms, answer_ms; /* 0: the limits above */
    /* Called on the thread torc-http, one request at a time. *ret_answer starts zeroed. */
    void (*answer)(void *ctx, const struct http_request *request, const struct http_reader *reader,
                   struct http_answer *ret_answer);
    /* Returns a new reference to the context for TLS clients, or NULL if there is none now.
     * Optional. Called on the thread torc-http. */
    struct tls_context *(*tls)(void *ctx);
    void *ctx;
};

int http_start(const struct http_options *options, struct http **ret_http,
               char error[LISTENER_ERROR_BYTES]);
unsigned http_port(const struct http *http); /* the bound port */
void http_stop(struct http *http);           /* NULL is fine */
