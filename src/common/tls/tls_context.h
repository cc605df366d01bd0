/* The identity and trust of one TLS endpoint: a snapshot of its certificate, key and CA files.
 * Every certificate in the CA file is trusted, root or not. Revocation lists in it apply
 * (tls/tls_chain.h).
 *
 * A context is immutable. A renewed certificate makes a new context, and open connections keep the
 * old one. Contexts are reference-counted, and any thread may hold one.
 *
 * Session tickets are issued only in TLS 1.3, and never if client certificates are requested: a
 * resumed session would skip their verification. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define TLS_ERROR_BYTES    600
#define TLS_FILE_BYTES_MAX (1u << 20)

struct tls_context;

enum tls_role {
    TLS_FOR_CLIENTS, /* the server side of client connections */
    TLS_FOR_NODES,   /* both sides of a link between nodes */
    TLS_AS_CLIENT,   /* the client side */
    TLS_ROLES,
};

/* Whether the peer must present a certificate signed by one of the CAs. */
enum tls_ask { TLS_ASK_NO, TLS_ASK_OPTIONAL, TLS_ASK_YES };

struct tls_options {
    enum tls_role role;
    const char *cert_file; /* PEM: the leaf, then intermediates; a client may give "" for none */
    const char *key_file;  /* "": the key is in cert_file */
    const char *ca_file;   /* PEM; "": none, or the system's CAs for a client */
    enum tls_ask ask;
    bool accept_expired; /* accept a peer certificate whose only fault is its expiry */
};

/* Reads the files. On failure, `error` names the file and the reason. */
int tls_context_load(const struct tls_options *options, struct tls_context **ret_context,
                     char error[TLS_ERROR_BYTES]);
struct tls_context *tls_context_ref(struct tls_context *context);
void tls_context_unref(struct tls_context *context); /* NULL is fine */

/* Whether both were loaded from identical file contents. */
bool tls_context_same(const struct tls_context *a, const struct tls_context *b);
/* Returns the earliest expiry in the chain, CAs included, in Unix time; 0 without a certificate. */
int64_t tls_context_expires_s(const struct tls_context *context);
