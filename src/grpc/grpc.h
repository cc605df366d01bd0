/* etcd's gRPC services, above HTTP/2. Calls become commands of ordinary sessions (etcd/commands.h),
 * so routing, admission, rights, the audit log and the slow log apply to them.
 *
 *   port     one for each node, on one shard. It has the watchers, and sends the store's upkeep
 *   client   a connection
 *   call     a stream of it. Each direction carries messages: u8 0 | be32 length | protobuf
 *
 * The host is net/http2.c, or the simulator. It creates and frees all three, calls before their
 * client. Everything runs on the shard's thread. An op only takes note: it never calls back.
 *
 * Limits. Requests and watchers may take GRPC_CLIENT_BYTES_MAX of one client and
 * GRPC_PORT_BYTES_MAX of all. Beyond that they are refused, except for a client's first
 * GRPC_CLIENT_BYTES_MIN, which is all that it gets before a call has had a user. Large requests
 * wait for their window instead. Unsent responses count towards client-output-memory. */
#pragma once

#include "base/buffer.h"

#define GRPC_PREFIX_BYTES     5
#define GRPC_WINDOW_BYTES     65535 /* what a client may send on a new stream */
#define GRPC_WINDOW_STEP      (16u << 10)
#define GRPC_CLIENT_BYTES_MIN (64u << 10)
#define GRPC_CLIENT_BYTES_MAX (64u << 20)
#define GRPC_PORT_BYTES_MAX   (256u << 20)

struct front;
struct grpc_call;
struct grpc_client;
struct grpc_port;

struct grpc_port_options {
    struct slice secret; /* of the cluster, for tokens; not kept */
    bool secret_is_own;  /* the cluster has none: `secret` is this node's cluster_token_key */
    /* After each run of a session, which may have let another shard hold this one. May be NULL. */
    void (*yield)(void *ctx);
    /* Whether client-output-memory has room for more. NULL: it always has. */
    bool (*has_room)(void *ctx);
    void *ctx;
};

/* The node has loaded. The port arms timers of the shard's env, and is freed before the front. */
struct grpc_port *grpc_port_create(struct front *front, const struct grpc_port_options *options);
void grpc_port_free(struct grpc_port *port); /* after its clients; NULL is allowed */
void grpc_port_run(struct grpc_port *port);  /* in each turn, where sessions run */
/* After each front_turn_end(): takes the replies that are committed, and serves watchers. */
void grpc_port_collect(struct grpc_port *port);
bool grpc_port_busy(const struct grpc_port *port); /* the next turn has work */
/* The server stops: streaming calls end with Unavailable, and unary ones are still answered. */
void grpc_port_drain(struct grpc_port *port);

struct grpc_host_ops {
    void (*ready)(void *stream); /* the call has output, or its status */
    /* The client may send so many bytes from now on. The host need not tell it of less than
     * GRPC_WINDOW_STEP more. May be NULL. */
    void (*allow)(void *stream, size_t bytes);
    void (*close)(void *host); /* the client does not read, and memory is short */
};

struct grpc_client_options {
    const struct grpc_host_ops *ops;
    void *host;
    const char *peer, *local; /* "127.0.0.1:50312"; copied */
    bool peer_local, tls;
    const char *certificate; /* the common name that logs in; NULL: none */
};

struct grpc_client *grpc_client_create(struct grpc_port *port,
                                       const struct grpc_client_options *options);
void grpc_client_free(struct grpc_client *client);
bool grpc_client_is_admitted(const struct grpc_client *client); /* a call has had a user */

struct grpc_headers {
    struct slice path;  /* "/etcdserverpb.KV/Put" */
    struct slice token; /* of Authenticate; empty: none */
    bool needs_leader;  /* the metadata `hasleader` */
};

struct grpc_call *grpc_call_create(struct grpc_client *client, const struct grpc_headers *headers,
                                   void *stream);
/* At any time. A write that is under way may still take effect. */
void grpc_call_free(struct grpc_call *call);
void grpc_call_receive(struct grpc_call *call, struct slice bytes); /* in any pieces */
void grpc_call_end(struct grpc_call *call);                         /* the client sends no more */

/* What the client is to get next; valid until the next function of this header is called. */
struct slice grpc_call_output(const struct grpc_call *call);
void grpc_call_sent(struct grpc_call *call, size_t bytes);
/* true: the call is over once its output is sent. The code is gRPC's, 0 for success. */
bool grpc_call_status(const struct grpc_call *call, int *ret_code, const char **ret_text);

static inline void grpc_message_put(struct buffer *out, struct slice message)
{
    buffer_append_u8(out, 0);
    bytes_put_be32(buffer_reserve(out, 4), (uint32_t)message.len);
    out->len += 4;
    buffer_append_slice(out, message);
}

/* Takes the next message. false: it is not all there. */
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
