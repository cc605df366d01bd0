/* One TLS connection without a socket: bytes of the network go in and come out, and so does the
 * text that they carry. Over OpenSSL 3.0.
 *
 *   network ──tls_feed()──▶ ┌─────┐ ──tls_read()──▶ text
 *   network ◀─tls_output()─ └─────┘ ◀─tls_write()── text
 *
 * A connection is of one thread at a time. After a failure it is of no use; what it has still to
 * say (an alert) is in its output. Nothing is ever renegotiated. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <sys/uio.h>

#include "base/buffer.h"
#include "base/slice.h"
#include "tls/tls_context.h"

#define TLS_FIRST_BYTE   0x16        /* of all that a client of TLS may begin with */
#define TLS_RECORD_BYTES (16u << 10) /* the longest text of one record */

struct tls;

/* The side that accepts; holds a reference to the context. */
struct tls *tls_create_server(struct tls_context *context);
/* Before its handshake: if the client offers HTTP/2 by ALPN, that is selected. */
void tls_select_h2(struct tls *tls);
/* The side that calls. host: the name or address that the certificate must have; NULL: any. */
struct tls *tls_create_client(struct tls_context *context, const char *host);
void tls_free(struct tls *tls); /* NULL is fine */

/* Bytes from the network. They are not copied: they have to stay until all are used up, which
 * ST_AGAIN says, or any failure. Only then may the next follow. */
void tls_feed(struct tls *tls, struct slice bytes);
void tls_keep(struct tls *tls);     /* copies what is not used up, so that the bytes may go */
void tls_feed_end(struct tls *tls); /* the network has ended */

/* 0: done; ST_AGAIN: more has to be fed, after the output was sent; ST_TIMEOUT: the other side's
 * certificate has expired; else ST_PROTOCOL. tls_error() says more of a failure. */
int tls_handshake(struct tls *tls);
/* ST_AGAIN: more has to be fed; ST_CLOSED: the other side has said that it ends. */
int tls_read(struct tls *tls, void *to, size_t bytes, size_t *ret_bytes);
/* Takes text of up to about bytes_max from iov. Returns how much, or a negative status. */
ssize_t tls_write(struct tls *tls, const struct iovec *iov, int count, size_t bytes_max);
void tls_end(struct tls *tls); /* says that nothing more follows */

#define TLS_BINDING_BYTES 32
/* A value that only the two ends of this connection have (RFC 9266); its handshake is done. */
void tls_binding(const struct tls *tls, uint8_t ret_binding[TLS_BINDING_BYTES]);

#define TLS_NAME_BYTES 256
/* The common name of the certificate that the other side has shown, and that a CA has signed;
 * false: it has shown none, or one without a name, or with several. Its handshake is done. */
bool tls_peer_name(const struct tls *tls, char ret_name[TLS_NAME_BYTES]);

/* Whether a revocation list of `context` names a certificate by which the other side was accepted.
 * Its handshake is done. */
bool tls_peer_revoked(const struct tls *tls, const struct tls_context *context);

/* For the network. The owner takes from its beginning with tls_sent(). */
struct slice tls_output(const struct tls *tls);
void tls_sent(struct tls *tls, size_t bytes);
/* What a socket is to get next of a text that was sent up to *inout_sent; empty: it has all. When
 * the connection is broken, the rest is dropped: tls_read() says why. tls NULL: the text itself. */
struct slice tls_next_out(struct tls *tls, struct slice text, size_t *inout_sent);

/* Why the last call failed, in a few words; static or of the connection. */
const char *tls_error(const struct tls *tls);
/* That was because the other side refuses the certificate of this one, or the lack of it. With TLS
 * 1.3 who calls hears of it after its handshake. */
bool tls_refused(const struct tls *tls);
