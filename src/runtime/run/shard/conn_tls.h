/* TLS for the clients of one shard's thread: setup, handshakes on the executor, and metrics.
 * Connections bypass this module while the setting `tls` is off. */
#pragma once

#include "host/executor.h"
#include "net/loop.h"
#include "net/tls_port.h"

struct settings;
struct shard_metrics;
struct server_tls;

extern const char conn_tls_only[]; /* the reply to a plaintext client if TLS is required */

struct conn_tls {
    struct tls_port port;
    struct executor_owner owner; /* for handshakes, which also run while the node loads */
    struct work_queue queue;
    struct shard_metrics *metrics;
};

void conn_tls_init(struct conn_tls *tls, struct loop *loop, struct executor *executor,
                   struct shard_metrics *metrics, void (*wake)(struct executor_owner *owner));
/* Call after all clients are closed and the executor has stopped. */
void conn_tls_free(struct conn_tls *tls);

/* Call right after loop_socket_add(), unless `tls` is off. `refusal` is sent to a plaintext client
 * if TLS is required. */
void conn_tls_accept(struct conn_tls *tls, struct loop_socket *socket, struct server_tls *certs,
                     const struct settings *settings, const char *refusal);
/* conn_tls_turn() collects handshake results in each turn. conn_tls_tick() runs several times a
 * second, and closes overdue handshakes and clients with revoked certificates. */
void conn_tls_turn(struct conn_tls *tls);
void conn_tls_tick(struct conn_tls *tls, struct server_tls *certs); /* certs may be NULL */
