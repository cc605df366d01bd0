/* One gRPC connection without a socket: HTTP/2 by libnghttp2, whose streams are calls of
 * grpc/grpc.h. Bytes of the network go in and come out.
 *
 * The connection's window is always opened again, and the calls decide on their streams' windows.
 * So one stream that waits holds up no other, and responses are sent in turns. A client that speaks
 * HTTP/1 gets a sentence in HTTP/1, and a client that breaks the protocol a GOAWAY. */
#pragma once

#include "grpc/grpc.h"

#define HTTP2_STREAMS_MAX 4096

struct http2;

/* What a client without TLS is told where that is required. */
extern const char http2_tls_only[];

/* `options` names the client. Its `ops` and `host` are ignored. wake(): there is output, or the
 * connection is over. It only takes note. */
struct http2 *http2_create(struct grpc_port *port, const struct grpc_client_options *options,
                           void (*wake)(void *owner), void *owner);
void http2_free(struct http2 *h); /* NULL is allowed */

void http2_receive(struct http2 *h, struct slice bytes);
size_t http2_input_max(const struct http2 *h); /* for one http2_receive(); NULL: the first */
/* false while too much waits to be sent. is_sending: the socket has not taken all output. */
bool http2_wants_input(const struct http2 *h, bool is_sending);
/* Appends what is to be sent, and stops once `out` has bytes_max. */
void http2_output(struct http2 *h, struct buffer *out, size_t bytes_max);
/* Whether that output is only the answer to a ping. gRPC's clients send one behind each response,
 * to size their windows. If its answer waits for the next response, both sides save a system call.
 */
bool http2_may_wait(struct slice output);

void http2_drain(struct http2 *h);            /* sends GOAWAY; the calls under way are finished */
bool http2_is_idle(const struct http2 *h);    /* it has no stream */
bool http2_is_over(const struct http2 *h);    /* close it when the output is sent */
bool http2_is_aborted(const struct http2 *h); /* close it now */
