/* TLS for the clients of one shard's thread: which of them get it, where their handshakes run, and
 * what is counted of them. Plain clients never come here while `tls` is off. */
#pragma once

#include "host/executor.h"
#include "net/loop.h"
#include "net/tls_port.h"

struct settings;
struct shard_metrics;
struct server_tls;

extern const char conn_tls_only[]; /* what a plain client is told where TLS is required */

struct conn_tls {
    struct tls_port port;
    struct executor_owner owner; /* of handshakes; they run while the node loads, too */
    struct work_queue queue;
    struct shard_metrics *metrics;
};

void conn_tls_init(struct conn_tls *tls, struct loop *loop, struct executor *executor,
                   struct shard_metrics *metrics, void (*wake)(struct executor_owner *owner));
/* When all clients are closed, and the executor has ended. */
void conn_tls_free(struct conn_tls *tls);

/* Right behind loop_socket_add(), if `tls` is not off. refusal: for a plain client, if TLS is
 * required. */
void conn_tls_accept(struct conn_tls *tls, struct loop_socket *socket, struct server_tls *certs,
                     const struct settings *settings, const char *refusal);
/* What comes of handshakes, each turn. Those that take too long, and clients whose certificates
 * were revoked, some times a second. */
void conn_tls_turn(struct conn_tls *tls);
void conn_tls_tick(struct conn_tls *tls, struct server_tls *certs); /* certs may be NULL */
