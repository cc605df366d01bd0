/* etcd's JSON gateway, /version and /health. Such a request is an ordinary call whose messages are
 * converted in its own buffers, so logins, limits and memory accounting are those of gRPC.
 *
 * The body is converted when it is complete. Each response and the error, if any, is one line of
 * JSON in etcd 3.5's format. call.c calls these functions. */
#pragma once

#include "grpc/private.h"

#define GATEWAY_BODY_BYTES_MAX ((2u << 20) / 3 * 4) /* etcd's limit on a message, in base64 */

/* Sets call->route, and then call->method or finishes the call. */
void gateway_route(struct grpc_call *call, const struct grpc_headers *headers);
/* Replaces `body`, which is call->in, with gRPC messages, or finishes the call. */
void gateway_convert_request(struct grpc_call *call, struct slice body);
/* Replaces the last gRPC message in call->out, which starts at `begun`. */
void gateway_convert_response(struct grpc_call *call, size_t begun);
void gateway_put_status(struct grpc_call *call); /* appends call->code and text, unless OK */
