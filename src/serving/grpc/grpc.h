/* etcd's gRPC services, above HTTP/2. Calls become commands of ordinary sessions (etcd/commands.h),
 * so routing, admission, rights, the audit log and the slow log apply to them.
 *
 *   port     one for each node, on one shard. It has the watchers, and sends the store's upkeep
 *   client   a connection
 *   call     an HTTP/2 stream. Each direction carries messages: u8 0 | be32 length | protobuf
 *            Or a request of the gateway (grpc/gateway.h), with JSON in both directions
 *
 * The host is net/http2.c, net/http1.c or the simulator. It creates and frees all three, and frees
 * a client's calls before the client. Everything runs on the shard's thread. A host callback must
 * not call back into the port.
 *
 * Limits. Requests and watchers may use GRPC_CLIENT_BYTES_MAX per client and SHARE_ETCD_REQUESTS in
 * total, and short requests an eighth more; more is refused. Each client may always use
 * GRPC_CLIENT_BYTES_MIN, and gets no more until one of its calls is authenticated. Large requests
 * wait for their window instead. Unsent responses count towards client-output-memory. */
#pragma once

#include "base/buffer.h"

#define GRPC_PREFIX_BYTES     5
#define GRPC_WINDOW_BYTES     65535 /* initial flow-control window of a stream */
#define GRPC_WINDOW_STEP      (16u << 10)
#define GRPC_CLIENT_BYTES_MIN (64u << 10)
#define GRPC_CLIENT_BYTES_MAX (64u << 20)
#define GRPC_INCOMPLETE_S     10 /* time to send a request */

struct front;
struct grpc_call;
struct grpc_client;
struct grpc_port;

struct grpc_port_options {
    struct slice secret; /* the cluster secret, for signing tokens; not retained */
    bool secret_is_own;  /* there is no cluster secret: `secret` is this node's cluster_token_key */
    /* Called after each session_run(), which may have let another shard hold this one. May be
     * NULL. */
    void (*yield)(void *ctx);
    /* Whether output is below the client-output-memory limit. NULL: no limit. */
    bool (*has_room)(void *ctx);
    void *ctx;
};

/* Call after the node has loaded. The port uses timers of the shard's env, and must be freed before
 * `front`. */
struct grpc_port *grpc_port_create(struct front *front, const struct grpc_port_options *options);
void grpc_port_free(struct grpc_port *port); /* free its clients first; NULL is allowed */
void grpc_port_run(struct grpc_port *port);  /* call in each turn, when sessions run */
/* Call after each front_turn_end(). Collects the committed replies, and serves watchers. */
void grpc_port_collect(struct grpc_port *port);
bool grpc_port_busy(const struct grpc_port *port); /* the next turn has work */
/* For shutdown: streams and waiters for locks end with Unavailable. Other calls are answered. */
void grpc_port_drain(struct grpc_port *port);

struct grpc_host_ops {
    void (*ready)(void *stream); /* the call has output or a final status to send */
    /* Sets the stream's receive window to `bytes`. The host may skip window updates smaller than
     * GRPC_WINDOW_STEP. May be NULL. */
    void (*allow)(void *stream, size_t bytes);
    /* closes the connection, e.g. for unread output when memory is short */
    void (*close)(void *host);
};

struct grpc_client_options {
    const struct grpc_host_ops *ops;
    void *host;
    const char *peer, *local; /* "127.0.0.1:50312"; copied */
    bool peer_local, tls;
    const char *certificate; /* the certificate's common name, used to log in; NULL: none */
    /* Atomic. Another thread sets it when it shuts the connection down. No further command of the
     * client then begins. May be NULL. */
    const bool *severed;
};

struct grpc_client *grpc_client_create(struct grpc_port *port,
                                       const struct grpc_client_options *options);
void grpc_client_free(struct grpc_client *client);
/* Whether any call of this client has been authenticated. */
bool grpc_client_is_admitted(const struct grpc_client *client);

struct grpc_headers {
    struct slice path;          /* "/etcdserverpb.KV/Put" */
    struct slice token;         /* the token from Authenticate; empty: none */
    bool needs_leader;          /* the metadata `hasleader` */
    bool gzip;                  /* messages that begin with 1 are compressed by gzip */
    struct slice authorization; /* another place for the token */
    /* For the gateway. `verb` is the HTTP method; empty: the call is gRPC. */
    struct slice verb, host, origin, timeout;
};

struct grpc_call *grpc_call_create(struct grpc_client *client, const struct grpc_headers *headers,
                                   void *stream);
/* May be called at any time. A write in flight may still take effect. */
void grpc_call_free(struct grpc_call *call);
void grpc_call_receive(struct grpc_call *call, struct slice bytes); /* chunks of any size */
void grpc_call_end(struct grpc_call *call);                         /* the client sends no more */

/* Returns the unsent output. It is valid until any other function of this header is called. */
struct slice grpc_call_output(const struct grpc_call *call);
void grpc_call_sent(struct grpc_call *call, size_t bytes);
/* Returns true if the call has finished; its remaining output must still be sent. *ret_code is the
 * gRPC status, 0 for success. */
bool grpc_call_status(const struct grpc_call *call, int *ret_code, const char **ret_text);
/* For calls of the gateway: the status is 0 until there is output or the call has finished. Unless
 * the response is streamed, that first output is all of it. */
unsigned grpc_call_http_status(const struct grpc_call *call);
bool grpc_call_is_streamed(const struct grpc_call *call);

static inline void grpc_message_put(struct buffer *out, struct slice message)
{
    buffer_append_u8(out, 0);
    bytes_put_be32(buffer_reserve(out, 4), (uint32_t)message.len);
    out->len += 4;
    buffer_append_slice(out, message);
}

/* Consumes the next message. Returns false if it is incomplete. */
static inline bool grpc_message_take(struct slice *rest, struct slice *ret_message)
{
    if (rest->len < GRPC_PREFIX_BYTES)
        return false;
    size_t len = bytes_get_be32(rest->data + 1), left = rest->len - GRPC_PREFIX_BYTES;
    if (len > left)
        return false;
    *ret_message = slice_make(rest->data + GRPC_PREFIX_BYTES, len);
    *rest = slice_make(rest->data + GRPC_PREFIX_BYTES + len, left - len);
    return true;
}
