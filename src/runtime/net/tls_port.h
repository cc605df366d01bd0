/* A transparent TLS layer for the sockets of one event loop: their owner sends and receives
 * plaintext.
 *
 * The first byte received decides whether a connection uses TLS, so one port serves both kinds. A
 * plaintext connection becomes an ordinary socket, at no further cost.
 *
 *   FIRST ─▶ SHAKE ─▶ OPEN ─▶ closed        FIRST ─▶ plain
 *
 * A handshake takes about a millisecond of CPU, so with `work` it runs on another thread. It fails
 * after TLS_SHAKE_MS, or if it is the oldest of more than shakes_max. Before the first byte, these
 * limits apply only if TLS is required.
 *
 * Everything here is called on the loop's thread. */
#pragma once

#include <stdint.h>

#include "base/list.h"
#include "base/slice.h"
#include "base/work.h"
#include "net/loop.h"
#include "tls/tls_context.h"

#define TLS_SHAKE_MS 10000

/* The reason given if the peer disconnects during the handshake, as a stopping node does. */
#define TLS_PORT_GONE "the other side closed the connection"

enum tls_event {
    TLS_OPENED, /* a handshake is done */
    TLS_CLOSED, /* a connection closed after a successful handshake */
    TLS_FAILED, /* the handshake failed, or the certificate was revoked later */
    TLS_EXPIRED,
    TLS_REFUSED, /* the peer rejects this side's certificate, possibly after TLS_OPENED */
    TLS_LATE,    /* the handshake timed out, or was evicted by newer ones */
    TLS_PLAIN,   /* a plain connection was refused */
    TLS_ASIDE,   /* a plain connection is served */
};

struct tls_port;
typedef void tls_port_told(struct tls_port *port, const struct loop_socket *socket,
                           enum tls_event event, const char *why);

struct tls_port {
    struct loop *loop;
    struct work_queue *work; /* NULL: handshakes run on the loop's thread */
    tls_port_told *told;
    /* Optional hook for the first bytes of a plaintext connection. Returns true if it has answered
     * them; the connection then closes without an event. */
    bool (*answers)(struct tls_port *port, int fd, struct slice first);
    unsigned shakes_max;
    /* private */
    struct list_head shakes; /* pending handshakes, oldest first */
    unsigned shake_count;
    struct list_head open;
    struct tls_context *checked; /* last passed to tls_port_end_revoked(); a reference */
    bool unchecked;              /* a connection with another context has opened since then */
    uint8_t *buffer;             /* shared receive buffer */
};

void tls_port_init(struct tls_port *port, struct loop *loop, struct work_queue *work,
                   tls_port_told *told);
/* Call after all sockets are closed and all handshake work is done. */
void tls_port_free(struct tls_port *port);
/* Fails overdue handshakes. Call about once a second. */
void tls_port_tick(struct tls_port *port);
/* Closes connections whose peer certificate the current `context` revokes. Their owners see EOF.
 * Costs nothing while the context is unchanged. */
void tls_port_end_revoked(struct tls_port *port, struct tls_context *context);

/* Sets up an accepted socket; call right after loop_socket_add(). A plaintext client is sent
 * `refusal` and closed, or is served if that is NULL. The caller keeps its reference to
 * `context`. */
void tls_port_accept(struct tls_port *port, struct loop_socket *socket, struct tls_context *context,
                     const char *refusal);
/* Applies tls_select_h2() to the socket. Call right after tls_port_accept(). */
void tls_port_select_h2(struct loop_socket *socket);
/* Like tls_port_accept(), for an outgoing connection, which always uses TLS. */
void tls_port_dial(struct tls_port *port, struct loop_socket *socket, struct tls_context *context);
/* tls_binding() for a socket that has received data. Returns false if it is plaintext. */
bool tls_port_binding(const struct loop_socket *socket, uint8_t *ret_binding);
/* tls_peer_name() for a socket. Also returns false if it is plaintext. */
bool tls_port_peer_name(const struct loop_socket *socket, char *ret_name);
/* tls_unread_bytes() for a socket that has received data. Returns 0 if it is plaintext. */
size_t tls_port_unread_bytes(const struct loop_socket *socket);
