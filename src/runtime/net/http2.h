/* One gRPC connection, without I/O: the caller passes network bytes in and out. libnghttp2 handles
 * HTTP/2, and each stream is a call of grpc/grpc.h.
 *
 * The connection's window is always replenished, and each call controls its stream's window. So a
 * waiting stream blocks no other. Responses are sent round-robin. A protocol violation gets a
 * GOAWAY. Requests that are not gRPC go to the gateway: with TLS, curl and Go choose HTTP/2. */
#pragma once

#include "grpc/grpc.h"

#define HTTP2_STREAMS_MAX 4096

struct http2;

/* The response to a plaintext client if TLS is required. */
extern const char http2_tls_only[];

/* `options` describes the client; its `ops` and `host` are ignored. wake() is called when there is
 * output or the connection has ended. It must only schedule the work. */
struct http2 *http2_create(struct grpc_port *port, const struct grpc_client_options *options,
                           void (*wake)(void *owner), void *owner);
void http2_free(struct http2 *h); /* NULL is allowed */

void http2_receive(struct http2 *h, struct slice bytes);
/* Returns the byte limit for the next http2_receive(). `h` may be NULL before the first. */
size_t http2_input_max(const struct http2 *h);
/* Returns false while too much output is queued. is_sending: a socket write is pending. */
bool http2_wants_input(const struct http2 *h, bool is_sending);
/* Appends what is to be sent, and stops once `out` has bytes_max. */
void http2_output(struct http2 *h, struct buffer *out, size_t bytes_max);
/* Whether `output` is only a PING ack. gRPC clients ping after each response, to size their
 * windows. Delaying the ack until the next response saves both sides a system call. */
bool http2_may_wait(struct slice output);

void http2_drain(struct http2 *h);            /* sends GOAWAY; running calls still finish */
bool http2_has_begun(const struct http2 *h);  /* the preface is complete, with its SETTINGS */
bool http2_is_idle(const struct http2 *h);    /* no stream is open */
bool http2_is_over(const struct http2 *h);    /* the caller should close after sending */
bool http2_is_aborted(const struct http2 *h); /* the caller should close now */
