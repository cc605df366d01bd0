/* TLS below the sockets of one event loop: their owner receives and sends text as if there were
 * none.
 *
 * The first byte that comes decides whether a connection speaks TLS, so one port serves both. Who
 * does not is a plain socket from then on, at no further cost.
 *
 *   FIRST ─▶ SHAKE ─▶ OPEN ─▶ closed        FIRST ─▶ plain
 *
 * Handshakes take about a millisecond of computing: with `work` they run on other threads. One that
 * is not over after TLS_SHAKE_MS, or the oldest when there are more than shakes_max, ends with an
 * error. While a connection has not begun, that holds only where TLS is required.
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

/* What is said of a handshake that the other side left, as a node does that ends. */
#define TLS_PORT_GONE "the other side closed the connection"

enum tls_event {
    TLS_OPENED, /* a handshake is done */
    TLS_CLOSED, /* of a connection whose handshake was done */
    TLS_FAILED, /* no handshake came about, or the certificate was revoked after it */
    TLS_EXPIRED,
    TLS_REFUSED, /* the other side refuses the certificate of this one, perhaps after TLS_OPENED */
    TLS_LATE,    /* it took too long, or there were too many */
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
    /* Sees the first bytes of a plain connection. true: it has answered them, and the connection
     * ends without an event. May be NULL. */
    bool (*answers)(struct tls_port *port, int fd, struct slice first);
    unsigned shakes_max;
    /* its own */
    struct list_head shakes; /* the oldest first */
    unsigned shake_count;
    struct list_head open;
    struct tls_context *checked; /* a reference: the last one of tls_port_end_revoked() */
    bool unchecked;              /* a connection of another context has opened since */
    uint8_t *buffer;             /* what one receive brings */
};

void tls_port_init(struct tls_port *port, struct loop *loop, struct work_queue *work,
                   tls_port_told *told);
/* When all sockets are closed, and the work is done. */
void tls_port_free(struct tls_port *port);
/* Ends handshakes that take too long; about each second. */
void tls_port_tick(struct tls_port *port);
/* Ends open connections whose other side `context`, the one in force, has revoked. Their owners see
 * the end of the stream. It costs nothing while the context stays the same. */
void tls_port_end_revoked(struct tls_port *port, struct tls_context *context);

/* Right behind loop_socket_add(): the other side begins. refusal: what a plain connection is told
 * before it is closed; NULL: it is served. The context's reference stays the caller's. */
void tls_port_accept(struct tls_port *port, struct loop_socket *socket, struct tls_context *context,
                     const char *refusal);
void tls_port_select_h2(struct loop_socket *socket); /* right behind that: tls_select_h2() */
/* As tls_port_accept(), for a connection that begins here, and speaks TLS. */
void tls_port_dial(struct tls_port *port, struct loop_socket *socket, struct tls_context *context);
/* tls_binding() of a socket with TLS; false: it is plain. Something was received over it. */
bool tls_port_binding(const struct loop_socket *socket, uint8_t *ret_binding);
/* tls_peer_name() of one; false: it is plain, too. */
bool tls_port_peer_name(const struct loop_socket *socket, char *ret_name);
