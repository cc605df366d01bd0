/* One HTTP/1 connection of the etcd port, without I/O. It is used like net/http2.h.
 *
 * Each request is a call of the gateway (grpc/gateway.h), one at a time. It is read to its end
 * before it is answered, even if it is refused, because most clients don't read while they send.
 * Each message of a streamed response is one chunk: etcd3gw and lua-resty-etcd depend on that.
 *
 * The caller never stops reading, so it notices when a watcher or a waiter for a lock leaves. If
 * too many requests are pipelined, the connection ends after the current response. */
#pragma once

#include "grpc/grpc.h"

struct http1;

struct http1 *http1_create(struct grpc_port *port, const struct grpc_client_options *options,
                           void (*wake)(void *owner), void *owner);
void http1_free(struct http1 *h); /* NULL is allowed */

void http1_receive(struct http1 *h, struct slice bytes);
void http1_output(struct http1 *h, struct buffer *out, size_t bytes_max);
void http1_tick(struct http1 *h);  /* call once a second */
void http1_drain(struct http1 *h); /* the current request is the last */
bool http1_is_idle(const struct http1 *h);
bool http1_is_over(const struct http1 *h);
bool http1_is_aborted(const struct http1 *h);
