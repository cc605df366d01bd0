/* TLS to a server, as the options of torc ask for it. */
#pragma once

#include <stdbool.h>

#include "client/failure.h"
#include "tls/tls.h"

/* A plain value. The strings are borrowed, and NULL if not given. */
struct secure {
    bool on;
    bool insecure; /* don't verify the server's certificate */
    const char *ca_file, *cert_file, *key_file;
    const char *name;            /* that the certificate must have, in place of the server's host */
    struct tls_context *context; /* from secure_load(); NULL: each connection reads the files */
};

/* Reads the certificate and key files. The caller owns the returned reference. */
int secure_load(const struct secure *secure, struct failure *failure,
                struct tls_context **ret_context);

/* Creates the client side of a TLS connection to `host`. Requires secure->on. */
int secure_create(const struct secure *secure, const char *host, struct failure *failure,
                  struct tls **ret_tls);
/* Says why tls_handshake() has failed with the server `name`. */
int secure_refused(const struct tls *tls, const char *name, struct failure *failure);
/* Whether that reason is the expiry of the server's certificate, which a renewal ends. */
bool secure_is_expired(const struct failure *failure);
