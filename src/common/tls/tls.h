/* One TLS connection over OpenSSL 3.0, without I/O: the caller moves the bytes.
 *
 *   network ──tls_feed()──▶ ┌─────┐ ──tls_read()──▶ text
 *   network ◀─tls_output()─ └─────┘ ◀─tls_write()── text
 *
 * One thread at a time. After a failure the connection is unusable, but its output may still hold
 * an alert. Renegotiation is disabled. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <sys/uio.h>

#include "base/buffer.h"
#include "base/slice.h"
#include "tls/tls_context.h"

#define TLS_FIRST_BYTE   0x16        /* every TLS client sends this byte first */
#define TLS_RECORD_BYTES (16u << 10) /* the longest plaintext of one record */

struct tls;

/* Creates the server side. It holds a reference to the context. */
struct tls *tls_create_server(struct tls_context *context);
/* Selects HTTP/2 if the client offers it by ALPN. Call before the handshake. */
void tls_select_h2(struct tls *tls);
/* Creates the client side. host: the name or address that the certificate must have; NULL: any. */
struct tls *tls_create_client(struct tls_context *context, const char *host);
void tls_free(struct tls *tls); /* NULL is fine */

/* Supplies bytes from the network, without copying. They must stay valid until a call returns
 * ST_AGAIN or fails. Only then may more be fed. */
void tls_feed(struct tls *tls, struct slice bytes);
void tls_keep(struct tls *tls); /* copies unconsumed input, so the caller can reuse its buffer */
void tls_feed_end(struct tls *tls); /* signals EOF from the network */

/* Returns 0 when done, ST_AGAIN if the output must be sent and more input fed, ST_TIMEOUT if the
 * peer's certificate has expired, else ST_PROTOCOL. tls_error() has the details. */
int tls_handshake(struct tls *tls);
/* Returns ST_AGAIN if more input is needed, ST_CLOSED if the peer has closed the connection. */
int tls_read(struct tls *tls, void *to, size_t bytes, size_t *ret_bytes);
/* An upper bound of the text in the input that was fed and not read yet. */
size_t tls_unread_bytes(const struct tls *tls);
/* Encrypts up to about bytes_max from iov. Returns the bytes consumed, or a negative status. */
ssize_t tls_write(struct tls *tls, const struct iovec *iov, int count, size_t bytes_max);
void tls_end(struct tls *tls); /* queues close_notify */

#define TLS_BINDING_BYTES 32
/* Gets the channel binding (RFC 9266), which only the two ends know. Call after the handshake. */
void tls_binding(const struct tls *tls, uint8_t ret_binding[TLS_BINDING_BYTES]);

#define TLS_NAME_BYTES 256
/* Gets the common name of the peer's verified certificate. Returns false if there is no such
 * certificate, or it does not have exactly one common name. Call after the handshake. */
bool tls_peer_name(const struct tls *tls, char ret_name[TLS_NAME_BYTES]);

/* Whether a revocation list of `context` names a certificate in the peer's verified chain. Call
 * after the handshake. */
bool tls_peer_revoked(const struct tls *tls, const struct tls_context *context);

/* Returns the bytes to send. tls_sent() consumes them from the front. */
struct slice tls_output(const struct tls *tls);
void tls_sent(struct tls *tls, size_t bytes);
/* Returns the next bytes to send for `text`, of which *inout_sent are consumed; empty when done. On
 * a broken connection the rest is dropped, and tls_read() reports why. If `tls` is NULL, returns
 * the remaining plaintext. */
struct slice tls_next_out(struct tls *tls, struct slice text, size_t *inout_sent);

/* Returns a short reason for the last failure. The string lives at least as long as `tls`. */
const char *tls_error(const struct tls *tls);
/* Whether the peer rejected this side's certificate, or its absence. In TLS 1.3 a client learns
 * that only after its handshake. */
bool tls_refused(const struct tls *tls);
